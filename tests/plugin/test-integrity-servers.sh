#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Checksums behind copies of the log on NBD servers.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/scrub.sh
. "$srcdir/lib/scrub.sh"
# shellcheck source=lib/remotes.sh
. "$srcdir/lib/remotes.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
requires nbdcopy libnbd-bin
set -x

random_file random $(( 8 << 20 ))

# is_proved SEED: a bit that is changed in the leg that is read is found, by checksums from before.
is_proved ()
{
  flip a.img "$1" 1 > /dev/null
  is_served
}

has_log_copies ()
{
  [ "$(status .log.copies)" = "$1" ]
}

is_served ()
{
  bounded nbdcopy --no-extents "$uri" - | cmp - random
  same random a.img
}

# A server that takes a single client, and whose disk has held something else.
cp random a.img
cp random b.img
make_regions 80M l.img m.img
dd if=random of=l.img bs=1M seek=68 conv=notrunc status=none
start_remote l nbdkit -t 1 --filter=limit file "$tmp/l.img" limit=1
start_remote m nbdkit -t 1 file "$tmp/m.img"
l=${remote_uri[l]},count=163840
mirror=(a.img b.img read=first timeout=1)
start_mirror "${mirror[@]}" "log=$l" init=clean integrity=on
is_healthy_with 1
has_sums_behind l.img
is_proved 1

# They go where the log goes.
flip a.img 2 1 > /dev/null
dmioctl log move 0 "${remote_uri[m]},sector=2048,count=160000"
has_sums_behind l.img && die "they are left behind"
has_sums_behind m.img $(( 1 << 20 ))
is_served
dmioctl log add "$l"
is_healthy_with 2

# A server goes away, misses a write, and returns.  Then it has the only copy.
kill_remote l
head -c 4096 /dev/zero | tr '\0' a | dd of=random bs=4096 seek=1800 conv=notrunc iflag=fullblock status=none
client "write $(( 1800 * 4096 )) 4096 0x61" flush
wait_for has_log_copies 1
restart_remote l
is_healthy_with 2
dmioctl log remove "${remote_uri[m]},sector=2048"
stop_server
flip a.img 3 1 2048 1800 > /dev/null
start_mirror "${mirror[@]}" "log=$l"
is_served

# That one goes away, too, with a write that is not flushed.
client "write $(( 1800 * 4096 )) 4096 0x61"
kill_remote l
restart_remote l
logged 'connected again'
is_healthy_with 1
is_proved 6

# And again, while a mirror that has only been started is idle.  No write brings it back.
stop_server
start_mirror "${mirror[@]}" "log=$l"
is_healthy_with 1
kill_remote l
restart_remote l
logged 'connected again'
is_healthy_with 1
is_proved 7

# A place that is too small has a log alone; that is said, and is no fault.
dmioctl log add "${remote_uri[m]},count=2048" 2> remark.text
needed_sectors remark.text
is_healthy_with 1
fails 'has the only checksums that are up to date.* [0-9]+ sectors' log remove "$l"
stop_server

start_mirror "${mirror[@]}" "log=$l" "log=${remote_uri[m]},count=2048" integrity=off
has_sums_behind l.img && die "they are still there"
stop_server
kill_remote l

# An export can have other names.  A log without count= ends where a leg there begins, also a missing one.
truncate -s 0 m.img
truncate -s 80M m.img
start_remote n nbdkit -t 1 file "$tmp/m.img"
make_regions 72M c.img
leg=${remote_uri[n]},sector=16384
for other in m.img,sector=16384 "$leg"; do
  refused_mirror 'no room for checksums.*something else may begin' \
                 c.img "$other" "log=${remote_uri[m]}" init=clean integrity=on
done
start_mirror c.img "$leg" "log=${remote_uri[m]}" log=file.dmlog init=clean integrity=on
is_healthy_with 1
stop_server
start_mirror c.img "log=${remote_uri[m]}" log=file.dmlog degraded=yes
client "write 0 4096 0x62" flush
holds m.img $(( 8 << 20 )) $(( 72 << 20 )) 0

# Without that leg it has them, and none can be put over them.
dmioctl remove 1
dmioctl integrity off
dmioctl integrity on
wait_for has_sums_behind m.img
fails 'may lie over the checksums' add --overwrite "$leg"
stop_server
kill_remote m n

# With leg servers and a majority, a server that takes over has the checksums of the one before.
cp random a.img
cp random b.img
make_regions 80M x.img y.img z.img
for name in a b x y z; do
  start_leg $name
done
majority=("$(uri_of a)" "$(uri_of b)" "log=$(uri_of x)" "log=$(uri_of y)" "log=$(uri_of z)"
          log-quorum=majority read=first)
start_mirror "${majority[@]}" init=clean integrity=on
is_healthy_with 3
named_pid[old]=$server_pid
flip a.img 4 1 1024 1001 > /dev/null
control=$tmp/new.sock
start_mirror "${majority[@]}" takeover=yes
is_served
reap_named old
is_healthy_with 3

# The volume outgrows one copy of them, and the log its bitmaps.
stop_server
stop_named a b x y
truncate -s 40G a.img b.img
truncate -s 200M x.img y.img
for name in a b x y; do
  restart_named $name
done
start_mirror "${majority[@]}" grow=yes
logged "outgrows a copy of its checksums: log copy '.*z\.sock'"
[ "$(status .size)" -eq $(( 40 << 30 )) ]
is_healthy_with 2
stop_server
flip a.img 5 1 $(( 10 << 20 )) 1002 > /dev/null
start_mirror "${majority[@]}"
is_healthy_with 2
bounded "$python" -m nbd -u "$uri" -c 'h.pread(4096, 1002 * 4096)'
cmp -n 8388608 random a.img
stop_server
stop_named a b x y z
