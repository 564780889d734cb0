#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# What the commands for legs and copies of the log refuse: each time one clear line, and no change
# of the mirror or of any file.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/remotes.sh
. "$srcdir/lib/remotes.sh"
set -x

# state_of_all: what must not change.  Nobody writes meanwhile, but the room of legs is sampled late.
state_of_all ()
{
  dmioctl status --json |
    jq 'del(.rate, .compared, .written, .to_reconcile, .mirrored) | .legs[] |=
          del(.progress, .out_of_sync, .reason, .reads, .writes, .flushes, .room)'
  dmioctl metrics | grep 'event="leg-failed'
  find . -name '*.img*' -type f | sort
  sha256sum other.img text small.img
}

is_as_before ()
{
  [ "$(state_of_all)" = "$before" ]
}

# refuses CAUSE COMMAND...: nothing has changed then, and no leg was out of use meanwhile.
refuses ()
{
  local before status=0
  before=$(state_of_all)
  dmioctl "${@:2}" > out.text 2> error.text || status=$?
  cat out.text error.text
  [ $status -eq 1 ]
  [ ! -s out.text ]
  [ "$(grep -vc '^+' error.text)" -eq 1 ] # besides what this shell traces
  grep -E "^dmioctl: .*$1" error.text
  wait_for is_as_before
}

make_regions 2M other.img
start_mirror other.img init=clean
client "write 0 65536 0x77" flush
stop_server

make_regions 2M a.img b.img new.img
truncate -s 1M small.img
echo text > text
mkdir directory
start_mirror a.img b.img init=clean
client "write 0 65536 0x11" flush

# A leg that does not exist.
for command in fail remove 'replace --cancel'; do
  # shellcheck disable=SC2086
  refuses 'no leg .9.;.*status' $command 9
  # shellcheck disable=SC2086
  refuses 'no leg .*/none\.img.;.*status' $command none.img
done
refuses 'no leg .9.' replace 9 new.img
refuses 'no leg .9.' move 9 new.img
refuses 'no leg .9.' rename 9 x
refuses 'no copy of the log .9.' log remove 9
refuses 'no copy of the log .9.' log move 9 x

# A region that cannot be one, or must not be overwritten.
for command in add 'replace 0' 'move 0'; do
  # shellcheck disable=SC2086
  {
    refuses 'none\.img.*No such file' $command none.img
    refuses 'directory.*directory' $command directory
    refuses 'small\.img.*1048576 bytes' $command small.img
    refuses 'b\.img.*(already|one of these regions)' $command b.img
    refuses 'other\.img\.dmlog is the log of mirror .*--overwrite' $command other.img
    refuses 'dmlog' $command a.img.dmlog
  }
done
refuses "does not hold what region 0|nothing that region 0 .*'dmioctl replace'" move 0 new.img

# Names.
refuses "b\.img.* already|has the name" rename 0 b.img
refuses 'name' rename 0 ''
refuses 'name' rename 0 1

# Too large, and as large as it is.
refuses 'grow' grow

# While recovery is paused, a leg that was closed would stay out of sync: one has just been written.
make_regions 2M third.img
dmioctl pause
client "write 0 65536 0x11" flush
cp a.img third.img
refuses 'recovery is paused.*dmioctl resume' move 0 third.img

# While it is replaced: nothing else happens to either.
dmioctl replace 0 new.img
refuses 'being replaced|replaces|already' replace 0 third.img
refuses "being replaced by region 2.*replace --cancel" remove 0
refuses 'place of another|takes its place' move 0 third.img
refuses 'already' add new.img
refuses 'not in sync|last in sync|replac' replace new.img third.img
refuses 'is not being replaced' replace --cancel 1
dmioctl replace --cancel 0
refuses 'is not being replaced' replace --cancel 0

# While it recovers it can be removed, or failed.
dmioctl fail 1
client "write 0 65536 0x12" flush
dmioctl add 1
wait_for has_state 1 recovering

# The last one in sync.
refuses 'last in sync.*add another' fail 0
refuses 'last in sync.*add another' remove 0
refuses 'last in sync.*add another' move 0 third.img
dmioctl resume
wait_in_sync
stop_server

# Writes need both legs: they would fail until the copy has been compared.
start_mirror a.img b.img quorum=2
cp a.img third.img
refuses "needed for quorum=.*'dmioctl replace'" move 0 third.img
head -c 2M /dev/urandom > third.img
refuses 'most samples have other data' move 0 third.img
stop_server

# While the log cannot be written.
truncate -s 1M log.img
start_remote log nbdkit file "$tmp/log.img"
rm ./*.img.dmlog
start_mirror a.img b.img init=clean log="${remote_uri[log]}" timeout=1
kill_remote log
client "write 0 65536 0x13" || true
told log-lost log-copy-failed
[ "$(status .writes_refused)" = "no copy of the log can be written" ]
for command in 'fail 1' 'remove 1' 'rename 1 x' 'add new.img' 'replace 1 new.img' grow \
               'log remove 0' 'log move 0 x.log'; do
  # shellcheck disable=SC2086
  refuses 'no copy of the log can be written now.*try again' $command
done
restart_remote log
told log-back
stop_server
