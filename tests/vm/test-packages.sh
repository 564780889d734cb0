#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The Debian packages: lintian finds nothing, and on a fresh system of this release they can be installed, used
# and purged, which leaves nothing.
#
# That system also boots in a virtual machine, where systemd serves a mirror with the units of the packages: see
# vm/systemd.sh.  Then fstab mounts one there while its disks change, and a volume on leg servers outlives a power
# cut: see vm/reboots.sh.  Disks are pulled and plugged in while it runs: see vm/hotplug.sh.  The packages are
# upgraded under ext4, LVM and LUKS, which then live through reboots: see vm/stack.sh.  PostgreSQL runs through
# restarts and suspends: see vm/database.sh.
# DMIO_WITHOUT_VM=yes leaves all that out.  DMIO_SCENARIOS chooses among what follows vm/systemd.sh: reboots (or only
# the first two_reboots), machines, guests, hotplug, stack and database.  With the last, all have the kernel of Debian 13.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/release.sh
. "$srcdir/lib/release.sh"
[ "$(id -u)" -eq 0 ] || skip "only root can make a fresh system"
requires debootstrap debootstrap
requires dpkg-buildpackage build-essential
requires dh debhelper
requires lintian lintian
requires python3 python3
if [ -z "${DMIO_WITHOUT_VM:-}" ]; then
  # shellcheck source=vm/functions.sh
  . "$srcdir/vm/functions.sh"
  # shellcheck source=vm/reboots.sh
  . "$srcdir/vm/reboots.sh"
  # shellcheck source=vm/hotplug.sh
  . "$srcdir/vm/hotplug.sh"
  # shellcheck source=vm/stack.sh
  . "$srcdir/vm/stack.sh"
  # shellcheck source=vm/database.sh
  . "$srcdir/vm/database.sh"
  : "${DMIO_SCENARIOS:=reboots machines hotplug stack}"
  for scenario in $DMIO_SCENARIOS; do
    declare -F "run_$scenario" || die "there is no scenario '$scenario'; the top of this script names them"
  done
fi
set -x

DMIO_TIMEOUT=600
at_exit 'rm -rf "$builddir/../deb"'
DMIO_TIMEOUT=1200 bounded make -C "$builddir/.." deb > deb.log 2>&1
bounded lintian --allow-root --fail-on error,warning "$builddir"/../deb/*.changes

# shellcheck source=/dev/null
release=$(. /etc/os-release && echo "$VERSION_CODENAME")
make_release "$release" "$tmp/system" --include=man-db,systemd-sysv,udev > debootstrap.log 2>&1

# inside COMMAND...: in the fresh system.
system=system
inside ()
{
  bounded unshare --mount --pid --fork --kill-child --mount-proc="$tmp/$system/proc" \
          chroot "$tmp/$system" env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C \
                 DEBIAN_FRONTEND=noninteractive "$@"
}

mkdir system/packages
cp "$builddir"/../deb/*.deb system/packages
rm system/packages/*-dbgsym_*
inside sh -e -c '
  apt-get update
  apt-get install -y --no-install-recommends libnbd-bin /packages/*.deb' > install.log 2>&1

# The first session of the README.
inside sh -e -x -c '
  cd /srv
  truncate -s 10M a.img b.img
  head -c 10M /dev/urandom > data
  nbdkit -U - dmio a.img b.img init=clean --run "nbdcopy data \$uri"
  cmp data a.img
  cmp data b.img'
for page in dmio dmio-control nbdkit-dmio-plugin nbdkit-dmio-leg-plugin dmioctl dmio-log dmio-sum \
            libdmio dm_io dmioctl-{attach,backup,leg,machine,mirror,scrub,snapshot,status}; do
  inside man "$page" > page.text
  grep -q DESCRIPTION page.text
done

# The other pages, with links that work there, and the places that the manual names.
doc=system/usr/share/doc/nbdkit-plugin-dmio
for page in "$srcdir"/../docs/*.md; do
  [ -s "$doc/docs/${page##*/}" ]
  grep -F "](docs/${page##*/})" "$doc/README.md"
done
bounded python3 "$srcdir/docs/check-pages.py" "$doc"
# A link to an example is never turned into text for want of the example.
diff <(cd "$srcdir/.." && grep -o '](\.\./examples/[^)]*)' docs/{clients,failover,operating}.md) \
     <(cd "$doc" && grep -o '](\.\./examples/[^)]*)' docs/{clients,failover,operating}.md)
[ -d system/etc/dmio ]
[ -d system/var/lib/dmio ]
inside systemctl is-enabled dmio-heal.timer
inside /usr/lib/ocf/resource.d/dmio/dmio meta-data > agent.xml

if [ -z "${DMIO_WITHOUT_VM:-}" ]; then
  rm system/srv/*
  truncate -s 10M system/srv/{a,b}.img
  sed 's,^/srv/one/,/srv/,; s,^/srv/two/,/srv/,; $a init=clean' "$srcdir/../examples/systemd/example.conf" > \
    system/etc/dmio/disk1.conf
  cat > system/etc/dmio/event <<'SCRIPT'
#!/bin/sh
echo "$DMIO_EVENT" >> /run/dmio/events
SCRIPT
  chmod 755 system/etc/dmio/event
  cp "$srcdir/vm/systemd.sh" system/etc/dmio
  cat > system/etc/systemd/system/dmio-test.service <<'UNIT'
[Unit]
After=dmio@disk1.service dmio-monitor@disk1.service
[Service]
Type=oneshot
ExecStart=/bin/bash /etc/dmio/systemd.sh
[Install]
WantedBy=multi-user.target
UNIT
  units=(dmio@disk1.socket dmio@disk1.service dmio-monitor@disk1.service dmio-test.service)
  inside systemctl enable "${units[@]}"
  inside systemctl mask serial-getty@ttyS0        # the host reads what is written there
  inside systemctl mask getty.target e2scrub_reap.service       # these only take time
  truncate -s 2G disk.img
  bounded mkfs.ext4 -q -d system disk.img
  [[ $DMIO_SCENARIOS != *database* ]] || use_kernel_of trixie
  build_vm
  # On a busy host two emulated cores wait for each other, until systemd's timeouts strike.
  start_vm user,id=net "dmio.scenario=system systemd.show_status=no" -smp 1 \
           -drive file=disk.img,format=raw,if=virtio,cache=unsafe
  end_vm
  rm -r system/etc/dmio/* system/etc/systemd/system{,/multi-user.target.wants}/dmio-test.service

  cp -a system second
  system=second inside sh -e -c "
    systemctl disable ${units[*]:0:3}
    apt-get install -y --no-install-recommends cryptsetup dma e2fsprogs kmod lvm2 xfsprogs
    apt-get install -y --no-install-recommends libjsonrpc-glib-1.0-1    # for the old packages
    apt-get install -y systemd-cryptsetup || :" > second.log 2>&1       # Debian 12 has that in systemd
  [[ $DMIO_SCENARIOS != *stack* ]] || build_old_packages 43df8f5 second/old-packages
  [[ $DMIO_SCENARIOS != *database* ]] || system=second inside sh -e -c "
    apt-get install -y --no-install-recommends postgresql-common
    echo 'create_main_cluster = false' >> /etc/postgresql-common/createcluster.conf
    apt-get install -y --no-install-recommends postgresql" > database.log 2>&1
  prepare_reboots second
  rm -r second
  for scenario in $DMIO_SCENARIOS; do
    "run_$scenario"
  done
fi

inside dpkg -L nbdkit-plugin-dmio dmioctl libdmio0 libdmio-dev | sort -u > files
grep -x /usr/bin/dmioctl files
inside apt-get purge -y nbdkit-plugin-dmio dmioctl libdmio0 libdmio-dev > purge.log 2>&1
while read -r file; do
  [ -d "system$file" ] || [ ! -e "system$file" ] || die "purge leaves $file"
done < files
rm -r system/packages
left=$(find system -xdev -name '*dmio*' ! -path 'system/var/cache/man/*')      # that is man's
[ -z "$left" ] || die "purge leaves $left"
