/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Each run of the job verifies the log, compares one range, or saves the record.  A command changes
 * the record, and waits until the job has saved it.  By then no comparison from before the command
 * is under way.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "volume/scrub/scrub-record.h"
#include "volume/scrub/scrub.h"

/* How long a difference, and progress, may stay unsaved. */
#define SAVE_FOUND NSEC_PER_SEC
#define SAVE_PROGRESS (10 * NSEC_PER_SEC)

/* The delay before another try if nothing can be compared. */
#define RETRY NSEC_PER_SEC

/* So many differences of a scrub get a notice.  The others are only counted and listed. */
#define MOST_REPORTED 8

struct scrub {
  struct dm_mirror *mirror;
  struct dm_log *log;
  struct labels *labels;
  const struct notice_sink *sink;
  struct job *job;
  scrub_extra *extra; /* or NULL */
  void *extra_context;
  struct scrub_files *files; /* the job's, as long as that can run */

  /* Owns the rest.  Not held while legs are compared or files written.  The locks of the events,
   * the scheduler and the list of damage are taken under it.
   */
  pthread_mutex_t lock;
  pthread_cond_t was_saved;
  struct scrub_record record; /* its list of damage is only scratch space */
  bool enabled;               /* by scrub_continue or a command */
  bool waiting;               /* the last try has found nothing that can be compared */
  bool log_verified;          /* in this scrub, since the server started */
  bool extra_begun;           /* likewise */
  unsigned int generation;    /* grows when a scrub begins or ends */
  uint64_t compare_at, save_at;
  uint64_t running_since, compared; /* without a break; and the bytes since then */
  uint64_t saves_begun, saves_done;
};

static uint64_t
volume_bytes (const struct scrub *s)
{
  return dm_mirror_sectors (s->mirror) * DM_IO_SECTOR_SIZE;
}

/*----------------------------------------------------------------------
 * Findings.  Called with the lock.
 */

/* Returns "region 1" or "regions 0, 2", to be freed with g_free. */
static char *
name_legs (uint64_t numbers)
{
  GString *text = g_string_new (numbers & (numbers - 1) ? "regions" : "region");

  for (const char *before = " "; numbers != 0; numbers &= numbers - 1, before = ", ")
    g_string_append_printf (text, "%s%d", before, __builtin_ctzll (numbers));
  return g_string_free (text, FALSE);
}

static void
report_difference (const struct scrub *s, const struct scrub_difference *d)
{
  g_autofree char *all = name_legs (d->legs), *wrong = name_legs (d->wrong);
  const bool several = d->wrong & (d->wrong - 1);
  g_autofree char *among = d->wrong == d->legs ? g_strdup ("") : g_strdup_printf ("of %s, ", all);

  if (d->wrong != 0)
    notice (s->sink, NOTICE_SCRUB_DIFFERENCE, several ? -1 : __builtin_ctzll (d->wrong), NULL,
            "scrub: %s%s differ%s from the %s: %" PRIu64 " bytes at offset %" PRIu64 "%s", among,
            wrong, several ? "" : "s", d->by_sum ? "checksums" : "others", d->length, d->offset,
            d->repaired ? "; repaired" : "");
  else
    notice (s->sink, NOTICE_SCRUB_DIFFERENCE, -1, NULL,
            "scrub: %s differ, and there is no majority that shows which is right: %" PRIu64
            " bytes at offset %" PRIu64,
            all, d->length, d->offset);
}

static void
add_difference (struct scrub *s, const struct scrub_difference *d)
{
  struct scrub_record *r = &s->record;

  if (r->n == SCRUB_KEPT)
    memmove (r->list, r->list + 1, --r->n * sizeof r->list[0]);
  r->list[r->n++] = *d;
  r->now.different += d->length;
  r->now.repaired += d->repaired ? d->length : 0;
  if (++r->now.differences <= MOST_REPORTED)
    report_difference (s, d);
}

static void
end_scrub (struct scrub *s, const char *how)
{
  struct scrub_record *r = &s->record;
  g_autoptr (GString) found = g_string_new ("no difference");

  if (r->now.differences > 0)
    g_string_printf (found, "%" PRIu64 " bytes differ", r->now.different);
  if (r->now.differences > 0 && r->now.repaired > 0)
    g_string_append_printf (found, ", %" PRIu64 " are repaired", r->now.repaired);
  if (r->now.unread > 0)
    g_string_append_printf (found, "; %" PRIu64 " bytes could not be read from any region",
                            r->now.unread);
  if (r->now.differences > 0)
    g_string_append (found, "; 'dmioctl scrub status' shows where");
  r->last = r->now;
  r->last.ended = clock_date ();
  r->last.size = volume_bytes (s);
  r->now = (struct scrub_result){ 0 };
  r->position = (struct scrub_position){ 0 };
  r->state = SCRUB_NONE;
  s->generation++;
  s->save_at = JOB_NOW;
  notice (s->sink, NOTICE_SCRUB_ENDED, -1, NULL, "scrub %s: %s", how, found->str);
}

/*----------------------------------------------------------------------
 * The job
 */

struct step {
  struct dm_mirror *mirror;
  GArray *found; /* struct scrub_difference */
};

static uint64_t
numbers_of (struct dm_mirror *mirror, unsigned long slots)
{
  uint64_t numbers = 0;

  for (; slots != 0; slots &= slots - 1)
    numbers |= UINT64_C (1) << dm_mirror_leg_number (mirror, __builtin_ctzl (slots));
  return numbers;
}

static void
on_difference (void *context, const struct dm_mirror_difference *d)
{
  const struct step *step = context;
  const struct scrub_difference difference = {
    .offset = d->sector * DM_IO_SECTOR_SIZE,
    .length = d->count * DM_IO_SECTOR_SIZE,
    .legs = numbers_of (step->mirror, d->legs),
    .wrong = numbers_of (step->mirror, d->wrong),
    .by_sum = d->by_sum,
    .repaired = d->repaired,
  };

  g_array_append_val (step->found, difference);
}

/* Called with the lock.  R is the result of dm_mirror_scrub. */
static void
count_step (struct scrub *s, int r, uint64_t bytes, const GArray *found)
{
  const uint64_t now = clock_now ();

  s->waiting = r == -EAGAIN;
  if (s->waiting) {
    s->compare_at = now + RETRY;
    s->running_since = 0;
    return;
  }
  s->compared = s->running_since != 0 ? s->compared + bytes : 0;
  if (s->running_since == 0)
    s->running_since = now;
  for (guint i = 0; i < found->len; i++)
    add_difference (s, &g_array_index (found, struct scrub_difference, i));
  s->record.now.done += bytes;
  s->record.now.unread += r == -EIO ? bytes : 0;
  s->compare_at = MAX (s->compare_at, now);
  if (r == 0 && s->record.rate > 0)
    s->compare_at += (uint64_t)((double)bytes * NSEC_PER_SEC / (double)s->record.rate);
  s->save_at = MIN (s->save_at, now + (found->len > 0 ? SAVE_FOUND : SAVE_PROGRESS));
}

/* Called with the lock, which it drops.  If the scrub is stopped or paused meanwhile, the range
 * does not count.
 */
static void
compare_step (struct scrub *s)
{
  g_autoptr (GArray) found = g_array_new (FALSE, FALSE, sizeof (struct scrub_difference));
  g_autofree char *from = s->record.from < 0 ? NULL : g_strdup_printf ("%d", s->record.from);
  struct step step = { s->mirror, found };
  struct dm_mirror_scrub how = { .repair = s->record.repair,
                                 .found = on_difference,
                                 .context = &step };
  const sector_t sector = s->record.now.done / DM_IO_SECTOR_SIZE;
  const unsigned int generation = s->generation;
  sector_t count = 0;

  pthread_mutex_unlock (&s->lock);
  how.from = from != NULL ? dm_mirror_find_leg (s->mirror, from) : -1;
  const int r = dm_mirror_scrub (s->mirror, &how, sector, &count);
  pthread_mutex_lock (&s->lock);
  if (generation == s->generation && s->record.state == SCRUB_RUNNING)
    count_step (s, r, count * DM_IO_SECTOR_SIZE, found);
}

/* Called with the lock, which it drops.  False if this scrub is to end. */
static bool
extra_step (struct scrub *s)
{
  struct scrub_step step = { .is_first = !s->extra_begun, .at = s->record.position };
  const unsigned int generation = s->generation;

  s->extra_begun = true;
  pthread_mutex_unlock (&s->lock);
  const bool has_more = s->extra (s->extra_context, &step);
  pthread_mutex_lock (&s->lock);
  if (generation != s->generation)
    return true;
  s->record.position = step.at;
  s->save_at = MIN (s->save_at, clock_now () + SAVE_PROGRESS);
  s->record.now.different += step.repaired + step.lost;
  s->record.now.repaired += step.repaired;
  s->record.now.differences += step.repaired + step.lost > 0;
  if (s->record.rate > 0)
    s->compare_at = clock_now () + step.read * NSEC_PER_SEC / s->record.rate;
  return has_more || s->record.state != SCRUB_RUNNING;
}

/* Called with the lock, which it drops.  What the log should hold is known, so it is repaired in
 * any scrub.
 */
static void
verify_log (struct scrub *s)
{
  s->log_verified = true;
  pthread_mutex_unlock (&s->lock);
  dm_log_verify (s->log);
  labels_verify (s->labels, false);
  pthread_mutex_lock (&s->lock);
}

/* Called with the lock, which it drops. */
static void
save (struct scrub *s)
{
  s->saves_begun++;
  s->save_at = JOB_NEVER;
  s->record.date = MAX (s->record.date + 1, clock_date ());
  g_autofree struct scrub_record *copy = g_memdup2 (&s->record, sizeof *copy);
  pthread_mutex_unlock (&s->lock);
  dm_mirror_get_damage (s->mirror, &copy->damage);
  if (!dm_mirror_read_only (s->mirror))
    scrub_files_write (s->files, copy);
  pthread_mutex_lock (&s->lock);
  s->saves_done++;
  pthread_cond_broadcast (&s->was_saved);
}

static uint64_t
next_step_at (const struct scrub *s)
{
  return s->enabled && s->record.state == SCRUB_RUNNING ? s->compare_at : JOB_NEVER;
}

static uint64_t
scrub_job (void *context)
{
  struct scrub *s = context;

  pthread_mutex_lock (&s->lock);
  if (clock_now () >= s->save_at)
    save (s);
  else if (clock_now () >= next_step_at (s)) {
    if (!s->log_verified)
      verify_log (s);
    else if (s->record.now.done < volume_bytes (s))
      compare_step (s);
    else if (s->extra == NULL || !extra_step (s))
      end_scrub (s, "has ended");
  }
  const uint64_t next = MIN (next_step_at (s), s->save_at);
  pthread_mutex_unlock (&s->lock);
  return next;
}

/*----------------------------------------------------------------------
 * Commands
 */

/* Called with the lock, at the end of a command. */
static void
await_saved (struct scrub *s)
{
  const uint64_t turn = s->saves_begun + 1;

  s->enabled = true;
  s->running_since = 0;
  s->save_at = JOB_NOW;
  job_schedule (s->job, JOB_NOW);
  while (s->saves_done < turn)
    pthread_cond_wait (&s->was_saved, &s->lock);
}

static bool
check_source (struct scrub *s, unsigned int slot, char **error)
{
  struct dm_mirror_status status;

  dm_mirror_get_status (s->mirror, &status);
  for (unsigned int i = 0; i < status.num_legs; i++)
    if (status.legs[i].slot == slot && status.legs[i].state != DM_MIRROR_IN_SYNC)
      refuse (error,
              "region '%s' is not in sync, so others cannot be repaired from it; name one that is",
              status.legs[i].name);
  dm_mirror_status_clear (&status);
  return *error == NULL;
}

bool
scrub_start (struct scrub *s, uint64_t rate, bool repair, int from, char **error)
{
  struct scrub_record *r = &s->record;

  if (from >= 0 && !check_source (s, from, error))
    return false;
  const int number = from < 0 ? -1 : (int)dm_mirror_leg_number (s->mirror, from);

  pthread_mutex_lock (&s->lock);
  if (r->state == SCRUB_PAUSED)
    refuse (error, "a scrub is paused; 'dmioctl scrub resume' or 'dmioctl scrub stop' first");
  else if (r->state == SCRUB_RUNNING)
    refuse (error, "a scrub is running already; 'dmioctl scrub stop' first");
  else {
    r->state = SCRUB_RUNNING;
    r->rate = rate;
    r->repair = repair;
    r->from = number;
    r->now = (struct scrub_result){ .began = clock_date () };
    r->n = 0;
    s->generation++;
    s->waiting = false;
    s->log_verified = false;
    s->extra_begun = false;
    s->compare_at = JOB_NOW;
    notice (s->sink, NOTICE_SCRUB_BEGUN, -1, NULL,
            "scrub has begun: all regions in sync are read and compared%s",
            repair ? ", and those that are wrong repaired" : "");
    await_saved (s);
  }
  pthread_mutex_unlock (&s->lock);
  return *error == NULL;
}

bool
scrub_set_state (struct scrub *s, enum scrub_state to, char **error)
{
  pthread_mutex_lock (&s->lock);
  if (s->record.state == SCRUB_NONE || s->record.state == to)
    refuse (error, "no scrub is %s", to == SCRUB_RUNNING ? "paused" : "running");
  else {
    s->record.state = to;
    if (to == SCRUB_NONE)
      end_scrub (s, "was stopped");
    await_saved (s);
  }
  pthread_mutex_unlock (&s->lock);
  return *error == NULL;
}

struct scrub_record *
scrub_get_record (struct scrub *s, bool *waiting)
{
  pthread_mutex_lock (&s->lock);
  struct scrub_record *copy = g_memdup2 (&s->record, sizeof *copy);
  *waiting = s->waiting;
  pthread_mutex_unlock (&s->lock);
  return copy;
}

uint64_t
scrub_rate (struct scrub *s)
{
  pthread_mutex_lock (&s->lock);
  const uint64_t nsec = MAX (clock_now (), s->running_since + 1) - s->running_since;
  const bool is_known = s->running_since != 0 && s->record.state == SCRUB_RUNNING;
  const double rate = is_known ? (double)s->compared * NSEC_PER_SEC / (double)nsec : 0;
  pthread_mutex_unlock (&s->lock);
  return (uint64_t)rate;
}

/*----------------------------------------------------------------------
 * Start and end
 */

/* Called with the lock. */
static bool
is_damage_too_long_for_log (struct scrub *s)
{
  dm_mirror_get_damage (s->mirror, &s->record.damage);
  return s->record.damage.n > DAMAGE_SUMMARY_RANGES;
}

void
scrub_damage_changed (struct scrub *s)
{
  pthread_mutex_lock (&s->lock);
  if (is_damage_too_long_for_log (s)) {
    s->save_at = JOB_NOW;
    job_schedule (s->job, JOB_NOW);
  }
  pthread_mutex_unlock (&s->lock);
}

struct scrub *
scrub_new (struct dm_mirror *mirror, struct dm_log *log, struct labels *labels,
           struct registry *registry, struct scheduler *scheduler, const struct volume_owner *owner)
{
  struct scrub *s = g_new0 (struct scrub, 1);

  s->mirror = mirror;
  s->log = log;
  s->labels = labels;
  s->sink = &owner->notices;
  s->job = job_new (scheduler, scrub_job, s);
  s->save_at = JOB_NEVER;
  s->record.from = -1;
  s->files = scrub_files_open (log, labels, registry, owner, &s->record);
  pthread_mutex_init (&s->lock, NULL);
  pthread_cond_init (&s->was_saved, NULL);
  dm_mirror_restore_damage (mirror, &s->record.damage);
  return s;
}

void
scrub_set_extra (struct scrub *s, scrub_extra *extra, void *context)
{
  s->extra = extra;
  s->extra_context = context;
}

void
scrub_reserve (struct scrub *s)
{
  scrub_files_reserve (s->files);
}

void
scrub_continue (struct scrub *s)
{
  pthread_mutex_lock (&s->lock);
  s->enabled = true;
  job_schedule (s->job, next_step_at (s));
  pthread_mutex_unlock (&s->lock);
}

void
scrub_close (struct scrub *s)
{
  job_stop (s->job);
  pthread_mutex_lock (&s->lock);
  if ((s->enabled && scrub_record_has_scrub (&s->record)) || is_damage_too_long_for_log (s))
    save (s);
  pthread_mutex_unlock (&s->lock);
}

void
scrub_free (struct scrub *s)
{
  job_free (s->job);
  scrub_files_free (s->files);
  pthread_cond_destroy (&s->was_saved);
  pthread_mutex_destroy (&s->lock);
  g_free (s);
}
