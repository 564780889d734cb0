/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See commands.h. */

#include <config.h>

#include <string.h>

#include "../guests.h"
#include "commands.h"
#include "copies.h"
#include "rollback-oracle.h"
#include "snapshot-oracle.h"

/* The user stops waiting for a job after so long. */
#define PATIENCE (60 * SECOND)

/* The user makes one snapshot or rollback at a time on each server. */
static bool is_busy[MAX_SERVERS];

void
snapshot_reset (void)
{
  memset (is_busy, 0, sizeof is_busy);
  copies_reset ();
  snapshot_oracle_reset ();
  rollback_oracle_reset ();
}

static struct attempt
attempt_on (struct server *s)
{
  return (struct attempt){ s, tick (), sim_now };
}

/* Returns NULL, or why it is refused. */
static char *
run (struct server *s, volume_command *command, const char *verb, const struct sim_snapshot *p,
     struct volume_change change)
{
  const bool must_succeed = choose_flag ("must-succeed", false);
  char *error = NULL;

  change.what = g_strdup (snapshot_oracle_entry (p)->name);
  act_strikes ("snapshots: a command is given");
  sim_trace ("$ snapshot %s %s %s", verb, change.what, change.to ?: "");

  const bool ok = command (s->volume, &change, &error);

  sim_trace ("snapshot %s: %s", verb, ok ? "done" : error);
  if (ok != (error == NULL))
    sim_fail ("snapshot %s %s", verb,
              ok ? "succeeds with an error" : "is refused without a reason");
  if (!ok && must_succeed)
    sim_fail ("snapshot %s must succeed, and is refused: %s", verb, error);
  return error;
}

static void
note_recorded (const struct server *s, struct snapshot_order *order)
{
  order->stage = SNAPSHOT_RECORDED;
  sim_wake (s, true);
}

/*----------------------------------------------------------------------
 * Clients
 */

bool
snapshot_admit_client (struct server *s)
{
  const uint32_t begun = tick ();
  const bool ok = snapshots_enter (volume_snapshots (s->volume), NULL);

  rollback_oracle_admit (s, begun, ok);
  return ok;
}

void
snapshot_dismiss_client (struct server *s)
{
  rollback_oracle_leave (s);
  snapshots_leave_client (volume_snapshots (s->volume), true);
}

static bool
admits_clients (struct server *s)
{
  if (!snapshot_admit_client (s))
    return false;
  snapshot_dismiss_client (s);
  return true;
}

/*----------------------------------------------------------------------
 * The status
 */

static struct snapshots_status
look (struct server *s)
{
  const struct attempt a = attempt_on (s);
  const struct snapshots_status status = snapshots_get_status (volume_snapshots (s->volume));

  snapshot_oracle_listed (a, status.list);
  return status;
}

static struct sim_snapshot *
choose (struct server *s, unsigned int which)
{
  struct snapshots_status status = look (s);

  snapshots_status_clear (&status);
  return snapshot_oracle_pick (which);
}

static bool
has_state (const struct snapshots_status *status, const char *state)
{
  for (guint i = 0; i < status->list->len; i++)
    if (strcmp (g_array_index (status->list, struct snapshot_status, i).state, state) == 0)
      return true;
  return false;
}

static bool
is_making (const struct snapshots_status *status)
{
  return has_state (status, "making");
}

static bool
is_rolling_back (const struct snapshots_status *status)
{
  return status->rollback != NULL && status->failure == NULL;
}

static bool
is_copying (const struct snapshots_status *status)
{
  return status->to_copy > 0;
}

/* Returns NULL, or why the job has not succeeded. */
static char *
await (struct server *s, bool (*goes_on) (const struct snapshots_status *status))
{
  const uint64_t until = sim_now + PATIENCE;

  for (uint64_t delay = 50 * USEC;; delay = MIN (2 * delay, 2 * SECOND)) {
    AUTO_SNAPSHOTS_STATUS status = look (s);

    if (!goes_on (&status))
      return g_strdup (status.failure);
    if (sim_now > until || s->is_stopping)
      return g_strdup ("it does not end");
    sim_sleep (delay);
  }
}

/*----------------------------------------------------------------------
 * Commands
 */

/* False if any of it cannot be read. */
static bool
read_snapshot (struct server *s, struct sim_snapshot *p)
{
  const struct attempt a = attempt_on (s);
  const struct catalog_files files = catalog_files (snapshot_oracle_entry (p));
  const uint64_t size = snapshot_oracle_entry (p)->sectors * SECTOR, unit = EXTENT_BLOCKS * BLOCK;
  g_autofree char *why = NULL;
  g_autofree unsigned char *data = g_malloc (unit);
  g_autoptr (Point) point = snapshots_open (volume_snapshots (s->volume), files.stem, &why);
  bool ok = true;

  for (uint32_t i = 0; i * unit < size; i++) {
    const int err =
      point != NULL ? point_read (point, data, MIN (unit, size - i * unit), i * unit) : -1;

    if (err == 0)
      snapshot_oracle_read (p, i, data);
    else
      snapshot_oracle_unreadable (p, a, i, why ?: folder_strerror (err));
    ok &= err == 0;
    if (!ok && sim_now > a.begun_at + PATIENCE)
      break;
  }
  sim_trace ("client: read snapshot %s: %s", files.stem, ok ? "done" : why ?: "FAILED");
  if (ok)
    COUNT_BY_SETUP ("one is read and verified");
  return ok;
}

void
snapshot_read (struct server *s, struct snapshot_order *order)
{
  struct sim_snapshot *p = choose (s, order->which);

  if (p == NULL)
    return;
  act_strikes ("snapshots: a client asks for one");
  read_snapshot (s, p);
}

/* False if the user has to leave it to another snapshot or rollback. */
static bool
begin_job (struct server *s)
{
  AUTO_SNAPSHOTS_STATUS status = look (s);

  if (is_making (&status) || !admits_clients (s) || is_busy[s->number])
    return false;
  return is_busy[s->number] = true;
}

static bool
needs_directory (void)
{
  for (unsigned int place = 0; place < world.num_members; place++)
    if (copies_is_beside_leg (place))
      return false;
  return true;
}

void
snapshot_create (struct server *s, struct snapshot_order *order)
{
  const bool has_directory =
    world.setup != SETUP_MACHINES && (order->has_directory || needs_directory ());
  const struct volume_change change = { .to =
                                          has_directory ? g_strdup (copies_directory ()) : NULL };

  if ((has_directory && change.to == NULL) || !begin_job (s))
    return;

  struct sim_snapshot *p = snapshot_oracle_create (attempt_on (s));
  g_autofree char *why = p != NULL ? run (s, volume_snapshot_create, "create", p, change) : NULL;

  if (p != NULL && why == NULL) {
    snapshot_oracle_thaw (p);
    note_recorded (s, order);
    why = await (s, is_making);
  }
  is_busy[s->number] = false;
  if (why != NULL)
    snapshot_oracle_not_made (p, why);
  else if (p != NULL && order->reads)
    read_snapshot (s, p);
}

static void
delete_snapshot (struct server *s, struct sim_snapshot *p, bool force)
{
  snapshot_oracle_delete_begin (p);

  g_autofree char *why =
    run (s, volume_snapshot_delete, "delete", p, (struct volume_change){ .cmd.overwrite = force });

  if (why == NULL)
    snapshot_oracle_deleted (p);
}

void
snapshot_delete (struct server *s, struct snapshot_order *order)
{
  struct sim_snapshot *p = choose (s, order->which);

  if (p != NULL)
    delete_snapshot (s, p, false);
}

static void
roll_back (struct server *s, const struct sim_snapshot *p, struct snapshot_order *order)
{
  rollback_oracle_begin (s, snapshot_oracle_values (p));
  guests_note_write (s, true);

  g_autofree char *why =
    run (s, volume_snapshot_rollback, "rollback", p, (struct volume_change){ .what = NULL });

  rollback_oracle_answer (s, why);
  if (why == NULL) {
    note_recorded (s, order);
    why = await (s, is_rolling_back);
  }
  if (admits_clients (s) && why == NULL && order->reads)
    client_read_all (s, NULL);
}

/* The oracle has to know what the snapshot holds, so the user has read it once. */
void
snapshot_roll_back (struct server *s, struct snapshot_order *order)
{
  struct sim_snapshot *p = choose (s, order->which);

  if (p == NULL || (snapshot_oracle_values (p) == NULL && !read_snapshot (s, p)) || !begin_job (s))
    return;
  if (!rollback_oracle_is_pending () && !server_is_superseded (s))
    roll_back (s, p, order);
  is_busy[s->number] = false;
}

void
snapshot_cancel_rollback (struct server *s, struct snapshot_order *order)
{
  const struct sim_snapshot *p = choose (s, order->which);

  if (p == NULL ||
      !snapshots_cancel (volume_snapshots (s->volume), snapshot_oracle_entry (p)->name, NULL))
    return;
  act_strikes ("snapshots: a rollback is cancelled");
  rollback_oracle_cancel (s);
}

/*----------------------------------------------------------------------
 * The end
 */

void
snapshot_give_up_rollback (struct server *s)
{
  AUTO_SNAPSHOTS_STATUS status = look (s);

  for (unsigned int i = 0; i < snapshot_oracle_count_listed (); i++) {
    struct sim_snapshot *p = snapshot_oracle_pick (i);

    if (g_strcmp0 (status.rollback, snapshot_oracle_entry (p)->name) == 0 &&
        !read_snapshot (s, p)) {
      rollback_oracle_give_up ();
      delete_snapshot (s, p, true);
    }
  }
}

static bool
has_died (const struct catalog_entry *e, const struct member *dead)
{
  for (unsigned int place = 0; place < PLACES; place++)
    if ((copies_image (place, e) != NULL) != (place == (unsigned int)(dead - world.members)))
      return false;
  return true;
}

void
snapshot_give_up_dead (struct server *s)
{
  const struct member *dead = lasting_dead_member ();

  for (unsigned int i = 0; dead != NULL && i < snapshot_oracle_count_listed (); i++) {
    struct sim_snapshot *p = snapshot_oracle_pick (i);
    const struct catalog_entry *e = snapshot_oracle_entry (p);
    g_autofree char *health = status_describe (s);
    g_autofree char *advice = g_strdup_printf ("snapshot '%s'; delete that", e->name);

    if (strstr (health, advice) != NULL && has_died (e, dead))
      delete_snapshot (s, p, false);
  }
}

void
snapshot_await_copies (struct server *s)
{
  if (snapshot_oracle_first () == 0)
    return;
  while (!copies_is_in_reach (DIRECTORY_PLACE, tick (), sim_now))
    sim_sleep (SECOND);
  g_free (await (s, is_making));
  snapshots_refresh (volume_snapshots (s->volume));
  g_free (await (s, is_copying));
}

void
snapshot_read_all (struct server *s)
{
  for (unsigned int i = 0; i < snapshot_oracle_count_listed (); i++)
    snapshot_read (s, &(struct snapshot_order){ .which = i });
  snapshot_oracle_scrubbed ();

  struct snapshots_status status = look (s);

  world.keeps_damage |= has_state (&status, "damaged");
  snapshots_status_clear (&status);
}
