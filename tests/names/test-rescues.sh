#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# After a rescue, no advice deletes the current data, and the old volume is not served (Q13).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# make_stopped NAME: on a, b and c.
make_stopped ()
{
  dmioctl create "$1" --size 1M "$(at a)" "$(at b)" "$(at c)"
  ask "$1" "write 0 4096 1" flush
  dmioctl stop "$1"
}

# leg_of NAME MACHINE
leg_of ()
{
  echo "nbds+unix:///$1/leg?socket=$tmp/$2.sock"
}

# advised: what the check tells the user to destroy.
advised ()
{
  { dmioctl status --check || true; } | sed -n "s/.*destroy --data \([^']*\)'.*/\1/p"
}

for m in a b c d e f; do
  boot $m
done

# The last machine has another address.  Its leg is known by its label.
on one
make_stopped vm
kill_named a b c
mv c g
boot g
on two
exits 0 'it was in sync then' create copy --from "$(leg_of vm g)" legs/x.img legs/y.img
ask copy "read 0 4096 1"
dmioctl destroy --data --yes copy
kill_named g
mv g c

# The others return, and serve the volume before they see the note.  It could not start again.
boot a
boot b
on one
dmioctl start vm
boot c
wait_for has vm 3 3
exits 1 'vm --ignore-rescue' status --check
dmioctl stop vm

# The new volume is gone, or was never finished.
on two
dmioctl machine add "$(at c)" "$(at d)" "$(at e)" "$(at f)"
exits 2 'machines do not show' start --all --takeover-if-dead --import
[ -z "$(advised)" ]
sed -i '/^rescue-done=/d' c/vm/notes
exits 2 'has not finished' start --all --takeover-if-dead --import
[ -z "$(advised)" ]
on one
dmioctl start vm --ignore-rescue
dmioctl stop vm

# It is rescued under its own name.
kill_named a b
on two
dmioctl create vm --from "$(leg_of vm c)" "$(at d)" "$(at e)" "$(at f)"
ask vm "write 0 4096 2" flush
dmioctl machine check "$(at c)"
exits 1 'also called' destroy --data --yes vm
dmioctl destroy --data --yes "$(advised)"
[ ! -e c/vm ]
ask vm "read 0 4096 2"

# The new volume takes the place of the old one, whose other machines return.
dmioctl machine drain "$(at f)" --to "$(at c)"
dmioctl stop vm
boot a
boot b
on one
exits 1 'and then destroyed' start vm
exits 0 'set aside' start --all --takeover-if-dead --import
ask vm "read 0 4096 2"
dmioctl stop vm

# One machine is enough to show a destruction.  A leg in a file is named.
on three
make_stopped db
on four
dmioctl import "$(at a)" db
on three
dmioctl start db
dmioctl -m db add --create legs/db.img
dmioctl -m db wait --timeout 60
kill_named a
exits 0 'db.img stays' destroy --data --yes db
boot a
dmioctl machine prune --yes
kill_named b
on four
exits 1 'was destroyed' start db
stop_named a c d e f
