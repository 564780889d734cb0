# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash
# shellcheck disable=SC2154  # the variables of functions.sh
#
# What the tests of named mirrors share.  Sourced after functions.sh.  The mirrors are below
# $DMIO_ROOT, and dmioctl starts their servers, with the plugin of its own build tree.

requires jq jq
requires nbdcopy libnbd-bin
DMIOCTL=$(realpath -m "${DMIOCTL:-$builddir/../plugin/dmioctl}")
[ -e "$DMIOCTL" ] || die "no dmioctl at $DMIOCTL, build it first"
export DMIO_ROOT=$tmp/root

# before_nbdkit: the lines on standard input run in each nbdkit that dmioctl starts from now on.
with_nbdkit=()
before_nbdkit ()
{
  mkdir -p "$tmp/wrapped"
  printf '#!/usr/bin/env bash\n%s\nPATH=%q exec %s "$@"\n' "$(cat)" "$PATH" \
    "$(printf '%q ' "${nbdkit[@]}")" > "$tmp/wrapped/nbdkit"
  chmod +x "$tmp/wrapped/nbdkit"
  with_nbdkit=(env "PATH=$tmp/wrapped:$PATH")
}

# That nbdkit has the runtime of the sanitizer.
[ -z "$DMIO_PRELOAD" ] || before_nbdkit < /dev/null

# A command that runs dmioctl, such as (prlimit --fsize=1000).
runner=()

dmioctl ()
{
  bounded "${runner[@]}" "${with_nbdkit[@]}" "${no_aslr[@]}" "$DMIOCTL" "$@"
}

# As on a real host, run/ of $DMIO_ROOT is on a tmpfs, where the servers keep their journals.
memory=$(mktemp -d /dev/shm/dmio.XXXXXX)
at_exit "rm -rf $memory"
chmod 755 "$memory"

make_root ()
{
  mkdir -p "$DMIO_ROOT"
  [ ! -e "$DMIO_ROOT/run" ] || return 0
  ln -s "$(mktemp -d "$memory/XXX")" "$DMIO_ROOT/run"
  chmod 755 "$DMIO_ROOT/run"
}

# The servers are in the background.  kill leaves alone what is not this test's.
end_named_servers ()
{
  local file
  while IFS= read -r file; do
    kill -KILL "$(< "$file")"
  done < <(find "$tmp" "$memory" -name pid -type f)
}
at_exit end_named_servers

# signal_server SIGNAL NAME
signal_server ()
{
  kill "-$1" "$(< "$DMIO_ROOT/run/dmio/$2/pid")"
}

# exits STATUS REGEXP ARGUMENT...: dmioctl does, and has said that.  All that it said is in said.text.
exits ()
{
  local status=0
  dmioctl "${@:3}" > said.text 2>&1 || status=$?
  cat said.text >&2
  [ "$status" -eq "$1" ] || die "status $status and not $1"
  grep -E -- "$2" said.text
}

# What is in the directory "legs" and below $DMIO_ROOT, apart from directories.
inventory ()
{
  find legs "$DMIO_ROOT" "$memory" ! -type d -printf '%p %s\n' 2> /dev/null | grep -v '\.messages \|\.state ' | sort
  # The size of a state file, but for the line in which a server that runs notes its progress.
  find "$DMIO_ROOT" -name '*.state' ! -type d 2> /dev/null | sort | while read -r file; do
    echo "$file $(sed '/^sequence /d' "$file" | wc -c)"
  done
  find legs -type f ! -name '*.dm*' -exec cksum {} + | sort
}

# refused REGEXP ARGUMENT...: dmioctl fails with that, and has left everything as it was.
refused ()
{
  local before
  before=$(inventory)
  exits 1 "$@"
  diff <(echo "$before") <(printf '%s\n' "$(inventory)")
}

# restart_with NAME SETTING...
restart_with ()
{
  local setting
  for setting in "${@:2}"; do
    dmioctl -m "$1" set "$setting"
  done
  dmioctl stop "$1"
  dmioctl start "$1"
}

# status NAME FILTER: of jq.
status ()
{
  dmioctl -m "$1" status --json | jq -r "$2"
}

# serves NAME FILE: the volume begins with these bytes.
serves ()
{
  rm -f volume.copy
  bounded nbdcopy "$(dmioctl uri "$1")" volume.copy
  cmp -n "$(stat -c %s "$2")" "$2" volume.copy
}

# new_disk VARIABLE FILE [--lasting]: others take the lowest device that is free, so a lasting one,
# which is detached at times, is the highest.
new_disk ()
{
  local device=''
  if [ $# -gt 2 ]; then
    for device in $(printf '%s\n' /dev/loop[0-9]* | grep -v 'p[0-9]*p' | sort -rV) ''; do
      ! losetup "$device" "$2" 2>/dev/null || break
    done
  fi
  [ -n "$device" ] || device=$(losetup --find --show "$2") || skip "this machine has no loop devices"
  at_exit "[[ \$(losetup -nO BACK-FILE $device) != $(printf %q "$tmp")/* ]] || losetup -d $device"
  at_exit end_named_servers
  printf -v "$1" %s "$device"
}

# pull_disk DEVICE...: in one step.  A write in flight would lengthen a backing file that was emptied.
pull_disk ()
{
  python3 -S "$srcdir/disks/loop.py" pull "$@"
}

mkdir legs
make_root
