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
#include "volume/volume.h"

struct plan {
  unsigned int num_legs, quorum;
  unsigned int num_copies;      /* that log= names at first */
  uint32_t chunk, chunks, sectors; /* chunk and volume: sectors */
  uint32_t larger;              /* the volume, after it has grown */
  uint32_t block;               /* requests are multiples of so many sectors */
  bool init_sync;
  bool beside;                  /* no log=: copies are beside legs, and fail with them */
  bool clock_jumps;
  bool has_left_behind;         /* a request, so far */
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
  unsigned long legs;           /* that the user knows of at the start */
  unsigned long findable;       /* copies to which the command line leads */
  unsigned long copies;         /* of these, those that can be read */
  bool with_log_params;         /* the command line has log= */
  bool may_stray;               /* see sim_note_stray */
  bool assembling;              /* the start is under way */
  bool written;                 /* it has changed a device */
  uint64_t first_write;         /* the step in which it did */
  uint64_t cut_later;           /* steps from there to the cut; 0: there is none */
  uint64_t killed_at;           /* sim_now, when the last crash or power cut was */
  bool stale;                   /* none of these is up to date */
  bool stale_unseen;            /* ... and one was set back, so nothing shows that */
  bool over;                    /* the history ends here */
  bool overwritten;             /* ... since others have written all legs in sync: data is really lost */
  bool blank;                   /* a copy has been made so */
  bool lossy;                   /* a leg has lost its cache in it */
  unsigned long in_sync;        /* legs, when it started */
  bool growing;                 /* legs are larger than the log says: their times show no changes */
};

extern struct plan plan;
extern struct phase phase;
extern struct sim_device *legs[SIM_MAX_LEGS], *copies[SIM_MAX_COPIES];
/* Both are NULL unless the volume is assembled. */
extern struct volume *volume;
extern struct dm_mirror *mirror;

/* Choose the volume and what is going to happen, and make the devices. */
extern void sim_make_plan (void);
/* Make legs[I], with SECTORS before the region; in the default layout, also the place beside it. */
extern struct sim_device *sim_make_leg (unsigned int i, uint32_t start, bool remote);
/* Make a place for copies[I], which is beside no leg and has no file yet. */
extern struct sim_device *sim_make_place (unsigned int i);
/* One of those that have a place. */
extern struct sim_device *sim_pick_copy (struct sim_rng *rng);
/* From LOW to HIGH, by the plan. */
extern uint32_t sim_pick (uint32_t low, uint32_t high);
/* Between two requests. */
extern void sim_pause (void);

/* sim-faults.c.  A fiber: devices fail. */
extern void *sim_bad_luck (void *unused);
/* Is a request still to be left behind in this history?  The steps to a cut count only from then on. */
extern bool sim_awaits_hang (void);
/* A file that another can stand in for hangs in its next change.  Returns until when, or 0 if none comes soon. */
extern uint64_t sim_hang_in_change (void);
extern void sim_note_given_up (struct sim_device *dev);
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

/* sim-command.c.  Set phase.legs and phase.findable, by what is present and is not omitted. */
extern void sim_find_copies (void);
/* From now on the copies in use may be ones to which nothing beside a leg leads: DEV is a copy that fails, or a leg that
 * may leave.  The volume keeps no list of places outside of the log, so the user has to say log= then.
 */
extern void sim_note_stray (const struct sim_device *dev);
/* Does log= name one that is not present? */
extern bool sim_names_absent_copy (void);
/* Give a volume the command line of this phase.  NULL with a message in *ERROR if it is refused. */
extern struct volume *sim_assemble (char **error);

/* sim-start.c.  Start the volume, and judge that.  True if it runs; else it may have to be freed all the same. */
extern bool sim_start (void);
extern void sim_set_volume (struct volume *v);
/* The copies that have a file or an export, a set. */
extern unsigned long sim_existing_copies (void);
/* The log in these copies, only to look at it; or NULL, with a message in *ERROR unless they are blank. */
extern struct dm_log *sim_read_log (unsigned long set, char **error);

/* sim-wide.c.  In the order of a history: its plan; a start; any leg is written; the clients have
 * ended; a crash.
 */
extern void sim_plan_wide (uint64_t seed);
extern void sim_wide_assembled (bool unproven); /* then all chunks are to be compared (L4) */
extern void sim_wide_look (void);
extern void sim_wide_pause (void);
extern void sim_wide_cut (bool power);

/* sim-user.c.  A fiber: the user changes legs and copies of the log. */
extern void *sim_user (void *unused);
/* A command of dmioctl, with fields of struct volume_change.  False if it is refused. */
#define SIM_COMMAND(command, name, ...) sim_command (command, name, (struct volume_change) { .from = NULL, __VA_ARGS__ })
extern bool sim_command (volume_command *command, const char *name, struct volume_change change);
/* REPLACED: the leg whose place it takes, or NULL. */
extern void sim_add_leg (struct sim_device *dev, struct sim_device *replaced);
/* The user gives up what others have written to legs that the mirror does not use. */
extern void sim_overwrite_foreign (void);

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

/* sim-sums.c; these do nothing in a history without checksums.  Choose if they are on at first. */
extern void sim_plan_sums (uint64_t seed);
/* Before a start, others damage or replace a copy of the checksums. */
extern void sim_damage_sums (void);
/* Make the place for those beside a new copy of the log. */
extern void sim_make_sums (const struct sim_device *copy, bool beside);
/* The value of integrity=, or NULL.  POSSIBLE: a copy of the log is a file. */
extern const char *sim_integrity_param (bool possible);
/* The volume has been assembled, or is gone. */
extern void sim_follow_sums (void);
/* A copy has lost its cache; the server may be killed before it hears of that. */
extern void sim_note_journal_lost (void);
/* Fail if it is a false alarm. */
extern void sim_judge_notice (const struct notice *notice);
/* A fiber: the user scrubs and turns checksums off and on. */
extern void *sim_sums_fiber (void *unused);
/* In the end, when all legs are in sync: a scrub has to find nothing, and leave all checksums known. */
extern void sim_check_sums (void);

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
