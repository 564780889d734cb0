/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>

#include "base/clock.h"
#include "base/small-file.h"
#include "cluster/survey-format.h"
#include "config/refuse.h"
#include "leg/announcements.h"
#include "text/log.h"

#define AWAY_FILE ".away"
#define MAX_BYTES (1 << 20)
#define LOCK "" /* for directory_hold; no replica has this name */

/* The file has a group for each key.  The last three say when it was stored, in nanoseconds. */
#define SEQUENCE "sequence"
#define SECONDS "seconds"
#define BOOT "boot"
#define UPTIME "uptime"
#define DATE "date"

/* The other machines have what a damaged file has lost. */
static GKeyFile *
load (const struct directory *d)
{
  g_autofree char *path = g_build_filename (directory_options (d)->path, AWAY_FILE, NULL);
  g_autofree char *text = NULL;
  GKeyFile *file = g_key_file_new ();
  size_t length;
  const int r = small_file_read (path, MAX_BYTES, &text, &length);

  if (r == 0 ? !g_key_file_load_from_data (file, text, length, G_KEY_FILE_NONE, NULL) :
               r != -ENOENT)
    report_error ("%s: %s; remove it", path, r == 0 ? "is damaged" : g_strerror (-r));
  return file;
}

static bool
save (const struct directory *d, GKeyFile *file, char **error)
{
  g_autofree char *path = g_build_filename (directory_options (d)->path, AWAY_FILE, NULL);
  g_autofree char *text = g_key_file_to_data (file, NULL, NULL);
  g_autoptr (GError) why = NULL;

  if (strlen (text) > MAX_BYTES)
    return refuse (error, "%s would have more than %d bytes; remove it", path, MAX_BYTES);
  return small_file_write (path, text, 0600, &why) ||
         refuse (error, "%s cannot be written: %s", path, why->message);
}

/* Empty if it is not known. */
static char *
boot_id (void)
{
  char *text = NULL;

  return g_file_get_contents (BOOT_ID, &text, NULL, NULL) ? g_strchomp (text) : g_strdup ("");
}

static uint64_t
time_since (GKeyFile *file, const char *key, const char *clock, uint64_t now)
{
  const uint64_t then = g_key_file_get_uint64 (file, key, clock, NULL);

  return now - MIN (then, now);
}

/* After a reboot only the date tells how much time has passed, but it is at least the uptime. */
static struct announcement
read_one (GKeyFile *file, const char *key)
{
  g_autofree char *boot = boot_id (), *stored = g_key_file_get_string (file, key, BOOT, NULL);
  const bool has_rebooted = stored != NULL && strcmp (boot, stored) != 0;
  const uint64_t uptime = clock_since_boot (),
                 by_date = time_since (file, key, DATE, clock_date ());
  struct announcement a = { .sequence = g_key_file_get_uint64 (file, key, SEQUENCE, NULL),
                            .seconds = g_key_file_get_uint64 (file, key, SECONDS, NULL),
                            .is_estimate = stored == NULL || has_rebooted };
  const uint64_t passed = a.is_estimate ? MAX (by_date, has_rebooted ? uptime : 0) :
                                          time_since (file, key, UPTIME, uptime);

  g_strlcpy (a.key, key, sizeof a.key);
  if (a.seconds != AWAY_FOREVER)
    a.seconds -= MIN (a.seconds, passed / NSEC_PER_SEC);
  return a;
}

void
announcements_list (const struct directory *d, GKeyFile *keys)
{
  g_autoptr (GKeyFile) file = load (d);
  g_auto (GStrv) groups = g_key_file_get_groups (file, NULL);
  g_autoptr (GString) list = g_string_new (NULL);

  for (char **key = groups; *key != NULL; key++) {
    const struct announcement a = read_one (file, *key);
    g_autofree char *text = announcement_format (&a);

    g_string_append_printf (list, "%s;", text);
  }
  g_key_file_set_value (keys, SURVEY_MACHINE, SURVEY_AWAY, list->str);
}

/* An estimate is stored without a boot id, so that it remains one. */
bool
announcements_store (struct directory *d, const struct announcement *a, char **error)
{
  G_GNUC_UNUSED g_autoptr (Held) held = directory_hold (d, LOCK);
  g_autoptr (GKeyFile) file = load (d);
  g_autofree char *boot = boot_id ();

  if (g_key_file_get_uint64 (file, a->key, SEQUENCE, NULL) >= a->sequence)
    return true;
  g_key_file_remove_group (file, a->key, NULL);
  g_key_file_set_uint64 (file, a->key, SEQUENCE, a->sequence);
  g_key_file_set_uint64 (file, a->key, SECONDS, a->seconds);
  if (*boot != '\0' && !a->is_estimate)
    g_key_file_set_string (file, a->key, BOOT, boot);
  g_key_file_set_uint64 (file, a->key, UPTIME, clock_since_boot ());
  g_key_file_set_uint64 (file, a->key, DATE, clock_date ());
  return save (d, file, error);
}

void
announcements_expire (struct directory *d)
{
  G_GNUC_UNUSED g_autoptr (Held) held = directory_hold (d, LOCK);
  g_autoptr (GKeyFile) file = load (d);
  g_auto (GStrv) groups = g_key_file_get_groups (file, NULL);
  g_autofree char *why = NULL;
  bool has_changed = false;

  for (char **key = groups; *key != NULL; key++)
    if (g_key_file_get_uint64 (file, *key, SECONDS, NULL) > 0 &&
        read_one (file, *key).seconds == 0) {
      g_key_file_set_uint64 (file, *key, SECONDS, 0);
      has_changed = true;
    }
  if (has_changed && !save (d, file, &why))
    report_error ("%s", why);
}
