# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Legs that can hang.  Sourced after own-mounts.sh and functions.sh.
#
# make_KIND_leg SIZE sets $leg to its SPEC, and $leg_file to where its data can be read.  hang and
# go_on are for the last one that was made.

# shellcheck shell=bash disable=SC2034,SC2154
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=lib/loops.sh
. "$srcdir/lib/loops.sh"
is_root || skip "only root can have loop devices, and freeze a file system"
requires mkfs.ext4 e2fsprogs
requires fuse2fs fuse2fs

daemons=()
end_daemons ()
{
  [ ${#daemons[@]} -eq 0 ] || kill -KILL "${daemons[@]}" 2> /dev/null || true
}
at_exit end_daemons

hang () { "${to_hang[@]}"; }
go_on () { "${to_go_on[@]}"; }

hangs_with_process ()
{
  to_hang=(kill -STOP "$1") to_go_on=(kill -CONT "$1")
  thaw_commands+=("kill -CONT $1 2> /dev/null")
}

new_file_system ()
{
  truncate -s 256M "$1.fs"
  mkfs.ext4 -q "${@:2}" "$1.fs"
  mkdir "$1"
  at_exit "umount -l $tmp/$1 2> /dev/null"
}

# With its sidecars.
make_fuse_leg ()
{
  new_file_system fuse -O ^has_journal
  fuse2fs fuse.fs fuse -f > fuse.log 2>&1 9>&- &
  daemons+=($!)
  hangs_with_process $!
  wait_for mountpoint -q fuse
  leg=$tmp/fuse/b.img leg_file=fuse/b.img
  make_regions "$1" "$leg"
}

make_frozen_leg ()
{
  new_file_system frozen
  attach frozen.fs
  mount "$loop" frozen
  to_hang=(fsfreeze -f "$tmp/frozen") to_go_on=(fsfreeze -u "$tmp/frozen")
  thaw_at_exit "$tmp/frozen"
  leg=$tmp/frozen/b.img leg_file=frozen/b.img
  make_regions "$1" "$leg"
}

make_server_leg ()
{
  make_regions "$1" server.img
  start_leg server
  hangs_with_process "${named_pid[server]}"
  leg=$(uri_of server) leg_file=server.img
}

# A disk.
make_loop_leg ()
{
  make_regions "$1" under.img
  mkdir under
  at_exit "umount -l $tmp/under 2> /dev/null"
  nbdfuse under/disk [ nbdkit --exit-with-parent file under.img ] > under.log 2>&1 9>&- &
  daemons+=($!)
  hangs_with_process $!
  wait_for test -s under/disk
  attach under/disk
  leg=$loop leg_file=under.img
}
