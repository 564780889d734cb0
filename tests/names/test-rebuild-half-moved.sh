#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Both machines of a replace have died while its vote moved (Q4).  One other machine is enough to make
# the volume whole, and no second is spent.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# half_replaced NAME MEMBER: a stopped volume on n, s and MEMBER, which is on w.  The leg and the vote
# of n are moving to e.
half_replaced ()
{
  dmioctl create "$1" --size 4M "$(at n)" "$(at s)" "$2"
  bounded nbdcopy --flush data "$(dmioctl uri "$1")"
  dmioctl -m "$1" pause
  dmioctl -m "$1" replace "$(at n)" "$(at e)"
  dmioctl -m "$1" add "$(at e),witness"
  dmioctl stop "$1"
  mark_move "$1" n e s w
}

# rebuilds NAME LEGS
rebuilds ()
{
  dmioctl start "$1"
  dmioctl -m "$1" resume
  dmioctl -m "$1" set rebuild-after=1s
  wait_for has "$1" "$2" 3
  serves "$1" data
  dmioctl stop "$1"
}

for m in n s w e f g; do
  boot $m
done
random_file data 4M
on one
half_replaced first "$(at w)"
half_replaced second "$(at w),witness"
kill_named n e

dmioctl machine add "$(at f)"
rebuilds first 3

# The witness that the user has chosen gets no data.
dmioctl machine add "$(at g)"
rebuilds second 2
[ ! -e w/second/leg.img ]
[ "$(find f g -name second | wc -l)" = 1 ]
stop_named s w f g
