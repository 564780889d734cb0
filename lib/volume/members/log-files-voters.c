/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Voters that are added, removed or replaced while the mirror runs (Q4). */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "volume/members/log-files-private.h"

/* R is the result of a change of the voters. */
static bool
explain (int r, const char *from, char **error)
{
  switch (-r) {
  case 0:
    return true;
  case ENODEV:
    return refuse (error, "log copy '%s': has no vote; 'dmioctl log list' shows the copies", from);
  case EBUSY:
    return refuse (error, "too few voters are in use for a majority after that change; bring back "
                          "one that is away, or replace it first; 'dmioctl status' names them");
  case EDOM:
    return refuse (
      error, "of fewer than %d voters none could fail; replace this one, or add another first",
      DM_LOG_LEAST_VOTERS);
  case ENOSPC:
    return refuse (error, "there are as many voters as there can be; remove one first");
  case EFBIG:
    return refuse (error, "a copy of the log has no room to record where the voters are; give each "
                          "68 MiB, or start the mirror with other log=, the same on all hosts");
  case EDQUOT:
    return refuse (error, "most voters cannot record where the new one is, as their file systems "
                          "are full or fail; free some space there");
  case ENOTCONN:
    return refuse (error,
                   "log copy '%s': keeps its vote, since the copy that was to take it has failed; "
                   "bring that back, or choose another place",
                   from);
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
  return explain (dm_log_check_voters (f->log, from, to), from, error);
}

/* If one of the two voters of a move is out of use, the other keeps the vote. */
static void
end_broken_move (struct log_files *f)
{
  g_autofree char *leaving = dm_log_leaving_voter (f->log), *why = NULL;

  if (leaving != NULL && explain (dm_log_remove_voter (f->log, leaving), leaving, &why))
    FOR_EACH_COPY (c, f)
      if (why == NULL && strcmp (c->dev.id, leaving) == 0)
        copy_remove (f, c, NULL, false, &why);
  if (why != NULL)
    owner_debug (f->owner, "%s", why);
}

static bool
remove_vote (struct log_files *f, const char *from, char **error)
{
  const int r = dm_log_remove_voter (f->log, from);
  const bool ok = explain (r, from, error);

  if (r == -ENOTCONN)
    end_broken_move (f);
  return ok;
}

static bool
has_vote (const struct log_files *f, const struct copy *c)
{
  g_auto (GStrv) locations = dm_log_voter_places (f->log);

  return g_strv_contains ((const char *const *)locations, c->dev.id);
}

/* C takes the vacant vote that waits for it.  Or it becomes one more voter once it has the log, and
 * the successor of the one at FROM; if that fails, the log does not know it.
 */
static bool
add_voter (struct log_files *f, const char *from, struct copy *c, char **error)
{
  if (!has_vote (f, c) && !explain (dm_log_offer_vote (f->log, from, c->dev.id), NULL, error))
    return false;
  copy_give_to_log (f, c);
  dm_log_restore_copy (f->log, c->dev.region.bdev);
  dm_log_end_offer (f->log);
  return has_vote (f, c) || copy_keep_or_refuse (f, c, error);
}

/* Give a vote to a new copy at SPEC.  OLD, which may be NULL, still keeps its own (Q4). */
static bool
give_vote (struct log_files *f, const struct copy *old, struct spec *spec, char **error)
{
  const char *from = old != NULL ? old->dev.id : NULL;
  struct copy *c = copies_may_add (f, spec, error) ? copies_append (f, spec, NULL) : NULL;

  if (c == NULL)
    return false;
  c->mode = S_IRUSR | S_IWUSR;

  const bool is_kept = log_files_may_change_voters (f, from, c->dev.id, error) &&
                       copy_prepare (f, c, error) && add_voter (f, from, c, error);

  copy_settle (c, is_kept);
  if (!is_kept)
    copies_drop (f, c);
  else if (!copy_status (f, c).in_use)
    shortfall (f, "log copy '%s': cannot be written now, and is used when it can", c->dev.id);
  return is_kept;
}

bool
copies_change_voter (struct log_files *f, struct copy *old, struct spec *spec, char **error)
{
  struct copy *same = spec != NULL ? copies_find (f, spec) : NULL;
  const bool is_known = same != NULL && same != old;
  const bool has_begun =
    is_known && old != NULL && has_vote (f, same) && dm_log_voters (f->log) > DM_LOG_LEAST_VOTERS;
  g_autofree char *why = NULL;

  /* The vote may return to a replica whose retired copy could not be removed yet. */
  if (is_known && spec->is_uri && IS_OPEN (same) && !has_vote (f, same) &&
      !copy_remove (f, same, NULL, false, error))
    return false;
  if (spec != NULL && !has_begun && !give_vote (f, old, spec, error))
    return false;
  if (old == NULL)
    return true;

  AUTO_SPEC *origin = spec != NULL && copy_status (f, old).in_use ? spec_ref (old->dev.spec) : NULL;

  if ((spec == NULL || has_vote (f, old)) && !remove_vote (f, old->dev.id, error))
    return false;

  /* The commit that takes the old vote may be the first that the successor misses. */
  struct copy *successor = origin != NULL ? copies_find (f, spec) : NULL;
  const bool goes_back = successor != NULL && !copy_status (f, successor).in_use;

  if (!copy_remove (f, old, NULL, false, &why))
    shortfall (f, "%s; it has no vote any more, and is removed as soon as it can be", why);
  else if (goes_back && copies_change_voter (f, successor, origin, &why))
    return explain (-ENOTCONN, origin->text, error);
  else if (goes_back)
    shortfall (f, "log copy '%s': has failed, and its vote cannot go back: %s", spec->text, why);
  return true;
}

/* If the copies in use hold all votes, an unused copy has none. */
static bool
is_retired (const struct log_files *f, const struct copy *c)
{
  const unsigned int voters = dm_log_voters (f->log);
  unsigned int all;

  return voters != 0 && IS_OPEN (c) && !copy_status (f, c).in_use && !has_vote (f, c) &&
         dm_log_copies (f->log, &all) == voters && all > voters;
}

void
log_files_remove_retired (struct log_files *f)
{
  LOCK_COPIES (f, NULL);
  end_broken_move (f);
  FOR_EACH_COPY (c, f) {
    g_autofree char *why = NULL;

    if (is_retired (f, c) && !copy_remove (f, c, NULL, false, &why))
      owner_debug (f->owner, "%s", why);
  }
}
