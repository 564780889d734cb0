#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Commands that overlap while a snapshot is verified (B12), and a client that gives up.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
# shellcheck source=backup/gated-leg.sh
. "$srcdir/backup/gated-leg.sh"
set -x

# hold_verification COMMAND...: all copies have rot for a moment, so it has to read the volume.
hold_verification ()
{
  local image images=(legs/*.dmpoints/s.*.img kept/*/s.*.img)
  for image in "${images[@]}"; do
    scribble "$image" 0
  done
  hold_at read "$@"
  for image in "${images[@]}"; do
    dd if=far.img "of=$image" bs=4096 count=1 conv=notrunc status=none
  done
}

end_verification ()
{
  rm read.gate
  wait "$held"
}

start_gated_leg 256K
mkdir kept
dmioctl create m --size 256K "$uri,timeout=$patience" legs/b legs/c
for setting in quorum=2 read=first slow=keep; do
  dmioctl set $setting
done
dmioctl restart
change 'write -P 1 0 64k'
dmioctl wait
dmioctl snapshot create --dir kept s

is_verifying ()
{
  [ "$(status m .snapshots.to_verify)" -gt 0 ]
}

# The status shows a verification, which ends with its command.
hold_verification "${no_aslr[@]}" "$DMIOCTL" remove 1
is_verifying
kill "$held"
! wait "$held" || die "the removal has not waited"
rm read.gate
wait_for eval '! is_verifying'
[ "$(status m .snapshots.verified)" -gt 0 ]
dmioctl restart
[ "$(status m '.legs | length')" -eq 3 ]

hold_verification exits 1 'needed for quorum' remove 1
dmioctl remove 2
end_verification
change 'write -P 2 128k 4k'

# Two commands do not rely on each other's copy, and no snapshot waits for a verification.
dmioctl log add "$tmp/extra.dmlog"
dmioctl set quorum=1
dmioctl restart
hold_verification exits 1 "snapshot 's'" snapshot forget kept
answer=$(dmioctl snapshot create s 2>&1 || :)
[[ $answer == *already* ]]
dmioctl remove 1
end_verification
snapshots_are 's whole 1'

# The server gets to the request only after the thaw.
server=$(< "$DMIO_ROOT/run/dmio/m/pid")
exits 1 'timed out' snapshot create late --exec-timeout 3 --exec \
  "if [ \$1 = freeze ]; then $srcdir/lib/stop.sh $server; else kill -CONT $server; fi"
dmioctl snapshot list
dmioctl restart
snapshots_are 's whole 1'
dmioctl stop
stop_server
