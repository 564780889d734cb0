#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

# The quickstart, a build and all tests but virtual machines and the simulator, on another
# release of Debian than the one that is running: 'other-release.sh trixie [STAGE]'.
# runner/runs.py has the stages.
#
# The release is in a directory, which debootstrap makes the first time and
# which is kept for the next: dmio-RELEASE in $DMIO_RELEASES, by default
# /var/tmp.  What is mounted there, and what runs there, is in namespaces of
# this script's own and goes with it.  Only root can do that.
#
# The last line counts the tests.

set -euo pipefail
cd "$(dirname "$0")/.."
. examples/packages.sh
. tests/lib/release.sh
. tests/lib/source.sh

die ()
{
  echo "${0##*/}: $*" >&2
  exit 1
}

skip ()
{
  echo "${0##*/}: skipped: $*" >&2
  exit 77
}

[ $# -ge 1 ] || die "name a release of Debian, for example trixie"
[ "$(id -u)" -eq 0 ] || skip "only root can make another release: use sudo"
release=$1
root=${DMIO_RELEASES:-/var/tmp}/dmio-$release

if [ -z "${DMIO_IN_NAMESPACES:-}" ]; then
  install_packages debootstrap util-linux
  exec env DMIO_IN_NAMESPACES=1 flock "$root.lock" \
       unshare --mount --propagation private --pid --fork --kill-child \
               --mount-proc bash tests/other-release.sh "$@"
fi

# The first process of a namespace gets only the signals that it asks for.
trap 'exit 130' INT
trap 'exit 143' TERM

if [ ! -d "$root" ]; then
  rm -rf --one-file-system "$root.new"
  make_release "$release" "$root.new" >"$root.log" 2>&1 || {
    tail -n 20 "$root.log" >&2
    skip "debootstrap cannot make $release; all that it said is in $root.log"
  }
  mv "$root.new" "$root"
fi
[ -O "$root" ] || die "$root belongs to somebody else; remove it"
rm -rf --one-file-system "$root/source" "$root"/tmp/*
mkdir "$root/source"
copy_source "$root/source"
mount --bind "$root" "$root"    # tests make mount namespaces in there
mount --rbind /dev "$root/dev"
mount --rbind /sys "$root/sys"
mount -t proc proc "$root/proc"
mount -t tmpfs tmpfs "$root/run"
inside=(chroot "$root" env -u TMPDIR -u DMIO_GIT -u DMIO_RUNS
        PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C)
# The last run may have been interrupted while it installed packages.
"${inside[@]}" DEBIAN_FRONTEND=noninteractive sh -c 'dpkg --configure -a || apt-get install -f -y'
"${inside[@]}" bash /source/tests/run.sh without-vm "${@:2}"
