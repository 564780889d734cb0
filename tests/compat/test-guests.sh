#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A guest moves on volumes and leg servers of earlier releases, or is refused with the remedy.  Such a
# release can serve the volume afterwards, and the guest's device then fails (U1, D1).

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=guests/guests.sh
. "$srcdir/guests/guests.sh"
# shellcheck source=compat/releases.sh
. "$srcdir/compat/releases.sh"
build_release 43df8f5
build_release d8e7ba04
set -x

# move_and_lose RELEASE
move_and_lose ()
{
  host one
  dmioctl attach --guest vol
  writes one 0 1
  host two
  dmioctl attach --incoming vol
  reads two 0 1
  has_server one
  writes two 9 2
  host one
  dmioctl stop vol

  use_release "$1"
  dmioctl start vol --takeover
  bounded nbdcopy "$(dmioctl uri vol)" copy
  holds copy $(( 9 * 4096 )) 4096 2
  bounded nbdcopy --flush copy "$(dmioctl uri vol)"
  use_release today
  ! writes two 9 3 || die "a device writes after an earlier release has"
  exits 1 'dmioctl restart' attach --guest vol
  dmioctl stop vol
  host two
  dmioctl stop vol
}

upgrade_machines ()
{
  local name
  use_release "$1"
  for name in n s w; do
    stop_named $name
    boot $name
  done
  use_release today
}

use_release 43df8f5
for name in n s w; do
  boot $name
done
host one
dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w)"
dmioctl stop vol
use_release today
for flag in --guest --incoming; do
  exits 1 'too old for guests; upgrade' attach $flag vol
done

upgrade_machines d8e7ba04
host two
dmioctl machine add "$(at n)" "$(at s)" "$(at w)"
host one
dmioctl start vol
dmioctl stop vol
move_and_lose d8e7ba04
stop_named n s w
