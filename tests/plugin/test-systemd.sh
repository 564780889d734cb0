#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The units in examples/systemd are right, as far as systemd can tell without running them, and a boot has
# no ordering cycle.  What they start works with a socket that systemd has made, and somebody hears of warnings.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd
requires systemd-analyze systemd
requires systemd-socket-activate systemd
set -x

units=$srcdir/../examples/systemd
mkdir -p units run/dmio/x etc/dmio var/lib/dmio bin
for unit in "$units"/dmio*@.* "$units/dmio-leg.service" "$units"/dmio-heal.*; do
  sed "s,^\(Exec[A-Za-z]*=-\?\)dmioctl ,\1$DMIOCTL ,; s,/usr/libexec/dmio,$units," "$unit" > "units/${unit##*/}"
done
export DMIO_ROOT=$tmp

verify ()
{
  SYSTEMD_UNIT_PATH=$tmp/units:$tmp/generated: bounded systemd-analyze verify --man=no "$@" > verify.text 2>&1 &&
    ! grep -E "$tmp/|ordering cycle" verify.text
}

check_units ()
{
  verify dmio{,-attach,-monitor,-scrub}@x.service dmio@x.socket dmio-scrub@x.timer dmio-failed@dmio@x.service.service \
         dmio-leg.service dmio-{backup,snapshot}@x.{service,timer} dmio-heal.{service,timer}
}

check_units
cp units/dmio@{,x}.service
security=$(bounded systemd-analyze security --offline=yes units/dmio@x.service |
             sed -n 's/.*exposure level for .*: \([0-9]\)\..*/\1/p')
[ "$security" -lt 3 ]
sed -i 's/^Type=exec/Typ=exec/' units/dmio@x.service
! check_units || die "systemd-analyze does not find a mistake"
rm units/dmio@x.service

#-----------------------------------------------------------------------
# The boot

name=my-disk
drop_in=generated/dmio@$name.service.d/10-dmio.conf
printf '[Unit]\nWants=multi-user.target local-fs.target remote-fs.target dmio-leg.service dmio@%s.service\n' $name > \
  units/boot.target

# generate LEG OPTIONS: a mirror with that leg and one in /srv/one, and a line of fstab unless OPTIONS is empty.
generate ()
{
  printf '# /srv/comment/a.img\r\nregion = "/srv/one/a.img"\r\n' > etc/dmio/$name.conf
  echo "${parameter:-}" >> etc/dmio/$name.conf
  echo "$1" > var/lib/dmio/$name.state
  echo '/dev/sdx /srv/one ext4 defaults' > etc/fstab
  [ -z "$2" ] || echo "/dev/dmio/$name /srv/my\\040data ext4 $2" >> etc/fstab
  printf %b "${more_lines:-}" >> etc/fstab
  rm -rf generated
  mkdir generated
  SYSTEMD_FSTAB=$tmp/etc/fstab SYSTEMD_PROC_CMDLINE='' SYSTEMD_LOG_TARGET=console \
    /lib/systemd/system-generators/systemd-fstab-generator "$tmp"/generated{,,}
  "$units/dmio-generator" generated
  grep -x After=srv-one.mount $drop_in
  ! grep comment $drop_in || die "a comment is taken for a leg"
}

starts ()
{
  generate "$2" "$3"
  verify boot.target
  case $1 in
    early) grep -x DefaultDependencies=no $drop_in; grep -x Before=umount.target $drop_in ;;
    late) grep -x After=network-online.target $drop_in ;;
  esac
}

starts late /srv/two/b.img defaults
mkdir -p etc/systemd/system/dmio@$name.service.wants
ln -s "$tmp/units/dmio-attach@.service" etc/systemd/system/dmio@$name.service.wants/dmio-attach@$name.service
starts early /srv/two/b.img defaults
grep -x After=srv-two.mount $drop_in
grep -x "After=dmio-attach@$name.service" 'generated/srv-my\x20data.mount.d/10-dmio.conf'
rm $drop_in
! verify boot.target || die "systemd-analyze does not find a cycle"
starts early '/srv/my data/b.img' nofail
starts early nbd://north/leg defaults
starts late nbd://north/leg nofail
starts late /dev/mapper/b _netdev
grep -x After=blockdev@dev-mapper-b.target $drop_in
parameter=retry=yes starts early nbds://north/leg defaults
parameter=retry=yes starts late nbds://north/leg _netdev
grep -x 'After=.* dmio-leg.service' $drop_in
grep -x TimeoutStartSec=infinity generated/dmio-attach@$name.service.d/10-dmio.conf
grep -x JobRunningTimeoutSec=infinity generated/dev-dmio-*.device.d/10-dmio.conf

# Legs behind a link, and with a comma.
mkdir -p mnt/three
ln -s mnt/three link
parameter="$tmp/link/c.img,name=c" starts early /srv/two,,old/b.img,sector=8 defaults
grep -Fx "After=$(systemd-escape --path --suffix=mount "$tmp/mnt/three")" $drop_in
grep -Fx 'After=srv-two\x2cold.mount' $drop_in

# A device that is named otherwise may be the mirror's, unless the mirror needs it (D2).
more_lines='UUID=1 /data ext4 defaults\nUUID=2 /srv/two ext4 defaults\nUUID=3 /var ext4 defaults\n'
more_lines+='/dev/mapper/vg-home /home ext4 defaults\n'
more_lines+='UUID=4 /there ext4 defaults\nnas:/pub /mnt/nas nfs x-systemd.after=network-online.target\n'
more_lines+='UUID=5 /swap ext4 defaults\n/swap/file none swap defaults\n'
mkdir -p dev/disk/by-uuid
touch dev/disk/by-uuid/4
starts early /srv/two/b.img ''
grep -x "After= *dmio-attach@$name.service" generated/{data,home}.mount.d/10-dmio.conf
grep -x JobRunningTimeoutSec=10min generated/dev-disk-by*-1.device.d/10-dmio.conf
for mount in srv-two var there swap; do
  [ ! -e generated/$mount.mount.d ]
done
starts early /srv/two/b.img nofail
[ ! -e generated/home.mount.d ]
more_lines='UUID=1 /data ext4 defaults\n/data/two /srv/two none bind\n' starts early /srv/two/b.img ''

# Legs that come late.
starts late nbd://north/leg noauto
starts late /mnt/nas/b.img ''
grep -x After=mnt-nas.mount $drop_in
starts early /mnt/nas/b.img defaults
more_lines+='UUID=6 /mnt/san ext4 _netdev\n' starts late /mnt/san/b.img nofail

starts early nbd://north/leg ''
rm var/lib/dmio/$name.state
printf 'volume=1\nregion=nbd://north/former\n' > etc/dmio/$name.conf
echo 'top UUID=7 none luks' > etc/crypttab
printf 'region /dev/disk/by-id/dm-name-a\nregion /dev/vg/b\nlog /\n' > etc/dmio/$name.places
rm -r generated
"$units/dmio-generator" generated
grep -x DefaultDependencies=no $drop_in
grep ' - /dev/disk/by-id/dm-name-a /dev/vg/b$' $drop_in
grep -x JobRunningTimeoutSec=10min generated/dev-disk-by*-1.device.d/10-dmio.conf
grep -x JobRunningTimeoutSec=5min generated/dev-disk-by*-7.device.d/10-dmio.conf
[ ! -e generated/home.mount.d ]
verify dmio@$name.service
printf '#!/bin/sh\n[ ! -e asked ] || touch late-leg; touch asked; echo starting\n' > bin/systemctl
chmod +x bin/systemctl
PATH=$tmp/bin:$PATH bounded sh -c "$(sed -n '/^ExecStartPre/,/ - /{ s/^ExecStartPre=-+//; s/\$\$/$/g; s,/dev/vg/b,late-leg,; p; }' $drop_in)"
[ -e late-leg ]
rm bin/systemctl

# Those that only NAME.places has, and another mirror.
printf '/srv/two/b.img\n/dev/dmio/low\n' > etc/dmio/$name.places
starts late '' _netdev
grep -x After=srv-two.mount $drop_in
grep 'After=.* dmio-attach@low.service' $drop_in

#-----------------------------------------------------------------------
# The command of the unit, with other directories, and with the plugin that is tested

command=$(sed -n 's/^ExecStart=//p' "$units/dmio@.service" |
            sed "s,\\\$\\\$,\$,g; s,%i,x,g; s,/run/dmio,$tmp&,g; s,/etc/dmio,$tmp&,g;
                 s,nbdkit -f -P \([^ ]*\) dmio,${nbdkit[*]} -f -P \1 $DMIO_PLUGIN,")
control=$tmp/run/dmio/x/control
uri="nbd+unix:///?socket=$tmp/run/dmio/x.sock"

serve ()
{
  rm -f run/dmio/x.sock
  eval "exec systemd-socket-activate --listen='$tmp/run/dmio/x.sock' -E PATH -E G_SLICE $command" \
    > server.log 2>&1 < /dev/null 9>&- &
  server_pid=$!
  servers+=("$server_pid")
  wait_for [ -S run/dmio/x.sock ]
}

make_regions 4M 'a b.img' c.img
sed "s,^/srv/one/a.img,$tmp/a b.img,; s,^/srv/two/b.img,$tmp/c.img," "$units/example.conf" > etc/dmio/x.conf
printf '  init = clean  # once\r\n' >> etc/dmio/x.conf
serve
client "write 0 4194304 0x61" flush
dmioctl status | grep -x 'volume 4 MiB, 2 of 2 legs in sync'
dmioctl status | grep "$tmp/a b.img"
stop_server
same 'a b.img' c.img

# A file can have options of nbdkit.
sed -i '/init =/d; /c\.img/d' etc/dmio/x.conf
printf '%s\n' degraded=yes --filter=log "logfile=$tmp/requests" >> etc/dmio/x.conf
mv c.img c.away
serve
client flush
grep Flush requests

#-----------------------------------------------------------------------
# Who is told

printf '#!/bin/sh\n{ echo "sendmail $*"; cat; } >> %q/mail\n' "$tmp" > bin/sendmail
printf '#!/bin/sh\n[ "$*" = --sync ] || cat %q/journal\n' "$tmp" > bin/journalctl
chmod +x bin/*
PATH=$tmp/bin:$PATH

# The start was degraded.
DMIO_MIRROR=x dmioctl events --since 0 --timeout 0 --exec "$units/dmio-notify"
grep -x 'sendmail -i root' mail
grep '^Subject: mirror x on .*: leg-failed$' mail
grep c.img mail
! grep health-changed mail || die "mail for what is no warning"
stop_server

# fails RESULT WORDS: as dmio-failed@.service.
fails ()
{
  echo "$2" > journal
  MONITOR_SERVICE_RESULT=$1 "$units/dmio-notify" dmio@x.service
}

rm mail
fails signal 'it has crashed'
fails exit-code 'no leg'
fails exit-code 'no leg'
fails start-limit-hit ''
[ "$(grep -c '^Subject: .*: start-refused$' mail)" -eq 1 ]
grep 'not started: no leg$' mail
fails exit-code 'host south has taken over the volume'
grep "another host serves the mirror now; 'dmioctl stop x'" mail

rm mail
# shellcheck disable=SC2016
printf '#!/bin/sh\necho "$DMIO_MIRROR $DMIO_EVENT $DMIO_WARNING $DMIO_MESSAGE" > %q/told\n' "$tmp" > etc/dmio/event
chmod +x etc/dmio/event
fails exit-code 'split brain'
grep -x 'x start-refused 1 .*: split brain' told
[ ! -e mail ]
