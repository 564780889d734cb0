#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Bits that disks have changed by themselves, in dmio with integrity=on and in LVM's raid1 with --raidintegrity y, which
# runs in a virtual machine.  Both have two legs with the same 32 MiB.  While they are stopped the same bits are
# changed; then each block is read once, and a scrub repairs what it can.
#
# Prints how many blocks were served wrong, how many gave an error, how many are still wrong on the legs in the end, and
# how many legs are in use then.  No test; to be run in the directory tests of a build.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/scrub.sh
. "$srcdir/lib/scrub.sh"
# shellcheck source=vm/functions.sh
. "$srcdir/vm/functions.sh"
requires lvm lvm2
requires dmsetup dmsetup
requires_python_nbd

size=$(( 32 << 20 ))

# row SYSTEM LEGS-IN-USE: from the files a.img and b.img, and "served", which has zeroes where a read has failed.
row ()
{
  $python - "$damage" "$@" <<'PYTHON'
import sys
def blocks(name):
    with open(name, "rb") as f:
        return list(iter(lambda: f.read(4096), b""))
right = blocks("random")
def wrong(name):
    assert len(blocks(name)) == len(right)
    return [block for block, should in zip(blocks(name), right) if block != should]
errors = wrong("served").count(bytes(4096))
print("|", " | ".join(map(str, [*sys.argv[1:3], len(wrong("a.bad")) + len(wrong("b.bad")),
                                len(wrong("served")) - errors, errors, len(wrong("a.img")) + len(wrong("b.img")),
                                sys.argv[3]])), "|")
PYTHON
}

with_dmio ()
{
  local leg in_sync
  rm -f ./*.dmlog ./*.dmsum
  cp random a.img
  cp random b.img
  start_mirror a.img b.img init=clean integrity=on
  wait_in_sync > /dev/null
  stop_server
  for leg in a b; do
    touch -r $leg.img $leg.bad
    cp --preserve=timestamps $leg.bad $leg.img
  done
  start_mirror a.img b.img
  bounded "$python" - "$uri" > served <<'PYTHON'
import nbd, sys
h = nbd.NBD()
h.connect_uri(sys.argv[1])
for at in range(0, h.get_size(), 4096):
    try:
        sys.stdout.buffer.write(h.pread(4096, at))
    except nbd.Error:
        sys.stdout.buffer.write(bytes(4096))
h.shutdown()
PYTHON
  dmioctl scrub start --repair > /dev/null
  wait_for is_over
  in_sync=$(status .in_sync)
  stop_server
  row dmio "$in_sync"
}

# run_lvm PARAMETERS FILE: see scenario_lvm in init.
run_lvm ()
{
  local disk drives=()
  for disk in a.disk b.disk "$2"; do
    drives+=(-drive "file=$disk,format=raw,if=virtio")
  done
  start_vm user,id=net "dmio.scenario=lvm $1" "${drives[@]}"
  end_vm > /dev/null
}

with_lvm ()
{
  local leg
  for leg in a b; do
    cp $leg.good $leg.disk
    dd if=$leg.bad of=$leg.disk bs=1M seek="${begin[$leg]}" oflag=seek_bytes conv=notrunc status=none
  done
  make_regions $size served
  run_lvm "" served
  for leg in a b; do
    dd if=$leg.disk of=$leg.img bs=1M skip="${begin[$leg]}" count=$size iflag=skip_bytes,count_bytes status=none
  done
  row LVM "$(sed -n 's/^GUEST: legs in use: \([0-9]\).*/\1/p' guest.log)"
}

# compare DAMAGE FLIP-A FLIP-B: with these arguments of flip for each leg.
compare ()
{
  damage=$1
  cp random a.bad
  cp random b.bad
  # shellcheck disable=SC2086
  { flip a.bad $2; flip b.bad $3; } > /dev/null
  with_dmio
  with_lvm
}

random_file random $size
build_vm lvm dmsetup crc32c_generic.ko raid1.ko dm-raid.ko dm-integrity.ko
make_regions 96M a.disk b.disk
run_lvm dmio.new=yes random

# Where the data is on each disk.
declare -A begin
for leg in a b; do
  mv $leg.disk $leg.good
  begin[$leg]=$($python -c 'import sys; print(open(sys.argv[1], "rb").read().index(open("random", "rb").read()))' \
                          $leg.good)
done

echo "| changed | in | blocks changed | served wrong | errors | wrong on the legs after a scrub | legs in use |"
echo "|---|---|---|---|---|---|---|"
compare "1000 bits of one leg" "1 1000" "1 0"
compare "500 bits of each, in different blocks" "3 500 2 0" "4 500 2 1"
compare "the same 10 bits of both" "5 10" "5 10"
