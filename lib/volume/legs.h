/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The regions that are the legs of the mirror: open, or missing.  Functions can be called
 * only by the thread of the start, if nothing else is said.
 */

#ifndef DMIO_LEGS_H
#define DMIO_LEGS_H

#include <stdbool.h>

#include "dm-mirror/dm-mirror.h"
#include "volume/overwrite.h"
#include "volume/params.h"

struct claim;
struct legs;

/* Begin to open the regions: all NBD servers are connected to at the same time.  The
 * result is to be freed with legs_free.
 */
extern struct legs *legs_begin (const struct params *params, struct claim *claim);

/* Wait until the regions are open.  One that cannot be opened is missing then; but with
 * log=none or init= all are needed.  Returns false after report_error if the mirror must not
 * be started.
 */
extern bool legs_open (struct legs *legs, const struct params *params);

/* Close those on leg servers that have not taken the term: they are missing. */
extern void legs_close_unclaimed (struct legs *legs);

/* Close all regions.  The mirror must have been freed. */
extern void legs_free (struct legs *legs);

/* End the threads of the regions' devices, so that the process can fork. */
extern void legs_quiesce (struct legs *legs);

/* How many there are, and one of them.  Strings belong to LEGS. */
extern unsigned int legs_count (const struct legs *legs);
extern const struct spec *legs_spec (const struct legs *legs, unsigned int i);
extern struct dm_mirror_leg legs_get (const struct legs *legs, unsigned int i);

/* The names of missing regions, such as "region 'a.img', region 'b.img'", to be freed
 * with g_free; NULL if none is missing.
 */
extern char *legs_missing (const struct legs *legs);

/* For reopen and unopen of dm_mirror_options, from any thread: try again to open a missing
 * region; and close it again, as the mirror cannot use it.  Another disk at its place is not it.
 */
extern bool legs_reopen (struct legs *legs, struct dm_log *log, const char *name,
                         struct io_region *region);
extern void legs_unopen (struct legs *legs, struct io_region *region);

/* For how_used and before_recovery of dm_mirror_options, from any thread.  The second names what is
 * overwritten in a file or disk, unless init=sync or the user's command has looked at that.
 */
extern char *legs_how_used (struct legs *legs, const char *id, const struct io_region *region);
extern void legs_before_recovery (struct legs *legs, const char *id, const struct io_region *region,
                                  const struct io_region *source);

/* legs-change.c: what users change while the mirror runs.  Any thread can call these functions;
 * they wait until regions are open and closed.  A slot is that of a leg in the mirror, and LOG is
 * the mirror's.  They return -1 with a message in *ERROR, to be freed with g_free, if nothing has
 * changed.
 */

/* The slot of the leg with this number or name, or at the place to which this SPEC leads; or -1. */
extern int legs_find_slot (struct dm_mirror *mirror, const char *text);

/* Stop using a leg, and close it. */
extern int legs_fail (struct dm_mirror *mirror, unsigned int slot, char **error);

/* Use a leg again that has failed or is missing, or add a new one.  A leg that is not at its place
 * is recognised, and moves there.  Returns its slot.
 */
struct legs_addition {
  const char *text; /* its number, name or SPEC */
  enum dm_mirror_add add;
  const char *replaces; /* see struct dm_mirror_leg */
  struct dialogue *consent;
};
extern int legs_add (struct legs *legs, struct dm_mirror *mirror, struct dm_log *log,
                     const struct legs_addition *addition, char **error);

/* The leg is at the place TEXT, a SPEC, now: see dm_mirror_move.  Returns the new slot. */
extern int legs_move (struct legs *legs, struct dm_mirror *mirror, struct dm_log *log,
                      unsigned int slot, const char *text, char **error);

/* Forget a leg, and close it: see dm_mirror_remove. */
extern int legs_remove (struct legs *legs, struct dm_mirror *mirror, unsigned int slot,
                        char **error);

/* Make the volume as large as the smallest region is now.  At a start, also call this if regions
 * have other sizes than the log has recorded.
 */
extern int legs_grow (struct legs *legs, struct dm_mirror *mirror, struct dm_log *log,
                      char **error);

/* True if one of these is being done just now, which may take long. */
extern bool legs_are_changing (struct legs *legs);
/* True if the copy of a log beside this leg, which is being added, is just being removed, as the
 * user wishes. */
extern bool legs_is_given_up (struct legs *legs, const char *id);

/* The specs of all regions, each to be released with spec_unref.  Returns how many, up to
 * DM_IO_MAX_REGIONS.  Any thread can call it.
 */
extern unsigned int legs_specs (struct legs *legs, struct spec **specs);
/* The spec of the leg with this id, likewise; or NULL. */
extern struct spec *legs_find_spec (struct legs *legs, const char *id);

/* True if ERR, an errno of dm_bdev_open, says that the device may be there later; false
 * if it is there but cannot be a region, or somebody else has it open.
 */
extern bool may_come_back (const struct spec *spec, int err);

#endif /* DMIO_LEGS_H */
