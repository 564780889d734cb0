# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154  # the variables of functions.sh and leg-servers.sh
#
# Machines without a network: machine M has the leg servers M and Mlog.  Sourced after
# leg-servers.sh.

# new_disk MACHINE...: nothing is left of what it had.
new_disk ()
{
  local m
  for m; do
    rm -f "$m".img* "$m"log.img*
    make_regions 8M "$m.img"
    make_regions 4M "${m}log.img"
  done
}

# serve_at NAME FILE: the file of another name, at the address of this one.
serve_at ()
{
  launch_named "$1" -U "$tmp/$1.sock" "$leg_plugin" "$2"
  await_named "$1" || die "the leg server $1 did not start"
}

boot ()
{
  local m
  for m; do
    start_leg "$m"
    start_leg "${m}log"
  done
}

power_off ()
{
  local m
  for m; do
    kill_named "$m" "${m}log"
  done
}

# line_of MACHINE...: sets line to the parameters of a mirror on them.
line_of ()
{
  local m
  line=(log-quorum=majority timeout=5)
  for m; do
    line+=("$(uri_of "$m")" "log=$(uri_of "${m}log")")
  done
}

# new_cluster MACHINE...: a mirror on them is served.  It has 0x11 in one block.
new_cluster ()
{
  new_disk "$@"
  boot "$@"
  line_of "$@"
  start_mirror "${line[@]}" init=clean
  client "write $block 4096 0x11" flush
}
block=$((1237 * 4096))

# claim TERM NAME...: what a start on the host $claimant does to these leg servers.
claim ()
{
  local name label
  for name in "${@:2}"; do
    label=$(bounded nbdinfo "$(uri_of "$name" @replica)" | grep -o 'replica=[^ ]*')
    bounded nbdinfo --size "$(uri_of "$name" "@$label@$1.0-${claimant:-rival}.1")"
  done
}

has_term ()
{
  [ "$(status .term)" = "$1" ]
}

# Data in all other blocks: then no sample hits that one.
fill ()
{
  client "write 0 $block 0x77" "write $((block + 4096)) $((8 * 1024 * 1024 - block - 4096)) 0x77" flush
}

# has VALUE FILE...: in that block.
has ()
{
  local file
  for file in "${@:2}"; do
    holds "$file" $block 4096 "$1" || return 1
  done
}

# serves VALUE: there, whichever leg is read.
serves ()
{
  local each=()
  for _ in {1..8}; do
    each+=("read $block 4096 $1")
  done
  client "${each[@]}"
}
