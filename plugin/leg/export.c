/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The lock owns the replica label and who has yielded, and is taken before that of the fence.  A
 * new term is durable before the label that comes with it: else a mirror could find its label with
 * another's term.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <glib.h>

#include "base/clock.h"
#include "base/small-file.h"
#include "cluster/heard-format.h"
#include "leg/leg-private.h"
#include "text/log.h"
#include "inspect/mounted.h"

#define NSEC_PER_MSEC (NSEC_PER_SEC / 1000)
#define REFUSAL(text) g_strdup (REPLICA_ANSWER REPLICA_REFUSED text "\n")

struct export
{
  struct block_device *bdev;
  struct fence *fence;
  struct journal *journal;
  struct mailbox *mailbox;
  struct recent_writes *recent;
  struct written_sums *written;
  uint32_t cache; /* atomic */
  pthread_mutex_t lock;
  struct label_file file;
  char yielded[TERM_OWNER]; /* see HEARD_YIELD */
  bool is_condemned, is_contested;
};

static bool
open_device (struct export *e, const char *path, unsigned int direct)
{
  const struct dm_bdev_options options = { .flags = direct };
  char *error = NULL;

  e->bdev = dm_bdev_open (path, &options, &error);
  if (e->bdev == NULL)
    report_error ("%s", error != NULL ? error : strerror (errno));
  else if (e->bdev->read_only)
    report_error ("%s: cannot be written; make it writable for the user of this process", path);
  free (error);
  return e->bdev != NULL && !e->bdev->read_only;
}

/* The mirror cannot see from its end of the connection whether the device is mounted here. */
static bool
is_unused (const struct export *e, const char *path)
{
  g_autofree char *idle = NULL;
  g_autofree char *how = mounted_how_path (path, 0, bdev_size (e->bdev), &idle);

  if (how != NULL)
    report_error ("%s: %s; end that first, or name another", path, how);
  return how == NULL;
}

/* The term is a sidecar of the canonical path, so that all names of the file lead to the same term.
 * A device can have no sidecar, since /dev is emptied at a reboot.
 */
static char *
terms_sidecar (const char *path)
{
  g_autofree char *real = realpath (path, NULL);
  struct stat st;

  if (real != NULL && stat (real, &st) == 0 && S_ISREG (st.st_mode))
    return g_strconcat (real, FENCE_SUFFIX, NULL);
  report_error ("%s: is no regular file, so its term cannot be kept beside it; say terms=FILE, on "
                "a disk of this machine",
                path);
  return NULL;
}

static bool
open_label (struct export *e, const char *path, const char *given)
{
  g_autofree char *terms = given != NULL ? g_strdup (given) : terms_sidecar (path);
  struct term_report report;

  e->fence = terms != NULL ? fence_open (terms) : NULL;
  if (e->fence == NULL)
    return false;
  fence_report (e->fence, &report);
  return label_file_open (&e->file, terms, report.term.number > 0, path, e->bdev);
}

/* The device is locked first: that keeps a second server from the file of the term, too. */
struct export *
export_open (const char *path, const char *terms, unsigned int direct)
{
  struct export *e = g_new0 (struct export, 1);

  e->journal = journal_new ();
  e->mailbox = mailbox_new ();
  pthread_mutex_init (&e->lock, NULL);
  e->recent = recent_writes_new ();
  e->written = written_sums_new ();
  export_note_loss (e);
  if (!open_device (e, path, direct) || !is_unused (e, path) || !open_label (e, path, terms))
    g_clear_pointer (&e, export_close);
  return e;
}

void
export_seal (struct export *e)
{
  label_file_seal (&e->file, e->bdev);
}

void
export_close (struct export *e)
{
  if (e == NULL)
    return;
  dm_bdev_close (e->bdev);
  g_free (e->file.path);
  fence_close (e->fence);
  recent_writes_free (e->recent);
  written_sums_free (e->written);
  journal_free (e->journal);
  mailbox_free (e->mailbox);
  pthread_mutex_destroy (&e->lock);
  g_free (e);
}

struct block_device *
export_bdev (const struct export *e)
{
  return e->bdev;
}

struct fence *
export_fence (const struct export *e)
{
  return e->fence;
}

struct journal *
export_journal (const struct export *e)
{
  return e->journal;
}

struct mailbox *
export_mailbox (const struct export *e)
{
  return e->mailbox;
}

struct recent_writes *
export_recent (const struct export *e)
{
  return e->recent;
}

struct written_sums *
export_written (const struct export *e)
{
  return e->written;
}

uint32_t
export_cache (const struct export *e)
{
  return __atomic_load_n (&e->cache, __ATOMIC_SEQ_CST);
}

/* What it has noted of writes no longer holds. */
static void
forget_writes (struct export *e)
{
  recent_writes_forget (e->recent);
  written_sums_forget (e->written);
  journal_set_flushed (e->journal, (struct journal_position){ 0 });
}

GBytes *
export_list_recent (struct export *e)
{
  pthread_mutex_lock (&e->lock);
  GBytes *list = recent_writes_list (e->recent, e->file.label.id, export_cache (e));
  pthread_mutex_unlock (&e->lock);
  return list;
}

/* An export that an older release served without a label goes on so while no label fits (E10). */
static bool
stays_unlabelled (const struct export *e)
{
  return e->file.label.id == 0 && e->file.lacks_room;
}

static bool
relabel (struct export *e, const struct replica *label)
{
  g_autofree char *what = replica_describe (label->id != 0 ? label : &e->file.label);

  if (!label_file_set (&e->file, *label, 1))
    return stays_unlabelled (e);
  if (label->id != 0)
    g_message ("%s: this is %s now", e->bdev->name, what);
  else
    g_message ("%s: this no longer passes for %s, as a client that names no mirror may write it",
               e->bdev->name, what);
  forget_writes (e);
  return true;
}

bool
export_connect (struct export *e, const struct replica_wish *wish, const struct term *term,
                fence_pass *pass)
{
  struct term_report report;
  bool ok = true;

  *pass = FENCE_NO_PASS;
  pthread_mutex_lock (&e->lock);
  fence_report (e->fence, &report);
  const enum replica_verdict verdict =
    e->is_condemned ? REPLICA_REFUSE : replica_judge (wish, &e->file.label, report.in_use);
  if (verdict == REPLICA_HAND_OVER)
    ok = fence_hand_over (e->fence, term);
  if (ok && verdict != REPLICA_REFUSE)
    ok = fence_connect (e->fence, term, pass);
  /* A batch may have left a loss for the old connections.  New ones see it in the cache id. */
  if (*pass != FENCE_NO_PASS && term_judge (term, &report.term) == TERM_RAISE)
    bdev_flush_again (e->bdev);
  if (*pass != FENCE_NO_PASS && report.term.number > 0)
    e->is_contested |= strcmp (term_host (term), term_host (&report.term)) != 0;
  if (*pass != FENCE_NO_PASS && verdict != REPLICA_SERVE && !relabel (e, &wish->replica)) {
    fence_disconnect (e->fence, *pass);
    ok = false;
  }
  pthread_mutex_unlock (&e->lock);
  return ok;
}

static char *
answer_heard (struct export *e, bool may_change)
{
  const bool can_record = may_change && fence_can_record (e->fence);
  struct term_report report;

  fence_report (e->fence, &report);
  return g_strdup_printf (REPLICA_ANSWER REPLICA_DONE "%" PRIu64 HEARD_SEPARATOR
                                                      "%s" HEARD_SEPARATOR "%s%s\n",
                          fence_silence (e->fence) / NSEC_PER_MSEC, report.term.owner, e->yielded,
                          can_record ? "" : HEARD_SEPARATOR HEARD_UNWRITABLE);
}

static char *
answer_claim (struct export *e, const char *argument)
{
  enum { MSEC, STOPPED, TERM, LABEL, FIELDS };
  g_auto (GStrv) fields = g_strsplit (argument, HEARD_SEPARATOR, -1);
  struct replica_wish wish = { .replica.id = 0 };
  struct term term;
  uint64_t msec;
  bool is_taken;

  if (g_strv_length (fields) != FIELDS ||
      !g_ascii_string_to_unsigned (fields[MSEC], 10, 0, UINT64_MAX / NSEC_PER_MSEC, &msec, NULL) ||
      !term_parse (fields[TERM], &term) ||
      (*fields[LABEL] != '\0' && !replica_parse (fields[LABEL], &wish)))
    return REFUSAL ("a claim is MSEC:STOPPED:TERM:LABEL");
  if (!replica_equal (&wish.replica, &e->file.label))
    return REFUSAL ("it has another label");
  if (!fence_take_if_dead (e->fence, &term, msec * NSEC_PER_MSEC, fields[STOPPED], &is_taken))
    return REFUSAL ("its leg server cannot record the term");
  return g_strconcat (REPLICA_ANSWER, is_taken ? REPLICA_DONE : REPLICA_EXISTS, "\n", NULL);
}

static char *
answer_yield (struct export *e, const char *owner)
{
  if (strlen (owner) >= sizeof e->yielded || owner[strcspn (owner, HEARD_SEPARATOR "\n")] != '\0')
    return REFUSAL ("that is no owner of a term");
  g_strlcpy (e->yielded, owner, sizeof e->yielded);
  return g_strdup (REPLICA_ANSWER REPLICA_DONE "\n");
}

static char *
answer_withdraw (struct export *e, const char *owner)
{
  fence_withdraw (e->fence, owner);
  return g_strdup (REPLICA_ANSWER REPLICA_DONE "\n");
}

char *
export_answer (struct export *e, const char *question, bool may_change)
{
  const bool claims = g_str_has_prefix (question, HEARD_CLAIM),
             yields = g_str_has_prefix (question, HEARD_YIELD),
             withdraws = g_str_has_prefix (question, HEARD_WITHDRAW);

  if (!claims && !yields && !withdraws && strcmp (question, HEARD_QUESTION) != 0)
    return NULL;
  if ((claims || yields || withdraws) && !may_change)
    return REFUSAL ("its leg server is read-only; start that without -r");
  pthread_mutex_lock (&e->lock);
  char *answer = claims    ? answer_claim (e, question + strlen (HEARD_CLAIM)) :
                 yields    ? answer_yield (e, question + strlen (HEARD_YIELD)) :
                 withdraws ? answer_withdraw (e, question + strlen (HEARD_WITHDRAW)) :
                             answer_heard (e, may_change);
  pthread_mutex_unlock (&e->lock);
  return answer;
}

bool
export_set_mark (struct export *e, fence_pass pass, const struct replica_mark *mark)
{
  bool has_mark = false;

  pthread_mutex_lock (&e->lock);
  if (fence_enter (e->fence, pass)) {
    const bool counts = e->file.label.id != 0 && mark->cache == export_cache (e);

    if (counts && mark->number > e->file.mark)
      label_file_set (&e->file, e->file.label, mark->number);
    if (counts && mark->checkpoint != 0)
      recent_writes_checkpoint (e->recent, mark->checkpoint, mark->sectors);
    if (counts && mark->checkpoint != 0 && mark->sectors != 0)
      written_sums_age (e->written);
    has_mark = counts && (mark->number == 0 || mark->number == e->file.mark);
    fence_leave (e->fence);
  }
  pthread_mutex_unlock (&e->lock);
  return has_mark;
}

void
export_note_loss (struct export *e)
{
  __atomic_store_n (&e->cache, g_random_int () | 1, __ATOMIC_SEQ_CST);
  forget_writes (e);
}

static void
report_and_unlock (struct export *e, struct term_report *report)
{
  fence_report (e->fence, report);
  report->replica = e->file.label;
  report->mark = stays_unlabelled (e) ? 0 : e->file.mark;
  report->cache = export_cache (e);
  report->flushed = journal_flushed (e->journal);
  pthread_mutex_unlock (&e->lock);
}

void
export_report (struct export *e, struct term_report *report)
{
  pthread_mutex_lock (&e->lock);
  report_and_unlock (e, report);
}

/* Whoever waits for a new term has the lock, so the fence does not wait either. */
bool
export_try_to_report (struct export *e, struct term_report *report)
{
  if (pthread_mutex_trylock (&e->lock) != 0)
    return false;
  report_and_unlock (e, report);
  return true;
}

bool
export_condemn (struct export *e, const struct replica *label, uint64_t number, uint64_t count)
{
  struct term_report report;

  pthread_mutex_lock (&e->lock);
  fence_report (e->fence, &report);
  const bool ok = label->id != 0 && replica_equal (&e->file.label, label) &&
                  report.term.number == number && report.term.count <= count && !report.in_use;
  e->is_condemned |= ok;
  pthread_mutex_unlock (&e->lock);
  return ok;
}

bool
export_condemn_unlabelled (struct export *e, uint64_t number)
{
  struct term_report report;

  pthread_mutex_lock (&e->lock);
  fence_report (e->fence, &report);
  const bool ok = e->file.label.id == 0 && report.term.number == number && !report.in_use;
  e->is_condemned |= ok;
  pthread_mutex_unlock (&e->lock);
  return ok;
}

void
export_contest (struct export *e)
{
  pthread_mutex_lock (&e->lock);
  e->is_contested = true;
  pthread_mutex_unlock (&e->lock);
}

int
export_condemn_new (struct export *e)
{
  struct term_report report;

  pthread_mutex_lock (&e->lock);
  fence_report (e->fence, &report);
  const int r = e->is_contested && report.term.number > 0 ? -EPERM : report.in_use ? -EBUSY : 0;
  e->is_condemned |= r == 0;
  pthread_mutex_unlock (&e->lock);
  return r;
}

void
export_report_closed (const char *path, const struct stat *st, struct term_report *report)
{
  g_autofree char *terms = g_strconcat (path, FENCE_SUFFIX, NULL), *text = NULL;
  struct term term;
  size_t length;

  *report = (struct term_report){ .in_use = false };
  if (small_file_read (terms, FENCE_MAX_FILE, &text, &length) == 0 &&
      term_parse (g_strchomp (text), &term))
    report->term = term;
  label_file_peek (path, st, report);
}
