# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154  # functions.sh sets the variables
#
# Earlier releases, built from the history.  Sourced after functions.sh.
#
# DMIO_GIT: a git repository with that history; else the one that holds the source.
# DMIO_BUILDS: a directory that keeps their builds for the next run.

# Oldest first.  157d0a5 stands for log version 1; 15858a9 for log version 2, and for the first
# version of the checksum, scrub and term files; 43df8f5 for log version 4, labels, machines and
# backups.
releases=(157d0a5 15858a9 43df8f5)
repository=${DMIO_GIT:-$srcdir/..}

requires git git
requires flock util-linux
requires autoreconf autoconf
requires libtoolize libtool
for release in "${releases[@]}"; do
  git -C "$repository" cat-file -e "$release^{commit}" 2> /dev/null ||
    skip "no commit $release in $repository; name a clone with the whole history in DMIO_GIT"
done

# build_release COMMIT: its library, plugins and dmioctl, in $tmp/COMMIT.  Tests that share
# DMIO_BUILDS wait for each other.
build_release ()
(
  local top build=${DMIO_BUILDS:-$tmp}/build-$1
  ln -sfn "$build" "$tmp/$1"
  mkdir -p "${build%/*}"
  exec 8> "$build.lock"
  flock -w 1900 8 || die "another test does not finish its build of commit $1"
  [ ! -e "$build/built" ] || return 0
  top=$(git -C "$repository" rev-parse --absolute-git-dir)
  rm -rf "$build"
  mkdir "$build"
  git --git-dir="$top" archive "$1" | tar -x -C "$tmp/$1"
  timeout -k 5 1800 env -C "$tmp/$1" -u MAKEFLAGS -u MAKELEVEL -u MFLAGS sh -ec '
    autoreconf -fi
    ./configure --disable-static --disable-dependency-tracking CFLAGS=-O0
    make -j2 -C lib
    make -j2 -C plugin' > "$tmp/build-$1.log" 2>&1 || die "commit $1 cannot be built"
  rm "$tmp/build-$1.log"
  touch "$build/built"
)

# use_release COMMIT|today: start_mirror and dmioctl are those of that release.
today_plugin=$DMIO_PLUGIN today_dmioctl=$DMIOCTL
use_release ()
{
  DMIO_PLUGIN=$today_plugin DMIOCTL=$today_dmioctl
  if [ "$1" != today ]; then
    DMIO_PLUGIN=$tmp/$1/plugin/.libs/nbdkit-dmio-plugin.so DMIOCTL=$tmp/$1/plugin/dmioctl
  fi
  # shellcheck disable=SC2034  # for leg-servers.sh
  leg_plugin=${DMIO_PLUGIN%/*}/nbdkit-dmio-leg-plugin.so
}
