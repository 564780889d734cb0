#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A user who is not root has mirrors below the home directory, and needs no XDG variable.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
set -x

unset DMIO_ROOT XDG_CONFIG_HOME XDG_STATE_HOME XDG_RUNTIME_DIR
mkdir home runtime
export HOME=$tmp/home
if is_root; then
  requires setpriv util-linux
  # The build tree may be closed to others.
  mkdir -p copy/.libs
  cp "$DMIO_PLUGIN" copy/.libs
  cp "$DMIOCTL" copy
  DMIOCTL=$tmp/copy/dmioctl
  user=64734
  chown -R "$user" "$tmp"
  runner=(setpriv --reuid "$user" --regid "$user" --clear-groups)
  # After su the variable is still that of the user before.
  export XDG_RUNTIME_DIR=/
  runtime=$HOME/.local/state/dmio/run
else
  export XDG_RUNTIME_DIR=$tmp/runtime
  runtime=$XDG_RUNTIME_DIR/dmio
fi

random_file image 1048576
exits 0 'after a reboot' create mine --from image legs/a legs/b
grep -Fx "nbd+unix:///?socket=$runtime/mine.sock" said.text
[ -s home/.config/dmio/mine.conf ]
[ -s home/.local/state/dmio/mine.state ]
[ "$(stat -c %a "$runtime")" = 700 ]
dmioctl stop

export XDG_RUNTIME_DIR=$tmp/runtime
[ "$(dmioctl start)" = "nbd+unix:///?socket=$tmp/runtime/dmio/mine.sock" ]
serves mine image
dmioctl status --check
XDG_CONFIG_HOME=$tmp/elsewhere exits 0 "no mirror in $tmp/elsewhere/dmio" list
dmioctl destroy mine
[ -z "$(find home runtime ! -type d)" ]
