/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Once voters have been changed while the mirror ran, the log names them, and log= only has to lead
 * to one of them (Q4).  So no other host needs an edit.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "dm-log/log-describe.h"
#include "volume/log-files-private.h"

/* What the copies that are open say. */
struct descriptions {
  unsigned int n;
  struct log_description *of[DM_IO_MAX_REGIONS]; /* as in f->list; NULL: nothing */
};

static void
read_new (struct log_files *f, struct descriptions *all)
{
  for (; all->n < f->n; all->n++) {
    struct log_description *d = g_new (struct log_description, 1);
    const struct copy *c = &f->list[all->n];
    g_autofree char *why = NULL;

    if (!IS_OPEN (c) || !log_describe_members (&c->dev.region, d, &why))
      g_clear_pointer (&d, g_free);
    all->of[all->n] = d;
  }
}

static unsigned int
count_of_mirror (const struct descriptions *all, const char *uuid)
{
  unsigned int n = 0;

  for (unsigned int i = 0; i < all->n; i++)
    n += all->of[i] != NULL && strcmp (all->of[i]->uuid, uuid) == 0;
  return n;
}

/* Of the mirror that volume= names, or that has the most copies; or NULL. */
static struct log_description *
find_ruling (const struct log_files *f, const struct descriptions *all)
{
  struct log_description *ruling = NULL;

  for (unsigned int i = 0; i < all->n; i++) {
    struct log_description *d = all->of[i];

    if (d == NULL || (f->params->volume != NULL && strcmp (d->uuid, f->params->volume) != 0))
      continue;
    if (ruling == NULL || (strcmp (d->uuid, ruling->uuid) == 0 ?
                             log_description_rules (d, ruling) :
                             count_of_mirror (all, d->uuid) > count_of_mirror (all, ruling->uuid)))
      ruling = d;
  }
  return ruling;
}

/* The seat that copy I has by its label, as a set. */
static uint64_t
seat_of (const struct descriptions *all, unsigned int i, const struct log_description *ruling)
{
  const struct log_description *d = all->of[i];

  return d != NULL && d->copy >= 0 && strcmp (d->uuid, ruling->uuid) == 0 ?
           ruling->super.seats & UINT64_C (1) << d->copy :
           0;
}

static uint64_t
find_unheld (const struct descriptions *all, const struct log_description *ruling)
{
  uint64_t seats = ruling->super.seats;

  for (unsigned int i = 0; i < all->n; i++)
    seats &= ~seat_of (all, i, ruling);
  return seats;
}

static void
open_unnamed (struct log_files *f, const struct log_description *ruling, uint64_t seats)
{
  struct copy *const first = f->list + f->n;

  for (; seats != 0; seats &= seats - 1) {
    const char *place = ruling->places[__builtin_ctzll (seats)];
    AUTO_SPEC *spec = place != NULL ? spec_parse_log (place, NULL) : NULL;
    struct copy *c =
      spec != NULL && copies_find (f, spec) == NULL ? copies_append (f, spec, NULL) : NULL;

    if (c != NULL)
      copy_begin (f, c, 0);
  }
  for (struct copy *c = first; c < f->list + f->n; c++) {
    g_autofree char *why = NULL;

    if (device_end (f->devices, &c->dev, 0, NULL, &why) != 0)
      owner_error (f->owner, "%s", why);
  }
}

/* Of two addresses that lead to copy I, use the one that the log has. */
static void
prefer_place (struct log_files *f, struct descriptions *all, unsigned int i,
              const struct log_description *ruling)
{
  const char *place = seat_of (all, i, ruling) != 0 ? ruling->places[all->of[i]->copy] : NULL;

  for (unsigned int k = 0; place != NULL && k < f->n; k++) {
    g_autofree char *why = NULL;

    if (!f->list[k].dev.is_alias || g_strcmp0 (f->list[k].place, place) != 0)
      continue;
    device_close (f->devices, &f->list[i].dev);
    all->of[k] = g_steal_pointer (&all->of[i]);
    if (copy_open (f, &f->list[k], 0, &why) != 0)
      owner_error (f->owner, "%s", why);
    return;
  }
}

/* A voter whose place another has taken is expected where that one was. */
static void
follow_moves (struct log_files *f, struct descriptions *all, struct log_description *ruling)
{
  for (unsigned int i = 0; i < all->n; i++)
    if (seat_of (all, i, ruling) != 0) {
      log_trade_places (ruling->places, ruling->super.seats, all->of[i]->copy, f->list[i].place);
      open_unnamed (f, ruling, find_unheld (all, ruling));
      read_new (f, all);
    }
}

static void
drop_retired (struct log_files *f, const struct descriptions *all,
              const struct log_description *ruling)
{
  for (unsigned int i = f->n; i-- > 0;) {
    bool is_voter = seat_of (all, i, ruling) != 0;

    for (uint64_t left = find_unheld (all, ruling); left != 0; left &= left - 1)
      is_voter |= g_strcmp0 (ruling->places[__builtin_ctzll (left)], f->list[i].place) == 0;
    if (is_voter)
      continue;
    owner_message (f->owner, "log copy '%s': is no voter of the mirror any more, and is ignored",
                   f->list[i].dev.spec->text);
    copies_drop (f, &f->list[i]);
  }
}

void
copies_follow_voters (struct log_files *f)
{
  struct descriptions all = { .n = 0 };
  struct log_description *ruling;

  do {
    read_new (f, &all);
    ruling = find_ruling (f, &all);
    if (ruling != NULL && ruling->super.appointed)
      open_unnamed (f, ruling, find_unheld (&all, ruling));
  } while (all.n < f->n);
  for (unsigned int i = all.n; ruling != NULL && i-- > 0;)
    prefer_place (f, &all, i, ruling);
  if (ruling != NULL && ruling->super.appointed) {
    follow_moves (f, &all, ruling);
    drop_retired (f, &all, ruling);
  }

  for (unsigned int i = 0; i < all.n; i++) {
    if (all.of[i] != NULL)
      log_description_clear (all.of[i]);
    g_free (all.of[i]);
  }
}

bool
copies_change_voters (struct log_files *f, const char *from, const char *to, bool only_check,
                      char **error)
{
  const int r = dm_log_change_voters (f->log, from, to, only_check);

  switch (-r) {
  case 0:
    return true;
  case ENODEV:
    return refuse (error, "log copy '%s': has no vote; 'dmioctl log list' shows the copies", from);
  case EBUSY:
    return refuse (error, "too few voters are in use for a majority after that change; bring back "
                          "one that is away, or replace it");
  case EDOM:
    return refuse (
      error, "of fewer than %d voters none could fail; replace this one, or add another first",
      DM_LOG_LEAST_VOTERS);
  case ENOSPC:
    return refuse (error, "there are as many voters as there can be; remove one first");
  case EFBIG:
    return refuse (error, "a copy of the log has no room to record where the voters are; give each "
                          "68 MiB, or start the mirror with other log=, the same on all hosts");
  case EIO:
    return refuse (error, "no majority of the copies of the log can be written; see 'dmioctl log "
                          "list' when it can, since the change may have been made");
  default:
    return refuse (error, "the voters cannot be changed: %s", g_strerror (-r));
  }
}

bool
log_files_may_change_voters (struct log_files *f, const char *from, const char *to, char **error)
{
  return copies_change_voters (f, from, to, true, error);
}
