# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash
#
# A test signals only its own processes.  The shell reaps a child as soon as it ends, and the kernel
# soon gives the id to another process, perhaps the server of another test.  So `kill` is a function
# here, to which an id that is no longer the test's is one that does not exist.

# A server that goes into the background loses its parent, but keeps its environment.
export DMIO_TEST_OWNER=$$.$EPOCHREALTIME

# read_stat PID: sets ppid and flags.
read_stat ()
{
  local stat
  { read -r stat < "/proc/$1/stat"; } 2> /dev/null &&
    read -r _ ppid _ _ _ _ flags _ <<< "${stat##*) }"
}

# is_ours PID: the process descends from this test.  One that is exiting counts, too: it has no
# environment any more, but may still hold its locks, and no signal can harm it.  For one that
# has ended no program is started: if that got its id, the shell would forget its exit status.
is_ours ()
{
  local ppid=$1 flags exiting=4
  [[ $1 =~ ^[1-9][0-9]*$ && -e /proc/$1 ]] || return 1
  while read_stat "$ppid"; do
    [ "$ppid" -ne $$ ] || return 0
  done
  grep -sqzxF "DMIO_TEST_OWNER=$DMIO_TEST_OWNER" "/proc/$1/environ" ||
    { read_stat "$1" && (( flags & exiting )); }
}

# kill [-SIGNAL] PID...: like the shell's, true if there was a process to signal.  After -STOP, the
# processes have stopped.
kill ()
{
  local - signal=-TERM pid status=1
  set +x
  if [[ ${1-} == -* ]]; then
    signal=$1
    shift
  fi
  for pid; do
    if ! is_ours "$pid"; then
      echo "kill: $pid: no such process of this test" >&2
    elif [ "$signal" = -STOP ]; then
      "${srcdir:?}/lib/stop.sh" "$pid" && status=0
    elif builtin kill "$signal" "$pid"; then
      status=0
    fi
  done
  return $status
}
