#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# dmioctl scrub finds every bit that a disk has changed by itself, and nothing else, also under load; and goes
# on where it was after the server was killed.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/scrub.sh
. "$srcdir/lib/scrub.sh"
requires_python_nbd
requires nbdcopy libnbd-bin
set -x

# found WRONG: the blocks in which the scrub has found the legs of that list wrong.
found ()
{
  scrub ".list[] | select(.wrong == $1) | range(.offset / 4096; (.offset + .length) / 4096)"
}

make_regions 64M a.img b.img c.img
start_mirror a.img b.img c.img init=clean
[ "$(status .scrub)" = null ]
dmioctl scrub status | grep -x 'there was no scrub yet'
fails 'no scrub is running' scrub pause
fails 'no scrub is paused' scrub resume
fails 'no scrub is running' scrub stop
fails 'give a number of bytes' scrub start --rate=1x
random_file random 64M
bounded nbdcopy random "$uri"

# Nothing is wrong, and clients write all the time, everywhere.
start_in_background "${no_aslr[@]}" "$builddir/clients/client-model" -t 5 "$uri"
for _ in 1 2 3; do
  dmioctl scrub start
  wait_for is_over
  dmioctl scrub status | grep -Ex 'last scrub ended [-0-9: ]+: no difference'
done
wait "$load_pid"
forget_server "$load_pid"
[ "$(scrub '.list | length')" -eq 0 ]
bounded nbdcopy random "$uri"

# 1000 bits of one leg, while it is served; then some of each of the others.  The log gets a few lines of that.
flip b.img 1 1000 > b.blocks
dmioctl scrub start
wait_for is_over
found '[1]' > found.blocks
diff b.blocks found.blocks
dmioctl scrub status | grep -Ex 'offset [0-9]+, [0-9]+ bytes: region 1 differs from the others'
dmioctl status | grep -Ex 'last scrub ended [-0-9: ]+: [0-9.]+ MiB differ'
[ "$(logged 'region 1 differs' | wc -l)" -eq 8 ]
told scrub-begun scrub-difference scrub-ended
dmioctl fail 1
dmioctl add --full 1            # the user's way to mend it
wait_in_sync
flip a.img 2 3 > a.blocks
flip c.img 3 4 > c.blocks
dmioctl scrub start
wait_for is_over
found '[0]' | diff a.blocks -
found '[2]' | diff c.blocks -

stop_server

# A scrub goes on where it was when the server was killed, with what it had found; a paused one stays so.
cp random a.img
cp random b.img
rm c.img ./*.dmlog ./*.dmscrub
start_mirror a.img b.img init=clean
flip a.img 4 1 > first.block
touch -r b.img time
head -c 4096 a.img | dd of=b.img bs=4096 seek=16383 conv=notrunc status=none
touch -r time b.img
dmioctl scrub start --rate 1M
fails 'running already.*scrub stop' scrub start
has_done ()
{
  scrub .now.progress | jq -e ". > $1"
}
wait_for has_done 3
dmioctl scrub pause | grep "paused until 'dmioctl scrub resume'"
before=$(scrub '[.now, .list] | tostring')
kill_server
start_mirror a.img b.img
[ "$(scrub .state)" = paused ]
[ "$(scrub '[.now, .list] | tostring')" = "$before" ]
progress=$(scrub .now.progress)
dmioctl scrub resume
kill_server
start_mirror a.img b.img
scrub .state | grep -Ex 'running|waiting'
has_done "$progress - 0.1"
wait_for has_done "$progress"
dmioctl scrub stop
dmioctl scrub start
wait_for is_over

# Two legs differ, and nobody can say which is right.
last=$(( 64 * 1048576 - 4096 ))
dmioctl scrub status | grep -x "offset $last, 4096 bytes: regions 0, 1 differ"
dmioctl scrub status | grep -x "offset $(( $(cat first.block) * 4096 )), 4096 bytes: regions 0, 1 differ"
logged 'regions 0, 1 differ, and there is no majority'
[ "$(scrub .last.different)" -eq 8192 ]

# It waits while there is nothing to compare, and can be stopped.
dmioctl fail 1
dmioctl scrub start
is_waiting ()
{
  [ "$(scrub .state)" = waiting ]
}
wait_for is_waiting
dmioctl scrub status | grep 'waits until two legs are in sync'
dmioctl scrub stop | grep -E '^last scrub was stopped at 0 %, [-0-9: ]+: no difference'

# What was kept beside a leg that is removed goes with it, and a damaged file does no harm.
[ -s a.img.dmscrub ]
[ -s b.img.dmscrub ]
dmioctl remove 1
stop_server
[ -s a.img.dmscrub ]
[ ! -e b.img.dmscrub ]
cp a.img.dmscrub kept
# shellcheck disable=SC2016
for damage in '/^size/d' '/^mirror/!s/=.*/=-1/' '/^mirror/!s/=.*/=99999999999999999999/' '/^mirror/!s/=.*/=9999999999999999999/' '/^\[last/,$d' 's/^\[//' 's/^state=.*/state=running/'; do
  sed -i "$damage" a.img.dmscrub
  start_mirror a.img
  dmioctl scrub status --json | jq -e 'has("list")'
  dmioctl status
  stop_server
  cp kept a.img.dmscrub
done
