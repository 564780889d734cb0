/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Keeps what is recorded of a running volume up to date: the record in its log (record.h), and the
 * file of state= (state-file.h), which a job writes.  Any thread can call these functions, but for
 * the first and the last two.
 */

#ifndef DMIO_VOLUME_REGISTRY_H
#define DMIO_VOLUME_REGISTRY_H

#include <stdbool.h>
#include <stdint.h>

struct application;
struct dm_mirror;
struct registry;
struct volume;

/* Before legs_adopt and the start of the log, which makes it durable: record the places of the
 * legs, and the settings if none were ever recorded.
 */
extern struct registry *registry_new (struct volume *v, const struct application *a);

/* A state file that cannot be written is a concern of MIRROR, or with NULL of none.  R may be NULL.
 */
extern void registry_report_to (struct registry *r, struct dm_mirror *mirror);

/* The members may have changed: record that now, and report if that fails; or soon, without
 * waiting.
 */
extern void registry_update (struct registry *r);
extern void registry_wake (struct registry *r);

/* After legs_adopt: record what the open members are.  Returns the sector size of the volume, or 0.
 */
extern unsigned int registry_note_members (struct registry *r);

/* Change the record, which is the caller's in between.  registry_end stores and frees it; it is
 * durable if that returns true.  RECORD NULL: no change.
 */
extern char *registry_begin (struct registry *r);
extern bool registry_end (struct registry *r, char *record, char **error);

/* registry_stop writes the file once more, before the log is freed.  R may be NULL. */
extern void registry_stop (struct registry *r);
extern void registry_free (struct registry *r);

/* The places of log= that have a copy now, as a set.  Those of that set BEFORE a command that have
 * none after it are left out by later starts, as a configuration with state= needs no edit.
 */
extern uint64_t registry_named_copies (struct registry *r);
extern void registry_retire_copies (struct registry *r, uint64_t before);

#endif /* DMIO_VOLUME_REGISTRY_H */
