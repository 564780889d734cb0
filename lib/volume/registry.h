/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Keeps the record in the log (record.h) and the state file (state-file.h) of a running volume up
 * to date.  A job writes the state file.  Any thread can call these functions, except for
 * registry_new, registry_stop and registry_free.
 */

#ifndef DMIO_VOLUME_REGISTRY_H
#define DMIO_VOLUME_REGISTRY_H

#include <stdint.h>

struct application;
struct dm_mirror;
struct record;
struct registry;
struct spec;
struct volume;

/* Records the locations of the legs, and the settings if none were ever recorded.  To be called
 * before legs_adopt, and before the start of the log, which makes the record durable.
 */
extern struct registry *registry_new (struct volume *v, const struct application *a);

/* MIRROR's health shows if the state file cannot be written.  R and MIRROR may be NULL. */
extern void registry_report_to (struct registry *r, struct dm_mirror *mirror);

/* The members may have changed. registry_update records them now, and reports a failure;
 * registry_wake has the job write the state file soon, and never waits.
 */
extern void registry_update (struct registry *r);
extern void registry_wake (struct registry *r);

/* The user has added the leg in SLOT as TEXT.  If that is another path than the one that the leg
 * keeps, record it too, so that a start may name it while the leg is away.
 */
extern bool registry_add_alias (struct registry *r, unsigned int slot, const char *text,
                                char **error);

/* The disk of PART has got a new label, and is about to become a member.  Record its hardware
 * first, so that no start knows the label and cannot tell the disk from a clone (L8).
 */
extern void registry_expect_disk (struct registry *r, const struct spec *part);

/* After legs_adopt: record the identities of the open members.  Returns the volume's sector size,
 * or 0.
 */
extern unsigned int registry_note_members (struct registry *r);

/* registry_begin locks the record and returns a copy to edit. registry_end stores and frees the
 * copy, and returns true if it is durable.  With RECORD NULL it only unlocks.  A change of
 * only the order of lines is not stored.
 */
extern struct record *registry_begin (struct registry *r);
extern bool registry_end (struct registry *r, struct record *record, char **error);

/* registry_stop writes the file once more, before the log is freed.  R may be NULL. */
extern void registry_stop (struct registry *r);
extern void registry_free (struct registry *r);

/* registry_named_copies returns the set of log= locations that have a copy now.  After a command,
 * registry_retire_copies records which locations of the set BEFORE have lost their copy.  Later
 * starts skip those, so that a configuration with state= needs no edit.
 */
extern uint64_t registry_named_copies (struct registry *r);
extern void registry_retire_copies (struct registry *r, uint64_t before);

#endif /* DMIO_VOLUME_REGISTRY_H */
