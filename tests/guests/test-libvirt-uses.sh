#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# What else users of virsh do with a guest, and the hooks that libvirt then runs or leaves out.

# shellcheck source=failover/own-namespaces.sh
. "$(dirname "$0")/../failover/own-namespaces.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=failover/nodes.sh
. "$srcdir/failover/nodes.sh"
# shellcheck source=guests/libvirt.sh
. "$srcdir/guests/libvirt.sh"
set -x

# refused MESSAGE HOST ARGUMENT...
refused ()
{
  ! virsh_on "${@:2}" 2> said || die "libvirt does that"
  grep "$1" said
}

begin_cluster dead-after=1h
define web "${volumes[@]/#//dev/dmio/}"
define other "${volumes[@]/#//dev/dmio/}"
start_guest left web

refused 'belongs to the guest web' left start other
writes_on

# Another guest, or an old copy of this one, arrives with the disks.
virsh_on left dumpxml --migratable other > other.xml
for step in migrate prepare; do
  on right dmioctl libvirt-hook other $step begin - < other.xml 2> said || break
done
grep 'on host left, web, which is not being migrated' said
has_nothing right
! on left dmioctl attach --guest "${volumes[0]}" 2> said || die "a second guest can get the disk"
grep 'in use by the guest web' said
writes_on

# The target has heard of a migration, but no guest comes.
virsh_on left migrate --offline --persistent web qemu+tcp://right/system
refused 'in use by a guest' right start web
has_nothing right
writes_on

# The target's libvirtd dies, and never says that its devices are not needed.
hold right start
migrate left right web &
migration=$!
await_hold
# shellcheck disable=SC2016
on right sh -c 'kill -KILL "$(cat /run/libvirtd.pid)"'
let_go
! wait $migration || die "the migration succeeds"
wait_for on right libvirtd --listen --daemon
wait_for virsh_on right version
wait_for eval '! on left dmioctl list | grep moving'
writes_on
virsh_on left destroy web
restart_guest left web

# Its memory is saved, and its disks are used elsewhere.
virsh_on left managedsave web
touch fail.start
refused 'Hook script' left start web
rm fail.start
virsh_on left start web
writes_on
virsh_on left managedsave web
restart_guest right web
virsh_on right destroy web
refused managedsave-remove left start web
restart_guest right web
migrate right left web
writes_on
virsh_on left destroy web
refused managedsave-remove left start web
virsh_on left managedsave-dumpxml web > saved.xml
virsh_on left managedsave-define web "$tmp/saved.xml" --running
refused managedsave-remove left start web
virsh_on left managedsave-remove web

# After an external snapshot, the volumes are backing stores.
restart_guest left web
virsh_on left snapshot-create-as web --disk-only --no-metadata \
  --diskspec "vda,file=$tmp/a.qcow2" --diskspec "vdb,file=$tmp/b.qcow2"
writes_on
virsh_on left destroy web
has_nothing left
restart_guest left web
virsh_on left destroy web
