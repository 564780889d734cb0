#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# nbdkit dmio-leg dir=: it is closed by default, names stay in the directory, and there are limits.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# refuses CAUSE ARGUMENT...
refuses ()
{
  launch_named bad "${@:2}"
  if await_named bad; then
    die "it has started"
  fi
  grep -- "$1" bad.log
  rm bad.log
}

# answer QUESTION: of the server on plain.sock.
answer ()
{
  bounded nbdcopy "$(uri_of plain "$1")" - | tr -d '\0'
}

mkdir d outside
refuses 'trusted-network=yes' -i 127.0.0.1 -p 0 "$leg_plugin" dir=d
refuses 'trusted-network=yes' -i 127.0.0.1 -p 0 --tls=on --tls-psk=key.psk "$leg_plugin" dir=d
refuses 'no meaning with dir=' -U bad.sock "$leg_plugin" dir=d file=key.psk
refuses 'max-replicas=0' -U bad.sock "$leg_plugin" dir=d max-replicas=0
refuses 'nowhere' -U bad.sock "$leg_plugin" dir=nowhere/d

launch_named plain -U "$tmp/plain.sock" "$leg_plugin" dir=d max-replicas=2 max-size=1G
await_named plain
make_regions 1M outside/leg.img
ln -s ../outside d/link
before=$(ls -l outside)
for name in ../outside/leg %2E%2E/outside/leg ./leg ../leg /leg link/leg a/../../outside/leg a/b a ''; do
  [[ $(answer "$name@create=4096" || :) != *"done "* ]]
  if uri=$(uri_of plain "$name") client "write 0 512 1"; then
    die "'$name' can be written"
  fi
done
[ "$(ls -l outside)" = "$before" ]
holds outside/leg.img 0 512 0
rm d/link
[ -z "$(find d -mindepth 2)" ]

answer "a/leg@create=$(( 2 << 30 ))" | grep max-size
answer a/leg@create=4096 | grep '^done '
read -r _ _ token < <(answer b/leg@create=4096 | grep '^done ')
answer c/leg@create=4096 | grep max-replicas
answer "a/leg@discard=$token" | grep '^refused '
answer "b/leg@discard=$token" | grep '^done '
answer c/leg@create=4096 | grep '^done '
stop_named plain

# Without the key, or with another.
boot n
on one
dmioctl list "$(at n)"
exits 1 TLS list "$(uri_of n)"
rm "$DMIO_ROOT/etc/dmio/key.psk"
exits 1 'dmioctl keygen' list "$(at n)"
dmioctl keygen
[ "$(stat -c %a "$DMIO_ROOT/etc/dmio/key.psk")" = 600 ]
exits 1 'the same key' list "$(at n)"
stop_named n
