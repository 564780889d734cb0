#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# nbdkit -r: the volume is read-only for the client, and the regions are not
# changed and need not be writable.  readonly=yes (M4): no file is changed at all.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
requires nbdcopy libnbd-bin
set -x

random_file image 1M
cp image a.img
cp image b.img
start_dmio -r a.img b.img
nbdinfo --is read-only "$uri"
bounded nbdcopy "$uri" - | cmp image -
bounded "$python" - "$uri" <<'PYTHON'
import errno, nbd, sys
h = nbd.NBD()
h.set_strict_mode(0)
h.connect_uri(sys.argv[1])
assert h.is_read_only()
for function, args in ((h.pwrite, (bytes(512), 0)), (h.zero, (512, 0)),
                       (h.trim, (512, 0))):
    try:
        function(*args)
    except nbd.Error as e:
        assert e.errnum in (errno.EPERM, errno.EINVAL), e
    else:
        raise AssertionError("not refused")
h.shutdown()
PYTHON
stop_server
same image a.img b.img

# Files that cannot be written.  Root can write them anyway, unless it gives up
# that privilege.
chmod 0444 a.img b.img
if is_root; then
  launcher=(setpriv --bounding-set -dac_override)
fi
start_dmio -r a.img b.img
bounded nbdcopy "$uri" - | cmp image -
stop_server

# Without -r, when no region can be written, the volume is read-only as well.
start_dmio a.img b.img
nbdinfo --is read-only "$uri"
bounded nbdcopy "$uri" - | cmp image -
stop_server

# One writable region makes it writable: then the write fails, see
# test-failing-region.sh.
chmod 0644 b.img
start_dmio a.img b.img
! nbdinfo --is read-only "$uri" || die "read-only with a writable region"
logged 'a\.img.*read-only|read-only.*a\.img'
not_logged 'b\.img.*read-only|read-only.*b\.img'
stop_server
same image a.img b.img

#-----------------------------------------------------------------------
# readonly=yes

launcher=()
legs=(m/a.img m/b.img)

# new_mirror PARAMETER...: it is served, and holds what "want" does.
new_mirror ()
{
  rm -rf m
  mkdir m
  random_file want 4M
  cp want m/a.img
  cp want m/b.img
  start_mirror "${legs[@]}" init=clean chunk=64K "$@"
  wait_in_sync 120
}

# rot FILE BLOCK: it gets other data, and keeps its time.
rot ()
{
  touch -r "$1" stamp
  dd if=/dev/urandom of="$1" bs=4096 seek="$2" count=1 conv=notrunc status=none
  touch -r stamp "$1"
}

# write_block BLOCK: to the volume, and to "want".
write_block ()
{
  client "write $(( $1 * 4096 )) 4096 0x77" flush
  head -c 4096 /dev/zero | tr '\0' w | dd of=want bs=4096 seek="$1" conv=notrunc status=none
}

begin_reading ()
{
  fingerprint m > before
  start_mirror readonly=yes "$@"
  nbdinfo --is read-only "$uri"
}

serves ()
{
  bounded nbdcopy "$uri" - | cmp "$1" -
}

end_reading ()
{
  stop_server
  fingerprint m | diff before -
}

# reads PARAMETER...
reads ()
{
  begin_reading "$@"
  serves want
  end_reading
}

# Clean, with a scrub under way.  Not even the times of access change.
new_mirror integrity=on
dmioctl scrub start --rate 1K
term=$(status .term)
stop_server
touch -a -d 2020-01-01 m/*
start_mirror "${legs[@]}" readonly=yes
serves want
stop_server
[ -z "$(find m -type f -newerat 2020-01-02)" ]

begin_reading "${legs[@]}" integrity=on grow=yes
[ "$(status '[.term, .health.level] | join(" ")')" = "$term ok" ]
for command in 'fail 1' 'remove 1' "add $tmp/a.img" 'rename 0 left' grow 'integrity off' \
               'scrub stop' "log add $tmp/m/new" pause 'rate 1M'; do
  # shellcheck disable=SC2086
  ! dmioctl $command 2> refusal || die "$command was done"
  grep 'started with readonly=yes' refusal
done

# Readers share the files, and keep a writer out; and the other way round.
reader=$server_pid
start_nbdkit "$DMIO_PLUGIN" "${legs[@]}" readonly=yes
serves want
stop_server
refused_mirror 'is locked' "${legs[@]}"
server_pid=$reader
end_reading
reads "${legs[@]}" integrity=off
start_mirror "${legs[@]}"
refused_mirror 'is locked' "${legs[@]}" readonly=yes
stop_server

# Damaged, on files that cannot be written.
rot m/a.img 333
rot m/b.img 777
rot m/a.img.dmsum 0
chmod a-w m/* m
if is_root; then
  launcher=(setpriv --bounding-set -dac_override)
fi
refused_mirror 'or say readonly=yes' "${legs[@]}"
reads "${legs[@]}" read=first
logged 'a\.img.*did not have their checksums.*only in memory'
reads m/b.img m/a.img read=first
launcher=()
chmod u+w m m/*
rot m/b.img 333
begin_reading "${legs[@]}"
client "read $(( 333 * 4096 )) 4096 0 EIO"
end_reading

# A leg that has missed a write, or was edited, is not read and stays as it is.  Nothing is created.
new_mirror
stop_server
start_mirror m/b.img degraded=yes
write_block 5
stop_server
reads "${legs[@]}" read=first
rm m/a.img.dmlog
reads "${legs[@]}" read=first
new_mirror
stop_server
echo 'by hand' | dd of=m/a.img bs=1 seek=5000 conv=notrunc status=none
begin_reading "${legs[@]}" read=first
serves want
has_state 0 'out of sync'
end_reading

# After a crash a block differs.  Its value stays, also when the leg that had it is lost.
new_mirror
write_block 5
client 'write 0 4096 1' "kill $server_pid"
kill_server
rot m/a.img 0
touch -r m/b.img m/a.img
begin_reading "${legs[@]}"
logged 'did not end in order'
bounded nbdcopy "$uri" got
cmp -i 4096 got want
cmp -n 4096 got m/a.img
serves got
end_reading
begin_reading "${legs[@]}"
serves got
truncate -s 0 m/a.img
serves got
stop_server

rm m/*
cp want m/a.img
fingerprint m > before
refused_mirror 'readonly=yes: no copy of a log was found' m/a.img readonly=yes
refused_mirror 'init= has to write' m/a.img readonly=yes init=clean
fingerprint m | diff before -
reads m/a.img log=none

# Leg servers get no term, and have no locks: a reader ends when it sees that a writer has started.
new_majority 1M
majority+=(log-quorum=majority)
wait_for are_free a b x y z
cksum ./?.img ./*.dmterm > before
launch_named reader -U "$tmp/reader.sock" "$DMIO_PLUGIN" "${majority[@]}" readonly=yes
await_named reader
uri=$(uri_of reader) client 'read 0 65536 0'
cksum ./?.img ./*.dmterm | diff before -
start_mirror "${majority[@]}"
client 'write 0 4096 1'
refused_mirror 'a server on host .* is using it' "${majority[@]}" readonly=yes
! uri=$(uri_of reader) client 'read 65536 4096 0' || die "it reads beside a writer"
reap_named reader
grep 'another server has written to log copy' reader.log
stop_server
stop_named a b x y z
