#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Mirrors whose configuration is written by hand are started, listed, checked and forgotten by name.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
set -x

mkdir -p "$DMIO_ROOT/etc/dmio"
make_regions 1M legs/a legs/b
printf '%s\n' "$tmp/legs/a" "$tmp/legs/b" > "$DMIO_ROOT/etc/dmio/good.conf"
printf '%s\n' "$tmp/legs/a" nonsense=1 > "$DMIO_ROOT/etc/dmio/bad.conf"
bounded "${nbdkit[@]}" -U - "$DMIO_PLUGIN" legs/a legs/b init=clean --run true

exits 1 'bad\.conf:2: unknown parameter' start bad
dmioctl start good
serves good legs/a
exits 0 '^good +running +ok' list
exits 2 '^DMIO CRITICAL - bad is not running. 1 of 2 mirrors ok$' status --check
exits 0 '^dmio_up\{mirror="bad"\} 0$' metrics
exits 1 'which of the 2 mirrors' wait
dmioctl destroy bad
dmioctl wait --timeout 120
dmioctl stop
exits 0 '^good +stopped' list
echo retry=yes >> "$DMIO_ROOT/etc/dmio/good.conf"
exits 0 'stays on the legs' destroy good
[ -z "$(find -L "$DMIO_ROOT" ! -type d)" ]
