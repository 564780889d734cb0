/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Parses booleans, sizes, rates and durations: see value.h. */

#include <config.h>

#include <stdckdint.h>
#include <string.h>
#include <sys/stat.h>

#include <glib.h>

#include "dm-io.h"
#include "base/value.h"

#define DIGITS "0123456789"
#define SPACES " \t\n\v\f\r"
#define SECOND ((uint64_t)G_USEC_PER_SEC)

static const char too_large[] = "it is too large";

/* True if the first LENGTH bytes of TEXT are one of WORDS, which have '|' between them. */
static bool
is_one_of (const char *text, size_t length, const char *words)
{
  for (;;) {
    size_t n = strcspn (words, "|");

    if (n == length && g_ascii_strncasecmp (text, words, n) == 0)
      return true;
    if (words[n] == '\0')
      return false;
    words += n + 1;
  }
}

bool
value_is (const char *text, const char *keyword)
{
  return g_ascii_strcasecmp (text, keyword) == 0;
}

const char *
value_parse_bool (const char *text, bool *yes)
{
  *yes = is_one_of (text, strlen (text), "yes|on|true|y|t|1");
  if (*yes || is_one_of (text, strlen (text), "no|off|false|n|f|0"))
    return NULL;
  return "it can be yes or no, on or off, true or false, 1 or 0";
}

bool
value_is_setting (const char *text)
{
  static const char settings[] = "none|null|nil|auto|default|enable|enabled|disable|disabled|"
                                 "internal|external|clustered|" /* mdadm --bitmap */
                                 "core|disk|mirrored|"          /* lvcreate --mirrorlog */
                                 "stderr|stdout|syslog";        /* nbdkit --log */
  struct stat st;
  bool yes;

  return (value_parse_bool (text, &yes) == NULL || is_one_of (text, strlen (text), settings)) &&
         (lstat (text, &st) == -1 || S_ISDIR (st.st_mode));
}

/* A number, and the word that follows it. */
struct quantity {
  uint64_t whole;
  double fraction;
  const char *unit; /* not terminated */
  size_t unit_length;
};

/* *TEXT is at a decimal point, or at the comma that dmioctl prints for one in many locales. */
static const char *
take_fraction (const char **text, struct quantity *q)
{
  const char *digits = *text + 1;
  size_t n = strspn (digits, DIGITS);

  if (**text == ',' && n == 3 && q->whole != 0)
    return "the comma may separate thousands or begin a fraction";
  *text = digits + n;
  while (n-- > 0)
    q->fraction = (q->fraction + g_ascii_digit_value (digits[n])) / 10;
  return NULL;
}

static bool
begins_fraction (const char *text)
{
  return (text[0] == '.' || text[0] == ',') && g_ascii_isdigit (text[1]);
}

/* Takes a quantity from *TEXT, with the spaces around it. */
static const char *
take_quantity (const char **text, struct quantity *q)
{
  const char *p = *text + strspn (*text, SPACES), *why;
  bool minus = *p == '-';

  *q = (struct quantity){ 0 };
  if (minus || *p == '+')
    p++;
  if (!g_ascii_isdigit (*p) && !begins_fraction (p))
    return "a number is missing";
  for (; g_ascii_isdigit (*p); p++)
    if (ckd_mul (&q->whole, q->whole, 10) ||
        ckd_add (&q->whole, q->whole, g_ascii_digit_value (*p)))
      return too_large;
  if (begins_fraction (p) && (why = take_fraction (&p, q)) != NULL)
    return why;
  if (minus && (q->whole != 0 || q->fraction != 0))
    return "it is negative";
  q->unit = p + strspn (p, SPACES);
  while (g_ascii_isalpha (q->unit[q->unit_length]))
    q->unit_length++;
  p = q->unit + q->unit_length;
  *text = p + strspn (p, SPACES);
  return NULL;
}

/* Adds Q times UNIT to *SUM. */
static const char *
add_quantity (const struct quantity *q, uint64_t unit, uint64_t *sum)
{
  uint64_t n, part = (uint64_t)(q->fraction * (double)unit * 2 + 1) / 2;

  if (ckd_mul (&n, q->whole, unit) || ckd_add (&n, n, part) || n > INT64_MAX - *sum)
    return too_large;
  if (n == 0 && q->fraction != 0)
    return "it is too small";
  *sum += n;
  return NULL;
}

static const char *
find_size_unit (const struct quantity *q, uint64_t *unit)
{
  static const char prefixes[] = "kmgtpe";
  static const char unknown[] = "the unit is not known";
  const char *prefix, *rest;
  size_t length;
  bool decimal;

  *unit = 1;
  if (is_one_of (q->unit, q->unit_length, "|b|byte|bytes"))
    return q->fraction == 0 ? NULL : "it is not a whole number of bytes";
  if (is_one_of (q->unit, q->unit_length, "s")) {
    *unit = DM_IO_SECTOR_SIZE;
    return q->fraction == 0 ? NULL : "it is not a whole number of sectors";
  }
  prefix = strchr (prefixes, g_ascii_tolower (q->unit[0]));
  if (prefix == NULL)
    return unknown;
  rest = q->unit + 1;
  length = q->unit_length - 1;
  /* "mb" comes from someone who uses no capitals; "Mb" from someone who may mean them. */
  if (is_one_of (rest, length, "bit|bits|ibit|bps") ||
      (g_ascii_isupper (q->unit[0]) && length == 1 && rest[0] == 'b'))
    return "the unit may mean bits, and bytes are written B";
  decimal = is_one_of (rest, length, "b");
  if (!decimal && !is_one_of (rest, length, "|i|ib"))
    return unknown;
  for (const char *p = prefixes; p <= prefix; p++)
    *unit *= decimal ? 1000 : 1024;
  return NULL;
}

/* ENDINGS, as for is_one_of, are what can follow the size. */
static const char *
parse_bytes (const char *text, const char *endings, uint64_t *bytes)
{
  struct quantity q;
  uint64_t unit;
  const char *why = take_quantity (&text, &q);

  *bytes = 0;
  if (why == NULL)
    why = find_size_unit (&q, &unit);
  if (why == NULL && !is_one_of (text, strlen (text), endings))
    why = "it is not one number with a unit";
  return why != NULL ? why : add_quantity (&q, unit, bytes);
}

const char *
value_parse_size (const char *text, uint64_t *bytes)
{
  return parse_bytes (text, "", bytes);
}

const char *
value_parse_rate (const char *text, uint64_t *bytes)
{
  *bytes = 0;
  if (is_one_of (text, strlen (text), "none|unlimited|no limit|not limited"))
    return NULL;
  if (is_one_of (text, strlen (text), "off|no|false"))
    return "it may mean no limit or no copying";
  return parse_bytes (text, "|/s|/sec|/second", bytes);
}

/* In microseconds; 0 if Q has no unit of time. */
static uint64_t
find_time_unit (const struct quantity *q)
{
  static const struct {
    const char *names;
    uint64_t usec;
  } units[] = {
    { "us|usec", 1 },
    { "ms|msec|millisecond|milliseconds", SECOND / 1000 },
    { "s|sec|secs|second|seconds", SECOND },
    { "m|min|mins|minute|minutes", 60 * SECOND },
    { "h|hr|hrs|hour|hours", 3600 * SECOND },
    { "d|day|days", 86400 * SECOND },
  };

  for (size_t i = 0; i < G_N_ELEMENTS (units); i++)
    if (is_one_of (q->unit, q->unit_length, units[i].names))
      return units[i].usec;
  return 0;
}

const char *
value_parse_duration (const char *text, uint64_t *usec)
{
  uint64_t unit, previous = UINT64_MAX;
  struct quantity q;
  const char *why;

  *usec = 0;
  do {
    why = take_quantity (&text, &q);
    if (why != NULL)
      return why;
    if (q.unit_length == 0 && (previous != UINT64_MAX || *text != '\0'))
      return "a unit is missing";
    unit = q.unit_length == 0 ? SECOND : find_time_unit (&q);
    if (unit == 0)
      return "the unit is not known";
    if (unit >= previous)
      return "larger units have to come first, each once";
    previous = unit;
    why = add_quantity (&q, unit, usec);
  } while (why == NULL && *text != '\0');
  return why;
}
