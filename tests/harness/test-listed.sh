#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Each test in the source is in the short run, the gate or the release run.  Each also runs somewhere
# with all of its rounds, and under both sanitizers unless it is listed as unfit for them.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
requires make make
requires python3 python3
unset MAKEFLAGS
set -x

bounded env PYTHONPATH="$srcdir/runner" python3 -B - "$builddir" > planned <<'END'
import sys
from runs import RUNS

for stage in RUNS["long"] + RUNS["release"]:
    for tests in stage.tests:
        for name in tests.names(sys.argv[1]):
            print(name, tests.build, *tests.variables)
END

# listed VARIABLE...: the tests in these variables of Makefile.am.
listed ()
{
  bounded make -s --no-print-directory -C "$builddir" list-set SET="$(printf "\$(%s) " "$@")" |
    xargs -r printf '%s\n' | sort -u
}

# run_in_full REGEXP: the tests whose build and variables match.
run_in_full ()
{
  grep -v DMIO_SHORT planned | grep " $1" | cut -d' ' -f1 | sort -u
}

{ find "$srcdir" -name 'test-*.sh' -printf '%P\n' -o -name 'test-*.c' -printf '%P\n'
  listed sim_release_tests
} | sed 's/\.c$//' | sort -u > files
cut -d' ' -f1 planned | sort -u | diff files - || die "tests/Makefile.am has to name each test"
run_in_full plain | diff files - || die "no run has all rounds of these tests"

listed unit_tests plugin_tests > sanitized
for build in asan tsan; do
  run_in_full $build | diff sanitized - || die "no run has these tests under $build"
done

run_in_full 'plain.* DMIO_REAL_CLOCK' > real-clock
listed fast_clock_tests > fast-clock
! grep -vxFf real-clock fast-clock || die "no run has these tests with the real clock"
