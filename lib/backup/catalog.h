/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The snapshots of a volume, as the record of its log lists them, and the reading of one (B6).  A
 * copy of a snapshot is a raw image and its label, in a folder.  Nothing here has state.
 */

#ifndef DMIO_BACKUP_CATALOG_H
#define DMIO_BACKUP_CATALOG_H

#include "backup/point.h"

/* The export of a snapshot has this before its stem. */
#define CATALOG_EXPORT "snapshot/"
#define CATALOG_NAME_MAX 63

/* The record stores these letters. */
enum catalog_state {
  CATALOG_NONE = 0,
  CATALOG_BEGUN = 'b', /* it is being made, or that was interrupted */
  CATALOG_WHOLE = 'w',
  CATALOG_DAMAGED = 'x', /* some part is right in no copy */
  CATALOG_DELETED = 'd', /* some files may be left; it has no name */
};

struct catalog_entry {
  uint64_t id; /* when it was begun, in milliseconds since 1970 */
  enum catalog_state state;
  sector_t sectors;
  char name[CATALOG_NAME_MAX + 1];
};

#define FOR_EACH_SNAPSHOT(entry, catalog)                                                          \
  for (const struct catalog_entry *(entry) = (void *)(catalog)->data;                              \
       (entry)->state != CATALOG_NONE; (entry)++)

static inline bool
catalog_is_readable (const struct catalog_entry *e)
{
  return e->state == CATALOG_WHOLE || e->state == CATALOG_DAMAGED;
}

/* The entries, the oldest first. */
extern GArray *catalog_read (const struct record *record);
/* Replace the entry with that id; with CATALOG_NONE, by none. */
extern void catalog_write (struct record *record, const struct catalog_entry *e);

/* The entry with that name, or with that id if NAME is NULL.  All zero if there is none. */
extern struct catalog_entry catalog_find (const struct record *record, const char *name,
                                          uint64_t id);
extern bool catalog_check_name (const char *name, char **error);

/* The stem is NAME.ID. */
struct catalog_files {
  char stem[84], image[96], label[112], new_label[112];
};
extern struct catalog_files catalog_files (const struct catalog_entry *e);
/* FILES are those of a folder, or NULL. */
extern bool catalog_has_copy (const struct catalog_entry *e, char *const *files);
extern bool catalog_owns_file (const struct catalog_entry *e, const char *file);
extern bool catalog_knows_file (const GArray *catalog, const char *file);

/* Returns 0 or an errno. */
extern int catalog_read_label (struct label *l, struct folder *f, const struct catalog_entry *e);
/* What the entry alone says of its label. */
extern struct backup_header catalog_header (const struct catalog_entry *e);
/* For a copy whose label is damaged: take the digests of its whole image.  L comes with a header,
 * for the case that the stored one is lost.  True if the rest of the stored label proves L right.
 * Otherwise L has no digests if the image cannot be read, or once the atomic *STOPS is set.
 */
extern bool catalog_rebuild_label (struct label *l, struct folder *f, const struct catalog_entry *e,
                                   const bool *stops);

/* The name of the volume's folder in a directory for snapshots, to be freed with g_free.  A copy of
 * a mirror has its UUID, but another folder (B12).
 */
extern char *catalog_folder_name (const struct record *record, const char *uuid);
/* True if the volume is a copy, and its original may use the folder at LOCATION, too: it is behind
 * a symbolic link, or an earlier release has named it.
 */
extern bool catalog_may_share_folder (const struct record *record, const char *uuid,
                                      const char *location);

/* DATA and OTHER are two wrong versions of an extent.  True if DATA has been made right from the
 * blocks of both; else it is unchanged.
 */
extern bool catalog_combine (const struct label *l, uint64_t index, char *data, const char *other);

/* All but the timeout may be zero. */
struct catalog_reader {
  unsigned int timeout; /* seconds */
  bool pins;            /* see folder_pin; the number is the snapshot's id */
  /* A copy is wrong at OFFSET, which is 0 for its label.  True if it may be right after the next
   * function. */
  bool (*report_rot) (void *context, uint64_t offset);
  /* No copy could be read.  Waits for repairs, and returns where the copies are now, or NULL. */
  char **(*recover) (void *context);
  GDestroyNotify end; /* when the point is freed, or cannot be opened */
  void *context;
  /* With this, an image without a label is taken as it is; then it is set, unless that is right. */
  bool *is_unverified;
};

/* Reads from whichever of the folders at LOCATIONS has the right data.  NULL with *ERROR. */
extern struct point *catalog_open (const struct catalog_entry *e, char *const *locations,
                                   struct catalog_reader reader, char **error);
/* True if the copy from which such a point reads has the extent right.  No data crosses the
 * network. */
extern bool catalog_verify (struct point *p, uint64_t index);

#endif /* DMIO_BACKUP_CATALOG_H */
