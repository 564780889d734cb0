#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# run.sh keeps what "Results" in README.md promises.  It runs here on a project of three tests, whose
# outcome is decided by files outside of its tree.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
requires autoreconf autoconf
requires git git
requires python3 python3
unset DMIO_GIT
export DMIO_RUNS=$tmp/runs OUTSIDE=$tmp

mkdir -p project/{.ci,examples,tests/{fake,lib,sim}}
cd project
git init -q
(cd "$srcdir/.." &&
   cp -r --no-preserve=mode --parents .ci/run tests/{run.sh,runner,lib/source.sh} "$tmp/project")
echo ignored > .gitignore
echo 'install_packages () { :; }; missing_packages () { :; }' > examples/packages.sh
echo 'SUBDIRS = tests' > Makefile.am
cat > configure.ac <<'END'
AC_INIT([fake], [1])
AC_REQUIRE_AUX_FILE([tap-driver.sh])
AM_INIT_AUTOMAKE([foreign])
AC_CONFIG_FILES([Makefile tests/Makefile])
AC_OUTPUT
END
cat > tests/Makefile.am <<'END'
TESTS = fake/test-first.sh fake/test-second.sh fake/test-tap
TEST_EXTENSIONS = .sh
LOG_COMPILER = bash
SH_LOG_COMPILER = bash
LOG_DRIVER = env AM_TAP_AWK='stdbuf -oL awk' $(SHELL) $(top_srcdir)/tap-driver.sh
precompile: ; echo >> $(OUTSIDE)/configured
build-set: ; test ! -e $(OUTSIDE)/unbuildable
list-set: ; @echo $(SET)
END
cat > tests/runner/runs.py <<'END'
from stage import Stage, Tests
SHORT = [Stage("one", 1, [Tests("plain", "fake/test-first.sh fake/test-tap", 2)])]
SECOND = [Stage("two", 2, [Tests("plain", "fake/test-second.sh", 2)])]
RUNS = {"short": SHORT, "long": SHORT + SECOND, "release": SHORT + SECOND}
END
for name in first.sh second.sh tap; do
  echo "cd \$OUTSIDE; echo ${name%.sh} >> ran; . ./${name%.sh}" > tests/fake/test-$name
done
echo 'pwd; printf "<%s>" "$@"; exit 5' > tests/sim/search.sh
cd "$tmp"
set -x

# runs STATUS TESTS ARGUMENT...: run.sh starts exactly these tests, and ends with this status.
runs ()
{
  local status=0
  : > ran
  bounded bash "project/${script:-tests/run.sh}" "${@:3}" > run.log 2>&1 || status=$?
  [ $status -eq "$1" ]
  [ "$(sort ran | xargs)" = "$2" ]
}

ends_with ()
{
  diff <(printf '%s\n' "$@") <(tail -n $# run.log)
}

# tap LINE: the second case of the TAP program.
tap ()
{
  echo "echo 1..2; echo ok 1 - good; echo '$1'" > tap
}

seconds_of_stage_one ()
{
  jq -e .seconds.one runs/*/results.json
}

# Bad input.
runs 2 '' release three
grep 'one two' run.log
runs 2 '' test-third
mkdir -m 777 public
ln -s project/.. link
for directory in public link project/inside; do
  DMIO_RUNS=$tmp/$directory runs 2 ''
  grep DMIO_RUNS run.log
done

# A build that fails is reported, and is tried again.
touch unbuildable
runs 1 ''
ends_with '0 passed, 1 failed'
rm unbuildable
before=$(seconds_of_stage_one)

# An interrupted test can clean up, and even its daemon ends.  The tests before it run only once.
echo '! printenv DMIO_ROUNDS && ! printenv ASAN_OPTIONS' > first
tap 'not ok 2 - known # TODO open: not mended'
cat > second <<'END'
trap 'touch cleaned; exit 1' TERM
setsid --fork flock alive sh -c 'echo $$ > daemon; exec sleep 600'
sleep 600 & wait
END
for signal in INT TERM KILL; do
  rm -f daemon cleaned
  DMIO_ROUNDS=1 ASAN_OPTIONS=detect_leaks=0 bash project/tests/run.sh long > interrupted.log 2>&1 &
  runner=$!
  servers+=("$runner")
  wait_for test -s daemon
  [ $signal = INT ] || [ "$(cat ran)" = second ]
  runs 2 '' long
  grep 'another run' run.log
  kill -$signal $runner
  wait_for has_ended $runner
  forget_server $runner
  ! wait $runner || die "an interrupted run has succeeded"
  [ $signal != KILL ] || wait_for flock -n alive true
  flock -n alive true
  wait_for test -e cleaned
done
jq -ne "$(seconds_of_stage_one) > $before"

# If its supervisor is killed, too, the next run ends the test first.
rm daemon cleaned
bash project/tests/run.sh long > interrupted.log 2>&1 &
runner=$!
servers+=("$runner")
wait_for test -s daemon
kill -STOP $runner
# But a run in another directory of the same name, as in a chroot, leaves it alone.
mv runs runs.aside
cp -a runs.aside runs
runs 0 ''
! flock -n alive true || die "a run has ended the test of another"
rm -r runs
mv runs.aside runs
kill -KILL "$(pgrep -P $runner)" $runner
wait_for has_ended $runner
forget_server $runner
echo 'flock -n alive test -e cleaned && exit 77' > second
runs 77 second long

# A skip is no pass, and an open case is counted apart.
echo 'echo "second: skipped: no such disk"; exit 77' > second
runs 77 second long
ends_with 'OPEN: fake/test-tap: known: not mended' 'SKIP: fake/test-second.sh (plain): no such disk' \
          '1 open' '2 passed, 0 failed, 1 skipped'
grep -E '^two +[0-9:]+ +2:00' run.log

runs 77 second test-second

# A signal that reaches a test before the runner is an interruption, too.
echo 'kill -TERM 0' > second
runs 143 second long

# A pass by name counts for no other run.
echo true > second
runs 0 second test-second
runs 0 second release two
ends_with '1 passed, 0 failed'
touch project/ignored project/configure.ac
runs 0 '' long
ends_with '1 open' '3 passed, 0 failed'
[ "$(wc -l < configured)" -eq 1 ]

runs 5 '' search 3 'two words'
grep '/plain/tests$' run.log
grep -x '<3><two words>' run.log

# CI runs all, and allows no skip.
tap 'ok 2 - rare # SKIP no such kernel'
script=.ci/run runs 1 'first tap'
ends_with 'SKIP: fake/test-tap (plain): rare: no such kernel' '2 passed, 1 failed'

# A new file makes a new tree.  Of older ones the builds go, unless they are in use.
for tree in 1 2 3; do
  mkdir -p runs/$tree/{builds,failed}
  touch -d "$tree days ago" runs/$tree/jobs.lock
done
touch project/new
echo 'echo the evidence; exit 1' > first
tap 'not ok 2 - bad'
{ flock -n 8; runs 1 'first second tap' long; } 8< runs/3/jobs.lock
ends_with '2 passed, 2 failed'
[ "$(echo runs/?/builds runs/2/failed*)" = 'runs/1/builds runs/3/builds runs/2/failed' ]

# Failures stay, with their logs.
echo true > first
runs 1 first test-first
runs 1 '' long
ends_with '2 passed, 2 failed'
grep 'the evidence' "$(sed -n 's/^FAIL: fake.test-first.*: see //p' run.log)"

# The first tree still has its results, until a test fails there by name.
rm project/new
runs 0 '' long
echo false > first
runs 1 first test-first
echo true > first
runs 1 first test-first
runs 1 '' long

# An interruption does not erase a case that has failed.  awk may wait for a full buffer.
touch project/other
echo 'echo 1..2; echo not ok 1 - bad; yes "# more" | head -n 100000; sleep 600' > tap
rm runs/*/builds/output/*
bash project/tests/run.sh > interrupted.log 2>&1 &
runner=$!
servers+=("$runner")
wait_for grep -rq --include='fake-test-tap-plain.log' '^FAIL' runs
kill -INT $runner
wait_for has_ended $runner
forget_server $runner
tap 'ok 2 - good'
! bounded bash project/tests/run.sh > run.log || die "a failed case is forgotten"
ends_with '1 passed, 1 failed'
