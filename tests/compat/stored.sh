# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash
#
# What make-stored.sh and test-stored.sh share.  Sourced first, instead of functions.sh.
#
# A log knows its legs by their paths, and records the host name.  So both scripts run in namespaces
# of their own, where the mirrors are in one private directory that every Linux has.  From 43df8f5
# on, logs and labels also know the inodes of files, so what is stored is a whole file system.

if [ -z "${DMIO_STORED_NAMESPACE:-}" ]; then
  unshare=(unshare --mount --uts)
  [ "$(id -u)" -eq 0 ] || unshare+=(--map-root-user)
  if ! "${unshare[@]}" mount -t tmpfs tmpfs /var/opt; then
    echo "$0: skipped: no private mount on /var/opt; run as root, or allow user namespaces" >&2
    exit 77
  fi
  DMIO_STORED_NAMESPACE=1 exec "${unshare[@]}" bash "$0" "$@"
fi

# shellcheck source=lib/functions.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/functions.sh"
# shellcheck source=compat/setups.sh
. "$srcdir/compat/setups.sh"

# What is written to the files of legs here stands for rot, which leaves no trace in their times.
export DMIO_IGNORE_EDITS=yes
requires xz xz-utils

store=/var/opt
mount -t tmpfs tmpfs $store
# shellcheck disable=SC2016
at_exit 'find $store -name pid -type f -exec cat {} + | while read -r pid; do kill -KILL "$pid"; done'

# mount_stored RELEASE: false without loop devices.
mount_stored ()
{
  mkdir "$store/$1"
  mount -o loop "$store/$1.ext4" "$store/$1"
}

# Each volume begins with $size bytes of $old_byte, except for the update, which was written last
# and is what a stale leg has missed.
# shellcheck disable=SC2034
size=$(( 8 << 20 )) chunk=65536 old_byte=0x61
# shellcheck disable=SC2034
update_at=$(( 1 << 20 )) update_size=$(( 2 * chunk )) new_byte=0x62 other_byte=0x63

# use_size_of RELEASE: d8e7ba04 has many volumes, and all are unpacked into memory.
use_size_of ()
{
  # shellcheck disable=SC2034
  if [ "$1" = d8e7ba04 ]; then size=$(( 3 << 20 )); else size=$(( 8 << 20 )); fi
}

# enter RELEASE NAME: the mirror in that directory is the one in hand.
enter ()
{
  dir=$store/$1/$2
  # shellcheck disable=SC2034
  a=$dir/a.img b=$dir/b.img control=$tmp/control.sock
}

# filled LENGTH BYTE: prints that.
filled ()
{
  head -c "$1" /dev/zero | tr '\0' "\\$(printf %03o "$2")"
}

# alter FILE OFFSET BYTE: fill a block, as a disk does by itself: the time of the file stays.
alter ()
{
  touch -r "$1" "$tmp/time"
  filled 4096 "$3" |
    dd of="$1" bs=4096 seek=$(( $2 / 4096 )) conv=notrunc iflag=fullblock status=none
  touch -r "$tmp/time" "$1"
}

# Leg servers, for a log with a majority: a and b have legs, x, y and z copies of the log.
leg_servers=(a b x y z)

stored_uri ()
{
  echo "nbd+unix:///?socket=$dir/$1.sock"
}

# start_leg_servers: sets majority to the parameters of their mirror.
start_leg_servers ()
{
  local name
  for name in "${leg_servers[@]}"; do
    launch_named "$name" -U "$dir/$name.sock" "$leg_plugin" "$dir/$name.img"
  done
  for name in "${leg_servers[@]}"; do
    await_named "$name" || die "the leg server $name did not start"
  done
  # shellcheck disable=SC2034
  majority=("$(stored_uri b)" "$(stored_uri a)" log-quorum=majority
            "log=$(stored_uri z)" "log=$(stored_uri y)" "log=$(stored_uri x)")
}

# start_export: a plain NBD server for leg a, which refuses writes while $tmp/failing exists.
start_export ()
{
  launch_named a -U "$dir/a.sock" --filter=error file "$a" error-pwrite-rate=1 \
               "error-pwrite-file=$tmp/failing"
  await_named a || die "the NBD server did not start"
}

# mount_run: host one gets a tmpfs, without which it keeps no journal in memory.
mount_run ()
{
  mkdir -p "$dir/one/run"
  mount -t tmpfs -o mode=755 tmpfs "$dir/one/run"
}
