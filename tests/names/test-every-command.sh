#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# On a terminal of 80 columns, each command says what it has done, and calls no leg a region.  Tables
# and help fit.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=names/device.sh
. "$srcdir/names/device.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
requires script bsdutils
export TERM=xterm NO_COLOR=1

# shown STATUS ARGUMENT...: dmioctl exits so, and says something.  The file screen gets what a
# terminal shows in the end.
shown ()
{
  local status=0
  echo "\$ dmioctl ${*:2}"
  bounded script -qec "stty cols 80; $(printf '%q ' "${with_nbdkit[@]}" "${no_aslr[@]}" "$DMIOCTL" "${@:2}")" \
    /dev/null < /dev/null > raw || status=$?
  sed 's/\r$//; s/.*\r\(\x1b\[K\)\?//; s/\x1b\[K//' raw | tee screen
  [ "$status" = "$1" ] || die "status $status and not $1"
  [ -s screen ] || die "it says nothing"
  ! grep -E '\bregions?\b[^=]' screen || die "a leg is called a region"
  ! grep -E '\[#* *\] +[0-9]+ %' screen || die "a progress bar is left"
}

# fits STATUS ARGUMENT...: likewise, and only messages are too wide.
fits ()
{
  shown "$@"
  ! grep -v '^dmioctl: ' screen | grep '.\{81\}' || die "that is too wide"
}

# Help.
fits 1
[ "$(grep -c '^  [a-z]' screen)" -eq 12 ]
grep -F "'dmioctl help' lists all" screen
fits 0 --help
dmioctl help | sed -nE '/^Commands:$/,/^$/s/^  ([a-z][a-z -]*[a-z])( [^a-z].*)?$/\1/p' > commands
[ "$(wc -l < commands)" -gt 70 ]
while read -r -a words; do
  fits 0 help "${words[@]}"
  grep -F "Usage: dmioctl ${words[*]} " screen
done < commands
fits 0 create --help
grep -e --copies=N screen
for group in snapshot machine key label spare integrity; do
  fits 0 help $group
  grep "^  $group [a-z]" screen
  ! grep -v "^  $group " screen | grep '^  [a-z]' || die "the help of a group has other commands"
  dmioctl $group --help | diff - screen
  exits 1 "$group: say one of " $group m@before
done
fits 0 help backup
grep '^  backup verify' screen
fits 1 slip

# Files.
fits 0 list
shown 0 create data --size 16M legs/first-of-the-two.img legs/second-of-the-two.img
grep -x 'mirror data is created and running' screen
! grep 'without root' screen || die "root is told that it is not root"
fits 0 list
fits 0 status
fits 0 status -v
shown 0 status --check
shown 0 uri
shown 0 wait
shown 0 attach
shown 0 attach
put "$DMIO_ROOT/dev/dmio/data" 0 1
shown 0 grow --size +16M
grep "^volume 32 MiB" screen
shown 0 detach
shown 0 detach
fits 0 fail 1
fits 0 status
shown 1 status --check
shown 1 fail 0
shown 1 fail 7
fits 0 events --since 0 --timeout 0
fits 0 add 1
shown 0 wait
fits 0 add --create legs/third.img
shown 0 wait
fits 0 rename 2 third
fits 0 replace third legs/fourth.img --create
shown 0 wait
shown 0 remove 2
shown 0 spare add --create legs/spare.img
shown 0 spare remove "$tmp/legs/spare.img"
shown 0 set spare-after=1h
shown 0 set spare-after=
shown 0 rate 50M
shown 0 pause
shown 0 resume
shown 0 upgrade
shown 0 log legs/first-of-the-two.img
fits 0 log add legs/own.log
fits 0 log list
fits 0 log move 2 legs/other.log
fits 0 log remove "$tmp/legs/other.log"
shown 0 integrity off
shown 0 integrity on
shown 0 wait
shown 0 scrub data --wait
shown 0 scrub start --rate 1K
shown 0 scrub pause
shown 0 scrub resume
fits 0 scrub status
shown 0 scrub stop
fits 0 examine legs/first-of-the-two.img
fits 0 snapshot list
shown 0 snapshot create before-the-upgrade
shown 0 snapshot create --keep 24h,7d
fits 0 snapshot list
shown 0 snapshot rollback --yes before-the-upgrade
mkdir legs/snapshots
shown 0 snapshot use legs/snapshots
shown 0 snapshot forget legs/snapshots
shown 0 snapshot delete before-the-upgrade
for word in data data@before; do
  exits 0 "taken for the new file ./$word, and not for the (mirror|snapshot)" backup $word
  dmioctl backup delete --yes ./$word
done
shown 0 backup legs/backup.img --keep 24h --yes
shown 0 backup legs/backup.img
fits 0 backup list legs/backup.img
fits 0 backup verify legs/backup.img
shown 0 backup prune legs/backup.img
fits 0 status
shown 0 backup forget legs/backup.img
shown 0 create copy --from legs/backup.img legs/c.img legs/d.img
fits 0 status
shown 0 backup delete --yes legs/backup.img
shown 0 destroy --data --yes copy
shown 0 restart
shown 0 stop
fits 0 start --dry-run
shown 0 start
shown 0 start
dmioctl fail 1
mv legs/second-of-the-two.img legs/moved.img
fits 0 move 1 legs/moved.img
dmioctl wait
shown 0 destroy data
shown 0 import legs/first-of-the-two.img
shown 0 destroy --data --yes data

# Disks.
truncate -s 256M legs/one legs/two
new_disk one legs/one
new_disk two legs/two
# shellcheck disable=SC2154
shown 0 create disks "$one" "$two"
dmioctl wait
fits 0 examine "$one"
shown 0 destroy disks
shown 0 label repair "$one"
shown 0 label clear --yes "$one"

# The scheme of a machine is forgotten.
echo nbds://north.invalid > "$DMIO_ROOT/etc/dmio/machines"
exits 0 'taken for the new file ./north.invalid; the machine' create slip --size 1M north.invalid legs/slip.img
rm "$DMIO_ROOT/etc/dmio/machines"
dmioctl destroy --data --yes slip

# Machines.
shown 0 keygen other.psk
on host
for name in north south west east; do
  mkdir $name $name.etc
  cp key.psk $name.etc
  launch_named $name -U "$tmp/$name.sock" --tls=require "--tls-psk=$tmp/$name.etc/key.psk" "$leg_plugin" \
               dir=$name "key-file=$tmp/$name.etc/key.psk"
  await_named $name
done
fits 0 machine list
shown 0 machine add "$(at north)" "$(at south)" "$(at west)" "$(at east)"
shown 0 create a-volume-of-a-guest --size 16M "$(at north)" "$(at south)" "$(at west)"
shown 0 create second --size 16M --copies 2
fits 0 machine list
fits 0 list
fits 0 list "$(at north)"
fits 0 status
shown 0 machine check "$(at north)"
shown 0 machine away "$(at north)" --for 2h
fits 0 machine list
shown 0 machine back "$(at north)"
shown 0 machine drain "$(at west)"
shown 0 machine prune --yes
shown 0 machine remove "$(at west)"
shown 0 stop second
shown 0 grow second --size +4M
grep "^volume 20 MiB" screen
shown 0 heal
fits 0 start --all
shown 0 destroy second
shown 0 import "$(at north)"
shown 0 stop a-volume-of-a-guest
shown 0 attach --guest a-volume-of-a-guest
fits 0 list
shown 0 stop a-volume-of-a-guest
shown 0 key rotate
shown 0 key fetch
shown 0 key retire --yes
shown 0 destroy --data --yes second
stop_named north south west east
