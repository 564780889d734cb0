#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

# Shows a mirror at work on a bare Debian 12 or 13: installs missing packages, builds
# in this tree, serves a mirror over two files, copies a disk image into it and out
# again, and takes one region away for a while.

set -euo pipefail
cd "$(dirname "$0")/.."
. examples/packages.sh

step () { printf '\n== %s\n' "$*"; }
run () { printf '$ %s\n' "$*"; "$@"; }

step "Packages"
install_packages "${packages_build[@]}" "${packages_clients[@]}"
echo "All packages are installed."

step "Build (output goes to quickstart.log)"
build ()
{
  { [ -x configure ] || autoreconf -fi; } &&
  { [ -e config.status ] || ./configure; } &&
  make -j"$(nproc)"
}
if ! build >quickstart.log 2>&1; then
  tail -n 20 quickstart.log >&2
  echo "error: the build failed; see quickstart.log" >&2
  exit 1
fi
dmio=$PWD/plugin/.libs/nbdkit-dmio-plugin.so
dmioctl=$PWD/plugin/dmioctl
echo "The plugin is plugin/.libs/nbdkit-dmio-plugin.so"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
ln -s "$dmio" "$work/dmio.so"
cd "$work"

step "Make a disk image, and two empty files for a mirror"
head -c 20M /dev/urandom >disk.img
run truncate -s 64M disk.img a.img b.img
ls -sh disk.img a.img b.img

step "Serve the mirror; copy the image into it and out again"
# The shell that nbdkit starts expands $uri.
# shellcheck disable=SC2016
run nbdkit -U - ./dmio.so a.img b.img init=clean --run '
  nbdinfo "$uri" | grep -e description -e export-size &&
  qemu-img convert -n -f raw disk.img -O raw "$uri" &&
  qemu-img convert -f raw "$uri" -O raw copy.img'

step "Each region now holds the whole image"
run cmp disk.img a.img
run cmp disk.img b.img
run cmp disk.img copy.img
echo "All of them are equal."

step "Take one region away: the mirror only starts with degraded=yes"
run mv b.img away.img
run nbdkit -U - ./dmio.so a.img b.img --run true 2>&1 || true
# shellcheck disable=SC2016
run nbdkit -U - ./dmio.so a.img b.img degraded=yes --run '
  qemu-io -f raw -c "write -P 0x55 4M 64k" -c flush "$uri"' 2>&1

step "Bring the old region back: only the data that it lacks is copied to it"
run mv away.img b.img
run nbdkit -U - ./dmio.so b.img a.img control=control.sock --run "
  $dmioctl -s control.sock wait && $dmioctl -s control.sock status" 2>&1
run cmp a.img b.img
echo "The regions are equal again."

step "It works.  Now read README.md and 'man -l docs/dmio.7'"
