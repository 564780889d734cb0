/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The regions that are the legs of a volume, open or missing: which is which leg of the mirror, and
 * how users add, move and remove them.  A slot is that of a leg in the mirror.
 */

#ifndef DMIO_VOLUME_LEGS_H
#define DMIO_VOLUME_LEGS_H

#include "dm-mirror/dm-mirror.h"
#include "cluster/claim.h"
#include "volume/discover.h"
#include "devices/devices.h"
#include "config/params.h"

struct legs;

/*----------------------------------------------------------------------
 * The start: by one thread, in this order
 */

/* Begin to open the regions.  The arguments must live as long as the result. */
extern struct legs *legs_new (const struct params *params, const struct discovery *found,
                              const struct volume_owner *owner, struct devices *devices,
                              struct claim *claim);
/* Wait until they are open.  One that cannot be is missing; with log=none or init= all are needed.
 */
extern bool legs_open (struct legs *legs, char **error);
/* The regions of the parameters have changed since: begin to open the new ones, for legs_open. */
extern void legs_follow_params (struct legs *legs);
/* Close those on leg servers that have not taken the term: they are missing. */
extern void legs_close_unclaimed (struct legs *legs);
/* Before the claim: if two addresses lead to the leg with this IDENTITY, use that of the log, ID.
 */
extern void legs_prefer_place (struct legs *legs, const char *id, const char *identity);
/* For a log that was loaded: report the legs that have moved, and let LOG record their places,
 * names and options with dm_log_start; and judge them.  Those that are foreign are missing.
 */
extern bool legs_match (struct legs *legs, struct dm_log *log, char **error);
/* The mirror has been made of them, unless it is NULL. */
extern void legs_attach (struct legs *legs, struct dm_log *log, struct dm_mirror *mirror);

/* Until the mirror is started: how many regions there are, and one of them. */
extern unsigned int legs_count (const struct legs *legs);
extern const struct device *legs_device (const struct legs *legs, unsigned int i);
extern struct dm_mirror_leg legs_get (const struct legs *legs, unsigned int i);

/* Close all regions, after the mirror was freed.  LEGS may be NULL. */
extern void legs_free (struct legs *legs);

/*----------------------------------------------------------------------
 * By any thread.  These never wait for a change.
 */

/* The specs of all regions; and that of the leg with this id, to be released, or NULL. */
extern GPtrArray *legs_specs (struct legs *legs);
extern struct spec *legs_find_spec (struct legs *legs, const char *id);

/* For the functions of these names in struct dm_mirror_options. */
extern bool legs_reopen (struct legs *legs, const char *name, struct io_region *region);
extern void legs_unopen (struct legs *legs, const struct io_region *region);
extern struct dm_mirror_verdict legs_judge (struct legs *legs, const char *id,
                                            const struct io_region *region,
                                            const struct io_region *source);
extern void legs_before_recovery (struct legs *legs, const char *id, const struct io_region *region,
                                  const struct io_region *source);

/* False if a label shows that the region of this leg belongs to another mirror now. */
extern bool legs_is_unclaimed (struct legs *legs, const char *id, char **error);
/* True while the sidecar of this leg, which is being added, is discarded as the user wishes. */
extern bool legs_is_discarding (struct legs *legs, const char *id);
/* True while a change is under way. */
extern bool legs_are_changing (struct legs *legs);

/* The slot of the leg with this number or name, or at the place to which this SPEC leads; or -1. */
extern int legs_find_slot (struct legs *legs, const char *text);
/* Stop using a leg, and close it. */
extern bool legs_fail (struct legs *legs, unsigned int slot, char **error);

/*----------------------------------------------------------------------
 * Changes: by any thread; one waits for the other, and for I/O.  Those that return a slot return -1
 * with a message if nothing has changed.
 */

/* Use a leg again that has failed or is missing, or add a new one.  A leg that is not at its place
 * is recognised, and moves there.
 */
struct legs_addition {
  const char *text; /* its number, name or SPEC */
  enum dm_mirror_add add;
  const char *replaces; /* see struct dm_mirror_leg */
  struct dialogue *dialogue;
};
extern int legs_add (struct legs *legs, const struct legs_addition *addition, char **error);

/* The leg is at the place TEXT, a SPEC, now: see dm_mirror_move. */
extern int legs_move (struct legs *legs, unsigned int slot, const char *text, char **error);
/* Before a leg is added or moves: see dm_mirror_free_slot. */
extern int legs_free_slot (struct legs *legs);
/* Forget a leg, and close it: see dm_mirror_remove. */
extern bool legs_remove (struct legs *legs, unsigned int slot, char **error);
/* Make room for the log and the checksums of a volume of WANTED sectors, more than it has.  Returns
 * WANTED; or the size for which there is room, and then sets *LIMIT to the reason and its remedy,
 * to be freed with g_free.
 */
typedef sector_t legs_make_room (void *context, sector_t wanted, struct dialogue *dialogue,
                                 char **limit);
/* Make the volume as large as the smallest region is now.  DIALOGUE may be NULL. */
extern bool legs_grow (struct legs *legs, legs_make_room *make_room, void *context,
                       struct dialogue *dialogue, char **error);

#endif /* DMIO_VOLUME_LEGS_H */
