#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Each test in the source is run by 'run.sh' or by 'run.sh long'.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
requires make make
set -x

(cd "$srcdir" && printf '%s\n' ./*/test-*.sh ./*/test-*.c) | sed 's|^\./||; s/\.c$//' | sort > files
MAKEFLAGS='' bounded make -s --no-print-directory -C "$builddir" sets \
  --eval "sets: ; @printf '%s\n' \$(set_short_plain) \$(set_long_plain)" | sort -u > listed
diff files listed || die "tests/Makefile.am has to name each test"
