# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

AM_CPPFLAGS = -DG_LOG_DOMAIN='"dmio"' -I$(srcdir) \
	$(GLIB_CFLAGS) $(LIBNBD_CFLAGS) $(LIBURING_CFLAGS) $(LIBXXHASH_CFLAGS) \
	$(LIBBLKID_CFLAGS) $(LIBUDEV_CFLAGS) $(ZLIB_CFLAGS)
AM_CFLAGS = -pthread $(WARN_CFLAGS) $(SANITIZER_CFLAGS)
AM_LDFLAGS = $(SANITIZER_CFLAGS)

noinst_LTLIBRARIES = libdmio-core.la libdmio-util.la libdmio-offline.la libdmio-volume.la \
	libdmio-host.la

# All up to the mirror; the plugins and the tests are linked with it.
libdmio_core_la_SOURCES = \
	dm-io.h \
	base/block-list.c \
	base/block-list.h \
	base/buffer-cache.c \
	base/buffer-cache.h \
	base/clock.h \
	base/damage.c \
	base/damage.h \
	base/day-count.h \
	base/failure-log.c \
	base/failure-log.h \
	base/gate.c \
	base/gate.h \
	base/io-thread.c \
	base/io-thread.h \
	base/lag.c \
	base/lag.h \
	base/memory-file.c \
	base/memory-file.h \
	base/memory.c \
	base/memory.h \
	base/mempool.c \
	base/mempool.h \
	base/notice.c \
	base/notice.h \
	base/path.c \
	base/path.h \
	base/probation.h \
	base/ratelimit.c \
	base/ratelimit.h \
	base/scheduler.c \
	base/scheduler.h \
	base/small-file.c \
	base/small-file.h \
	base/worker.c \
	base/worker.h \
	block-device/batch.c \
	block-device/batch.h \
	block-device/block-device-extents.c \
	block-device/block-device.c \
	block-device/block-device.h \
	block-device/fan-out.c \
	block-device/fan-out.h \
	block-device/flush.c \
	block-device/hangs.c \
	block-device/hangs.h \
	block-device/poll-devices.c \
	block-device/poll-devices.h \
	block-device/replica.c \
	block-device/replica.h \
	block-device/request-age.h \
	block-device/run.c \
	block-device/shared-flush.h \
	block-device/sparse-zero.c \
	block-device/sparse-zero.h \
	block-device/term.c \
	block-device/term.h \
	block-device/transfer.c \
	block-device/transfer.h \
	block-device/watcher.c \
	block-device/watcher.h \
	block-device/file/block-device-file.c \
	block-device/file/block-device-file.h \
	block-device/file/direct.c \
	block-device/file/direct.h \
	block-device/file/file-bdev.h \
	block-device/file/file-common.c \
	block-device/file/file-lock.c \
	block-device/file/file-lock.h \
	block-device/file/file-reopen.c \
	block-device/file/file-state.c \
	block-device/file/file-watch.c \
	block-device/file/known-data.c \
	block-device/file/known-data.h \
	block-device/file/open-file-allocate.c \
	block-device/file/open-file.c \
	block-device/file/open-file.h \
	block-device/file/page-cache.c \
	block-device/file/raw-device.c \
	block-device/file/regular-file.c \
	block-device/file/ring.c \
	block-device/file/ring.h \
	block-device/file/beneath.c \
	block-device/file/beneath.h \
	block-device/file/storage.c \
	block-device/file/storage.h \
	block-device/file/timeout/closer.c \
	block-device/file/timeout/closer.h \
	block-device/file/timeout/medium-work.c \
	block-device/file/timeout/probe.c \
	block-device/file/timeout/probe.h \
	block-device/file/timeout/timeout-calls.c \
	block-device/file/timeout/timeout-inline.c \
	block-device/file/timeout/timeout-io.c \
	block-device/file/timeout/timeout-private.h \
	block-device/file/timeout/timeout-ring-thread.c \
	block-device/file/timeout/timeout-ring.c \
	block-device/file/timeout/timeout-watchdog.c \
	block-device/file/timeout/timeout.c \
	block-device/file/timeout/timeout.h \
	block-device/file/uring.c \
	block-device/file/uring.h \
	block-device/nbd/block-device-nbd.c \
	block-device/nbd/block-device-nbd.h \
	block-device/nbd/nbd-abilities.c \
	block-device/nbd/nbd-batches.c \
	block-device/nbd/nbd-bdev.h \
	block-device/nbd/nbd-commands.c \
	block-device/nbd/nbd-connect.c \
	block-device/nbd/nbd-connect.h \
	block-device/nbd/nbd-connections.c \
	block-device/nbd/nbd-connections.h \
	block-device/nbd/nbd-disconnect.c \
	block-device/nbd/nbd-disconnect.h \
	block-device/nbd/nbd-flow.c \
	block-device/nbd/nbd-flow.h \
	block-device/nbd/nbd-lend-connection.c \
	block-device/nbd/nbd-losses.c \
	block-device/nbd/nbd-probes.c \
	block-device/nbd/nbd-reconnect.c \
	block-device/nbd/nbd-release.c \
	block-device/nbd/nbd-replica.c \
	block-device/nbd/nbd-spread.c \
	block-device/nbd/nbd-terms.c \
	block-device/nbd/key-file.c \
	block-device/nbd/key-file.h \
	block-device/nbd/nbd-uri.c \
	block-device/nbd/nbd-uri.h \
	block-device/nbd/nbd-waited.c \
	dm-io/check-request.h \
	dm-io/digests.c \
	dm-io/digests.h \
	dm-io/dm-io-batches.h \
	dm-io/dm-io.c \
	dm-io/kernel-api.c \
	dm-io/open-bdev.c \
	dm-io/open-bdev.h \
	dm-io/overlay.c \
	dm-io/overlay.h \
	dm-io/reserve.c \
	dm-io/reserve.h \
	dm-io/salvage.c \
	dm-io/salvage.h \
	dm-io/samples.c \
	dm-io/samples.h \
	dm-io/window.c \
	dm-io/window.h \
	dm-log/dm-log.h \
	dm-log/log-bits.c \
	dm-log/log-choose.c \
	dm-log/log-choose.h \
	dm-log/log-commit.c \
	dm-log/log-copies.c \
	dm-log/log-damage.c \
	dm-log/log-describe.c \
	dm-log/log-describe.h \
	dm-log/log-dirty.c \
	dm-log/log-duplicates.h \
	dm-log/log-epochs.c \
	dm-log/log-exact.c \
	dm-log/log-exact.h \
	dm-log/log-features.c \
	dm-log/log-forks.c \
	dm-log/log-forks.h \
	dm-log/log-format.c \
	dm-log/log-format.h \
	dm-log/log-geometry.c \
	dm-log/log-grow.c \
	dm-log/log-handover.c \
	dm-log/log-handover.h \
	dm-log/log-hangs.c \
	dm-log/log-io.c \
	dm-log/log-join.c \
	dm-log/log-lapses.c \
	dm-log/log-lease.c \
	dm-log/log-legs.c \
	dm-log/log-load.c \
	dm-log/log-look.c \
	dm-log/log-marks.h \
	dm-log/log-memory.c \
	dm-log/log-merge.c \
	dm-log/log-new.c \
	dm-log/log-overruled.c \
	dm-log/log-private.h \
	dm-log/log-probation.c \
	dm-log/log-quorum.c \
	dm-log/log-read.c \
	dm-log/log-read.h \
	dm-log/log-reconcile.c \
	dm-log/log-recovery.c \
	dm-log/log-release.c \
	dm-log/log-remove.c \
	dm-log/log-rivals.c \
	dm-log/log-rivals.h \
	dm-log/log-room.c \
	dm-log/log-slots.c \
	dm-log/log-slow.c \
	dm-log/log-stamps.c \
	dm-log/log-succession.c \
	dm-log/log-sums.c \
	dm-log/log-term.c \
	dm-log/log-unread.c \
	dm-log/log-unread.h \
	dm-log/log-verify.c \
	dm-log/log-voter-set.c \
	dm-log/log-voters.c \
	dm-log/log-where.c \
	dm-log/log-wide.c \
	dm-log/log-wide.h \
	dm-log/log-words.c \
	dm-log/log-write.c \
	dm-log/record.c \
	dm-log/record.h \
	dm-mirror/admin.c \
	dm-mirror/choice.c \
	dm-mirror/choice.h \
	dm-mirror/digest.c \
	dm-mirror/digest.h \
	dm-mirror/dm-mirror.h \
	dm-mirror/extents.c \
	dm-mirror/extents.h \
	dm-mirror/jobs.c \
	dm-mirror/jobs.h \
	dm-mirror/lifecycle.c \
	dm-mirror/mirror-private.h \
	dm-mirror/range-lock.c \
	dm-mirror/range-lock.h \
	dm-mirror/read-balance.c \
	dm-mirror/read-balance.h \
	dm-mirror/start-answers.c \
	dm-mirror/start-answers.h \
	dm-mirror/start.c \
	dm-mirror/status.c \
	dm-mirror/io/hold.c \
	dm-mirror/io/io-private.h \
	dm-mirror/io/leg-io-burst.c \
	dm-mirror/io/leg-io.c \
	dm-mirror/io/leg-io.h \
	dm-mirror/io/read.c \
	dm-mirror/io/undo.c \
	dm-mirror/io/verify.c \
	dm-mirror/io/verify.h \
	dm-mirror/io/write.c \
	dm-mirror/members/examine.c \
	dm-mirror/members/examine.h \
	dm-mirror/members/lapse.c \
	dm-mirror/members/lapse.h \
	dm-mirror/members/members-drop.c \
	dm-mirror/members/members-loss.c \
	dm-mirror/members/members-private.h \
	dm-mirror/members/members-report.c \
	dm-mirror/members/members-return.c \
	dm-mirror/members/members-slow.c \
	dm-mirror/members/members-table.c \
	dm-mirror/members/members-wrong.c \
	dm-mirror/members/members.c \
	dm-mirror/members/members.h \
	dm-mirror/members/slots.c \
	dm-mirror/members/slots.h \
	dm-mirror/members/wrong-ranges.c \
	dm-mirror/monitor/checkpoint.c \
	dm-mirror/monitor/free-space.c \
	dm-mirror/monitor/free-space.h \
	dm-mirror/monitor/health.c \
	dm-mirror/monitor/health.h \
	dm-mirror/monitor/leg-probes.c \
	dm-mirror/monitor/leg-probes.h \
	dm-mirror/monitor/low-space.h \
	dm-mirror/monitor/monitor-private.h \
	dm-mirror/monitor/monitor.c \
	dm-mirror/monitor/outside-check.c \
	dm-mirror/monitor/outside-writes.c \
	dm-mirror/monitor/outside-writes.h \
	dm-mirror/monitor/probation.c \
	dm-mirror/monitor/slow-legs.c \
	dm-mirror/monitor/slow-legs.h \
	dm-mirror/monitor/watchdog.c \
	dm-mirror/repair/compare.c \
	dm-mirror/repair/compare.h \
	dm-mirror/repair/mirror-damage.c \
	dm-mirror/repair/mirror-damage.h \
	dm-mirror/repair/recent-set.c \
	dm-mirror/repair/recent-set.h \
	dm-mirror/repair/reclaim.c \
	dm-mirror/repair/reconcile.c \
	dm-mirror/repair/reconcile.h \
	dm-mirror/repair/record-findings.c \
	dm-mirror/repair/remote-compare.c \
	dm-mirror/repair/remote-compare.h \
	dm-mirror/repair/repair-counts.c \
	dm-mirror/repair/repair-io.c \
	dm-mirror/repair/repair-io.h \
	dm-mirror/repair/repair-private.h \
	dm-mirror/repair/repair-settle.c \
	dm-mirror/repair/repair.c \
	dm-mirror/repair/repair.h \
	dm-mirror/repair/resync.c \
	dm-mirror/repair/resync.h \
	dm-mirror/repair/scan.c \
	dm-mirror/repair/scan.h \
	dm-mirror/repair/scrub.c \
	dm-mirror/repair/scrub.h \
	dm-mirror/repair/skip.c \
	dm-mirror/repair/unverified.c \
	dm-mirror/repair/unverified.h \
	dm-sum/dm-sum.h \
	dm-sum/sum-batch.c \
	dm-sum/sum-cache.c \
	dm-sum/sum-copies.c \
	dm-sum/sum-digests.c \
	dm-sum/sum-directory.c \
	dm-sum/sum-entries.c \
	dm-sum/sum-flush.c \
	dm-sum/sum-format.c \
	dm-sum/sum-format.h \
	dm-sum/sum-io.c \
	dm-sum/sum-journal.c \
	dm-sum/sum-journal.h \
	dm-sum/sum-leads.c \
	dm-sum/sum-load.c \
	dm-sum/sum-memory.c \
	dm-sum/sum-private.h \
	dm-sum/sum-replay.c \
	dm-sum/sum-room.c \
	dm-sum/sum-start.c \
	dm-sum/sum-suspects.c \
	dm-sum/sum-sync.c \
	dm-sum/sum-upgrade.c \
	dm-sum/sum-verify.c \
	dm-sum/sum-write.c
libdmio_core_la_LIBADD = $(GLIB_LIBS) $(LIBNBD_LIBS) $(LIBURING_LIBS) $(LIBXXHASH_LIBS) -lpthread

# What the leg server needs, too.  It can do without libblkid.
libdmio_util_la_SOURCES = \
	backup/folder-files.c \
	backup/folder-files.h \
	backup/byte-reader.c \
	backup/byte-reader.h \
	backup/usage.c \
	backup/usage.h \
	cluster/room.h \
	cluster/survey-format.c \
	cluster/survey-format.h \
	config/config-file.c \
	config/config-file.h \
	config/refuse.c \
	config/refuse.h \
	config/tag-kinds.c \
	config/tag-private.h \
	base/escape.c \
	base/escape.h \
	base/value.c \
	base/value.h \
	inspect/identity.c \
	inspect/identity.h \
	inspect/mounted.c \
	inspect/mounted.h
libdmio_util_la_LIBADD = $(LIBUDEV_LIBS)

# Volumes.  To be linked before libdmio-core.la.
libdmio_volume_la_SOURCES = \
	assemble/judge.c \
	assemble/judge.h \
	assemble/plan-copies.c \
	assemble/plan-history.c \
	assemble/plan-locate.c \
	assemble/plan-match.c \
	assemble/plan-private.h \
	assemble/plan.c \
	assemble/plan.h \
	assemble/recognise.c \
	assemble/scan.c \
	assemble/scan.h \
	backup/catalog.c \
	backup/catalog.h \
	backup/data-source.c \
	backup/data-source.h \
	backup/folder.c \
	backup/folder.h \
	backup/hints.h \
	backup/label.c \
	backup/label.h \
	backup/reader-lease.c \
	backup/reader-lease.h \
	backup/retention.c \
	backup/retention.h \
	backup/old-blocks.c \
	backup/old-blocks.h \
	backup/periods.c \
	backup/periods.h \
	backup/point.c \
	backup/point.h \
	backup/replicas.c \
	backup/replicas.h \
	backup/snapshot.c \
	backup/tracker.c \
	backup/tracker.h \
	cluster/calls.c \
	cluster/calls.h \
	cluster/claim.c \
	cluster/claim.h \
	cluster/heard-format.h \
	cluster/inventory-rescue.c \
	cluster/inventory-volume.c \
	cluster/inventory.c \
	cluster/inventory.h \
	cluster/known-machines.c \
	cluster/known-machines.h \
	cluster/leftovers.c \
	cluster/leftovers.h \
	cluster/machine.c \
	cluster/machine.h \
	cluster/machine-keys.c \
	cluster/machine-keys.h \
	cluster/machines/away-format.h \
	cluster/machines/away.c \
	cluster/machines/away.h \
	cluster/machines/switch-off.c \
	cluster/machines/switch-off.h \
	cluster/machines/zones.c \
	cluster/machines/zones.h \
	cluster/predecessor.c \
	cluster/predecessor.h \
	cluster/rebuild/absences.c \
	cluster/rebuild/absences.h \
	cluster/rebuild/rebuild-status.c \
	cluster/rebuild/rebuild.c \
	cluster/rebuild/rebuild.h \
	cluster/placement.c \
	cluster/placement.h \
	cluster/room.c \
	cluster/survey.c \
	cluster/survey.h \
	cluster/tombstone.c \
	cluster/tombstone.h \
	config/account.c \
	config/account.h \
	config/dictionary.c \
	config/dictionary.h \
	config/disk-list.c \
	config/disk-list.h \
	config/owner.c \
	config/owner.h \
	config/params-source.c \
	config/params-source.h \
	config/params.c \
	config/params.h \
	config/rebuild-after.c \
	config/rebuild-after.h \
	config/record-room.c \
	config/record-room.h \
	config/retired.c \
	config/retired.h \
	config/sandbox.c \
	config/spec.c \
	config/spec.h \
	config/tag.c \
	config/tag.h \
	devices/devices.c \
	devices/devices.h \
	devices/labelling.c \
	devices/labelling.h \
	devices/overwrite.c \
	devices/overwrite.h \
	devices/sum-files.c \
	devices/sum-store.c \
	devices/sum-store.h \
	devices/write-gate.c \
	devices/write-gate.h \
	inspect/backup-header.c \
	inspect/backup-header.h \
	inspect/contents.c \
	inspect/contents.h \
	inspect/disk-label.c \
	inspect/disk-label.h \
	inspect/foreign.c \
	inspect/foreign.h \
	inspect/inspect-private.h \
	inspect/inspect.c \
	inspect/inspect.h \
	inspect/membership.c \
	inspect/membership.h \
	inspect/partition-table.c \
	inspect/sidecar.c \
	inspect/sidecar.h \
	inspect/stack.c \
	inspect/stack.h \
	inspect/state-file.c \
	inspect/state-file.h \
	inspect/xfs.h \
	volume/apply.c \
	volume/backup-delta.c \
	volume/backup-reports.c \
	volume/backup-reports.h \
	volume/backup-targets.c \
	volume/backup-targets.h \
	volume/events.c \
	volume/events.h \
	volume/health-events.c \
	volume/no-log.c \
	volume/quorum.c \
	volume/reach.c \
	volume/reader.c \
	volume/reconfigure-log.c \
	volume/reconfigure-rebuild.c \
	volume/reconfigure-set.c \
	volume/reconfigure.c \
	volume/registry.c \
	volume/registry.h \
	volume/run.c \
	volume/run.h \
	volume/snapshots/making.c \
	volume/snapshots/making.h \
	volume/snapshots/snapshots-copies.c \
	volume/snapshots/snapshots-directories.c \
	volume/snapshots/snapshots-leases.c \
	volume/snapshots/snapshots-make.c \
	volume/snapshots/snapshots-places.c \
	volume/snapshots/snapshots-private.h \
	volume/snapshots/snapshots-readers.c \
	volume/snapshots/snapshots-restore.c \
	volume/snapshots/snapshots-rollback.c \
	volume/snapshots/snapshots-room.c \
	volume/snapshots/snapshots-spare.c \
	volume/snapshots/snapshots.c \
	volume/snapshots/snapshots.h \
	volume/start-mirror.c \
	volume/start-mirror.h \
	volume/start.c \
	volume/stats.c \
	volume/stats.h \
	volume/volume-private.h \
	volume/volume.c \
	volume/volume.h \
	volume/members/closing.c \
	volume/members/cluster-start.c \
	volume/members/cluster.c \
	volume/members/cluster.h \
	volume/members/labels.c \
	volume/members/labels.h \
	volume/members/legs-change.c \
	volume/members/legs-grow.c \
	volume/members/legs-open.c \
	volume/members/legs-private.h \
	volume/members/legs-return.c \
	volume/members/legs-start.c \
	volume/members/legs.h \
	volume/members/log-files-change.c \
	volume/members/log-files-open.c \
	volume/members/log-files-private.h \
	volume/members/log-files-return.c \
	volume/members/log-files-room.c \
	volume/members/log-files-start.c \
	volume/members/log-files-voters.c \
	volume/members/log-files.h \
	volume/machines/guest.c \
	volume/machines/guest.h \
	volume/machines/incoming.c \
	volume/machines/incoming.h \
	volume/machines/migration.c \
	volume/machines/retire.c \
	volume/machines/retire.h \
	volume/machines/reservations.c \
	volume/machines/reservations.h \
	volume/machines/rebuilder.c \
	volume/machines/rebuilder.h \
	volume/members/returns.c \
	volume/members/returns.h \
	volume/members/spares.c \
	volume/members/spares.h \
	volume/machines/voter-surveys.c \
	volume/machines/voter-surveys.h \
	volume/scrub/scrub-file.c \
	volume/scrub/scrub-record.c \
	volume/scrub/scrub-record.h \
	volume/scrub/scrub.c \
	volume/scrub/scrub.h
libdmio_volume_la_LIBADD = libdmio-util.la \
	$(LIBBLKID_LIBS) $(LIBUDEV_LIBS) $(ZLIB_LIBS)

# New mirrors and the targets of backups.  The plugin needs them only for backup=.
libdmio_offline_la_SOURCES = \
	backup/target/archive.c \
	backup/target/archive.h \
	backup/target/clone.c \
	backup/target/history-area.c \
	backup/target/history-private.h \
	backup/target/history-prune.c \
	backup/target/history-verify.c \
	backup/target/history.c \
	backup/target/history.h \
	backup/target/io.c \
	backup/target/metadata.c \
	backup/target/metadata.h \
	backup/target/qcow2.c \
	backup/target/qcow2.h \
	backup/target/target-private.h \
	backup/target/signatures.c \
	backup/target/space.c \
	backup/target/target-location.c \
	backup/target/target-plan.c \
	backup/target/target-remove.c \
	backup/target/target.c \
	backup/target/target.h \
	backup/target/verify.c \
	backup/target/watch.c \
	create/create-private.h \
	create/create.c \
	create/create.h \
	create/image-copy.c \
	create/image-data.c \
	create/image.c \
	create/source-leg.c \
	create/unfinished.c \
	offline/location.c \
	offline/member.c \
	offline/offline.h \
	offline/own-volume.c

# The files of a host, and its commands for machines.  To be linked before libdmio-volume.la.
libdmio_host_la_SOURCES = \
	host/call.c \
	host/call.h \
	host/commands/announce.c \
	host/commands/announce.h \
	host/commands/delete.c \
	host/commands/delete.h \
	host/commands/destroy.c \
	host/commands/destroy.h \
	host/commands/drain.c \
	host/commands/drain.h \
	host/commands/heal.c \
	host/commands/heal.h \
	host/commands/prune.c \
	host/commands/prune.h \
	host/commands/rebuilds.c \
	host/commands/rebuilds.h \
	host/commands/resync.c \
	host/commands/resync.h \
	host/commands/votes.c \
	host/commands/votes.h \
	host/files.c \
	host/files.h \
	host/follow.c \
	host/follow.h \
	host/former.c \
	host/former.h \
	host/host.c \
	host/host.h \
	host/machines.c \
	host/machines.h \
	host/mirrors.c \
	host/mirrors.h \
	host/parameters.c \
	host/parameters.h \
	host/unseen.c \
	host/unseen.h \
	host/places.c \
	host/places.h
libdmio_host_la_CPPFLAGS = $(AM_CPPFLAGS) $(JSON_GLIB_CFLAGS)
libdmio_host_la_LIBADD = $(JSON_GLIB_LIBS)

# What of libdmio-core.la other programs can use.
lib_LTLIBRARIES = libdmio.la
libdmio_la_SOURCES =
libdmio_la_LIBADD = libdmio-core.la
libdmio_la_LDFLAGS = $(AM_LDFLAGS) -version-info 0:0:0 -Wl,-z,nodelete \
	-Wl,--version-script=$(srcdir)/libdmio.map
EXTRA_libdmio_la_DEPENDENCIES = libdmio.map

# No program needs the .la file, but without it libtool does not know at the
# uninstallation what it has installed.
install-exec-hook:
	rm -f "$(DESTDIR)$(libdir)/libdmio.la"
uninstall-hook:
	for f in `sed -n "s/^library_names='\(.*\)'/\1/p" libdmio.la`; do \
	  rm -f "$(DESTDIR)$(libdir)/$$f"; \
	done
include_HEADERS = dm-io.h

pkgconfigdir = $(libdir)/pkgconfig
pkgconfig_DATA = libdmio.pc

man_MANS = dm-log/dmio-log.5 dm-sum/dmio-sum.5 dm_io.3 libdmio.3
CLEANFILES = $(man_MANS)
EXTRA_DIST = libdmio.map dm-log/dmio-log.pod dm-sum/dmio-sum.pod dm_io.pod libdmio.pod

$(man_MANS): $(top_srcdir)/configure.ac
SUFFIXES = .pod .3 .5
.pod.3:
	$(AM_V_GEN)$(POD2MAN) --utf8 --section=3 --center="dmio" \
	  --release="dmio $(PACKAGE_VERSION)" --name=$(*F) \
	  --errors=die $< > $@.tmp && mv $@.tmp $@
.pod.5:
	$(AM_V_GEN)$(MKDIR_P) $(@D) && $(POD2MAN) --utf8 --section=5 --center="dmio" \
	  --release="dmio $(PACKAGE_VERSION)" --name=$(*F) \
	  --errors=die $< > $@.tmp && mv $@.tmp $@
