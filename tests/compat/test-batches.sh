#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# U1: a volume goes back and forth between today's release and one without batches, each time after
# a kill under load.  Its machines have from none to three leg servers of today.
#
# DMIO_KINDS: kinds of setups.sh.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=compat/setups.sh
. "$srcdir/compat/setups.sh"
# shellcheck source=compat/releases.sh
. "$srcdir/compat/releases.sh"
# shellcheck source=compat/way-back.sh
. "$srcdir/compat/way-back.sh"
earlier=d8e7ba04
dir=$tmp/setup
build_release $earlier
set -x

back_and_forth ()
{
  local release
  for release in $earlier today today; do
    crash_under_load
    go_on_with "$release"
    is_sound
  done
}

for each in ${DMIO_KINDS:-files machines witness}; do
  use_release $earlier
  create_setup "$each" $(( 16 << 20 ))
  crash_under_load
  go_on_with today
  back_and_forth
  if has_machines; then
    for member in "${members[@]}"; do
      start_crash_load -a -c 2 -d 4 -t 2
      kill_named "$member"
      boot_machine "$member"
      end_load
      wait_for eval "[ \$(status .degraded) = false ]"
      back_and_forth
    done
    take_from_running $earlier
    take_from_running today
    is_sound
  fi
  bounded nbdcopy "$uri" volume.copy
  named stop vol
  legs_hold volume.copy
  switch_off "${members[@]}"
  rm -r "$dir" blocks volume.copy
done
