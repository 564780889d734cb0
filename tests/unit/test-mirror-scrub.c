/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Scrub finds what a disk has changed by itself, and calls nothing a difference that is none. */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "doubt.h"

#define BLOCK 8                 /* sectors in which differences are told */
#define MAX_FOUND 16

struct findings {
  unsigned int n;
  struct dm_mirror_difference list[MAX_FOUND];
};

static void
on_found (void *context, const struct dm_mirror_difference *difference)
{
  struct findings *f = context;

  g_assert_cmpuint (f->n, <, MAX_FOUND);
  f->list[f->n++] = *difference;
}

static int
scrub_from (struct volume *v, sector_t sector, sector_t *count, struct findings *f)
{
  const struct dm_mirror_scrub how = { .from = -1, .found = on_found, .context = f };

  return dm_mirror_scrub (v->mirror, &how, sector, count);
}

/* Scrub all of the volume.  Returns how many sectors no leg could read. */
static sector_t
scrub (struct volume *v, struct findings *f)
{
  sector_t at, count, unread = 0;
  int r;

  memset (f, 0, sizeof *f);
  for (at = 0; at < v->sectors; at += count) {
    r = scrub_from (v, at, &count, f);
    g_assert_true (r == 0 || r == 1 || r == -EIO);
    g_assert_cmpuint (count, >, 0);
    unread += r == -EIO ? count : 0;
  }
  g_assert_cmpuint (at, ==, v->sectors);
  return unread;
}

static void
assert_found (const struct findings *f, unsigned int i, sector_t sector, sector_t count,
              unsigned long wrong)
{
  g_assert_cmpuint (i, <, f->n);
  g_assert_cmpuint (f->list[i].sector, ==, sector);
  g_assert_cmpuint (f->list[i].count, ==, count);
  g_assert_cmpuint (f->list[i].wrong, ==, wrong);
}

/* Of three legs the two that agree are right.  Blocks that differ in the same way are one difference.
 * Nothing is written.
 */
static void
test_majority (struct volume *v, unsigned int unused)
{
  struct findings f;

  volume_fill (v, 4);
  volume_start_quiet (v);
  g_assert_cmpuint (scrub (v, &f), ==, 0);
  g_assert_cmpuint (f.n, ==, 0);

  leg_set (v, 1, 5, 3, 1);
  leg_set (v, 1, 5, BLOCK, 1);
  leg_set (v, 2, 5, 2 * BLOCK, 1);
  leg_set (v, 0, 5, SECTORS - 1, 1);
  volume_clear_traces (v);
  g_assert_cmpuint (scrub (v, &f), ==, 0);
  g_assert_cmpuint (f.n, ==, 3);
  assert_found (&f, 0, 0, 2 * BLOCK, BIT (1));
  assert_found (&f, 1, 2 * BLOCK, BLOCK, BIT (2));
  assert_found (&f, 2, SECTORS - BLOCK, BLOCK, BIT (0));
  g_assert_cmpuint (f.list[0].legs, ==, ALL_LEGS);
  for (unsigned int leg = 0; leg < LEGS; leg++)
    g_assert_cmpuint (mock_count (v->legs[leg], CHANGES), ==, 0);
}

/* Nobody is right if there is no majority: of two legs, or if all three differ. */
static void
test_no_majority (struct volume *v, unsigned int unused)
{
  struct findings f;

  volume_fill (v, 4);
  volume_start_quiet (v);
  leg_set (v, 0, 5, 0, 1);
  leg_set (v, 1, 6, 0, 1);
  scrub (v, &f);
  g_assert_cmpuint (f.n, ==, 1);
  assert_found (&f, 0, 0, BLOCK, 0);

  g_assert_cmpint (dm_mirror_fail (v->mirror, 0), ==, 0);
  scrub (v, &f);
  g_assert_cmpuint (f.n, ==, 1);
  assert_found (&f, 0, 0, BLOCK, 0);
  g_assert_cmpuint (f.list[0].legs, ==, BIT (1) | BIT (2));
}

static void
assert_has_to_wait (struct volume *v)
{
  struct findings f = { .n = 0 };
  sector_t count;

  g_assert_cmpint (scrub_from (v, 0, &count, &f), ==, -EAGAIN);
  g_assert_cmpuint (f.n, ==, 0);
}

/* Legs that differ since a crash are made equal first, by the copiers, and then there is no difference. */
static void
test_after_crash (struct volume *v, unsigned int unused)
{
  struct findings f;

  volume_fill (v, 4);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 5, 0, CHUNK));
  volume_crash (v, 1);
  volume_start_quiet (v);
  assert_has_to_wait (v);
  volume_stop (v);
  volume_start (v);
  volume_await_in_sync (v);
  scrub (v, &f);
  g_assert_cmpuint (f.n, ==, 0);
}

/* What was never written on any leg is not read; nor does it hide a difference. */
static void
test_thin (struct volume *v, unsigned int unused)
{
  struct findings f;
  sector_t count;

  volume_start_quiet (v);
  volume_clear_traces (v);
  g_assert_cmpint (scrub_from (v, 0, &count, &f), ==, 1);
  g_assert_cmpuint (count, ==, v->sectors);
  g_assert_cmpuint (mock_count (v->legs[0], MOCK_READ), ==, 0);

  leg_set (v, 2, 5, 5 * CHUNK + 1, 1);
  scrub (v, &f);
  g_assert_cmpuint (f.n, ==, 1);
  assert_found (&f, 0, 5 * CHUNK, BLOCK, BIT (2));
}

/* A leg that cannot read a sector is written again there, and only in that block: what leg 0 has
 * elsewhere may be wrong.
 */
static void
test_repaired (struct volume *v, unsigned int unused)
{
  struct findings f;

  volume_fill (v, 4);
  volume_start_quiet (v);
  volume_spoil_sector (v, 1, BLOCK + 3);
  leg_set (v, 0, 5, 0, 1);
  leg_set (v, 0, 5, 4 * BLOCK, 1);
  volume_clear_traces (v);
  g_assert_cmpuint (scrub (v, &f), ==, 0);
  g_assert_cmpuint (f.n, ==, 2);
  assert_found (&f, 0, 0, BLOCK, BIT (0));
  assert_found (&f, 1, 4 * BLOCK, BLOCK, BIT (0));
  g_assert_cmpuint (mock_changed (v->legs[1]), ==, BLOCK * SECTOR);
  log_lines_await_count ("*could not be read have been written again", 1);
  g_assert_cmpuint (volume_in_sync (v), ==, LEGS);
  g_assert_cmpint (leg_byte (v, 1, 4 * BLOCK), ==, 4);
}

/* The others do not agree on what a leg cannot read: nothing is written there. */
static void
test_not_repaired (struct volume *v, unsigned int unused)
{
  struct findings f;

  volume_fill (v, 4);
  volume_start_quiet (v);
  volume_spoil_sector (v, 1, 3);
  leg_set (v, 0, 5, 1, 1);
  volume_clear_traces (v);
  g_assert_cmpuint (scrub (v, &f), ==, 0);
  g_assert_cmpuint (f.n, ==, 1);
  assert_found (&f, 0, 0, BLOCK, 0);
  g_assert_cmpuint (f.list[0].legs, ==, BIT (0) | BIT (2));
  for (unsigned int leg = 0; leg < LEGS; leg++)
    g_assert_cmpuint (mock_count (v->legs[leg], CHANGES), ==, 0);
}

/* No leg can read a sector: all around its block is compared. */
static void
test_unreadable (struct volume *v, unsigned int unused)
{
  struct findings f;

  volume_fill (v, 4);
  volume_start_quiet (v);
  for (unsigned int leg = 0; leg < LEGS; leg++)
    volume_fail (v, leg, MOCK_READ, EIO, 2 * BLOCK + 1, 1);
  leg_set (v, 1, 5, BLOCK, 1);
  leg_set (v, 1, 5, 3 * BLOCK, 1);
  g_assert_cmpuint (scrub (v, &f), ==, BLOCK);
  g_assert_cmpuint (f.n, ==, 2);
  assert_found (&f, 0, BLOCK, BLOCK, BIT (1));
  assert_found (&f, 1, 3 * BLOCK, BLOCK, BIT (1));
  g_assert_cmpuint (volume_in_sync (v), ==, LEGS);
}

/* The same after a crash, when legs may differ in all of that chunk. */
static void
test_unreadable_after_crash (struct volume *v, unsigned int unused)
{
  struct findings f;
  sector_t count;

  volume_fill (v, 4);
  volume_start_quiet (v);
  g_assert_true (volume_write (v, 5, CHUNK, 1));
  volume_crash (v, 1);
  for (unsigned int leg = 0; leg < LEGS; leg++)
    volume_fail (v, leg, MOCK_READ, EIO, CHUNK + 2 * BLOCK, 1);
  volume_start (v);
  AWAIT (scrub_from (v, 0, &count, &f) != -EAGAIN);
  leg_set (v, 1, 5, 2 * CHUNK, 1);
  /* From time to time the copiers try again, and the scrub has to wait. */
  AWAIT (scrub_from (v, CHUNK + BLOCK, &count, &f) == -EIO);
  g_assert_cmpuint (count, ==, CHUNK - BLOCK);
  f.n = 0;
  AWAIT (scrub_from (v, 2 * CHUNK, &count, &f) == 0);
  g_assert_cmpuint (f.n, ==, 1);
}

/* While a leg cannot be reached, or recovers, and if one is alone: nothing is compared. */
static void
test_waits (struct volume *v, unsigned int unused)
{
  struct dm_mirror_leg leg = volume_leg (v, 0);
  char *error = NULL;

  volume_fill (v, 4);
  volume_start (v);
  leg_set_offline (v, 1, true);
  assert_has_to_wait (v);
  leg_set_offline (v, 1, false);

  g_assert_cmpint (dm_mirror_fail (v->mirror, 0), ==, 0);
  g_assert_true (volume_write (v, 5, 0, 1));
  volume_hold (v->legs[0], CHANGES, &v->gate);
  g_assert_cmpint (dm_mirror_add (v->mirror, &leg, &error), ==, 0);
  volume_await_state (v, 0, DM_MIRROR_RECOVERING);
  assert_has_to_wait (v);
  mock_gate_open (&v->gate);
  volume_await_in_sync (v);

  g_assert_cmpint (dm_mirror_fail (v->mirror, 0), ==, 0);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 1), ==, 0);
  assert_has_to_wait (v);
}

struct scrubber {
  struct volume *v;
  bool once;                    /* only one piece, with this result */
  int result;
  struct findings findings;
  bool ended;                   /* atomic */
};

static void *
scrubber_thread (void *arg)
{
  struct scrubber *s = arg;
  sector_t count;

  if (s->once)
    s->result = scrub_from (s->v, 0, &count, &s->findings);
  else
    scrub (s->v, &s->findings);
  __atomic_store_n (&s->ended, true, __ATOMIC_RELEASE);
  return NULL;
}

/* A write that has reached one leg and not yet the next makes no difference: scrub waits for its end. */
static void
test_during_write (struct volume *v, unsigned int unused)
{
  struct client writer = { .v = v, .what = CLIENT_WRITE, .byte = 5, .count = 1 };
  struct scrubber s = { .v = v };
  pthread_t thread;

  volume_fill (v, 4);
  volume_start_quiet (v);
  volume_hold (v->legs[1], MOCK_WRITE, &v->gate);
  client_start (&writer);
  mock_gate_await (&v->gate, 1);
  AWAIT (leg_byte (v, 0, 0) == 5);
  g_assert_cmpint (pthread_create (&thread, NULL, scrubber_thread, &s), ==, 0);
  g_usleep (50000);
  g_assert_false (__atomic_load_n (&s.ended, __ATOMIC_ACQUIRE));
  mock_gate_open (&v->gate);
  pthread_join (thread, NULL);
  g_assert_true (client_finish (&writer));
  g_assert_cmpuint (s.findings.n, ==, 0);
}

/* A leg that is failed while it is read may have anything by then, so that does not count. */
static void
test_leaves (struct volume *v, unsigned int unused)
{
  struct scrubber s = { .v = v };
  pthread_t thread;

  volume_fill (v, 4);
  volume_start_quiet (v);
  leg_set (v, 2, 5, 0, 1);
  volume_hold (v->legs[2], MOCK_READ, &v->gate);
  s.once = true;
  g_assert_cmpint (pthread_create (&thread, NULL, scrubber_thread, &s), ==, 0);
  mock_gate_await (&v->gate, 1);
  volume_fail (v, 2, MOCK_FLUSH, EIO, 0, 0);
  g_assert_true (volume_flush (v));
  g_assert_cmpint (leg_state (v, 2), ==, DM_MIRROR_FAILED);
  mock_gate_open (&v->gate);
  pthread_join (thread, NULL);
  g_assert_cmpint (s.result, ==, -EAGAIN);
  g_assert_cmpuint (s.findings.n, ==, 0);
}

/* After a crash old writes may still land on all legs, which stay in sync: nothing is compared until then. */
static void
test_in_doubt (struct volume *v, unsigned int unused)
{
  doubt_crash (v, ALL_LEGS);
  volume_start (v);
  g_assert_cmpuint (volume_in_sync (v), ==, LEGS);
  assert_has_to_wait (v);
}

/* A leg has lost a write, of which only its next flush tells: it is dropped, and is no difference. */
static void
test_lost_write (struct volume *v, unsigned int unused)
{
  volume_fill (v, 4);
  volume_start_quiet (v);
  leg_set (v, 1, 5, 0, 1);
  volume_fail_once (v, BIT (1), MOCK_FLUSH, EIO);
  assert_has_to_wait (v);
  g_assert_cmpint (leg_state (v, 1), ==, DM_MIRROR_FAILED);
}

/* A connection that was lost for a moment says nothing of the data: nothing is written again. */
static void
test_connection_lost (struct volume *v, unsigned int unused)
{
  struct findings f;

  volume_fill (v, 4);
  volume_start_quiet (v);
  volume_clear_traces (v);
  volume_fail_once (v, BIT (1), MOCK_READ, ENOTCONN);
  assert_has_to_wait (v);
  g_assert_cmpuint (scrub (v, &f), ==, 0);
  g_assert_cmpuint (f.n, ==, 0);
  g_assert_cmpuint (mock_count (v->legs[1], CHANGES), ==, 0);
}

static const struct volume_test tests[] = {
  { "majority", test_majority, 0, &volume_plain },
  { "no-majority", test_no_majority, 0, &volume_plain },
  { "after-crash", test_after_crash, 0, &volume_plain },
  { "thin", test_thin, 0, &volume_thin },
  { "repaired", test_repaired, 0, &volume_plain },
  { "not-repaired", test_not_repaired, 0, &volume_plain },
  { "unreadable", test_unreadable, 0, &volume_plain },
  { "unreadable-after-crash", test_unreadable_after_crash, 0, &volume_plain },
  { "waits", test_waits, 0, &volume_plain },
  { "during-write", test_during_write, 0, &volume_plain },
  { "leaves", test_leaves, 0, &volume_plain },
  { "in-doubt", test_in_doubt, 0, &volume_plain },
  { "lost-write", test_lost_write, 0, &volume_plain },
  { "connection-lost", test_connection_lost, 0, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-scrub/", tests);
  return g_test_run ();
}
