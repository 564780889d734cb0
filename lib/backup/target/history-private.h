/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What history.c and history-prune.c share. */

#ifndef DMIO_BACKUP_TARGET_HISTORY_PRIVATE_H
#define DMIO_BACKUP_TARGET_HISTORY_PRIVATE_H

#include <errno.h>
#include <string.h>

#include "backup/target/history.h"
#include "backup/target/qcow2.h"

#define ENTRY(h, i) (&g_array_index ((h)->entries, struct history_entry, i))

struct history {
  struct task *task;
  struct history_area area;
  struct folder *folder;
  bool has_folder;
  char *image; /* as a backing file */
  GArray *entries;
  GHashTable *damaged; /* the files of the points that history_judge has found so */
  bool has_damage; /* some of those have wrong data or bad sectors, and are not just out of reach */

  /* During an update: the point that gets what is overwritten, or NULL; and its label, whose
   * digests are NULL if it is damaged.
   */
  struct qcow2 *newest;
  struct label label;
  bool may_lose;
  bool is_too_large; /* the new image, even without that point */
};

static inline bool
is_damage (int err)
{
  return err == EBADMSG || err == EIO;
}

static inline bool
is_image (const struct history *h, guint i)
{
  return strcmp (ENTRY (h, i)->file, history_entry_of (&h->area.meta->header).file) == 0;
}

/* True if the point that the image was, or still is, has an overlay. */
static inline bool
image_has_overlay (const struct history *h)
{
  return h->entries->len > 0 && is_image (h, h->entries->len - 1);
}

/* Fails the task unless ERR is 0. */
extern bool history_check (const struct history *h, const char *what, int err);
/* Returns 0 or an errno. */
extern int history_link (const struct history *h);

#endif /* DMIO_BACKUP_TARGET_HISTORY_PRIVATE_H */
