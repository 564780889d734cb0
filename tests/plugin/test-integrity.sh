#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# With checksums, two legs are enough: no bit that a disk has changed by itself is served, and each is repaired; a block
# that is wrong on both gives EIO, and no other; a write that a server has acknowledged and not done is found.
#
# DMIO_BITS: how many bits are changed each time; with 128 a leg can be failed.  Each repair waits for the disks
# several times.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/scrub.sh
. "$srcdir/lib/scrub.sh"
# shellcheck source=lib/remotes.sh
. "$srcdir/lib/remotes.sh"
requires_python_nbd
requires nbdcopy libnbd-bin
set -x

bits=${DMIO_BITS:-100}
size=$(( 32 << 20 ))

# The blocks that cannot be read, one by one.  All others must be those of the file "random".  With an argument, other
# clients meanwhile write what is there anyway, in whole blocks and parts, where no bit has been changed.
read_blocks ()
{
  bounded "$python" - "$uri" "$@" <<'PYTHON'
import errno, nbd, random, sys, threading
data = open("random", "rb").read()
done = threading.Event()
def connect():
    h = nbd.NBD()
    h.connect_uri(sys.argv[1])
    return h
def write():
    h = connect()
    while not done.is_set():
        at = (random.randrange(len(data) // 4096 // 4) * 4 + 3) * 4096 + random.choice((0, 0, 512))
        h.pwrite(data[at:at + random.choice((512, 4096 - at % 4096))], at)
    h.shutdown()
    ended.append(True)
ended, writers = [], [threading.Thread(target=write) for _ in sys.argv[2:]]
for writer in writers:
    writer.start()
h = connect()
try:
    for at in range(0, len(data), 4096):
        try:
            assert h.pread(4096, at) == data[at:at + 4096], f"wrong data at {at}"
        except nbd.Error as e:
            assert e.errnum == errno.EIO
            print(at // 4096)
finally:
    done.set()
for writer in writers:
    writer.join()
h.shutdown()
assert len(ended) == len(writers)
PYTHON
}

run_scrub ()
{
  dmioctl scrub start "$@"
  wait_for is_over
}

# all_repaired A B: exactly the blocks in these lists were wrong on the legs, and are right now.
all_repaired ()
{
  run_scrub --repair
  [ "$(status '.legs[0].wrong')" -eq $(( $(wc -l < "$1") * 4096 )) ]
  [ "$(status '.legs[1].wrong')" -eq $(( $(wc -l < "$2") * 4096 )) ]
  [ "$(status .in_sync)" -eq 2 ]
  same random a.img b.img
}

make_regions $size a.img b.img
start_mirror a.img b.img init=clean integrity=on read=first
wait_in_sync
told checksums-complete
dmioctl status | grep -x 'checksums: on, in 2 copies'
random_file random $size
bounded nbdcopy random "$uri"
stop_server

# One leg, which is read: while the server runs, under load; and while it does not.
begun=$SECONDS
start_mirror a.img b.img read=first
flip a.img 1 $bits 2 0 > a.blocks
read_blocks load > unread
[ ! -s unread ]
same random a.img                       # by reading alone
all_repaired a.blocks /dev/null
told leg-wrong
[ "$(logged 'did not have their checksums' | wc -l)" -le $(( 10 + (SECONDS - begun) / 60 )) ]
dmioctl status | grep -E '^region 0 .* KiB were wrong, and are repaired|^region 0 .* MiB were wrong, and are repaired'
dmioctl metrics | grep -E '^dmio_leg_wrong_bytes_total\{leg="0".*\} [1-9]'
stop_server
flip b.img 2 $bits 2 0 > b.blocks
start_mirror b.img a.img read=first
read_blocks load > unread
[ ! -s unread ]
all_repaired /dev/null b.blocks
stop_server

# Both legs, in different blocks.  A scrub alone changes nothing, and says who is wrong.
flip a.img 3 $(( bits / 2 )) 4 0 > a.blocks
flip b.img 4 $(( bits / 2 )) 4 1 > b.blocks
start_mirror a.img b.img
run_scrub
scrub '.list[] | select(.wrong == [1] and .by_checksum and (.repaired | not)) | .offset / 4096' | diff b.blocks -
dmioctl scrub status | grep -Ex 'offset [0-9]+, 4096 bytes: region 0 differs from the checksums'
[ "$(status '.legs[1].wrong')" -eq 0 ]
read_blocks load > unread
[ ! -s unread ]
all_repaired a.blocks b.blocks
stop_server

# The same blocks in both.  They stay lost until they are written, or the user chooses.
flip a.img 5 10 > lost.blocks
flip b.img 5 10
start_mirror a.img b.img
dmioctl status --check
read_blocks | diff lost.blocks -
logged 'bytes at offset [0-9]+ do not have their checksums, nor have they on any other.*--repair-from'
told data-lost
dmioctl status --check && die "all is well"
run_scrub --repair
logged 'scrub: regions 0, 1 differ from the checksums: [0-9]+ bytes at offset'
dmioctl scrub status | grep -Ex 'last scrub ended [-0-9: ]+: 40 KiB differ'
first=$(( $(head -n 1 lost.blocks) * 4096 ))
client "read $first 512 0 EIO" "write $first 512 7 EIO" "write $first 4096 7" "read $first 512 7"
fails "there is no leg 'c.img'|there is no leg '/.*c.img'" scrub start --repair-from c.img
run_scrub --repair-from b.img
dmioctl scrub status | grep -Ex 'last scrub ended [-0-9: ]+: 36 KiB differ, 36 KiB repaired'
cp a.img random
read_blocks > unread
[ ! -s unread ]
dmioctl fail 1
fails 'is not in sync, so others cannot be repaired from it' scrub start --repair-from 1
stop_server

# A server that acknowledges writes without doing them: one, and then all.
make_regions 1M r.img c.img
start_remote r nbdkit eval get_size='echo 1048576' flush=: \
  pread="dd if=$tmp/r.img skip=\$4 count=\$3 iflag=skip_bytes,count_bytes status=none" \
  pwrite="if rm $tmp/once 2> /dev/null || [ -e $tmp/always ]; then cat > /dev/null
          else dd of=$tmp/r.img seek=\$4 oflag=seek_bytes conv=notrunc status=none; fi"
start_mirror "${remote_uri[r]}" c.img init=clean integrity=on read=first
wait_in_sync
touch once
client "write 8192 4096 1" flush
holds r.img 8192 4096 0
client "read 8192 4096 1"
holds r.img 8192 4096 1
logged 'region 0 .*4096 bytes at offset 8192 did not have their checksums, and have been written again'
touch always
client "write 8192 4096 2" "read 8192 4096 2"
logged 'region 0 .* has failed'
stop_server
end_remote r
