# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash

# list_source: what git would commit of the current directory, each name ended by a NUL;
# all there is if that is no checkout.
list_source ()
{
  local list=(git ls-files -z --cached --others --exclude-standard)
  [ -e .git ] || list=(find . -type f -printf '%P\0')
  # shellcheck disable=SC2016
  "${list[@]}" |
    xargs -0 sh -c 'for f; do [ ! -e "$f" ] || printf "%s\0" "$f"; done' sh
}

# copy_source DIRECTORY: these files into it.
copy_source ()
{
  list_source | xargs -0 cp --parents -t "$1"
}
