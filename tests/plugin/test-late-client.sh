#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A client that connects just before SIGTERM does not crash a server, though nbdkit has not counted its thread yet,
# and begins to clean up.  strace delays the start of that thread, and nbdkit's first step after it has counted.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
requires strace strace
export ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 # that check does not work under strace
set -x

cat > late.py <<'PYTHON'
import nbd, sys, time
h = nbd.NBD()
h.set_opt_mode(True)
h.connect_unix(sys.argv[1])
time.sleep(4)
h.opt_list(lambda name, description: print("export", name))
h.opt_abort()
print("listed")
PYTHON

# end_with_late_client ARGUMENT...: of nbdkit.
end_with_late_client ()
{
  local tracer client
  launch_named server -U "$tmp/server.sock" "$@"
  await_named server
  rm -f tracer.text calls
  strace -f -o calls -e trace=clone,clone3,set_robust_list,close -e inject=set_robust_list:delay_enter=2s \
    -e inject=close:delay_enter=3s:when=1 -p "${named_pid[server]}" 2> tracer.text &
  tracer=$!
  wait_for grep -s attached tracer.text
  bounded "$python" late.py "$tmp/server.sock" > answer &
  client=$!
  wait_for grep -s clone calls
  stop_servers "${named_pid[server]}"
  wait "$client"
  grep listed answer
  wait "$tracer"
}

make_regions 4M a.img b.img
end_with_late_client "$DMIO_PLUGIN" log=none a.img b.img

mkdir replicas
end_with_late_client "$leg_plugin" dir=replicas
