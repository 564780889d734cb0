/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The regions that are the legs of a volume, open or missing: which is which leg of the mirror, and
 * how users add, move and remove them.  A slot is that of a leg in the mirror.
 */

#ifndef DMIO_VOLUME_MEMBERS_LEGS_H
#define DMIO_VOLUME_MEMBERS_LEGS_H

#include "assemble/plan.h"
#include "base/scheduler.h"
#include "cluster/claim.h"
#include "config/owner.h"
#include "devices/devices.h"
#include "dm-mirror/dm-mirror.h"

/* closing.c: Closes a leg that was removed, and one that has failed until the user adds it, with
 * its copies of the log: so its disk can be taken out, or another program can have its file.  Opens
 * the latter again when the user adds it; so what this process has no right to open stays open,
 * until it has, or the leg is removed.  Any thread can call these functions, but for the first
 * four.
 */
struct closing;

/* SUMS may be NULL.  Until closing_start, legs are closed only by closing_await. */
extern struct closing *closing_new (struct dm_mirror *mirror, struct dm_log *log,
                                    struct dm_sum *sums, const struct volume_owner *owner);
extern void closing_start (struct closing *c, struct scheduler *scheduler);
/* C may be NULL. */
extern void closing_stop (struct closing *c);
extern void closing_free (struct closing *c);

/* A leg may have gone out of use.  Never waits. */
extern void closing_wake (struct closing *c);
/* Have the leg in SLOT closed now, and wait for that, though not for long. */
extern void closing_await (struct closing *c, unsigned int slot);

/* Between these no leg is closed, and no other thread gets here.  They go around dm_mirror_add,
 * dm_mirror_move, dm_mirror_grow and dm_mirror_free_slot.
 */
extern void closing_suspend (struct closing *c);
extern void closing_resume (struct closing *c);

/* dm_mirror_add, after opening the leg and the copies of the log beside it if they are closed. */
extern int closing_add (struct closing *c, const struct dm_mirror_leg *leg, char **error);

/* The disk of the leg in SLOT was pulled and closed, and is back: open it again.  *ERROR may be
 * set, as by bdev_reopen.
 */
extern void closing_reopen_pulled (struct closing *c, unsigned int slot, char **error);

struct legs;

/*----------------------------------------------------------------------
 * The start: by one thread, in this order
 */

/* The arguments must live as long as the result. */
extern struct legs *legs_new (const struct params *params, const struct volume_owner *owner,
                              struct devices *devices, struct claim *claim);

/* Let the table be that of PLAN, and begin to open what is new in it. */
extern void legs_begin (struct legs *legs, const struct plan *plan, struct inspections *seen);

/* Wait until they are open.  One that cannot be is missing; with log=none or init= all are needed.
 */
extern bool legs_open (struct legs *legs, const struct plan *plan, char **error);

/* Note what each is; again after leg servers have been claimed. */
extern void legs_identify_all (struct legs *legs, struct inspections *seen);

/* For a log that was loaded: report the legs that have moved, and let LOG record their places,
 * names and options with dm_log_start; and judge them.  Those that are foreign are missing.
 */
extern bool legs_adopt (struct legs *legs, struct plan *plan, struct inspections *seen,
                        struct dm_log *log, char **error);

/* The mirror has been made of them, unless it is NULL. */
extern void legs_attach (struct legs *legs, struct dm_log *log, struct dm_mirror *mirror,
                         struct closing *closing);

/* Until the mirror is started: how many regions there are, and one of them. */
extern unsigned int legs_count (const struct legs *legs);
extern const struct device *legs_device (const struct legs *legs, unsigned int i);
extern struct dm_mirror_leg legs_get (const struct legs *legs, unsigned int i);

/* After devices_free.  LEGS may be NULL. */
extern void legs_free (struct legs *legs);

/*----------------------------------------------------------------------
 * By any thread.  These never wait for a change.
 */

/* The specs of all regions; and that of the leg with this id, to be released, or NULL. */
extern GPtrArray *legs_specs (struct legs *legs);
extern struct spec *legs_find_spec (struct legs *legs, const char *id);

/* For the functions of these names in struct dm_mirror_options.  The first sets only what a leg
 * says of itself.
 */
extern void legs_admit (struct legs *legs, const char *id, const struct io_region *region,
                        const struct io_region *source, struct dm_mirror_admission *admission);
extern void legs_before_recovery (struct legs *legs, const char *id, const struct io_region *region,
                                  const struct io_region *source);

/* Try to open the legs that are missing, and give them to the mirror.  True if any is left. */
extern bool legs_reopen (struct legs *legs);

/* False if a label shows that SPEC, which is no leg, belongs to another mirror or history. */
extern bool legs_is_free (struct legs *legs, const struct spec *spec, char **error);

/* True if the leg in SLOT is there, and has writes that this mirror has not. */
extern bool legs_has_own_history (struct legs *legs, unsigned int slot);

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
  struct command_context *cmd;
  const struct identity *recorded; /* NULL if the user has named it; else what it has to be */

  /* Called before a leg that the mirror knows, with this ID, is given to it again. */
  bool (*prepare) (void *context, const char *id, char **error);
  void *context;
};
extern int legs_add (struct legs *legs, const struct legs_addition *addition, char **error);

/* The leg is at the place TEXT, a SPEC, now: see dm_mirror_move. */
extern int legs_move (struct legs *legs, unsigned int slot, const char *text, char **error);
/* The leg in SLOT is not used, and its disk is at SPEC now, where it is SEEN: record that; and open
 * it there, unless a command is going to.  FOLLOW is called before that, with its old id and the
 * one that it has now; and with SEEN NULL for another leg that has had this place.  False if that
 * is not possible now.
 */
typedef void legs_follower (void *context, const char *old_id, const char *id,
                            const struct inspection *seen);

extern bool legs_follow_disk (struct legs *legs, unsigned int slot, struct spec *spec,
                              const struct inspection *seen, bool is_command, legs_follower *follow,
                              void *context);

/* The slot of the leg that is not used, and whose name another labelled disk has got; or -1.  SPEC
 * is the region on that disk.  The second makes that leg give its place up, calling FOLLOW as
 * above.
 */
extern int legs_find_displaced (struct legs *legs, const struct spec *spec);
extern void legs_vacate (struct legs *legs, const struct spec *spec, legs_follower *follow,
                         void *context);

/* Before a leg is added or moves: see dm_mirror_free_slot. */
extern int legs_free_slot (struct legs *legs);
/* Forget a leg, and close it: see dm_mirror_remove. */
extern bool legs_remove (struct legs *legs, unsigned int slot, char **error);
/* Make room for the log and the checksums of a volume of WANTED sectors, more than it has.  Returns
 * WANTED; or the size for which there is room, and then sets *LIMIT to the reason and its remedy,
 * to be freed with g_free.
 */
typedef sector_t legs_make_room (void *context, sector_t wanted, struct command_context *cmd,
                                 char **limit);
/* How large a volume the open LEG is good for: a labelled disk keeps slack (L10). */
extern sector_t legs_usable_sectors (const struct device *leg);

/* Make the volume as large as the smallest region is now.  DIALOGUE may be NULL. */
extern bool legs_grow (struct legs *legs, legs_make_room *make_room, void *context,
                       struct command_context *cmd, char **error);

#endif /* DMIO_VOLUME_MEMBERS_LEGS_H */
