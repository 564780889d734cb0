#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# nbdkit dmio-leg obeys the highest term, also after a restart (T1), and lets nothing of a lower one land later (T2).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
set -x

# as TERM REQUEST...
as ()
{
  uri=$(uri_of a "@$1") client "${@:2}"
}

shut_out ()
{
  as "$1" "write 0 4096 0xee ESHUTDOWN" "read 0 4096 0 ESHUTDOWN" "flush ESHUTDOWN" "zero 0 4096 0 ESHUTDOWN"
}

make_regions 1M a.img
start_leg a
[ "$(description a)" = "dmio-leg term 0..0" ]
nbdinfo --is read-only "$(uri_of a)"
nbdinfo --is read-only "$(uri_of a @1.no-count)"

as 5.x-one.2 "write 0 8192 1" "write,fua 8192 4096 2" "zero 4096 4096" "read 4096 4096 0" flush "write 1 512 3 EINVAL"
uri=$(uri_of a) client "read 0 4096 1"
nbdinfo --map "$(uri_of a)" | grep -E '^ *12288 +1036288 +3 '
for _ in before after; do
  shut_out 4.x-one.9
  shut_out 5.x-other.9
  shut_out 5.x-one.1
  as 5.x-one.2 "read 0 4096 1"
  kill_named a
  restart_named a
done
wait_for are_free a
[ "$(description a)" = "dmio-leg term 5.x-one.2" ]

# A client is stopped in the middle of sending a write: a proxy holds the rest of its bytes, for as long as one likes.
# Meanwhile another connects, of a higher term or of the same owner.
for terms in "6.x-old.1 7.x-new.1" "7.x-new.2 7.x-new.3"; do
  # shellcheck disable=SC2086
  bounded "$python" - "$tmp/a.sock" $terms <<'PYTHON'
import errno, nbd, os, select, socket, sys, threading
path, old_term, new_term = sys.argv[1:]
near, far = socket.socketpair()
server = socket.socket(socket.AF_UNIX)
server.connect(path)
half_sent, go_on = threading.Event(), threading.Event()
def proxy():
    while True:
        for s in select.select([far, server], [], [])[0]:
            data = s.recv(65536)
            if not data:
                return
            middle = data.find(b"\xee" * 64) + 32
            if s is far and middle >= 32 and not half_sent.is_set():
                server.sendall(data[:middle])
                half_sent.set()
                go_on.wait()
                data = data[middle:]
            (server if s is far else far).sendall(data)
threading.Thread(target=proxy, daemon=True).start()
old, new = nbd.NBD(), nbd.NBD()
old.set_export_name("@" + old_term)
old.connect_socket(os.dup(near.fileno()))
old.pwrite(b"\x01" * 4096, 0)
late = old.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(b"\xee" * 4096)), 0)
assert half_sent.wait(60)
new.set_export_name("@" + new_term)
new.connect_unix(path)
new.pwrite(b"\x07" * 4096, 0)
go_on.set()
try:
    while not old.aio_command_completed(late):
        old.poll(-1)
    sys.exit("the late write has succeeded")
except nbd.Error as e:
    assert e.errnum == errno.ESHUTDOWN, e
new.shutdown()
PYTHON
  holds a.img 0 4096 7
done
grep 'host new has term 7 now' a.log

# refused_leg CAUSE ARGUMENT...
refused_leg ()
{
  DMIO_PLUGIN=$leg_plugin refused_mirror "$@"
}

refused_leg 'a\.img.*(lock|in use)' a.img
stop_named a
refused_leg 'no file was given'
refused_leg "unknown parameter 'region'" a.img region=b.img
refused_leg 'direct=maybe: it can be .*on or off' a.img direct=maybe
refused_leg 'nothing\.img' nothing.img
refused_leg '/dev/zero: is no regular file.*terms=FILE' /dev/zero
refused_leg 'the term cannot be kept in .*/nowhere/terms' a.img terms=nowhere/terms
echo rubbish > a.img.dmterm
refused_leg 'a\.img\.dmterm: holds no term' a.img

# A term that cannot be recorded is not obeyed.
mkdir kept
start_leg a terms=kept/terms
as 1.x-one.1 "write 0 4096 1"
mv kept gone
! as 2.x-two.1 flush || die "a term was taken that is not durable"
as 1.x-one.1 "write 0 4096 1"
stop_named a
