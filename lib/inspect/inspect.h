/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The only way to find out what is at a location (L6).  An inspection only reads, takes no lock,
 * and asks no NBD server; the caller that connects to a server adds its answers.  A set of
 * inspections reads each file or disk once, whatever names it has.  The set is for one thread, and
 * owns all that these functions return.
 */

#ifndef DMIO_INSPECT_INSPECT_H
#define DMIO_INSPECT_INSPECT_H

#include "block-device/block-device.h"
#include "inspect/disk-label.h"
#include "inspect/membership.h"

enum location_kind {
  LOCATION_ABSENT,
  LOCATION_SILENT, /* it does not answer (P2) */
  LOCATION_FILE,
  LOCATION_DISK,
  LOCATION_EXPORT,
  LOCATION_OTHER, /* such as a directory */
};

/* A file, disk or export, whichever part of it is meant. */
struct medium {
  enum location_kind kind;
  char *path;               /* with symbolic links resolved; or the URI */
  struct stat st;           /* of a file or disk */
  struct identity hardware; /* of a disk: the kernel's ids, whatever its disk label says */
  sector_t sectors;         /* of a labelled disk */
  struct disk_label label;
  bool is_unreadable;    /* a disk, which may be labelled */
  bool is_label_damaged; /* it is known only from its second copy, or from the log */
  bool is_suspect;       /* see DISK_LABEL_SUSPECT */
  char *overlay;         /* NULL, or a description of what was put over the disk label */
};

/* What an NBD server has said. */
struct export_report {
  bool is_tried, is_connected, is_leg_server;
  struct replica replica;
  uint64_t mark; /* bdev_mark */
};

struct inspection {
  const struct medium *medium;
  sector_t sector;
  struct identity identity;
  struct export_report export;

  /* Of a region: where its own copy of the log is, or would be (L1); NULL if there cannot be one. A
   * symbolic link may be in the place of a sidecar: LINK is where that leads, whatever is there.
   */
  struct spec *own_log, *link;

  /* Of a copy of the log. */
  const struct membership *log; /* NULL: none that is valid is there */
  char uuid[37];                /* also if it was not written to the end; or empty */
  uint32_t later_version;       /* of a log that this release does not know; or 0 */
  bool is_unreadable;           /* so it may be anybody's */
};

struct inspections;

extern struct inspections *inspections_new (void);
extern void inspections_free (struct inspections *all);

typedef struct inspections Inspections;
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Inspections, inspections_free)

/* What is at SPEC, a region or a copy of the log.  For NULL it is absent. */
extern const struct inspection *inspect (struct inspections *all, const struct spec *spec);

/* The same for SPEC and, if it is a leg, for its own copy of the log. */
extern void inspect_with_log (struct inspections *all, const struct spec *spec);

/* The specs of all whole disks of this machine, but for those that may wait for a mirror. */
extern const GPtrArray *inspect_disks (struct inspections *all);

/* The export SPEC has been connected to, and is REGION; or could not be, and its bdev is NULL. */
extern void inspect_export (struct inspections *all, const struct spec *spec,
                            const struct io_region *region);

/* The same for N exports, of which at most DM_IO_MAX_REGIONS are logs.  Those are read at once. */
struct open_export {
  const struct spec *spec;
  struct block_device *bdev;
};
extern void inspect_exports (struct inspections *all, unsigned int n,
                             const struct open_export *exports);

/* Files and disks are looked at again from now on.  What was returned stays valid. */
extern void inspections_renew (struct inspections *all);

/* For pure functions, which must not wait.  These return only what has been inspected already.  Any
 * other location counts as absent for now, and the first such location is noted.
 * inspections_catch_up inspects it, or returns false if none was noted.  So the pure function is
 * repeated until it has seen all that it asks for.
 */
extern const struct inspection *inspected (struct inspections *all, const struct spec *spec);
extern const GPtrArray *inspected_disks (struct inspections *all);
extern bool inspections_catch_up (struct inspections *all);

/* For tests of such functions: pretend that MEDIUM, which is copied, is at its path, with the copy
 * LOG at SECTOR.  LOG may be NULL.  From then on all other paths are absent.
 */
extern void inspections_assume (struct inspections *all, const struct medium *medium,
                                const struct identity *identity, sector_t sector,
                                struct membership *log);

/*----------------------------------------------------------------------
 * Questions that need no further I/O
 */

static inline bool
inspection_is (const struct inspection *seen, enum location_kind kind)
{
  return seen->medium->kind == kind;
}

/* It is on this machine, and answers. */
static inline bool
inspection_exists (const struct inspection *seen)
{
  return inspection_is (seen, LOCATION_FILE) || inspection_is (seen, LOCATION_DISK) ||
         inspection_is (seen, LOCATION_OTHER);
}

/* In nsec since 1970; 0 if it does not exist. */
extern uint64_t inspection_mtime (const struct inspection *seen);

/* Both lead to the same sector of the same path, perhaps through symbolic links. */
extern bool inspections_meet (const struct inspection *a, const struct inspection *b);

/* Both exist and are on the same file or disk, also by hard links. */
extern bool inspections_share_medium (const struct inspection *a, const struct inspection *b);

/* If SPEC, which is SEEN, is all of a labelled disk: the leg or the copy of the log on it, to be
 * released.  Else NULL.
 */
extern struct spec *inspection_expand (const struct inspection *seen, const struct spec *spec);

/* The copy of the log on the disk of SPEC, which has this LABEL; to be released. */
extern struct spec *inspect_log_on_disk (const struct spec *spec, const struct disk_label *label);

#define OF_COPY "is a leg of a copy of this mirror, or of the one that this is a copy of"

/* True if the region SEEN, with its OWN log copy, belongs to a copy of LOG's mirror, or to the
 * original of that mirror.  A copied mirror is marked in its record.  A labelled disk of the
 * original has served together with other disks than those that LOG knows.
 */
extern bool inspection_is_of_copy (const struct inspection *seen, const struct membership *own,
                                   const struct membership *log);

/* The next two ask for further inspections, by inspect or inspected. */
typedef const struct inspection *inspector (struct inspections *all, const struct spec *spec);

/* True if COPY is the location of the own log copy of the leg at LEG, whatever is there now. */
extern bool inspection_is_log_of (inspector *look, struct inspections *all, const struct spec *copy,
                                  const struct spec *leg);

/* The slot of the leg whose own copy OWN is, or -1. Before version 4, locations show that. */
extern int inspection_own_slot (inspector *look, struct inspections *all,
                                const struct membership *own);

/*----------------------------------------------------------------------
 * Reading
 */

/* All of the file or disk at PATH, read-only and without a lock.  If that fails bdev is NULL, and
 * *ERROR is set as by dm_bdev_open.
 */
extern struct io_region inspect_open (const char *path, char **error);

/* The same for anything, with these OPTIONS of dm_bdev_open; it cannot be written. */
extern struct block_device *inspect_open_with (const char *name, struct dm_bdev_options options,
                                               char **error);

/* Returns BDEV, which has just been opened as NAME, or is NULL.  But the partition of a labelled
 * disk only shows that the disk is in use (L10): it is closed, and this fails like dm_bdev_open.
 */
extern struct block_device *inspect_refuse_partition (struct block_device *bdev, const char *name,
                                                      char **error);

/* True if the disk BDEV has this TEXT where it keeps its scrub record. */
extern bool inspect_has_text (struct block_device *bdev, const char *text);

/* True if the disk BDEV has all that disk_label_encode makes of LABEL and IS_COMPLETE. */
extern bool inspect_is_as_labelled (struct block_device *bdev, const struct disk_label *label,
                                    bool is_complete);

/* The disk label of BDEV; false if it has none, or cannot be read. */
extern bool inspect_label (struct block_device *bdev, struct disk_label *label);

#endif /* DMIO_INSPECT_INSPECT_H */
