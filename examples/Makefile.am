# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

AM_CPPFLAGS = -I$(top_srcdir)/lib
AM_CFLAGS = $(WARN_CFLAGS) $(SANITIZER_CFLAGS)
AM_LDFLAGS = $(SANITIZER_CFLAGS)

noinst_PROGRAMS = mirror-three-files
mirror_three_files_SOURCES = mirror-three-files.c
mirror_three_files_LDADD = ../lib/libdmio.la

# udev reads this directory below /usr and below /usr/local.
udevrulesdir = $(prefix)/lib/udev/rules.d
dist_udevrules_DATA = systemd/59-dmio-member.rules

EXTRA_DIST = \
	failover/dmio \
	csi/Containerfile \
	csi/chart/Chart.yaml \
	csi/chart/templates/_helpers.tpl \
	csi/chart/templates/agent.yaml \
	csi/chart/templates/classes.yaml \
	csi/chart/templates/controller.yaml \
	csi/chart/templates/guard.yaml \
	csi/chart/templates/legs.yaml \
	csi/chart/templates/node.yaml \
	csi/chart/values.schema.json \
	csi/chart/values.yaml \
	csi/claim.yaml \
	csi/dmio.yaml \
	csi/manifests.sh \
	failover/kubernetes.yml \
	functions.sh \
	guestfish.sh \
	kubernetes.yml \
	libvirt.xml \
	monitoring/dmio.rules.test.yml \
	monitoring/dmio.rules.yml \
	monitoring/grafana.json \
	monitoring/prometheus.yml \
	nbd-client.sh \
	packages.sh \
	qcow2-regions.sh \
	qemu-img.sh \
	packaging/debian/changelog \
	packaging/debian/control \
	packaging/debian/copyright \
	packaging/debian/dmioctl.install \
	packaging/debian/dmioctl.lintian-overrides \
	packaging/debian/dmioctl.postinst \
	packaging/debian/dmioctl.postrm \
	packaging/debian/dmioctl.prerm \
	packaging/debian/libdmio-dev.install \
	packaging/debian/libdmio-dev.examples \
	packaging/debian/libdmio0.install \
	packaging/debian/libdmio0.symbols \
	packaging/debian/nbdkit-plugin-dmio.dirs \
	packaging/debian/nbdkit-plugin-dmio.docs \
	packaging/debian/nbdkit-plugin-dmio.examples \
	packaging/debian/nbdkit-plugin-dmio.install \
	packaging/debian/nbdkit-plugin-dmio.postinst \
	packaging/debian/nbdkit-plugin-dmio.postrm \
	packaging/debian/nbdkit-plugin-dmio.prerm \
	packaging/debian/rules \
	packaging/debian/source/format \
	packaging/debian/unlink-absent \
	quickstart.sh \
	systemd/69-dmio.rules \
	systemd/dmio-attach@.service \
	systemd/dmio-backup@.service \
	systemd/dmio-backup@.timer \
	systemd/dmio-snapshot@.service \
	systemd/dmio-snapshot@.timer \
	systemd/dmio-failed@.service \
	systemd/dmio-generator \
	systemd/dmio-heal.service \
	systemd/dmio-heal.timer \
	systemd/dmio-leg.service \
	systemd/dmio-notify \
	systemd/dmio-release \
	systemd/dmio-scrub@.service \
	systemd/dmio-scrub@.timer \
	systemd/dmio-sleep \
	systemd/dmio-sleep.service \
	systemd/dmio@.service \
	systemd/dmio@.socket \
	systemd/dmio-monitor@.service \
	systemd/example.conf \
	systemd/libvirt-hook \
	systemd/needrestart.conf \
	three-machines.sh \
	tls-psk.sh
