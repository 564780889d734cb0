#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# dmioctl create: files, images and exports.  A refusal or a failure leaves everything as it was.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
requires prlimit util-linux
set -x

touch legs/other
for name in '' ../x 'a b' a/b .a x.sock 'a@b' "$(printf %064d 0)"; do
  refused 'no name for a mirror' create "$name" --size 1M legs/a legs/b
done
refused 'use it with NAME SPEC' create m
refused 'how large' create m legs/a legs/b
refused '--size 1X' create m --size 1X legs/a legs/b
refused 'same place' create m --size 1M legs/a legs/../legs/a
refused 'is a setting.*set timeout=2' create m --size 1M legs/a legs/b timeout=2
touch timeout=2 # now it is a place
refused 'same place' create m --size 1M timeout=2 ./timeout=2
rm timeout=2
refused 'nowhere/b.*No such file' create m --size 1M legs/a legs/other legs/nowhere/b
refused 'no-such-disk.*No such file' create m --size 1M legs/a /dev/dmio-no-such-disk

# One byte counts, also behind the last whole sector.
truncate -s 3M legs/used
printf x >> legs/used
refused 'legs/used.*not empty.*--overwrite' create m --size 1M legs/a legs/used
refused 'nowhere/log.*No such file' create m --overwrite --log legs/nowhere/log legs/a legs/used
refused 'belongs beside' create m --overwrite --log legs/used.dmsum legs/a legs/used
refused 'belongs beside' create m --overwrite legs/used.dmlog legs/used
rm legs/used

# The image has holes, blocks of zeroes, and an odd size.
truncate -s 6M image
head -c 70000 /dev/urandom | dd of=image bs=1M seek=1 conv=notrunc iflag=fullblock status=none
head -c 1M /dev/zero >> image
head -c 777 /dev/urandom >> image
before=$(stat -c '%s %y' image)
printf 'QFI\373\0\0\0\3' > image.qcow2
truncate -s 1M image.qcow2
refused 'qcow2.*qemu-img convert -O raw' create m --from image.qcow2 legs/a legs/b
refused 'less than the image' create m --from image --size 1M legs/a legs/b
refused 'is the image' create m --from image --overwrite image legs/b

# Failures half-way: a file cannot be that large; the server does not start after the copy.
runner=(prlimit --fsize=2000000)
refused 'too large' create m --size 4M legs/other legs/a
runner=()
mkdir broken
printf '#!/bin/sh\necho "nbdkit: error: out of order" >&2; exit 1\n' > broken/nbdkit
chmod +x broken/nbdkit
working=("${with_nbdkit[@]}")
with_nbdkit=(env "PATH=$tmp/broken:$PATH")
refused 'out of order' create m --from image legs/other legs/a
with_nbdkit=("${working[@]}")
[ "$(ls -A legs)" = other ]

uri=$(dmioctl create m --from image legs/a 'legs/b #1,, "x"')
[ "$uri" = "$(dmioctl uri)" ]
serves m image
[ "$(status m '[.name, .size, .in_sync, .integrity.copies] | @csv')" = '"m",7341056,2,2' ]
[ "$(stat -c '%s %y' image)" = "$before" ]
[ $(( $(stat -c '%b * %B' legs/a) )) -lt 500000 ]
[ "$(stat -c %a legs/a)" = 600 ]
exits 1 "a mirror 'm' already" create m --size 1M legs/c legs/d
exits 1 'legs/a.*(lock|in use)' create n --overwrite legs/a legs/c
[ ! -e legs/c ]

# The legs of a mirror that was destroyed need --overwrite, and so does what is left beside them.
dmioctl destroy m
refused 'log of mirror.*--overwrite' create m legs/a legs/c
rm legs/b*\"
refused 'left of another mirror' create m --size 1M 'legs/b #1,, "x"' legs/c
exits 0 'overwriting.*legs/a' create m --overwrite --no-integrity --size 2M legs/a legs/c
truncate -s 2M zeroes
serves m zeroes
[ "$(status m '[.size, .in_sync, .integrity] | @csv')" = 2097152,2, ]
[ ! -e legs/a.dmsum ]
dmioctl destroy m

# Exports have their log here.  One is that of a leg server, and not empty.
make_regions 8M one.img
random_file two.img 9437184
start_nbdkit file one.img
one=$uri
start_nbdkit "${DMIO_PLUGIN%/*}/nbdkit-dmio-leg-plugin.so" two.img
two=$uri
refused 'not empty' create e "$one" "$two"
refused 'too small' create e --overwrite --size 10M "$one" "$two"
dmioctl create e --overwrite --from image "$one" "$two"
dmioctl wait --timeout 120
dmioctl status | grep -c unlabelled | grep -x 1
exits 0 'e\.dmlog stays' destroy e
cmp -n 8M one.img two.img
dmioctl import "$DMIO_ROOT/var/lib/dmio/e.dmlog"
serves e image
dmioctl destroy e
stop_servers "${servers[@]}"
