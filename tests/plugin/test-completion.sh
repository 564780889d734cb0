#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# bash completes the commands of dmioctl, their options, the legs and the copies of the log.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
set -x

# As a user has it in the PATH, and not the function of these tests, which names a server.
unset -f dmioctl
printf '#!/bin/sh\nexec timeout 60 %s "$@"\n' "$(printf '%q ' "${with_nbdkit[@]}" "${no_aslr[@]}" "$DMIOCTL")" > dmioctl
chmod +x dmioctl
PATH=$tmp:$PATH
# shellcheck source=../plugin/completions/dmioctl
. "$srcdir/../plugin/completions/dmioctl"

# offers "WORD..." WORD...: after these words of a command line, of which the last is being typed.
offers ()
{
  local function offered
  local -a COMPREPLY
  function=$(complete -p dmioctl | sed 's/.*-F \([^ ]*\).*/\1/')
  mapfile -t COMP_WORDS < <(xargs -n 1 <<< "$1")
  [[ $1 != *' ' ]] || COMP_WORDS+=('')
  COMP_CWORD=$(( ${#COMP_WORDS[@]} - 1 ))
  "$function"
  offered=$(printf '%s\n' "${COMPREPLY[@]}" | sort -u)
  [ "$offered" = "$(printf '%s\n' "${@:2}" | sort -u)" ]
}

offers 'dmioctl ' add attach backup create destroy detach events examine fail grow heal help import integrity key keygen label libvirt-hook \
       list log machine metrics move pause rate remove rename replace restart resume scrub set snapshot spare start status stop upgrade uri wait
offers 'dmioctl re' remove rename replace restart resume
offers 'dmioctl help r' rate remove rename replace restart resume
offers 'dmioctl log ' add list move remove
offers 'dmioctl log m' move
offers 'dmioctl scrub s' start status stop
offers 'dmioctl scrub start --r' --rate --repair --repair-from
offers 'dmioctl replace --' --cancel --create --help --json --mirror --overwrite --size --socket
offers 'dmioctl log add --j' --json
offers 'dmioctl wait --t' --timeout
offers 'dmioctl -s ' ''
offers 'dmioctl wait --timeout ' ''
offers 'dmioctl fail ' ''       # which server?

make_regions 1M a.img 'b b.img' c.img
start_mirror a.img 'b b.img' c.img,name=third init=clean
offers "dmioctl -s $control fail " a.img 'b\ b.img' c.img third
offers "dmioctl --socket = $control --json fail t" third
offers "dmioctl -s $control replace a.img " ''
offers "dmioctl -s $control log remove $tmp/a" "$tmp/a.img.dmlog"
offers "dmioctl -s $control log move x " ''
stop_server

# Mirrors, snapshots and machines.  bash splits a word at @ and at a colon.
dmioctl create data --size 1M d.img e.img
at_exit 'dmioctl stop data'
dmioctl snapshot create before
echo nbds://north.invalid > "$DMIO_ROOT/etc/dmio/machines"
COMP_WORDBREAKS=' =:@'
offers 'dmioctl stop d' data
offers 'dmioctl snapshot delete ' before data@
offers 'dmioctl snapshot rollback data @ b' @before
offers 'dmioctl attach data @ ' @before
offers 'dmioctl machine drain n' nbds://north.invalid
offers 'dmioctl machine check x nbds : //n' //north.invalid
offers 'dmioctl machine drain x --to ' nbds://north.invalid
