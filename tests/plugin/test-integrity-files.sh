#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Checksums are turned on and off, and their files follow the copies of the log; they take little room.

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

has_copies ()
{
  [ "$(status .integrity.copies)" = "$1" ]
}

is_open ()
{
  find "/proc/$server_pid/fd" -lname "$tmp/$1" | grep .
}

# is_proved FILE: a bit that is changed there, in the leg that is read, is found.
is_proved ()
{
  flip "$1" "$RANDOM" 1 > /dev/null
  bounded nbdcopy "$uri" - | cmp - random
  same random "$1"
}

random_file random $(( 16 << 20 ))
cp random a.img
cp random b.img
refused_mirror 'integrity=maybe: it can be .*on or off' a.img b.img init=clean integrity=maybe
refused_mirror 'integrity-cache=1: .*give a number of bytes, at least 16K' a.img b.img init=clean integrity-cache=1
refused_mirror 'integrity= has no meaning with log=none' a.img b.img log=none integrity=on

# Later, for data that is there; it stays on.
start_mirror a.img b.img init=clean read=first integrity-cache=16K
[ "$(status .integrity)" = null ]
[ ! -e a.img.dmsum ]
dmioctl integrity on | grep '^checksums: on, in 2 copies'
wait_in_sync
[ "$(status .integrity.to_fill)" -eq 0 ]
is_proved a.img
bounded "${no_aslr[@]}" "$builddir/clients/client-model" -t 3 "$uri"
bounded nbdcopy random "$uri"
[ "$(status '.legs[0].wrong + .legs[1].wrong')" -eq 4096 ]
stop_server
# The table, the header twice and a page of directory; and the journal, which is an eighth of the cache,
# but at least four pages.
[ "$(allocated a.img.dmsum)" -le $(( (16 << 20) * 21 / 10000 + 16384 + 4 * 4096 )) ]
start_mirror a.img b.img read=first
has_copies 2
is_proved a.img

# A scrub takes what earlier servers have left in a journal for no damage.  It finds and repairs garbage
# there, in the table, and in the directory.
dmioctl scrub start --wait
not_logged 'is damaged'
stop_server
for page in 2 1025 1027; do
  head -c 4096 random | dd of=a.img.dmsum bs=4096 seek=$page conv=notrunc status=none
  start_mirror a.img b.img read=first
  dmioctl scrub start --wait
  logged 'a\.img\.dmlog: a part of them is damaged'
  ! cmp -n 4096 -i "0:$(( page * 4096 ))" random a.img.dmsum || die "page $page is not repaired"
  stop_server
done

# Nor is it damage what a new copy finds in its place.
{ head -c 4096 /dev/zero; head -c 65536 random; } > a.img.dmsum
start_mirror a.img b.img read=first
wait_for has_copies 2
dmioctl scrub start --wait
not_logged 'is damaged'

# A leg that is failed takes its file along, and it is filled again; so is one that is deleted.
dmioctl fail 1
is_open b.img.dmsum && die "it is still open"
dmioctl add 1
wait_for has_copies 2
rm a.img.dmsum
told checksum-copy-failed checksum-copy-used
wait_in_sync

# They go where the log goes, without being taken from the legs again: these would not agree.
dmioctl log remove 0
[ ! -e a.img.dmsum ]
flip a.img 1 1 > /dev/null
dmioctl log move 1 "$tmp/elsewhere"
[ -s elsewhere.dmsum ]
[ ! -e b.img.dmsum ]
is_proved a.img
not_logged 'no copy of the checksums'

# The last copy is truncated: it is made anew, and what was not in memory is taken from the legs.
truncate -s 0 elsewhere.dmsum
logged 'elsewhere: their file was truncated'
logged 'elsewhere: they are in use again'
wait_in_sync
is_proved a.img

# The volume grows.
truncate -s 24M a.img b.img random
dmioctl grow
wait_in_sync
has_copies 1
flip a.img 2 50 > /dev/null
bounded nbdcopy --no-extents "$uri" - | cmp - random
dmioctl scrub start --repair
wait_for is_over
same random a.img
stop_server

# If their only file has lost its end, or all, they are taken anew, and that is said.
for size in 8192 0; do
  truncate -s $size elsewhere.dmsum
  start_mirror a.img b.img read=first
  told checksums-lost checksums-complete
  is_proved a.img
  stop_server
done
start_mirror a.img b.img

dmioctl integrity off | grep -x 'checksums: off'
[ ! -e elsewhere.dmsum ]
stop_server
start_mirror a.img b.img
[ "$(status .integrity)" = null ]
stop_server
start_mirror a.img b.img integrity=on
stop_server
start_mirror a.img b.img integrity=off
[ ! -e elsewhere.dmsum ]
stop_server

# A file of that name that is in use is not touched; nor is one to which a link leads, or one that has no checksums removed.
make_regions 1M c.img d.img
head -c 1048576 random > c.img.dmsum
start_nbdkit "$DMIO_PLUGIN" log=none c.img.dmsum
other=$server_pid
start_mirror c.img d.img init=clean integrity=on
logged 'the checksums beside log copy .*c.img.dmlog: .*c.img.dmsum'
has_copies 1
stop_servers "$server_pid" "$other"
mv c.img.dmsum precious
ln -s precious c.img.dmsum
start_mirror c.img d.img
wait_for has_copies 1
logged 'the checksums beside log copy .*c.img.dmlog: .*c.img.dmsum'
stop_server
mv precious c.img.dmsum
start_mirror c.img d.img integrity=off
stop_server
cmp -n 1048576 random c.img.dmsum

# No copy can be made: the command fails with the cause and changes nothing; a start goes on without.
make_regions 1M i.img j.img
mkdir sole.dmsum
start_mirror i.img j.img log=sole init=clean read=first
fails 'checksums stay off, since no copy of them .*sole\.dmsum' integrity on
dmioctl status --check
stop_server
start_mirror i.img j.img log=sole read=first integrity=on
fails 'checksums are on, but no copy of them .*sole\.dmsum' integrity on
client "write 0 4096 1" flush
dmioctl status | grep "no copy of the checksums .* nothing is verified, and writes go on.*'dmioctl log add"
dmioctl integrity off
rmdir sole.dmsum
dmioctl integrity on | grep '^checksums: on, in 1 copy'
wait_in_sync

# The only copy cannot be written: writes fail, and reads are still verified.
client "write 0 4096 2" flush
mv sole.dmsum aside
mkdir sole.dmsum
wait_for has_copies 0
client "write 4096 4096 3 EIO"
dmioctl status > status.text
grep "no copy of the checksums .* writes and flushes fail.*'dmioctl log add" status.text
grep 'nothing is verified' status.text && die "reads are verified"
head -c 4096 random | dd of=i.img conv=notrunc status=none
client "read 0 4096 2"
dmioctl log add "$tmp/second"
wait_for has_copies 1
client "write 4096 4096 3" flush
stop_server

# No copy of the log is a file, or has room for them.
make_regions 1M e.img f.img
start_remote l nbdkit memory 4M
refused_mirror 'integrity=on: .* no room for checksums.* has 8192 sectors, and needs .* say log=FILE' e.img f.img "log=${remote_uri[l]}" init=clean integrity=on
start_mirror e.img f.img "log=${remote_uri[l]}" init=clean
fails "no room for checksums.* 'dmioctl log add FILE'" integrity on
dmioctl log add "$tmp/only"
dmioctl integrity on
wait_in_sync
fails 'has the only checksums that are up to date' log remove "$tmp/only"
stop_server
kill_remote l

# A thin volume: its checksums are complete without reading it, and thin, too, also after a trim of gigabytes.
make_regions 1T g.img h.img
start_mirror g.img h.img init=clean integrity=on
wait_in_sync
client "write $(( 1 << 39 )) 4096 1" "trim 0 $(( 1 << 31 ))" "zero $(( 1 << 32 )) $(( 1 << 31 ))"
stop_server
[ "$(allocated g.img.dmsum)" -le $(( 32768 + 36 * 4096 )) ] # a page of directory for each 29 GiB
