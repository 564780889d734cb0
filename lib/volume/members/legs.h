/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The legs of a volume, open or missing: which device is which leg of the mirror, and how users
 * add, move and remove legs.  A slot is the index of a leg in the mirror.
 */

#ifndef DMIO_VOLUME_MEMBERS_LEGS_H
#define DMIO_VOLUME_MEMBERS_LEGS_H

#include "assemble/plan.h"
#include "base/scheduler.h"
#include "cluster/claim.h"
#include "config/owner.h"
#include "devices/devices.h"
#include "dm-mirror/dm-mirror.h"

/* closing.c: Closes a leg that was removed or has failed, together with its copies of the log, so
 * that its disk can be taken out or another program can use its file.  A failed leg is opened again
 * when the user adds it.  So a leg that this process has no right to open again stays open, until
 * the process gets that right or the leg is removed.  Any thread can call these functions, except
 * for the first four.
 */
struct closing;

/* SUMS may be NULL.  Until closing_start, legs are closed only by closing_await. */
extern struct closing *closing_new (struct dm_mirror *mirror, struct dm_log *log,
                                    struct dm_sum *sums, const struct volume_owner *owner);
extern void closing_start (struct closing *c, struct scheduler *scheduler);
/* closing_stop accepts NULL. */
extern void closing_stop (struct closing *c);
extern void closing_free (struct closing *c);

/* A leg may have gone out of use.  Never waits. */
extern void closing_wake (struct closing *c);
/* Have the leg in SLOT closed now, and wait for that, though not for long. */
extern void closing_await (struct closing *c, unsigned int slot);

/* Between these calls no leg is closed, and no other thread can suspend.  They go around
 * dm_mirror_add, dm_mirror_move, dm_mirror_grow and dm_mirror_free_slot.
 */
extern void closing_suspend (struct closing *c);
extern void closing_resume (struct closing *c);

/* dm_mirror_add, after opening the leg and its own log copies if they are closed. */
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

/* Make the table match PLAN, and begin to open the legs that are new in it. */
extern void legs_begin (struct legs *legs, const struct plan *plan, struct inspections *seen);

/* Wait until the legs are open.  A leg that cannot be opened is missing; with log=none or init=,
 * that refuses the start.
 */
extern bool legs_open (struct legs *legs, const struct plan *plan, char **error);

/* Note the identity of each leg.  To be repeated after leg servers have been claimed. */
extern void legs_identify_all (struct legs *legs, struct inspections *seen);

/* For a LOG that was loaded: report the legs that have moved, have dm_log_start record their
 * locations, names and options, and judge them.  A foreign device counts as a missing leg.
 */
extern bool legs_adopt (struct legs *legs, struct plan *plan, struct inspections *seen,
                        struct dm_log *log, char **error);

/* MIRROR has been made of these legs; NULL if that has failed. */
extern void legs_attach (struct legs *legs, struct dm_log *log, struct dm_mirror *mirror,
                         struct closing *closing);

/* Until the mirror is started: the number of legs, and leg I. */
extern unsigned int legs_count (const struct legs *legs);
extern const struct device *legs_device (const struct legs *legs, unsigned int i);
extern struct dm_mirror_leg legs_get (const struct legs *legs, unsigned int i);

/* After devices_free. */
extern void legs_free (struct legs *legs);

/*----------------------------------------------------------------------
 * By any thread.  These never wait for a change.
 */

/* The specs of all legs; and the spec of the leg with this ID, to be released, or NULL. */
extern GPtrArray *legs_specs (struct legs *legs);
extern struct spec *legs_find_spec (struct legs *legs, const char *id);

/* For the callbacks of these names in struct dm_mirror_options. legs_admit sets only the verdict on
 * the leg itself.
 */
extern void legs_admit (struct legs *legs, const char *id, const struct io_region *region,
                        const struct io_region *source, struct dm_mirror_admission *admission);
extern void legs_before_recovery (struct legs *legs, const char *id, const struct io_region *region,
                                  const struct io_region *source);

/* Try to open the legs that are missing, and give them to the mirror.  True if any is left. */
extern bool legs_reopen (struct legs *legs);

/* The slots of the legs that this start has recorded as foreign, and that the user has not failed.
 * They are to be added again if legs_is_unclaimed says so (L8).
 */
extern unsigned long legs_awaited (struct legs *legs);

/* False if SPEC, which is no leg, has a log copy or replica label of another mirror or history. */
extern bool legs_is_free (struct legs *legs, const struct spec *spec, char **error);

/* True if the leg in SLOT is there, and has writes that this mirror has not. */
extern bool legs_has_own_history (struct legs *legs, unsigned int slot);

/* False if this leg's own log copy or replica label shows that it belongs to another mirror now. */
extern bool legs_is_unclaimed (struct legs *legs, const char *id, char **error);
/* True while the sidecar of this leg, which is being added, is discarded as the user wishes. */
extern bool legs_is_discarding (struct legs *legs, const char *id);

/* True from a command that adds the leg with this ID until legs_before_recovery. */
extern bool legs_is_announced (struct legs *legs, const char *id);
/* True while a change is under way. */
extern bool legs_are_changing (struct legs *legs);

/* The slot of the leg that TEXT means by number, name or location; or -1. */
extern int legs_find_slot (struct legs *legs, const char *text);
/* Stop using a leg, and close it. */
extern bool legs_fail (struct legs *legs, unsigned int slot, char **error);

/*----------------------------------------------------------------------
 * Changes: by any thread.  They wait for each other, and for I/O.  A function that returns a slot
 * returns -1 with a message if nothing has changed.
 */

/* Bring back a leg that has failed or is missing, or add a new one.  A known leg at a new location
 * is recognised, and is moved there.
 */
struct legs_addition {
  const char *text; /* its number, name or SPEC */
  enum dm_mirror_add add;
  const char *replaces; /* see struct dm_mirror_leg */
  struct command_context *cmd;
  const struct identity *recorded; /* its required identity; NULL if the user has named it */

  /* Called before a leg that the mirror knows, with this ID, is given to it again. */
  bool (*prepare) (void *context, const char *id, char **error);
  void *context;
};
extern int legs_add (struct legs *legs, const struct legs_addition *addition, char **error);

/* The leg is now at TEXT, a SPEC: see dm_mirror_move. */
extern int legs_move (struct legs *legs, unsigned int slot, const char *text, char **error);
/* The leg in SLOT is not in use, and its disk was SEEN at SPEC. legs_follow_disk records the new
 * location, and opens the leg there unless a command will do so.  Before opening, it calls FOLLOW
 * with the leg's old and new id; and with SEEN NULL for another leg that had this location.  False
 * if that is not possible now.
 */
typedef void legs_follower (void *context, const char *old_id, const char *id,
                            const struct inspection *seen);

extern bool legs_follow_disk (struct legs *legs, unsigned int slot, struct spec *spec,
                              const struct inspection *seen, bool is_command, legs_follower *follow,
                              void *context);

/* The leg in SLOT, which had the id FROM, was seen as REPLICA on a leg server at SPEC.  It keeps
 * its state, and returns as after any outage.  Another leg that had this location gets FROM, unless
 * it has already taken that replica.
 */
extern bool legs_follow_machine (struct legs *legs, unsigned int slot, const char *from,
                                 struct spec *spec, uint64_t replica, char **error);

/* legs_find_displaced returns the slot of an unused leg whose device name now belongs to another
 * labelled disk; or -1. SPEC is the region on that disk. legs_vacate takes the location from that
 * leg, and calls FOLLOW as above.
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
/* The size of the largest volume that fits on the open LEG.  A labelled disk keeps some slack for a
 * smaller replacement (L10).
 */
extern sector_t legs_usable_sectors (const struct device *leg);

/* See RECORD_THICK. */
extern bool legs_are_thick (struct dm_log *log);
/* True if too few legs answer that are in sync or about to be, so that writes would go on waiting.
 */
extern bool legs_lack_quorum (struct legs *legs);
/* The thick leg ID is used although its machine has no room to allocate it, as writes would wait.
 */
extern void legs_report_unallocated (const struct volume_owner *owner, const char *id);

/* False if the legs are thick, and one lacks the room to grow to WANTED sectors.  Changes nothing.
 */
extern bool legs_may_grow (struct legs *legs, sector_t wanted, struct command_context *cmd,
                           char **error);

/* True if the open leg D is such a leg, going by the RECORD of a log for a VOLUME of that size. */
extern bool legs_is_short (const struct device *d, const struct record *record, sector_t volume);
/* If the leg with this ID is such a leg, have its machine enlarge it.  It must be open.  A
 * failure also sets *REASON, to a constant for the status of the leg.
 */
extern bool legs_catch_up (struct legs *legs, const char *id, const char **reason, char **error);

/* Make the volume as large as its smallest leg is now.  Or, unless WANTED is 0, give it so many
 * sectors, and first enlarge the legs that are files or on machines.  With a majority log, machines
 * may then be away.  CMD may be NULL.
 */
extern bool legs_grow (struct legs *legs, sector_t wanted, legs_make_room *make_room, void *context,
                       struct command_context *cmd, char **error);

#endif /* DMIO_VOLUME_MEMBERS_LEGS_H */
