/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>

#include <glib.h>

#include "base/clock.h"
#include "control/metrics.h"
#include "control/status.h"
#include "dm-mirror/monitor/health.h"
#include "base/escape.h"
#include "volume/backup-targets.h"
#include "volume/events.h"
#include "volume/stats.h"

/* Begin a metric family.  UNIT is what its name ends with, or NULL. */
static void
family (GString *text, const char *name, const char *type, const char *unit, const char *help)
{
  g_string_append_printf (text, "# TYPE dmio_%s %s\n", name, type);
  if (unit != NULL)
    g_string_append_printf (text, "# UNIT dmio_%s %s\n", name, unit);
  g_string_append_printf (text, "# HELP dmio_%s %s\n", name, help);
}

/* A family with one number. */
static void
gauge (GString *text, const char *name, const char *unit, const char *help, uint64_t value)
{
  family (text, name, "gauge", unit, help);
  g_string_append_printf (text, "dmio_%s %" PRIu64 "\n", name, value);
}

static unsigned int
count_reachable (const struct dm_mirror_status *status)
{
  unsigned int n = 0;

  for (unsigned int i = 0; i < status->log_copies_all; i++)
    n += status->copies[i].in_use && status->copies[i].reachable;
  return n;
}

static void
volume (GString *text, const struct dm_mirror_status *status)
{
  gauge (text, "volume_size_bytes", "bytes", "Size of the volume.", status->size);
  gauge (text, "quorum", NULL, "How many legs have to be in sync for a write.", status->quorum);
  gauge (text, "writes_refused", NULL, "1 if writes to the volume fail now.",
         status->refusing != NULL);
  gauge (text, "to_reconcile_bytes", "bytes", "What may differ between legs, after a crash or growth.",
         status->to_reconcile);
  gauge (text, "log_copies", NULL, "Copies of the log.", status->log_copies_all + status->log_copies_unopened);
  gauge (text, "log_copies_in_use", NULL, "Copies of the log that are written.", status->log_copies);
  gauge (text, "log_copies_reachable", NULL, "Copies of the log that are in use, and answer.",
         count_reachable (status));
  gauge (text, "integrity", NULL, "1 if the mirror has checksums.", status->integrity);
  gauge (text, "checksum_copies", NULL, "Copies of the checksums that are up to date.", status->sum_copies);
  gauge (text, "checksum_copies_wanted", NULL, "Copies of the checksums that there should be.",
         status->sum_copies_all);
  gauge (text, "checksums_to_fill_bytes", "bytes", "What has got no checksums yet.", status->to_sum);
  gauge (text, "unverified_bytes", "bytes", "What this server has used although it did not have its checksums.",
         status->unverified);
  family (text, "compared_bytes", "counter", "bytes", "Compared between legs by resync.");
  g_string_append_printf (text, "dmio_compared_bytes_total %" PRIu64 "\n", status->compared);
  family (text, "copied_bytes", "counter", "bytes", "Written from leg to leg by resync and repair.");
  g_string_append_printf (text, "dmio_copied_bytes_total %" PRIu64 "\n", status->copied);
}

/*----------------------------------------------------------------------
 * The legs
 */

/* Returns the value of a label, to be freed with g_free. */
static char *
label_value (const char *raw)
{
  g_autofree char *line = escape_line (raw);
  GString *value = g_string_new (line);

  g_string_replace (value, "\\", "\\\\", 0);
  g_string_replace (value, "\"", "\\\"", 0);
  return g_string_free (value, FALSE);
}

/* Returns the labels of a leg or copy, to be freed with g_free. */
static char *
label (const char *number_key, unsigned int number, const char *name_key, const char *raw_name)
{
  g_autofree char *name = label_value (raw_name);

  return g_strdup_printf ("%s=\"%u\",%s=\"%s\"", number_key, number, name_key, name);
}

static char *
labels_of (const struct dm_mirror_leg_status *leg)
{
  return label ("leg", leg->number, "region", leg->label != NULL ? leg->label : leg->name);
}

static void
states (GString *text, const struct dm_mirror_status *status, char **labels)
{
  enum dm_mirror_state state;
  unsigned int i;

  family (text, "leg_state", "gauge", NULL, "1 for the state that a leg is in.");
  for (i = 0; i < status->num_legs; i++)
    for (state = 0; state < DM_MIRROR_REMOVED; state++)
      g_string_append_printf (text, "dmio_leg_state{%s,dmio_leg_state=\"%s\"} %d\n", labels[i],
                              dm_mirror_state_name (state), status->legs[i].state == state);
  family (text, "leg_state_since_seconds", "gauge", "seconds", "When that state began, since 1970.");
  for (i = 0; i < status->num_legs; i++)
    g_string_append_printf (text, "dmio_leg_state_since_seconds{%s} %" PRIu64 "\n", labels[i],
                            status->legs[i].since / NSEC_PER_SEC);
  family (text, "leg_stuck", "gauge", NULL, "1 if a leg does not come back before the user does something.");
  for (i = 0; i < status->num_legs; i++)
    g_string_append_printf (text, "dmio_leg_stuck{%s} %d\n", labels[i], status->legs[i].stuck);
  family (text, "leg_reachable", "gauge", NULL, "1 if a leg is used, and answers.");
  for (i = 0; i < status->num_legs; i++)
    g_string_append_printf (text, "dmio_leg_reachable{%s} %d\n", labels[i], status_is_reachable (&status->legs[i]));
  family (text, "leg_oldest_request_seconds", "gauge", "seconds", "How long a request has been under way on a leg.");
  for (i = 0; i < status->num_legs; i++)
    g_string_append_printf (text, "dmio_leg_oldest_request_seconds{%s} %" PRIu64 "\n", labels[i],
                            status->legs[i].oldest_request / NSEC_PER_SEC);
  family (text, "leg_faults", "gauge", NULL, "Failures, and wrong or unreadable blocks, of a leg in 24 hours.");
  for (i = 0; i < status->num_legs; i++)
    g_string_append_printf (text, "dmio_leg_faults{%s} %" PRIu64 "\n", labels[i], status->legs[i].faults);
  family (text, "leg_free_bytes", "gauge", "bytes", "What is free in the file system of a leg, if that is known.");
  for (i = 0; i < status->num_legs; i++)
    if (status->legs[i].space.size != 0)
      g_string_append_printf (text, "dmio_leg_free_bytes{%s} %" PRIu64 "\n", labels[i], status->legs[i].space.free);
  family (text, "leg_out_of_sync_bytes", "gauge", "bytes", "What a leg lacks.");
  for (i = 0; i < status->num_legs; i++)
    g_string_append_printf (text, "dmio_leg_out_of_sync_bytes{%s} %" PRIu64 "\n", labels[i],
                            status->legs[i].out_of_sync);
  family (text, "leg_repaired_bytes", "counter", "bytes",
          "What could not be read on a leg and was written again.");
  for (i = 0; i < status->num_legs; i++)
    g_string_append_printf (text, "dmio_leg_repaired_bytes_total{%s} %" PRIu64 "\n", labels[i],
                            status->legs[i].repaired);
  family (text, "leg_wrong_bytes", "counter", "bytes", "What was wrong on a leg and was written again.");
  for (i = 0; i < status->num_legs; i++)
    g_string_append_printf (text, "dmio_leg_wrong_bytes_total{%s} %" PRIu64 "\n", labels[i], status->legs[i].wrong);
}

static const char *const operations[STATS_OPS] = {
  [STATS_READS] = "read",
  [STATS_WRITES] = "write",
  [STATS_FLUSHES] = "flush",
};

static void
times (GString *text, const char *labels, const struct stats_counters *m)
{
  uint64_t n = 0;
  unsigned int i;

  for (i = 0; i + 1 < STATS_BUCKETS; i++) {
    n += m->buckets[i];
    g_string_append_printf (text, "dmio_leg_request_seconds_bucket{%s,le=\"%" PRIu64 ".%06" PRIu64
                            "\"} %" PRIu64 "\n", labels, STATS_LIMIT (i) / 1000000,
                            STATS_LIMIT (i) % 1000000, n);
  }
  n += m->buckets[i];
  g_string_append_printf (text, "dmio_leg_request_seconds_bucket{%s,le=\"+Inf\"} %" PRIu64 "\n"
                          "dmio_leg_request_seconds_count{%s} %" PRIu64 "\n"
                          "dmio_leg_request_seconds_sum{%s} %" PRIu64 ".%09" PRIu64 "\n",
                          labels, n, labels, n, labels, m->nsec / NSEC_PER_SEC,
                          m->nsec % NSEC_PER_SEC);
}

static void
bytes (GString *text, const char *labels, const struct stats_counters *m)
{
  g_string_append_printf (text, "dmio_leg_request_bytes_total{%s} %" PRIu64 "\n", labels, m->bytes);
}

static void
errors (GString *text, const char *labels, const struct stats_counters *m)
{
  g_string_append_printf (text, "dmio_leg_errors_total{%s} %" PRIu64 "\n", labels, m->errors);
}

/* Let PUT write the samples of each operation on each leg. */
static void
for_each_operation (GString *text, struct stats *stats, const struct dm_mirror_status *status,
                    char **labels,
                    void (*put) (GString *text, const char *labels, const struct stats_counters *m))
{
  struct stats_counters m;
  unsigned int i, kind;

  for (i = 0; i < status->num_legs; i++)
    for (kind = 0; kind < STATS_OPS; kind++) {
      g_autofree char *all = g_strdup_printf ("%s,operation=\"%s\"", labels[i], operations[kind]);

      m = stats_total (stats, status->legs[i].slot, kind);
      put (text, all, &m);
    }
}

static void
requests (GString *text, struct stats *stats, const struct dm_mirror_status *status, char **labels)
{
  family (text, "leg_request_seconds", "histogram", "seconds",
          "How long requests of clients took on a leg.");
  for_each_operation (text, stats, status, labels, times);
  family (text, "leg_request_bytes", "counter", "bytes", "What clients have read and written.");
  for_each_operation (text, stats, status, labels, bytes);
  family (text, "leg_errors", "counter", NULL, "Requests of clients that failed on a leg.");
  for_each_operation (text, stats, status, labels, errors);
}

static void
problem_sample (GString *text, const struct health_problem *problem, const struct dm_mirror_status *status,
                char **labels)
{
  g_autofree char *copy = problem->copy >= 0 ? label ("copy", problem->copy, "place", problem->name) : NULL;
  const char *about = copy;

  for (unsigned int i = 0; i < status->num_legs; i++)
    if ((int) status->legs[i].number == problem->leg)
      about = labels[i];
  g_string_append_printf (text, "dmio_problem{cause=\"%s\",severity=\"%s\"%s%s} 1\n",
                          health_cause_name (problem->cause), health_level_name (health_cause_level (problem->cause)),
                          about != NULL ? "," : "", about != NULL ? about : "");
}

static void
health (GString *text, const struct dm_mirror_status *status, char **labels)
{
  struct health now;

  health_assess (status, &now);
  gauge (text, "health", NULL, "0 ok, 1 warning, 2 critical.", now.level);
  gauge (text, "complete", NULL, "1 if every leg and copy is complete and in use.", now.complete);
  family (text, "problem", "gauge", NULL, "1 for each problem that the mirror has now.");
  for (unsigned int i = 0; i < now.problems->len; i++)
    problem_sample (text, health_problem (&now, i), status, labels);
  family (text, "damaged_bytes", "gauge", "bytes", "What is in the list of damage.");
  for (enum damage_kind kind = DAMAGE_NONE + 1; kind < DAMAGE_KINDS; kind++)
    g_string_append_printf (text, "dmio_damaged_bytes{kind=\"%s\"} %" PRIu64 "\n", damage_kind_name (kind),
                            status->damaged[kind]);
  health_clear (&now);
}

static void
backup_sample (GString *text, const char *name, const struct backup_status *backup, uint64_t value)
{
  g_autofree char *target = label_value (backup->target);

  g_string_append_printf (text, "dmio_backup_%s{target=\"%s\"} %" PRIu64 "\n", name, target, value);
}

static void
backups (GString *text, struct volume *v)
{
  g_autoptr (GArray) all = backups_list (volume_backups (v));
  const struct backup_status *b = (const void *) all->data;

  if (all->len == 0)
    return;
  family (text, "backup_age_seconds", "gauge", "seconds", "Age of the last whole image of a backup.");
  for (unsigned int i = 0; i < all->len; i++)
    if (b[i].instant != 0)
      backup_sample (text, "age_seconds", &b[i], b[i].age);
  family (text, "backup_whole", "gauge", NULL, "1 if the target still has that image.");
  for (unsigned int i = 0; i < all->len; i++)
    backup_sample (text, "whole", &b[i], b[i].is_whole);
  family (text, "backup_failed", "gauge", NULL, "1 if the last backup to it has failed.");
  for (unsigned int i = 0; i < all->len; i++)
    backup_sample (text, "failed", &b[i], b[i].failure != NULL);
}

static void
event_counts (GString *text, struct events *events)
{
  enum notice_kind kind;

  family (text, "events", "counter", NULL, "What has happened, by the names of 'dmioctl events'.");
  for (kind = 0; kind < NOTICE_KINDS; kind++)
    g_string_append_printf (text, "dmio_events_total{event=\"%s\"} %" PRIu64 "\n", notice_name (kind),
                            events_count (events, kind));
}

char *
metrics_as_text (struct volume *v)
{
  g_auto (GStrv) labels = g_new0 (char *, DM_IO_MAX_REGIONS + 1);
  GString *text = g_string_new (NULL);
  struct dm_mirror_status status;
  unsigned int i;

  dm_mirror_get_status (volume_mirror (v), &status);
  for (i = 0; i < status.num_legs; i++)
    labels[i] = labels_of (&status.legs[i]);
  volume (text, &status);
  health (text, &status, labels);
  states (text, &status, labels);
  requests (text, volume_stats (v), &status, labels);
  backups (text, v);
  event_counts (text, volume_events (v));
  g_string_append (text, "# EOF\n");
  dm_mirror_status_clear (&status);
  return g_string_free (text, FALSE);
}
