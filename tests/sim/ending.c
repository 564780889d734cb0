/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The end of each history: nothing goes wrong any more, and the mirror has to become whole and
 * right.  After that it may lose a member, or be destroyed.
 */

#include <config.h>

#include <string.h>

#include "dmioctl.h"
#include "guests.h"
#include "oracle.h"

static struct ending {
  bool has_begun;
  bool is_whole; /* the mirror has become so */
} ending;

void
ending_reset (void)
{
  ending = (struct ending){ .has_begun = false };
}

/* The last file in sync, and the last copy of the log, stay in use although they are gone. */
static bool
has_lost_its_last (const struct server *s)
{
  FOR_EACH_MEMBER (m)
    if ((sim_has_dead_device (s->process, m->drive) ||
         (m->is_meddled && (member_is_remote (m) || m->kind == MEMBER_DISK))) &&
        (!status_has_other (m) || !m->has_log) && (m->kind != MEMBER_DISK || m->is_meddled))
      return true;
  return false;
}

/* Such a refusal has found all members, so the user has no reason to name others. */
static bool
is_about_data (const struct server *s)
{
  return s != NULL && s->refusal != NULL && strstr (s->refusal, "differ in the block") != NULL;
}

/* The user follows what a refusal says about the members. */
static struct server *
start_at_last (void)
{
  const struct server *s = NULL;

  for (unsigned int tries = 0; tries < 4; tries++) {
    FOR_EACH_SERVER (other)
      if (other != server_current () || other->is_contested || other->start.is_maintenance ||
          has_lost_its_last (other)) {
        server_stop (other);
        if (other->volume == NULL && !other->is_stopping)
          server_kill (other);
        server_await_end (other);
      }
    faults_end ();
    if (server_current () != NULL)
      return server_current ();
    if (tries > 0)
      sim_sleep (15 * SECOND);
    if (tries > 0 && !is_about_data (s))
      server_update_line ();
    s = server_start_as_user ();
    if (s != NULL && server_await_start (s))
      return server_current ();
    if (s != NULL && s->refusal != NULL)
      user_heed (s->refusal);
  }
  if (s == NULL || s->refusal == NULL || !oracle_may_stay_refused (s->refusal))
    sim_fail ("in the end it does not start: %s", s != NULL ? s->refusal : "too many servers");
  return NULL;
}

/* False if a limit keeps the mirror from becoming whole. */
static bool
make_whole (void)
{
  sim_trace ("---- nothing goes wrong any more");
  dmioctl_kill (NULL);
  guests_kill (NULL);
  world.is_ending = true;
  faults_end ();

  struct server *s;
  bool is_done;

  do {
    s = world.is_over ? NULL : start_at_last ();
    if (s == NULL)
      return false;
    server_await_idle (s);
    if (limits_rollback () != LIMIT_NONE) {
      server_call (s, client_read_all, NULL);
      sim_sleep (30 * SECOND);
      return false;
    }
    is_done = true;
    is_done = server_call (s, user_mend, &is_done) && is_done && machines_finish (s);
    server_stop (s);
    server_await_end (s);
  } while (!is_done);
  return true;
}

/* It has many starts and commands, whose choices are left to the schedule. */
static void
mend (void)
{
  if (ending.has_begun)
    return;
  act_strikes ("the faults end");
  sim_locals ()->act = NULL;
  ending.has_begun = true;
  ending.is_whole = make_whole () && status_is_whole ();
}

/* A mirror that is whole survives the loss of any member. */
static void
start_without (void)
{
  struct member *m = choose_member ("member");

  if (!ending.is_whole || world.is_doomed || !status_has_other (m) || !status_is_whole ())
    return;
  act_strikes ("a mirror that was mended loses a member");
  server_update_line ();
  member_pull (m);

  struct server *s = server_start_as_user ();

  if (s != NULL && server_await_start (s))
    server_call (s, client_read_all, NULL);
}

static void
give_up_volume (void)
{
  if (ending.is_whole && !world.is_doomed && world.setup == SETUP_MACHINES &&
      lasting_dead_member () == NULL)
    machines_doom ();
}

void
ending_finish (void)
{
  if (!world.is_doomed)
    mend ();
  else if (!world.is_ending)
    machines_finish_destroy ();
}

const struct act_kind ending_acts[] = {
  { "mend", mend, 0, { 0, 0, 0 } },
  { "start-without", start_without, 0, { 0, 0, 0 } },
  { "give-up-volume", give_up_volume, 0, { 0, 0, 0 } },
  { "destroy", machines_destroy, 0, { 0, 0, 0 } },
  { "start-destroyed", machines_start_doomed, 0, { 0, 0, 0 } },
  { .run = NULL },
};
