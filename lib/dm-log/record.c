/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include <xxhash.h>

#include "dm-log/record.h"

/* So many locations are remembered.  The first ones stay for good, as old command lines name them.
 */
#define MAX_LOCATIONS 128
#define FIRST_LOCATIONS 64
#define SUBJECT_DIGITS 12

static const char *const names[RECORD_KEYS] = {
  [RECORD_NAME] = "name",
  [RECORD_QUORUM] = "quorum",
  [RECORD_READ] = "read",
  [RECORD_TIMEOUT] = "timeout",
  [RECORD_RESYNC_RATE] = "resync-rate",
  [RECORD_INTEGRITY_CACHE] = "integrity-cache",
  [RECORD_SPARE_AFTER] = "spare-after",
  [RECORD_LABEL_DISKS] = "label-disks",
  [RECORD_DEAD_AFTER] = "dead-after",
  [RECORD_REBUILD_AFTER] = "rebuild-after",
  [RECORD_RECONNECT_WINDOW] = "reconnect-window",
  [RECORD_SLOW] = "slow",
  [RECORD_OWNER] = "owner",
  [RECORD_SPARE] = "spare",
  [RECORD_MACHINE] = "machine",
  [RECORD_COPY] = "copy",
  [RECORD_REMOVED] = "removed",
  [RECORD_DISK] = "disk",
  [RECORD_LOCATION] = "at",
  [RECORD_RETIRED] = "retired",
  [RECORD_OWED] = "owed",
  [RECORD_COPIED] = "copied",
  [RECORD_SECTOR_SIZE] = "sector-size",
  [RECORD_COUNTED] = "counted",
  [RECORD_THICK] = "thick",
  [RECORD_SHORT] = "short",
  [RECORD_CREATE] = "create",
  [RECORD_SOURCE] = "source",
  [RECORD_SCRUB] = "scrub",
  [RECORD_RUN] = "run",
  [RECORD_RUN_QUORUM] = "run-quorum",
  [RECORD_INCOMING] = "incoming",
  [RECORD_HAD_GUEST] = "had-guest",
  [RECORD_STOPPED] = "stopped",
  [RECORD_RESTARTING] = "restarting",
  [RECORD_NO_CLIENTS] = "no-clients",
  [RECORD_BACKUP] = "backup",
  [RECORD_BACKUP_HISTORY] = "backup-history",
  [RECORD_SNAPSHOT] = "snapshot",
  [RECORD_SNAPSHOT_DIR] = "snapshot-dir",
  [RECORD_ROLLBACK] = "rollback",
};

/* KEY=VALUE, or KEY-SUBJECT=VALUE for an identity. */
struct line {
  enum record_key key;
  char subject[SUBJECT_DIGITS + 1];
  const char *value; /* without escapes */
  const char *text;  /* as it is stored, without the newline */
};

struct record {
  GArray *lines;
  GStringChunk *strings; /* also those of removed lines */
};

static guint
count_lines (const struct record *record)
{
  return record != NULL ? record->lines->len : 0;
}

/* NULL behind the last. */
static const struct line *
line_at (const struct record *record, guint i)
{
  return i < count_lines (record) ? &g_array_index (record->lines, struct line, i) : NULL;
}

#define FOR_EACH_LINE(l, record)                                                                   \
  for (const struct line *(l) = line_at (record, 0); (l) != NULL;                                  \
       (l) = line_at (record, (l) + 1 - line_at (record, 0)))

/*----------------------------------------------------------------------
 * The text
 */

static struct line
parse_key (const char *text)
{
  const size_t length = strcspn (text, "=");
  struct line line = { .key = RECORD_UNKNOWN };

  for (unsigned int key = RECORD_UNKNOWN + 1; key < RECORD_KEYS; key++) {
    if (*text != *names[key] || !g_str_has_prefix (text, names[key]))
      continue;

    const size_t n = strlen (names[key]);
    if (length == n)
      line.key = key;
    else if (length == n + 1 + SUBJECT_DIGITS && text[n] == '-' &&
             strspn (text + n + 1, "0123456789abcdef") == SUBJECT_DIGITS) {
      line.key = key;
      memcpy (line.subject, text + n + 1, SUBJECT_DIGITS);
    }
  }
  return line;
}

enum record_key
record_key_of (const char *text)
{
  return parse_key (text).key;
}

static void
append_line (struct record *record, const char *text, size_t length)
{
  const char *own = g_string_chunk_insert_len (record->strings, text, length);
  const char *sign = strchr (own, '=');
  struct line line = parse_key (sign != NULL ? own : "");

  line.text = own;
  line.value = line.key != RECORD_UNKNOWN && sign != NULL ? sign + 1 : "";
  if (strchr (line.value, '\\') != NULL) {
    g_autofree char *plain = g_strcompress (line.value);

    line.value = g_string_chunk_insert (record->strings, plain);
  }
  g_array_append_val (record->lines, line);
}

struct record *
record_new (void)
{
  struct record *record = g_new (struct record, 1);

  *record =
    (struct record){ g_array_new (FALSE, FALSE, sizeof (struct line)), g_string_chunk_new (1024) };
  return record;
}

struct record *
record_parse (const char *text)
{
  if (text == NULL)
    return NULL;

  struct record *record = record_new ();
  while (*text != '\0') {
    const size_t length = strcspn (text, "\n");

    append_line (record, text, length);
    text += length + (text[length] == '\n');
  }
  return record;
}

/* The lines with KEY; all for RECORD_KEYS. */
static char *
format_lines (const struct record *record, enum record_key key)
{
  GString *text = g_string_new (NULL);

  FOR_EACH_LINE (l, record)
    if (key == RECORD_KEYS || l->key == key) {
      g_string_append (text, l->text);
      g_string_append (text, "\n");
    }
  return g_string_free (text, FALSE);
}

char *
record_format (const struct record *record)
{
  return format_lines (record, RECORD_KEYS);
}

size_t
record_length_of (const struct record *record, enum record_key key)
{
  size_t length = 0;

  FOR_EACH_LINE (l, record)
    if (key == RECORD_KEYS || l->key == key)
      length += strlen (l->text) + 1;
  return length;
}

size_t
record_length (const struct record *record)
{
  return record_length_of (record, RECORD_KEYS);
}

struct record *
record_copy (const struct record *record)
{
  struct record *copy = record_new ();

  FOR_EACH_LINE (l, record)
    append_line (copy, l->text, strlen (l->text));
  return copy;
}

void
record_free (struct record *record)
{
  if (record == NULL)
    return;
  g_array_unref (record->lines);
  g_string_chunk_free (record->strings);
  g_free (record);
}

static unsigned int
count_equal (const struct record *record, const struct line *line)
{
  unsigned int n = 0;

  FOR_EACH_LINE (l, record)
    n += l->key == line->key && strcmp (l->text, line->text) == 0;
  return n;
}

bool
record_is_equivalent (const struct record *a, const struct record *b)
{
  FOR_EACH_LINE (l, a)
    if (count_equal (a, l) != count_equal (b, l))
      return false;
  return count_lines (a) == count_lines (b);
}

/*----------------------------------------------------------------------
 * Values
 */

/* A SUBJECT of NULL stands for any identity, and a VALUE of NULL for any value. */
static bool
matches (const struct line *l, enum record_key key, const char *subject, const char *value)
{
  return l->key == key &&
         (subject != NULL ? strcmp (l->subject, subject) == 0 : *l->subject != '\0') &&
         (value == NULL || strcmp (l->value, value) == 0);
}

static const char *
find_value (const struct record *record, enum record_key key, const char *subject,
            const char *value)
{
  FOR_EACH_LINE (l, record)
    if (matches (l, key, subject, value))
      return l->value;
  return NULL;
}

static void
add_value (struct record *record, enum record_key key, const char *subject, const char *value)
{
  g_assert (key != RECORD_UNKNOWN);

  g_autofree char *escaped = g_strescape (value, NULL);
  g_autofree char *text =
    g_strconcat (names[key], *subject != '\0' ? "-" : "", subject, "=", escaped, NULL);
  append_line (record, text, strlen (text));
}

static void
remove_values (struct record *record, enum record_key key, const char *subject, const char *value)
{
  for (guint i = record->lines->len; i-- > 0;)
    if (matches (&g_array_index (record->lines, struct line, i), key, subject, value))
      g_array_remove_index (record->lines, i);
}

static void
set_value (struct record *record, enum record_key key, const char *subject, const char *value)
{
  if (g_strcmp0 (find_value (record, key, subject, NULL), value) == 0)
    return;
  remove_values (record, key, subject, NULL);
  if (value != NULL)
    add_value (record, key, subject, value);
}

const char *
record_get (const struct record *record, enum record_key key)
{
  return find_value (record, key, "", NULL);
}

uint64_t
record_number (const struct record *record, enum record_key key, uint64_t fallback)
{
  const char *value = record_get (record, key);

  return value != NULL ? g_ascii_strtoull (value, NULL, 10) : fallback;
}

bool
record_has (const struct record *record, enum record_key key, const char *value)
{
  return find_value (record, key, "", value) != NULL;
}

char **
record_values (const struct record *record, enum record_key key)
{
  GPtrArray *values = g_ptr_array_new ();

  FOR_EACH_LINE (l, record)
    if (matches (l, key, "", NULL))
      g_ptr_array_add (values, g_strdup (l->value));
  g_ptr_array_add (values, NULL);
  return (char **)g_ptr_array_free (values, FALSE);
}

void
record_add (struct record *record, enum record_key key, const char *value)
{
  add_value (record, key, "", value);
}

void
record_remove (struct record *record, enum record_key key, const char *value)
{
  remove_values (record, key, "", value);
}

void
record_set (struct record *record, enum record_key key, const char *value)
{
  set_value (record, key, "", value);
}

/*----------------------------------------------------------------------
 * Locations and identities
 */

/* Paths may be long, and there may be many. */
static char *
digest_of (const char *id)
{
  return g_strdup_printf ("%012" PRIx64, (uint64_t)XXH3_64bits (id, strlen (id)) >> 16);
}

bool
record_has_location (const struct record *record, const char *id)
{
  g_autofree char *digest = digest_of (id);

  return record_has (record, RECORD_LOCATION, digest);
}

void
record_add_location (struct record *record, const char *id)
{
  g_auto (GStrv) locations = record_values (record, RECORD_LOCATION);
  g_autofree char *digest = digest_of (id);

  if (record_has (record, RECORD_LOCATION, digest))
    return;
  if (g_strv_length (locations) >= MAX_LOCATIONS)
    record_remove (record, RECORD_LOCATION, locations[FIRST_LOCATIONS]);
  record_add (record, RECORD_LOCATION, digest);
}

void
record_remove_location (struct record *record, const char *id)
{
  g_autofree char *digest = digest_of (id);

  record_remove (record, RECORD_LOCATION, digest);
}

/* The names would take the room of two snapshots. */
static char *
digest_source (const char *snapshot)
{
  g_autofree char *digest =
    snapshot != NULL ? g_compute_checksum_for_string (G_CHECKSUM_MD5, snapshot, -1) : NULL;

  return g_strndup (digest ?: "none", SUBJECT_DIGITS);
}

void
record_set_source (struct record *record, const char *snapshot)
{
  g_autofree char *digest = digest_source (snapshot);

  record_set (record, RECORD_SOURCE, digest);
}

bool
record_has_source (const struct record *record, const char *snapshot)
{
  g_autofree char *digest = digest_source (snapshot);

  return strcmp (record_get (record, RECORD_SOURCE) ?: digest, digest) == 0;
}

void
record_disinherit (struct record *record, const char *name)
{
  g_autofree char *mark = g_uuid_string_random ();

  record_set (record, RECORD_COPIED, mark);
  if (name != NULL)
    record_set (record, RECORD_NAME, name);
  record_remove (record, RECORD_LOCATION, NULL);
  record_remove (record, RECORD_SPARE, NULL);
  record_remove (record, RECORD_BACKUP, NULL);
  record_remove (record, RECORD_SNAPSHOT_DIR, NULL);
  record_remove (record, RECORD_COPY, NULL);
  record_forget_identities (record, RECORD_SNAPSHOT);
  record_forget_identities (record, RECORD_SNAPSHOT_DIR);
  record_forget_identities (record, RECORD_COPY);
  record_forget_identities (record, RECORD_DISK);
  record_forget_identities (record, RECORD_MACHINE);
}

bool
record_is_of_other_copy (const struct record *record, const struct record *ours)
{
  const char *mark = record_get (record, RECORD_COPIED);

  return mark != NULL && !record_has (ours, RECORD_COPIED, mark);
}

char *
record_location_with (const char *id, const char *identity)
{
  return g_strconcat (id, "\n", identity, NULL);
}

static char *
subject_of (const char *location)
{
  char *digest = g_compute_checksum_for_string (G_CHECKSUM_MD5, location, -1);

  digest[SUBJECT_DIGITS] = '\0';
  return digest;
}

const char *
record_identity (const struct record *record, enum record_key kind, const char *location)
{
  g_autofree char *subject = subject_of (location);

  return find_value (record, kind, subject, NULL);
}

void
record_set_identity (struct record *record, enum record_key kind, const char *location,
                     const char *identity)
{
  g_autofree char *subject = subject_of (location);

  set_value (record, kind, subject, identity);
}

bool
record_has_identities (const struct record *record, enum record_key kind)
{
  return find_value (record, kind, NULL, NULL) != NULL;
}

void
record_forget_identities (struct record *record, enum record_key kind)
{
  remove_values (record, kind, NULL, NULL);
}

enum record_hardware
record_hardware (const struct record *record, const char *label, const char *hardware)
{
  const char *known = label != NULL ? record_identity (record, RECORD_DISK, label) : NULL;
  g_autofree char *digest = hardware != NULL ? digest_of (hardware) : NULL;

  if (known == NULL || digest == NULL)
    return HARDWARE_NOT_KNOWN;
  return strcmp (known, digest) == 0 ? HARDWARE_SAME : HARDWARE_OTHER;
}

void
record_set_hardware (struct record *record, const char *label, const char *hardware)
{
  g_autofree char *digest = hardware != NULL ? digest_of (hardware) : NULL;

  record_set_identity (record, RECORD_DISK, label, digest);
}

bool
record_hardware_differs (const struct record *a, const struct record *b)
{
  FOR_EACH_LINE (l, a) {
    const char *other =
      l->key == RECORD_DISK ? find_value (b, RECORD_DISK, l->subject, NULL) : NULL;

    if (other != NULL && strcmp (other, l->value) != 0)
      return true;
  }
  return false;
}

char *
record_all_hardware (const struct record *record)
{
  return format_lines (record, RECORD_DISK);
}
