/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Checks and stores the parameters of the plugin. */

#include <config.h>

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>

#include <glib.h>

#include "base/path.h"
#include "text/log.h"
#include "text/value.h"
#include "volume/params.h"
#include "volume/tag.h"

#define MAX_TIMEOUT 86400       /* seconds */
#define MIN_CACHE_KIB 16
#define MIN_CHUNK (DM_LOG_MIN_CHUNK * DM_IO_SECTOR_SIZE)
#define MAX_CHUNK (DM_LOG_MAX_CHUNK * DM_IO_SECTOR_SIZE)

/* Returns a region whose name clashes with that of SPEC, or NULL. */
static const struct spec *
find_namesake (const struct params *p, const struct spec *spec)
{
  unsigned int i;

  for (i = 0; i < p->num_regions; i++)
    if (spec_names_clash (p->regions[i], spec))
      return p->regions[i];
  return NULL;
}

static int
set_region (struct params *p, const char *value)
{
  g_autofree char *error = NULL;
  const struct spec *namesake;
  struct spec *spec;

  if (p->num_regions == DM_IO_MAX_REGIONS) {
    report_error ("region '%s': there can be at most %zu regions",
                  value, DM_IO_MAX_REGIONS);
    return -1;
  }
  spec = spec_parse_at_start (value, false, &error);
  if (spec == NULL) {
    report_error ("%s", error);
    return -1;
  }
  namesake = find_namesake (p, spec);
  if (namesake != NULL) {
    report_error ("region '%s': region '%s' has the same name; give each its "
                  "own with name=", value, namesake->text);
    spec_unref (spec);
    return -1;
  }
  p->regions[p->num_regions++] = spec;
  return 0;
}

static int
add_log (struct params *p, const char *value)
{
  g_autofree char *error = NULL;
  struct spec *spec;

  if (p->num_logs == DM_IO_MAX_REGIONS) {
    report_error ("log copy '%s': there can be at most %zu copies of the log",
                  value, DM_IO_MAX_REGIONS);
    return -1;
  }
  spec = spec_parse_at_start (value, true, &error);
  if (spec == NULL) {
    report_error ("%s; or say log=none to keep no log, or leave out log= to keep it beside each file",
                  error);
    return -1;
  }
  p->logs[p->num_logs++] = spec;
  return 0;
}

static int
set_log (struct params *p, const char *value)
{
  /* Earlier releases made a file of "None", and it may be the only copy of a log. */
  bool none = strcmp (value, "none") == 0 || (value_is (value, "none") && value_is_setting (value));

  if (none && p->log_none) {
    report_error ("log=none is given twice");
    return -1;
  }
  if (p->log_none || (none && p->num_logs > 0)) {
    report_error ("log=%s: with log=none there are no copies of the log; "
                  "leave out one of them (./none is a file of that name)",
                  value);
    return -1;
  }
  if (!none)
    return add_log (p, value);
  p->log_none = true;
  return 0;
}

static int
set_init (struct params *p, const char *value)
{
  if (value_is (value, "clean"))
    p->init = INIT_CLEAN;
  else if (value_is (value, "sync"))
    p->init = INIT_SYNC;
  else {
    report_error ("init=%s: it can be clean (the regions are alike) or sync "
                  "(copy the first over the others)", value);
    return -1;
  }
  return 0;
}

/* Returns 0 if WHY is NULL; else reports it, with the remedy, and returns -1. */
static int
refuse_if (const char *why, const char *key, const char *value, const char *remedy)
{
  if (why == NULL)
    return 0;
  report_error ("%s=%s: %s; give %s", key, value, why, remedy);
  return -1;
}

static int
set_chunk (struct params *p, const char *value)
{
  const char *why = value_parse_size (value, &p->chunk);
  g_autofree char *size = g_strdup_printf ("that is %" PRIu64 " bytes", p->chunk);

  if (why == NULL && (p->chunk < MIN_CHUNK || p->chunk > MAX_CHUNK ||
                      (p->chunk & (p->chunk - 1)) != 0))
    why = size;
  return refuse_if (why, "chunk", value, "a power of two from 64K to 1T, such as 1M or 1MiB");
}

static int
set_quorum (struct params *p, const char *value)
{
  guint64 n;

  if (!g_ascii_string_to_unsigned (value, 10, 1, DM_IO_MAX_REGIONS, &n, NULL)) {
    report_error ("quorum=%s: give a number of regions from 1 to %zu", value, DM_IO_MAX_REGIONS);
    return -1;
  }
  p->quorum = n;
  return 0;
}

static int
set_read (struct params *p, const char *value)
{
  if (value_is (value, "balance"))
    p->read = DM_MIRROR_READ_BALANCE;
  else if (value_is (value, "first"))
    p->read = DM_MIRROR_READ_FIRST;
  else {
    report_error ("read=%s: it can be balance or first", value);
    return -1;
  }
  return 0;
}

static int
set_timeout (struct params *p, const char *value)
{
  uint64_t usec;
  const char *why = value_parse_duration (value, &usec);

  if (why == NULL && usec % G_USEC_PER_SEC != 0)
    why = "it is not a whole number of seconds";
  else if (why == NULL && (usec == 0 || usec / G_USEC_PER_SEC > MAX_TIMEOUT))
    why = "it is out of range";
  p->timeout = usec / G_USEC_PER_SEC;
  return refuse_if (why, "timeout", value, "a number of seconds from 1 to "
                    G_STRINGIFY (MAX_TIMEOUT) ", or a time such as 30s or 5m");
}

static int
parse_yes (const char *key, const char *value, bool *yes)
{
  const char *why = value_parse_bool (value, yes);

  if (why != NULL)
    report_error ("%s=%s: %s", key, value, why);
  return why == NULL ? 0 : -1;
}

static int
set_degraded (struct params *p, const char *value)
{
  return parse_yes ("degraded", value, &p->degraded);
}

static int
set_takeover (struct params *p, const char *value)
{
  return parse_yes ("takeover", value, &p->takeover);
}

static int
set_log_quorum (struct params *p, const char *value)
{
  if (!value_is (value, "any") && !value_is (value, "majority")) {
    report_error ("log-quorum=%s: it can be any or majority", value);
    return -1;
  }
  p->log_quorum = value_is (value, "any") ? LOG_QUORUM_ANY : LOG_QUORUM_MAJORITY;
  return 0;
}

static int
set_grow (struct params *p, const char *value)
{
  return parse_yes ("grow", value, &p->grow);
}

static int
set_control (struct params *p, const char *value)
{
  struct sockaddr_un address;

  if (value[0] == '\0') {
    report_error ("control=: the path is empty; name a socket to be made");
    return -1;
  }
  p->control = path_absolute (value, NULL);
  if (strlen (p->control) >= sizeof address.sun_path) {
    report_error ("control=%s: %s is too long for a Unix socket, which can "
                  "have %zu bytes; use a shorter one", value, p->control,
                  sizeof address.sun_path - 1);
    return -1;
  }
  return 0;
}

static int
set_resync_rate (struct params *p, const char *value)
{
  return refuse_if (value_parse_rate (value, &p->resync_rate), "resync-rate", value,
                    "a number of bytes per second, such as 50M or 50MB/s, or none for no limit");
}

static int
set_integrity (struct params *p, const char *value)
{
  bool on;
  int r = parse_yes ("integrity", value, &on);

  p->integrity = on ? INTEGRITY_ON : INTEGRITY_OFF;
  return r;
}

static int
set_integrity_cache (struct params *p, const char *value)
{
  const char *why = value_parse_size (value, &p->integrity_cache);

  if (why == NULL && p->integrity_cache < MIN_CACHE_KIB * 1024)
    why = "it is too small";
  return refuse_if (why, "integrity-cache", value,
                    "a number of bytes, at least " G_STRINGIFY (MIN_CACHE_KIB) "K, such as 64M");
}

static const struct {
  const char *key;
  int (*set) (struct params *p, const char *value);
  bool repeated;                /* can be given several times */
  bool of_log;                  /* has no meaning without a log */
} known[] = {
  { "region", set_region, .repeated = true },
  { "log", set_log, .repeated = true },
  { "init", set_init, .of_log = true },
  { "chunk", set_chunk, .of_log = true },
  { "degraded", set_degraded, .of_log = true },
  { "log-quorum", set_log_quorum, .of_log = true },
  { "takeover", set_takeover, .of_log = true },
  { "grow", set_grow, .of_log = true },
  { "quorum", set_quorum, .of_log = true },
  { "resync-rate", set_resync_rate, .of_log = true },
  { "integrity", set_integrity, .of_log = true },
  { "integrity-cache", set_integrity_cache, .of_log = true },
  { .key = "control", .set = set_control },
  { .key = "read", .set = set_read },
  { .key = "timeout", .set = set_timeout },
};

int
params_set (struct params *p, const char *key, const char *value)
{
  g_autofree char *word = g_strconcat (key, "=", value, NULL);
  unsigned int i;

  /* nbdkit takes a SPEC such as UUID=... for a parameter. */
  if (tag_is_tag (word))
    return set_region (p, word);
  for (i = 0; i < G_N_ELEMENTS (known); i++)
    if (value_is (key, known[i].key))
      break;
  if (i == G_N_ELEMENTS (known)) {
    report_error ("unknown parameter '%s'; known are region=SPEC, "
                  "log=SPEC|none, init=clean|sync, chunk=SIZE, degraded=yes, grow=yes, "
                  "log-quorum=any|majority, takeover=yes, "
                  "quorum=N, resync-rate=SIZE, integrity=on|off, integrity-cache=SIZE, control=SOCKET, "
                  "read=balance|first and timeout=SECONDS (a file with '=' "
                  "in its name needs region= before it)", key);
    return -1;
  }
  if (!known[i].repeated && p->given & 1U << i) {
    report_error ("%s= is given twice", key);
    return -1;
  }
  p->given |= 1U << i;
  return known[i].set (p, value);
}

static int
check_log_none (const struct params *p)
{
  unsigned int i;

  for (i = 0; i < G_N_ELEMENTS (known); i++)
    if (known[i].of_log && p->given & 1U << i) {
      report_error ("%s= has no meaning with log=none; leave out one of them",
                    known[i].key);
      return -1;
    }
  return 0;
}

/* Only a log can do without a disk, and only one that knows it. */
static bool
are_present (struct spec *const *specs, unsigned int n)
{
  unsigned int i;

  for (i = 0; i < n; i++)
    if (specs[i]->is_absent) {
      report_error ("%s '%s': " TAG_NOT_FOUND, specs[i]->what, specs[i]->text);
      return false;
    }
  return true;
}

int
params_check (const struct params *p)
{
  if (p->num_regions == 0) {
    report_error ("no region was given; name at least one file, block "
                  "device or NBD server, for example: nbdkit dmio a.img "
                  "b.img init=sync");
    return -1;
  }
  if (p->quorum > p->num_regions) {
    report_error ("quorum=%u: there are only %u regions, so no write could "
                  "succeed", p->quorum, p->num_regions);
    return -1;
  }
  if ((p->log_none || p->init != INIT_NOT_SAID) &&
      !(are_present (p->regions, p->num_regions) && are_present (p->logs, p->num_logs)))
    return -1;
  if (p->log_none)
    return check_log_none (p);
  if (p->log_quorum == LOG_QUORUM_MAJORITY && p->num_logs < 3) {
    report_error ("log-quorum=majority: of fewer than three copies of the log none could fail, and no other "
                  "server could take over; name three or more with log=, on as many machines");
    return -1;
  }
  return 0;
}

void
params_clear (struct params *p)
{
  unsigned int i;

  for (i = 0; i < p->num_regions; i++)
    spec_unref (p->regions[i]);
  for (i = 0; i < p->num_logs; i++)
    spec_unref (p->logs[i]);
  g_free (p->control);
}
