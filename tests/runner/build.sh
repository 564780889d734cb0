#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# 'build.sh NAME [SET...]', in the directory 'builds' of a tree: builds what these sets of tests need,
# as far as that is not done.  NAME is plain, quick, asan or tsan; config is only configured.

set -euo pipefail
name=$1
shift

case $name in
  config) options=() ;;
  plain) options=(CFLAGS='-g1 -O2') ;;
  # This compiles in two thirds of the time, and the short run spends more on that than on tests.
  quick) options=(CFLAGS='-g1 -O1') ;;
  asan) options=('--enable-sanitizer=address,undefined' --disable-csi CFLAGS='-g1 -Og') ;;
  tsan) options=(--enable-sanitizer=thread --disable-csi CFLAGS='-g1 -Og') ;;
esac

if [ ! -e source.done ]; then
  rm -rf source
  cp -r files source
  (cd source && autoreconf -fi)
  touch source.done
fi

if [ ! -e "$name.sound" ]; then
  rm -rf "$name"
  mkdir "$name"
  # libtool starts twice as fast in dash as in bash.
  env -C "$name" CONFIG_SHELL=/bin/sh /bin/sh "$PWD/source/configure" --enable-gcc-warnings \
    --disable-dependency-tracking "${options[@]}"
  [ "$name" = config ] || make -C "$name/tests" precompile
fi

# make removes a half-written file when it is interrupted, but not when it is killed.
trap 'touch "$name.sound"' EXIT
trap 'exit 143' TERM
rm -f "$name.sound"
[ $# -eq 0 ] || make -j"$(nproc)" -C "$name/tests" build-set SET="$*"
