#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The line of docs/clients.md for encryption.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
requires qemu-img qemu-utils
requires cryptsetup cryptsetup-bin
set -x

printf secret > key
secret=(--object 'secret,id=key,file=key')
head -c 1M < <(yes legible) > plain
# qemu-img would time its hash, and gives up if that takes less than one tick of the clock.
truncate -s 3M luks.img
bounded cryptsetup luksFormat --batch-mode --type luks1 --pbkdf-force-iterations 1000 luks.img key
dmioctl create m --from luks.img a.img b.img
dmioctl stop

read -r -a words < <(sed -n 's/^nbdkit -U plain.sock //p' "$srcdir/../docs/clients.md")
start_nbdkit "${words[@]/#dmio/$DMIO_PLUGIN}"
bounded nbdcopy --flush plain "$uri"
stop_server

! grep -q legible a.img b.img || die "a leg is not encrypted"
bounded qemu-img convert "${secret[@]}" --image-opts driver=luks,key-secret=key,file.filename=b.img decrypted
cmp plain decrypted
