/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The thread begins with the first scrub.  It compares piece after piece, and writes what is to be kept;
 * a command changes the record, and waits until the thread has written that.
 *
 * Lock: scrub.lock owns all but what only the thread uses.  It is not held while the mirror is asked
 * or a file is written.  Only the locks of events and of the list of damage are taken below it.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <pthread.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "base/notice.h"
#include "base/worker.h"
#include "control/events.h"
#include "control/message.h"
#include "control/scrub-file.h"
#include "control/scrub.h"

/* How long a difference, and progress, may wait until they are kept. */
#define KEEP_FOUND NSEC_PER_SEC
#define KEEP_PROGRESS (10 * NSEC_PER_SEC)

/* The delay before another try if nothing can be compared. */
#define RETRY NSEC_PER_SEC

/* So many differences of a scrub are told one by one.  The others are only counted and listed. */
#define MOST_TOLD 8

static struct {
  struct dm_mirror *mirror;     /* NULL: none with a log is open */
  pthread_mutex_t lock;
  pthread_cond_t changed;       /* anything that somebody may wait for */
  pthread_t thread;
  bool has_thread, stop;
  bool may_run;                 /* scrub_go_on has been called */
  bool known;                   /* there is, or was, a scrub */
  struct scrub_record record;
  unsigned int run;             /* grows when a scrub begins or ends */
  bool waiting;                 /* the last try has found nothing that can be compared */
  uint64_t next;                /* clock_now: the next piece */
  uint64_t keep_at;             /* clock_now: what has changed is to be kept then; UINT64_MAX: nothing has */
  uint64_t keeping, kept;       /* how often that was begun, and done */

  struct scrub_files files;     /* the thread's; and scrub_open's and scrub_close's, when there is none */
} scrub = { .lock = PTHREAD_MUTEX_INITIALIZER, .keep_at = UINT64_MAX };

/*----------------------------------------------------------------------
 * What happens.  Called with the lock.
 */

/* Returns "region 1" or "regions 0, 2", to be freed with g_free. */
static char *
name_legs (uint64_t numbers)
{
  g_autoptr (GString) text = g_string_new (numbers & (numbers - 1) ? "regions" : "region");
  const char *before = " ";

  for (; numbers != 0; numbers &= numbers - 1) {
    g_string_append_printf (text, "%s%d", before, __builtin_ctzll (numbers));
    before = ", ";
  }
  return g_strdup (text->str);
}

static void
tell_difference (const struct scrub_difference *d)
{
  g_autofree char *all = name_legs (d->legs), *wrong = name_legs (d->wrong);
  bool several = d->wrong & (d->wrong - 1);

  if (d->wrong != 0)
    notice (&events_sink, NOTICE_SCRUB_DIFFERENCE, several ? -1 : __builtin_ctzll (d->wrong), NULL,
            "scrub: of %s, %s differ%s from the %s: %" PRIu64 " bytes at offset %" PRIu64 "%s", all, wrong,
            several ? "" : "s", d->by_sum ? "checksums" : "others", d->length, d->offset,
            d->repaired ? "; repaired" : "");
  else
    notice (&events_sink, NOTICE_SCRUB_DIFFERENCE, -1, NULL,
            "scrub: %s differ, and there is no majority that shows "
            "which is right: %" PRIu64 " bytes at offset %" PRIu64, all, d->length, d->offset);
}

static void
add_difference (const struct scrub_difference *d)
{
  struct scrub_record *r = &scrub.record;

  if (r->n == SCRUB_KEPT)
    memmove (r->list, r->list + 1, --r->n * sizeof r->list[0]);
  r->list[r->n++] = *d;
  r->now.different += d->length;
  r->now.repaired += d->repaired ? d->length : 0;
  if (++r->now.differences <= MOST_TOLD)
    tell_difference (d);
}

static void
keep_within (uint64_t nsec)
{
  scrub.keep_at = MIN (scrub.keep_at, clock_now () + nsec);
}

/* Returns what the scrub has found, to be freed with g_free. */
static char *
sum_up (const struct scrub_result *r)
{
  g_autofree char *unread = r->unread == 0 ? NULL :
    g_strdup_printf ("; %" PRIu64 " bytes could not be read from any region", r->unread);
  g_autofree char *repaired = r->repaired == 0 ? NULL : g_strdup_printf (", %" PRIu64 " are repaired", r->repaired);

  if (r->differences == 0)
    return g_strdup_printf ("no difference%s", unread != NULL ? unread : "");
  return g_strdup_printf ("%" PRIu64 " bytes differ%s%s; 'dmioctl scrub status' shows where", r->different,
                          repaired != NULL ? repaired : "", unread != NULL ? unread : "");
}

/* DONE: all has been compared; else the user has stopped it. */
static void
end_scrub (bool done)
{
  struct scrub_record *r = &scrub.record;
  g_autofree char *found = sum_up (&r->now);

  r->now.ended = clock_date ();
  r->now.size = dm_mirror_sectors (scrub.mirror) * DM_IO_SECTOR_SIZE;
  r->last = r->now;
  r->now = (struct scrub_result) { .began = 0 };
  r->state = SCRUB_NONE;
  scrub.run++;
  keep_within (0);
  notice (&events_sink, NOTICE_SCRUB_ENDED, -1, NULL,
          "scrub %s: %s", done ? "has ended" : "was stopped", found);
}

/*----------------------------------------------------------------------
 * The thread
 */

static uint64_t
numbers_of (unsigned long slots)
{
  uint64_t numbers = 0;

  for (; slots != 0; slots &= slots - 1)
    numbers |= UINT64_C (1) << dm_mirror_leg_number (scrub.mirror, __builtin_ctzl (slots));
  return numbers;
}

static void
on_difference (void *context, const struct dm_mirror_difference *d)
{
  const struct scrub_difference difference = {
    .offset = d->sector * DM_IO_SECTOR_SIZE, .length = d->count * DM_IO_SECTOR_SIZE,
    .legs = numbers_of (d->legs), .wrong = numbers_of (d->wrong), .by_sum = d->by_sum, .repaired = d->repaired,
  };

  g_array_append_val ((GArray *) context, difference);
}

/* Called with the lock.  R and COUNT are from dm_mirror_scrub, FOUND has a struct scrub_difference for each. */
static void
take_result (int r, sector_t count, const GArray *found)
{
  struct scrub_record *record = &scrub.record;
  uint64_t bytes = count * DM_IO_SECTOR_SIZE, now = clock_now ();
  guint i;

  scrub.waiting = r == -EAGAIN;
  if (scrub.waiting) {
    scrub.next = now + RETRY;
    return;
  }
  for (i = 0; i < found->len; i++)
    add_difference (&g_array_index (found, struct scrub_difference, i));
  record->now.done += bytes;
  record->now.unread += r == -EIO ? bytes : 0;
  scrub.next = MAX (scrub.next, now);
  if (r == 0 && record->rate > 0)
    scrub.next += (double) bytes * NSEC_PER_SEC / record->rate;
  keep_within (found->len > 0 ? KEEP_FOUND : KEEP_PROGRESS);
}

static bool
is_done (void)
{
  return scrub.record.now.done >= dm_mirror_sectors (scrub.mirror) * DM_IO_SECTOR_SIZE;
}

/* The slot of the leg with this number, or -1. */
static int
slot_of (int number)
{
  g_autofree char *text = g_strdup_printf ("%d", number);

  return number < 0 ? -1 : dm_mirror_find_leg (scrub.mirror, text);
}

/* Called with the lock: compare the next piece.  If the scrub is stopped or paused meanwhile, that does
 * not count.
 */
static void
compare_next (void)
{
  sector_t sector = scrub.record.now.done / DM_IO_SECTOR_SIZE, count;
  unsigned int run = scrub.run;
  struct dm_mirror_scrub how = { .repair = scrub.record.repair, .found = on_difference };
  g_autoptr (GArray) found = NULL;
  int from = scrub.record.from, r;

  if (is_done ()) {
    end_scrub (true);
    return;
  }
  pthread_mutex_unlock (&scrub.lock);
  found = g_array_new (FALSE, FALSE, sizeof (struct scrub_difference));
  how.from = slot_of (from);
  how.context = found;
  r = dm_mirror_scrub (scrub.mirror, &how, sector, &count);
  pthread_mutex_lock (&scrub.lock);
  if (run == scrub.run && scrub.record.state == SCRUB_RUNNING)
    take_result (r, count, found);
}

/* Called with the lock. */
static void
keep (void)
{
  struct scrub_record *copy = g_new (struct scrub_record, 1);
  uint64_t n = ++scrub.keeping;

  scrub.keep_at = UINT64_MAX;
  scrub.record.date = MAX (scrub.record.date + 1, clock_date ());
  *copy = scrub.record;
  pthread_mutex_unlock (&scrub.lock);
  dm_mirror_get_damage (scrub.mirror, &copy->damage);
  scrub_files_write (&scrub.files, scrub.mirror, copy);
  g_free (copy);
  pthread_mutex_lock (&scrub.lock);
  scrub.kept = n;
  pthread_cond_broadcast (&scrub.changed);
}

/* Called with the lock. */
static void
wait_until (uint64_t until)
{
  const struct timespec t = { .tv_sec = until / NSEC_PER_SEC, .tv_nsec = until % NSEC_PER_SEC };

  if (until == UINT64_MAX)
    pthread_cond_wait (&scrub.changed, &scrub.lock);
  else
    pthread_cond_timedwait (&scrub.changed, &scrub.lock, &t);
}

static void *
scrub_thread (void *unused)
{
  uint64_t next;

  pthread_mutex_lock (&scrub.lock);
  while (!scrub.stop) {
    next = scrub.may_run && scrub.record.state == SCRUB_RUNNING ? scrub.next : UINT64_MAX;
    if (clock_now () >= scrub.keep_at)
      keep ();
    else if (clock_now () >= next)
      compare_next ();
    else
      wait_until (MIN (next, scrub.keep_at));
  }
  pthread_mutex_unlock (&scrub.lock);
  return NULL;
}

/* Called with the lock. */
static bool
need_thread (char **error)
{
  if (!scrub.has_thread)
    scrub.has_thread = create_thread (&scrub.thread, scrub_thread, NULL) == 0;
  if (!scrub.has_thread)
    *error = g_strdup ("the server cannot start a thread; try again");
  return scrub.has_thread;
}

/*----------------------------------------------------------------------
 * Commands
 */

/* Called with the lock: let the thread see what has changed, and wait until it is kept. */
static void
await_kept (void)
{
  uint64_t turn = scrub.keeping + 1;

  keep_within (0);
  pthread_cond_broadcast (&scrub.changed);
  while (scrub.kept < turn)
    pthread_cond_wait (&scrub.changed, &scrub.lock);
}

/* False with a message in *ERROR if the leg in this slot is not in sync. */
static bool
can_be_source (unsigned int slot, char **error)
{
  struct dm_mirror_status status;
  unsigned int i;

  dm_mirror_get_status (scrub.mirror, &status);
  for (i = 0; i < status.num_legs; i++)
    if (status.legs[i].slot == slot && status.legs[i].state != DM_MIRROR_IN_SYNC)
      *error = g_strdup_printf ("region '%s' is not in sync, so others cannot be repaired from it; name one that is",
                                status.legs[i].name);
  dm_mirror_status_clear (&status);
  return *error == NULL;
}

bool
scrub_start (uint64_t rate, bool repair, int from, char **error)
{
  struct scrub_record *r = &scrub.record;
  bool ok = false;

  if (from >= 0 && !can_be_source (from, error))
    return false;
  pthread_mutex_lock (&scrub.lock);
  if (r->state != SCRUB_NONE)
    *error = g_strdup_printf ("a scrub is %s; 'dmioctl scrub %s' first", r->state == SCRUB_PAUSED ?
                              "paused" : "running already", r->state == SCRUB_PAUSED ? "resume' or 'dmioctl "
                              "scrub stop" : "stop");
  else if (need_thread (error)) {
    r->state = SCRUB_RUNNING;
    r->rate = rate;
    r->repair = repair;
    r->from = from < 0 ? -1 : (int) dm_mirror_leg_number (scrub.mirror, from);
    r->now = (struct scrub_result) { .began = clock_date () };
    r->n = 0;
    scrub.run++;
    scrub.waiting = false;
    scrub.next = 0;
    scrub.known = true;
    notice (&events_sink, NOTICE_SCRUB_BEGUN, -1, NULL,
            "scrub has begun: all regions in sync are read and compared%s",
            repair ? ", and those that are wrong repaired" : "");
    await_kept ();
    ok = true;
  }
  pthread_mutex_unlock (&scrub.lock);
  return ok;
}

static bool
change_state (enum scrub_state from, enum scrub_state to, const char *refusal, char **error)
{
  bool ok = false;

  pthread_mutex_lock (&scrub.lock);
  if (scrub.record.state != from)
    *error = g_strdup (refusal);
  else if (need_thread (error)) {
    scrub.record.state = to;
    await_kept ();
    ok = true;
  }
  pthread_mutex_unlock (&scrub.lock);
  return ok;
}

bool
scrub_pause (char **error)
{
  return change_state (SCRUB_RUNNING, SCRUB_PAUSED, "no scrub is running", error);
}

bool
scrub_resume (char **error)
{
  return change_state (SCRUB_PAUSED, SCRUB_RUNNING, "no scrub is paused", error);
}

bool
scrub_stop (char **error)
{
  bool ok = false;

  pthread_mutex_lock (&scrub.lock);
  if (scrub.record.state == SCRUB_NONE)
    *error = g_strdup ("no scrub is running");
  else if (need_thread (error)) {
    end_scrub (false);
    await_kept ();
    ok = true;
  }
  pthread_mutex_unlock (&scrub.lock);
  return ok;
}

/*----------------------------------------------------------------------
 * The status.  Called with the lock.
 */

static GVariant *
date_or_null (uint64_t date)
{
  return date != 0 ? message_time (date) : message_null ();
}

static GVariant *
result_as_variant (const struct scrub_result *r)
{
  uint64_t size = r->ended != 0 ? r->size : dm_mirror_sectors (scrub.mirror) * DM_IO_SECTOR_SIZE;
  GVariantBuilder object;

  if (r->began == 0)
    return message_null ();
  g_variant_builder_init (&object, G_VARIANT_TYPE_VARDICT);
  message_put (&object, "began", message_time (r->began));
  message_put (&object, "ended", date_or_null (r->ended));
  message_put (&object, "progress", g_variant_new_double (floor (1000.0 * MIN (r->done, size) / size) / 10));
  message_put (&object, "differences", g_variant_new_uint64 (r->differences));
  message_put (&object, "different", g_variant_new_uint64 (r->different));
  message_put (&object, "repaired", g_variant_new_uint64 (r->repaired));
  message_put (&object, "unread", g_variant_new_uint64 (r->unread));
  return g_variant_builder_end (&object);
}

static void
put_status (GVariantBuilder *object)
{
  const struct scrub_record *r = &scrub.record;

  message_put (object, "state", g_variant_new_string (r->state == SCRUB_PAUSED ? "paused" :
                                                      r->state == SCRUB_NONE ? "none" :
                                                      scrub.waiting ? "waiting" : "running"));
  message_put (object, "rate_limit", g_variant_new_uint64 (r->rate));
  message_put (object, "repair", g_variant_new_boolean (r->repair));
  message_put (object, "repair_from", r->from < 0 ? message_null () : g_variant_new_uint32 (r->from));
  message_put (object, "now", result_as_variant (&r->now));
  message_put (object, "last", result_as_variant (&r->last));
}

static GVariant *
numbers_as_variant (uint64_t numbers)
{
  GVariantBuilder list;

  g_variant_builder_init (&list, G_VARIANT_TYPE ("au"));
  for (; numbers != 0; numbers &= numbers - 1)
    g_variant_builder_add (&list, "u", __builtin_ctzll (numbers));
  return g_variant_builder_end (&list);
}

static GVariant *
list_as_variant (void)
{
  GVariantBuilder list, object;
  unsigned int i;

  g_variant_builder_init (&list, G_VARIANT_TYPE ("aa{sv}"));
  for (i = 0; i < scrub.record.n; i++) {
    const struct scrub_difference *d = &scrub.record.list[i];

    g_variant_builder_init (&object, G_VARIANT_TYPE_VARDICT);
    message_put (&object, "offset", g_variant_new_uint64 (d->offset));
    message_put (&object, "length", g_variant_new_uint64 (d->length));
    message_put (&object, "legs", numbers_as_variant (d->legs));
    message_put (&object, "wrong", numbers_as_variant (d->wrong));
    message_put (&object, "by_checksum", g_variant_new_boolean (d->by_sum));
    message_put (&object, "repaired", g_variant_new_boolean (d->repaired));
    g_variant_builder_add_value (&list, g_variant_builder_end (&object));
  }
  return g_variant_builder_end (&list);
}

GVariant *
scrub_as_variant (void)
{
  GVariantBuilder object;
  bool known;

  g_variant_builder_init (&object, G_VARIANT_TYPE_VARDICT);
  pthread_mutex_lock (&scrub.lock);
  known = scrub.known;
  if (known)
    put_status (&object);
  pthread_mutex_unlock (&scrub.lock);
  if (known)
    return g_variant_builder_end (&object);
  g_variant_builder_clear (&object);
  return message_null ();
}

GVariant *
scrub_findings_as_variant (void)
{
  GVariantBuilder object;

  g_variant_builder_init (&object, G_VARIANT_TYPE_VARDICT);
  pthread_mutex_lock (&scrub.lock);
  put_status (&object);
  message_put (&object, "list", list_as_variant ());
  pthread_mutex_unlock (&scrub.lock);
  return g_variant_builder_end (&object);
}

/*----------------------------------------------------------------------
 * Start and end
 */

/* Called with the lock.  The record's own list is used only while a file is read or written, so there is room here. */
static bool
is_damage_too_long_for_log (void)
{
  dm_mirror_get_damage (scrub.mirror, &scrub.record.damage);
  return scrub.record.damage.n > DAMAGE_SUMMARY_RANGES;
}

void
scrub_damage_changed (void)
{
  g_autofree char *error = NULL;

  pthread_mutex_lock (&scrub.lock);
  if (!scrub.stop && is_damage_too_long_for_log () && need_thread (&error)) {
    keep_within (0);
    pthread_cond_broadcast (&scrub.changed);
  }
  pthread_mutex_unlock (&scrub.lock);
  if (error != NULL)
    g_warning ("after a crash only a summary of the list of damage would be left: %s", error);
}

void
scrub_open (struct dm_mirror *mirror)
{
  pthread_condattr_t attr;

  pthread_condattr_init (&attr);
  pthread_condattr_setclock (&attr, CLOCK_MONOTONIC);
  pthread_cond_init (&scrub.changed, &attr);
  pthread_condattr_destroy (&attr);
  scrub.mirror = mirror;
  scrub_files_read (&scrub.files, mirror, &scrub.record);
  scrub.known = scrub.record.now.began != 0 || scrub.record.last.began != 0;
  dm_mirror_restore_damage (mirror, &scrub.record.damage);
}

void
scrub_go_on (void)
{
  g_autofree char *error = NULL;

  pthread_mutex_lock (&scrub.lock);
  scrub.may_run = true;
  pthread_cond_broadcast (&scrub.changed);
  if (scrub.record.state != SCRUB_NONE && !need_thread (&error))
    g_warning ("the scrub does not go on: %s", error);
  pthread_mutex_unlock (&scrub.lock);
}

void
scrub_close (void)
{
  if (scrub.mirror == NULL)
    return;
  pthread_mutex_lock (&scrub.lock);
  scrub.stop = true;
  pthread_cond_broadcast (&scrub.changed);
  pthread_mutex_unlock (&scrub.lock);
  if (scrub.has_thread)
    pthread_join (scrub.thread, NULL);
  pthread_mutex_lock (&scrub.lock);
  if ((scrub.known && scrub.may_run) || is_damage_too_long_for_log ())
    keep ();
  pthread_mutex_unlock (&scrub.lock);
  scrub_files_clear (&scrub.files);
  pthread_cond_destroy (&scrub.changed);
}
