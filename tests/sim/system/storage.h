/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Simulated storage.  A *drive* is what fails and is pulled as a whole: a disk, or a file system
 * with its files.  A *medium* is the bytes of a disk or file, under a cache of which a power cut
 * loses any part, sector by sector.  No function here lets another fiber run.
 */

#ifndef DMIO_SIM_STORAGE_H
#define DMIO_SIM_STORAGE_H

#include <sys/stat.h>

#include "fiber.h"

#define SECTOR 512
#define BLOCK 4096
#define BLOCK_SECTORS (BLOCK / SECTOR)
#define SIM_MAX_DRIVES (48 + SIM_MAX_MACHINES) /* each machine can have one for dmioctl */
#define SIM_ROOMY (INT64_C (1) << 24)          /* free blocks */

/* Kinds of operations, a set. */
enum { SIM_READS = 1, SIM_WRITES = 2, SIM_FLUSHES = 4 };

struct sim_fault {
  unsigned int kinds, percent; /* so many operations of these kinds */
  int error;                   /* get this, */
  uint64_t until;              /* until then */
  uint64_t hangs_until;
  bool hangs_once; /* only the next operation hangs, so that others overtake it */
  uint64_t slow_until;
  bool *has_failed, *has_hung; /* NULL, or set when an operation meets that */
  uint64_t flushes_until; /* of a drive: a flush lasts until then, while the drive takes data */
};

struct sim_drive {
  unsigned int number;
  struct sim_machine *machine;
  const char *path;        /* where it is mounted; or its device, which changes */
  const char *alias;       /* NULL, or a link to the device that stays */
  struct sim_medium *disk; /* NULL: it is a file system */
  struct sim_medium *media;
  unsigned int uuid; /* of the file system */
  bool is_present;
  bool is_powered_down;    /* it is back when its machine is */
  unsigned int attachment; /* grows when it is pulled: what was open stays dead */
  unsigned int block_size;
  unsigned int write_back; /* percent of the writes are stable at once */
  bool can_punch, can_clone, is_read_only;
  enum { CACHE_UNDECIDED, CACHE_LOCAL, CACHE_REMOTE } cache; /* see sim_is_local */
  int64_t free;                                              /* blocks */
  struct sim_fault fault;
};

struct sim_medium {
  struct sim_drive *drive;
  struct sim_medium *next; /* on that */
  const char *name;        /* its last */
  uint64_t size;
  uint64_t inode;
  unsigned int links;
  uint64_t atime, mtime, ctime;
  struct sim_fault fault;
  const char *off_limits;             /* NULL, or why it is a finding if the product changes it */
  uint64_t bytes_read, bytes_written; /* by the product */
  bool was_opaque;        /* a read or flush has failed, or a range stayed in the cache */
  bool keeps_bad_sectors; /* a write does not cure them */
  uint64_t version;       /* grows with each change, also of what is stable */
  struct sim_lock *lock;  /* of file.c */
  struct leg *leg;        /* NULL, or for the hooks below */

  /* For medium.c. */
  struct page_table **tables;
  size_t num_tables;
  struct cached_page *dirty;
  uint64_t stable_mtime;
  bool keeps_mtime; /* as some data written since is stable */
};

/*----------------------------------------------------------------------
 * medium.c.  Offsets and lengths are bytes.
 */

/* The history is told what the product does to a medium that has a leg.  A write lies within one
 * block, and is lost if false is returned.  DATA of a read may be changed.
 */
extern bool sim_on_write (struct sim_medium *leg, uint64_t offset, uint32_t length,
                          const void *data);
extern void sim_on_read (struct sim_medium *leg, uint64_t offset, uint64_t length, void *data);

/* It is also told when a file gets a name, and may give it a leg; and of each flush that fails. */
extern void sim_on_name (struct sim_medium *m);
extern void sim_on_failed_flush (const struct sim_medium *medium);

/* An event of replay/events.h, at which others may run.  MEDIUM may be NULL. */
#define SIM_WHOLE UINT64_MAX
extern void sim_on_event (const char *name, const struct sim_drive *drive,
                          const struct sim_medium *medium, uint64_t offset);

/* Before the product takes the name from a file, or empties it. */
extern void sim_on_removal (const struct sim_medium *medium);

/* And before the product changes one that is off limits.  That is a finding unless this is true. */
extern bool sim_on_forbidden (const struct sim_medium *medium);

extern struct sim_medium *medium_new (struct sim_drive *drive, uint64_t size);

/* What a block holds now, and what a power cut leaves of it at least.  Valid until it changes. */
extern const unsigned char *medium_block (const struct sim_medium *m, uint64_t block);
extern const unsigned char *medium_stable_block (const struct sim_medium *m, uint64_t block);
extern bool medium_is_allocated (const struct sim_medium *m, uint64_t block);
extern bool medium_is_dirty (const struct sim_medium *m, uint64_t block);
extern bool medium_is_bad (const struct sim_medium *m, uint64_t block);
extern uint64_t medium_count_allocated (const struct sim_medium *m);

/* The first block from this one on that is allocated, or else the number of blocks. */
extern uint64_t medium_next_allocated (const struct sim_medium *m, uint64_t block);

/* For the product.  These return 0 or an errno.  DATA NULL: zeroes. */
extern int medium_read (struct sim_medium *m, uint64_t offset, uint64_t length, void *data);
extern int medium_write (struct sim_medium *m, uint64_t offset, uint64_t length, const void *data);
extern void medium_punch (struct sim_medium *m, uint64_t offset, uint64_t length);
extern void medium_resize (struct sim_medium *m, uint64_t size);
extern void medium_check_limits (const struct sim_medium *m, const char *how);
extern void medium_touch (struct sim_medium *m);

/* What was written up to that version is stable, and some of the rest. */
extern void medium_flush (struct sim_medium *m, uint64_t version);

/* Some of what is dirty can still be read, but no flush will make it stable. */
extern void medium_fail_flush (struct sim_medium *m);

/* That leaves the cache.  False if other dirty blocks of the range stay there. */
extern bool medium_uncache (struct sim_medium *m, uint64_t offset, uint64_t length);

/* For others: durable at once, and the times stay. */
extern void medium_poke (struct sim_medium *m, uint64_t offset, uint64_t length, const void *data);
extern void medium_copy (struct sim_medium *to, const struct sim_medium *from);
extern void medium_set_mtime (struct sim_medium *m, uint64_t mtime);
extern void medium_set_bad (struct sim_medium *m, uint64_t sector);
extern void medium_lose_cache (struct sim_medium *m);

/*----------------------------------------------------------------------
 * names.c: drives and paths.  A power cut may undo the change of a name until its directory is
 * flushed.
 */

extern struct sim_drive *sim_drives[SIM_MAX_DRIVES];
extern unsigned int sim_num_drives;

/* Grows whenever a drive comes or goes.  sim_wake of it tells that a name may have become free. */
extern unsigned int sim_announcements;

/* A hash of the names that the product has made or removed beside the legs. */
extern unsigned int sim_names_changed;

/* NULL, or why it is a finding if the product changes a name that begins so. */
extern const char *sim_names_off_limits, *sim_names_why;

extern void sim_storage_reset (void);

/* A disk is not present before it is plugged in; PATH NULL: it keeps its last. */
extern struct sim_drive *drive_new_file_system (struct sim_machine *machine, const char *path);
extern struct sim_drive *drive_new_disk (struct sim_machine *machine, uint64_t size);
extern void drive_plug (struct sim_drive *drive, const char *path);

/* That of a disk goes with its name. */
extern dev_t drive_device_number (const struct sim_drive *drive);

/* It is present; and a disk, on the machine of the process that asks. */
extern bool drive_is_visible (const struct sim_drive *drive);

/* It loses its cache, and all that is open on it is dead. */
extern void drive_pull (struct sim_drive *drive);

/* TO gets all that is on FROM, with the same inodes and times, as from an image. */
extern void drive_copy (struct sim_drive *to, const struct sim_drive *from);

struct sim_node {
  enum { NODE_NONE, NODE_MEDIUM, NODE_LINK, NODE_DIRECTORY } type;
  struct sim_medium *medium;
  const char *target; /* of a link */
  struct sim_drive *drive;
};

/* What is at PATH.  If it is followed, *REAL is set to where links have led; REAL may be NULL. */
extern struct sim_node names_find (const char *path);
extern struct sim_node names_follow (const char *path, const char **real);

/* The file with this name within the file system, present or not; or NULL. */
extern struct sim_medium *names_on_drive (const struct sim_drive *drive, const char *name);

/* The file system on which PATH would lie, or NULL. */
extern struct sim_drive *names_drive (const char *path);

/* Put NODE there.  Returns 0, or ENOENT if its directory does not exist. */
extern int names_set (const char *path, struct sim_node node);
extern void names_flush (const struct sim_drive *drive);

/* The same by others, durably, and with the directory.  M NULL: what is there is removed. */
extern void names_put (const char *path, struct sim_medium *m);

/* The names in a directory, to be freed with g_strfreev. */
extern char **names_list (const char *path);

extern void names_describe (struct sim_node node, struct stat *st);

/*----------------------------------------------------------------------
 * file.c
 */

/* What the process has open as a device under this name, or NULL. */
extern struct sim_medium *sim_opened_as (const struct sim_process *process, const char *name);

/* Does it still have something open from before the drive was pulled? */
extern bool sim_has_dead_device (const struct sim_process *process, const struct sim_drive *drive);

/* Does it have something of the drive open as a member? */
extern bool sim_has_locked (const struct sim_process *process, const struct sim_drive *drive);

/* Returns a new process that has locked it; NULL if it is locked already. */
extern struct sim_process *sim_hold (struct sim_medium *m);

/* The kernel keeps the name of a disk that has gone, as long as that is open. */
extern bool sim_is_device_name_free (const char *path);

/* The error that this operation gets, or 0. */
extern int sim_fault_error (const struct sim_medium *m, unsigned int kind);

/* False for a file system like NFS, where any call may hang.  The first question decides. */
extern bool sim_is_local (struct sim_drive *drive);

/* Block the calling fiber for as long as an operation that begins now hangs. */
extern void sim_await_hang (struct sim_medium *m);

/* The name of a device that it has not closed, or NULL.  Like an exit, this waits for the calls
 * that hang, after which the timeout layer closes their devices.
 */
extern const char *sim_left_open (const struct sim_process *process);
extern void sim_files_reset (void);

/* The nanoseconds that are added to each flush of a file or disk. */
extern uint64_t sim_flush_latency;

#endif /* DMIO_SIM_STORAGE_H */
