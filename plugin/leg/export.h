/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* One file or disk of a leg server, and who may write there: first the label is looked at (Q1), and
 * then the term (T1).  Any thread can call these functions, but for the first three.
 */

#ifndef DMIO_EXPORT_H
#define DMIO_EXPORT_H

#include "block-device/block-device.h"
#include "leg/fence.h"
#include "leg/recent-writes.h"
#include "leg/written-sums.h"

struct export;

/* PATH and TERMS, the file of the term, are absolute; TERMS NULL: beside PATH.  DIRECT: flags of
 * dm_bdev_open.  NULL after report_error. */
extern struct export *export_open (const char *path, const char *terms, unsigned int direct);

/* After the last request: record how it is left. */
extern void export_seal (struct export *e);

/* E may be NULL. */
extern void export_close (struct export *e);

extern struct block_device *export_bdev (const struct export *e);
extern struct fence *export_fence (const struct export *e);
extern struct recent_writes *export_recent (const struct export *e);
extern struct written_sums *export_written (const struct export *e);

/* The content of REPLICA_RECENT. */
extern GBytes *export_list_recent (struct export *e);

/* As fence_connect. */
extern bool export_connect (struct export *e, const struct replica_wish *wish,
                            const struct term *term, fence_pass *pass);

/* For a connection with this PASS: see REPLICA_MARK.  Its client sees the result in the report. */
extern void export_set_mark (struct export *e, fence_pass pass, const struct replica_mark *mark);

/* A flush has failed: the export no longer passes for one that has kept its cache (Q3). */
extern void export_note_loss (struct export *e);

extern void export_report (struct export *e, struct term_report *report);

#endif /* DMIO_EXPORT_H */
