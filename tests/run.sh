#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

# Installs what is missing, builds and tests.  tests/README.md says what each run has.
#
# It builds in a temporary directory from what git would commit and leaves
# the checkout alone.  The last line counts the tests.

set -euo pipefail
cd "$(dirname "$0")/.."
checkout=$PWD
. examples/packages.sh
. tests/lib/source.sh

usage ()
{
  cat <<EOF
usage: tests/run.sh             the short run: at most 15 minutes on two cores
       tests/run.sh long        all the rest, with virtual machines: three to four hours
       tests/run.sh lint        only the linters
       tests/run.sh NAME...     only these tests, such as test-log or test-crash.sh
       tests/run.sh without-vm  what the long run does on the other release of Debian
EOF
}

# test_named NAME: as make calls it, in its directory.
test_named ()
{
  local found name=${1##*tests/}
  found=$(cd tests && find . -path "*/${name%.sh}.sh" -o -path "*/${name%.c}.c")
  if [[ $found == *$'\n'* ]]; then
    echo "run.sh: '$1' can be several tests; name one of these: $(echo "$found" | cut -c3- | xargs)" >&2
    return 2
  elif [[ $found != ./*/test-* ]]; then
    echo "run.sh: there is no test '$1'; 'ls tests/*/test-*' shows all" >&2
    usage >&2
    return 2
  fi
  found=${found#./}
  echo "${found%.c}"
}

# begin_ahead NAME NICENESS COMMAND...: it runs from now on, in the time that the tests leave idle.
begin_ahead ()
{
  set -m
  (renice -n "$2" -p $BASHPID >/dev/null; "${@:3}") </dev/null >"$work/$1.ahead" 2>&1 &
  ahead[$1]=$!
  set +m
}

# outcome NAME COMMAND...: the output and the status of what was begun ahead, or else of the command.
outcome ()
{
  local status=0

  if [ -z "${ahead[$1]-}" ]; then
    "${@:2}"
    return
  fi
  wait "${ahead[$1]}" || status=$?
  unset "ahead[$1]"
  cat "$work/$1.ahead"
  return $status
}

end_ahead ()
{
  local group

  for group in "${ahead[@]}"; do
    kill -- "-$group" 2>/dev/null || true
    wait "$group" || true
  done
}

packages=("${packages_build[@]}")
short=("${packages_clients[@]}" "${packages_tests[@]}")
chosen=()
case $#:${1-} in
  0:) mode=short packages+=("${short[@]}" "${packages_lint[@]}") ;;
  1:long) mode=long packages+=("${short[@]}" "${packages_lint[@]}")
    packages+=("${packages_long[@]}" "${packages_machines[@]}" "${packages_cluster[@]}")
    cat <<EOF
The long run needs these packages beyond those of the short run, and installs the missing ones:
$(echo "${packages_long[*]} ${packages_machines[*]} ${packages_cluster[*]}" | fmt -w 90 | sed 's/^/  /')
Among them are a kernel, which goes into /boot, and Prometheus, Corosync, Pacemaker and pcs, whose
packages start services.
As root it also keeps a second release of Debian, about 2 GB, in ${DMIO_RELEASES:-/var/tmp}.
EOF
    if [ -t 0 ] && [ -n "$(missing_packages "${packages[@]}")" ]; then
      read -r -p "Press Enter to go on, or Ctrl-C to stop. "
    fi ;;
  1:without-vm) mode=without_vm
    packages+=("${short[@]}" "${packages_lint[@]}" "${packages_long[@]}") ;;
  1:lint) mode=only_lint packages+=("${packages_lint[@]}") ;;
  *:-h | *:--help | *:help) usage; exit ;;
  *) mode=named packages+=("${short[@]}" "${packages_lint[@]}")
    for name; do
      name=$(test_named "$name")
      chosen+=("$name")
    done ;;
esac
install_packages "${packages[@]}"

# Tests that need the project's history find it here.
[ ! -e .git ] || export DMIO_GIT=$checkout

SECONDS=0
work=$(mktemp -d)
declare -A ahead=()             # by name, the process groups of what has been begun ahead
trap 'end_ahead; chmod -R u+w "$work"; rm -rf "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
chmod 755 "$work"               # for the normal user of distcheck

mkdir "$work/source"
copy_source "$work/source"
cd "$work/source"
autoreconf -fi >"$work/autoreconf.log" 2>&1 || {
  cat "$work/autoreconf.log"
  exit 1
}

passed=0 failed=0 skipped=0

step () { printf '== %2d:%02d  %s\n' $((SECONDS / 60)) $((SECONDS % 60)) "$*"; }

# Add up the summaries that automake has printed in a log.
add_up ()
{
  local log=$1 key sum

  for key in PASS FAIL XPASS ERROR SKIP; do
    sum=$(sed -n "s/^# $key: *\([0-9]*\)$/\1/p" "$log" |
            awk "{ n += \$1 } END { print n + 0 }")
    case $key in
      PASS) passed=$((passed + sum)) ;;
      SKIP) skipped=$((skipped + sum)) ;;
      *) failed=$((failed + sum)) ;;
    esac
  done
}

# One more test, which is the command that follows.
one_test ()
{
  local log=$1
  shift
  if "$@" >"$log" 2>&1; then
    passed=$((passed + 1))
  else
    printf 'FAIL: %s\n' "$(basename "$log" .log)" | tee -a "$work/failures"
    tail -n 60 "$log"
    failed=$((failed + 1))
  fi
}

# What failed in the build in this directory, as the last things that each test did, and what a
# sanitizer has found: a shell test shows that after the logs of its servers.
show_failures ()
{
  local trs test

  grep -lrE '^:test-result: (FAIL|XPASS|ERROR)' --include='*.trs' tests | while read -r trs; do
    test=${trs%.trs}
    printf 'FAIL: %s: %s\n' "$1" "${test#tests/}"
    grep '^not ok' "$test.log" || true
    sed '/^+ finish$/q; /^=== .*\.log$/q' "$test.log" | tail -n 25 | cut -c 1-300
    grep -a '^nbdkit: .*error: ' "$test.log" | tail -n 15 | cut -c 1-300 || true
    awk '/^=== sanitizer/ { n = 40 } n-- > 0 { print substr ($0, 1, 300) }' "$test.log"
  done | tee -a "$work/failures"
}

# What each test of the build in this directory has taken, by lib/timed.sh.
note_times ()
{
  grep -ra --include='test-*.log' '^# seconds: ' tests |
    awk -v build="$1" '{ sub (/^tests\//, "", $1); sub (/\.log:#$/, "", $1)
                         printf "%7.1f %9.1f  %s (%s)\n", $3, $5 + $7, $1, build }' \
      >>"$work/times" || true
}

# configure_build NAME: plain, asan or tsan.  Goes to its directory.
configure_build ()
{
  local options=()
  case $1 in
    plain) options=(CFLAGS='-g1 -O2') ;;
    asan) options=(--enable-sanitizer=address,undefined --disable-csi CFLAGS='-g1 -Og') ;;
    tsan) options=(--enable-sanitizer=thread --disable-csi CFLAGS='-g1 -Og') ;;
  esac
  mkdir "$work/$1"
  cd "$work/$1"
  # libtool starts twice as fast in dash as in bash.
  CONFIG_SHELL=/bin/sh /bin/sh "$work/source/configure" --enable-gcc-warnings \
    --disable-dependency-tracking "${options[@]}"
}

# GLib's headers are a third of what it takes to compile a file.  GCC uses what is in config.h.gch in
# place of config.h, which all files include first, if it was compiled with the same options.
precompile ()
{
  printf '#include <config.h>\n#include <glib.h>\n' >headers.h
  mkdir precompiled
  # shellcheck disable=SC2016 # these are make's
  make -s -C lib headers --eval 'headers: ; $(COMPILE) -fPIC -DPIC ../headers.h -o ../precompiled/pic; \
                                            $(COMPILE) ../headers.h -o ../precompiled/pie' &&
    mv precompiled config.h.gch
}

# build NAME SET: what these tests need.
build ()
{
  configure_build "$1" && { [ -z "${DMIO_SHORT:-}" ] || precompile; } &&
    make -j"$(nproc)" -C tests build-set SET="$2"
}

# build_and_check NAME SET JOBS: SET is one of tests/Makefile.am, or names of tests.  JOBS of them
# run at a time on each core: they wait more than they work.
build_and_check ()
{
  local name=$1 set=$2 jobs=$(($3 * $(nproc))) before=$failed status=0

  step "$name: build"
  if ! outcome "$name" build "$name" "$set" >"$work/$name.log" 2>&1; then
    echo "FAIL: $name: build" | tee -a "$work/failures"
    tail -n 60 "$work/$name.log"
    failed=$((failed + 1))
    return
  fi

  step "$name: tests"
  cd "$work/$name"
  make -k -j"$jobs" -C tests check-set SET="$set" >check.log 2>&1 || status=$?
  [ $status -eq 0 ] || show_failures "$name" || true
  grep -E '^# (TOTAL|PASS|SKIP|FAIL|ERROR):' check.log | paste -sd' ' || status=1
  grep '^SKIP: ' check.log || true
  add_up check.log
  if [ $status -ne 0 ] && [ "$failed" -eq "$before" ]; then
    tail -n 60 check.log
    echo "FAIL: $name: make has not run all tests" | tee -a "$work/failures"
    failed=$((failed + 1))
  fi
  note_times "$name"
}

# In the checkout, whose history tells whether the list of exempt files has grown.
lint ()
{
  (configure_build lint >"$work/configure.log" 2>&1) || { cat "$work/configure.log"; return 1; }
  (cd "$checkout" && bash tests/lint/lint.sh "$work/lint")
}

# In a directory of its own, with a few tests, as the user nobody if this
# is root.
distcheck ()
{
  local as=()

  cp -r "$work/source" "$work/distcheck"
  cd "$work/distcheck"
  if [ "$(id -u)" -eq 0 ]; then
    chown -R nobody: .
    as=(setpriv --reuid nobody --regid nogroup --clear-groups)
  fi
  "${as[@]}" env HOME="$work/distcheck" sh -e -c '
    ./configure
    timeout -k 60 900 make -j"$(nproc)" distcheck \
      TESTS="unit/test-request unit/test-mirror plugin/test-dump-plugin.sh \
             clients/test-qemu-img.sh plugin/test-install.sh"'
}

# In a directory of its own.
quickstart ()
{
  cp -r "$work/source" "$work/quickstart"
  "$work/quickstart/examples/quickstart.sh"
}

# What it says, but for its last line, which is added to the sum.
other_release ()
{
  local count=()

  step "$1"
  if [ "$(id -u)" -ne 0 ]; then
    echo "only root can make another release: not run"
    skipped=$((skipped + 1))
    return
  fi
  (cd "$checkout" && timeout -k 60 2400 tests/other-release.sh "$1") \
    >"$work/$1.log" 2>&1 || true
  sed '$d' "$work/$1.log" | sed 's/^/| /'
  sed -n "s/^FAIL: /&$1: /p" "$work/$1.log" | sort -u >>"$work/failures"
  read -r -a count <<<"$(sed -n '$s/[a-z,]//gp' "$work/$1.log")"
  if [[ ${count[0]-} =~ ^[1-9][0-9]*$ ]]; then
    passed=$((passed + count[0]))
    failed=$((failed + count[1]))
    skipped=$((skipped + ${count[2]-0}))
  else
    tail -n 1 "$work/$1.log"
    failed=$((failed + 1))
  fi
}

only_lint ()
{
  step "lint"
  one_test "$work/lint.log" outcome lint lint
}

short ()
{
  export DMIO_SHORT=yes
  begin_ahead asan 13 build asan short_asan
  begin_ahead tsan 16 build tsan short_tsan
  begin_ahead lint 19 lint
  build_and_check plain short_plain 5
  build_and_check asan short_asan 3
  build_and_check tsan short_tsan 3
  only_lint
}

long ()
{
  only_lint
  DMIO_REAL_CLOCK=yes build_and_check plain long_plain 2   # virtual machines do not wait
  build_and_check asan long_asan 3
  build_and_check tsan long_tsan 3
  step "distcheck"
  one_test "$work/distcheck.log" distcheck
  . /etc/os-release
  case ${VERSION_CODENAME-} in
    bookworm) other_release trixie ;;
    *) other_release bookworm ;;
  esac
}

without_vm ()
{
  step "quickstart"
  one_test "$work/quickstart.log" quickstart
  DMIO_WITHOUT_VM=yes build_and_check plain without_vm 3
  step "distcheck"
  one_test "$work/distcheck.log" distcheck
}

named ()
{
  build_and_check plain "${chosen[*]}" 3
}

"$mode"

step "end"
if [ -s "$work/times" ]; then
  echo "The slowest tests, in seconds:"
  echo "elapsed processor"
  LC_ALL=C sort -rn "$work/times" | sed -n 1,10p
fi
[ ! -e "$work/failures" ] || sed -n '/^FAIL: /p' "$work/failures"
if [ "$skipped" -eq 0 ]; then
  echo "$passed passed, $failed failed"
else
  echo "$passed passed, $failed failed, $skipped skipped"
fi
# Somebody who is not root cannot run all; CI can.
[ -z "${CI:-}" ] || failed=$((failed + skipped))
[ "$failed" -eq 0 ] && [ "$passed" -gt 0 ]
