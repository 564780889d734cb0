#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Every rule that the C files of lib/ and plugin/ cite is defined in docs/design.md.
# A citation is a word of one capital letter and one or two digits, such as W1.
# A definition is a list item that begins with that word in bold.

set -e -u -o pipefail
export LC_ALL=C

top=$(cd "$(dirname "$0")/../.." && pwd)
label='[A-Z][0-9]{1,2}'

# undefined RULES: prints FILE:LINE:RULE for each citation of a rule that is not a line of RULES.
undefined ()
{
  (cd "$top" && grep -rnowE --include='*.[ch]' "$label" lib plugin) |
    awk -F: 'NR == FNR { defined[$0]; next } !($NF in defined)' <(echo "$1") -
}

rules=$(sed -nE "s/^- \*\*($label) .*/\1/p" "$top/docs/design.md")

found=$(undefined "$rules")
if [ -n "$found" ]; then
  printf 'cited, but not defined in docs/design.md:\n%s\n' "$found" >&2
  exit 1
fi

found=$(undefined "$(grep -vx W1 <<< "$rules")")
if [ -z "$found" ]; then
  echo "this test does not notice it when the definition of W1 is taken away" >&2
  exit 1
fi
