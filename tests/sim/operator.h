/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Histories in which an operator swaps, copies, restores, touches, blanks, moves and renames legs
 * and sidecars, between two servers and under one, and starts with any command line that was ever
 * right (L1 to L5, M1 to M4).  They run on the parts of sim.h.
 *
 *   operator-open.c     handles, which keep their file when its path leads to another
 *   operator-files.c    where files are; cp, mv, rm, touch
 *   operator-acts.c     what the operator does with these
 *   operator-status.c   what the status and events say of the files
 *   operator-user.c     commands of dmioctl
 *   operator-client.c   requests, and what each block may hold
 *   operator-oracle.c   the promises for a start, and their exceptions
 *   operator-history.c  starts, crashes, and at last a visit to a backup
 *
 * The oracle knows what the operator has done, and what any user can see: requests, commands, the
 * status, events, and the names, times and bytes of files.
 */

#ifndef DMIO_SIM_OPERATOR_H
#define DMIO_SIM_OPERATOR_H

#include "sim-names.h"
#include "volume/volume.h"

#define SECTOR DM_IO_SECTOR_SIZE
#define MSEC UINT64_C (1000000)
#define SECOND (1000 * MSEC)

/* So large that a sample is taken of every other block only. */
#define BLOCKS 128
#define BLOCK_SECTORS 8
#define SECTORS (BLOCKS * BLOCK_SECTORS)

/* test-operator.c has their names. */
enum operator_event {
  OP_RESTORE_LEG,
  OP_RESTORE_SIDECARS,
  OP_RESTORE_SLOT,
  OP_RESTORE_ALL,
  OP_COPY_OVER,
  OP_SWAP_FILES,
  OP_SWAP_SLOTS,
  OP_SWAP_TWINS,
  OP_TOUCH,
  OP_BLANK,
  OP_DELETE,
  OP_RENAME,
  OP_MOVE_ALL,
  OP_STRANGER,
  OP_OVERWRITE_SERVED,
  OP_WRITE_ERRORS,
  OP_FAIL,
  OP_ADD_AGAIN,
  OP_ADD,
  OP_REMOVE,
  OP_REPLACE,
  OP_MOVE,
  OP_MOVE_REFUSED,
  OP_CRASH,
  OP_STARTED,
  OP_ONE_SEED,
  OP_OLD_LINE,
  OP_DEGRADED,
  OP_READONLY,
  OP_REFUSED,
  OP_VISIT,
  OP_PROMISED,
  OP_PROMISED_UNVOUCHED,
  OP_PROMISED_DEGRADED,
  OP_READ_RIGHT,
  OP_READ_FAILED,
  /* The exceptions: see operator-oracle.c.  These count servers that have given wrong data. */
  OP_EXCEPT_OLD_LOG,
  OP_EXCEPT_DEGRADED,
  OP_EXCEPT_OVERWRITTEN,
  OP_EXCEPT_LISTED,
  OP_EXCEPT_LEASE,
  OP_EXCEPT_TWINS,
  OP_EXCEPT_OLD_SUMS,
  OPERATOR_EVENTS,
  OP_NONE = OPERATOR_EVENTS
};
extern const char *const operator_event_names[OP_NONE + 1];

/*----------------------------------------------------------------------
 * operator-files.c
 *
 * A tree has the files of one mirror, or of one backup.  A slot is the place for a leg and its
 * sidecars: /TREE/SLOT/leg if each has a disk of its own, else /TREE/legSLOT.
 */

typedef char tree_name;
#define STRANGE_TREE 's'

#define SLOTS 8
#define LOG_SLOT (SLOTS - 1) /* for log=; no leg is ever there */
#define ALL_SLOTS ((1U << SLOTS) - 1)
#define BIT(n) (1U << (n))
/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define FOR_EACH_SLOT(s, set)                                                                      \
  for (unsigned int s = 0; s < SLOTS; s++)                                                         \
    if ((set) & BIT (s))
#define FOR_EACH_KIND(k, set)                                                                      \
  for (enum sim_kind k = SIM_LEG; k <= SIM_SUMS; k++)                                              \
    if ((set) & BIT (k))
#define FOR_EACH_FILE(f) for (struct file *f = files; f < files + sim_num_devices; f++)
/* NOLINTEND(bugprone-macro-parentheses) */
#define SIDECARS (BIT (SIM_COPY) | BIT (SIM_SUMS))
#define ALL_KINDS (BIT (SIM_LEG) | SIDECARS)

struct place {
  tree_name tree;
  unsigned int slot;
};

/* What the operator knows of an inode; files[i] is of sim_devices[i].  A status that shows the file
 * in sync or in use sets LATEST, and clears COPIED and TOUCHED.
 */
struct file {
  struct sim_device *dev;
  int leg; /* the number of the leg that it is, was, or belongs to; or -1 */
  bool
    latest; /* it is in sync or in use, or was at the end of the last server; or a copy of that */
  bool copied;     /* the operator has made its contents */
  bool touched;    /* ... or only its time */
  bool mixed;      /* it has the inode of one leg, and the contents or place of another */
  bool same_time;  /* it was overwritten, and has kept its time */
  bool disturbed;  /* since the server has opened it: the status may lag behind */
  bool known;      /* a server has used this inode */
  bool strange;    /* of another mirror */
  bool retired;    /* it is no leg any more */
  struct file *of; /* a backup: of which file */
};
extern struct file files[SIM_MAX_DEVICES];

enum copy_kind {
  CP,    /* into the file that is there, with the time of now */
  CP_A,  /* the same, with the old time */
  RM_CP, /* into a new file */
  RM_CP_A,
  SNAPSHOT, /* the same inode and times, on another file system */
};

extern void files_init (void);
/* Valid until the next history. */
extern const char *path_of (struct place place, enum sim_kind kind);
/* The slot of a path of this kind in the tree, or -1. */
extern int slot_of (tree_name tree, const char *path, enum sim_kind kind);
/* Or NULL. */
extern struct file *file_at (struct place place, enum sim_kind kind);
/* A slot with nothing in it that no leg has ever had; or -1. */
extern int files_new_slot (void);

/* A new file, all zero; without a name, or with one. */
extern struct file *file_new (enum sim_kind kind);
extern struct file *file_create (struct place place, enum sim_kind kind);
/* These do nothing for KINDS that are not there. */
extern void files_copy (struct place from, struct place to, unsigned int kinds, enum copy_kind how);
extern void files_rename (struct place from, struct place to, unsigned int kinds);
extern void files_remove (struct place place, unsigned int kinds);
extern void files_touch (struct place place, unsigned int kinds);
extern void files_blank (struct place place, unsigned int kinds);
/* Something is about to happen to a file here, of which the status need not tell at once. */
extern void files_disturb (struct place place);

/*----------------------------------------------------------------------
 * operator-open.c
 */

/* The server has opened the file by the path that it has now. */
extern bool is_served (const struct file *f);

/*----------------------------------------------------------------------
 * operator-history.c
 */

/* A command line. */
struct line {
  tree_name tree;
  unsigned int slots;
  bool has_worked; /* else it is right only until the operator writes another */
  bool degraded, readonly;
};

#define MAX_LINES 32
#define MAX_BACKUPS 4

struct world {
  bool own_disks;     /* see operator-files.c */
  bool log_elsewhere; /* log=, so the legs have no labels (L5) */
  bool same_inode;    /* the first legs have */
  bool twins;         /* ... on file systems that are clones of one another */
  bool integrity;

  tree_name tree;          /* where the mirror is */
  unsigned int used_slots; /* ever */
  struct line lines[MAX_LINES];
  unsigned int n_lines;
  unsigned int n_backups; /* in the trees '0', '1' ... */
  unsigned int n_moves;   /* of the whole tree */

  /* By the last status. */
  tree_name recorded_tree;
  unsigned int members; /* slots; not those of legs that may be about to leave */
  int leg_in[SLOTS];    /* the number of each */
  unsigned int first_members;
  unsigned int founders; /* slots that have had the same leg in each status */
  bool members_may_change;
  bool whole;       /* all legs were in sync, all copies in use */
  bool has_missing; /* legs */
  bool sums_complete;

  bool meddled;       /* a file was changed or left out since the mirror was last whole */
  bool troubled;      /* requests may fail, until this server ends */
  bool may_overwrite; /* files that are served; else they are replaced by new ones */

  unsigned int losses_heard; /* by a client */
  unsigned int losses;       /* that were told: each may fail one write or flush (F1) */
  unsigned int n_servers;    /* so far */
  struct volume *volume;     /* NULL unless it is served */
  struct line line;          /* by which */
};
extern struct world world;

static inline struct place
here (unsigned int slot)
{
  return (struct place){ world.tree, slot };
}

/* One member of a set that has some. */
extern unsigned int pick_slot (unsigned int set);
/* These slots of the mirror's tree are the right line now. */
extern void lines_add (unsigned int slots, bool has_worked);

/*----------------------------------------------------------------------
 * operator-acts.c
 */

extern void act_on_files (void);
extern void act_back_up (void);
/* The mirror is served, and no client is at work. */
extern void act_overwrite_served (void);
/* A leg of another mirror comes here, if the history has one. */
extern bool act_bring_stranger (unsigned int slot);

/*----------------------------------------------------------------------
 * operator-status.c, operator-user.c
 */

extern void status_notice (void *context, const struct notice *notice);
extern void status_look (void);
/* Until the mirror is whole, but for so many seconds at most. */
extern void status_wait (unsigned int seconds);

extern void user_act (void);

/*----------------------------------------------------------------------
 * operator-client.c
 */

/* Choose the blocks that are written; give a new leg what it has at first. */
extern void client_init (void);
extern void client_fill (struct file *leg);

extern void *client_run (void *unused);
extern void client_write_and_flush (void);
extern void client_read_all (void);
/* The status says that this leg is in sync. */
extern void client_check_leg (const struct file *leg);

/*----------------------------------------------------------------------
 * operator-oracle.c
 */

extern void oracle_init (void);

/* False if the line names another mirror rather than this. */
extern bool oracle_is_ours (const struct line *line);
/* A start with world.line begins, and is refused or has succeeded. */
extern void oracle_start (void);
extern void oracle_refused (const char *error);
extern void oracle_started (void);
extern void oracle_end (bool crashed);

/* A file has changed under a server. */
extern void oracle_review (void);
/* An exception may apply to this server; so it is the last one that writes. */
extern bool oracle_is_in_doubt (void);

/* A client has read what the block must not hold, or has got an error. */
extern void oracle_wrong_data (uint32_t block, const char *what);
extern void oracle_failed_read (uint32_t block);

#endif /* DMIO_SIM_OPERATOR_H */
