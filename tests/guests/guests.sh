# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154,SC2034  # the variables of functions.sh and named.sh
#
# Three machines, and hosts with names of their own that know them.  Sourced after functions.sh.

# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=names/device.sh
. "$srcdir/names/device.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"

# host NAME: dmioctl runs there from now on.
host ()
{
  local -
  set +x
  on "$1"
  # shellcheck disable=SC2016
  runner=(unshare --uts sh -c 'echo "$0" > /proc/sys/kernel/hostname && exec "$@"' "$1")
}

# begin HOST...
begin ()
{
  local name
  for name in n s w; do
    boot $name
  done
  for name; do
    host "$name"
    dmioctl machine add "$(at n)" "$(at s)" "$(at w)"
  done
}

# new_volume NAME SIZE [SETTING]: no host serves it afterwards.
new_volume ()
{
  dmioctl create "$1" --size "$2" "$(at n)" "$(at s)" "$(at w)"
  [ $# -lt 3 ] || dmioctl -m "$1" set "$3"
  dmioctl stop "$1"
}

# disk HOST [NAME]
disk ()
{
  echo "$tmp/$1/dev/dmio/${2:-vol}"
}

# reads HOST BLOCK BYTE
reads ()
{
  bounded dd "if=$(disk "$1")" of=seen bs=4096 "skip=$2" count=1 iflag=direct status=none &&
    holds seen 0 4096 "$3"
}

# writes HOST BLOCK BYTE: and flushes.
writes ()
{
  put "$(disk "$1")" "$2" "$3" && bounded sync "$(disk "$1")"
}

# has_server HOST [NAME]
has_server ()
{
  bounded "$DMIOCTL" --socket "$tmp/$1/run/dmio/${2:-vol}/control" status > /dev/null 2>&1
}

has_no_server ()
{
  ! has_server "$@"
}

# guest_is "HOST INCOMING": by the server of this host.
guest_is ()
{
  [ "$(status vol '"\(.guest.host) \(.guest.incoming)"')" = "$1" ]
}

# processes_of HOST: its servers, and those of its devices.
processes_of ()
{
  cat "$tmp/$1"/run/dmio/*/pid 2> /dev/null || true
  holders "$tmp/$1/run/dmio/*@attach/lock"
}
