#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# 'checks.sh NAME [ARGUMENT]', in the directory 'builds' of a tree: the tests of the source as a whole.
# Each works on its own copy.

set -euo pipefail
builds=$PWD

# The history tells whether the list of exempt files has grown.
lint ()
{
  if [ -n "${DMIO_GIT:-}" ]; then
    git clone --quiet --shared --no-checkout "$DMIO_GIT" history
    mv history/.git .
    git read-tree HEAD
  fi
  bash tests/lint/lint.sh "$builds/config"
}

# With a few tests, as the user nobody if this is root.
distcheck ()
{
  local as=(env HOME="$PWD")
  local tests=(unit/test-request unit/test-mirror plugin/test-dump-plugin.sh
               clients/test-qemu-img.sh plugin/test-install.sh)

  autoreconf -fi
  if [ "$(id -u)" -eq 0 ]; then
    chown -R nobody: .
    as+=(setpriv --reuid nobody --regid nogroup --clear-groups)
  fi
  "${as[@]}" ./configure
  "${as[@]}" timeout -k 60 3000 make -j"$(nproc)" distcheck TESTS="${tests[*]}"
}

quickstart ()
{
  timeout -k 60 3000 examples/quickstart.sh
}

# other_debian STAGE
other_debian ()
{
  local release=bookworm

  if grep -qx VERSION_CODENAME=bookworm /etc/os-release; then
    release=trixie
  fi
  timeout -k 60 7200 tests/other-release.sh "$release" "$1"
}

[ ! -e "$1" ] || chmod -R u+w "$1"
rm -rf "$1"
cp -r files "$1"
cd "$1"
"$@"
