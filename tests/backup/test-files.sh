#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Backups to files: what is sent (B1), what is refused (B5), --exec, status, and import (B3).
# shellcheck disable=SC2016  # $1 is for --exec

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
set -x

random_file data $((4 * 1048576 + 512))
dmioctl create m --from data --size $((8 * 1048576 + 512)) legs/a legs/b
dmioctl wait

# Refusals leave all as it was, and nothing in the status.
cp data legs/other
refused 'not empty.*--overwrite' backup legs/other
refused 'part of this mirror' backup --overwrite legs/a
refused 'part of this mirror' backup --overwrite legs/b.dmlog
refused 'in use|locked' backup --overwrite legs/b.dmsum
refused 'too small' backup --overwrite legs/other,count=2048
refused 'cannot be made' backup legs/nowhere/image
TMPDIR=$tmp/nowhere refused TMPDIR backup legs/image
refused 'no backup of this mirror' backup forget legs/other
[ "$(status m '.backups | length')" -eq 0 ]

# Only what differs is sent, and holes stay holes.
sends 4160 image
cmp image legs/a
[ "$(stat -c %b image)" -lt 10000 ]
sends 0 image
change 'write -P 1 60k 8k' 'write -z -u 1M 1M'
sends 128 image
change 'write -P 1 60k 8k'
sends 0 image
cmp image legs/a
exits 0 'backup .*/image: whole, [0-9]+ s old' status
exits 0 '^dmio_backup_age_seconds\{.*target=".*/image"\} [0-9]+$' metrics
exits 0 backup-done events --since 0 --timeout 0
exits 0 'image: +whole' examine image

# Each target has its own changes.  An old image in the place of a newer one has more.
sends 3136 --overwrite legs/other
change 'write -P 2 5M 4k'
sends 64 image
cp -p legs/other image
cp legs/other.dmbackup image.dmbackup
sends 64 image
sends 64 legs/other
dmioctl backup forget legs/other
same image legs/other legs/a

odd=$'odd "name"\n\xff'
sends 3200 "$odd"
sends 0 "$odd"
exits 0 'target=".*odd \\"name' metrics
dmioctl backup forget "$odd"

# What is copied is verified.  A block that is lost keeps its last good content (B9).
rot ()
{
  dmioctl stop
  for leg; do
    touch -r "$leg" stamp
    scribble "$leg" 6291456
    touch -r stamp "$leg"
  done
  dmioctl start
}
echo read=first >> "$DMIO_ROOT/etc/dmio/m.conf"
change 'write -P 3 6M 4k'
rot legs/a
[ "$(status m '.backups | map(.whole) | @csv')" = true ]
sends 64 image
cmp image legs/b

# The checksums prove that the backup has a lost block right.  An older one needs --salvage.
change 'write -P 4 6148k 4k'
cp legs/a right
rot legs/a legs/b
sends 64 image
restores image right
change 'write -P 4 6M 4k'
rot legs/a legs/b
exits 2 '4096 bytes are damaged.*offset 6291456.*--salvage' backup image
restores image right --salvage
holds image 6291456 4096 3
exits 0 'damaged: 4096 bytes at offset 6291456' examine image
exits 0 'image: +whole' examine image
exits 0 'whole.*last attempt failed.*are damaged' status
exits 0 'backup-failed.*are damaged' events --since 0 --timeout 0
change 'write -P 5 6M 4k'

# After a crash, with and without checksums.
for integrity in on off; do
  dmioctl integrity $integrity
  crash_server
  dmioctl start
  sends 64 image
  cmp image legs/a
  change 'write -P 6 6M 4k'
done

# A scrub changes the volume without a write.
rot legs/b
sends 0 image
dmioctl scrub start --repair-from 1 --wait
sends 64 image
cmp image legs/b

# Changes by others are found by the stamp.  Without that it is rot, which is mended (B9).
touch image
sends 0 image
scribble image 3000000
exits 0 'not whole: it was changed' examine image
exits 1 'changed by somebody else.*--overwrite' backup image
grep -q scribble <(head -c 4M image)
[ "$(status m '.backups[0].whole')" = false ]
refused 'not whole' import image new
sends 64 --overwrite image
touch -r image stamp
scribble image 3000000
touch -r stamp image
refused_for_rot 'not whole' import image new
exits 2 'had rotted, and were written again' backup --full image
cmp image legs/b
sends 0 image
scribble image.dmbackup 4100
exits 1 'cannot be checked.*--overwrite' backup image
scribble image.dmbackup 30
exits 1 'no valid label' backup image
dmioctl backup --overwrite image
cmp image legs/a

truncate -s 48M legs/a legs/b
dmioctl grow
change 'write -P 7 40M 4k'
sends 64 image
cmp image legs/a

# --exec: what is written at the freeze is in the image, and what is written at the thaw is not.
cat > 'a hook' <<END
#!/bin/sh
qemu-io -f raw -c "write -P \${#1} 0 4k" '$(dmioctl uri m)'
END
chmod +x 'a hook'
sends 64 --exec './a hook' image
holds image 0 4096 6
change 'read -P 4 0 4k'
exits 1 'failed to freeze' backup --exec 'echo $1 >> calls; [ $1 = thaw ]' image
[ "$(xargs < calls)" = 'freeze thaw' ]
holds image 0 4096 6
exits 1 'freeze says so' backup --exec 'echo $1 says so >&2; [ $1 = thaw ]' image
exits 1 'whole, but.*failed to thaw' backup --exec '[ $1 = freeze ]' image
cmp image legs/a

# It thaws whatever happens to dmioctl or the server.  A child of the freeze waits for "go".
cat > waiting << 'END'
#!/bin/sh
[ $1 = freeze ] || exec touch thaw
[ ! -e deaf ] || trap '' TERM
sh -c 'echo $$ > freeze; until [ -e go -o ! -e freeze ]; do sleep 0.05; done'
END
chmod +x waiting
freeze ()
{
  rm -f freeze thaw go
  "${no_aslr[@]}" "$DMIOCTL" backup "$@" --exec ./waiting image &
  backup=$!
  wait_for test -s freeze
}
thaws ()
{
  wait_for test -e thaw || die "there is no thaw"
  ! grep -s '^State:.[^Z]' "/proc/$(< freeze)/status" || die "the freeze goes on after the thaw"
  wait_for has_ended "$backup"
  ! wait "$backup" || die "the backup has succeeded"
}
freeze
[ "$(status m '.backups[0].running')" = true ]
exits 1 'is running' backup image
# One that has waited for the end of another continues what that has made.
(sleep 0.3 && touch go) &
dmioctl backup image 2> said || grep -E 'is (running|locked)' said
wait "$backup"
freeze
kill -TERM "$backup"
thaws
touch deaf
freeze
kill -KILL "$backup"
thaws
freeze --timeout 1
signal_server STOP m
touch go
thaws
signal_server CONT m
freeze
dmioctl stop
touch go
thaws
dmioctl start

# An import that fails leaves a backup.  One that succeeds makes another mirror.
refused "'m'.* already" import image
ln -s nowhere/file "$DMIO_ROOT/var/lib/dmio/bad.messages"
exits 1 bad.messages import image bad
sends 0 image
dmioctl import image new
serves new legs/a
[ "$(status new .uuid)" != "$(status m .uuid)" ]
[ ! -e image.dmbackup ]
dmioctl -m new wait
dmioctl -m new scrub start --wait
exits 1 'in use|locked' -m m backup --overwrite image
exits 1 'backup of another mirror' -m new backup legs/other
dmioctl destroy new
exits 1 'log of mirror' backup image
dmioctl stop

# A backup in the first format.
tar -xf "$srcdir/compat/backup-1.tar.xz"
for stored in with-sidecar with-tail; do
  dmioctl import $stored $stored
  bounded qemu-io -f raw -c 'read -P 1 0 100k' -c 'read -P 0 100k 924k' "$(dmioctl uri $stored)"
  dmioctl stop $stored
done
