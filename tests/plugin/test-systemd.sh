#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The units in examples/systemd are right, as far as systemd can tell without running them, and what they
# start works with a socket that systemd has made.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd
requires systemd-analyze systemd
requires systemd-socket-activate systemd
set -x

units=$srcdir/../examples/systemd
mkdir units run run/x etc
for unit in dmio@.service dmio@.socket dmio-monitor@.service; do
  sed "s,^ExecStart=dmioctl ,ExecStart=$DMIOCTL ," "$units/$unit" > "units/${unit/@/@x}"
done

check_units ()
{
  SYSTEMD_UNIT_PATH=$tmp/units: bounded systemd-analyze verify --man=no units/* > verify.text 2>&1 ||
    return 1
  ! grep "$tmp/units" verify.text
}

check_units
security=$(bounded systemd-analyze security --offline=yes units/dmio@x.service |
             sed -n 's/.*exposure level for .*: \([0-9]\)\..*/\1/p')
[ "$security" -lt 3 ]
sed -i 's/^Type=exec/Typ=exec/' units/dmio@x.service
! check_units || die "systemd-analyze does not find a mistake"

# The command of the unit, with other directories, and with the plugin that is tested.
command=$(sed -n 's/^ExecStart=//p' "$units/dmio@.service" |
            sed "s,\\\$\\\$,\$,g; s,%i,x,g; s,/run/dmio,$tmp/run,g; s,/etc/dmio,$tmp/etc,g;
                 s,nbdkit -f -P \([^ ]*\) dmio,${nbdkit[*]} -f -P \1 $DMIO_PLUGIN,")
make_regions 4M 'a b.img' c.img
sed "s,^/srv/one/a.img,$tmp/a b.img,; s,^/srv/two/b.img,$tmp/c.img," "$units/example.conf" > etc/x.conf
echo 'init=clean' >> etc/x.conf
control=$tmp/run/x/control
uri="nbd+unix:///?socket=$tmp/run/x.sock"
eval "exec systemd-socket-activate --listen='$tmp/run/x.sock' -E PATH -E G_SLICE $command" \
  > server.log 2>&1 < /dev/null 9>&- &
server_pid=$!
servers+=("$server_pid")
wait_for [ -S run/x.sock ]
client "write 0 4194304 0x61" flush
dmioctl status | grep -x 'volume 4 MiB, 2 of 2 legs in sync'
dmioctl status | grep "$tmp/a b.img"
stop_server
same 'a b.img' c.img
