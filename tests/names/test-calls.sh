#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A call from another host runs at most once, also on a busy server; not after its sender has given
# up; and only if it names nothing but machines.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# question TEXT: the answer of the leg server n.
question ()
{
  rm -f answer
  bounded nbdcopy "nbds+unix://dmio@/vol/log$1?socket=$tmp/n.sock&tls-psk-file=$tmp/key.psk" answer
  tr -d '\0' < answer | sed 1d
}

is_answered ()
{
  question "@await=$id" > state
  grep -q '^done answered' state
}

# post METHOD PARAMS [UUID]
id=0
post ()
{
  id=$(( id + 1 ))
  question "@call=$id.$(printf '{"volume":"%s","method":"%s","params":%s}' "${3:-$uuid}" "$1" "$2" |
                          od -An -v -tx1 | tr -d ' \n')" | grep '^done'
}

# replies REGEXP METHOD PARAMS [UUID]
replies ()
{
  post "${@:2}"
  wait_for is_answered
  "$python" -c 'print(bytes.fromhex(open("state").read().split()[2]).decode())' | grep -E "$1"
}

for m in n s w e; do
  boot $m
done
on one
dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w)"
uuid=$(status vol .uuid)

bounded "$python" -c '
import nbd, os, sys
h = nbd.NBD()
h.connect_uri(sys.argv[1])
while not os.path.exists("enough"):
    h.pwrite(os.urandom(4096), 4096 * os.urandom(1)[0], nbd.CMD_FLAG_FUA)
' "$(dmioctl uri vol)" &
replies '"mirrored" *: *true' status '{}'
touch enough
wait $!
question "@await=$id" | grep '^refused'

truncate -s 4M private.img
replies 'no call for this volume' status '{}' other
replies "may not call 'set'" set '{"setting":"owner=nobody"}'
replies "parameter 'to'" replace "{\"leg\":\"$(at w)\",\"to\":\"$tmp/private.img\"}"
replies "parameter 'to'" replace "{\"leg\":\"$(at w)\",\"to\":\"$(at e)&tls-psk-file=$tmp/key.psk\"}"
question @call=1.zz | grep '^refused'
question @take=1.0000000000000000-other.1 | grep 'obeys another'

signal_server STOP vol
on two
dmioctl machine add "$(at n)" "$(at e)"
exits 1 'takes no calls' machine drain "$(at w)"
on one
signal_server CONT vol
replies '"uuid"' status '{}'
[ ! -e e/vol ]

# A server that is ending may take a call after it has closed its control socket.  That call has not
# run, so dmioctl waits for the end and repeats it.  This server does not end.
mv one/run/dmio/vol/control control.away
on two
exits 1 'restart the mirror there' machine drain "$(at w)"
grep 'waiting until its last server' said.text
on one
mv control.away one/run/dmio/vol/control
dmioctl stop vol
stop_named n s w e
