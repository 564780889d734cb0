/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Each parameter has a row, and most have a function, which says only what is wrong with the value.
 */

#include <config.h>

#include <inttypes.h>
#include <stddef.h>
#include <string.h>
#include <sys/un.h>

#include "base/path.h"
#include "base/value.h"
#include "config/account.h"
#include "config/params.h"
#include "config/rebuild-after.h"
#include "config/tag.h"
#include "dm-log/record.h"

#define MIN_CACHE_KIB 16
#define MIN_CHUNK (DM_LOG_MIN_CHUNK * DM_IO_SECTOR_SIZE)
#define MAX_CHUNK (DM_LOG_MAX_CHUNK * DM_IO_SECTOR_SIZE)

static bool
set_region (struct params *p, const char *value, char **error)
{
  struct spec *spec;

  if (p->num_regions == DM_IO_MAX_REGIONS)
    return refuse (error, "region '%s': there can be at most %zu regions", value,
                   DM_IO_MAX_REGIONS);
  spec = spec_parse_at_start (value, false, error);
  if (spec == NULL)
    return false;
  p->regions[p->num_regions++] = spec;
  for (unsigned int i = 0; p->regions[i] != spec; i++)
    if (spec_names_clash (p->regions[i], spec))
      return refuse (
        error, "region '%s': region '%s' has the same name; give each its own with name=", value,
        p->regions[i]->text);
  return true;
}

static bool
set_log (struct params *p, const char *value, char **error)
{
  /* Earlier releases made a file of "None", and it may be the only copy of a log. */
  bool none = strcmp (value, "none") == 0 || (value_is (value, "none") && value_is_setting (value));

  if (none && p->log_none)
    return refuse (error, "log=none is given twice");
  if (p->log_none || (none && p->num_logs > 0))
    return refuse (error,
                   "log=%s: with log=none there are no copies of the log; leave out one of them "
                   "(./none is a file of that name)",
                   value);
  p->log_none = none;
  if (none)
    return true;
  if (p->num_logs == DM_IO_MAX_REGIONS)
    return refuse (error, "log copy '%s': there can be at most %zu copies of the log", value,
                   DM_IO_MAX_REGIONS);
  p->logs[p->num_logs] = spec_parse_at_start (value, true, error);
  if (p->logs[p->num_logs] == NULL)
    return refuse (
      error, "%s; or say log=none to keep no log, or leave out log= to keep it beside each file",
      *error);
  p->num_logs++;
  return true;
}

static bool
set_init (struct params *p, const char *value, char **error)
{
  p->init = value_is (value, "sync") ? INIT_SYNC : INIT_CLEAN;
  return p->init == INIT_SYNC || value_is (value, "clean") ||
         refuse (error, "it can be clean (the regions are alike) or sync (copy the first over the "
                        "others)");
}

static bool
set_chunk (struct params *p, const char *value, char **error)
{
  const char *why = value_parse_size (value, &p->chunk);
  g_autofree char *size = g_strdup_printf ("that is %" PRIu64 " bytes", p->chunk);

  if (why == NULL &&
      (p->chunk < MIN_CHUNK || p->chunk > MAX_CHUNK || (p->chunk & (p->chunk - 1)) != 0))
    why = size;
  return why == NULL ||
         refuse (error, "%s; give a power of two from 64K to 1T, such as 1M or 1MiB", why);
}

static bool
set_quorum (struct params *p, const char *value, char **error)
{
  guint64 n;

  if (!g_ascii_string_to_unsigned (value, 10, 1, DM_IO_MAX_REGIONS, &n, NULL))
    return refuse (error, "give a number of regions from 1 to %zu", DM_IO_MAX_REGIONS);
  p->quorum = n;
  return true;
}

static bool
set_read (struct params *p, const char *value, char **error)
{
  p->read = value_is (value, "first") ? DM_MIRROR_READ_FIRST : DM_MIRROR_READ_BALANCE;
  return p->read == DM_MIRROR_READ_FIRST || value_is (value, "balance") ||
         refuse (error, "it can be balance or first");
}

static bool
set_log_quorum (struct params *p, const char *value, char **error)
{
  p->log_quorum = value_is (value, "any") ? LOG_QUORUM_ANY : LOG_QUORUM_MAJORITY;
  return p->log_quorum == LOG_QUORUM_ANY || value_is (value, "majority") ||
         refuse (error, "it can be any or majority");
}

static bool
set_timeout (struct params *p, const char *value, char **error)
{
  return spec_parse_timeout (value, &p->timeout, error);
}

static bool
set_slow (struct params *p, const char *value, char **error)
{
  p->slow = value_is (value, "drop") ? DM_MIRROR_SLOW_DROP :
            value_is (value, "keep") ? DM_MIRROR_SLOW_KEEP :
                                       DM_MIRROR_SLOW_AUTO;
  return p->slow != DM_MIRROR_SLOW_AUTO || value_is (value, "auto") ||
         refuse (error, "it can be auto (take a slow leg out if two are left), drop (if one is) "
                        "or keep");
}

static bool
parse_bool (const char *value, bool *yes, char **error)
{
  *error = g_strdup (value_parse_bool (value, yes));
  return *error == NULL;
}

static bool
set_degraded (struct params *p, const char *value, char **error)
{
  p->degraded_auto = value_is (value, "auto");
  return p->degraded_auto || parse_bool (value, &p->degraded, error);
}

static bool
set_takeover (struct params *p, const char *value, char **error)
{
  p->takeover = p->only_if_dead = value_is (value, "if-dead");
  return p->only_if_dead || parse_bool (value, &p->takeover, error) ||
         refuse (error, "%s; or say if-dead", *error);
}

static bool
set_integrity (struct params *p, const char *value, char **error)
{
  bool on, ok = parse_bool (value, &on, error);

  p->integrity = on ? INTEGRITY_ON : INTEGRITY_OFF;
  return ok;
}

static bool
set_control (struct params *p, const char *value, char **error)
{
  const size_t most = sizeof ((struct sockaddr_un *)NULL)->sun_path - 1;

  if (value[0] == '\0')
    return refuse (error, "the path is empty; name a socket to be made");
  p->control = path_absolute (value, NULL);
  return strlen (p->control) <= most ||
         refuse (error,
                 "%s is too long for a Unix socket, which can have %zu bytes; use a shorter one",
                 p->control, most);
}

static bool
set_resync_rate (struct params *p, const char *value, char **error)
{
  const char *why = value_parse_rate (value, &p->resync_rate);

  return why == NULL ||
         refuse (
           error,
           "%s; give a number of bytes per second, such as 50M or 50MB/s, or none for no limit",
           why);
}

static bool
set_integrity_cache (struct params *p, const char *value, char **error)
{
  const char *why = value_parse_size (value, &p->integrity_cache);

  if (why == NULL && p->integrity_cache < MIN_CACHE_KIB * 1024)
    why = "it is too small";
  return why == NULL || refuse (error, "%s; give a number of bytes, at least %dK, such as 64M", why,
                                MIN_CACHE_KIB);
}

static bool
set_name (struct params *p, const char *value, char **error)
{
  const size_t n = replica_name_length (value);

  g_free (p->name); /* a start inherits the settings twice */
  p->name = g_strdup (value);
  return (n > 0 && value[n] == '\0') ||
         refuse (error,
                 "give the volume a name of up to %d letters, digits, '.', '_' and '-' that begins "
                 "with a letter or digit; that of a leg follows its SPEC, after a comma",
                 REPLICA_MAX_NAME);
}

static bool
set_volume (struct params *p, const char *value, char **error)
{
  p->volume = g_ascii_strdown (value, -1);
  return g_uuid_string_is_valid (value) ||
         refuse (error, "give the UUID of the mirror, as 'dmioctl examine' shows it");
}

static bool
set_state (struct params *p, const char *value, char **error)
{
  p->state = path_absolute (value, NULL);
  return value[0] != '\0' || refuse (error, "the path is empty; name a file to be kept");
}

static bool
set_voters (struct params *p, const char *value, char **error)
{
  p->voters = path_absolute (value, NULL);
  return value[0] != '\0' || refuse (error, "the path is empty; name a file to be kept");
}

static bool
set_journal (struct params *p, const char *value, char **error)
{
  p->journal = path_absolute (value, NULL);
  return value[0] != '\0' ||
         refuse (error, "the path is empty; name a file on a tmpfs, as in /run");
}

static bool
set_size (struct params *p, const char *value, char **error)
{
  const char *why = value_parse_size (value, &p->size);

  if (why == NULL && (p->size == 0 || p->size % DM_IO_SECTOR_SIZE != 0))
    why = "it is no whole number of sectors";
  return why == NULL || refuse (error, "%s; give a size such as 10G", why);
}

static bool
set_spare_after (struct params *p, const char *value, char **error)
{
  uint64_t usec;
  const char *why = value_parse_duration (value, &usec);

  if (why == NULL && (usec == 0 || usec > G_MAXINT64 / 1000))
    why = "it is out of range";
  p->spare_after = usec * 1000;
  return why == NULL || refuse (error, "%s; give a time such as 90s or 10m", why);
}

/* It can change while the server runs, so it is read from the settings. */
static bool
set_rebuild_after (struct params *p, const char *value, char **error)
{
  uint64_t nsec;

  return rebuild_after_parse (value, &nsec, error);
}

/* Up to a year, in nsec. */
static bool
parse_time (const char *value, uint64_t *nsec, char **error)
{
  uint64_t usec = 0;
  const char *why = value_parse_duration (value, &usec);

  if (why == NULL && usec / G_USEC_PER_SEC > UINT64_C (366) * 24 * 3600)
    why = "it is out of range";
  *nsec = usec * 1000;
  return why == NULL || refuse (error, "%s; give a time such as 90s or 10m, or 0", why);
}

static bool
set_reconnect_window (struct params *p, const char *value, char **error)
{
  p->has_reconnect_window = true;
  return parse_time (value, &p->reconnect_window, error);
}

/* A server that holds a read lease is never dead. */
static bool
set_dead_after (struct params *p, const char *value, char **error)
{
  uint64_t usec = 0;
  const char *why = value_parse_duration (value, &usec);

  if (why == NULL && (usec < DM_LOG_READ_LEASE / 1000 || usec > G_MAXINT64 / 1000))
    why = "it is out of range";
  p->dead_after = usec * 1000;
  return why == NULL || refuse (error, "%s; give a time of at least 3s, such as 30s or 2m", why);
}

static bool
set_owner (struct params *p, const char *value, char **error)
{
  struct account account;

  return account_parse (value, &account, error);
}

static bool
set_min_version (struct params *p, const char *value, char **error)
{
  if (!g_regex_match_simple ("^[0-9]+(\\.[0-9]+)*$", value, 0, 0))
    return refuse (error, "give a version of dmio, such as " PACKAGE_VERSION);
  return strverscmp (value, PACKAGE_VERSION) <= 0 ||
         refuse (error, "this is dmio " PACKAGE_VERSION "; install that release or a later one");
}

#define FLAG(field) .flag = offsetof (struct params, field)

static const struct parameter {
  const char *key;
  bool (*set) (struct params *p, const char *value, char **error);
  size_t flag;     /* without that function: the offset of the bool that it sets */
  bool is_spec;    /* can be given several times, and its messages name it */
  bool of_log;     /* has no meaning without a log */
  bool is_setting; /* the log records it */
} known[] = {
  { "region", set_region, .is_spec = true },
  { "log", set_log, .is_spec = true },
  { "init", set_init, .of_log = true },
  { "chunk", set_chunk, .of_log = true },
  { "degraded", set_degraded, .of_log = true },
  { "log-quorum", set_log_quorum, .of_log = true },
  { "takeover", set_takeover, .of_log = true },
  { "retry", FLAG (retry), .of_log = true },
  { "maintenance", FLAG (maintenance), .of_log = true },
  { "keep-legs", FLAG (keep_legs), .of_log = true },
  { "grow", FLAG (grow), .of_log = true },
  { "quorum", set_quorum, .of_log = true, .is_setting = true },
  { "resync-rate", set_resync_rate, .of_log = true, .is_setting = true },
  { "integrity", set_integrity, .of_log = true },
  { "integrity-cache", set_integrity_cache, .of_log = true, .is_setting = true },
  { "control", set_control, .of_log = false },
  { "read", set_read, .is_setting = true },
  { "timeout", set_timeout, .is_setting = true },
  { "slow", set_slow, .of_log = true, .is_setting = true },
  { "name", set_name, .of_log = true, .is_setting = true },
  { "volume", set_volume, .of_log = true },
  { "state", set_state, .of_log = true },
  { "voters", set_voters, .of_log = false },
  { "label-disks", FLAG (label_disks), .of_log = true, .is_setting = true },
  { "spare-after", set_spare_after, .of_log = true, .is_setting = true },
  { REBUILD_AFTER, set_rebuild_after, .of_log = true, .is_setting = true },
  { "dead-after", set_dead_after, .of_log = true, .is_setting = true },
  { "reconnect-window", set_reconnect_window, .of_log = true, .is_setting = true },
  { "readonly", FLAG (readonly), .of_log = false },
  { "size", set_size, .of_log = true },
  { "owner", set_owner, .is_setting = true },
  { "journal", set_journal, .of_log = false },
  { PARAMS_MIN_VERSION, set_min_version, .of_log = false },
};
static_assert (G_N_ELEMENTS (known) <= 64); /* the bits of "given" */

static bool
set_value (const struct parameter *which, struct params *p, const char *value, char **error)
{
  return which->set != NULL ? which->set (p, value, error) :
                              parse_bool (value, (bool *)((char *)p + which->flag), error);
}

bool
params_set (struct params *p, const char *key, const char *value, char **error)
{
  g_autofree char *word = g_strconcat (key, "=", value, NULL);
  unsigned int i = 0;

  /* A SPEC such as UUID=... looks like a parameter. */
  if (tag_is_tag (word))
    return set_region (p, word, error);
  while (i < G_N_ELEMENTS (known) && !value_is (key, known[i].key))
    i++;
  if (i == G_N_ELEMENTS (known))
    return refuse (
      error,
      "unknown parameter '%s'; known are region=SPEC, log=SPEC|none, init=clean|sync, "
      "chunk=SIZE, degraded=yes|auto, grow=yes, log-quorum=any|majority, "
      "takeover=yes|if-dead, dead-after=TIME, rebuild-after=TIME|off, retry=yes, "
      "name=NAME, volume=UUID, state=FILE, voters=FILE, label-disks=yes, spare-after=TIME, "
      "reconnect-window=TIME, slow=auto|drop|keep, owner=USER[:GROUP], "
      "quorum=N, resync-rate=SIZE, integrity=on|off, integrity-cache=SIZE, journal=FILE, "
      "control=SOCKET, config=FILE, readonly=yes, maintenance=yes, keep-legs=yes, "
      "min-version=VERSION, read=balance|first and timeout=SECONDS (a file with '=' in its "
      "name needs region= before it)",
      key);
  if (known[i].is_spec)
    return set_value (&known[i], p, value, error);
  if (p->given & UINT64_C (1) << i)
    return refuse (error, "%s= is given twice", key);
  p->given |= UINT64_C (1) << i;
  if (known[i].is_setting) {
    p->settings = p->settings ?: record_new ();
    record_add (p->settings, record_key_of (known[i].key), value);
  }
  return set_value (&known[i], p, value, error) ||
         refuse (error, "%s=%s: %s", known[i].key, value, *error);
}

static bool
are_present (struct spec *const *specs, unsigned int n, char **error)
{
  for (unsigned int i = 0; i < n; i++)
    if (specs[i]->is_absent)
      return spec_refuse (error, specs[i], TAG_NOT_FOUND);
  return true;
}

bool
params_check_members (const struct params *p, unsigned int regions, char **error)
{
  const char *quorum = record_get (p->settings, RECORD_QUORUM);

  if (regions == 0)
    return refuse (error, "no region was given; name at least one file, block device or NBD "
                          "server, for example: nbdkit dmio a.img b.img init=sync");
  return quorum == NULL || p->quorum <= regions ||
         refuse (error, "quorum=%u: there are only %u regions, so no write could succeed",
                 p->quorum, regions);
}

bool
params_check (const struct params *p, char **error)
{
  const bool names_member =
    p->num_regions > 0 || p->num_logs > 0 || p->volume != NULL || p->state != NULL;

  if ((!names_member || p->log_none || p->init != INIT_NOT_SAID) &&
      !params_check_members (p, p->num_regions, error))
    return false;
  if (p->degraded_auto && p->state == NULL)
    return refuse (error, "degraded=auto: needs state=FILE, which shows if the members that are "
                          "there are outdated");
  if (p->volume != NULL && p->init != INIT_NOT_SAID)
    return refuse (error,
                   "volume=: a new mirror gets a UUID of its own; leave out init= or volume=");
  if (p->size != 0 && p->init == INIT_NOT_SAID)
    return refuse (error, "size=: is that of a new mirror; say init=, too, or leave it out");
  if (p->readonly && (p->init != INIT_NOT_SAID || p->takeover))
    return refuse (error, "%s= has to write, and readonly=yes forbids that; leave out one of them",
                   p->takeover ? "takeover" : "init");
  /* A disk may be absent only if an existing log knows it. */
  if ((p->log_none || p->init != INIT_NOT_SAID) &&
      !(are_present (p->regions, p->num_regions, error) &&
        are_present (p->logs, p->num_logs, error)))
    return false;
  for (unsigned int i = 0; p->log_none && i < G_N_ELEMENTS (known); i++)
    if (known[i].of_log && p->given & UINT64_C (1) << i)
      return refuse (error, "%s= has no meaning with log=none; leave out one of them",
                     known[i].key);
  if (p->log_quorum == LOG_QUORUM_MAJORITY && p->num_logs < 3)
    return refuse (error, "log-quorum=majority: of fewer than three copies of the log none could "
                          "fail, and no other server could take over; name three or more with "
                          "log=, on as many machines");
  return true;
}

/*----------------------------------------------------------------------
 * Settings
 */

const char *
params_setting (unsigned int i)
{
  for (unsigned int k = 0; k < G_N_ELEMENTS (known); k++)
    if (known[k].is_setting && i-- == 0)
      return known[k].key;
  return NULL;
}

void
params_first_record (const struct params *p, bool is_upgrade, struct record *record)
{
  /* With a log that had no record, these settings held for one start only, and command lines rely
   * on that. */
  static const enum record_key transient[] = { RECORD_QUORUM, RECORD_READ, RECORD_TIMEOUT,
                                               RECORD_INTEGRITY_CACHE };

  for (unsigned int key = RECORD_UNKNOWN + 1; key < RECORD_KEYS; key++)
    record_set (record, key, record_get (p->settings, key));
  record_remove (record, RECORD_RESYNC_RATE, NULL); /* mostly meant for the resync at hand */
  for (size_t i = 0; is_upgrade && i < G_N_ELEMENTS (transient); i++)
    record_remove (record, transient[i], NULL);
}

void
params_inherit (struct params *p, const struct record *record, const struct volume_owner *owner)
{
  for (unsigned int i = 0; i < G_N_ELEMENTS (known); i++) {
    const bool is_open = known[i].is_setting && !(p->given & UINT64_C (1) << i);
    const char *value = is_open ? record_get (record, record_key_of (known[i].key)) : NULL;
    g_autofree char *why = NULL;
    struct params trial = { .given = 0 };

    if (value != NULL && set_value (&known[i], &trial, value, &why))
      set_value (&known[i], p, value, &why);
    if (why != NULL && owner != NULL)
      owner_error (owner, "the log has the setting %s=%s, which is ignored: %s", known[i].key,
                   value, why);
    params_clear (&trial);
  }
}

bool
params_change_record (struct record *record, const char *setting, char **error)
{
  g_auto (GStrv) words = g_strsplit (setting, "=", 2);
  g_autoptr (GString) keys = g_string_new (NULL);
  struct params trial = { .given = 0 };
  const char *key;

  for (unsigned int i = 0; (key = params_setting (i)) != NULL; i++) {
    if (g_strv_length (words) == 2 && value_is (words[0], key))
      break;
    g_string_append_printf (keys, "%s%s", i > 0 ? ", " : "", key);
  }
  if (key == NULL)
    return refuse (error,
                   "'%s' is no setting; give KEY=VALUE, or KEY= for the default, with one of %s",
                   setting, keys->str);
  if (words[1][0] == '\0' || params_set (&trial, key, words[1], error))
    record_set (record, record_key_of (key), words[1][0] != '\0' ? words[1] : NULL);
  params_clear (&trial);
  return *error == NULL;
}

void
params_clear (struct params *p)
{
  for (unsigned int i = 0; i < p->num_regions; i++)
    spec_unref (p->regions[i]);
  for (unsigned int i = 0; i < p->num_logs; i++)
    spec_unref (p->logs[i]);
  g_free (p->control);
  g_free (p->journal);
  g_free (p->name);
  g_free (p->volume);
  g_free (p->state);
  g_free (p->voters);
  record_free (p->settings);
}
