/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The fence: see fence.h.  Its file has one line, NUMBER.OWNER.COUNT, and is written as a whole.
 *
 * Locks: fence->lock owns the fields below it.  Requests hold it for reading while they run, so a new term, which takes
 * it for writing, waits for their end (T2).  Writers come first, or an old server that keeps sending would keep the new
 * one out.  No other lock is held when it is taken.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "base/small-file.h"
#include "leg/fence.h"
#include "text/log.h"

struct fence {
  char *path;
  pthread_rwlock_t lock;
  struct term highest;
  fence_pass pass;              /* of that term */
  unsigned int connections;     /* atomic: that have this pass; counted with the lock held either way */
  uint64_t heard_at;            /* atomic, likewise: clock_now when one of them began, or ended a request */
  bool is_only_claimed;         /* atomic, likewise: nobody has been heard since fence_take_if_dead took the term, */
  uint64_t heard_before;        /* and this was heard_at until then */
  bool is_unwritable;           /* atomic: the last term could not be recorded */
};

static void
note_heard (struct fence *fence)
{
  fence_listen_since (fence, clock_now ());
  __atomic_store_n (&fence->is_only_claimed, false, __ATOMIC_RELAXED);
}

static bool
write_term (struct fence *fence, const struct term *term, GError **error)
{
  g_autofree char *text = term_format (term), *line = g_strconcat (text, "\n", NULL);
  const bool ok = small_file_write (fence->path, line, 0644, error);

  __atomic_store_n (&fence->is_unwritable, !ok, __ATOMIC_RELAXED);
  return ok;
}

static bool
record (struct fence *fence, const struct term *term)
{
  g_autoptr (GError) error = NULL;

  if (write_term (fence, term, &error))
    return true;
  report_error ("the term cannot be kept in %s: %s; make its directory writable, or name another file with terms=",
                fence->path, error->message);
  return false;
}

/* False after report_error. */
static bool
open_file (struct fence *fence, const char *path)
{
  g_autofree char *text = NULL;
  size_t size;
  const int r = small_file_read (path, FENCE_MAX_FILE, &text, &size);

  if (r == -ENOENT || (r == 0 && strlen (text) == size && term_parse (g_strchomp (text), &fence->highest)))
    return record (fence, &fence->highest);
  if (r == -EINVAL)
    report_error ("%s: holds no term, since it is no regular file; name a regular file with terms=, the one that this "
                  "server had before if there is one", path);
  else if (r == 0 || r == -EFBIG)
    report_error ("%s: holds no term, which is one line in a file of at most %d bytes; name another file with terms=, "
                  "or move this one away if no old server of the mirror can be running", path, FENCE_MAX_FILE);
  else
    report_error ("%s: %s; make it readable, or name another file with terms=", path, g_strerror (-r));
  return false;
}

struct fence *
fence_open (const char *path)
{
  struct fence *fence = g_new (struct fence, 1);

  *fence = (struct fence) {
    .path = g_strdup (path), .lock = PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP, .pass = FENCE_NO_PASS + 1,
    .heard_at = clock_now (),
  };
  if (!open_file (fence, path))
    g_clear_pointer (&fence, fence_close);
  return fence;
}

void
fence_close (struct fence *fence)
{
  if (fence == NULL)
    return;
  pthread_rwlock_destroy (&fence->lock);
  g_free (fence->path);
  g_free (fence);
}

/* Called with the lock.  A count need not be durable, as the connections that it shuts out end with this process: so
 * the owner can connect again when the file system is full.
 */
static bool
obey (struct fence *fence, const struct term *term)
{
  if (term->number != fence->highest.number || strcmp (term->owner, fence->highest.owner) != 0) {
    if (!record (fence, term))
      return false;
    g_message ("host %s has term %" PRIu64 " now", term_host (term), term->number);
  }
  fence->highest = *term;
  __atomic_add_fetch (&fence->pass, 1, __ATOMIC_SEQ_CST);
  fence->connections = 0;
  note_heard (fence);
  return true;
}

bool
fence_connect (struct fence *fence, const struct term *term, fence_pass *pass)
{
  enum term_verdict verdict;
  bool ok;

  /* Only a new term waits for the requests under way, and holds up others meanwhile. */
  pthread_rwlock_rdlock (&fence->lock);
  if (term_judge (term, &fence->highest) == TERM_RAISE) {
    pthread_rwlock_unlock (&fence->lock);
    pthread_rwlock_wrlock (&fence->lock);
  }
  verdict = term_judge (term, &fence->highest);
  ok = verdict != TERM_RAISE || obey (fence, term);
  *pass = ok && verdict != TERM_REFUSE ? fence->pass : FENCE_NO_PASS;
  __atomic_add_fetch (&fence->connections, *pass == fence->pass, __ATOMIC_RELAXED);
  if (*pass == fence->pass)
    note_heard (fence);
  pthread_rwlock_unlock (&fence->lock);
  return ok;
}

bool
fence_hand_over (struct fence *fence, const struct term *term)
{
  bool ok;

  pthread_rwlock_wrlock (&fence->lock);
  ok = obey (fence, term);
  pthread_rwlock_unlock (&fence->lock);
  return ok;
}

void
fence_disconnect (struct fence *fence, fence_pass pass)
{
  pthread_rwlock_rdlock (&fence->lock);
  __atomic_sub_fetch (&fence->connections, pass == fence->pass, __ATOMIC_RELAXED);
  pthread_rwlock_unlock (&fence->lock);
}

bool
fence_enter (struct fence *fence, fence_pass pass)
{
  pthread_rwlock_rdlock (&fence->lock);
  if (pass == fence->pass)
    return true;
  pthread_rwlock_unlock (&fence->lock);
  return false;
}

bool
fence_enter_as (struct fence *fence, const char *owner, uint64_t count)
{
  pthread_rwlock_rdlock (&fence->lock);
  if (count == fence->highest.count && strcmp (owner, fence->highest.owner) == 0)
    return true;
  pthread_rwlock_unlock (&fence->lock);
  return false;
}

bool
fence_is_valid (const struct fence *fence, fence_pass pass)
{
  return pass == __atomic_load_n (&fence->pass, __ATOMIC_SEQ_CST);
}

void
fence_leave (struct fence *fence)
{
  note_heard (fence);
  pthread_rwlock_unlock (&fence->lock);
}

uint64_t
fence_silence (struct fence *fence)
{
  const uint64_t heard_at = __atomic_load_n (&fence->heard_at, __ATOMIC_RELAXED), now = clock_now ();

  return now - MIN (heard_at, now);
}

void
fence_listen_since (struct fence *fence, uint64_t time)
{
  __atomic_store_n (&fence->heard_at, time, __ATOMIC_RELAXED);
}

/* Called with the lock. */
static bool
may_take (struct fence *fence, const struct term *term, uint64_t nsec, const char *stopped)
{
  return term->number > fence->highest.number &&
    (fence_silence (fence) >= nsec || (*stopped != '\0' && strcmp (stopped, fence->highest.owner) == 0));
}

/* The first test spares a living owner the wait for the lock. */
bool
fence_take_if_dead (struct fence *fence, const struct term *term, uint64_t nsec, const char *stopped, bool *is_taken)
{
  bool may;

  pthread_rwlock_rdlock (&fence->lock);
  may = may_take (fence, term, nsec, stopped);
  if (may) {
    pthread_rwlock_unlock (&fence->lock);
    pthread_rwlock_wrlock (&fence->lock);
    may = may_take (fence, term, nsec, stopped);
  }
  const uint64_t heard_at = __atomic_load_n (&fence->heard_at, __ATOMIC_RELAXED);
  *is_taken = may && obey (fence, term);
  if (*is_taken) {
    fence->heard_before = heard_at;
    __atomic_store_n (&fence->is_only_claimed, true, __ATOMIC_RELAXED);
  }
  pthread_rwlock_unlock (&fence->lock);
  return *is_taken || !may;
}

void
fence_withdraw (struct fence *fence, const char *owner)
{
  pthread_rwlock_wrlock (&fence->lock);
  if (__atomic_load_n (&fence->is_only_claimed, __ATOMIC_RELAXED) && strcmp (owner, fence->highest.owner) == 0)
    fence_listen_since (fence, fence->heard_before);
  pthread_rwlock_unlock (&fence->lock);
}

bool
fence_can_record (struct fence *fence)
{
  g_autoptr (GError) error = NULL;

  pthread_rwlock_rdlock (&fence->lock);
  const bool can = !__atomic_load_n (&fence->is_unwritable, __ATOMIC_RELAXED) || write_term (fence, &fence->highest, &error);
  pthread_rwlock_unlock (&fence->lock);
  return can;
}

void
fence_report (struct fence *fence, struct term_report *report)
{
  pthread_rwlock_rdlock (&fence->lock);
  *report = (struct term_report) { .term = fence->highest, .in_use = __atomic_load_n (&fence->connections, __ATOMIC_RELAXED) > 0 };
  pthread_rwlock_unlock (&fence->lock);
}
