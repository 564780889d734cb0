/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The older points of a backup (B6, B7).  Each is an overlay on the next, and the newest is one on
 * the image.  So an extent of the image is overwritten only when that overlay has a copy of it.
 * Errors go to the task.
 */

#ifndef DMIO_BACKUP_TARGET_HISTORY_H
#define DMIO_BACKUP_TARGET_HISTORY_H

#include "backup/point.h"
#include "backup/retention.h"
#include "backup/target/metadata.h"

/* The name of a point's file says this. */
struct history_entry {
  uint64_t number, instant; /* in whole seconds, as nsec since 1970 */
  char file[48];
};

extern struct history_entry history_entry_of (const struct backup_header *h);
/* In the local zone, as TARGET@TIME takes it; to be freed with g_free. */
extern char *history_format_time (uint64_t instant);

struct history;

/* Of the backup at SPEC, which is open as IMAGE with the metadata M.  These two and the OWNER of
 * the term, which is NULL for a reader, are used until history_free.  Never NULL.
 */
extern struct history *history_open (struct backup_metadata *m, const struct spec *spec,
                                     const struct io_region *image, const char *owner,
                                     unsigned int timeout);
extern void history_free (struct history *h);

/* backup_find has found no header for M.  True if other traces show that it is a backup. */
extern bool history_has_lost_label (const struct backup_metadata *m);
/* Likewise: true if it is a disk or export, whose header may be at a former end. */
extern bool history_may_be_enlarged (const struct backup_metadata *m);
/* The message for such an M without those traces. */
extern const char *history_why_no_backup (const struct backup_metadata *m);

/* False for a disk or export, which has at most one older point, during an update. */
extern bool history_has_folder (const struct history *h);
extern struct folder *history_folder (const struct history *h);

/* struct history_entry, the oldest first.  history_reload returns 0 or an errno. */
extern const GArray *history_entries (const struct history *h);
extern int history_reload (struct history *h);

/* The image will grow by up to BYTES.  MAY_LOSE gives up the last image only if that fits, and with
 * KEEPS_RESERVE leaves the reserve. */
extern void history_expect_growth (struct history *h, uint64_t bytes, bool keeps_reserve);

/* Before an update.  LAST is the label of the image if that was consistent, and else NULL.  Both
 * keep BACKUP_HAS_UNDO true in the header, in memory.  On a disk or export, or with MAY_LOSE and no
 * history, they do not fail for want of room, but clear it.  BATCH has the struct extent that are
 * about to be written.
 */
extern bool history_begin (struct history *h, const struct label *last, bool may_lose);
extern bool history_save (struct history *h, const GPtrArray *batch, bool keeps_reserve);

/* For an image without a header: one that continues the newest point, and prunes none. */
extern bool history_guess_header (const struct history *h, struct backup_header *header);

/* True if qemu would find the tables of the point at INDEX, and the right backing file. */
extern bool history_is_linked (const struct history *h, guint index);

/* Clear the entries of the L2 tables that have rotted. */
extern void history_mend_tables (const struct history *h);

/* True if an older point has a reader.  The second also counts those of the image. */
extern bool history_has_reader (const struct history *h);
extern bool history_is_being_read (const struct history *h);
#define HISTORY_BEING_READ                                                                         \
  "a point of it is being read; end that, or wait five minutes if its reader was cut off"

/* history-verify.c: what speaks against a backup, before any of it is verified. */
enum history_doubt {
  DOUBT_NONE,
  DOUBT_IMAGE, /* a quick check of it has failed */
  DOUBT_ALL,   /* a reader has found damage, or the user asks for it */
};

/* Before KEEP is applied: find the damaged points, which then take none of its places.  The table
 * has to be loaded.  Nothing is written.  NEXT is as for history_unwanted, and *CHANGED as for
 * backup_verify.
 */
extern bool history_judge (struct history *h, const struct backup_keep *keep,
                           const struct retention_point *next, enum history_doubt doubt,
                           uint64_t *changed);
/* True if that has found damage in the image or in a point, even if it has failed afterwards. */
extern bool history_has_found_damage (const struct history *h);
/* After an update, which may have mended some of those: the others get BACKUP_HAS_ROTTED. */
extern void history_note_damage (struct history *h);

/* Verify up to MOST bytes of what one of the points has of its own.  False after a report. */
extern bool history_verify_some (struct history *h, uint64_t most);

/* history-prune.c: the points that KEEP does not ask for, and that nobody reads, as struct
 * history_entry.  With NEXT, also those that go when an update has made that point.
 */
extern GArray *history_unwanted (const struct history *h, const struct backup_keep *keep,
                                 const struct retention_point *next);

/* Hears of each point before it is lost (B11).  IMAGE is the header of the target. */
struct history_listener {
  void (*removing) (void *context, const struct backup_header *image,
                    const struct history_entry *entry);
  void *context;
};

/* Remove those points.  Returns how many. */
extern unsigned int history_prune (struct history *h, const struct backup_keep *keep,
                                   struct history_listener listener);
extern bool history_remove_all (struct history *h, struct history_listener listener);

/* history-area.c: a folder in the room between the image and the table of a disk or export. */
struct history_area {
  struct backup_metadata *meta;
  const struct io_region *image;
};
extern int history_area_run (void *area, const struct folder_request *r, void *data);
/* The volume may have grown since the file, of so many BYTES, was made.  Copy it out of the way,
 * and put its new place into the header in memory.  Returns 0 or an errno: EFBIG if there is no
 * room.
 */
extern int history_area_fit (const struct history_area *a, uint64_t bytes);

#endif /* DMIO_BACKUP_TARGET_HISTORY_H */
