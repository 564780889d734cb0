# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

AM_CPPFLAGS = -DG_LOG_DOMAIN='"dmio"' -I$(top_srcdir)/lib -I$(srcdir)/lib \
	-I$(top_srcdir)/plugin $(GLIB_CFLAGS) $(LIBNBD_CFLAGS) \
	$(LIBBLKID_CFLAGS) $(LIBUDEV_CFLAGS) $(LIBURING_CFLAGS) $(LIBXXHASH_CFLAGS)
AM_CFLAGS = -pthread $(WARN_CFLAGS) $(SANITIZER_CFLAGS)
AM_LDFLAGS = $(SANITIZER_CFLAGS)

# Tests of the library and of parts of the plugin, in C, with TAP output.
unit_tests = \
	unit/test-async \
	unit/test-buffer-cache \
	unit/test-buffers \
	unit/test-cache \
	unit/test-closer \
	unit/test-damage \
	unit/test-hangs \
	unit/test-control \
	unit/test-direct \
	unit/test-direct-open \
	unit/test-errors \
	unit/test-escape \
	unit/test-file \
	unit/test-file-lease \
	fuzz/test-fuzz-batch \
	fuzz/test-fuzz-log \
	fuzz/test-fuzz-scrub \
	fuzz/test-fuzz-sums \
	fuzz/test-fuzz-term \
	unit/test-identity \
	unit/test-kinds \
	unit/test-ratelimit \
	unit/test-locks \
	unit/test-log \
	unit/test-log-damage \
	unit/test-log-epochs \
	unit/test-log-failures \
	unit/test-log-lease \
	unit/test-log-load \
	unit/test-log-new \
	unit/test-log-overruled \
	unit/test-log-power-cuts \
	unit/test-log-extension \
	unit/test-log-grow \
	unit/test-log-window \
	unit/test-log-slots \
	unit/test-log-version-1 \
	unit/test-log-remove \
	unit/test-log-term \
	unit/test-log-verify \
	unit/test-log-where \
	unit/test-log-wide \
	unit/test-sums \
	unit/test-sums-copies \
	unit/test-sums-memory \
	unit/test-sums-upgrade \
	unit/test-mirror \
	unit/test-mirror-crash \
	unit/test-mirror-damage \
	unit/test-mirror-doubt \
	unit/test-mirror-flush \
	unit/test-mirror-hot-chunk \
	unit/test-mirror-hung-copy \
	unit/test-mirror-kept \
	unit/test-mirror-log \
	unit/test-mirror-loss \
	unit/test-mirror-outage \
	unit/test-mirror-pace \
	unit/test-mirror-partial \
	unit/test-mirror-quorum \
	unit/test-mirror-read \
	unit/test-mirror-read-order \
	unit/test-mirror-move \
	unit/test-mirror-remove \
	unit/test-mirror-repair \
	unit/test-mirror-retry \
	unit/test-mirror-scrub \
	unit/test-mirror-start \
	unit/test-mirror-sums \
	unit/test-mirror-unnoticed \
	unit/test-mirror-clean \
	unit/test-mirror-user \
	unit/test-mirror-wrong \
	nbd/test-nbd \
	nbd/test-nbd-abilities \
	nbd/test-nbd-extents \
	nbd/test-nbd-fast-zero \
	nbd/test-nbd-faults \
	nbd/test-nbd-idle \
	nbd/test-nbd-leaving \
	nbd/test-nbd-losses \
	nbd/test-nbd-silence \
	unit/test-nbd-flow \
	unit/test-ordering \
	unit/test-path \
	unit/test-range-lock \
	unit/test-scheduler \
	unit/test-read-balance \
	unit/test-release \
	nbd/test-reconnect \
	unit/test-recent-writes \
	unit/test-written-sums \
	unit/test-plan \
	unit/test-choice \
	unit/test-recognise \
	unit/test-recovery \
	unit/test-recovery-return \
	unit/test-reply \
	unit/test-request \
	unit/test-reserve \
	unit/test-reserve-chains \
	unit/test-quiesce \
	nbd/test-revive \
	unit/test-ring \
	unit/test-ring-errors \
	unit/test-uring \
	$(sim_tests) \
	unit/test-placement \
	unit/test-record \
	unit/test-retention \
	unit/test-socket-client \
	unit/test-spec \
	unit/test-syscalls \
	unit/test-value \
	unit/test-volume-objects \
	unit/test-volumes \
	unit/test-zeroes

# Tests of the plugin, with real servers and clients.
plugin_tests = \
	backup/test-disks.sh \
	backup/test-faults.sh \
	backup/test-files.sh \
	backup/test-full-record.sh \
	backup/test-history.sh \
	backup/test-hung-leg.sh \
	backup/test-instant.sh \
	backup/test-lost-record.sh \
	backup/test-guards.sh \
	backup/test-stopped.sh \
	backup/test-mistakes.sh \
	backup/test-media.sh \
	backup/test-nested.sh \
	backup/test-two-freezes.sh \
	names/test-ipv6.sh \
	backup/test-schedules.sh \
	backup/test-targets.sh \
	backup/test-rollback.sh \
	backup/test-room.sh \
	backup/test-servers.sh \
	backup/test-snapshot-directories.sh \
	backup/test-snapshot-fenced.sh \
	backup/test-snapshot-machines.sh \
	backup/test-snapshot-mounts.sh \
	backup/test-snapshot-readers.sh \
	backup/test-snapshot-races.sh \
	backup/test-snapshot-rot.sh \
	backup/test-snapshot-scrubs.sh \
	backup/test-snapshot-writes.sh \
	backup/test-snapshots.sh \
	compat/test-stored.sh \
	$(disk_tests) \
	device/test-file.sh \
	device/test-fuse.sh \
	device/test-late-open.sh \
	device/test-searches.sh \
	device/test-beneath.sh \
	device/test-points.sh \
	device/test-snapshot.sh \
	integrity/test-disks.sh \
	integrity/test-files.sh \
	integrity/test-journal.sh \
	integrity/test-machines.sh \
	integrity/test-read-only-leg.sh \
	integrity/test-unusable-log.sh \
	integrity/test-table-cost.sh \
	plugin/test-background.sh \
	plugin/test-bad-input.sh \
	plugin/test-block-device.sh \
	plugin/test-block-size.sh \
	plugin/test-config.sh \
	plugin/test-control.sh \
	plugin/test-control-limits.sh \
	crash/test-cluster.sh \
	crash/test-crash.sh \
	crash/test-life.sh \
	crash/test-operator-real.sh \
	crash/test-rot.sh \
	crash/test-failover.sh \
	nbd/test-terms.sh \
	nbd/test-replicas-back.sh \
	nbd/test-replicas-start.sh \
	nbd/test-slow-fence.sh \
	nbd/test-stray-term.sh \
	nbd/test-term-file.sh \
	crash/test-crash-log-servers.sh \
	crash/test-crash-remotes.sh \
	plugin/test-debug.sh \
	plugin/test-compare.sh \
	plugin/test-completion.sh \
	space/test-account-clones.sh \
	space/test-account.sh \
	space/test-account-logs.sh \
	space/test-rebuild-cancel.sh \
	space/test-checksums.sh \
	space/test-file-systems.sh \
	space/test-xfs.sh \
	space/test-files.sh \
	space/test-last-room.sh \
	space/test-machines.sh \
	space/test-sizes.sh \
	space/test-thick.sh \
	space/test-trims.sh \
	space/test-upgrade.sh \
	space/test-zeroes.sh \
	succession/test-dead-claimant.sh \
	succession/test-restored.sh \
	succession/test-suspend.sh \
	names/test-by-hand.sh \
	names/test-cluster.sh \
	names/test-cluster-many.sh \
	names/test-cluster-addresses.sh \
	names/test-grow-machines.sh \
	names/test-leftovers.sh \
	names/test-retired.sh \
	names/test-lingering.sh \
	names/test-only-copies.sh \
	names/test-destroy-claim.sh \
	names/test-destroy-doubts.sh \
	names/test-destroy-half-moved.sh \
	names/test-lost-witness.sh \
	names/test-unfinished-voter.sh \
	names/test-room.sh \
	names/test-machine-away.sh \
	names/test-machine-check.sh \
	names/test-machine-codes.sh \
	names/test-machine-doubts.sh \
	names/test-machine-hangs.sh \
	names/test-machine-keys.sh \
	names/test-machine-list.sh \
	names/test-machine-metrics.sh \
	names/test-machine-spares.sh \
	names/test-machine-moves.sh \
	names/test-rebuild.sh \
	names/test-rebuild-stopped.sh \
	names/test-former.sh \
	names/test-rebuild-away.sh \
	names/test-rebuild-dead-disk.sh \
	names/test-rebuild-returns.sh \
	names/test-rebuild-obstacles.sh \
	names/test-rescues.sh \
	names/test-standby.sh \
	names/test-machine-spellings.sh \
	names/test-machine-stores.sh \
	names/test-machine-unserved.sh \
	names/test-machine-waits.sh \
	names/test-machine-zones.sh \
	names/test-cluster-swaps.sh \
	names/test-cluster-moves.sh \
	names/test-cluster-dead.sh \
	names/test-blank-machine.sh \
	names/test-calls.sh \
	names/test-cancelled-move.sh \
	names/test-costs.sh \
	names/test-drain.sh \
	names/test-heal.sh \
	names/test-drain-restart.sh \
	names/test-drain-return.sh \
	names/test-drain-gives-way.sh \
	names/test-heal-loss.sh \
	names/test-late-loss.sh \
	names/test-heal-own-files.sh \
	names/test-cluster-tasks.sh \
	names/test-cluster-pace.sh \
	names/test-cluster-keys.sh \
	names/test-cluster-quorum.sh \
	names/test-cluster-waits.sh \
	names/test-cluster-attach.sh \
	names/test-hung-kill.sh \
	names/test-hung-kill-state.sh \
	names/test-hung-log-disk.sh \
	names/test-hung-machine-log.sh \
	names/test-owner.sh \
	names/test-terminal.sh \
	names/test-every-command.sh \
	names/test-device-takeover.sh \
	guests/test-busy-source.sh \
	guests/test-hook.sh \
	guests/test-moves.sh \
	guests/test-schedules.sh \
	names/test-device.sh \
	names/test-hung-sidecars.sh \
	names/test-hung-start.sh \
	nbd/test-far-compare.sh \
	names/test-create.sh \
	names/test-clones.sh \
	names/test-twin-disks.sh \
	names/test-create-from-disk.sh \
	names/test-create-from-leg.sh \
	names/test-create-killed.sh \
	names/test-plans.sh \
	names/test-create-disks.sh \
	names/test-many.sh \
	names/test-named.sh \
	names/test-newer-file.sh \
	names/test-user.sh \
	plugin/test-device-names.sh \
	plugin/test-dmioctl.sh \
	plugin/test-late-client.sh \
	plugin/test-legs-change.sh \
	plugin/test-legs-refused.sh \
	plugin/test-dmioctl-log.sh \
	plugin/test-dump-plugin.sh \
	plugin/test-events.sh \
	plugin/test-evidence.sh \
	plugin/test-scattered.sh \
	plugin/test-exports.sh \
	plugin/test-extents.sh \
	plugin/test-fail-closes.sh \
	plugin/test-failing-flush.sh \
	plugin/test-failing-region.sh \
	clients/test-fio-verify.sh \
	clients/test-hangup.sh \
	clients/test-luks.sh \
	plugin/test-health.sh \
	plugin/test-hung-checkpoint.sh \
	plugin/test-hung-commands.sh \
	plugin/test-hung-direct.sh \
	plugin/test-overwrite-hung.sh \
	plugin/test-caught.sh \
	plugin/test-slow-leg.sh \
	crash/test-hangs.sh \
	plugin/test-idle.sh \
	plugin/test-install.sh \
	plugin/test-integrity.sh \
	plugin/test-integrity-files.sh \
	plugin/test-integrity-disks.sh \
	plugin/test-integrity-servers.sh \
	plugin/test-integrity-foreign.sh \
	plugin/test-log-copies.sh \
	plugin/test-log-first-start.sh \
	plugin/test-log-geometry.sh \
	plugin/test-log-legs.sh \
	plugin/test-log-locked.sh \
	clients/test-model.sh \
	clients/test-multi-conn.sh \
	plugin/test-metrics.sh \
	plugin/test-names.sh \
	plugin/test-paths.sh \
	plugin/test-spellings.sh \
	plugin/test-tags.sh \
	nbd/test-nbd-background.sh \
	nbd/test-nbd-block-size.sh \
	nbd/test-nbd-deaths.sh \
	nbd/test-nbd-errors.sh \
	nbd/test-nbd-flush.sh \
	nbd/test-nbd-killed.sh \
	nbd/test-nbd-lost.sh \
	nbd/test-nbd-model.sh \
	nbd/test-nbd-paused.sh \
	nbd/test-nbd-readonly.sh \
	nbd/test-nbd-refused.sh \
	nbd/test-nbd-regions.sh \
	nbd/test-nbd-servers.sh \
	nbd/test-nbd-sigterm.sh \
	nbd/test-nbd-slow.sh \
	nbd/test-nbd-stopped.sh \
	nbd/test-nbd-timeout.sh \
	nbd/test-state-export.sh \
	nbd/test-other-servers.sh \
	clients/test-nbdcopy.sh \
	nbd/test-netns-cable.sh \
	nbd/test-netns-resolver.sh \
	plugin/test-parts.sh \
	clients/test-qemu-img.sh \
	clients/test-qemu-io.sh \
	plugin/test-read.sh \
	plugin/test-read-only-device.sh \
	plugin/test-readonly.sh \
	plugin/test-recovery-all-dead.sh \
	plugin/test-recovery-changed.sh \
	plugin/test-members.sh \
	plugin/test-messages.sh \
	plugin/test-overwrite.sh \
	plugin/test-overwrite-mounted.sh \
	plugin/test-owner.sh \
	clients/test-flush-clients.sh \
	plugin/test-displaced.sh \
	plugin/test-legs-overwritten.sh \
	plugin/test-links.sh \
	plugin/test-log-change.sh \
	plugin/test-add-safety.sh \
	plugin/test-added-log.sh \
	plugin/test-attach.sh \
	nbd/test-late-write.sh \
	nbd/test-leg-batches.sh \
	nbd/test-leg-directory.sh \
	nbd/test-leg-depth.sh \
	nbd/test-leg-server.sh \
	plugin/test-other-disk.sh \
	plugin/test-recovery-edited.sh \
	plugin/test-recovery-failed-write.sh \
	plugin/test-recovery-first-leg.sh \
	plugin/test-recovery-full.sh \
	plugin/test-recovery-hang.sh \
	plugin/test-recovery-interrupted.sh \
	plugin/test-recovery-last-chunk.sh \
	plugin/test-recovery-read-error.sh \
	plugin/test-recovery-thin.sh \
	plugin/test-repeats.sh \
	plugin/test-requests.sh \
	plugin/test-layers.sh \
	plugin/test-same-storage.sh \
	plugin/test-scrub.sh \
	plugin/test-scrub-disk.sh \
	plugin/test-shutdown.sh \
	plugin/test-size.sh \
	plugin/test-split-brain.sh \
	plugin/test-systemd.sh \
	nbd/test-start-silent.sh \
	plugin/test-start-table.sh \
	nbd/test-tls.sh \
	nbd/test-tls-authority.sh \
	nbd/test-tls-cipher.sh \
	nbd/test-tls-refused.sh \
	nbd/test-tls-stuck.sh

# Tests that a sanitizer adds nothing to, or that cannot run with one.
plain_tests = \
	backup/test-retention.sh \
	backup/test-stale-volume.sh \
	compat/test-batches.sh \
	compat/test-device.sh \
	compat/test-duplicates.sh \
	compat/test-guests.sh \
	compat/test-idle-starts.sh \
	compat/test-labels.sh \
	compat/test-moving-vote.sh \
	compat/test-rebuilt.sh \
	compat/test-backups.sh \
	compat/test-releases.sh \
	compat/test-snapshots.sh \
	compat/test-upgrade.sh \
	csi/test-controller.sh \
	csi/test-image.sh \
	csi/test-kubelet.sh \
	csi/test-node.sh \
	csi/test-turnover.sh \
	docs/test-manual.sh \
	docs/test-rules.sh \
	$(sim_scripts) \
	failover/test-day-two.sh \
	failover/test-unattended.sh \
	failover/test-pacemaker.sh \
	guests/test-mishaps.sh \
	harness/test-listed.sh \
	harness/test-processes.sh \
	harness/test-runner.sh \
	lint/test-lint.sh \
	plugin/test-resource-agent.sh \
	plugin/test-examples.sh \
	plugin/test-valgrind.sh

# The same, and in a virtual machine, whose system is its own.
vm_tests = \
	clients/test-guestfish.sh \
	guests/test-libvirt-faults.sh \
	guests/test-libvirt-uses.sh \
	guests/test-libvirt.sh \
	vm/test-device.sh \
	vm/test-failover-guest.sh \
	vm/test-kernel-client.sh \
	vm/test-packages.sh \
	vm/test-power-cut.sh

TESTS = $(unit_tests) $(plugin_tests)
if !SANITIZER
TESTS += $(plain_tests) $(vm_tests)
endif

include $(srcdir)/runner/sets.am

load_programs = clients/client-model crash/crash-load device/device-user guests/blocks
check_PROGRAMS = $(unit_tests) $(load_programs)
device_device_user_LDADD =
guests_blocks_LDADD =
check_LTLIBRARIES = lib/libtest.la
lib_libtest_la_SOURCES = \
	lib/async-cases.c \
	lib/async-cases.h \
	lib/fast-clock.c \
	lib/log-fixture.c \
	lib/log-changes.h \
	lib/log-fixture.h \
	lib/log-lines.c \
	lib/log-lines.h \
	lib/memory-cases.c \
	lib/memory-cases.h \
	lib/mirror-fixture.c \
	lib/mirror-fixture.h \
	lib/mock-device.c \
	lib/mock-device.h \
	lib/mock-power.c \
	lib/mock-script.c \
	lib/mock-script.h \
	lib/test-util.h \
	lib/volume.c \
	lib/volume.h
lib_libtest_la_LIBADD = ../lib/libdmio-core.la
LDADD = lib/libtest.la $(GLIB_LIBS)

unit_test_control_SOURCES = \
	unit/test-control.c \
	fuzz/fuzz-control.c \
	../plugin/control/exchange.c \
	../plugin/control/frame.c \
	../plugin/control/message.c \
	../plugin/control/span.c
unit_test_control_CPPFLAGS = $(AM_CPPFLAGS) $(JSON_GLIB_CFLAGS)
unit_test_control_LDADD = ../lib/libdmio-util.la $(GLIB_LIBS) $(JSON_GLIB_LIBS)
unit_test_escape_LDADD = ../lib/libdmio-util.la $(LDADD)
unit_test_recent_writes_SOURCES = unit/test-recent-writes.c ../plugin/leg/writes/recent-writes.c
unit_test_written_sums_SOURCES = unit/test-written-sums.c ../plugin/leg/writes/written-sums.c
unit_test_reply_SOURCES = unit/test-reply.c ../plugin/request/reply.c
unit_test_socket_client_SOURCES = unit/test-socket-client.c ../plugin/tool/attach/socket-client.c \
	../plugin/tool/die.c ../plugin/tool/options.c ../plugin/tool/terminal.c
unit_test_socket_client_LDADD = ../lib/libdmio-util.la $(GLIB_LIBS)

unit_test_log_version_1_SOURCES = unit/test-log-version-1.c
unit_test_log_version_1_CPPFLAGS = $(AM_CPPFLAGS) -DTEST_DATA='"$(abs_srcdir)/data"'

spec_libs = ../lib/libdmio-volume.la $(LDADD)
unit_test_spec_SOURCES = unit/test-spec.c
unit_test_spec_LDADD = $(spec_libs)
unit_test_record_SOURCES = unit/test-record.c
unit_test_record_LDADD = $(spec_libs)
unit_test_retention_SOURCES = unit/test-retention.c
unit_test_retention_LDADD = $(spec_libs)
unit_test_placement_SOURCES = unit/test-placement.c
unit_test_placement_LDADD = $(spec_libs)
unit_test_path_SOURCES = unit/test-path.c
unit_test_path_LDADD = $(spec_libs)
unit_test_value_SOURCES = unit/test-value.c fuzz/fuzz-spec.c \
	../plugin/tool/options.c ../plugin/tool/terminal.c ../plugin/tool/dmioctl-text.c ../plugin/tool/dmioctl-value.c
unit_test_value_CPPFLAGS = $(AM_CPPFLAGS) $(JSON_GLIB_CFLAGS)
unit_test_value_LDADD = $(spec_libs) $(JSON_GLIB_LIBS)
unit_test_plan_LDADD = $(spec_libs)
unit_test_recognise_LDADD = $(spec_libs)

unit_test_cache_SOURCES = unit/test-cache.c unit/loop-device.c unit/loop-device.h lib/test-files.h
unit_test_file_SOURCES = unit/test-file.c lib/test-files.h
unit_test_kinds_SOURCES = \
	unit/test-kinds.c \
	unit/kinds.c \
	unit/kinds.h \
	unit/kinds-callbacks.c \
	unit/kinds-data.c \
	unit/kinds-release.c \
	unit/kinds-requests.c \
	$(nbdkit_server)
unit_test_locks_SOURCES = unit/test-locks.c lib/test-files.h

sums_fixture = unit/sums-fixture.c unit/sums-fixture.h
unit_test_sums_SOURCES = unit/test-sums.c $(sums_fixture)
unit_test_sums_copies_SOURCES = unit/test-sums-copies.c $(sums_fixture)
unit_test_sums_memory_SOURCES = unit/test-sums-memory.c $(sums_fixture)
unit_test_sums_upgrade_SOURCES = unit/test-sums-upgrade.c $(sums_fixture)

# The fuzz targets without libFuzzer: see fuzz/fuzz.h.
mutate = fuzz/fuzz.c fuzz/fuzz.h fuzz/mutate.c
log_image = fuzz/log-image.c fuzz/log-image.h fuzz/sparse-device.c fuzz/sparse-device.h
fuzz_test_fuzz_batch_SOURCES = fuzz/test-fuzz-batch.c fuzz/fuzz-batch.c $(mutate)
fuzz_test_fuzz_log_SOURCES = \
	fuzz/test-fuzz-log.c \
	fuzz/fuzz-log.c \
	../plugin/tool/dmioctl-log.c \
	../plugin/tool/options.c \
	../plugin/tool/terminal.c \
	../plugin/tool/dmioctl-text.c \
	../plugin/tool/dmioctl-value.c \
	$(mutate) \
	$(log_image)
fuzz_test_fuzz_log_CPPFLAGS = $(AM_CPPFLAGS) $(JSON_GLIB_CFLAGS)
fuzz_test_fuzz_log_LDADD = $(spec_libs) $(JSON_GLIB_LIBS)
fuzz_test_fuzz_scrub_SOURCES = \
	fuzz/test-fuzz-scrub.c \
	fuzz/fuzz-scrub.c \
	$(mutate)
fuzz_test_fuzz_scrub_LDADD = $(spec_libs)
fuzz_test_fuzz_sums_SOURCES = \
	fuzz/test-fuzz-sums.c \
	fuzz/fuzz-sums.c \
	fuzz/sums-image.c \
	fuzz/sums-image.h \
	fuzz/sums-input.h \
	$(mutate) \
	$(log_image)
fuzz_test_fuzz_sums_LDADD = $(LDADD) $(LIBXXHASH_LIBS)
fuzz_test_fuzz_term_SOURCES = \
	fuzz/test-fuzz-term.c \
	fuzz/fuzz-term.c \
	fuzz/report-error.c \
	../plugin/leg/fence.c \
	$(mutate)

doubt = unit/doubt.c unit/doubt.h
unit_test_mirror_doubt_SOURCES = unit/test-mirror-doubt.c $(doubt)
unit_test_mirror_pace_SOURCES = unit/test-mirror-pace.c $(doubt)
unit_test_mirror_partial_SOURCES = unit/test-mirror-partial.c $(doubt)
unit_test_mirror_scrub_SOURCES = unit/test-mirror-scrub.c $(doubt)
unit_test_mirror_unnoticed_SOURCES = unit/test-mirror-unnoticed.c $(doubt)

fake_server = nbd/nbd-fixture.h nbd/fake-server.c nbd/fake-server.h
nbdkit_server = lib/nbdkit-server.c lib/nbdkit-server.h
nbd_test_nbd_SOURCES = nbd/test-nbd.c $(fake_server)
nbd_test_nbd_abilities_SOURCES = nbd/test-nbd-abilities.c $(fake_server)
nbd_test_nbd_fast_zero_SOURCES = nbd/test-nbd-fast-zero.c $(fake_server)
nbd_test_nbd_extents_SOURCES = nbd/test-nbd-extents.c $(fake_server)
nbd_test_nbd_faults_SOURCES = nbd/test-nbd-faults.c $(fake_server)
nbd_test_nbd_idle_SOURCES = nbd/test-nbd-idle.c $(fake_server)
nbd_test_nbd_leaving_SOURCES = nbd/test-nbd-leaving.c $(fake_server)
nbd_test_nbd_losses_SOURCES = nbd/test-nbd-losses.c $(fake_server)
nbd_test_nbd_silence_SOURCES = nbd/test-nbd-silence.c $(fake_server)
nbd_test_reconnect_SOURCES = nbd/test-reconnect.c $(fake_server)
unit_test_quiesce_SOURCES = unit/test-quiesce.c lib/test-files.h $(nbdkit_server)
nbd_test_revive_SOURCES = nbd/test-revive.c $(fake_server) $(nbdkit_server)

# The calls of the library to these go to the test instead.
comma = ,
empty =
space = $(empty) $(empty)
wrap = -Wl,--wrap=$(subst $(space),$(comma)--wrap=,$(strip $(1)))

# Tests on mock devices that wait for the library's timers: see lib/fast-clock.c.
fast_clock_tests = \
	unit/test-log \
	unit/test-log-epochs \
	unit/test-log-lease \
	unit/test-log-load \
	unit/test-log-wide \
	unit/test-mirror-clean \
	unit/test-mirror-doubt \
	unit/test-mirror-flush \
	unit/test-mirror-hot-chunk \
	unit/test-mirror-hung-copy \
	unit/test-mirror-kept \
	unit/test-mirror-loss \
	unit/test-mirror-outage \
	unit/test-mirror-partial \
	unit/test-mirror-quorum \
	unit/test-mirror-retry \
	unit/test-mirror-start \
	unit/test-mirror-unnoticed \
	unit/test-mirror-user \
	unit/test-mirror-wrong \
	unit/test-recovery \
	unit/test-recovery-return \
	unit/test-sums-copies \
	unit/test-sums-memory \
	unit/test-log-remove \
	unit/test-mirror-read \
	unit/test-mirror-remove
clock_calls = clock_gettime g_get_monotonic_time g_get_real_time g_usleep nanosleep \
	clock_nanosleep pthread_cond_signal pthread_cond_broadcast pthread_cond_timedwait \
	sem_timedwait sem_clockwait
AM_LDFLAGS += $(if $(filter $@,$(fast_clock_tests)),$(call wrap,$(clock_calls)))

nbd_test_nbd_idle_LDFLAGS = $(AM_LDFLAGS) $(call wrap,pthread_create)

no_memory = malloc calloc realloc reallocarray aligned_alloc posix_memalign \
	strdup g_malloc g_malloc0 g_malloc_n g_malloc0_n g_realloc \
	g_realloc_n g_strdup g_try_malloc g_try_malloc0 g_try_malloc_n \
	g_try_malloc0_n g_try_realloc g_try_realloc_n pthread_create
unit_test_release_SOURCES = \
	unit/test-release.c \
	unit/loop-device.c \
	unit/loop-device.h \
	lib/test-files.h
unit_test_reserve_SOURCES = unit/test-reserve.c unit/no-memory.c unit/no-memory.h
unit_test_reserve_LDFLAGS = $(AM_LDFLAGS) $(call wrap,$(no_memory))
unit_test_reserve_chains_SOURCES = unit/test-reserve-chains.c unit/no-memory.c unit/no-memory.h
unit_test_reserve_chains_LDFLAGS = $(AM_LDFLAGS) $(call wrap,$(no_memory))

system_calls = preadv preadv64 preadv2 preadv64v2 pwritev pwritev64 pwritev2 \
	pwritev64v2 fdatasync fsync fallocate fallocate64 fcntl fcntl64 \
	lseek lseek64 pread pread64 pwrite pwrite64
unit_test_syscalls_SOURCES = unit/test-syscalls.c lib/test-files.h
unit_test_syscalls_LDFLAGS = $(AM_LDFLAGS) $(call wrap,$(system_calls))
nbd_test_nbd_leaving_LDFLAGS = $(AM_LDFLAGS) $(call wrap,poll)

direct_regions = \
	unit/direct-regions.c \
	unit/direct-regions.h \
	unit/loop-device.c \
	unit/loop-device.h \
	lib/test-files.h
unit_test_direct_SOURCES = unit/test-direct.c $(direct_regions)
unit_test_direct_open_SOURCES = unit/test-direct-open.c $(direct_regions)
unit_test_direct_open_LDFLAGS = $(AM_LDFLAGS) $(call wrap,statx pread pread64)

# What the kernel and udev say of disks.
udev_calls = udev_device_new_from_devnum udev_device_unref \
	udev_device_get_devtype udev_device_get_sysattr_value \
	udev_device_get_property_value \
	udev_device_get_parent_with_subsystem_devtype
unit_test_identity_SOURCES = \
	unit/test-identity.c \
	unit/loop-device.c \
	unit/loop-device.h \
	lib/test-files.h
unit_test_identity_LDADD = $(spec_libs)
unit_test_identity_LDFLAGS = $(AM_LDFLAGS) $(call wrap,$(udev_calls) stat statfs statx)
unit_test_volumes_SOURCES = unit/test-volumes.c $(nbdkit_server)
unit_test_volumes_CPPFLAGS = $(AM_CPPFLAGS) \
	-DLEG_PLUGIN='"$(abs_top_builddir)/plugin/.libs/nbdkit-dmio-leg-plugin.so"'
unit_test_volumes_LDADD = $(spec_libs)
unit_test_volumes_LDFLAGS = $(AM_LDFLAGS) $(call wrap,open close stat realpath faccessat)
unit_test_volume_objects_LDADD = $(spec_libs)
unit_test_volume_objects_LDFLAGS = $(AM_LDFLAGS) $(call wrap,g_file_set_contents_full)

unit_test_mirror_move_LDFLAGS = $(AM_LDFLAGS) $(call wrap,dm_log_begin)

ring_calls = io_uring_queue_init_params io_uring_queue_exit io_uring_submit \
	io_uring_submit_and_wait
ring_faults = unit/ring-faults.c unit/ring-faults.h
unit_test_ring_SOURCES = unit/test-ring.c $(ring_faults)
unit_test_ring_LDFLAGS = $(AM_LDFLAGS) $(call wrap,$(ring_calls) g_usleep)
unit_test_ring_errors_SOURCES = unit/test-ring-errors.c lib/test-files.h $(ring_faults)
unit_test_ring_errors_LDFLAGS = $(AM_LDFLAGS) $(call wrap,$(ring_calls))

clients_client_model_SOURCES = clients/client-model.c lib/nbd-load.c lib/nbd-load.h
clients_client_model_LDADD = $(LIBNBD_LIBS) -lpthread

crash_crash_load_SOURCES = \
	crash/crash-load.c \
	crash/crash-model.c \
	crash/crash-model.h \
	lib/nbd-load.c \
	lib/nbd-load.h
crash_crash_load_LDADD = $(LIBNBD_LIBS) -lpthread

include $(srcdir)/sim/sim.am
include $(srcdir)/crash/files.am
include $(srcdir)/disks/files.am

TEST_EXTENSIONS = .sh
LOG_COMPILER = bash $(srcdir)/lib/timed.sh
SH_LOG_COMPILER = $(LOG_COMPILER) bash
# A case that fails shows at once, so that an interrupted run can keep it.
LOG_DRIVER = env AM_TAP_AWK='stdbuf -oL $(AWK)' $(SHELL) \
	$(top_srcdir)/build-aux/tap-driver.sh
# GLib before 2.76 hands memory from thread to thread under locks that ThreadSanitizer does not see.
AM_TESTS_ENVIRONMENT = \
	DMIO_CC='$(CC)' \
	DMIO_PRELOAD='$(SANITIZER_PRELOAD)' \
	DMIO_SANITIZER_CFLAGS='$(SANITIZER_CFLAGS)'; \
	export DMIO_CC DMIO_PRELOAD DMIO_SANITIZER_CFLAGS; \
	case $$DMIO_PRELOAD in *tsan*) G_SLICE=always-malloc; export G_SLICE;; esac;

EXTRA_DIST = \
	backup/backup.sh \
	backup/gated-leg.sh \
	backup/sequence.py \
	backup/stalled.py \
	$(plugin_tests) \
	$(plain_tests) \
	$(vm_tests) \
	$(disk_files) \
	$(process_files) \
	.shellcheckrc \
	README.md \
	data/log-version-1-clean \
	data/log-version-1-dirty \
	device/ends.sh \
	device/guest.sh \
	device/loads.sh \
	device/table.sh \
	integrity/rot.sh \
	lib/client.py \
	plugin/check-metrics.py \
	plugin/contract.c \
	plugin/control.py \
	plugin/control-limits.py \
	fuzz/fuzz-control.dict \
	coverage.sh \
	csi/cluster.sh \
	csi/controller.py \
	csi/csi.sh \
	csi/driver.py \
	csi/image.sh \
	csi/node.py \
	csi/turnover.py \
	docs/check-pages.py \
	docs/run-page.py \
	docs/three-hosts.sh \
	failover/kubernetes-nodes.sh \
	failover/kubernetes.sh \
	failover/clients.sh \
	failover/nodes.sh \
	failover/own-namespaces.sh \
	failover/writer.py \
	fuzz/fuzz-spec.dict \
	fuzz/fuzz.mk \
	fuzz/fuzz.sh \
	fuzz/write-seeds.c \
	lib/processes.sh \
	lib/timed.sh \
	lint/cleanups.h \
	lint/exempt \
	lint/lint.sh \
	lib/hangs.sh \
	lib/loops.sh \
	lib/leg-servers.sh \
	lib/machines.sh \
	lib/mirror.sh \
	guests/console.py \
	guests/guests.sh \
	guests/libvirt.sh \
	names/cluster.sh \
	names/costs.py \
	names/distant.py \
	names/device.sh \
	names/named.sh \
	lib/own-mounts.sh \
	lib/preload.c \
	space/load.py \
	space/space.sh \
	succession/suspend.c \
	vm/lvm-compare.sh \
	lib/functions.sh \
	lib/release.sh \
	nbd/batches.py \
	nbd/in_flight.py \
	lib/listen.py \
	other-release.sh \
	lib/load.py \
	plugin/layers.py \
	lib/remotes.sh \
	lib/scrub.sh \
	run.sh \
	runner/build.sh \
	runner/checks.sh \
	runner/jobs.py \
	runner/main.py \
	runner/pool.py \
	runner/report.py \
	runner/results.py \
	runner/runs.py \
	runner/stage.py \
	runner/supervise.py \
	runner/tree.py \
	$(sim_release_tests) \
	$(sim_files) \
	lib/source.sh \
	lib/stop.sh \
	nbd/stuck-tls.py \
	nbd/tls.sh \
	vm/build-initramfs.sh \
	vm/database-guest.sh \
	vm/database.sh \
	vm/functions.sh \
	vm/hotplug-guest.sh \
	vm/hotplug.sh \
	vm/init \
	vm/guests-guest.sh \
	vm/machines-guest.sh \
	vm/reboots-guest.sh \
	vm/reboots.sh \
	vm/stack-guest.sh \
	vm/stack.sh \
	vm/systemd.sh
