/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "backup/periods.h"
#include "base/clock.h"

#define NSEC_PER_MSEC (NSEC_PER_SEC / 1000)
/* A clock that is off by more has been set. */
#define JUMP_NSEC (60 * NSEC_PER_SEC)

#define TAGS_MARK " t"
#define TAG_DIGITS 5

/* In milliseconds since 1970; the newest period comes first. */
#define PERIODS 8
struct periods {
  struct period {
    uint64_t first, last;
  } each[PERIODS];
  uint32_t tags[PERIODS]; /* the nanoseconds beyond the millisecond in each instant; or 0 for any */
  struct period gap;      /* spans all times for which this log may lack a period; or 0 and 0 */
};

static struct period
parse_period (char **rest)
{
  const uint64_t first = g_ascii_strtoull (*rest, rest, 16);

  return (struct period){ first, g_ascii_strtoull (*rest, rest, 16) };
}

static void
parse_tags (const char *text, uint32_t tags[PERIODS])
{
  for (size_t i = 0; i < (size_t)PERIODS * TAG_DIGITS && g_ascii_isxdigit (text[i]); i++)
    tags[i / TAG_DIGITS] = 16 * tags[i / TAG_DIGITS] + (uint32_t)g_ascii_xdigit_value (text[i]);
}

static struct periods
parse (const char *history)
{
  struct periods p = { .tags = { 0 } };
  char *rest = (char *)(history ?: "");

  for (size_t i = 0; i < PERIODS; i++)
    p.each[i] = parse_period (&rest);
  p.gap = parse_period (&rest);
  if (g_str_has_prefix (rest, TAGS_MARK))
    parse_tags (rest + strlen (TAGS_MARK), p.tags);
  return p;
}

static void
append_period (GString *text, struct period period)
{
  g_string_append_printf (text, "%011" PRIx64 " %011" PRIx64 " ", period.first, period.last);
}

static void
store (struct record *record, const struct periods *p)
{
  g_autoptr (GString) text = g_string_new (NULL);

  for (size_t i = 0; i < PERIODS; i++)
    append_period (text, p->each[i]);
  if (p->gap.last != 0)
    append_period (text, p->gap);
  g_string_append (g_string_truncate (text, text->len - 1), TAGS_MARK);
  for (size_t i = 0; i < PERIODS; i++)
    g_string_append_printf (text, "%0*" PRIx32, TAG_DIGITS, p->tags[i]);
  record_set (record, RECORD_BACKUP_HISTORY, text->str);
}

static bool
has (struct period period, uint64_t instant)
{
  return period.first <= instant / NSEC_PER_MSEC && instant / NSEC_PER_MSEC <= period.last;
}

/* A period must not span times that this server has not lived through. */
static bool
continues_period (const struct backup_clock *clock, uint64_t date, uint64_t uptime)
{
  const uint64_t expected = clock->date + (uptime - clock->uptime);

  return clock->date != 0 && MAX (date, expected) - MIN (date, expected) <= JUMP_NSEC;
}

static uint32_t
tag_of (uint64_t instant)
{
  return instant % NSEC_PER_MSEC;
}

uint64_t
backup_periods_instant (uint64_t now, uint64_t first)
{
  return now - tag_of (now) + tag_of (first);
}

void
backup_periods_add (struct record *record, struct backup_clock *clock, uint64_t instant)
{
  const struct period now = { instant / NSEC_PER_MSEC, instant / NSEC_PER_MSEC };
  const uint64_t date = clock_date (), uptime = clock_read (CLOCK_BOOTTIME);
  struct periods p = parse (record_get (record, RECORD_BACKUP_HISTORY));

  if (!continues_period (clock, date, uptime)) {
    memmove (p.each + 1, p.each, sizeof p.each - sizeof *p.each);
    memmove (p.tags + 1, p.tags, sizeof p.tags - sizeof *p.tags);
    p.each[0] = now;
    p.tags[0] = tag_of (instant);
  }
  p.each[0] = (struct period){ MIN (p.each[0].first, now.first), MAX (p.each[0].last, now.last) };
  store (record, &p);
  *clock = (struct backup_clock){ date, uptime };
}

void
backup_periods_add_gap (struct record *record, uint64_t now)
{
  struct periods p = parse (record_get (record, RECORD_BACKUP_HISTORY));

  if (p.gap.last == 0)
    p.gap.first = p.each[0].last + 1;
  p.gap.last = MAX (p.gap.last, now / NSEC_PER_MSEC);
  store (record, &p);
}

bool
backup_periods_have (const char *history, uint64_t instant, uint64_t recorded)
{
  const struct periods p = parse (history);

  for (size_t i = 0; i < PERIODS; i++)
    if (has (p.each[i], instant) && (p.tags[i] == 0 || p.tags[i] == tag_of (instant)))
      return true;
  return instant < recorded && instant / NSEC_PER_MSEC < p.each[PERIODS - 1].first &&
         !has (p.gap, instant);
}
