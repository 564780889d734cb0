/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <pthread.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "cluster/calls.h"
#include "leg/mailbox.h"

#define MAX_CALLS 64
#define MAX_REPLY (512 << 10) /* digits */
#define FORGET_NSEC (60 * NSEC_PER_SEC)

#define NO_CALL "it does not know that call, and may have been restarted"

struct call {
  char *id;
  GString *text; /* the request; once that is taken, the reply */
  enum { WAITING, RUNNING, ANSWERED, DELIVERED } state;
  uint64_t heard_at; /* from its sender; clock_since_boot */
  struct term taker;
};

struct mailbox {
  pthread_mutex_t lock; /* owns the calls; a leaf */
  GPtrArray *calls;     /* oldest first */
};

static void
free_call (void *data)
{
  struct call *call = data;

  g_string_free (call->text, TRUE);
  g_free (call->id);
  g_free (call);
}

struct mailbox *
mailbox_new (void)
{
  struct mailbox *box = g_new (struct mailbox, 1);

  *box = (struct mailbox){ PTHREAD_MUTEX_INITIALIZER, g_ptr_array_new_with_free_func (free_call) };
  return box;
}

void
mailbox_free (struct mailbox *box)
{
  g_ptr_array_unref (box->calls);
  pthread_mutex_destroy (&box->lock);
  g_free (box);
}

static void
lock (struct mailbox *box)
{
  pthread_mutex_lock (&box->lock);
  for (unsigned int i = box->calls->len; i-- > 0;) {
    const struct call *call = box->calls->pdata[i];

    if (call->state == DELIVERED || clock_since_boot () - call->heard_at > FORGET_NSEC)
      g_ptr_array_remove_index (box->calls, i);
  }
}

/* Returns the line of an answer. */
static char *
unlock (struct mailbox *box, const char *word, const char *text, const char *more)
{
  char *line = g_strconcat (word, text, more, "\n", NULL);

  pthread_mutex_unlock (&box->lock);
  return line;
}

static struct call *
find (const struct mailbox *box, const char *id)
{
  for (unsigned int i = 0; i < box->calls->len; i++)
    if (strcmp (((const struct call *)box->calls->pdata[i])->id, id) == 0)
      return box->calls->pdata[i];
  return NULL;
}

static struct call *
find_fresh (const struct mailbox *box)
{
  for (unsigned int i = 0; i < box->calls->len; i++) {
    struct call *call = box->calls->pdata[i];

    if (call->state == WAITING &&
        clock_since_boot () - call->heard_at <= CALL_FRESH_SECONDS * NSEC_PER_SEC)
      return call;
  }
  return NULL;
}

/* NULL unless ARGUMENT is N hexadecimal words with dots between them. */
static char **
split (const char *argument, unsigned int n)
{
  g_auto (GStrv) words = g_strsplit (argument, ".", -1);

  return g_strv_length (words) == n &&
             argument[strspn (argument, G_CSET_DIGITS "abcdef.")] == '\0' ?
           g_steal_pointer (&words) :
           NULL;
}

bool
mailbox_has_call (struct mailbox *box)
{
  lock (box);
  const bool has = find_fresh (box) != NULL;
  pthread_mutex_unlock (&box->lock);
  return has;
}

char *
mailbox_call (struct mailbox *box, const char *argument, const struct term_report *report)
{
  g_auto (GStrv) words = split (argument, 2);

  lock (box);
  if (words == NULL || find (box, words[0]) != NULL)
    return unlock (box, REPLICA_REFUSED, "a call is a new id, a dot, and a text in hexadecimal",
                   "");
  if (box->calls->len == MAX_CALLS)
    return unlock (box, REPLICA_REFUSED, "too many calls are waiting there; try again later", "");

  struct call *call = g_new (struct call, 1);
  *call = (struct call){ g_strdup (words[0]), g_string_new (words[1]), WAITING,
                         .heard_at = clock_since_boot () };
  g_ptr_array_add (box->calls, call);
  return unlock (box, REPLICA_DONE, call->id, "");
}

static char *
tell_state (struct mailbox *box, const char *id, const struct term_report *report, bool cancels)
{
  lock (box);

  struct call *call = find (box, id);
  if (call == NULL)
    return unlock (box, REPLICA_REFUSED, NO_CALL, "");
  call->heard_at = clock_since_boot ();
  if (call->state == ANSWERED) {
    call->state = DELIVERED;
    return unlock (box, REPLICA_DONE, CALL_ANSWERED, call->text->str);
  }

  const bool waits = call->state == WAITING;
  const bool is_attended =
    report->in_use && (waits || strcmp (call->taker.owner, report->term.owner) == 0);
  if (waits && cancels)
    call->state = DELIVERED;
  return unlock (box, REPLICA_DONE, waits ? CALL_WAITING : CALL_RUNNING,
                 is_attended ? "" : CALL_ALONE);
}

char *
mailbox_await (struct mailbox *box, const char *argument, const struct term_report *report)
{
  return tell_state (box, argument, report, false);
}

char *
mailbox_cancel (struct mailbox *box, const char *argument, const struct term_report *report)
{
  return tell_state (box, argument, report, true);
}

char *
mailbox_take (struct mailbox *box, const char *argument, const struct term_report *report)
{
  struct term term;

  lock (box);
  if (!term_parse (argument, &term) || strcmp (term.owner, report->term.owner) != 0)
    return unlock (box, REPLICA_REFUSED, "it obeys another server", "");

  struct call *call = find_fresh (box);
  if (call == NULL)
    return unlock (box, REPLICA_DONE, "", "");

  g_autofree char *text = g_strconcat (call->id, ".", call->text->str, NULL);
  g_string_truncate (call->text, 0);
  call->state = RUNNING;
  call->taker = term;
  return unlock (box, REPLICA_DONE, text, "");
}

char *
mailbox_reply (struct mailbox *box, const char *argument, const struct term_report *report)
{
  g_auto (GStrv) words = split (argument, 3);

  lock (box);

  struct call *call = words != NULL ? find (box, words[0]) : NULL;
  if (call == NULL || call->state != RUNNING)
    return unlock (box, REPLICA_REFUSED, NO_CALL, "");
  if (call->text->len > MAX_REPLY)
    return unlock (box, REPLICA_REFUSED, "the reply is too long", "");
  g_string_append (call->text, words[2]);
  if (strcmp (words[1], "0") == 0)
    call->state = ANSWERED;
  return unlock (box, REPLICA_DONE, call->id, "");
}
