/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See volume-private.h.  Nothing here changes after reader_new. */

#include <config.h>

#include <string.h>

#include "dm-log/log-describe.h"
#include "volume/volume-private.h"

#define SUPERS_BYTES ((size_t)2 * LOG_BLOCK)

struct watched {
  struct io_region where; /* below the overlay */
  unsigned char supers[SUPERS_BYTES];
};

struct reader {
  const struct volume_owner *owner;
  struct claim *claim;
  bool has_lock; /* on a local copy */
  unsigned int n;
  struct watched copies[];
};

static bool
read_supers (struct io_region where, unsigned char *supers)
{
  return !bdev_is_away (where.bdev) && dm_io_sync_vm (1, &where, READ, supers, NULL) == 0;
}

/* A leg server reports its term only when it is connected to.  A writer may have started since. */
static bool
check_term (const struct dm_log_copy *copy, char **error)
{
  const struct term_report *server = copy->region.bdev->leg_server;
  g_autofree char *why = NULL;
  struct log_description d;

  if (server == NULL || !server->term.number || !log_describe (&copy->region, &d, &why))
    return true;
  if (d.term.number > server->term.number)
    refuse (error, "log copy '%s': a server on host %s has just started with it; stop that first",
            copy->name, term_host (&d.term));
  log_description_clear (&d);
  return *error == NULL;
}

struct reader *
reader_new (const struct volume_owner *owner, struct claim *claim, unsigned int num_copies,
            const struct dm_log_copy *copies, char **error)
{
  g_autofree struct reader *r = g_malloc0 (sizeof *r + num_copies * sizeof *r->copies);

  r->owner = owner;
  r->claim = claim;
  for (const struct dm_log_copy *c = copies; c < copies + num_copies; c++) {
    struct watched *w = &r->copies[r->n];

    w->where = (struct io_region){ bdev_whole (c->region.bdev),
                                   c->region.sector + LOG_SUPER_AT * LOG_BLOCK_SECTORS,
                                   SUPERS_BYTES / DM_IO_SECTOR_SIZE };
    if (!bdev_is_on_server (w->where.bdev))
      r->has_lock = true;
    else if (read_supers (w->where, w->supers))
      r->n++;
    if (!check_term (c, error))
      return NULL;
  }
  return g_steal_pointer (&r);
}

bool
reader_is_alone (struct reader *r)
{
  unsigned char supers[SUPERS_BYTES];
  bool seen = r == NULL || r->has_lock;

  for (unsigned int i = 0; r != NULL && i < r->n; i++) {
    if (!read_supers (r->copies[i].where, supers))
      continue;
    seen = true;
    if (memcmp (supers, r->copies[i].supers, sizeof supers) != 0) {
      g_autofree char *text = g_strdup_printf (
        "another server has written to log copy %s, so this one, which has readonly=yes, ends",
        dm_bdev_name (r->copies[i].where.bdev));

      claim_lose (r->claim, text);
      return false;
    }
  }
  return seen;
}

static void
pass_on (void *context, const struct notice *notice)
{
  const struct reader *r = context;
  const bool is_repair = notice->kind == NOTICE_LEG_WRONG || notice->kind == NOTICE_LEG_REPAIRED ||
                         notice->kind == NOTICE_DATA_CHOSEN;
  g_autofree char *text =
    g_strconcat (notice->message, is_repair ? " (only in memory: readonly=yes)" : "", NULL);
  struct notice copy = *notice;

  copy.message = text;
  notice_tell (&r->owner->notices, &copy);
}

struct notice_sink
reader_sink (struct reader *r)
{
  return (struct notice_sink){ .fn = pass_on, .context = r };
}
