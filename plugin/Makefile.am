# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

AM_CPPFLAGS = -DG_LOG_DOMAIN='"dmio"' -I$(srcdir) -I$(top_srcdir)/lib \
	$(GLIB_CFLAGS) $(JSON_GLIB_CFLAGS) $(JSONRPC_GLIB_CFLAGS) \
	$(LIBNBD_CFLAGS) $(LIBXXHASH_CFLAGS) $(MICROHTTPD_CFLAGS) $(NBDKIT_CFLAGS)
AM_CFLAGS = -std=gnu11 -pthread $(WARN_CFLAGS) $(SANITIZER_CFLAGS)

plugin_LTLIBRARIES = nbdkit-dmio-plugin.la nbdkit-dmio-leg-plugin.la

volume_libs = ../lib/libdmio-volume.la ../lib/libdmio-core.la $(GLIB_LIBS)

in_both_plugins = \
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
	dmio.c \
	farewell.c \
	farewell.h \
	peer.c \
	peer.h \
	$(in_both_plugins) \
	control/attachment.c \
	control/attachment.h \
	control/backup-stream.c \
	control/backup-stream.h \
	control/backup-wire.c \
	control/backup-wire.h \
	control/clients.c \
	control/clients.h \
	control/control-socket.c \
	control/control-socket.h \
	control/control.c \
	control/control.h \
	control/device.c \
	control/device.h \
	control/frame.c \
	control/frame.h \
	control/exchange.c \
	control/exchange.h \
	control/metrics.c \
	control/metrics.h \
	control/message.c \
	control/message.h \
	control/rpc.c \
	control/rpc.h \
	control/socket-owner.c \
	control/socket-owner.h \
	control/span.c \
	control/span.h \
	control/status.c \
	control/status.h \
	control/wait.c \
	control/wait.h
nbdkit_dmio_plugin_la_LIBADD = $(volume_libs) $(JSON_GLIB_LIBS) -lm
nbdkit_dmio_plugin_la_LDFLAGS = $(plugin_ldflags)
EXTRA_nbdkit_dmio_plugin_la_DEPENDENCIES = plugin.map

nbdkit_dmio_leg_plugin_la_SOURCES = \
	leg/digests.c \
	leg/digests.h \
	leg/directory.c \
	leg/directory.h \
	leg/export.c \
	leg/export.h \
	leg/fence.c \
	leg/fence.h \
	leg/label-file.c \
	leg/label-file.h \
	leg/leg.c \
	leg/recent-writes.c \
	leg/recent-writes.h \
	leg/written-sums.c \
	leg/written-sums.h \
	leg/options.c \
	leg/options.h \
	$(in_both_plugins)
nbdkit_dmio_leg_plugin_la_LIBADD = ../lib/libdmio-util.la ../lib/libdmio-core.la $(GLIB_LIBS)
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
	control/attachment.c \
	control/backup-wire.c \
	control/message.c \
	tool/dmioctl-attach-fuse.c \
	tool/dmioctl-attach-fuse.h \
	tool/dmioctl-attach-keeper.c \
	tool/dmioctl-attach-keeper.h \
	tool/dmioctl-attach-kernel.c \
	tool/dmioctl-attach-kernel.h \
	tool/dmioctl-attach-relay.c \
	tool/dmioctl-attach-relay.h \
	tool/dmioctl-attach-samples.c \
	tool/dmioctl-attach-samples.h \
	tool/dmioctl-attach-state.c \
	tool/dmioctl-attach-state.h \
	tool/dmioctl-attach-upstream.c \
	tool/dmioctl-attach-upstream.h \
	tool/dmioctl-attach.c \
	tool/dmioctl-attach.h \
	tool/dmioctl-advice.c \
	tool/dmioctl-advice.h \
	tool/dmioctl-backup-clone.c \
	tool/dmioctl-backup-clone.h \
	tool/dmioctl-backup-hook.c \
	tool/dmioctl-backup-hook.h \
	tool/dmioctl-backup-import.c \
	tool/dmioctl-backup-import.h \
	tool/dmioctl-backup-io.c \
	tool/dmioctl-backup-io.h \
	tool/dmioctl-backup-label.c \
	tool/dmioctl-backup-label.h \
	tool/dmioctl-backup-show.c \
	tool/dmioctl-backup-show.h \
	tool/dmioctl-backup-source.c \
	tool/dmioctl-backup-source.h \
	tool/dmioctl-backup-spool.c \
	tool/dmioctl-backup-spool.h \
	tool/dmioctl-backup-target.c \
	tool/dmioctl-backup-target.h \
	tool/dmioctl-backup-verify.c \
	tool/dmioctl-backup-verify.h \
	tool/dmioctl-backup-watch.c \
	tool/dmioctl-backup-watch.h \
	tool/dmioctl-backup.c \
	tool/dmioctl-backup.h \
	tool/dmioctl-check.c \
	tool/dmioctl-check.h \
	tool/dmioctl-classic.c \
	tool/dmioctl-classic.h \
	tool/dmioctl-boot-places.c \
	tool/dmioctl-boot-places.h \
	tool/dmioctl-clients.c \
	tool/dmioctl-clients.h \
	tool/dmioctl-commands.c \
	tool/dmioctl-commands.h \
	tool/dmioctl-confirm.c \
	tool/dmioctl-confirm.h \
	tool/dmioctl-create.c \
	tool/dmioctl-create.h \
	tool/dmioctl-daemon.c \
	tool/dmioctl-daemon.h \
	tool/dmioctl-die.c \
	tool/dmioctl-die.h \
	tool/dmioctl-events.c \
	tool/dmioctl-events.h \
	tool/dmioctl-examine.c \
	tool/dmioctl-examine.h \
	tool/dmioctl-health.c \
	tool/dmioctl-health.h \
	tool/dmioctl-image.c \
	tool/dmioctl-image.h \
	tool/dmioctl-label.c \
	tool/dmioctl-label.h \
	tool/dmioctl-plan.c \
	tool/dmioctl-plan.h \
	tool/dmioctl-relabel.c \
	tool/dmioctl-relabel.h \
	tool/dmioctl-report.c \
	tool/dmioctl-report.h \
	tool/dmioctl-source-leg.c \
	tool/dmioctl-source-leg.h \
	tool/dmioctl-unfinished.c \
	tool/dmioctl-unfinished.h \
	tool/dmioctl-volume.c \
	tool/dmioctl-volume.h \
	tool/dmioctl-wait.c \
	tool/dmioctl-wait.h \
	tool/dmioctl-list.c \
	tool/dmioctl-list.h \
	tool/dmioctl-log.c \
	tool/dmioctl-log.h \
	tool/dmioctl-machines.c \
	tool/dmioctl-machines.h \
	tool/dmioctl-merge.c \
	tool/dmioctl-merge.h \
	tool/dmioctl-metrics.c \
	tool/dmioctl-metrics.h \
	tool/dmioctl-mirrors.c \
	tool/dmioctl-mirrors.h \
	tool/dmioctl-names.c \
	tool/dmioctl-names.h \
	tool/dmioctl-new-file.c \
	tool/dmioctl-new-file.h \
	tool/dmioctl-options.c \
	tool/dmioctl-options.h \
	tool/dmioctl-owner.c \
	tool/dmioctl-owner.h \
	tool/dmioctl-place.c \
	tool/dmioctl-place.h \
	tool/dmioctl-probe.c \
	tool/dmioctl-probe.h \
	tool/dmioctl-progress.c \
	tool/dmioctl-progress.h \
	tool/dmioctl-register.c \
	tool/dmioctl-register.h \
	tool/dmioctl-scrub.c \
	tool/dmioctl-scrub.h \
	tool/dmioctl-server.c \
	tool/dmioctl-server.h \
	tool/dmioctl-service.c \
	tool/dmioctl-service.h \
	tool/dmioctl-short-names.c \
	tool/dmioctl-short-names.h \
	tool/dmioctl-survey.c \
	tool/dmioctl-survey.h \
	tool/dmioctl-terminal.c \
	tool/dmioctl-terminal.h \
	tool/dmioctl-text.c \
	tool/dmioctl-text.h \
	tool/dmioctl-upgrade.c \
	tool/dmioctl-upgrade.h \
	tool/dmioctl-value.c \
	tool/dmioctl-value.h \
	tool/dmioctl.c
# With flags of its own, since the plugin is compiled another way.
dmioctl_CFLAGS = $(AM_CFLAGS) -DPLUGINDIR='"$(plugindir)"'
dmioctl_LDADD = $(volume_libs) $(JSON_GLIB_LIBS) $(JSONRPC_GLIB_LIBS) $(LIBNBD_LIBS) \
	$(MICROHTTPD_LIBS)
dmioctl_LDFLAGS = $(SANITIZER_CFLAGS)

man_MANS = dmio-backup.5 dmioctl.1 nbdkit-dmio-leg-plugin.1 nbdkit-dmio-plugin.1
CLEANFILES = $(man_MANS)
EXTRA_DIST = plugin.map dmio-backup.pod dmioctl.pod nbdkit-dmio-leg-plugin.pod nbdkit-dmio-plugin.pod

bashcompletiondir = $(datadir)/bash-completion/completions
dist_bashcompletion_DATA = completions/dmioctl

pod_to_man = $(POD2MAN) --utf8 --section=$(subst .,,$(suffix $@)) --center="dmio" \
	  --release="dmio $(PACKAGE_VERSION)" --name=$(*F) \
	  --errors=die $< > $@.tmp && mv $@.tmp $@
SUFFIXES = .pod .1 .5
.pod.1:
	$(AM_V_GEN)$(pod_to_man)
.pod.5:
	$(AM_V_GEN)$(pod_to_man)
