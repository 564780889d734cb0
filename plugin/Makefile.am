# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

AM_CPPFLAGS = -DG_LOG_DOMAIN='"dmio"' -I$(srcdir) -I$(top_srcdir)/lib \
	$(GLIB_CFLAGS) $(JSON_GLIB_CFLAGS) \
	$(LIBNBD_CFLAGS) $(LIBXXHASH_CFLAGS) $(MICROHTTPD_CFLAGS) $(NBDKIT_CFLAGS)
AM_CFLAGS = -pthread $(WARN_CFLAGS) $(SANITIZER_CFLAGS)

plugin_LTLIBRARIES = nbdkit-dmio-plugin.la nbdkit-dmio-leg-plugin.la

volume_libs = ../lib/libdmio-volume.la ../lib/libdmio-core.la $(GLIB_LIBS)

in_both_plugins = \
	request/arrivals.c \
	request/arrivals.h \
	request/listener.c \
	request/listener.h \
	request/reply.c \
	request/reply.h \
	request/request.h \
	request/unaligned.c \
	request/unaligned.h \
	text/log.c \
	text/log.h
plugin_ldflags = $(SANITIZER_CFLAGS) \
	-module -avoid-version -shared -Wl,-z,nodelete \
	-Wl,--version-script=$(srcdir)/plugin.map

nbdkit_dmio_plugin_la_SOURCES = \
	$(in_both_plugins) \
	dmio.c \
	peer.c \
	points.c \
	plugin-private.h \
	shutdown.c \
	control/attachment-users.c \
	control/attachment.c \
	control/attachment.h \
	control/write-back.c \
	control/write-back.h \
	control/backup-stream.c \
	control/backup-wire.c \
	control/backup-wire.h \
	control/clients.c \
	control/clients.h \
	control/control-private.h \
	control/control-socket.c \
	control/control-socket.h \
	control/control.c \
	control/control.h \
	control/device.c \
	control/device.h \
	control/exchange.c \
	control/exchange.h \
	control/fields.c \
	control/frame.c \
	control/frame.h \
	control/message.c \
	control/program.c \
	control/program.h \
	control/request.c \
	control/request.h \
	control/message.h \
	control/metrics.c \
	control/other-hosts.c \
	control/rpc.c \
	control/rpc.h \
	control/socket-owner.c \
	control/socket-owner.h \
	control/span.c \
	control/status.c \
	control/wait.c
nbdkit_dmio_plugin_la_LIBADD = ../lib/libdmio-host.la ../lib/libdmio-offline.la $(volume_libs) \
	$(JSON_GLIB_LIBS) -lm
nbdkit_dmio_plugin_la_LDFLAGS = $(plugin_ldflags)
EXTRA_nbdkit_dmio_plugin_la_DEPENDENCIES = plugin.map

nbdkit_dmio_leg_plugin_la_SOURCES = \
	$(in_both_plugins) \
	leg/announcements.c \
	leg/announcements.h \
	leg/accounting.c \
	leg/accounting.h \
	leg/connections/connection-answers.c \
	leg/connections/connection-batches.c \
	leg/connections/connection-data.c \
	leg/connections/connection-private.h \
	leg/connections/connection.c \
	leg/connections/connection.h \
	leg/digests.c \
	leg/directory.c \
	leg/directory.h \
	leg/export.c \
	leg/fence.c \
	leg/fence.h \
	leg/label-file.c \
	leg/leg-private.h \
	leg/leg.c \
	leg/keys.c \
	leg/keys.h \
	leg/mailbox.c \
	leg/mailbox.h \
	leg/metrics.c \
	leg/metrics.h \
	leg/notes.c \
	leg/notes.h \
	leg/options.c \
	leg/points.c \
	leg/points.h \
	leg/questions.c \
	leg/questions.h \
	leg/surveyor.c \
	leg/surveyor.h \
	leg/writes/journal.c \
	leg/writes/journal.h \
	leg/writes/recent-writes.c \
	leg/writes/recent-writes.h \
	leg/writes/written-sums.c \
	leg/writes/written-sums.h \
	text/exporter.c \
	text/exporter.h
nbdkit_dmio_leg_plugin_la_LIBADD = ../lib/libdmio-util.la ../lib/libdmio-core.la $(GLIB_LIBS) \
	$(MICROHTTPD_LIBS)
nbdkit_dmio_leg_plugin_la_LDFLAGS = $(plugin_ldflags)
EXTRA_nbdkit_dmio_leg_plugin_la_DEPENDENCIES = plugin.map

# No program needs the .la file, but without it libtool does not know at the
# uninstallation what it has installed.
install-data-hook:
	rm -f "$(DESTDIR)$(plugindir)/nbdkit-dmio-plugin.la" "$(DESTDIR)$(plugindir)/nbdkit-dmio-leg-plugin.la"
uninstall-hook:
	rm -f "$(DESTDIR)$(plugindir)/nbdkit-dmio-plugin.so" "$(DESTDIR)$(plugindir)/nbdkit-dmio-leg-plugin.so"

bin_PROGRAMS = dmioctl
dmioctl_SOURCES = \
	control/attachment-users.c \
	control/attachment.c \
	control/backup-wire.c \
	control/frame.c \
	control/message.c \
	control/program.c \
	control/request.c \
	text/exporter.c \
	tool/confirm.c \
	tool/confirm.h \
	tool/die.c \
	tool/die.h \
	tool/dmioctl-commands.c \
	tool/dmioctl-commands.h \
	tool/dmioctl-events.c \
	tool/dmioctl-log.c \
	tool/dmioctl-log.h \
	tool/dmioctl-scrub.c \
	tool/dmioctl-scrub.h \
	tool/dmioctl-server.c \
	tool/dmioctl-server.h \
	tool/dmioctl-text.c \
	tool/dmioctl-text.h \
	tool/dmioctl-value.c \
	tool/dmioctl-value.h \
	tool/dmioctl.c \
	tool/help.c \
	tool/help.h \
	tool/names.c \
	tool/names.h \
	tool/options.c \
	tool/options.h \
	tool/probe.c \
	tool/probe.h \
	tool/progress.c \
	tool/progress.h \
	tool/rpc-client.c \
	tool/rpc-client.h \
	tool/task.c \
	tool/task.h \
	tool/terminal.c \
	tool/terminal.h \
	tool/tool-private.h \
	tool/upgrade.c \
	control/write-back.c \
	tool/attach/attach-private.h \
	tool/attach/attach.c \
	tool/attach/attach.h \
	tool/attach/block.c \
	tool/attach/clean-up.c \
	tool/attach/client.h \
	tool/attach/fetcher.c \
	tool/attach/fetcher.h \
	tool/attach/file-client.c \
	tool/attach/files.c \
	tool/attach/guest-volume.c \
	tool/attach/guest-volume.h \
	tool/attach/guest.c \
	tool/attach/guest.h \
	tool/attach/kernel.c \
	tool/attach/libvirt-xml.c \
	tool/attach/libvirt-xml.h \
	tool/attach/libvirt.c \
	tool/attach/loop.c \
	tool/attach/mount.c \
	tool/attach/openers.c \
	tool/attach/relay.c \
	tool/attach/samples.c \
	tool/attach/snapshots.c \
	tool/attach/socket-client.c \
	tool/attach/state.c \
	tool/attach/supervisor.c \
	tool/attach/sysfs.c \
	tool/attach/unit.c \
	tool/attach/upstream.c \
	tool/backup/backup.c \
	tool/backup/backup.h \
	tool/backup/hook.c \
	tool/backup/import.c \
	tool/backup/points.c \
	tool/backup/remove.c \
	tool/backup/resolve.c \
	tool/backup/resolve.h \
	tool/backup/schedule-file.c \
	tool/backup/schedule-file.h \
	tool/backup/rollback-watch.c \
	tool/backup/rollback-watch.h \
	tool/backup/scheduled.c \
	tool/backup/serve.c \
	tool/backup/show.c \
	tool/backup/snapshot-rule.c \
	tool/backup/snapshot-rule.h \
	tool/backup/snapshot.c \
	tool/backup/source.c \
	tool/backup/spool.c \
	tool/backup/stopped.c \
	tool/backup/target-name.c \
	tool/backup/target-name.h \
	tool/backup/tell.c \
	tool/backup/tell.h \
	tool/backup/watchdog.c \
	tool/create/choose.c \
	tool/create/choose.h \
	tool/create/create.c \
	tool/create/create.h \
	tool/create/machines.c \
	tool/create/machines.h \
	tool/create/new-file.c \
	tool/create/new-file.h \
	tool/machines/keys.c \
	tool/machines/keys.h \
	tool/create/rescue.c \
	tool/create/rescue.h \
	tool/create/reserve.c \
	tool/create/reserve.h \
	tool/machines/delete.c \
	tool/machines/delete.h \
	tool/machines/drain.c \
	tool/machines/heal.c \
	tool/machines/own-server.c \
	tool/machines/own-server.h \
	tool/machines/away.c \
	tool/machines/check.c \
	tool/machines/grow.c \
	tool/machines/grow.h \
	tool/machines/import.c \
	tool/machines/import.h \
	tool/machines/known.c \
	tool/machines/known.h \
	tool/machines/outcome.c \
	tool/machines/outcome.h \
	tool/machines/prune.c \
	tool/machines/roster.c \
	tool/machines/set.c \
	tool/machines/set.h \
	tool/machines/this-host.c \
	tool/machines/this-host.h \
	tool/disks/examine.c \
	tool/disks/file-systems.c \
	tool/disks/file-systems.h \
	tool/disks/member.c \
	tool/disks/member.h \
	tool/disks/relabel.c \
	tool/service/boot-mounts.c \
	tool/service/boot-mounts.h \
	tool/service/daemon.c \
	tool/service/daemon.h \
	tool/service/delete-files.c \
	tool/service/delete-files.h \
	tool/service/dry-run.c \
	tool/service/mirrors.c \
	tool/service/last-backup.c \
	tool/service/last-backup.h \
	tool/service/register.c \
	tool/service/register.h \
	tool/service/service.c \
	tool/service/service.h \
	tool/service/start-all.c \
	tool/service/start-all.h \
	tool/status/advice.c \
	tool/status/clients.c \
	tool/status/clients.h \
	tool/status/guests.c \
	tool/status/guests.h \
	tool/status/health.c \
	tool/status/list.c \
	tool/status/metrics.c \
	tool/status/overview.c \
	tool/status/overview.h \
	tool/status/report.c \
	tool/status/short-names.c \
	tool/status/snapshots.c \
	tool/status/snapshots.h \
	tool/status/status-private.h \
	tool/status/status.c \
	tool/status/wait.c
# With flags of its own, since the plugin is compiled another way.
dmioctl_CFLAGS = $(AM_CFLAGS) $(FUSE_CFLAGS) -DPLUGINDIR='"$(plugindir)"'
dmioctl_LDADD = ../lib/libdmio-host.la ../lib/libdmio-offline.la $(volume_libs) $(JSON_GLIB_LIBS) \
	$(FUSE_LIBS) $(LIBNBD_LIBS) $(MICROHTTPD_LIBS)
dmioctl_LDFLAGS = $(SANITIZER_CFLAGS)

if CSI
bin_PROGRAMS += dmio-csi
endif
dmio_csi_SOURCES = \
	control/attachment.c \
	control/message.c \
	control/program.c \
	csi/access.c \
	csi/access.h \
	csi/agent.c \
	csi/agent.h \
	csi/call.c \
	csi/call.h \
	csi/controller/controller-create.c \
	csi/controller/controller-private.h \
	csi/controller/controller-snapshots.c \
	csi/controller/controller-tend.c \
	csi/controller/controller.c \
	csi/controller/controller.h \
	csi/filesystem.c \
	csi/filesystem.h \
	csi/grpc.c \
	csi/grpc.h \
	csi/host.c \
	csi/host.h \
	csi/identity.c \
	csi/identity.h \
	csi/inputs.c \
	csi/inputs.h \
	csi/main.c \
	csi/mounts.c \
	csi/mounts.h \
	csi/node.c \
	csi/node.h \
	csi/pods/api.c \
	csi/pods/api.h \
	csi/pods/guard-scale.c \
	csi/pods/guard-verdict.c \
	csi/pods/guard.c \
	csi/pods/guard.h \
	csi/pods/leg-pod.c \
	csi/pods/leg-pod.h \
	csi/pods/moves.c \
	csi/pods/moves.h \
	csi/pods/scrubs.c \
	csi/pods/scrubs.h \
	csi/process.c \
	csi/process.h \
	csi/protobuf.c \
	csi/protobuf.h \
	csi/volumes.c \
	csi/volumes.h \
	tool/dmioctl-value.c
nodist_dmio_csi_SOURCES = csi/csi.pb-c.c csi/registration.pb-c.c
dmio_csi_CFLAGS = $(AM_CFLAGS) $(CSI_CFLAGS)
dmio_csi_LDADD = ../lib/libdmio-host.la $(volume_libs) $(JSON_GLIB_LIBS) $(CSI_LIBS)
dmio_csi_LDFLAGS = $(SANITIZER_CFLAGS)

protoc = $(AM_V_GEN)$(MKDIR_P) csi && $(PROTOC_C) --proto_path=$(srcdir)/csi --c_out=csi
csi/csi.pb-c.c: csi/csi.proto
	$(protoc) $(srcdir)/csi/csi.proto
csi/registration.pb-c.c: csi/registration.proto
	$(protoc) $(srcdir)/csi/registration.proto

man_MANS = dmio-backup.5 dmioctl.1 nbdkit-dmio-leg-plugin.1 nbdkit-dmio-plugin.1 \
	man/dmioctl-attach.1 \
	man/dmioctl-backup.1 \
	man/dmioctl-leg.1 \
	man/dmioctl-machine.1 \
	man/dmioctl-mirror.1 \
	man/dmioctl-scrub.1 \
	man/dmioctl-snapshot.1 \
	man/dmioctl-status.1
CLEANFILES = $(man_MANS) csi/*.pb-c.[ch]
EXTRA_DIST = csi/csi.proto csi/registration.proto \
	plugin.map dmio-backup.pod dmioctl.pod nbdkit-dmio-leg-plugin.pod nbdkit-dmio-plugin.pod \
	man/dmioctl-attach.pod \
	man/dmioctl-backup.pod \
	man/dmioctl-leg.pod \
	man/dmioctl-machine.pod \
	man/dmioctl-mirror.pod \
	man/dmioctl-scrub.pod \
	man/dmioctl-snapshot.pod \
	man/dmioctl-status.pod

bashcompletiondir = $(datadir)/bash-completion/completions
dist_bashcompletion_DATA = completions/dmioctl

# The brackets keep configure from replacing the placeholder in this file.
pod_to_man = $(MKDIR_P) $(@D) && \
	sed 's/[@]PACKAGE_VERSION[@]/$(PACKAGE_VERSION)/g' $< | \
	$(POD2MAN) --utf8 --section=$(subst .,,$(suffix $@)) --center="dmio" \
	  --release="dmio $(PACKAGE_VERSION)" --name=$(*F) --errors=die > $@.tmp && mv $@.tmp $@
$(man_MANS): $(top_srcdir)/configure.ac
SUFFIXES = .pod .1 .5
.pod.1:
	$(AM_V_GEN)$(pod_to_man)
.pod.5:
	$(AM_V_GEN)$(pod_to_man)
