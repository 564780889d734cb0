#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# dmioctl create --from reads a leg as a volume, with its states and checksums (L9).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

rot ()
{
  printf XXXX | dd of="$1" bs=1 "seek=$2" conv=notrunc status=none
}

# As a medium does it, without a trace in the time.
rot_quietly ()
{
  touch -r "$1" time
  rot "$@"
  touch -r time "$1"
}

forget_copy ()
{
  dmioctl destroy n
  rm legs/n*
}

random_file image 1M
dmioctl create m --from image legs/a legs/b
dmioctl stop m

# The other leg stands in for a bad block, and the source stays as it is.
rot_quietly legs/a 5000
before=$(cksum legs/[ab]*)
dmioctl create n --from legs/a legs/n1 legs/n2
serves n image
[ "$(cksum legs/[ab]*)" = "$before" ]
forget_copy

# Without it the block is damaged in the copy, too, until it is written.
mkdir away
mv legs/b* away
refused 'damaged.*only checksums' create n --no-integrity --from legs/a legs/n1
exits 0 '1 blocks.* damaged, the first at offset 4096' create n --from legs/a legs/n1 legs/n2
ask n "read 4096 4096 0 EIO"
exits 2 'right on no leg' -m n status --check
cmp -n 4096 image legs/n1
cmp -i 8192 image legs/n2
ask n "write 4096 4096 7" flush "read 4096 4096 7"
exits 0 OK -m n status --check
forget_copy
exits 0 'zeroes there' create n --salvage --no-integrity --from legs/a legs/n1
ask n "read 4096 4096 0"
forget_copy
mv away/* legs

# A leg that has left has its own data, and that is said.
dmioctl start m
dmioctl -m m scrub start --repair --wait
dmioctl -m m fail 1
ask m "write 0 4096 9" flush
exits 0 'last took part' create n --from legs/b legs/n1
serves n image
forget_copy

# One that was never filled is refused.
truncate -s 1M legs/c
dmioctl -m m pause
dmioctl -m m add legs/c
dmioctl stop m
refused 'may be old or missing' create n --from legs/c legs/n1
exits 0 unverified create n --salvage --from legs/c legs/n1
forget_copy

# A file that somebody has changed is taken as it is, and a log is no image.
printf edit >> legs/b
exits 0 'unverified.*has changed' create n --from legs/b legs/n1
serves n legs/b
forget_copy
refused 'begins with the label or the log' create n --from legs/a.dmlog legs/n1

# An export may be the very file that is to be emptied.
cp image legs/served
launch_named served -U "$tmp/served.sock" -r file legs/served
await_named served
refused 'same data as the image' create n --overwrite --from "nbd+unix:///?socket=$tmp/served.sock" legs/served
stop_named served

# --salvage goes on past a bad sector of what is read without a log, such as a retired replica.
${DMIO_CC:-cc} -shared -fPIC -o bad-sectors.so "$srcdir/disks/bad-sectors.c"
truncate -s 1M map
rot map 9
launch_named weak -U "$tmp/weak.sock" -r ./bad-sectors.so file=image map=map
await_named weak
refused 'read at offset 4096.*--salvage' create n --from "nbd+unix:///?socket=$tmp/weak.sock" legs/n1
exits 0 '1 blocks.* damaged' create n --salvage --from "nbd+unix:///?socket=$tmp/weak.sock" legs/n1
ask n "read 4096 4096 0 EIO"
cmp -n 4096 image legs/n1
cmp -i 8192 image legs/n1
forget_copy
stop_named weak

# Without checksums nothing says that another leg is better.
dmioctl create bare --no-integrity --from image legs/x legs/y
dmioctl stop bare
for at in 5000 300000 600000 900000; do
  rot_quietly legs/x $at
done
dmioctl create n --from legs/y legs/n1
serves n image
forget_copy

# On machines, with the others.  Without them the checksums of one may be outdated.
for m in n s w; do
  boot $m
done
on one
dmioctl create vol --from image "$(at n)" "$(at s)" "$(at w)"
dmioctl stop vol
rot_quietly n/vol/leg.img 5000
dmioctl create n --from "nbds+unix:///vol/leg?socket=$tmp/n.sock" legs/n1
serves n image
forget_copy

# The same if the start finds the rot in a sample.
cp n/vol/leg.img kept
touch -r n/vol/leg.img kept
for (( at = 4096; at < $(stat -c %s image); at += 65536 )); do
  rot_quietly n/vol/leg.img $at
done
rot_quietly n/vol/leg.img 0
exits 0 'taken from another leg' create n --from "nbds+unix:///vol/leg?socket=$tmp/n.sock" legs/n1
serves n image
forget_copy
# In many samples: then the leg is out of sync.
for (( at = 65536; at < $(stat -c %s image); at += 65536 )); do
  rot_quietly n/vol/leg.img $at
done
exits 0 'sample of it' create n --from "nbds+unix:///vol/leg?socket=$tmp/n.sock" legs/n1
serves n image
forget_copy
dd if=kept of=n/vol/leg.img conv=notrunc status=none
touch -r kept n/vol/leg.img
stop_named s
stop_named w
exits 0 '4096 bytes do not match their checksums' create n --from "nbds+unix:///vol/leg?socket=$tmp/n.sock" legs/n1
cmp -i 8192 image legs/n1
dmioctl stop n
stop_named n
