#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

# Builds the libFuzzer targets fuzz-NAME.c with ASan and UBSan, outside the checkout, and runs them
# one after another.  fuzz.h says what a target consists of.

set -euo pipefail
cd "$(dirname "$0")/../.."
checkout=$PWD
. examples/packages.sh
. tests/lib/source.sh

usage ()
{
  cat <<END
usage: tests/fuzz/fuzz.sh [SECONDS] [NAME...]

Runs each named target, or all, for SECONDS (default 600; 0 only builds them).  Fails if one finds
something, and then says where the input is kept.  With DMIO_FUZZ_DIR=DIRECTORY the build and the
corpus stay there, and the next run goes on from them.

The targets: ${all[*]}
END
}

all=(tests/fuzz/fuzz-*.c)
all=("${all[@]#tests/fuzz/fuzz-}")
all=("${all[@]%.c}")

seconds=600
case ${1-} in
  -h | --help) usage; exit ;;
  '' | *[!0-9]*) ;;
  *) seconds=$((10#$1)); shift ;;
esac
[ $# -gt 0 ] || set -- "${all[@]}"
for name; do
  if [ ! -e "tests/fuzz/fuzz-$name.c" ]; then
    echo "fuzz.sh: there is no target '$name'" >&2
    usage >&2
    exit 2
  fi
done
install_packages "${packages_build[@]}" "${packages_fuzz[@]}"

work=$(realpath -m "${DMIO_FUZZ_DIR:-$(mktemp -d)}")
mkdir -p "$work"
found=()
trap '[ -n "${DMIO_FUZZ_DIR-}" ] || [ ${#found[@]} -gt 0 ] || rm -rf "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# quietly COMMAND...: its output is shown only if it fails.
quietly ()
{
  "$@" >"$work/build.log" 2>&1 || { tail -n 60 "$work/build.log"; exit 1; }
}

# fuzz NAME: false on a finding.
fuzz ()
{
  local name=$1 dictionary=$checkout/tests/fuzz/fuzz-$1.dict status=0
  local options=(-max_total_time="$seconds" -rss_limit_mb=512 -malloc_limit_mb=256 -timeout=60
                 -print_final_stats=1 -artifact_prefix="$work/$name-")

  mkdir -p "corpus/$name"
  "./seeds-$name" "corpus/$name" || return
  [ ! -e "$dictionary" ] || options+=(-dict="$dictionary")
  "./fuzz-$name" "${options[@]}" "corpus/$name" >"$name.log" 2>&1 || status=$?
  if [ $status -eq 0 ]; then
    grep -a '^#[0-9]*.DONE' "$name.log"
  else
    grep -av '^#[0-9]*.[A-Za-z]* *cov:' "$name.log" | tail -n 60 | cut -c 1-300
  fi
  return $status
}

echo "== build"
if [ ! -e "$work/configured/config.h" ]; then
  mkdir -p "$work/configured"
  copy_source "$work/configured"
  quietly env -C "$work/configured" sh -c 'autoreconf -fi && ./configure CC=clang-19'
fi
cd "$work"
quietly make -j"$(nproc)" -f "$checkout/tests/fuzz/fuzz.mk" top="$checkout" "${@/#/fuzz-}" \
  "${@/#/seeds-}"
[ "$seconds" -gt 0 ] || exit 0

# By default ASan holds back 256 MiB of freed memory, which would count against the limit.
export ASAN_OPTIONS=quarantine_size_mb=32${ASAN_OPTIONS:+:$ASAN_OPTIONS}
export UBSAN_OPTIONS=print_stacktrace=1 G_SLICE=always-malloc
for name; do
  echo "== $name, for $seconds s"
  fuzz "$name" || found+=("$name")
done

for name in "${found[@]}"; do
  echo "FAIL: $name: see $work/$name.log; to repeat it: $work/fuzz-$name $work/$name-*"
done
echo "$(($# - ${#found[@]})) passed, ${#found[@]} failed"
[ ${#found[@]} -eq 0 ]
