# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154  # the variables of functions.sh
#
# A leg whose requests can be held.  Sourced after backup.sh.

# start_gated_leg SIZE: serves far.img at $uri.  A read or write at offset 0 makes the file "waiting",
# and waits, while the file "read.gate" or "write.gate" exists.  "reads" gets the size of each read.
start_gated_leg ()
{
  local wait="[ \$4 = 0 ]; do touch $tmp/waiting; sleep 0.1; done"
  make_regions "$1" far.img
  start_nbdkit eval get_size="echo $1" flush=: thread_model='echo parallel' \
    zero="fallocate -p -o \$4 -l \$3 $tmp/far.img" \
    pwrite="while [ -e $tmp/write.gate ] && $wait
            dd of=$tmp/far.img seek=\$4 bs=1M oflag=seek_bytes conv=notrunc status=none" \
    pread="while [ -e $tmp/read.gate ] && $wait; echo \$3 >> $tmp/reads
           dd if=$tmp/far.img skip=\$4 count=\$3 bs=1M iflag=skip_bytes,count_bytes status=none"
}

# hold_at GATE COMMAND...: run it in the background, as $held, until a request waits at that gate.
hold_at ()
{
  rm -f waiting
  touch "$1.gate"
  "${@:2}" &
  # shellcheck disable=SC2034
  held=$!
  wait_for test -e waiting
}
