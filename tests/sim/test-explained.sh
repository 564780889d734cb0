#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# No release is made while the cause of an open history is unknown.

set -e -u -o pipefail

cd "$(dirname "$0")/histories/open"
if grep -rl '^cause: unknown' .; then
  echo "These histories in $PWD are not explained; see tests/sim/README.md."
  exit 1
fi
