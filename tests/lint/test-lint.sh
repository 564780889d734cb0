#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A new file with a finding of any one tool fails the lint step, an old file does not, and no file
# can be added to the old ones.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
requires git git
requires clang-format-19 clang-format-19
requires clang-tidy-19 clang-tidy-19
requires shellcheck shellcheck
requires flake8 flake8
set -x

lint ()
{
  bounded bash "$srcdir/lint/lint.sh" "$builddir/.." > ../lint.log 2>&1
}

commit ()
{
  git add -A
  git -c user.name=test -c user.email=test@example.org commit -q -m step
}

# objects PATTERN: the step fails, with that finding and no other.
objects ()
{
  ! lint || die "no finding instead of $1"
  grep -E -- "$1" ../lint.log
  [ "$(grep -c '^lint: ' ../lint.log)" -eq 2 ]
}

# refused FILE PATTERN LINE...: as a new file.
refused ()
{
  printf '%s\n' "${@:3}" > "$1"
  objects "$2"
  rm "$1"
}

export GIT_CONFIG_GLOBAL=/dev/null
mkdir -p project/{lib,plugin,tests/lint}
cd project
git init -q
cp "$srcdir"/../{.clang-format,.clang-tidy,.flake8} .
echo 'int   old(){return 1==1;}' > lib/old.c
printf '%s\n' '# Old files.' lib/old.c > tests/lint/exempt
commit

null=('int' 'f (void)' '{' '  int *p = 0;' '  return *p;' '}')
printf '%s\n' "${null[@]}" > tests/not-analysed.c
lint
rm tests/not-analysed.c

refused lib/new.c clang-analyzer-core.NullDereference "${null[@]}"
refused plugin/new.c clang-analyzer-core.NullDereference "${null[@]}"
refused tests/new.c clang-format-violations 'int   spaces;'
refused tests/new.c misc-redundant-expression 'int' 'f (int a)' '{' '  return a == a;' '}'
refused lib/new.h bugprone-macro-parentheses '#define TWICE(x) x * 2'
refused lib/new.c reserved-identifier 'int __ours;'
refused lib/new.h reserved-macro-identifier '#define _OURS'
refused tests/new.c __ours 'int __wrap_read, __ours;'
refused tests/new.sh SC2086 '#!/bin/sh' "rm \$1"
refused tests/new SC2086 '#!/usr/bin/env bash' "rm \$1"
refused tests/new.py F401 'import os'

cp lib/old.c lib/new.c
echo lib/new.c >> tests/lint/exempt
objects 'only shrinks: take lib/new.c off'
commit
objects 'only shrinks: take lib/new.c off'
rm lib/new.c lib/old.c
sed -i /new/d tests/lint/exempt
objects 'lib/old.c is gone'
