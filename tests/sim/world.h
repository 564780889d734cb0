/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* One history of a mirror: what the parts of the simulator share.  README.md describes them.
 *
 * The oracle knows what a user can: what was done to the mirror, the answers to requests and
 * commands, events, the status, and the bytes on the media.  A *tick* counts up with each thing
 * that it hears of, to tell which came first; 0 is never.
 */

#ifndef DMIO_SIM_WORLD_H
#define DMIO_SIM_WORLD_H

#include "replay/choices.h"
#include "replay/events.h"
#include "replay/play.h"
#include "system/network.h"
#include "volume/volume.h"

#define MAX_MEMBERS 9
#define MAX_SERVERS 64
#define MAX_BLOCKS 4096

/* Seconds: dead-after= of a start with takeover=if-dead. */
#define DEAD_AFTER 4

/* A labelled disk has room for at least so many. */
#define LEAST_DISK_BLOCKS 256

enum setup { SETUP_FILES, SETUP_DISKS, SETUP_MACHINES, SETUPS };
extern const char *const setup_names[SETUPS];

/* What may be drawn for a new history besides requests, stops and crashes: a set. */
enum {
  FAULTS_LIES = 1 << 0,       /* rot, lost writes, misreads, damaged checksums */
  FAULTS_ERRORS = 1 << 1,     /* requests fail, sectors are bad */
  FAULTS_ABSENCE = 1 << 2,    /* disks are pulled and late, machines are off */
  FAULTS_HANGS = 1 << 3,      /* disks hang or are slow */
  FAULTS_CHANGES = 1 << 4,    /* commands of dmioctl */
  FAULTS_OPERATOR = 1 << 5,   /* edits, swaps, restored images, clones */
  FAULTS_NETWORK = 1 << 6,    /* cables, late messages, suspends, rival servers */
  FAULTS_FULL = 1 << 7,       /* file systems */
  FAULTS_CLOCK = 1 << 8,      /* somebody sets the date */
  FAULTS_STRANGERS = 1 << 9,  /* other disks and files take the names of members */
  FAULTS_LASTING = 1 << 10,   /* those that do not go away */
  FAULTS_SNAPSHOTS = 1 << 11, /* they are made, read, deleted and rolled back to */
  FAULTS_KINDS = 12
};

/* What a medium that holds the volume is going to do wrong. */
struct leg {
  uint64_t offset;  /* bytes before the volume */
  uint32_t loses;   /* 0, or 1 + the block whose next write it loses */
  uint32_t misread; /* likewise, that it returns wrong once */
  uint32_t mends;   /* likewise, whose bad sector a write has covered that has not ended yet */
  bool *has_lost, *has_misread; /* NULL, or set when it does so */
};

enum member_kind {
  MEMBER_FILE,    /* with sidecars, unless the log is elsewhere */
  MEMBER_DISK,    /* labelled, unless the log is elsewhere; it may have only a log */
  MEMBER_EXPORT,  /* of a plain NBD server */
  MEMBER_LOG,     /* a file with a copy of the log, and its checksums */
  MEMBER_MACHINE, /* a leg server */
  MEMBER_WITNESS,
};

/* A leg, a copy of the log with its checksums, or both: what fails together. */
struct member {
  enum member_kind kind;
  struct sim_machine *machine;
  struct sim_drive *drive;
  const char *stem; /* the path of its leg or log */
  bool has_leg, has_log;
  struct sim_process *daemon; /* its NBD server, or NULL */

  /* What has been done to it. */
  bool is_pulled;
  bool is_dead;               /* and never returns */
  struct sim_process *holder; /* NULL, or another program that has its leg open */
  uint64_t pulled_at;
  uint64_t fails_until;  /* its requests, or its connections */
  bool awaits_choice;    /* of the user, since the mirror was last whole (limit 11) */
  bool was_commanded;    /* since the mirror was last whole */
  bool is_to_be_renamed; /* a disk, when it is plugged in */
  bool is_daemon_ending;
  uint64_t troubled_until; /* a fault lasts until then, or the server may not have noticed */
  uint64_t rejoined_at;    /* when the mirror became whole after it had lost its cache; or 0 */
  bool has_lost_cache;     /* since the mirror was last whole; so are the next three */
  bool may_be_rewritten;   /* after an error its cache proves nothing (E1) */
  bool is_meddled;         /* the operator has changed its files */
  bool is_restored;        /* and put back an older log */
  bool has_bad_journal;    /* of the checksums */
  bool has_lapsed;         /* these have, under a server that was being taken over */
  bool was_left_behind;    /* by a degraded start, with a newer log; and not in use since */
  bool has_had_errors;     /* ever */
  bool has_failed_reads;   /* likewise */
  bool may_be_foreign;     /* ever: the mirror may want the user's word for it (L3) */
  uint64_t full_until;
  bool was_full;         /* its file system, since the mirror was last whole */
  bool is_moved;         /* to another path, since the mirror was last whole */
  bool is_changing;      /* a command is under way for it */
  uint32_t last_command; /* tick at which the last command of the user for it has ended */
  bool was_replaced;     /* its drive, by a blank one or an image; ever */
  const char *is_out;    /* NULL, or why it cannot be a member until a command names it */

  /* What the status has said of it. */
  bool belongs;                   /* to the mirror, perhaps */
  bool is_on_line;                /* the configuration names it */
  bool is_listed;                 /* among the copies of the log, which may outlast its leg */
  bool was_in_use;                /* ever */
  bool is_set_aside;              /* by 'dmioctl fail', so no start uses its leg */
  bool is_added;                  /* by a command */
  bool is_removed;                /* or the user has tried to */
  bool is_spare;                  /* it may come to belong without a command */
  bool is_leaving;                /* another is to replace it */
  const struct member *successor; /* that one, once the status has shown it; or NULL */
  bool has_seen_leg_join;         /* while it was leaving */
  bool is_reconciled;    /* the status has it in sync, and says that chunks are being reconciled */
  int number;            /* of its leg, or -1 */
  uint32_t leg_since;    /* tick from which its leg is in sync, and nothing is wrong with it */
  uint32_t copies_since; /* the same of its log and checksums */
};

/* A command line.  Without these it is the configuration that 'dmioctl create' writes. */
struct start {
  struct sim_machine *host;
  bool takeover, degraded, readonly, grows;
  bool if_dead;          /* with takeover */
  bool has_device;       /* it is still attached when the server stops */
  bool is_source;        /* of 'create --from': it has no state file, whatever the configuration */
  bool is_maintenance;   /* dmioctl has started it, and it has no clients */
  const GPtrArray *line; /* NULL, or the members that it names instead of the configuration's */
  const struct member *seed;      /* NULL, or the only one that it names */
  const struct sim_device *guest; /* NULL, or the device for which it takes over (G1) */
  const char *copy;               /* NULL, or the only leg that it names, in a copy of the mirror */
};

/* A process of nbdkit with the plugin. */
struct server {
  unsigned int number;
  struct sim_process *process;
  struct start start;
  struct act *act;                         /* that has started it, or NULL */
  struct volume *volume;                   /* NULL until it serves */
  uint32_t begun, serving, stopped, ended; /* ticks; the last is UINT32_MAX while it lives */
  uint64_t begun_at, ended_at;
  uint64_t term;       /* with which it has begun to serve */
  const char *refusal; /* of its start, or NULL */
  bool is_stopping;
  bool is_contested;      /* another may have claimed the volume */
  bool is_harmless;       /* its start has to be refused, and all machines hear the others */
  bool is_waited_for;     /* its clients do not give up early */
  bool has_written;       /* for a client */
  unsigned int users;     /* fibers of clients and commands */
  bool has_command;       /* one of these */
  unsigned int losses;    /* that it has announced */
  unsigned int inherited; /* of these, during its start */
  bool has_told;          /* a client of the last one */
};

struct world {
  enum setup setup;
  unsigned int faults;          /* only for what is drawn: a stored history has none */
  uint32_t blocks, most_blocks; /* of the volume; after it has grown */
  uint32_t chunk_blocks;
  unsigned int unit;    /* sectors of which requests are multiples */
  unsigned int quorum;  /* of legs */
  unsigned int timeout; /* seconds */
  bool is_named;        /* as by 'dmioctl create': with state= and degraded=auto */
  bool has_labels;      /* no log= */
  bool says_log;        /* the configuration names disks that have only a log, as with --log */
  bool is_paused;       /* the user has last asked for that */
  bool is_reconciling;  /* as the status has last said; a pause stops that, too */
  uint32_t grown_from;  /* blocks before the legs were enlarged, or 0 */
  bool has_grown;       /* dmioctl has said so */
  bool has_twins;       /* the file systems of the first legs are clones */
  bool has_aliases;     /* disks are named by links; else their names change */
  bool is_wide;         /* a few commits are enough for wide marks */
  uint32_t file_offset; /* bytes in a file before its leg */
  bool integrity;       /* the user wants checksums */
  uint32_t hot[4];      /* blocks at which most things happen */
  char uuid[40];
  GPtrArray *line; /* the legs and logs that the configuration names */

  struct sim_machine machines[SIM_MAX_MACHINES];
  unsigned int num_machines;
  struct sim_machine *host;
  struct member members[MAX_MEMBERS];
  unsigned int num_members;
  struct server servers[MAX_SERVERS];
  unsigned int num_servers;

  const struct sim_medium *bad_metadata; /* NULL, or a log or checksums with a bad sector */
  uint64_t bad_metadata_block;
  bool has_bad_log; /* it is in a log; elsewhere it hides nothing (S8) */

  bool has_dead_claimant; /* a server has ended during its start on machines */
  bool omits_takeover;    /* as a refusal has said */
  bool has_wrong_clock;   /* somebody has set that of the host */
  uint64_t away_until;    /* no machine is announced as away after it */
  bool keeps_damage;      /* the last scrub has found blocks that it cannot repair */
  bool is_ending;         /* nothing goes wrong any more */
  bool is_over;           /* nothing more is promised */
  bool is_doomed;         /* the user has begun to destroy the volume */
  const char *promise;    /* NULL, or why the volume has to serve now; a power cut ends that */
};

extern struct world world;

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define FOR_EACH_MEMBER(m)                                                                         \
  for (struct member *m = world.members; m < world.members + world.num_members; m++)
#define FOR_EACH_SERVER(s)                                                                         \
  for (struct server *s = world.servers; s < world.servers + world.num_servers; s++)
/* NOLINTEND(bugprone-macro-parentheses) */

extern uint32_t tick (void);

/*----------------------------------------------------------------------
 * world.c: members and machines
 */

/* What a history begins with.  Zero is the default of 'dmioctl create', or else chosen. */
struct plan {
  enum setup setup;
  unsigned int faults;
  unsigned int legs, witnesses;
  unsigned int logs; /* files that log= names */
  uint32_t blocks, chunk_blocks;
  unsigned int filled; /* percent of the blocks */
  bool no_integrity, is_unnamed, has_aliases, has_no_aliases, is_wide;
  bool has_log_disk, has_twins;
  bool is_unusual; /* command lines that 'create' does not write: log=, exports, quorum= ... */
};

/* Make the devices and the mirror.  No server runs afterwards. */
extern void world_create (const struct plan *plan);

/* An empty one that does not belong to the mirror yet; NULL if there can be no more. */
extern struct member *member_new (enum member_kind kind);

/* The same for a disk that is to have only a copy of the log. */
extern struct member *member_new_log_disk (void);

/* Is there room for so many, besides those of all members that there can be? */
extern bool world_can_have_drives (unsigned int n);

/* WHY it is a finding if the product changes anything on it; NULL: it is none. */
extern void world_forbid (const struct sim_drive *drive, const char *why);

/* A blank file of the size of a leg. */
extern struct sim_medium *world_new_leg (struct sim_drive *drive);

/* Make all legs larger, unless they cannot be or are already. */
extern bool world_enlarge_legs (void);

/* The volume is about to get its largest size. */
extern void world_grow (void);

/* What the user says for it, to be freed with g_free; or for one of its exports. */
extern char *member_spec (const struct member *m, const char *export);

/* Where its parts are now, also while it is pulled; NULL if it has none.  OFFSET is set in bytes.
 */
extern struct sim_medium *member_leg (const struct member *m);
extern struct sim_medium *member_log (const struct member *m, uint64_t *offset);
extern struct sim_medium *member_sums (const struct member *m, uint64_t *offset);

/* That copy of the label of a disk is whole, durably. */
extern bool member_has_label (const struct member *m, bool is_second);

/* The one whose leg this is, or NULL. */
extern struct member *member_of (const struct sim_medium *leg);

/* One that belongs to the mirror and has a leg; or has anything. */
extern struct member *member_pick_leg (void);
extern struct member *member_pick (void);

/* The same as choices of an act; the default is the first. */
extern struct member *choose_leg (const char *key);
extern struct member *choose_member (const char *key);

/* The default is the host. */
extern const char *const machine_names[SIM_MAX_MACHINES];
extern struct sim_machine *world_machine (unsigned int number);
#define choose_machine(key, drawn) world_machine (choose_name (key, machine_names, (drawn)->number))

extern unsigned int member_index (const struct member *m);
extern bool member_is_remote (const struct member *m);
extern bool member_is_present (const struct member *m);

extern void member_pull (struct member *m);
extern void member_plug (struct member *m);
extern void member_start_daemon (struct member *m);

/* A name for a disk that no other has now. */
extern char *world_free_device (void);

extern void machine_cut_power (struct sim_machine *machine);
extern void machine_boot (struct sim_machine *machine);

/* They boot again. */
extern void world_cut_all_power (void);

/* Mostly a hot one. */
extern uint32_t world_pick_block (void);
extern uint32_t choose_block (void);

/*----------------------------------------------------------------------
 * server.c
 */

/* It has state= and degraded=auto. */
extern bool server_has_state (const struct server *s);

/* These return at once.  A start is left out, and NULL returned, if there have been too many. */
extern struct server *server_start (struct start start);
extern void server_stop (struct server *s);
extern void server_kill (struct server *s);

/* Until it serves or has ended; until it has ended; until no client or command is at work. */
extern bool server_await_start (const struct server *s);
extern void server_await_end (const struct server *s);
extern void server_await_idle (const struct server *s);

/* The last that has begun to serve, if it still does; the last that is alive.  Or NULL. */
extern struct server *server_current (void);
extern struct server *server_alive (void);

/* Machines may cease to hear a server: a start with takeover=if-dead is a rival from now on. */
extern void server_doubt_hearing (void);

/* Has a later one begun to serve? */
extern bool server_is_superseded (const struct server *s);

/* RUN is a user of S until it returns. */
extern void server_spawn (struct server *s, void (*run) (struct server *s, void *arg), void *arg,
                          const char *name);

/* The same, and wait for it.  False if the server has ended. */
extern bool server_call (struct server *s, void (*run) (struct server *s, void *arg), void *arg);

/* The configuration names the members that the mirror has now. */
extern void server_update_line (void);

/* Does it still lead to a copy of the log? */
extern bool server_line_has_log (void);
/* True if M is a log file that has moved, and no log= names its new place. */
extern bool server_line_misses (const struct member *m);

/* For a volume that is none of these. */
extern const struct volume_owner quiet_owner;

/* Make the volume, as 'dmioctl create' does. */
extern void server_create (const struct plan *plan);

/*----------------------------------------------------------------------
 * client.c: in a fiber of the server
 */

/* The requests of the act, or a few of all kinds. */
extern void client_run (struct server *s, void *unused);
extern bool client_has_request (const char *key);
extern void client_read_all (struct server *s, void *unused);

/* Write whole blocks, or trim them, and perhaps flush; or read them.  This is their ARG. */
struct client_order {
  uint32_t block, count;
  bool trims, flushes, is_fua;
  bool is_partial; /* without the last sector */
  bool ok;         /* the result */
};
extern void client_write (struct server *s, void *arg);
extern void client_read (struct server *s, void *arg);

/* For pause of struct volume_owner. */
extern bool client_pause (void *server);

/*----------------------------------------------------------------------
 * status.c: what the user knows of the members
 */

extern void status_reset (void);
extern void status_notice (void *server, const struct notice *notice);

/* In a fiber of the server: read the status.  True if 'dmioctl wait' would return. */
extern bool status_look (struct server *s);

/* Likewise: why it would not; and whether a leg waits for the user. */
extern char *status_describe (struct server *s);
extern bool status_rules_out_takeover (struct server *s);
extern bool status_allows_takeover (struct server *s); /* and reports nothing critical */
extern bool status_has_leg_to_add (struct server *s);
extern bool status_waits_for_user (struct server *s, const struct member *m);

/* And the number of one that is no member, which an 'add' that was cut short can leave; or -1. */
extern int status_find_stray_leg (struct server *s);

/* The name of the only copy of the log that is not in use, or not even open; or NULL. */
extern char *status_find_unused_copy (struct server *s);

/* A fiber that does so after each event; and its wake-up. */
extern void status_watch (struct server *s, void *unused);
extern void status_wake (struct server *s);

/* Nothing is certain of the member until the status says so again, after that time. */
extern void status_doubt (struct member *m, uint64_t until);

/* All members are known to be in sync and in use. */
extern bool status_is_whole (void);

/* Is there one with all data, the log and the checksums?  WITHOUT, unless NULL, does not count. */
extern bool status_has_other (const struct member *without);

/* Enough members have worked since that tick: a request, or a start, has to succeed. */
extern bool status_suffices (const struct server *s, uint32_t since);

/*----------------------------------------------------------------------
 * Acts.  Each may do nothing, if its time is not right.
 */

struct act_kind {
  const char *name; /* NULL: RUN performs a sequence of acts, for a new history */
  void (*run) (void);
  unsigned int faults; /* a new history needs all of these */
  unsigned int weights[SETUPS];
};

/* Each list ends with an empty act, and the list of all with NULL. */
extern const struct act_kind server_acts[], client_acts[], fault_acts[], lasting_acts[],
  user_acts[], operator_acts[], stranger_acts[], machine_acts[], snapshot_acts[], ending_acts[];
extern const struct act_kind *const all_acts[];

/* server-acts.c: as server_start, with what a user would say now. */
extern struct server *server_start_as_user (void);

/* client-acts.c: the newest that takes clients, or one that is so much OLDER; or NULL. */
extern struct server *server_for_clients (unsigned int older);

/* faults.c */
extern void fault_rot (struct member *m, uint32_t block, uint32_t value);
extern void fault_fill (struct member *m, uint64_t until);
extern void fault_cut_off (struct sim_machine *machine, uint64_t until);
extern void fault_suspend (struct sim_machine *machine, uint64_t nsec);
extern void fault_plug_later (struct member *m);
extern void fault_damage_label (struct member *m, bool is_second);
extern uint32_t fault_choose_sums_sector (const struct sim_medium *sums, uint64_t offset);
extern void fault_note_sums_damage (struct member *m, uint32_t sector);
extern void fault_cut_power_until (struct member *m, uint64_t until);
extern void faults_end (void);

/* lasting.c.  Its faults last until this time, and lasting_end. */
#define SIM_LASTING (SIM_NEVER / 2)
extern struct member *lasting_dead_member (void);   /* or NULL */
extern bool lasting_hides (const struct member *m); /* a part of its log or checksums */
extern void lasting_end (void);

/* user.c, in a fiber of the server. */
extern bool user_fail (struct server *s, struct member *m);
extern bool user_add (struct server *s, struct member *m);
extern void user_remove (struct server *s, void *member);
extern void user_add_by_path (struct server *s, void *member); /* a disk, and not by its link */
extern void user_begin_scrub (struct server *s, void *unused);
extern void user_add_copy (struct server *s);
extern void user_remove_copy (struct server *s, void *member);
extern void user_add_spare (struct server *s);
extern void user_replace (struct server *s, struct member *old, bool cancels);
extern void user_replace_in_vain (struct server *s, const struct member *old, const char *path);

/* Carry out a call of dmioctl.  WHAT and TO are addresses of machines, or NULL. */
extern bool user_obey (struct server *s, const char *method, const char *what, const char *to,
                       char **error);

/* 'dmioctl wait', for at most so many seconds. */
extern bool user_wait (struct server *s, unsigned int seconds);

/* The user does what the refusal of a start says; in any fiber. */
extern void user_heed (const char *refusal);

/* Nothing goes wrong any more: the user makes the mirror whole, and scrubs it.  The bool at IS_DONE
 * is cleared if that needs a restart. */
extern void user_mend (struct server *s, void *is_done);

/* operator.c */
extern void operator_reset (void);
extern void operator_back_up (void);
extern void operator_restore (struct member *m);
extern void operator_blank (struct member *m);

/* Read all of the stopped mirror, given only this leg, as 'dmioctl create --from' does. */
extern bool operator_read_from (const struct member *leg);

/* A server has ended. */
extern void operator_note_end (const struct server *s, bool in_order);

/* The last one has, in order and with a mirror that was whole. */
extern bool operator_has_ended_whole (void);

/* Nothing goes wrong any more. */
extern void operator_end (void);

/*----------------------------------------------------------------------
 * machines.c
 */

extern void machines_reset (void);

/* Once all is calm: if dmioctl says that this is safe, do it, and expect the volume to serve. */
extern void machines_try_takeover (void);
extern void machines_try_switch_off (const struct member *m);

/* What 'machine check' says now. */
extern bool machines_may_switch_off (const struct member *m);

/* These return at once.  False if there can be no machine to take the place of M. */
extern bool machines_begin_drain (struct sim_machine *host, struct member *m);
extern void machines_begin_grow (struct sim_machine *host);

/* The mirror is whole.  False if it has to be made whole again, as a command was repeated. */
extern bool machines_finish (struct server *s);

/* After the end: from now on the volume is to be destroyed.  The next two are acts for that time;
 * the last sees that nothing is left.
 */
extern void machines_doom (void);
extern void machines_destroy (void);
extern void machines_start_doomed (void);
extern void machines_finish_destroy (void);

/*----------------------------------------------------------------------
 * strangers.c
 */

enum stranger_kind {
  STRANGER_BLANK,
  STRANGER_DATA,
  STRANGER_CLONE,
  STRANGER_USED_CLONE, /* it has been served on another machine */
  STRANGER_OF_MIRROR,
};

extern void strangers_reset (void);

/* Put a disk on the shelf that is LIKE this member; with NULL, one for each leg. */
extern void strangers_make (enum stranger_kind kind, const struct member *like);

/* All disks from the shelf get free names. */
extern void strangers_plug_all (void);

/* M has been pulled.  A stranger gets its name as soon as that is free; perhaps a new one. */
extern void strangers_take_name (const struct member *m, bool is_from_shelf);

/* So many PERCENT of those that were there before the power cut are back. */
extern void strangers_boot (const struct sim_machine *machine, unsigned int percent);

/* A file system of the mirror is to be mounted there again. */
extern void strangers_give_way (const char *path);

/* To name one is the user's word, with which it may be written.  SPEC may be NULL. */
extern void strangers_begin_command (const char *spec);
extern void strangers_end_command (bool is_refused);

/* A server has stopped in order. */
extern void strangers_note_stop (void);

/* True if the refusal of a start rightly names a stranger, which is then pulled. */
extern bool strangers_excuse_refusal (const char *refusal);

/* See that a server which is about to serve has none open.  False if the history is over. */
extern bool strangers_end_start (const struct server *server);

/*----------------------------------------------------------------------
 * generate.c, ending.c, cases.c
 */

extern void generate_history (const struct play *how);

/* Perform the last acts: make the mirror whole, and see that it is right; or destroy it. */
extern void history_finish (void);
extern void history_destroy (void);

extern void ending_reset (void);

/* Do what the acts have left undone of that. */
extern void ending_finish (void);

struct scripted_case {
  const char *name;
  void (*run) (void);
  unsigned int schedules; /* 0: the default */
};
extern const struct scripted_case scripted_cases[];

#endif /* DMIO_SIM_WORLD_H */
