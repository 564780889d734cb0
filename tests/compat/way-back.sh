# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154,SC2034  # the variables of setups.sh
#
# U1, for test-upgrade.sh.  Sourced after setups.sh and releases.sh.
#
# A volume that 43df8f5 has created goes back and forth between that release and today's, after stops
# and crashes, under a load that knows what it may hold.  Machines have the leg servers of either.
# After 'dmioctl upgrade', as with a new volume, 43df8f5 refuses it and changes nothing.

earlier=43df8f5

short_load ()
{
  start_crash_load -a -c 2 -d 4 -t 1
  end_load
}

crash_under_load ()
{
  start_crash_load -k -a -c 2 -d 4 -t 600
  ! has_ended "$load_pid" || die "the load has ended"
  crash_host
  end_load
}

on_other_host ()
{
  if [ "$DMIO_ROOT" = "$dir/one" ]; then on_host two; else on_host one; fi
}

# go_on_with RELEASE: on machines by a takeover.  All data is there.
go_on_with ()
{
  use_release "$1"
  if has_machines; then
    on_other_host
    named start vol --takeover
  else
    named start vol
  fi
  check_volume -c 2
}

# take_from_running RELEASE
take_from_running ()
{
  local loser
  loser=$(host_pid)
  start_crash_load -k -a -c 2 -d 4 -t 600
  use_release "$1"
  on_other_host
  named start vol --takeover
  end_load
  wait_for eval "! grep -qs '^State:.[^Z]' /proc/$loser/status" || die "the old server does not end"
  check_volume -c 2
}

# With all its checksums, which fit.
is_sound ()
{
  wait_in_sync
  dmioctl scrub start --wait | grep 'no difference'
  [ "$(status '[.health.level, .integrity.copies, .integrity.lost] | join(" ")')" = "ok ${#members[@]} 0" ]
}

# change_leg_servers RELEASE: the mirror is stopped.
change_leg_servers ()
{
  has_machines || return 0
  switch_off "${members[@]}"
  use_release "$1"
  switch_on "${members[@]}"
}

missing_features ()
{
  status '.missing_features | arrays | length'
}

# work_and_go_back: today's release serves it, resyncs a leg that was late, and crashes.
work_and_go_back ()
{
  go_on_with today
  is_sound
  [ "$(missing_features)" -gt 0 ]
  dmioctl status | grep 'dmioctl upgrade'
  crash_under_load
  go_on_with today
  wait_in_sync
  named stop vol

  take_b_away
  go_on_with today
  short_load
  use_release "$1"
  bring_b_back
  use_release today
  is_sound
  crash_under_load
  go_on_with $earlier
  is_sound
  if has_machines; then
    take_from_running today
    short_load
    take_from_running $earlier
    is_sound
  fi
}

members_fingerprint ()
{
  local member
  for member in "${members[@]}"; do
    find "$dir/$member"* -type f -print0 | sort -z | xargs -0 cksum
  done
}

is_refused_by_earlier ()
{
  local before root=$DMIO_ROOT
  ! has_machines || on_other_host
  before=$(members_fingerprint)
  use_release $earlier
  ! named start vol --takeover 2> said.text || die "$earlier starts the volume"
  cat said.text
  # With a configuration, it passes over logs that it cannot read.
  grep -E 'format version 5.*newer program|min-version|no member of mirror|none of the 3 copies .* valid' said.text
  diff <(echo "$before") <(members_fingerprint)
  use_release today
  on_host "${root##*/}"
}

# On the host that has upgraded the volume, 43df8f5 does not call it lost.
names_the_release ()
{
  named stop vol
  use_release $earlier
  ! named start vol 2> said.text || die "$earlier starts the volume"
  grep min-version said.text
  use_release today
  named start vol
}

# After a crash and after a stop, 43df8f5 refuses it, and today's release has all of it.
check_new_format ()
{
  [ "$(missing_features)" -eq 0 ]
  crash_under_load
  is_refused_by_earlier
  go_on_with today
  if has_machines; then
    take_from_running today
  fi
  is_sound
  [ "$(missing_features)" -eq 0 ]
  bounded nbdcopy "$uri" volume.copy
  named stop vol
  is_refused_by_earlier
  legs_hold volume.copy
  switch_off "${members[@]}"
  rm -r "$dir" blocks volume.copy
}

check_way_back ()
{
  local dir=$tmp/setup
  [ "$1" != disks ] || is_root || skip "only root can have loop devices; the other kinds have passed"
  build_release $earlier
  use_release $earlier
  rm -f blocks
  create_setup "$1" $(( 16 << 20 ))
  crash_under_load
  work_and_go_back $earlier
  named stop vol
  if has_machines; then
    change_leg_servers today
    work_and_go_back today
    named stop vol
  fi

  go_on_with today
  named upgrade vol --dry-run | grep 'no way back'
  short_load
  named stop vol
  change_leg_servers $earlier
  go_on_with $earlier
  is_sound
  named stop vol

  change_leg_servers today
  go_on_with today
  start_crash_load -a -c 2 -d 4 -t 2
  local config=$DMIO_ROOT/etc/dmio/vol.conf
  mv "$config" "$config.managed"
  chmod 640 "$config.managed"
  [ $UID -ne 0 ] || chgrp 4321 "$config.managed"
  local access
  access=$(stat -c '%a %u %g' "$config.managed")
  ln -s vol.conf.managed "$config"
  named upgrade vol --yes | grep 'no way back'
  [[ -L $config && $(stat -Lc '%a %u %g' "$config") = "$access" ]]
  end_load
  dmioctl upgrade --yes
  names_the_release
  check_new_format

  # A new volume, on leg servers of 43df8f5.
  leg_plugin=$tmp/$earlier/plugin/.libs/${leg_plugin##*/}
  create_setup "$1" $(( 16 << 20 ))
  check_new_format
}
