# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash
#
# What test-packages.sh runs in its virtual machine, as a service that systemd starts with the mirror disk1.  As in
# init, lines for the host begin with "GUEST: ", and "GUEST: success" is the last.

exec > /dev/ttyS0 2>&1
set -e -u -x -o pipefail

finish ()
{
  status=$?
  set +e +x
  if [ $status -eq 0 ]; then
    echo "GUEST: success"
  else
    echo "GUEST: FAILED with status $status"
    systemctl status --no-pager -l 'dmio*'
    journalctl --no-pager -n 40
  fi
  sleep 1                       # let the serial line drain
  systemctl poweroff -f -f
}
trap finish EXIT

uri='nbd+unix:///?socket=/run/dmio/disk1.sock'
dmioctl=(timeout 60 dmioctl -s /run/dmio/disk1/control)

# wait_for COMMAND...: until it succeeds.
wait_for ()
{
  local -
  set +x
  for _ in $(seq 300); do
    ! "$@" 2> /dev/null || return 0
    sleep 0.1
  done
  return 1
}

server ()
{
  systemctl show -P MainPID dmio@disk1
}

# Booting has started them all.
systemctl is-active dmio@disk1.socket dmio@disk1.service dmio-monitor@disk1.service dmio-heal.timer
"${dmioctl[@]}" status --check
systemctl start dmio-heal.service
sed -i /init=/d /etc/dmio/disk1.conf        # that was for the first start
head -c 1M /dev/urandom > /run/data
timeout 60 nbdcopy --flush /run/data "$uri"
echo "GUEST: serving"

# Killed, it starts again, which is told, and clients can connect at any moment.
pid=$(server)
kill -KILL "$pid"
timeout 60 nbdcopy "$uri" /run/back
cmp -n 1048576 /run/data /run/back
[ "$(server)" -ne "$pid" ]
"${dmioctl[@]}" wait --timeout 60
wait_for grep -x server-gone /run/dmio/events
wait_for grep -x server-back /run/dmio/events
echo "GUEST: started again"

# What happens is told, and is in the journal.
"${dmioctl[@]}" fail 1
wait_for grep -x leg-failed-by-user /run/dmio/events
wait_for sh -c 'journalctl -o cat DMIO_EVENT=leg-failed-by-user | grep .'
"${dmioctl[@]}" add 1
"${dmioctl[@]}" wait --timeout 60

# It stops although a client stays connected.
nbdkit -f -U /run/other.sock nbd "$uri" shared=true &
wait_for nbdinfo --size 'nbd+unix:///?socket=/run/other.sock'
SECONDS=0
systemctl stop dmio@disk1.service
[ $SECONDS -ge 9 ]              # else there was no client
[ $SECONDS -lt 30 ]
[ "$(systemctl show -P Result dmio@disk1)" = success ]
[ "$(systemctl show -P ActiveState dmio@disk1)" = inactive ]
echo "GUEST: stopped"

# A start that is refused fails, and is not tried again.
echo init=clean >> /etc/dmio/disk1.conf
! systemctl start dmio@disk1.service || exit 1
sleep 3
systemctl is-failed dmio@disk1.service

# Who removes the package stops the mirror.
sed -i /init=/d /etc/dmio/disk1.conf
systemctl start dmio@disk1.service
systemctl is-active dmio@disk1.socket dmio@disk1.service
dpkg --remove nbdkit-plugin-dmio
! systemctl is-active dmio@disk1.socket || exit 1
! systemctl is-active dmio@disk1.service || exit 1
