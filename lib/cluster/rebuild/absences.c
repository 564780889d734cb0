/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>

#include "base/clock.h"
#include "cluster/rebuild/absences.h"

/* A longer time between two looks is a pause. */
#define PAUSE_NSEC (3600 * NSEC_PER_SEC)
/* Long enough for a machine that boots together with this host. */
#define AFTER_PAUSE_NSEC (600 * NSEC_PER_SEC)

#define NEVER UINT64_MAX

struct absence {
  uint64_t total, since_pause; /* nsec */
};

struct absences {
  GHashTable *machines; /* struct absence by address */
  uint64_t seen_at;     /* NEVER: not in this boot */
};

static GHashTable *
new_table (void)
{
  return g_hash_table_new_full (g_str_hash, g_str_equal, g_free, g_free);
}

static void
insert (GHashTable *machines, const char *address, uint64_t total, uint64_t since_pause)
{
  struct absence *absence = g_new (struct absence, 1);

  *absence = (struct absence){ total, since_pause };
  g_hash_table_insert (machines, g_strdup (address), absence);
}

struct absences *
absences_new (void)
{
  struct absences *a = g_new (struct absences, 1);

  *a = (struct absences){ new_table (), NEVER };
  return a;
}

void
absences_free (struct absences *a)
{
  g_hash_table_unref (a->machines);
  g_free (a);
}

void
absences_update (struct absences *a, const GPtrArray *addresses, uint64_t now)
{
  g_autoptr (GHashTable) before = a->machines;
  const uint64_t passed = now >= a->seen_at ? now - a->seen_at : NEVER;

  *a = (struct absences){ new_table (), now };
  for (unsigned int i = 0; i < addresses->len; i++) {
    const char *address = addresses->pdata[i];
    const struct absence *was = g_hash_table_lookup (before, address);

    if (was != NULL && passed <= PAUSE_NSEC)
      insert (a->machines, address, was->total + passed, was->since_pause + passed);
    else
      insert (a->machines, address, was != NULL ? was->total : 0, 0);
  }
}

bool
absences_has (const struct absences *a, const char *address)
{
  return g_hash_table_contains (a->machines, address);
}

uint64_t
absences_time_left (const struct absences *a, const char *address, uint64_t delay)
{
  const struct absence *absence = g_hash_table_lookup (a->machines, address);
  const uint64_t least = MIN (delay, AFTER_PAUSE_NSEC);

  if (absence == NULL)
    return delay;
  return MAX (delay - MIN (absence->total, delay), least - MIN (absence->since_pause, least));
}

void
absences_save (const struct absences *a, GKeyFile *keys, const char *group, const char *boot)
{
  g_autoptr (GPtrArray) lines = g_ptr_array_new_with_free_func (g_free);
  GHashTableIter machines;
  void *address, *value;

  g_hash_table_iter_init (&machines, a->machines);
  while (g_hash_table_iter_next (&machines, &address, &value)) {
    const struct absence *absence = value;

    g_ptr_array_add (lines, g_strdup_printf ("%" PRIu64 " %" PRIu64 " %s", absence->total,
                                             absence->since_pause, (const char *)address));
  }
  if (lines->len == 0)
    return;
  g_key_file_set_string (keys, group, "boot", boot);
  g_key_file_set_uint64 (keys, group, "seen", a->seen_at);
  g_key_file_set_string_list (keys, group, "machines", (const char *const *)lines->pdata,
                              lines->len);
}

void
absences_load (struct absences *a, GKeyFile *keys, const char *group, const char *boot)
{
  g_autofree char *saved_in = g_key_file_get_string (keys, group, "boot", NULL);
  g_auto (GStrv) lines = g_key_file_get_string_list (keys, group, "machines", NULL, NULL);

  if (g_strcmp0 (saved_in, boot) == 0)
    a->seen_at = g_key_file_get_uint64 (keys, group, "seen", NULL) ?: NEVER;
  for (char **line = lines; line != NULL && *line != NULL; line++) {
    g_auto (GStrv) words = g_strsplit (*line, " ", 3);

    if (g_strv_length (words) == 3)
      insert (a->machines, words[2], g_ascii_strtoull (words[0], NULL, 10),
              g_ascii_strtoull (words[1], NULL, 10));
  }
}
