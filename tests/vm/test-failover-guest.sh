#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A guest of qemu goes on writing, without an error, while its mirror fails over twice: once as the server is killed,
# once while that still runs.  A symbolic link is the address that moves.  What the guest does is in vm/init.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=vm/functions.sh
. "$srcdir/vm/functions.sh"
set -x

written ()
{
  grep -c '^GUEST: written' guest.log 2> /dev/null || true
}

has_written ()
{
  has_ended "$vm_pid" || [ "$(written)" -ge "$1" ]
}

serve ()
{
  control=$tmp/control$1 start_mirror "${majority[@]}" log-quorum=majority takeover=yes
  ln -sf "$server_socket" address
}

goes_on ()
{
  local before
  before=$(written)
  wait_for has_written $(( before + 10 ))
}

build_vm
new_majority 8M
serve 1
start_vm user,id=net dmio.scenario=writer -device virtio-blk-pci,drive=disk \
         -blockdev "driver=nbd,node-name=disk,server.type=unix,server.path=$tmp/address,reconnect-delay=120"
wait_vm written
goes_on

kill_server
serve 2
goes_on

named_pid[old]=$server_pid
serve 3
reap_named old
goes_on

client "write 0 512 1"
end_vm
control=$tmp/control3 wait_in_sync
stop_server
same a.img b.img
stop_named a b x y z
