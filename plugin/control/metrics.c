/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The metrics of a mirror.  begin_family writes the comments of a family, and the samples that
 * follow take their name from it.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/escape.h"
#include "control/control-private.h"
#include "dm-mirror/monitor/health.h"
#include "volume/backup-targets.h"
#include "volume/events.h"
#include "volume/stats.h"

struct metrics {
  GString *text;
  const char *family; /* the one that is being written */
  enum field_type type;
  struct dm_mirror_status status;
  char **labels; /* of each of status.legs */
};

/* The end of NAME gives the unit. */
static void
begin_family (struct metrics *m, const char *name, enum field_type type, const char *help)
{
  static const char *const types[] = { "gauge", "gauge", "counter", "histogram" };

  m->family = name;
  m->type = type;
  g_string_append_printf (m->text, "# TYPE dmio_%s %s\n", name, types[type]);
  if (g_str_has_suffix (name, "_bytes") || g_str_has_suffix (name, "_seconds"))
    g_string_append_printf (m->text, "# UNIT dmio_%s %s\n", name, strrchr (name, '_') + 1);
  g_string_append_printf (m->text, "# HELP dmio_%s %s\n", name, help);
}

/* FORMAT gives the labels. */
static void G_GNUC_PRINTF (3, 4) sample (struct metrics *m, uint64_t value, const char *format, ...)
{
  va_list args;

  g_string_append_printf (m->text, "dmio_%s%s", m->family,
                          m->type == FIELD_COUNTER ? "_total" : "");
  va_start (args, format);
  g_string_append_vprintf (m->text, format, args);
  va_end (args);
  g_string_append_printf (m->text, " %" PRIu64 "\n", value);
}

/* Returns KEY="VALUE", to be freed with g_free. */
static char *
format_label (const char *key, const char *value)
{
  g_autofree char *line = escape_line (value);
  g_autoptr (GString) quoted = g_string_new (line);

  g_string_replace (quoted, "\\", "\\\\", 0);
  g_string_replace (quoted, "\"", "\\\"", 0);
  return g_strdup_printf ("%s=\"%s\"", key, quoted->str);
}

/* A family with one sample for each of FIELDS, which are released. */
static void
put_fields (struct metrics *m, GArray *fields)
{
  for (unsigned int i = 0; i < fields->len; i++) {
    const struct field *f = &g_array_index (fields, struct field, i);

    if (f->metric == NULL)
      continue;
    begin_family (m, f->metric, f->type, f->help);
    sample (m, f->value, "%s", "");
  }
  g_array_unref (fields);
}

static void
put_problem (struct metrics *m, const struct health_problem *problem)
{
  g_autofree char *location = problem->copy >= 0 ? format_label ("place", problem->name) : NULL;
  g_autoptr (GString) about = g_string_new (NULL);

  if (location != NULL)
    g_string_printf (about, ",copy=\"%d\",%s", problem->copy, location);
  for (unsigned int i = 0; i < m->status.num_legs; i++)
    if ((int)m->status.legs[i].number == problem->leg)
      g_string_printf (about, ",%s", m->labels[i]);
  sample (m, 1, "{cause=\"%s\",severity=\"%s\"%s}", health_cause_name (problem->cause),
          health_level_name (health_cause_level (problem->cause)), about->str);
}

static void
put_problems (struct metrics *m, const struct health *health)
{
  begin_family (m, "health", FIELD_GAUGE, "0 ok, 1 warning, 2 critical.");
  sample (m, health->level, "%s", "");
  begin_family (m, "complete", FIELD_GAUGE, "1 if every leg and copy is complete and in use.");
  sample (m, health->complete, "%s", "");
  begin_family (m, "problem", FIELD_GAUGE, "1 for each problem that the mirror has now.");
  for (unsigned int i = 0; i < health->problems->len; i++)
    put_problem (m, health_problem (health, i));
  begin_family (m, "damaged_bytes", FIELD_GAUGE, "What is in the list of damage.");
  for (enum damage_kind kind = DAMAGE_NONE + 1; kind <= DAMAGE_LOST; kind++)
    sample (m, m->status.damaged[kind], "{kind=\"%s\"}", damage_kind_name (kind));
}

static struct field
leg_field (const struct dm_mirror_leg_status *leg, unsigned int n)
{
  g_autoptr (GArray) fields = fields_of_leg (leg);

  return g_array_index (fields, struct field, n);
}

static void
put_legs (struct metrics *m)
{
  const struct dm_mirror_leg_status *legs = m->status.legs;
  g_autoptr (GArray) fields = fields_of_leg (&legs[0]);

  begin_family (m, "leg_state", FIELD_GAUGE, "1 for the state that a leg is in.");
  for (unsigned int i = 0; i < m->status.num_legs; i++)
    for (enum dm_mirror_state state = 0; state < DM_MIRROR_REMOVED; state++)
      sample (m, legs[i].state == state, "{%s,dmio_leg_state=\"%s\"}", m->labels[i],
              dm_mirror_state_name (state));
  for (unsigned int n = 0; n < fields->len; n++) {
    const struct field *f = &g_array_index (fields, struct field, n);

    if (f->metric == NULL)
      continue;
    begin_family (m, f->metric, f->type, f->help);
    for (unsigned int i = 0; i < m->status.num_legs; i++) {
      const uint64_t value = leg_field (&legs[i], n).value;

      if (value != FIELD_UNKNOWN)
        sample (m, value, "{%s}", m->labels[i]);
    }
  }
}

static void
put_times (struct metrics *m, const char *labels, const struct stats_counters *counters)
{
  uint64_t n = 0;

  for (unsigned int i = 0; i + 1 < STATS_BUCKETS; i++) {
    n += counters->buckets[i];
    sample (m, n, "_bucket{%s,le=\"%" PRIu64 ".%06" PRIu64 "\"}", labels, STATS_LIMIT (i) / 1000000,
            STATS_LIMIT (i) % 1000000);
  }
  n += counters->buckets[STATS_BUCKETS - 1];
  sample (m, n, "_bucket{%s,le=\"+Inf\"}", labels);
  sample (m, n, "_count{%s}", labels);
  g_string_append_printf (m->text, "dmio_%s_sum{%s} %" PRIu64 ".%09" PRIu64 "\n", m->family, labels,
                          counters->nsec / NSEC_PER_SEC, counters->nsec % NSEC_PER_SEC);
}

enum measure { TIMES, BYTES, ERRORS };

/* The samples of each operation on each leg. */
static void
put_operations (struct metrics *m, struct stats *stats, enum measure measure)
{
  static const char *const names[STATS_OPS] = {
    [STATS_READS] = "read", [STATS_WRITES] = "write", [STATS_FLUSHES] = "flush"
  };

  for (unsigned int i = 0; i < m->status.num_legs; i++)
    for (enum stats_op op = 0; op < STATS_OPS; op++) {
      g_autofree char *labels = g_strdup_printf ("%s,operation=\"%s\"", m->labels[i], names[op]);
      const struct stats_counters counters = stats_total (stats, m->status.legs[i].slot, op);

      if (measure == TIMES)
        put_times (m, labels, &counters);
      else
        sample (m, measure == BYTES ? counters.bytes : counters.errors, "{%s}", labels);
    }
}

static void
put_requests (struct metrics *m, struct stats *stats)
{
  begin_family (m, "leg_request_seconds", FIELD_HISTOGRAM,
                "How long requests of clients took on a leg.");
  put_operations (m, stats, TIMES);
  begin_family (m, "leg_request_bytes", FIELD_COUNTER, "What clients have read and written.");
  put_operations (m, stats, BYTES);
  begin_family (m, "leg_errors", FIELD_COUNTER, "Requests of clients that failed on a leg.");
  put_operations (m, stats, ERRORS);
}

static void
put_backup (struct metrics *m, const struct backup_status *backup, uint64_t value)
{
  g_autofree char *target = format_label ("target", backup->target);

  sample (m, value, "{%s}", target);
}

static void
put_backups (struct metrics *m, struct volume *volume)
{
  g_autoptr (GArray) all = backups_list (volume_backups (volume));
  const struct backup_status *b = (const void *)all->data;

  if (all->len == 0)
    return;
  begin_family (m, "backup_age_seconds", FIELD_GAUGE, "Age of the last whole image of a backup.");
  for (unsigned int i = 0; i < all->len; i++)
    if (b[i].instant != 0)
      put_backup (m, &b[i], b[i].age);
  begin_family (m, "backup_whole", FIELD_GAUGE, "1 if the target still has that image.");
  for (unsigned int i = 0; i < all->len; i++)
    put_backup (m, &b[i], b[i].is_whole);
  begin_family (m, "backup_failed", FIELD_GAUGE, "1 if the last backup to it has failed.");
  for (unsigned int i = 0; i < all->len; i++)
    put_backup (m, &b[i], b[i].failure != NULL);
}

char *
metrics_as_text (struct volume *volume)
{
  g_auto (GStrv) labels = g_new0 (char *, DM_IO_MAX_REGIONS + 1);
  struct metrics m = { g_string_new (NULL), .labels = labels };
  struct health health;

  dm_mirror_get_status (volume_mirror (volume), &m.status);
  health_assess (&m.status, &health);
  for (unsigned int i = 0; i < m.status.num_legs; i++) {
    const struct dm_mirror_leg_status *leg = &m.status.legs[i];
    g_autofree char *name = format_label ("region", leg->label ?: leg->name);

    labels[i] = g_strdup_printf ("leg=\"%u\",%s", leg->number, name);
  }
  put_fields (&m, fields_of_volume (&m.status));
  put_fields (&m, fields_of_log (&m.status));
  put_fields (&m, fields_of_checksums (&m.status));
  put_problems (&m, &health);
  put_legs (&m);
  put_requests (&m, volume_stats (volume));
  put_backups (&m, volume);
  begin_family (&m, "events", FIELD_COUNTER,
                "What has happened, by the names of 'dmioctl events'.");
  for (enum notice_kind kind = 0; kind < NOTICE_KINDS; kind++)
    sample (&m, events_count (volume_events (volume), kind), "{event=\"%s\"}", notice_name (kind));
  health_clear (&health);
  dm_mirror_status_clear (&m.status);
  return g_string_free (g_string_append (m.text, "# EOF\n"), FALSE);
}
