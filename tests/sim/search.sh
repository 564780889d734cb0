#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

# What 'tests/run.sh search [MINUTES] [OPTION...]' runs, in the directory tests of a build: new
# histories from a fresh seed, on all processors, for ten minutes unless something else is said.
# The options are those of sim/test-histories.  Findings are stored in histories/open.

set -e -u -o pipefail

sim=./sim/test-histories
if [ ! -x "$sim" ]; then
  echo "there is no $sim here; run 'tests/run.sh search'" >&2
  exit 2
fi
minutes=10
if [[ ${1--} != -* ]]; then
  minutes=$1
  shift
fi
if ! [[ $minutes =~ ^[0-9]*\.?[0-9]+$ && $minutes =~ [1-9] ]]; then
  echo "'$minutes' is no number of minutes; usage: tests/run.sh search [MINUTES] [OPTION...]" >&2
  exit 2
fi
open=$(dirname "$0")/histories/open
mkdir -p "$open"
exec "$sim" --seed $(($(date +%s) % 100000000 * 1000)) --minutes "$minutes" --jobs "$(nproc)" \
  --store "$open" "$@"
