/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The states of the legs at a start, for each kind of evidence. */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "dm-mirror/choice.h"

#define STALE (FACT_GIVEN | FACT_OPEN)
#define BARE (STALE | FACT_IN_SYNC)
#define DISK (BARE | FACT_LABELLED | FACT_OWN_LOG | FACT_OWN_SUMS)
#define UNREAD_DISK (BARE | FACT_LABELLED | FACT_LOG_UNREAD)
#define USED_FILE (BARE | FACT_STAMPED)
#define QUIET_FILE (USED_FILE | FACT_UNCHANGED)
#define EDITED_FILE (USED_FILE | FACT_CHANGED)

#define LEGS 3

enum volume_fact {
  DIRTY = 1,
  DEGRADED = 2,
  LACKS_COPY = 4,
  LAST = 8,
  MAJORITY = 16,
  SUMS_DECIDE = 32
};

/* The answers are given only if the choice asks for them. */
struct leg {
  uint32_t facts;
  int written; /* seconds after its stamp */
  bool is_unverified, is_twin, is_no_source, is_blank, differs_in_few;
  enum sampling samples;          /* with leg 0; by default they are alike */
  enum answer is_equal, is_level; /* by default these must not be asked */
};

/* STATES has a letter for each leg: S in sync, U the same but unverified, D the same but in doubt,
 * R the same but damaged, o out of sync, O the same in all chunks, F failed, X newly foreign,
 * M missing.  REASON is a part of the first reason that any leg has.
 */
static const struct row {
  const char *name;
  unsigned int volume;
  struct leg legs[LEGS];
  const char *states, *reason;
  enum choice_refusal refusal;
} rows[] = {
  { "whole", 0, { { .facts = DISK }, { .facts = DISK } }, .states = "SS" },
  { "stale", 0, { { .facts = STALE }, { .facts = DISK } }, "oS", .reason = "lacks data" },
  { "new", 0, { { .facts = DISK }, { .facts = STALE | FACT_NEW } }, "So", .reason = "is new" },
  { "failed",
    0,
    { { .facts = DISK }, { .facts = STALE | FACT_FAILED } },
    "SF",
    .reason = "by the user" },
  { "stays-foreign",
    0,
    { { .facts = DISK },
      { .facts = STALE | FACT_FAILED | FACT_FOREIGN | FACT_LOG_UNREAD | FACT_WRITTEN_OFF } },
    "SF",
    .reason = "--overwrite" },
  { "only-stale",
    DEGRADED,
    { { .facts = FACT_IN_SYNC }, { .facts = STALE } },
    .refusal = REFUSAL_NO_SOURCE },
  { "missing/refused",
    0,
    { { .facts = DISK }, { .facts = FACT_IN_SYNC } },
    .refusal = REFUSAL_LEG_MISSING },
  { "missing/degraded",
    DEGRADED,
    { { .facts = DISK }, { .facts = FACT_IN_SYNC } },
    "SM",
    .reason = "not given" },
  { "missing/majority",
    MAJORITY,
    { { .facts = BARE }, { .facts = FACT_IN_SYNC | FACT_GIVEN } },
    "SM",
    .reason = "cannot be opened" },
  { "missing/failed",
    0,
    { { .facts = DISK }, { .facts = FACT_GIVEN | FACT_FAILED } },
    "SM",
    .reason = "cannot be opened" },
  { "edited", 0, { { .facts = EDITED_FILE }, { .facts = QUIET_FILE } }, "OS", .reason = "changed" },
  { "hung",
    0,
    { { .facts = DISK | FACT_HUNG }, { .facts = DISK } },
    "OS",
    .reason = "does not answer" },
  { "set-back",
    0,
    { { .facts = BARE | FACT_SET_BACK }, { .facts = DISK } },
    "OS",
    .reason = "set back" },
  { "forked",
    MAJORITY,
    { { .facts = BARE | FACT_FORKED }, { .facts = BARE } },
    "OS",
    .reason = "commits" },
  { "unverified/one",
    0,
    { { QUIET_FILE, .is_unverified = true }, { .facts = QUIET_FILE } },
    "OS",
    .reason = "a copy" },
  { "unverified/by-stamp",
    0,
    { { QUIET_FILE, .is_unverified = true }, { .facts = EDITED_FILE } },
    "UO",
    .reason = "a copy" },
  { "unverified/suspect",
    0,
    { { .facts = EDITED_FILE | FACT_SUSPECT }, { .facts = EDITED_FILE } },
    "UO",
    .reason = "changed" },
  { "unverified/peers",
    0,
    { { .facts = EDITED_FILE }, { .facts = EDITED_FILE } },
    "UU",
    .reason = "changed" },
  { "unverified/peers-differ",
    0,
    { { .facts = EDITED_FILE }, { EDITED_FILE, .samples = SAMPLES_DIFFER } },
    .refusal = REFUSAL_ALL_CHANGED },
  { "unverified/blank",
    0,
    { { .facts = EDITED_FILE }, { EDITED_FILE, .is_blank = true } },
    .refusal = REFUSAL_NO_SOURCE },
  { "unverified/older",
    0,
    { { .facts = EDITED_FILE }, { EDITED_FILE, .written = -5 } },
    .refusal = REFUSAL_NO_SOURCE },
  { "unverified/checksums",
    SUMS_DECIDE,
    { { .facts = EDITED_FILE }, { .facts = STALE } },
    "Uo",
    .reason = "changed" },
  { "unverified/no-source",
    SUMS_DECIDE,
    { { BARE, .is_unverified = true, .is_no_source = true }, { .facts = STALE } },
    .refusal = REFUSAL_NO_SOURCE },
  { "unverified/twin",
    0,
    { { QUIET_FILE, .is_unverified = true, .is_twin = true }, { .facts = STALE | FACT_STAMPED } },
    .refusal = REFUSAL_NO_SOURCE },
  { "samples/differ",
    0,
    { { .facts = DISK }, { DISK, .samples = SAMPLES_DIFFER } },
    .refusal = REFUSAL_DIFFERENT },
  { "samples/needless",
    0,
    { { .facts = QUIET_FILE }, { QUIET_FILE, .samples = SAMPLES_DIFFER } },
    .states = "SS" },
  { "samples/leg-wrong",
    0,
    { { .facts = DISK }, { DISK, .samples = SAMPLES_LEG_WRONG } },
    "SO",
    .reason = "checksum" },
  { "samples/damaged",
    SUMS_DECIDE,
    { { .facts = DISK }, { DISK, .samples = SAMPLES_LEG_WRONG, .differs_in_few = true } },
    .states = "SR" },
  { "samples/damaged-widely",
    SUMS_DECIDE,
    { { .facts = DISK }, { DISK, .samples = SAMPLES_LEG_WRONG } },
    "SO",
    .reason = "checksum" },
  { "samples/damaged-or-old",
    SUMS_DECIDE,
    { { .facts = DISK }, { BARE, .samples = SAMPLES_LEG_WRONG, .differs_in_few = true } },
    "SO",
    .reason = "checksum" },
  { "samples/damaged-beyond-checksums",
    0,
    { { .facts = DISK }, { DISK, .samples = SAMPLES_LEG_WRONG, .differs_in_few = true } },
    "SO",
    .reason = "checksum" },
  { "samples/source-wrong",
    0,
    { { .facts = DISK },
      { DISK, .samples = SAMPLES_SOURCE_WRONG },
      { DISK, .samples = SAMPLES_DIFFER } },
    "OSS",
    .reason = "checksum" },
  { "samples/unreadable",
    0,
    { { .facts = DISK }, { DISK, .samples = SAMPLES_LEG_UNREADABLE } },
    .refusal = REFUSAL_NOT_COMPARED },
  { "samples/degraded",
    DEGRADED,
    { { .facts = DISK }, { DISK, .samples = SAMPLES_SOURCE_UNREADABLE } },
    "oS",
    .reason = "cannot be read" },
  { "crash/alike",
    DIRTY,
    { { USED_FILE, .written = 5 }, { USED_FILE, .written = 9 } },
    .states = "SS" },
  { "crash/behind",
    DIRTY,
    { { USED_FILE, .written = 5 }, { USED_FILE, .written = 90 } },
    "oS",
    .reason = "old copy" },
  { "crash/unwritten",
    DIRTY,
    { { USED_FILE, .is_level = ANSWER_YES }, { .facts = BARE } },
    .states = "SS" },
  { "crash/unwritten-differs",
    DIRTY,
    { { USED_FILE, .is_level = ANSWER_NO }, { .facts = BARE } },
    "oS",
    .reason = "old copy" },
  { "crash/unwritten-not-compared",
    DIRTY | DEGRADED,
    { { USED_FILE, .is_level = ANSWER_UNKNOWN }, { .facts = BARE } },
    .refusal = REFUSAL_NOT_COMPARED },
  { "crash/unwritten-beside-written",
    DIRTY,
    { { .facts = USED_FILE }, { .facts = BARE }, { USED_FILE, .written = 5 } },
    "oSS",
    .reason = "old copy" },
  { "crash/unwritten-copy-missing",
    DIRTY | LACKS_COPY | DEGRADED,
    { { .facts = USED_FILE }, { .facts = BARE } },
    "OS",
    .reason = "without the copies" },
  { "crash/lost-cache",
    DIRTY | MAJORITY,
    { { .facts = BARE | FACT_LOST_CACHE }, { .facts = BARE | FACT_KEPT_CACHE } },
    "oS",
    .reason = "lost its cache" },
  { "crash/all-caches-lost",
    DIRTY | MAJORITY,
    { { .facts = BARE | FACT_LOST_CACHE }, { .facts = BARE | FACT_LOST_CACHE } },
    .states = "SS" },
  { "crash/late",
    DIRTY,
    { { .facts = BARE | FACT_LATE }, { .facts = BARE } },
    "oS",
    .reason = "still reach" },
  { "crash/all-late",
    DIRTY,
    { { .facts = BARE | FACT_LATE }, { .facts = BARE | FACT_LATE } },
    .states = "DD" },
  { "copy-missing/refused",
    LACKS_COPY,
    { { .facts = DISK }, { .facts = DISK } },
    .refusal = REFUSAL_COPY_MISSING },
  { "copy-missing/unchanged",
    LACKS_COPY,
    { { .facts = QUIET_FILE }, { .facts = QUIET_FILE } },
    .states = "SS" },
  { "copy-missing/own-logs",
    LACKS_COPY | DEGRADED,
    { { .facts = DISK }, { .facts = DISK } },
    .states = "SS" },
  { "copy-missing/bare",
    LACKS_COPY | DEGRADED,
    { { .facts = BARE }, { .facts = BARE } },
    "SO",
    .reason = "without the copies" },
  { "copy-missing/pulled",
    LACKS_COPY | DEGRADED,
    { { .facts = BARE | FACT_PULLED }, { .facts = BARE } },
    "OS",
    .reason = "without the copies" },
  { "copy-missing/written",
    LACKS_COPY | DEGRADED,
    { { .facts = QUIET_FILE }, { EDITED_FILE, .written = 5 } },
    "SX",
    .reason = "--overwrite" },
  { "copy-missing/blank",
    LACKS_COPY | DEGRADED,
    { { .facts = QUIET_FILE }, { EDITED_FILE, .written = 5, .is_blank = true } },
    "SO",
    .reason = "without the copies" },
  { "age/differs",
    LACKS_COPY | DEGRADED,
    { { UNREAD_DISK, .is_unverified = true, .is_equal = ANSWER_NO }, { .facts = DISK } },
    "XS",
    .reason = "newer data" },
  { "age/equal",
    LACKS_COPY | DEGRADED,
    { { UNREAD_DISK, .is_unverified = true, .is_equal = ANSWER_YES }, { .facts = DISK } },
    "OS",
    .reason = "without the copies" },
  { "age/not-compared",
    LACKS_COPY | DEGRADED,
    { { UNREAD_DISK, .is_unverified = true, .is_equal = ANSWER_UNKNOWN }, { .facts = DISK } },
    "XS",
    .reason = "newer data" },
  { "age/state-file",
    LACKS_COPY | DEGRADED | LAST,
    { { UNREAD_DISK, .is_unverified = true, .is_equal = ANSWER_UNKNOWN }, { .facts = DISK } },
    "XS",
    .reason = "newer data" },
  { "age/state-file-differs",
    LACKS_COPY | DEGRADED | LAST,
    { { UNREAD_DISK, .is_unverified = true, .is_equal = ANSWER_NO }, { .facts = DISK } },
    "XS",
    .reason = "newer data" },
  { "age/log-destroyed",
    LACKS_COPY | DEGRADED,
    { { BARE | FACT_LABELLED, .is_unverified = true, .is_equal = ANSWER_NO }, { .facts = DISK } },
    "XS",
    .reason = "newer data" },
  { "age/known-as-stale",
    0,
    { { STALE | FACT_LOG_UNREAD, .is_unverified = true }, { .facts = DISK } },
    "OS",
    .reason = "a copy" },
  { "age/written-off",
    0,
    { { STALE | FACT_LOG_UNREAD | FACT_WRITTEN_OFF, .is_unverified = true, .is_equal = ANSWER_NO },
      { .facts = DISK } },
    "XS",
    .reason = "newer data" },
  { "age/its-source-is-missing",
    LACKS_COPY | DEGRADED,
    { { STALE | FACT_LOG_UNREAD, .is_unverified = true, .is_equal = ANSWER_NO },
      { .facts = DISK },
      { .facts = FACT_GIVEN | FACT_IN_SYNC | FACT_LABELLED } },
    "XSM",
    .reason = "newer data" },
  { "age/unchanged",
    LACKS_COPY,
    { { QUIET_FILE | FACT_LOG_UNREAD, .is_unverified = true }, { .facts = QUIET_FILE } },
    .states = "SS" },
  { "age/majority",
    MAJORITY,
    { { .facts = STALE | FACT_LOG_UNREAD | FACT_WRITTEN_OFF }, { .facts = BARE } },
    "oS",
    .reason = "lacks data" },
};

static void
describe (const struct row *row, struct evidence *e)
{
  e->quorum = 1;
  e->is_dirty = row->volume & DIRTY;
  e->ended_in_order = !e->is_dirty;
  e->degraded = row->volume & DEGRADED;
  e->lacks_copy = row->volume & LACKS_COPY;
  e->log_is_last = row->volume & LAST;
  e->has_majority = e->is_vouched = row->volume & MAJORITY;
  for (unsigned int i = 0; i < LEGS && row->legs[i].facts != 0; i++) {
    const struct leg *l = &row->legs[i];
    const bool is_file = l->facts & FACT_STAMPED;

    e->all |= 1UL << i;
    e->legs[i] = (struct leg_evidence){
      .facts = l->facts,
      .rank = i,
      .samples_few = l->differs_in_few,
      .then = { .valid = is_file, .mtime = 100 * NSEC_PER_SEC },
      .now = { .valid = is_file, .mtime = (100 + l->written) * NSEC_PER_SEC },
    };
    if (l->is_unverified)
      e->legs[i].verdict =
        (struct dm_mirror_verdict){ DM_MIRROR_UNVERIFIED, "it is a copy", .is_same = true,
                                    .is_twin = l->is_twin, .is_no_source = l->is_no_source };
  }
}

static void
answer (const struct row *row, const struct question *q, struct evidence *e)
{
  const struct leg *l = &row->legs[q->leg];

  switch (q->kind) {
  case ASK_NOTHING:
    break;
  case ASK_RECENT:
    e->is_recent_asked = true;
    break;
  case ASK_BLANK:
    e->legs[q->leg].is_blank = l->is_blank ? ANSWER_YES : ANSWER_NO;
    break;
  case ASK_SUMS:
    e->sums_decide = row->volume & SUMS_DECIDE ? ANSWER_YES : ANSWER_NO;
    break;
  case ASK_SAMPLES:
    e->legs[q->leg].samples[q->source] =
      q->source == 0 && l->samples != SAMPLES_NOT_ASKED ? l->samples : SAMPLES_ALIKE;
    break;
  case ASK_EQUAL:
    g_assert_cmpint (l->is_equal, !=, ANSWER_NOT_ASKED);
    e->legs[q->leg].is_equal = l->is_equal;
    break;
  case ASK_LEVEL:
    g_assert_cmpint (l->is_level, !=, ANSWER_NOT_ASKED);
    e->legs[q->leg].is_level = l->is_level;
    break;
  }
}

static int
letter_of (const struct choice *c, unsigned int i)
{
  switch (c->legs[i].state) {
  case DM_MIRROR_IN_SYNC:
    if (c->damaged & 1UL << i)
      return 'R';
    return c->unverified & 1UL << i ? 'U' : c->in_doubt & 1UL << i ? 'D' : 'S';
  case DM_MIRROR_OUT_OF_SYNC:
    return (c->lost | c->distrusted) & 1UL << i ? 'O' : 'o';
  case DM_MIRROR_FAILED:
    return c->foreign & 1UL << i ? 'X' : 'F';
  case DM_MIRROR_MISSING:
    return 'M';
  default:
    return '?';
  }
}

static void
test_row (const void *data)
{
  const struct row *row = data;
  g_autofree struct evidence *e = g_new0 (struct evidence, 1);
  char states[LEGS + 1] = "";
  const char *reason = NULL;
  struct choice c;

  describe (row, e);
  for (unsigned int round = 0; round == 0 || c.question.kind != ASK_NOTHING; round++) {
    g_assert_cmpuint (round, <, 10);
    choice_make (e, &c);
    answer (row, &c.question, e);
  }
  g_assert_cmpint (c.refusal, ==, row->refusal);
  if (c.refusal != REFUSAL_NONE)
    return;
  for (unsigned int i = 0; i < LEGS && e->all & 1UL << i; i++) {
    states[i] = (char)letter_of (&c, i);
    reason = reason != NULL ? reason : c.legs[i].reason;
  }
  g_assert_cmpstr (states, ==, row->states);
  if (reason == NULL || row->reason == NULL || strstr (reason, row->reason) == NULL)
    g_assert_cmpstr (reason, ==, row->reason);
}

int
main (int argc, char **argv)
{
  g_test_init (&argc, &argv, NULL);
  for (size_t i = 0; i < G_N_ELEMENTS (rows); i++) {
    g_autofree char *path = g_strconcat ("/choice/", rows[i].name, NULL);

    g_test_add_data_func (path, &rows[i], test_row);
  }
  return g_test_run ();
}
