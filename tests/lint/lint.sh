#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# 'lint.sh BUILD', at the top of the source: runs the linters on each file that git would commit and
# tests/lint/exempt does not name.  BUILD is a configured build directory, for its config.h.

set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=lib/source.sh
. "$here/../lib/source.sh"
export LC_ALL=C

if [ $# -ne 1 ] || [ ! -e "$1/config.h" ]; then
  echo "lint.sh: name a configured build directory, or use 'tests/run.sh lint'" >&2
  exit 2
fi
build=$(realpath "$1")
exempt=tests/lint/exempt
status=0

# The newest release that both Debian 12 and 13 have: others lay out some code differently.
clang=19

finding ()
{
  echo "lint: $*"
  status=1
}

# What has been put on the list since it was made, as far as there is a history to tell.
added_to_list ()
{
  [ -e .git ] || return 0
  { git log --diff-filter=M --format= -p -- "$exempt"
    git diff --diff-filter=M HEAD -- "$exempt"
  } | sed -n 's/^+\([^+#]\)/\1/p'
}

check_list ()
{
  local file
  while read -r file; do
    [ -e "$file" ] || finding "$file is gone: take it off $exempt"
  done < <(grep -v '^#' "$exempt")
  while read -r file; do
    finding "$exempt only shrinks: take $file off it"
  done < <(added_to_list | grep -xFf "$exempt")
}

language_of ()
{
  case $1 in
    *.[ch]) echo c ;;
    *.sh | *.bash) echo shell ;;
    *.py) echo python ;;
    *) head -c 80 "$1" | sed -nE '1s/^#!.*\b(ba|da)?sh\b.*/shell/p; 1s/^#!.*python.*/python/p' ;;
  esac
}

# lint FILES N COMMAND...: runs it on N files at a time of the array FILES.
lint ()
{
  local -n files=$1
  [ ${#files[@]} -gt 0 ] || return 0
  printf '%s\0' "${files[@]}" | xargs -0 -P "$(nproc)" -n "$2" "${@:3}" 2>&1 |
    sed '/^\[[0-9/]*\] Processing file /d' || finding "$3 objects to the above"
}

# The analyser knows va_start only in the first file of a run, so such files are each given their own.
product=() variadic=() other_c=() wrappers=() shell=() python=()
mapfile -d '' linted < <(list_source | { grep -zvxFf "$exempt" || [ $? -eq 1 ]; })
for file in "${linted[@]}"; do
  case $(language_of "$file"):$file in
    c:lib/* | c:plugin/*)
      if grep -q 'va_list' "$file"; then variadic+=("$file"); else product+=("$file"); fi ;;
    c:*) if grep -qE '__(wrap|real)_|WRAP ' "$file"; then wrappers+=("$file"); else other_c+=("$file"); fi ;;
    shell:*) shell+=("$file") ;;
    python:*) python+=("$file") ;;
  esac
done
wait $! || finding "the files of the source cannot be listed"
c=("${product[@]}" "${variadic[@]}" "${other_c[@]}" "${wrappers[@]}")

# With -isystem, what is in the macros of these libraries is no finding.
read -r -a flags < <(pkg-config --cflags fuse3 glib-2.0 json-glib-1.0 libmicrohttpd \
                                blkid libnbd libudev liburing libxxhash nbdkit)
# Without carets, clang does not count the warnings that it has left out, in a line for each file.
flags=(-xc -std=gnu23 -fno-caret-diagnostics -Wreserved-identifier "${flags[@]/#-I/-isystem}" "-I$build"
       "-I$PWD/"{lib,plugin,tests/lib} '-DPLUGINDIR=""' '-DHISTORIES=""')
# The check that is left out wants memcpy_s and its kin.
analyser='--checks=clang-analyzer-*,-*.DeprecatedOrUnsafeBufferHandling'
# In the short run it follows fewer paths through each function, which takes a sixth of the time.
[ -z "${DMIO_SHORT:-}" ] ||
  flags+=(-Xclang -analyzer-config -Xclang max-nodes=8000 -include "$here/cleanups.h")

printf '%s\n' "${flags[@]}" >"$build/compile_flags.txt"
tidy=("clang-tidy-$clang" --quiet -p "$build")

# ShellCheck takes ten times as long if it reads what a script sources.  So the short run does that
# only for scripts that have findings without it, apart from those that then come in any case.
doubtful=("${shell[@]}")
if [ -n "${DMIO_SHORT:-}" ] && [ ${#shell[@]} -gt 0 ]; then
  found=$(shellcheck --format=gcc --exclude=SC1091,SC2034,SC2154,SC2164 "${shell[@]}") ||
    [ $? -eq 1 ] || finding "shellcheck cannot be run"
  # shellcheck disable=SC2034 # lint reads it by name
  mapfile -t doubtful < <(cut -s -d: -f1 <<<"$found" | sort -u)
fi

check_list
lint c 100 "clang-format-$clang" --dry-run -Werror
lint other_c 20 "${tidy[@]}"
# The compiler finds reserved identifiers in a fraction of the time, but has no list of exceptions.
lint wrappers 5 "${tidy[@]}" '--checks=-clang-diagnostic-reserved-*,bugprone-reserved-identifier'
lint product 20 "${tidy[@]}" "$analyser"
lint variadic 1 "${tidy[@]}" "$analyser"
lint doubtful 1 shellcheck --external-sources --source-path=SCRIPTDIR:tests
lint python 100 flake8
echo "lint: ${#c[@]} C files ($((${#product[@]} + ${#variadic[@]})) analysed), ${#shell[@]} shell," \
     "${#python[@]} Python"
exit $status
