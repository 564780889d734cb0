#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Calls in lib/ and plugin/ go down only, and never in a circle of modules; layers.py has all the
# rules.  A small made-up tree shows that each fault is found, however the objects were compiled.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
requires /usr/bin/python3 python3 # one on PATH may be a wrapper that is slow to start
requires nm binutils

export CC=${DMIO_CC:-cc}
read -r -a cc <<< "$CC ${DMIO_SANITIZER_CFLAGS:-}"

check ()
{
  bounded /usr/bin/python3 "$srcdir/plugin/layers.py" "$@"
}

# add FILE LINE: append the line to a file of the made-up tree, and compile that.
add ()
{
  mkdir -p "tree/${1%/*}"
  echo "$2" >> "tree/$1"
  [[ $1 == *.h ]] || "${cc[@]}" "${flags[@]}" -w -fPIC -Itree/lib -c "tree/$1" -o "tree/${1%.c}.o"
}

# a and a-more are one module, so they may call each other.  a-own has a header of its own.
make_tree ()
{
  rm -rf tree sound
  add lib/base/low.c 'int calls; void low (void) { calls++; }'
  add lib/base/nbd-file.c 'int only_the_name_of_the_file_has_nbd;'
  add lib/volume/a-own.h 'void own (void);'
  add lib/volume/a.h '#include "volume/a-own.h"'
  add lib/volume/a-private.h '#include "volume/a.h"'
  add lib/volume/a.c '#include "volume/a-private.h"'
  add lib/volume/a.c 'void more (void); void a (void) { more (); }'
  add lib/volume/a-more.c 'void a (void), own (void); void more (void) { a (); own (); }'
  add lib/volume/a-own.c 'void b (void); void own (void) { b (); }'
  add lib/volume/b.c 'void low (void); void b (void) { low (); }'
  add lib/dm-mirror/m.c 'const char *const names[] = { "constant, but relocated" };'
  check tree tree
  mv tree sound
}

# refused FILE LINE MESSAGE...: all this is said if FILE has that line as well.
refused ()
{
  local message
  rm -rf tree
  cp -r sound tree
  add "$1" "$2"
  ! check tree tree 2> said || die "$1 may have $2"
  for message in "${@:3}"; do
    grep -q -- "$message" said || die "this is said of $1: $(cat said)"
  done
}

check "$srcdir/.." "$builddir/.."

variants=(-O0)
[ -n "$DMIO_SHORT" ] || variants+=('-O2 -g -flto')
for options in "${variants[@]}"; do
  read -r -a flags <<< "$options"
  make_tree
  refused lib/volume/b.c 'void a (void); void back (void) { a (); }' 'a circle of calls' \
    'volume/a -> lib/volume/a-own: own$' 'a-own -> lib/volume/b: b$' 'b -> lib/volume/a: a$'
  refused lib/dm-mirror/m.c 'void b (void); void up (void) { b (); }' 'calls b of .* a layer above'
  refused lib/volume/b.c 'int next (void) { static int n; return n++; }' 'writable global data'
  refused lib/dm-mirror/m.c 'int count = 1;' 'count is writable'
  refused lib/volume/b.c 'void _exit (int); void end (void) { _exit (1); }' 'uses _exit'
  refused lib/dm-mirror/m.c 'int printf (const char *, ...); void p (int n) { printf ("%d", n); }' \
    'uses printf'
done

for call in dm_bdev_open open64 unlinkat rename; do
  refused lib/volume/b.c "void $call (void); void w (void) { $call (); }" "calls $call, and not the gate"
done
refused lib/base/low.c 'void nbdkit_debug (void); void d (void) { nbdkit_debug (); }' 'know nbdkit'
refused lib/base/low.c 'void nbd_mine (void) { }' 'of libnbd'
refused lib/base/low.h 'extern bool nbd_is_uri (const char *name);' 'of libnbd'
refused lib/base/low.h 'nbd_is_uri (const char *name)' 'of libnbd'
refused lib/base/low.h 'struct nbd_export {' 'of libnbd'
refused lib/base/low.h '#include "volume/a.h"' 'from a layer above'
refused lib/base/low.h '#include "base/none.h"' 'is not there'
refused lib/volume/a-own.h '#include "volume/a.h"' 'a circle of includes'
refused lib/volume/a.h '#include "volume/a-private.h"' 'a circle of includes'
refused lib/new/new.h '' 'not one of the layers'
refused lib/volume/new/new.h '' 'not one of the layers'
refused lib/dm-mirror/io/m.h '#include "volume/a.h"' 'from a layer above'
touch sound/lib/base/{1..28}.h
refused lib/base/29.h '' 'has 31 files'
