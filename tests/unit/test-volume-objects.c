/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The events, statistics and scrub of a volume are its own, and a scrub file on a disk that hangs
 * holds up nothing but the commands of the scrub.
 */

#include <config.h>

#include <semaphore.h>

#include "base/clock.h"
#include "test-files.h"
#include "volume/events.h"
#include "volume/scrub/scrub.h"
#include "volume/stats.h"
#include "volume/volume.h"

static bool hang; /* atomic: the next write of a scrub file waits for released */
static sem_t hanging, released;

typedef gboolean set_contents (const char *path, const char *text, gssize length,
                               GFileSetContentsFlags flags, int mode, GError **error);
extern set_contents __real_g_file_set_contents_full, __wrap_g_file_set_contents_full;

gboolean
__wrap_g_file_set_contents_full (const char *path, const char *text, gssize length,
                                 GFileSetContentsFlags flags, int mode, GError **error)
{
  if (g_str_has_suffix (path, ".dmscrub") && __atomic_exchange_n (&hang, false, __ATOMIC_SEQ_CST)) {
    sem_post (&hanging);
    sem_wait (&released);
  }
  return __real_g_file_set_contents_full (path, text, length, flags, mode, error);
}

static void
ignore_notice (void *context, const struct notice *notice)
{
}

static void
ignore_message (void *context, GLogLevelFlags level, const char *text)
{
}

/* SECOND may be NULL. */
static struct volume *
open_volume (const char *first, const char *second)
{
  const struct volume_owner owner = { .notices.fn = ignore_notice, .message = ignore_message };
  const char *const args[] = { "init=clean", first, second, NULL };
  char *error = NULL;
  struct volume *v = volume_from_args (args, &owner, &error);

  g_assert_cmpstr (error, ==, NULL);
  g_assert_true (volume_start_jobs (v, &error));
  return v;
}

static bool
has_scrub (struct volume *v)
{
  bool waiting;
  g_autofree struct scrub_record *record = scrub_get_record (volume_scrub (v), &waiting);

  return scrub_record_has_scrub (record);
}

static void *
start_scrub (void *v)
{
  char *error = NULL;

  g_assert_true (volume_scrub_start (v, &(struct volume_change){ 0 }, &error));
  return NULL;
}

static void
test_hanging_scrub_file (struct files *f, gconstpointer unused)
{
  struct volume *v = open_volume (f->path[0], f->path[1]), *other = open_volume (f->path[2], NULL);
  struct dm_mirror_status status;
  struct volume_outcome outcome;
  char *error = NULL, leg[] = "1";
  pthread_t thread;

  __atomic_store_n (&hang, true, __ATOMIC_SEQ_CST);
  g_assert_cmpint (pthread_create (&thread, NULL, start_scrub, v), ==, 0);
  sem_wait (&hanging);

  g_assert_true (has_scrub (v));
  g_assert_cmpuint (events_count (volume_events (v), NOTICE_SCRUB_BEGUN), ==, 1);
  g_assert_true (volume_io_write (v, DM_IO_WRITE, 0, f->data, 0, 8, &outcome));
  g_assert_cmpuint (stats_total (volume_stats (v), 1, STATS_WRITES).bytes, ==, 8 * SECTOR);
  g_assert_true (volume_leg_fail (v, &(struct volume_change){ .what = leg }, &error));
  dm_mirror_get_status (volume_mirror (v), &status);
  g_assert_cmpuint (status.in_sync, ==, 1);
  dm_mirror_status_clear (&status);

  g_assert_false (has_scrub (other));
  g_assert_cmpuint (events_count (volume_events (other), NOTICE_SCRUB_BEGUN), ==, 0);
  g_assert_cmpuint (events_count (volume_events (other), NOTICE_LEG_FAILED_BY_USER), ==, 0);
  g_assert_cmpuint (stats_total (volume_stats (other), 0, STATS_WRITES).bytes, ==, 0);
  start_scrub (other);

  sem_post (&released);
  pthread_join (thread, NULL);
  volume_free (other);
  volume_free (v);
}

/* A limit belongs to the bucket below it. */
static void
test_buckets (void)
{
  const uint64_t times[] = { 1, 16000, 16001, 32000, 32001, 3600 * NSEC_PER_SEC };
  struct scheduler *scheduler = scheduler_new ();
  struct stats *stats = stats_new (scheduler);

  for (unsigned int i = 0; i < G_N_ELEMENTS (times); i++)
    stats_add (stats, DM_IO_READ, SECTOR, &(struct dm_io_result){ .nsec = times[i] }, 1);
  const struct stats_counters total = stats_total (stats, 0, STATS_READS);

  g_assert_cmpuint (total.buckets[0], ==, 2);
  g_assert_cmpuint (total.buckets[1], ==, 2);
  g_assert_cmpuint (total.buckets[2], ==, 1);
  g_assert_cmpuint (total.buckets[STATS_BUCKETS - 1], ==, 1);
  g_assert_cmpfloat (stats_recent (stats, 0, STATS_READS).percentile_99, ==,
                     STATS_LIMIT (STATS_BUCKETS - 1) / 1e6);
  stats_free (stats);
  scheduler_free (scheduler);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  sem_init (&hanging, 0, 0);
  sem_init (&released, 0, 0);
  g_test_add ("/volume-objects/hanging-scrub-file", struct files, NULL, set_up,
              test_hanging_scrub_file, tear_down);
  g_test_add_func ("/volume-objects/buckets", test_buckets);
  return g_test_run ();
}
