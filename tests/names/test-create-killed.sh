#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# dmioctl create is killed at many of its steps, on files, disks and machines.  What it has left never
# passes for a whole mirror, and the same command then makes one.  The short run takes fewer steps.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
is_root || skip "loop devices need root"
requires strace strace
requires mkfs.ext4 e2fsprogs
set -x

a='' b='' c=''
make_regions 90M a.disk b.disk c.disk
new_disk a a.disk
new_disk b b.disk
new_disk c c.disk
for m in n s w; do
  boot $m
done
on one
random_file image 256K
truncate -s 1M image
steps=(fsync fdatasync futex pwritev2 sendto)
growth=20 # percent, from one step to the next
[ -z "$DMIO_PRELOAD" ] || growth=60 # with a sanitizer each step takes far longer
[ -z "$DMIO_SHORT" ] || steps=(futex) growth=250
kills=0

begin_anew ()
{
  local disk
  [ ! -e "$DMIO_ROOT/etc/dmio/m.conf" ] || dmioctl destroy m
  rm -rf legs/* {n,s,w}/m
  for disk in "$a" "$b" "$c"; do
    blkdiscard -f "$disk" 2> /dev/null
  done
}

is_free ()
{
  ! dmioctl list "$(at "$1")" | grep -F "$(hostname)"
}

# killed CALL N ARGUMENT...: at that call of its first thread.  False if it has not come so far.
killed ()
{
  local runner=(strace -qqq -o /dev/null "--trace=$1" "--inject=$1:signal=KILL:when=$2") status=0
  ASAN_OPTIONS=detect_leaks=0 dmioctl create m --from image "${@:3}" || status=$?
  [ $status -eq 0 ] || [ $status -eq 137 ] || die "status $status"
  [ $status -ne 0 ] && [ ! -e "$DMIO_ROOT/etc/dmio/m.conf" ]
}

# An import is refused, or it would serve all of the image.
check_not_whole ()
{
  if dmioctl import "$1" m; then
    dmioctl start m
    serves m image
    return 1
  fi
}

# everywhere SEED ARGUMENT...
everywhere ()
{
  local call n m
  for call in "${steps[@]}"; do
    for ((n = 1; ; n += 1 + n * growth / 100)); do
      begin_anew
      killed "$call" $n "${@:2}" || break
      kills=$((kills + 1))
      for m in n s w; do
        [[ $1 != nbd* ]] || wait_for is_free $m
      done
      check_not_whole "$1" || continue
      dmioctl create m --from image "${@:2}"
      serves m image
      dmioctl -m m wait --timeout 60
    done
  done
}

everywhere legs/a legs/a legs/b
everywhere "$a" "$a" "$b"
everywhere "$(at n)" "$(at n)" "$(at s)" "$(at w)"
[ -n "$DMIO_SHORT" ] || everywhere "$c" "$a" legs/b --log "$c" --log legs/log
[ $kills -ge 4 ]

half_make ()
{
  local n
  for ((n = 8; ; n += n / 3)); do
    begin_anew
    killed futex $n --size 8M "$1" || die "the mirror was never half made"
    dmioctl import "$1" 2> said.text || true
    ! grep -q 'is incomplete' said.text || break
  done
}

# What somebody has put there since is not given up.
for leg in legs/a "$a"; do
  half_make "$leg"
  mkfs.ext4 -qF "$leg"
  refused 'say --overwrite' create m --from image --size 8M "$leg"
done
half_make legs/a
touch -d yesterday image
cp -p image older
mv older legs/a
refused 'say --overwrite' create m --from image --size 8M legs/a

# A restore of a file system is killed when the legs hold the start of that.
begin_anew
random_file image 16M
mkfs.ext4 -qF -E nodiscard image
dmioctl create source --from image legs/source
dmioctl -m source backup point.img
dmioctl stop source
stop_named w
boot w --filter=rate rate=8M burstiness=0.1
"$DMIOCTL" create m --from point.img@latest "$(at n)" "$(at s)" "$(at w)" &
wait_for cmp -sn 4096 image w/m/leg.img
kill -KILL $!
wait $! || true
stop_named w
boot w
wait_for is_free n
wait_for is_free s
check_not_whole "$(at n)" || die "the restore has ended"

# The second attempt takes two of its machines.  A prune frees the third.
boot e
dmioctl create m --from point.img@latest "$(at n)" "$(at s)" "$(at e)"
dmioctl import "$(at w)" 2> said || true
grep 'machine prune' said
dmioctl machine prune --yes "$(at w)"
[ ! -e w/m/leg.img ]
serves m image
dmioctl destroy --data --yes m

# The same if the legs are filled, and the host dies before the first server has started.
mkdir slow
printf '#!/bin/sh\ncase "$*" in *control=*) touch %s/starting; exec sleep 10;; esac\nexec %s "$@"\n' \
  "$tmp" "$(command -v nbdkit)" > slow/nbdkit
chmod +x slow/nbdkit
# That holds also when the second volume has been destroyed since.
for name in served destroyed; do
  on one
  rm -f starting
  PATH=$tmp/slow:$PATH "$DMIOCTL" create $name --size 1M "$(at n)" "$(at s)" "$(at w)" &
  wait_for test -e starting
  kill -KILL $!
  wait $! || true
  stop_named w
  on other
  dmioctl create $name --size 1M "$(at n)" "$(at s)" "$(at e)"
  [ $name = served ] || dmioctl destroy --data --yes $name
  boot w
  dmioctl machine prune --yes "$(at w)"
  [ ! -e w/$name/leg.img ]
done
dmioctl stop served
stop_named n s w e
