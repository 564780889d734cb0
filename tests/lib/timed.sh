#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# 'timed.sh COMMAND...': make runs each test through this.  It ends a test that hangs, and adds a
# line to the test's log with the time that it took.

LC_NUMERIC=C
TIMEFORMAT='# seconds: %1R elapsed, %1U user, %1S system'
case ${!#} in
  *vm/test-packages.sh*) limit=10800 ;;
  ./sim/* | */tests/sim/*) limit=3600 ;;
  */backup/test-faults.sh | */compat/test-* | */names/test-create-killed.sh) limit=3000 ;;
  *) limit=1500 ;;
esac
time timeout --foreground --verbose -k 30 "$limit" "$@"
