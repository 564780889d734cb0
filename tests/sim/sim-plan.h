/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a history is made of: sim-plan.c chooses it, sim-history.c leads through it, and
 * those who act in it are in sim-clients.c, sim-faults.c, sim-user.c and sim-people.c.
 */

#ifndef DMIO_SIM_PLAN_H
#define DMIO_SIM_PLAN_H

#include "sim-inspect.h"
#include "sim.h"

struct plan {
  unsigned int num_legs, num_copies, quorum;
  uint32_t chunk, chunks, sectors; /* chunk and volume: sectors */
  uint32_t larger;              /* the volume, after it has grown */
  uint32_t block;               /* requests are multiples of so many sectors */
  bool init_sync;
  bool beside;                  /* copies are beside legs, and fail with them */
  bool clock_jumps;
  uint64_t resync_rate;
  unsigned int phases, clients, requests, faults;
  uint32_t hot;                 /* where most requests go */
  unsigned int pause;           /* between requests: 0 none, 3 long */
};

struct phase {
  unsigned int number;
  bool created;                 /* there is a log */
  bool last, started, ended;
  bool degraded;
  bool trouble;                 /* a device is faulty at the start */
  unsigned long copies;         /* that can be seen */
  bool stale;                   /* none of these is up to date */
  bool stale_unseen;            /* ... and one was set back, so nothing shows that */
  bool over;                    /* the history ends here */
  bool blank;                   /* a copy has been made so */
  bool lossy;                   /* a leg has lost its cache in it */
  unsigned long in_sync;        /* legs, when it started */
  bool growing;                 /* legs are larger than the log says: their times show no changes */
};

extern struct plan plan;
extern struct phase phase;
extern struct sim_device *legs[SIM_MAX_LEGS], *copies[SIM_MAX_COPIES];
extern struct dm_mirror *mirror;

/* Choose the volume and what is going to happen, and make the devices. */
extern void sim_make_plan (void);
/* From LOW to HIGH, by the plan. */
extern uint32_t sim_pick (uint32_t low, uint32_t high);
/* Between two requests. */
extern void sim_pause (void);

/* sim-faults.c.  A fiber: devices fail. */
extern void *sim_bad_luck (void *unused);
/* Somebody sets the clock, right or wrong. */
extern void sim_set_clock (void);
/* The copy of the log that is on the same disk as this leg, or the leg that is on the same
 * disk as this copy; or NULL.
 */
extern struct sim_device *sim_beside (const struct sim_device *dev);
/* The disk of a leg hangs for some time, with the copy of the log on it: if possible, returns when that is being
 * written.
 */
extern void sim_hang (struct sim_device *dev);

/* What the library is told of a device. */
extern struct io_region sim_region_of (struct sim_device *dev);

/* sim-user.c.  A fiber: the user changes legs and copies of the log. */
extern void *sim_user (void *unused);
extern bool sim_is_adding;
/* REPLACED: the leg whose place it takes, or NULL. */
extern void sim_add_leg (struct sim_device *dev, const struct sim_device *replaced);

/* The volume grows, as all legs have become larger. */
extern void sim_grow (void);

/* sim-people.c.  Others write to legs while no server runs; IN_ORDER: the last one ended properly. */
extern void sim_edit_unserved (bool in_order);
/* While it runs: to a leg that the mirror does not use, as it has failed; or as the user has failed it. */
extern void sim_edit_lost (void);
extern void sim_edit_wished (struct sim_device *dev);
/* Would the library notice that this leg was edited? */
extern bool sim_can_edit (const struct sim_device *dev);
/* Keep what is there; blank some of it, or set it back to that, before a start. */
extern void sim_save_some (void);
extern void sim_replace_some (void);
/* Which of these the next start gets to see. */
extern void sim_show_replaced (void);
/* Legs beside a copy that was set back: the same may have been done to them. */
extern unsigned long sim_beside_old_copies (void);
/* Legs in sync that are another disk, and that only samples can know. */
extern unsigned long sim_other_disks (void);
/* Legs to which others have written, and that the mirror has not looked at since. */
extern unsigned long sim_edited (void);
/* The mirror has looked at those that it uses, and at the time of these. */
extern void sim_note_looked (unsigned long set);
/* A server has ended: legs in sync, says the log, have all that it copied. */
extern void sim_note_joined (void);
extern void sim_note_late (unsigned long in_sync, uint64_t killed);
extern unsigned long sim_as_known (const struct sim_record *seen);

/* sim-sums.c; these do nothing in a history without checksums.  Make their devices, and choose who lies. */
extern void sim_plan_sums (uint64_t seed);
/* Before a start, others damage or replace a copy of the checksums. */
extern void sim_damage_sums (void);
/* Set what the mirror with this log needs for them; and free that. */
extern void sim_open_sums (struct dm_log *log, struct dm_mirror_options *options);
extern void sim_close_sums (void);
/* A fiber: legs begin to lie, or the user scrubs and turns checksums off and on. */
extern void *sim_sums_fiber (void *unused);
/* In the end, when all legs are in sync: a scrub has to find all lies. */
extern void sim_check_sums (void);
/* True if legs lie in this history: then others leave all devices alone. */
extern bool sim_has_liars (void);

/* Those in these slots of the mirror. */
extern unsigned long sim_legs_of (unsigned long slots);
/* The state of a leg in the mirror that is served. */
extern bool sim_has_state (const struct sim_device *dev, enum dm_mirror_state state);

/* Count an event if a leg is being recovered, slowly. */
extern void sim_count_in_recovery (enum sim_event event);

/* Is it in sync, by what the log says? */
extern bool sim_in_sync (const struct sim_record *record,
                         const struct sim_device *dev);
/* Clients, users and bad luck, until all have done what they wanted. */
extern void sim_run_clients (void);
/* Nothing goes wrong any more: wait until all legs are in sync. */
extern void sim_await_in_sync (void);

/* sim-clients.c.  Something is wrong with it now. */
extern bool sim_is_faulty (const struct sim_device *dev);
/* Enough is and was right in this phase: no request may fail. */
extern bool sim_must_succeed (void);

#endif /* DMIO_SIM_PLAN_H */
