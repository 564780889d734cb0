/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Terms: see term.h. */

#include <config.h>

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <glib.h>

#include "block-device/batch.h"
#include "block-device/term.h"

#define OWNER_CHARACTERS G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "-."
#define DESCRIPTION "dmio-leg term "
#define IN_USE " in use"
#define MARK " mark="
#define CACHE " cache="
#define SIZE " size="
#define FREE " free="
#define WANTED " wanted="
#define RUN " run="
#define FLUSHED " flushed="
#define BATCH " batch="
#define BYTES " bytes="

void
term_init (struct term *term, uint64_t highest, uint64_t id, const char *host)
{
  *term = (struct term) { .number = highest + 1 };
  g_snprintf (term->owner, sizeof term->owner, "%016" PRIx64 "-%s", id, host);
  g_strcanon (term->owner, OWNER_CHARACTERS, '-');
}

uint64_t
term_make_id (uint64_t random)
{
  return random << 16 | (uint16_t) (random ^ random >> 16 ^ random >> 32 ^ 0xd1d1);
}

bool
term_keeps_run (const struct term *term)
{
  const uint64_t id = g_ascii_strtoull (term->owner, NULL, 16);

  return id == term_make_id (id >> 16);
}

const char *
term_host (const struct term *term)
{
  const char *dash = strchr (term->owner, '-');

  return dash != NULL ? dash + 1 : term->owner;
}

bool
term_is_of_host (const struct term *term, const char *host)
{
  struct term own;

  term_init (&own, 0, 0, host);
  return strcmp (term_host (term), term_host (&own)) == 0;
}

bool
term_is_maintenance (const struct term *term)
{
  return g_str_has_suffix (term->owner, TERM_MAINTENANCE);
}

char *
term_format (const struct term *term)
{
  return g_strdup_printf ("%" PRIu64 ".%s.%" PRIu64, term->number, term->owner, term->count);
}

/* There is room above the largest number, so that a term after it does not wrap.  Not by
 * GLib: its parser takes a good number for a bad one if two threads are the first to use it.
 */
static bool
parse_number (const char *text, uint64_t *number)
{
  *number = strtoull (text, NULL, 10);
  return text[0] != '\0' && text[strspn (text, G_CSET_DIGITS)] == '\0' && *number <= TERM_MAX;
}

bool
term_parse (const char *text, struct term *term)
{
  g_autofree char *number = g_strdup (text);
  char *owner = strchr (number, '.'), *count = strrchr (number, '.');

  if (owner == count)
    return false;
  *owner++ = *count++ = '\0';
  *term = (struct term) { 0 };
  return parse_number (number, &term->number) && parse_number (count, &term->count) &&
    owner[strspn (owner, OWNER_CHARACTERS)] == '\0' &&
    g_strlcpy (term->owner, owner, sizeof term->owner) < sizeof term->owner;
}

bool
term_supersedes (const struct term *other, const struct term *own)
{
  return other->number > own->number || (other->number == own->number && strcmp (other->owner, own->owner) != 0);
}

struct term
term_of_claim (const struct term_claim *claim)
{
  const uint64_t raised = __atomic_load_n (&claim->raised, __ATOMIC_ACQUIRE);
  struct term term = claim->term;

  term.number = MAX (term.number, raised);
  return term;
}

bool
term_outbids (const struct term *other, const struct term_claim *claim)
{
  const struct term own = term_of_claim (claim);

  return term_supersedes (other, &own);
}

enum term_verdict
term_judge (const struct term *term, const struct term *highest)
{
  if (term_supersedes (highest, term))
    return TERM_REFUSE;
  if (term->number > highest->number || term->count > highest->count)
    return TERM_RAISE;
  return term->count == highest->count ? TERM_SERVE : TERM_REFUSE;
}

char *
term_describe (const struct term_report *report)
{
  g_autofree char *term = term_format (&report->term);
  g_autofree char *label = replica_format (&(struct replica_wish) { .replica = report->replica });
  g_autofree char *state = g_strdup_printf (MARK "%" PRIu64 CACHE "%" PRIu32, report->mark, report->cache);
  g_autofree char *space = g_strdup_printf (SIZE "%" PRIu64 FREE "%" PRIu64 WANTED "%" PRIu64, report->space.size,
                                            report->space.free, report->space.wanted);
  g_autofree char *flushed = g_strdup_printf (RUN "%" PRIu64 FLUSHED "%" PRIu64, report->flushed.run,
                                              report->flushed.position);
  g_autofree char *batch = g_strdup_printf (BATCH "%u" BYTES "%" PRIu64, report->batch_writes, report->size);
  const bool has_label = report->replica.id != 0;

  return g_strconcat (DESCRIPTION, term, has_label ? " " : "", has_label ? label : "",
                      report->mark != 0 ? state : "", report->space.size != 0 ? space : "",
                      report->mark != 0 && report->flushed.position != 0 ? flushed : "",
                      report->batch_writes != 0 ? batch : "", report->in_use ? IN_USE : "", NULL);
}

static uint64_t
number_after (const char *text, const char *key)
{
  const char *found = strstr (text, key);

  return found != NULL ? MIN (strtoull (found + strlen (key), NULL, 10), TERM_MAX) : 0;
}

bool
term_parse_description (const char *text, struct term_report *report)
{
  struct replica_wish label = { .replica.id = 0 };
  g_auto (GStrv) words = NULL;

  if (!g_str_has_prefix (text, DESCRIPTION))
    return false;
  text += strlen (DESCRIPTION);
  words = g_strsplit (text, " ", 3);
  if (words[0] != NULL && words[1] != NULL)
    replica_parse (words[1], &label);
  report->replica = label.replica;
  report->mark = number_after (text, MARK);
  report->cache = number_after (text, CACHE);
  report->space = (struct bdev_space) { number_after (text, SIZE), number_after (text, FREE), number_after (text, WANTED), 0 };
  report->flushed = (struct journal_position) { number_after (text, RUN), number_after (text, FLUSHED) };
  report->batch_writes = MIN (number_after (text, BATCH), BATCH_MOST_WRITES);
  report->size = number_after (text, BYTES);
  report->in_use = g_str_has_suffix (text, IN_USE);
  return words[0] != NULL && term_parse (words[0], &report->term);
}
