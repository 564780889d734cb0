#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The key is changed while a volume is served, and nobody is locked out on the way.  Key files are
# taken as editors save them.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# start_machine NAME [PARAMETER...]: it is a host too, with one key file for both.
start_machine ()
{
  mkdir -p "$1/legs"
  launch_named "$1" -v -U "$tmp/$1.sock" --tls=require "--tls-psk=$tmp/$1/etc/dmio/key.psk" \
               "$leg_plugin" "dir=$1/legs" "${@:2}"
  await_named "$1"
}

machine ()
{
  start_machine "$1" "key-file=$1/etc/dmio/key.psk"
}

# use HOST: as 'on', but it keeps its key.
use ()
{
  DMIO_ROOT=$tmp/$1
}

all_connect ()
{
  local host m
  for host in n s one two; do
    for m in n s w; do
      DMIO_ROOT=$tmp/$host dmioctl list "$(at $m)" > /dev/null
    done
  done
}

for host in n s w two one; do
  on $host
done
old=$(< key.psk)
printf '\xef\xbb\xbf%s \r\n' "$old" | tee n/etc/dmio/key.psk > one/etc/dmio/key.psk
printf '# ours\nalice:00ff\n%s' "$old" > w/etc/dmio/key.psk
chmod 640 w/etc/dmio/key.psk
if start_machine n key-file=key.psk; then
  die "a file that nbdkit does not use was accepted"
fi
machine n
machine s
start_machine w
printf '%s\r\n' "$old" > s/etc/dmio/key.psk
dmioctl create vol --size 8M "$(at n)" "$(at s)" "$(at w)"
use two
dmioctl import "$(at n)"

# A named file needs no user, and a wrong key is named.
dmioctl list "$(at n)&tls-psk-file=$tmp/key.psk"
dmioctl keygen wrong.psk
exits 1 "not accept the key 'dmio' of .*wrong.psk" list "$(at n)&tls-psk-file=$tmp/wrong.psk"
echo nonsense > wrong.psk
exits 1 'wrong.psk has no line' list "$(at n)&tls-psk-file=$tmp/wrong.psk"

# Nothing begins unless all machines can follow.
use one
exits 1 'key-file=' key rotate
kill_named w
exits 1 'needs all machines' key rotate
cmp key.psk n/etc/dmio/key.psk
machine w
# The first connection makes it tidy its key file, by way of the file whose name is taken below.
dmioctl list "$(at w)"

# The last machine cannot store the key, which leaves what a killed command does.
mkdir w/etc/dmio/key.psk.dmnew
exits 1 'cannot be written' key rotate
exits 1 'lacks the newest key' key retire --yes
DMIO_ROOT=$tmp/two exits 1 'lacks the newest key' key fetch
all_connect
rmdir w/etc/dmio/key.psk.dmnew
user=$(dmioctl key rotate --json | jq -r .key)
[ "$(dmioctl key rotate --json | jq -r .key)" = "$user" ]
[ "$(DMIO_ROOT=$tmp/two dmioctl key fetch --json | jq -r .key)" = "$user" ]
new=$(head -n 1 two/etc/dmio/key.psk)

# A server that tells no version is of an earlier release, and would keep to the old key.
mkdir -p two/run/dmio/past
touch two/etc/dmio/past.conf
"$python" - two/run/dmio/past/control "nbds+unix:///past/leg?socket=$tmp/n.sock" <<'END' &
import json, socket, sys
listener = socket.socket(socket.AF_UNIX)
listener.settimeout(300)
listener.bind(sys.argv[1])
listener.listen()
open("listens", "w").close()
with listener.accept()[0].makefile("rw", newline="") as peer:
    length = int(peer.readline().split(":")[1])
    while peer.readline().strip():
        pass
    request = json.loads(peer.read(length))
    status = {"legs": [{"spec": sys.argv[2]}]}
    answer = json.dumps({"jsonrpc": "2.0", "id": request["id"], "result": status})
    peer.write(f"Content-Length: {len(answer)}\r\n\r\n{answer}")
END
past=$!
wait_for test -e listens
DMIO_ROOT=$tmp/two exits 1 'mirror past runs an earlier release' key fetch
wait $past
rm -r two/run/dmio/past two/etc/dmio/past.conf

exits 0 'makes no new key' key rotate
exits 0 'accepts an older key' machine add "$(at n)"
DMIO_ROOT=$tmp/two exits 1 'say --yes' key retire
[ "$(grep -c "serves volume" said.text)" = 0 ]

# A serving host that has only the old key is named.
mv one/etc/dmio/key.psk fetched.psk
cp key.psk one/etc/dmio
DMIO_ROOT=$tmp/two exits 1 "host .* serves volume 'vol' with an older key" key retire
mv fetched.psk one/etc/dmio/key.psk
exits 1 'say --yes' key retire
mkdir w/etc/dmio/key.psk.dmnew
exits 1 'cannot be written' key retire --yes
all_connect
rmdir w/etc/dmio/key.psk.dmnew
dmioctl key retire --yes
[ "$(dmioctl key retire --json | jq .older_keys)" = false ]
ask vol "write 0 4096 1" flush

# The old key is gone, earlier releases find the new one, and other lines stay.
exits 1 'not accept the key' list "$(at w)&tls-psk-file=$tmp/key.psk"
printf '%s\ndmio:%s\n# ours\nalice:00ff\n' "$new" "${new#*:}" | cmp - w/etc/dmio/key.psk
[ "$(stat -c %a w/etc/dmio/key.psk)" = 640 ]
use two
dmioctl key fetch
cmp n/etc/dmio/key.psk two/etc/dmio/key.psk
dmioctl start vol --takeover
ask vol "read 0 4096 1"

# No order locks everybody out.
"$python" -m nbd -c "h.set_uri_allow_local_file(True)
h.connect_uri('nbds+unix://dmio@/@keys?socket=$tmp/n.sock&tls-psk-file=$tmp/n/etc/dmio/key.psk')
for order in ['keep dmio-9-00000000:00', 'keep $old', 'keep ', 'add $old', 'add eve:00', 'add dmio:0\\n', '']:
    h.pwrite(order.encode().ljust(512, b'\\0'), 0)
    assert b'\\nrefused ' in h.pread(512, 0), order
h.shutdown()"
cmp n/etc/dmio/key.psk s/etc/dmio/key.psk

# The next rotation, from another host.
[[ $(dmioctl key rotate --json | jq -r .key) == dmio-3-* ]]
if grep -e "${old#*:}" -e "${new#*:}" {n,s,w}.log {one,two}/var/lib/dmio/vol.messages; then
  die "a key was logged"
fi

# The unit's leg server cannot give a file another group.  That matters only if the group has access.
if [ "$(id -u)" -eq 0 ]; then
  kill_named w
  chgrp 4242 w/etc/dmio/key.psk
  launcher=(setpriv --bounding-set -chown --clear-groups)
  machine w
  launcher=()
  exits 1 'group 4242' key retire --yes
  chmod 600 w/etc/dmio/key.psk
  dmioctl key retire --yes
  wait_for has vol 3 3
fi

# A machine comes back with another key.
blames_key ()
{
  dmioctl status vol > said
  grep 'region.*w\.sock.*does not accept the key' said && grep 'log copy.*w\.sock.*does not accept the key' said
}

kill_named w
mv w/etc/dmio/key.psk right.psk
dmioctl keygen w/etc/dmio/key.psk
machine w
ask vol "write 0 4096 2" flush
wait_for blames_key
dmioctl restart vol
dmioctl status vol > said
grep 'region.*w\.sock.*does not accept the key' said
grep 'copies of the log.*w\.sock.*does not accept the key' said
kill_named w
mv right.psk w/etc/dmio/key.psk
machine w
wait_for has vol 3 3
dmioctl stop vol
stop_named n s w
