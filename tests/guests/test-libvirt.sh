#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A guest with two disks migrates back and forth between two libvirtd, with only virsh.  Each fifth
# migration is cancelled or fails.  The guest sees no error and no wrong block.  Its pauses are
# printed beside those on shared files, and are not judged.
#
# DMIO_ROUNDS: the number of migrations.

# shellcheck source=failover/own-namespaces.sh
. "$(dirname "$0")/../failover/own-namespaces.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=failover/nodes.sh
. "$srcdir/failover/nodes.sh"
# shellcheck source=guests/libvirt.sh
. "$srcdir/guests/libvirt.sh"
set -x

rounds=${DMIO_ROUNDS:-10}

# move NAME [OPTION...]: to the other host.  The longest time between two lines is added to NAME.pauses.
move ()
{
  local from
  from=$(wc -l < console)
  migrate "$here" "$(other_than "$here")" "$@"
  writes_on
  here=$(other_than "$here")
  tail -n "+$from" console |
    awk 'NR > 1 && $1 - t > most { most = $1 - t } { t = $1 } END { print most }' >> "$1.pauses"
}

# give_up HOW: while its memory is copied, the migration is cancelled, or the target's qemu is killed.
give_up ()
{
  local there migration
  there=$(other_than "$here")
  migrate "$here" "$there" web --bandwidth 1 &
  migration=$!
  wait_for is_copying "$here" web
  on "$here" dmioctl status "${volumes[0]}" | grep "guest: moving from $here to $there"
  if [ "$1" = cancel ]; then
    virsh_on "$here" domjobabort web
  else
    # shellcheck disable=SC2016
    on "$there" sh -c 'kill -KILL "$(cat /run/libvirt/qemu/web.pid)"'
  fi
  ! wait $migration || die "the migration succeeds"
  virsh_on "$here" migrate-setspeed web 10000
  wait_for has_nothing "$there"
  writes_on
}

has_size ()
{
  [ "$(last size)" = "$1" ]
}

begin_cluster dead-after=1h
define web "${volumes[@]/#//dev/dmio/}"

# A cache of the host is refused.
sed "s/cache='none'/cache='writeback'/; s/<name>web/<name>cached/; s,<uuid>.*</uuid>,," web.xml > cached.xml
! virsh_on left create "$tmp/cached.xml" 2> said || die "a guest with a cache starts"
grep "cache='none'" said

# The right host has never had these volumes.
here=right
start_guest right web
! virsh_on left start web 2> said || die "the guest starts twice"
grep 'in use by a guest on host right' said
writes_on

for round in $(seq "$rounds"); do
  case $(( round % 10 )) in
    3) give_up cancel ;;
    8) give_up kill ;;
    *) move web
       has_nothing "$(other_than "$here")" ;;
  esac
done

on "$here" dmioctl grow "${volumes[0]}" --size 32M
virsh_on "$here" blockresize web vda 32M
wait_for has_size $(( 32 << 20 ))
move web

virsh_on "$here" destroy web
has_nothing "$here"
here=$(other_than "$here")
restart_guest "$here" web
virsh_on "$here" destroy web

# The floor.  libvirt cannot tell that these files are shared.
truncate -s 16M "$tmp"/{a,b}.img
define files "$tmp"/{a,b}.img
sed -i "s/type='block'/type='file'/; s/source dev=/source file=/" files.xml
for node in "${hosts[@]}"; do
  virsh_on "$node" define "$tmp/files.xml"
done
start_guest "$here" files
for _ in $(seq "$(wc -l < web.pauses)"); do
  move files --unsafe
done
virsh_on "$here" destroy files

set +x
for name in web files; do
  sort -n $name.pauses |
    awk -v name=$name '{ p[NR] = $1 } END { printf "%s: %d pauses, median %.2f s, longest %.2f s\n", name, NR, p[int((NR + 1) / 2)], p[NR] }'
done
