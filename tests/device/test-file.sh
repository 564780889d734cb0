#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The FUSE file that the relay serves, as a user who is not root gets it.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
[[ -n ${DMIO_OWN_MOUNTS:-} && -w /dev/fuse ]] || skip "it needs root, a mount namespace and FUSE"
requires fusermount3 fuse3
requires ss iproute2
set -x

MIB=1048576 size=$(( 256 << 20 ))
user=(setpriv --reuid=nobody --regid=nogroup --clear-groups)
point=$tmp/run/dmio/x@attach/fuse

# Copies, which that user can read, and a /dev/fuse that it can open.
mkdir -p bin connections devices etc/dmio run/dmio/x
cp "${DMIOCTL:-$builddir/../plugin/dmioctl}" bin/dmioctl
cp "$DMIO_PLUGIN" plugin.so
export PATH=$tmp/bin:$PATH DMIO_ROOT=$tmp
touch etc/dmio/x.conf
make_regions $size a.img b.img plain.img
chown -R nobody "$tmp"
mount -t tmpfs dmio-test devices
mknod -m 666 devices/fuse c 10 229
mount --bind devices/fuse /dev/fuse
mount -t fusectl none connections

as_user ()
{
  bounded "${user[@]}" "$@"
}

ctl ()
{
  as_user "${no_aslr[@]}" dmioctl "$@"
}

# fails_with MESSAGE COMMAND...
fails_with ()
{
  ! as_user env LC_ALL=C "${@:2}" 2> error || die "no failure: ${*:2}"
  grep -E "$1" error
}

# serve_with ARGUMENT...: of nbdkit.
serve_with ()
{
  rm -f run/dmio/x.sock run/dmio/x/*
  "${user[@]}" "${nbdkit[@]}" -f -U "$tmp/run/dmio/x.sock" -P run/dmio/x/pid "$@" \
    control="$tmp/run/dmio/x/control" < /dev/null >> server.log 2>&1 &
  server_pid=$!
  servers+=("$server_pid")
  wait_for [ -s run/dmio/x/pid ]
}

# serve PARAMETER...: the cache keeps what is not flushed, and loses it when the server is killed.
serve ()
{
  serve_with --filter=noextents --filter=cache ./plugin.so a.img b.img "$@" cache=writeback
}

# holder lock|state: the supervisor, or the relay.
holder ()
{
  "$builddir/device/device-user" holder "run/dmio/x@attach/$1"
}

attach ()
{
  file=$(ctl attach x)
  supervisor=$(holder lock)
  relay=$(holder state)
}
supervisor='' relay=''
# shellcheck disable=SC2016
at_exit 'kill -KILL $supervisor $relay; umount -l "$point" /dev/fuse "$tmp"/{connections,devices}; cat "$tmp"/var/lib/dmio/*'

is_gone ()
{
  has_ended "$supervisor" && has_ended "$relay" && [ ! -L "$file" ] && ! grep -F "$point" /proc/self/mounts
}

# write_at BYTE SOURCE [OPERAND...]
write_at ()
{
  as_user dd "if=$2" "of=$file" bs=1M "seek=$1" oflag=seek_bytes conv=notrunc status=none "${@:3}"
}

# The stopped server has a connection to accept.
is_connecting ()
{
  [ "$(ss -Hxl src "$tmp/run/dmio/x.sock" | awk '{ print $3 }')" -gt 0 ]
}

# has_request NUMBER: of a FUSE connection.
has_request ()
{
  [ "$(< "connections/$1/waiting")" -gt 0 ]
}

# None of this needs the server.
can_be_looked_at ()
{
  [ "$(as_user stat -L --cached=never -c %s "$file")" -eq $size ]
  [ "$(as_user ls -a "$point" | xargs)" = '. .. x.dmio-device' ]
  as_user dd "if=$file" count=0 status=none
}

echo "It has a fixed size"
serve init=clean
attach
can_be_looked_at
fails_with 'No such file' stat "$point/other"
random_file data $(( 3 * MIB ))
as_user cp --sparse=never data "$file"
can_be_looked_at
as_user cmp -n $(( 3 * MIB )) data "$file"
as_user tar --sparse -C "${file%/*}" -chf sparse.tar "${file##*/}"
tar -xOf sparse.tar > archived
cmp -n $(( 3 * MIB )) data archived
as_user cp "$file" copy
cmp copy archived
[ "$(du -k copy sparse.tar | awk '{ sum += $1 } END { print sum }')" -lt 16384 ]
rm sparse.tar archived copy
fails_with 'No space left' dd if=data "of=$file" bs=1M seek=$(( size - 1000 )) oflag=seek_bytes conv=notrunc
as_user tail -c +$(( size - 999 )) "$file" | cmp - <(head -c 1000 data)
fails_with 'Invalid argument' fallocate --zero-range --offset $(( size - 512 )) --length 1024 "$file"
fails_with 'not supported' fallocate --length 1M "$file"
as_user fallocate --zero-range --offset 700 --length 70000 "$file"
as_user cmp -n 70000 -i 0:700 /dev/zero "$file"
as_user cmp -n 700 data "$file"
as_user cmp -n $MIB -i 70700 data "$file"
can_be_looked_at

echo "Large writes are repeated, also those that begin within a sector"
write_at $(( 8 * MIB )) data
write_at $(( 16 * MIB + 100 )) data
kill_server
serve
as_user sync "$file"
cmp -n $(( 3 * MIB )) -i 0:$(( 8 * MIB )) data a.img
cmp -n $(( 3 * MIB )) -i 0:$(( 16 * MIB + 100 )) data a.img

echo "It can be looked at while the relay waits for the greeting of a server"
ctl detach x
attach
kill -STOP "$server_pid"
write_at $(( 24 * MIB )) data conv=fsync &
writer=$!
wait_for is_connecting
can_be_looked_at
kill -CONT "$server_pid"
wait $writer
cmp -n $(( 3 * MIB )) -i 0:$(( 24 * MIB )) data a.img

echo "After an unmount the link goes at once, and the relay when it has flushed"
write_at $(( 32 * MIB )) data
kill_server
as_user fusermount3 -u "$point"
wait_for [ ! -L "$file" ]
serve
wait_for is_gone
cmp -n $(( 3 * MIB )) -i 0:$(( 32 * MIB )) data a.img

echo "A stopped relay holds up no command and is ended by force, and a killed one leaves no mount"
attach
connection=$(as_user stat -L -c %Ld "$file")
write_at 0 data conv=fsync
kill -STOP "$relay"
[ "$(ctl attach x)" = "$file" ]
fails_with 'not connected|connection abort' dd "if=$file" count=1 &
reader=$!
wait_for has_request "$connection"
ctl detach --force --yes x
wait $reader
wait_for is_gone
attach
kill -KILL "$relay"
wait_for is_gone
stop_server

echo "One call frees more than a command of NBD can"
make_regions 9G c.img d.img
chown nobody c.img d.img
serve_with ./plugin.so c.img d.img init=clean
attach
head -c 4096 data > block
for mib in 0 2048 4096 8192; do
  write_at $(( mib * MIB )) block
done
as_user fallocate --punch-hole --offset 100 --length 8G "$file"
as_user cmp -n 100 block "$file"
for byte in 100 $(( 2048 * MIB )) $(( 4096 * MIB )) $(( 8192 * MIB - 3996 )); do
  as_user cmp -n 4096 -i 0:$byte /dev/zero "$file"
done
as_user cmp -n 3996 -i 100:$(( 8192 * MIB + 100 )) block "$file"
ctl detach x
stop_server

echo "That of a read-only volume cannot be opened for writing"
serve readonly=yes
attach
fails_with 'Permission denied' dd if=data "of=$file" conv=notrunc
as_user cmp -n $(( 3 * MIB )) -i 0:$(( 8 * MIB )) data "$file"
as_user sync "$file"
ctl detach x

# The mirror keeps the control socket.  Another server takes the place of its NBD socket.
echo "While a flush hangs, the relay takes only so many writes, and the file can be looked at"
rm run/dmio/x.sock
"${user[@]}" "${nbdkit[@]}" -f -U "$tmp/run/dmio/x.sock" -P plain.pid eval thread_model='echo parallel' \
  get_size="echo $size" flush="flock -w $patience $tmp/plain.img true" \
  pread="dd if=$tmp/plain.img skip=\$4 count=\$3 iflag=skip_bytes,count_bytes status=none" \
  pwrite="dd of=$tmp/plain.img bs=1M seek=\$4 oflag=seek_bytes conv=notrunc status=none" < /dev/null >> server.log 2>&1 &
plain=$!
servers+=("$plain")
wait_for [ -s plain.pid ]
attach
random_file data $(( 140 * MIB ))
exec 7< plain.img
flock 7
write_at 0 data conv=fsync &
writer=$!
limit=$(awk '/^MemTotal:/ { bytes = $2 * 32; print bytes < 2 ^ 27 ? bytes : 2 ^ 27 }' /proc/meminfo)
wait_for cmp -s -n 4096 -i $(( limit - 4096 )) data plain.img
sleep 1 # for more writes, which must not come
can_be_looked_at
holds plain.img $(( limit + 2 * MIB )) $MIB 0
flock -u 7
wait $writer
cmp -n $(( 140 * MIB )) data plain.img
ctl detach x
wait_for is_gone
kill $plain
wait $plain
forget_server $plain
stop_server
