/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Scripted cases for each step of the argument that batches and the journal are right after a crash
 * (E4, P4).  test-switch-off.sh takes each step out.
 */

#ifndef DMIO_SIM_BATCHES_H
#define DMIO_SIM_BATCHES_H

#include "world.h"

/* True for a flush, and for a batch with one. */
extern bool command_flushes (const struct command *command);

extern void entry_comes_before_its_data (void);
extern void takeover_merges_the_journals (void);
extern void lost_journal_leaves_a_doubt (void);
extern void overtaken_batch_replaces_no_record (void);
extern void servers_remember_a_flush (void);
extern void half_a_flush_is_none (void);
extern void flush_covers_the_journal (void);
extern void failing_log_costs_no_leg (void);
extern void lost_flush_of_log_is_reported (void);
extern void fence_of_log_covers_a_batch (void);
extern void checkpoints_make_no_connections (void);
extern void waiting_writes_share_a_batch (void);
extern void busy_servers_keep_their_batches (void);
extern void batch_takes_its_turn (void);
extern void slow_writes_share_no_batch (void);
extern void earlier_server_takes_its_writes (void);
extern void journal_is_the_exact_record (void);
extern void record_takes_over_from_the_journal (void);

#endif /* DMIO_SIM_BATCHES_H */
