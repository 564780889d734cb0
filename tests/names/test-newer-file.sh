#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A mirror of files goes on from an old copy of one.  No file is overwritten that alone has a write
# (L2, L8).  One that was only away returns by itself, however often the mirror has started since.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
set -x

# write_new FILE: the volume begins with new data, which that file gets, too.
write_new ()
{
  random_file "$1" $(( 1 << 20 ))
  bounded nbdcopy --flush "$1" "$(dmioctl uri m)"
}

begin ()
{
  rm -rf legs/* old
  mkdir legs/{a,b}
  dmioctl create m --size 8M legs/{a,b}/leg
  write_new data
  dmioctl wait --timeout "$patience"
  dmioctl restart m
}

go_on_from_copy ()
{
  dmioctl destroy m
  mv legs/b legs/away
  cp -a old/. legs/a
  dmioctl import legs/a/leg
}

# go_on_without_b: it has missed a write.
go_on_without_b ()
{
  dmioctl stop m
  mv legs/b legs/away
  dmioctl start m
  write_new data
  dmioctl stop m
}

is_left_out ()
{
  status m '.legs[1].reason' | grep -E 'split brain|may have writes that this mirror has not'
}

# b_is_kept [FILE]: b is left out with its newer data, while the volume has that of FILE.
b_is_kept ()
{
  wait_for is_left_out
  [ $# -eq 0 ] || serves m "$1"
  dmioctl destroy m
  cmp -n 1M data legs/b/leg
}

# fork: the copy was taken while b was away, which has then joined in the same epoch.
fork ()
{
  cp -a legs/a old
  mv legs/away legs/b
  dmioctl start m
  dmioctl wait --timeout "$patience"
  for _ in 1 2 3; do
    write_new data
    dmioctl restart m
  done
  go_on_from_copy
  write_new other
  dmioctl stop m
  mv legs/away legs/b
  dmioctl start m
  b_is_kept other
}

# The server crashes just after the first write that the copy lacks.
begin
cp -a legs/a old
write_new data
signal_server KILL m
wait_for eval '! dmioctl -m m status'
go_on_from_copy
mv legs/away legs/b
b_is_kept

# The newer file has got another inode since the copy.
begin
dmioctl stop m
cp -a legs/a old
mv legs/b legs/before
cp -a legs/before legs/b
dmioctl start m
dmioctl wait --timeout "$patience"
write_new data
go_on_from_copy
mv legs/away legs/b
b_is_kept

# Copies of all files are imported for a look.  That does not make them newer than a leg which was added since.
begin
dmioctl stop m
cp -a legs old
dmioctl start m
mkdir legs/c
dmioctl add --create legs/c/leg
dmioctl wait --timeout "$patience"
write_new data
dmioctl destroy m
mv legs/c away
cp -a old/. legs
dmioctl import legs/a/leg
dmioctl destroy m
mv away legs/c
dmioctl import legs/c/leg
serves m data
dmioctl destroy m

# Limit 8: a mirror that is made from such a copy leaves the newer files alone.
begin
dmioctl stop m
cp -a legs old
dmioctl start m
write_new data
dmioctl destroy m
mv legs away
mkdir -p legs/{a,b}
dmioctl create m --from old/a/leg legs/{a,b}/leg
dmioctl wait --timeout "$patience"
write_new other
dmioctl stop m
rm -r legs/b
mv away/b legs/b
dmioctl start m
serves m other
dmioctl destroy m
cmp -n 1M data legs/b/leg

begin
go_on_without_b
fork

# The history of a log has 64 epochs.
begin
go_on_without_b
for _ in {1..70}; do
  dmioctl start m
  write_new data
  dmioctl stop m
done
fork
