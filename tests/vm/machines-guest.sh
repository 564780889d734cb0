# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash
#
# More steps of reboots-guest.sh: a volume on three leg servers, of which dmio-leg.service is one.  The units south and
# west are copies of it, and stand for other machines: a boot does not start them.

addresses=(nbds://127.0.0.1 nbds://127.0.0.1:10810 nbds://127.0.0.1:10811)
vol='nbd+unix:///?socket=/run/dmio/vol.sock'
other='nbd+unix:///?socket=/run/other.sock'

# add_machine NAME PORT
add_machine ()
{
  sed "s,/run/dmio-leg,/run/$1,g; s,Directory=dmio-leg,Directory=$1," /usr/lib/systemd/system/dmio-leg.service > \
    "/etc/systemd/system/$1.service"
  printf '[Service]\nEnvironment=DIRECTORY=/var/lib/%s PORT=%s\n' "$1" "$2" >> "/etc/systemd/system/$1.service"
}

# has UNIT PROPERTY VALUE
has ()
{
  [ "$(systemctl show -P "$2" "$1")" = "$3" ]
}

# tries_more_than NUMBER: vol has been tried again so often.
tries_more_than ()
{
  [ "$(systemctl show -P NRestarts dmio@vol)" -gt "$1" ]
}

# write_volume URI, read_volume URI
write_volume ()
{
  head -c 1M /dev/urandom > /root/written
  sync /root/written
  timeout 120 nbdcopy --flush /root/written "$1"
}

read_volume ()
{
  timeout 300 nbdcopy --connections=1 "$1" /run/read
  cmp -n 1M /run/read /root/written
}

# serve_elsewhere [PARAMETER]: vol, as a host of another name.
serve_elsewhere ()
{
  rm -f /run/other.*
  unshare --uts sh -c 'hostname elsewhere; exec "$@"' - \
    nbdkit -f -U /run/other.sock -P /run/other.pid dmio config=/etc/dmio/vol.conf "$@" &
  other_pid=$!
  wait_for test -s /run/other.pid
}

take_back ()
{
  local status=0
  ctl start vol --takeover
  wait_for test ! -e "/proc/$other_pid"
  wait "$other_pid" || status=$?
  [ $status -eq 1 ]
  [ ! -e /run/dmio/vol@takeover ]
  [ -s /run/dmio/vol@journal ]
  read_volume "$vol"
  systemctl is-enabled dmio@vol.service
}

moves_between_hosts ()
{
  ctl stop vol
  has dmio@vol.service UnitFileState disabled
  has dmio@vol.socket UnitFileState disabled
  serve_elsewhere
  read_volume "$other"
  write_volume "$other"
  refused 'is using it' ctl start vol
  has dmio@vol.service UnitFileState disabled
  has dmio@vol.socket ActiveState inactive
  take_back

  # A host that was taken over tells of it, and no client brings it back.
  rm -f /var/mail/*
  serve_elsewhere takeover=yes
  write_volume "$other"
  wait_for has dmio@vol.socket ActiveState inactive
  refused 'Connection refused' timeout 60 nbdinfo "$vol"
  systemctl is-failed dmio@vol.service
  wait_for grep -r elsewhere /var/mail
  take_back
}

take_if_dead ()
{
  timeout 300 unshare --uts sh -c 'hostname elsewhere; exec "$@"' - \
    nbdkit -U - dmio config=/etc/dmio/vol.conf takeover=if-dead --run "nbdinfo --size \"\$uri\""
}

# Q12.  The restart gets no further than the end of the old server.
restart_is_no_stop ()
{
  local drop_in=/run/systemd/system/dmio@vol.service.d/held.conf

  ctl -m vol set dead-after=600
  mkdir -p "${drop_in%/*}"
  printf '[Unit]\nConditionPathExists=!/run/held\n' > $drop_in
  systemctl daemon-reload
  touch /run/held
  systemctl restart dmio@vol
  has dmio@vol MainPID 0
  refused dead-after take_if_dead
  rm /run/held
  systemctl start dmio@vol
  systemctl stop dmio@vol
  take_if_dead
  ctl start vol
  ctl -m vol set dead-after=30
}

outlives_leg_servers ()
{
  systemctl stop dmio-leg
  has dmio-leg Result success
  write_volume "$vol"
  systemctl start dmio-leg
  wait_for ctl status --check
  systemctl kill --kill-whom=main --signal=KILL dmio-leg
  wait_for has dmio-leg NRestarts 1
  write_volume "$vol"
  wait_for ctl status --check
}

outlives_an_upgrade ()
{
  local before
  before=$(systemctl show -p ActiveState,MainPID,UnitFileState dmio-leg dmio@vol dmio-attach@vol)
  timeout 300 dpkg --install /packages/{nbdkit-plugin-dmio,dmioctl}_*.deb
  [ "$(systemctl show -p ActiveState,MainPID,UnitFileState dmio-leg dmio@vol dmio-attach@vol)" = "$before" ]
}

step_machines ()
{
  rm -f /var/lib/man-db/auto-update     # that would take minutes
  has dmio-leg UnitFileState disabled
  has dmio-leg ActiveState inactive
  refused 'Assertion failed' systemctl start dmio-leg
  ctl keygen
  add_machine south 10810
  add_machine west 10811
  systemctl enable --now dmio-leg
  systemctl start south west
  refused TLS timeout 60 nbdcopy nbd://127.0.0.1 null:

  ctl create vol --size 16M "${addresses[@]}"
  sed -i 's/^timeout=.*/timeout=60/' /etc/dmio/vol.conf         # one emulated machine does the work of four
  write_volume "$vol"
  echo "GUEST: serving"

  restart_is_no_stop
  moves_between_hosts
  echo "GUEST: moved"
  outlives_leg_servers
  ctl attach vol
  mkfs.ext4 -q /dev/dmio/vol
  echo '/dev/dmio/vol /shared ext4 _netdev,nofail 0 2' > /etc/fstab
  outlives_an_upgrade
  echo "GUEST: upgraded"
  timeout 120 systemctl start shared.mount

  # This machine misses the last writes.
  sync
  systemctl stop dmio-leg
  cp /root/written /shared
  sync /shared/written /shared
  echo "GUEST: cut the power"
  sleep 600
  return 1
}

leaves_only_data ()
{
  timeout 300 dpkg --purge nbdkit-plugin-dmio dmioctl
  has dmio-leg ActiveState inactive
  has dmio@vol ActiveState inactive
  [ -s /var/lib/dmio-leg/vol/leg.img ]
  find /etc /var/lib /usr -xdev \( -path /etc/dmio -o -path /var/lib/dmio-leg \) -prune -o \
       -name '*dmio*' ! -name '*libdmio*' -print > /run/left
  ! grep . /run/left || return 1
  [ "$(echo /etc/dmio/*)" = "/etc/dmio/key.psk /etc/dmio/vol.conf /etc/dmio/vol.places" ]
}

step_machines_late ()
{
  local reader

  # The boot ends, and the units try more often than systemd would by itself.  A client waits.
  wait_for systemctl is-active multi-user.target
  systemctl is-active dmio-leg
  timeout 600 nbdinfo --size "$vol" &
  reader=$!
  refused 'goes on trying' ctl start vol
  wait_for tries_more_than 6
  kill -0 $reader
  ! mountpoint /shared || return 1
  echo "GUEST: waiting"

  systemctl start west
  wait $reader
  wait_for mountpoint /shared
  cmp /shared/written /root/written
  wait_for systemctl is-active dmio-monitor@vol
  systemctl start south
  wait_for ctl status --check
  umount /shared
  ctl detach vol
  cmp /var/lib/{dmio-leg,west}/vol/leg.img
  journalctl -b -o cat > /run/this
  ! grep -Ei 'ordering cycle|I/O error' /run/this || return 1
  leaves_only_data
}
