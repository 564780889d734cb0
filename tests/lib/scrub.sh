# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash
#
# What the tests of scrub and of checksums share.  Sourced after mirror.sh.

# What is written to the files of legs here stands for rot, which leaves no trace in their times.
export DMIO_IGNORE_EDITS=yes

# fails PATTERN COMMAND...: of dmioctl.
fails ()
{
  ! dmioctl "${@:2}" 2> error.text || die "dmioctl ${*:2} succeeds"
  cat error.text
  grep -E "^dmioctl: .*$1" error.text
}

scrub ()
{
  dmioctl scrub status --json | jq -r "$1"
}

is_over ()
{
  [ "$(scrub .now)" = null ]
}

# flip FILE SEED NUMBER [MODULUS REMAINDER]: change so many bits, at random places, and leave the file's time as it was;
# only in blocks whose numbers have that remainder.  Prints the numbers of their blocks.
flip ()
{
  $python - "$@" <<'PYTHON'
import os, random, sys
name, seed, number = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
modulus, remainder = map(int, sys.argv[4:] or (1, 0))
rng = random.Random(seed)
times = os.stat(name)
blocks = set()
with open(name, "r+b", buffering=0) as f:
    for bit in rng.sample(range(times.st_size * 8 // modulus), number):
        bit = (bit // 32768 * modulus + remainder) * 32768 + bit % 32768
        f.seek(bit // 8)
        byte = f.read(1)[0]
        f.seek(bit // 8)
        f.write(bytes([byte ^ 1 << bit % 8]))
        blocks.add(bit // 8 // 4096)
os.utime(name, ns=(times.st_atime_ns, times.st_mtime_ns))
print(*sorted(blocks), sep="\n")
PYTHON
}

# Where the checksums begin behind a copy of the log that is no file, in bytes.
sums_at=$(( 68 << 20 ))

# has_sums_behind FILE [OFFSET]: behind the log at that byte of what the file holds.
has_sums_behind ()
{
  cmp -s -n 8 -i "$(( ${2:-0} + sums_at )):0" "$1" <(printf 'DMIO SUM')
}

# needed_sectors FILE: what a message there says that a place needs for the log and the checksums.
needed_sectors ()
{
  sed -En 's/.*no room for checksums.* needs ([0-9]+).*/\1/p' "$1" | grep -m 1 .
}

# is_healthy_with COPIES: of the checksums, when all is complete.
is_healthy_with ()
{
  wait_in_sync
  dmioctl status --check
  [ "$(status .integrity.copies)" = "$1" ]
}
