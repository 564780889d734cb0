/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "block-device/nbd/nbd-uri.h"
#include "cluster/heard-format.h"
#include "cluster/predecessor.h"
#include "cluster/tombstone.h"
#include "dm-log/record.h"
#include "host/commands/delete.h"
#include "host/commands/votes.h"
#include "host/former.h"
#include "offline/offline.h"
#include "volume/run.h"

#define MEMBER(array, i) (&g_array_index (array, struct inventory_member, i))

/* The vote of the voter with this INDEX, as a set. */
static uint64_t
vote_of (const struct inventory_volume *v, unsigned int index)
{
  uint64_t seats = v->log->super.seats;

  for (unsigned int i = 0; i < index; i++)
    seats &= seats - 1;
  return seats & -seats;
}

/* A server that dies while it rewrites a voter may leave it without a vote.  A retired voter has
 * none either, but says where the volume has gone.  No machine with a later log may be missing.
 */
static bool
is_half_written (const struct inventory *all, const struct inventory_volume *v,
                 const struct survey_replica *r)
{
  return r != NULL && r->description == NULL && r->log.report.replica.id != 0 &&
         !r->log.report.in_use && strcmp (survey_uuid (r), v->uuid) == 0 &&
         !g_hash_table_contains (r->notes, NOTE_VOTERS) && all->surveys->len == all->machines->len;
}

static bool
can_delete (const struct inventory *all, const struct inventory_volume *v, unsigned int index)
{
  const struct inventory_member *voter = MEMBER (v->voters, index);

  return (voter->is_found || is_half_written (all, v, voter->place.replica)) &&
         delete_is_possible (voter->place.machine);
}

/* A term for maintenance gives way, so a command that was killed can be repeated at once. */
static bool
has_ended (const struct inventory_volume *v, const struct term *obeyed)
{
  g_autofree char *stopped = run_stopped_owner (v->log->record);

  return term_is_maintenance (obeyed) || record_has (v->log->record, RECORD_CREATE, NULL) ||
         (g_strcmp0 (stopped, v->log->term.owner) == 0 &&
          (obeyed->number < v->log->term.number ||
           strcmp (obeyed->owner, v->log->term.owner) == 0));
}

bool
votes_show_crash (const struct inventory_volume *v)
{
  return v->server == NULL && !has_ended (v, &v->log->term) &&
         inventory_is_silent (v, predecessor_dead_after_msec (v->log->record));
}

static bool
says_dead (const struct inventory *all, const struct inventory_volume *v, unsigned int index)
{
  const struct survey_replica *r = MEMBER (v->voters, index)->place.replica;

  return can_delete (all, v, index) &&
         (has_ended (v, &r->log.report.term) ||
          r->log.silence >= predecessor_dead_after_msec (v->log->record));
}

/* Votes that are deleted pass each TEST. */
static bool
holds_for_majority (const struct inventory *all, const struct inventory_volume *v,
                    bool (*test) (const struct inventory *, const struct inventory_volume *,
                                  unsigned int))
{
  uint64_t votes = 0;

  for (unsigned int i = 0; i < v->voters->len; i++)
    if (test (all, v, i))
      votes |= vote_of (v, i);
  return tombstone_would_destroy (all->surveys, v->log, votes);
}

bool
votes_can_delete (const struct inventory *all, const struct inventory_volume *v)
{
  return holds_for_majority (all, v, can_delete);
}

bool
votes_say_dead (const struct inventory *all, const struct inventory_volume *v)
{
  return holds_for_majority (all, v, says_dead);
}

void
votes_open (const struct inventory_volume *v)
{
  g_autofree char *export = g_strconcat (v->name, REPLICA_LOG, NULL);

  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_place at = MEMBER (v->voters, i)->place;

    if (at.replica == NULL || at.replica->log.size == 0 || at.replica->log.silence != 0)
      continue;

    g_autofree char *uri = nbdev_uri_with_suffix (at.machine->address, export);
    AUTO_MACHINE_ERROR why = { MACHINE_OK };
    g_free (machine_ask_uri (uri, HEARD_QUESTION, SHARED_TIMEOUT, &why));
  }
}

static struct term
next_term (const struct inventory_volume *v)
{
  g_autofree char *host = g_strdup_printf ("%.64s" TERM_MAINTENANCE, g_get_host_name ());
  uint64_t highest = v->log->term.number;
  struct term term;

  for (unsigned int i = 0; i < v->voters->len; i++)
    if (MEMBER (v->voters, i)->place.replica != NULL)
      highest = MAX (highest, MEMBER (v->voters, i)->place.replica->log.report.term.number);
  term_init (&term, MIN (highest, TERM_MAX - 1), term_make_id (g_random_int ()), host);
  return term;
}

/* A voter that cannot store the term is no obstacle, since a full machine needs the deletion most.
 * That still fails if the voter has had any connection since it was surveyed.
 */
bool
votes_claim (const struct inventory *all, const struct inventory_volume *v)
{
  const struct term term = next_term (v);

  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_place at = MEMBER (v->voters, i)->place;

    if (!says_dead (all, v, i))
      continue;

    const struct term_report *seen = &at.replica->log.report;
    const struct machine_claim claim = { &term, predecessor_dead_after_msec (v->log->record),
                                         has_ended (v, &seen->term) };
    g_autofree char *spec = delete_spec (at, true);
    AUTO_MACHINE_ERROR why = { MACHINE_OK };
    if (!machine_claim (spec, seen, &claim, SHARED_TIMEOUT, &why) && why.code == MACHINE_OK)
      return false;
  }
  return true;
}

/* Returns the vote as a set, or 0 after a message. */
static uint64_t
delete_vote (const struct host *host, const struct inventory *all, const struct inventory_volume *v,
             unsigned int index)
{
  const struct inventory_place at = MEMBER (v->voters, index)->place;
  const uint64_t vote = vote_of (v, index);
  g_autofree char *tombstone = former_tombstone (all, v, at.machine, __builtin_ctzll (vote));
  g_autofree char *why = NULL;
  struct term_report seen;

  /* Only the log shows whose connection the leg has. */
  if (!delete_end_lingering (at, false, &seen, &why)) {
    host_fail (host, "%s", why);
    return 0;
  }
  return delete_export (host, at, true, tombstone) ? vote : 0;
}

/* The newest copy goes last, and only to complete a majority, so that a command that is repeated
 * sees the same voters.
 */
void
votes_delete (const struct host *host, const struct inventory *all,
              const struct inventory_volume *v)
{
  uint64_t votes = 0;
  int newest = -1;

  for (unsigned int i = 0; i < v->voters->len; i++) {
    if (!can_delete (all, v, i))
      continue;

    const struct log_description *own = MEMBER (v->voters, i)->place.replica->description;

    if (own != NULL && own == v->log)
      newest = (int)i;
    else
      votes |= delete_vote (host, all, v, i);
  }
  if (newest >= 0 && tombstone_would_destroy (all->surveys, v->log, votes | vote_of (v, newest)))
    delete_vote (host, all, v, newest);
}
