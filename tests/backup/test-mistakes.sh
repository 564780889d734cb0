#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Mistakes around backups: none loses a backup or another file, or lets a wrong image pass as whole.
# shellcheck disable=SC2016  # $1 is for --exec

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

taken_as_leg ()
{
  dmioctl create other --size 4M o1 o2
  make_regions 5M legs/tail
  for target in legs/kept legs/tail,sector=0; do
    dmioctl -m m backup $target
    refused 'backup of mirror.*--overwrite' -m other add $target
    refused 'backup of mirror' -m other add $target,count=8192
    refused 'backup of mirror' -m other replace 0 $target
    refused 'backup of mirror.*empty it first' -m other spare add $target
    refused 'backup of mirror' -m m add $target
    refused 'backup of mirror' create third $target
    dmioctl -m other add --overwrite $target
    dmioctl -m other wait
    dmioctl -m other remove $target
    exits 1 label examine $target
  done
  dmioctl destroy other
  dmioctl backup taken
  dmioctl create third --overwrite taken
  [ ! -e taken.dmbackup ]
  dmioctl destroy third
}

# is_noticed TARGET COMMAND: which edits it during a backup.
is_noticed ()
{
  exits 1 'changed by somebody else.*--overwrite' backup --exec "[ \$1 = thaw ] || $2" "$1"
  exits 0 'not whole: it was changed' examine "$1"
  [ "$(status m '.backups[-1].whole')" = false ]
  exits 1 'changed by somebody else' backup "$1"
  dmioctl backup --overwrite "$1"
  cmp -n 4M legs/a "${1%,*}"
}

edited_meanwhile ()
{
  local edit='echo junk | dd bs=1 seek=3000000 conv=notrunc status=none'
  is_noticed edited "$edit of=edited"
  is_noticed edited "$edit of=edited"
  change 'write -P 2 0 4k'
  # By one who has it open all the time.
  mkfifo junk
  bounded dd if=junk of=edited bs=1 seek=3000000 conv=notrunc status=none &
  { is_noticed edited '{ echo junk > junk; until grep -q junk edited; do sleep 0.01; done; }'; } 7> junk
  wait $!
  sends 0 --exec 'touch edited' edited
  exits 1 'deleted meanwhile' backup --exec 'rm -f edited.dmbackup' edited
  make_regions 5M part
  is_noticed part,sector=0 "$edit of=part"
}

restored_damaged ()
{
  dmioctl backup damaged
  scribble damaged 3000000
  refused_for_rot 'not whole.*--salvage' create new --from damaged legs/new
  exits 0 'not whole' create new --from damaged --salvage salvaged
  cmp damaged salvaged
  dmioctl destroy new
  scribble damaged.dmbackup 30
  refused 'label is damaged.*--salvage' create new --from damaged legs/new
  refused 'needs --from' create new --salvage --size 1M legs/new
}

files_beside ()
{
  ln -s x.dmscrub legs/dangling
  for name in b.dmscrub x.dmbackup x.dmnew x.dmlog; do
    refused 'another name' backup --overwrite legs/$name
  done
  refused 'link that leads nowhere' backup legs/dangling
  echo precious > legs/z.dmbackup
  refused 'no valid label.*--overwrite' backup legs/z
  ln -s z.dmbackup legs/y.dmbackup
  refused 'move it away' backup --overwrite legs/y
  dmioctl backup legs/q
  for name in q.dmnew.dmbackup q.dmnew; do
    echo precious > legs/$name
    refused 'move it away' backup --overwrite legs/q
  done
  rm legs/q.dmnew.dmbackup
  refused 'move it away' backup legs/q
  dmioctl import legs/q new
  dmioctl destroy new
  grep precious legs/q.dmnew
}

other_names ()
{
  refused 'this mirror itself' backup "$(dmioctl uri m)"
  make_regions 4M legs/spare
  ln -s legs/spare spare
  dmioctl spare add spare
  refused 'part of this mirror' backup legs/spare
  dmioctl spare remove spare
}

grown_on_machine ()
{
  boot vault
  dmioctl backup "$(at vault)"
  for size in 4100K 48M; do
    truncate -s $size legs/a legs/b
    dmioctl grow
    exits 1 'failed to freeze' backup --exec false "$(at vault)"
    exits 1 'is a machine.*m.dmbackup/leg' examine "$(at vault)"
    exits 0 'image: +whole' examine "$(sed -n 's/.*, as in //p' said.text)"
    sends 0 "$(at vault)"
    is_current vault/m.dmbackup/leg.img
  done
  sends 0 --full "$(at vault)"
  restores "$(at vault)" legs/a
  exits 1 'is a backup' import "$(at vault)" m
  stop_named vault
}

on here
dmioctl create m --size 4M legs/a legs/b
change 'write -P 1 0 4M'
for each in ${DMIO_CASES:-taken_as_leg edited_meanwhile restored_damaged files_beside other_names \
                          grown_on_machine}; do
  $each
done
dmioctl stop m
