#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The hook for libvirt, called as libvirt does: what it attaches, what it refuses, and what it leaves
# alone.  test-libvirt.sh has the real one.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=guests/guests.sh
. "$srcdir/guests/guests.sh"
set -x

# describe CACHE PATH...
describe ()
{
  local path
  echo "<domain type='qemu'><name>g</name><devices>"
  for path in "${@:2}"; do
    echo "<disk type='block'><source dev='$path'/><driver name='qemu' ${1:+cache=\"$1\"}/></disk>"
  done
  echo "</devices></domain>"
}

# hook OPERATION NAME...: it prints nothing, as that would replace the XML.
hook ()
{
  local names=("${@:2}")
  describe none "${names[@]/#/$DMIO_ROOT/dev/dmio/}" > guest.xml
  dmioctl libvirt-hook "${guest:-g}" "$1" begin - < guest.xml > printed && [ ! -s printed ]
}

# run_qemu HOST [ARGUMENT]: a process that looks like the qemu of libvirt, and has both disks open.
run_qemu ()
{
  "$python" -c 'import signal; signal.pause()' -name guest=g "${@:2}" 7< "$(disk "$1")" 8< "$(disk "$1" idle)" &
  qemu=$!
  wait_for grep -qa guest=g /proc/$qemu/cmdline
}

end_qemu ()
{
  kill $qemu
  wait $qemu || true
}
at_exit 'end_qemu 2> /dev/null'

# The hosts share /run, where a libvirt of this machine may keep its guests.
[ ! -d /run/libvirt ] || mount -t tmpfs none /run/libvirt
begin three two one
new_volume vol 4M
new_volume idle 4M
dmioctl create local --size 4M "$tmp/legs/a.img" "$tmp/legs/b.img"

# Other guests, and mirrors that cannot move or that the administrator has attached.
dmioctl libvirt-hook g prepare begin - <<< '<domain <<'
describe writeback /dev/sda "$(disk one local)" "$(disk one vol@monday)" > other.xml
dmioctl attach idle
for operation in migrate prepare release; do
  dmioctl libvirt-hook g $operation begin - < other.xml
  describe writeback "$(disk one idle)" | dmioctl libvirt-hook g $operation begin -
done
has_server one local
[[ -e $(disk one idle) && ! -e $(disk one local) ]]
exits 1 'not for a guest' attach --guest idle
exits 1 'not on machines' attach --guest local
exits 1 'snapshot cannot follow' attach --guest vol@monday
exits 1 "no machine that answers has a volume 'typo'" attach --guest typo
dmioctl stop idle

for cache in '' writeback writethrough unsafe; do
  describe "$cache" "$(disk one)" | exits 1 "cache='none'" libvirt-hook g prepare begin -
done
has_no_server one

hook prepare vol idle
writes one 0 1
hook started vol idle

# Another guest on this host gets none of these disks, however it spells them, and ends none.
describe none "$DMIO_ROOT/dev/./dmio//vol" > second.xml
exits 1 'belongs to the guest g' libvirt-hook second prepare begin - < second.xml
dmioctl libvirt-hook second release begin - < second.xml
writes one 0 1

# A second start is refused, also after a migration that libvirt has given up.
host two
! hook prepare vol idle || die "the guest starts twice"
hook migrate vol idle
hook restore vol idle
! hook prepare vol idle || die "the guest is restored while it runs"
hook migrate vol idle
touch -d '1 minute ago' two/run/dmio/{vol,idle}@migrate
! hook prepare vol idle || die "a start passes for a migration that was announced long ago"
hook migrate vol idle
hook prepare vol idle
reads two 9 0
run_qemu two
! writes two 9 9 || die "a guest that has been booted writes to an incoming device"
! hook started vol idle || die "the guest starts twice"
end_qemu
hook release vol idle
dmioctl attach --incoming vol
! hook prepare vol idle || die "the guest starts on a device that was left"
hook release vol idle
writes one 0 2

# On the target, the name of the disk means a mirror of that host.
host three
dmioctl create vol --size 4M "$tmp/legs/c.img" "$tmp/legs/d.img"
! hook migrate vol idle 2> said || die "the guest moves onto other data"
grep 'is another mirror' said
dmioctl destroy vol

# Nobody is warned of a migration.
host one
"$DMIOCTL" events vol --since 0 --timeout 180 > source.events &
listener=$!
cat > slow-program << 'END'
#!/bin/sh
echo "$DMIO_EVENT warning=$DMIO_WARNING" >> slow.events
until [ -e go-on ]; do sleep 0.2; done
END
chmod +x slow-program
"$DMIOCTL" events vol --since 0 --timeout 180 --exec ./slow-program &
slow_listener=$!
dmioctl snapshot create vol@first
wait_for test -s source.events
wait_for test -s slow.events
host two
hook migrate vol idle
hook prepare vol idle
run_qemu two -incoming
hook started vol idle
listed vol .incoming two
reads two 0 2
writes two 0 3
wait_for grep server-gone source.events
kill $listener
host one
hook release vol idle
[[ ! -e $(disk one) && ! -e $(disk one idle) ]]
host two
wait_for has_server two idle
dmioctl wait vol
dmioctl events vol --since 0 --timeout 0 > target.events
! grep '"warning":true' source.events target.events || die "a migration causes a warning"

# Nor does it if a slow program has kept dmioctl from seeing the end of the server for over 10 s.
sleep 12
touch go-on
wait_for grep server-gone slow.events
kill $slow_listener
grep -x 'server-gone warning=0' slow.events

# A device in use stays.  One that has been unplugged from the guest goes with it.
! hook release vol || die "a device in use is stopped"
reads two 0 3
end_qemu
hook release vol
has_no_server two
has_no_server two idle

# The guest is destroyed during a migration, and the target ends before it has had a server.
host one
hook prepare vol idle
host two
hook migrate vol idle
hook prepare vol idle
host one
hook release vol idle
host two
hook release vol idle
listed vol .guest ''

# What a migration has left does not hold up the start of a guest that runs nowhere.
hook migrate vol idle
hook prepare vol idle
guest_is 'two null'
run_qemu two
hook started vol idle
end_qemu
hook release vol idle

# But no guest can arrive then.
hook migrate vol idle
hook prepare vol idle
run_qemu two -incoming
! hook started vol idle || die "an old copy of the guest arrives"
end_qemu
hook release vol idle

# Nor if the volume has a server all the same, has had one, or is attached by hand; if its device has
# outlasted the guest; or if the guest's host has died, whether or not a server has succeeded it.
for case in served used attached left dead succeeded; do
  host three
  if [ $case = served ]; then
    dmioctl import "$(at n)" vol
    dmioctl start vol
  elif [ $case = used ]; then
    dmioctl start vol
    dmioctl attach vol
    writes three 0 5
    dmioctl stop vol
  elif [ $case = left ]; then
    mount -t tmpfs none /run
    mkdir -p /run/libvirt/qemu
    hook prepare vol
  elif [ $case = attached ]; then
    dmioctl attach --guest vol
  else
    hook prepare vol
    # shellcheck disable=SC2046
    kill -KILL $(processes_of three)
  fi
  host two
  [ $case != succeeded ] || wait_for dmioctl start vol --takeover-if-dead
  hook migrate vol
  hook prepare vol
  "$python" -c 'import signal; signal.pause()' -name guest=g -incoming 7< "$(disk two)" &
  qemu=$!
  wait_for grep -qa guest=g /proc/$qemu/cmdline
  ! hook started vol || die "an old copy of the guest arrives ($case)"
  end_qemu
  hook release vol
  host three
  dmioctl stop vol
  [ $case != left ] || umount -l /run
done

# libvirt gives up the restore of a saved guest without a word.  The guest then runs elsewhere, and a
# migration to this host fails.  The image is outdated all the same.
mount -t tmpfs none /var/lib
mkdir -p /var/lib/libvirt/qemu/save
host one
hook prepare vol
touch /var/lib/libvirt/qemu/save/g.save
hook release vol
hook restore vol
host two
dmioctl attach --guest vol
writes two 0 4
host one
for operation in migrate prepare release; do
  hook $operation vol
done
host two
dmioctl stop vol
host one
! hook restore vol 2> said || die "old memory is resumed on a disk that has changed"
grep managedsave-remove said
# A plain device hides neither that, nor an old copy that arrives.
dmioctl start vol
dmioctl attach vol
for operation in restore migrate; do
  ! hook $operation vol 2> said || die "old memory is resumed on a plain device"
  grep 'dmioctl stop vol' said
done
dmioctl stop vol

# Another guest has had the disk in between, and is saved as well.
rm /var/lib/libvirt/qemu/save/g.save
for name in g other; do
  guest=$name hook prepare vol
  touch "/var/lib/libvirt/qemu/save/$name.save"
  guest=$name hook release vol
done
! hook restore vol 2> said || die "old memory is resumed on the disk of another guest"
grep managedsave-remove said
guest=other hook restore vol
# Nor does a new date of the image help, after the first guest has run and ended.
rm /var/lib/libvirt/qemu/save/g.save
for operation in prepare started release; do
  hook $operation vol
done
touch -d '1 minute' /var/lib/libvirt/qemu/save/other.save
! guest=other hook restore vol || die "old memory is resumed after an edit of its image"
umount /var/lib

# The target of a migration still has a plain device, whose volume was taken over.
host two
dmioctl start vol
dmioctl attach vol
host one
dmioctl start vol --takeover
hook prepare vol
host two
! hook migrate vol 2> said || die "the guest would arrive on a dead device"
grep 'dmioctl stop vol' said
dmioctl detach --force --yes vol
dmioctl stop vol
host one
hook release vol

# A snapshot is in use on the host where the guest ends.  Only its server stays, and not the guest's device.
hook prepare vol
dmioctl snapshot create vol@monday
dmioctl attach vol@monday
exec 8< "$(disk one)@monday"
! hook release vol 8<&- || die "the server of a snapshot in use has ended"
[ ! -e "$(disk one)" ]
[ "$(status vol .guest.host)" = null ]
exec 8<&-
dmioctl stop vol

dmioctl stop local
stop_named n s w
