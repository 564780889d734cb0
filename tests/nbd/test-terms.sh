#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A mirror on leg servers: a second server is refused, or takes over where that is certain, and then the first one ends
# (T3); with log-quorum=majority nothing is served without a majority of the copies (T4); no chunk is ever in doubt
# (T2).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=lib/remotes.sh
. "$srcdir/lib/remotes.sh"
set -x

make_regions 4M a.img b.img c.img x.img y.img z.img
for name in a b x y z; do
  start_leg $name
done
legs=("$(uri_of a)" "$(uri_of b)")
logs=("log=$(uri_of x)" "log=$(uri_of y)" "log=$(uri_of z)")
# A chunk in doubt would make the test wait for so long.
patient=timeout=3000
majority=("${legs[@]}" "${logs[@]}" log-quorum=majority "$patient")

has_copies ()
{
  [ "$(status '"\(.log.copies) of \(.log.all)"')" = "$1" ]
}

works ()
{
  client "write 0 4096 $1" flush "read 0 4096 $1" 2> /dev/null
}

is_cut_off ()
{
  [[ $(status .writes_refused) = "no majority"*"reads wait"* ]]
}

# A second server is refused, also without a log; and so is a takeover that is not certain.
start_mirror "${legs[@]}" "${logs[@]}" "$patient" init=clean
works 1
[ "$(status .term)" -eq 1 ]
not_logged 'do not know terms'
refused_mirror "a server on host .* is using it, with term 1.*stop that" "${legs[@]}" "${logs[@]}"
refused_mirror "a server on host .* is using it" "${legs[@]}" log=none
refused_mirror 'takeover=yes: .*both servers have log-quorum=majority' "${legs[@]}" "${logs[@]}" takeover=yes
refused_mirror 'takeover=yes: .*both servers have log-quorum=majority' "${majority[@]}" takeover=yes
refused_mirror 'fewer than three copies' "${legs[@]}" "${logs[@]:1}" log-quorum=majority takeover=yes
works 2

# After a crash nothing waits for late writes.
client "write 65536 4096 3"
kill_server
wait_for are_free a b x y z
start_mirror "${majority[@]}"
wait_in_sync
client "read 65536 4096 3"
not_logged 'may still reach'
dmioctl status | grep -F '3 of 3 copies in use (term 2, 2 are needed)'
bounded "${no_aslr[@]}" "$DMIOCTL" log x.img > x.text
grep -x 'quorum: a majority of 3 copies' x.text
grep '^term: 2, of host ' x.text
! dmioctl log remove 0 2> error || die "a copy was removed"
grep 'fewer than 3 voters' error

# A leg server that ends, in order or not, is no takeover.
for end in stop_named kill_named; do
  $end b
  works 4
  restart_named b
  wait_in_sync
done

# Two copies are enough, whichever; one is not.
kill_named x
works 5
client "write 1048576 4096 5"
has_copies "2 of 3"
kill_named y
wait_for is_cut_off
sleep 3                         # the lease
waits "read 0 4096 5" "write 2097152 4096 6"
restart_named x
wait_for works 6
client "write 2097152 4096 6" flush

# A takeover without y, while the old server runs; it ends although a client is connected.
old_pid=$server_pid old_log=$server_log
control=$tmp/new.control
refused_mirror 'only 1 of the 3 copies.*no majority' "${legs[@]}" "${logs[@]::2}" log=nbd+unix:///?socket=/nowhere \
               log-quorum=majority takeover=yes
truncate -s 32M blank.log
refused_mirror 'none of the 3 copies' "${legs[@]}" log=blank.log log=nbd+unix:///?socket=/nowhere{1,2} \
               log-quorum=majority
start_remote c nbdkit file "$tmp/c.img"
refused_mirror 'c\.sock: its server does not know terms' "${majority[@]}" "${remote_uri[c]}" takeover=yes
works 7
start_in_background timeout 180 "$python" -m nbd -u "$uri" -c 'print("running", flush=True)' -c 'h.poll(170000)'
start_mirror "${majority[@]}" takeover=yes
named_pid[old]=$old_pid
reap_named old
wait "$load_pid" || true
forget_server "$load_pid"
[ "$(grep -c 'host .* has taken over the volume, with term 3' "$old_log")" -eq 1 ]
client "read 0 4096 7" "read 2097152 4096 6"

# A copy that was missing at the start comes into use when it is back.
has_copies "2 of 3"
restart_named y
wait_for has_copies "3 of 3"

# The user adds a leg server: not one that another mirror has had last.
end_remote c
start_leg c
uri=$(uri_of c @99.x-stranger.1) client flush
wait_for are_free c
! dmioctl add "$(uri_of c)" 2> error || die "a leg with a higher term was added"
grep 'last used on host stranger, with term 99' error
stop_named c
rm c.img.dmterm
restart_named c
dmioctl add "$(uri_of c)"
wait_in_sync
same a.img b.img c.img
dmioctl remove 2
stop_server

# A server that has written nothing notices, too, that it is cut off.
wait_for are_free a b x y z
start_mirror "${majority[@]}"
kill_named x y
wait_for is_cut_off
stop_server
restart_named x
restart_named y

# A leg server that cannot record the term counts as missing.  A file is not made: it may be on another host.
stop_named b
mkdir kept
start_leg b terms=kept/terms
mv kept gone
start_mirror "${legs[@]}" "${logs[@]::2}" log=local.dmlog log-quorum=majority takeover=yes
logged 'b\.sock: does not take the term'
[ ! -e local.dmlog ]
has_state 1 missing
works 7
mv gone kept
wait_for has_state 1 "in sync"
! dmioctl wait --timeout 0 || die "a copy of the log is still missing"
stop_server
start_mirror "${majority[@]}" takeover=yes
stop_server

# The log remembers the rule.  With a majority a leg may be missing.
wait_for are_free a b x y z
refused_mirror 'say log-quorum=majority, or log-quorum=any' "${legs[@]}" "${logs[@]}"
stop_named a x
refused_mirror 'all of them have to be there, not 2' "${legs[@]}" "${logs[@]:1}" log-quorum=any
start_mirror "${majority[@]}"
works 8
stop_server

# The majority is lost for good: the user's word.
stop_named y
wait_for are_free b z
start_mirror "${legs[@]}" "${logs[@]}" "$patient" log-quorum=any degraded=yes
client "read 0 4096 8"
stop_server
wait_for are_free b z
refused_mirror 'only 1 of the 3 copies.*the first start' "${majority[@]}"
stop_named b z

# The host of a server has died, so its connection seems open.  The log on that host shows that it has ended.
make_regions 4M d.img
start_mirror d.img "$(uri_of c)" init=sync
kill_server
wait_for are_free c
term=$(description c)
start_in_background timeout 180 "$python" -m nbd -u "$(uri_of c "@${term##* }")" -c 'print("running", flush=True)' \
                    -c 'h.poll(170000)'
refused_mirror 'is using it.*kill this leg server' "$(uri_of c)" log=none
start_mirror d.img "$(uri_of c)"
stop_server
kill_named c
wait "$load_pid" || true
forget_server "$load_pid"
