/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* S5: a leg on which only chunks in doubt are out of sync.  For all other chunks it is used like a
 * leg in sync.
 */

#include <config.h>

#include "doubt.h"
#include "log-changes.h"

/* The doubt on the leg ends, and legs 0 and 1 become alike. */
static void
end_doubt (struct volume *v, unsigned int leg)
{
  leg_set_late_until (v, leg, clock_now ());
  volume_await_in_sync (v);
  volume_assert_alike (v, BIT (0) | BIT (1));
}

/* Leg LEG of two is such a leg. */
static void
start_partial (struct volume *v, unsigned int leg, unsigned int quorum)
{
  doubt_start_partial (v, leg, 2, quorum);
}

/* A request needs the chunk in doubt on LEG for the quorum, so it waits until that has been copied
 * to LEG.
 */
static void
await_part (struct volume *v, unsigned int leg, int what, sector_t sector)
{
  struct client waiting = {
    .v = v, .what = what, .byte = 4, .sector = sector, .count = 1,
  };

  client_start (&waiting);
  g_assert_false (client_ends_soon (&waiting));
  leg_set_late_until (v, leg, clock_now ());
  g_assert_true (client_finish (&waiting));
  end_doubt (v, leg);
}

/*----------------------------------------------------------------------
 * The quorum
 */

/* The leg counts for the quorum of a write, except in the chunk in doubt. */
static void
test_partial_quorum (struct volume *v, unsigned int leg)
{
  start_partial (v, leg, 2);
  g_assert_true (volume_write (v, 4, ELSEWHERE, 1));
  g_assert_true (volume_write_fua (v, 5, ELSEWHERE + 1, 1));
  await_part (v, leg, CLIENT_WRITE, AT + 2);
  g_assert_cmpint (volume_read (v, AT + 2), ==, 4);
}

/* It does not count for that of a flush: acknowledged writes may be in the chunk in doubt. */
static void
test_partial_flush (struct volume *v, unsigned int leg)
{
  start_partial (v, leg, 2);
  g_assert_true (volume_write (v, 4, ELSEWHERE, 1));
  await_part (v, leg, CLIENT_FLUSH, 0);
}

/* Another leg is lost, and those that are left are too few: requests fail, and do not wait for the
 * end of the doubt.
 */
static void
test_partial_few (struct volume *v, unsigned int flush)
{
  uint64_t begin;

  doubt_start_partial (v, 1, LEGS, 3);
  g_assert_true (volume_write (v, 4, ELSEWHERE, 1));
  volume_kill (v, 2, MOCK_WRITE, EIO);
  g_assert_false (volume_write (v, 5, ELSEWHERE, 1));
  begin = clock_now ();
  if (flush)
    g_assert_false (volume_flush (v));
  else
    g_assert_false (volume_write (v, 5, AT, 1));
  g_assert_cmpuint (clock_now () - begin, <, 5 * LATE_NSEC); /* the doubt takes 10 */
}

/* After a crash all is in doubt that was out of sync on a leg, since a copier may have been
 * writing it.  If that is more than the dirty chunks, the leg is not used like one in sync.
 */
static void
test_partial_lacks_all (struct volume *v, unsigned int unused)
{
  volume_again (v, 2, SECTORS, CHUNK, BIT (0), &volume_plain);
  volume_start_quiet (v);
  commit_recover (v->log, 1, NULL);
  g_assert_true (volume_write (v, 2, AT, 1));
  volume_crash (v, 1);
  v->legs[1]->late = LATE_NSEC;
  v->options.quorum = 2;
  volume_start (v);
  volume_await_state (v, 1, DM_MIRROR_RECOVERING);
  g_usleep (G_USEC_PER_SEC);
  g_assert_cmpuint (leg_out_of_sync (v, 1), ==, SECTORS * SECTOR);
  g_assert_false (volume_flush (v));
  volume_await_in_sync (v);
  g_assert_cmpuint (log_lines_count ("*is used again, but for*"), ==, 0);
}

/* What was in doubt is copied slowly: a flush waits for that, too. */
static void
test_partial_slow (struct volume *v, unsigned int unused)
{
  volume_again (v, 2, SECTORS, CHUNK, BIT (2) - 1, &volume_plain);
  v->options.quorum = 2;
  v->options.resync_rate = CHUNK * SECTOR / 13;
  doubt_lose_change (v, 1, 10 * LATE_NSEC, false);
  doubt_await_partial (v, 1);
  await_part (v, 1, CLIENT_FLUSH, 0);
}

/* What is out of sync on the leg cannot be read from any other, so nobody waits for it. */
static void
test_partial_stuck (struct volume *v, unsigned int unused)
{
  uint64_t begun;

  doubt_crash (v, BIT (2));
  v->options.quorum = 2;
  volume_fail (v, 0, MOCK_READ, EPERM, AT + 1, 1);
  volume_fail (v, 1, MOCK_READ, EPERM, AT + 1, 1);
  volume_start (v);
  doubt_await_partial (v, 1);
  log_lines_await ("*out of sync on it cannot be read*");
  g_assert_cmpint (dm_mirror_fail (v->mirror, 1), ==, 0);
  begun = clock_now ();
  g_assert_false (volume_flush (v));
  g_assert_cmpuint (clock_now () - begun, <, 30 * NSEC_PER_SEC); /* not COPY_NSEC */
}

/* What is out of sync on another leg cannot be copied: that does not end the wait for this one. */
static void
test_partial_other_stuck (struct volume *v, unsigned int what)
{
  doubt_start_partial (v, 1, LEGS, 2);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 2), ==, 0);
  g_assert_true (volume_write (v, 7, ELSEWHERE, 1));
  volume_fail (v, 0, MOCK_READ, EPERM, ELSEWHERE, 1);
  volume_add_leg (v, 2);
  log_lines_await ("*out of sync on it cannot be read*");
  await_part (v, 1, what, AT + 2);
}

/* The leg cannot replace the last leg in sync. */
static void
test_partial_alone (struct volume *v, unsigned int leg)
{
  start_partial (v, leg, 1);
  g_assert_cmpint (dm_mirror_fail (v->mirror, !leg), ==, -EBUSY);
  volume_crash (v, 1);
  v->given = BIT (leg);
  v->options.degraded = true;
  volume_refused (v, "no region that is in sync is there");
}

/*----------------------------------------------------------------------
 * Reads
 */

/* The leg is read, except in the chunk in doubt. */
static void
test_partial_read (struct volume *v, unsigned int leg)
{
  start_partial (v, leg, 1);
  leg_set (v, leg, 9, AT, 1);
  volume_fail (v, !leg, MOCK_READ, EIO, 0, SECTORS);
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, 1);
  g_assert_cmpint (volume_read (v, AT), ==, -1);
  volume_heal (v);
  g_assert_cmpint (volume_read (v, AT), ==, 2);
  end_doubt (v, leg);
}

/* A sector that the leg cannot read is written to it again. */
static void
test_partial_repair (struct volume *v, unsigned int leg)
{
  start_partial (v, leg, 1);
  volume_spoil_sector (v, leg, ELSEWHERE);
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, 1);
  log_lines_await_count ("*could not be read have been written again", 1);
  g_assert_cmpint (leg_state (v, leg), ==, DM_MIRROR_RECOVERING);
  end_doubt (v, leg);
}

/* A sector that the leg in sync cannot read is written to that again from this one. */
static void
test_partial_gives (struct volume *v, unsigned int leg)
{
  start_partial (v, leg, 1);
  volume_spoil_sector (v, !leg, ELSEWHERE);
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, 1);
  log_lines_await_count ("*could not be read have been written again", 1);
  end_doubt (v, leg);
}

/* Both legs in sync can neither read nor write a sector.  They stay in sync, as they have all
 * others, and this leg is still used, as it has that one.
 */
static void
test_partial_kept_by_both (struct volume *v, unsigned int unused)
{
  unsigned int i;

  doubt_start_partial (v, 2, LEGS, 1);
  for (i = 0; i < 2; i++)
    volume_fail (v, i, MOCK_READ | MOCK_WRITE, EIO, ELSEWHERE, 1);
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, 1);
  for (i = 0; i < 2; i++)
    g_assert_cmpint (leg_state (v, i), ==, DM_MIRROR_IN_SYNC);
  g_assert_cmpint (leg_state (v, 2), ==, DM_MIRROR_RECOVERING);
  volume_heal (v);
  end_doubt (v, 2);
  volume_assert_alike (v, ALL_LEGS);
}

/* The same with one leg in sync. */
static void
test_partial_kept (struct volume *v, unsigned int op)
{
  start_partial (v, 1, 1);
  volume_fail (v, 0, op, EIO, ELSEWHERE, 1);
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, 1);
  g_assert_cmpint (leg_state (v, 0), ==, DM_MIRROR_IN_SYNC);
  g_assert_cmpint (leg_state (v, 1), ==, DM_MIRROR_RECOVERING);
  leg_set_late_until (v, 1, clock_now ());
  AWAIT (leg_out_of_sync (v, 1) == 0);
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, 1);
  volume_heal (v);
  end_doubt (v, 1);
}

/* The leg in sync has only lost its connection, with no write in flight: nothing is written to it
 * again.
 */
static void
test_partial_disconnected (struct volume *v, unsigned int unused)
{
  const struct mock_fault once = {
    .ops = MOCK_READ | MOCK_WRITE, .error = ENOTCONN, .times = 1,
  };

  start_partial (v, 1, 1);
  mock_fault (v->legs[0], &once);
  mock_clear_trace (v->legs[0]);
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, 1);
  g_assert_cmpuint (mock_count (v->legs[0], MOCK_WRITE), ==, 0);
  g_assert_cmpint (leg_state (v, 1), ==, DM_MIRROR_RECOVERING);
  volume_heal (v);
  end_doubt (v, 1);
}

/* The leg in sync is gone and is tried again and again, while the other one is read. */
static void
test_partial_revives (struct volume *v, unsigned int unused)
{
  const struct mock_fault slow = {
    .ops = MOCK_READ, .gate = &v->log_gate, .times = 1,
  };
  struct client reader = { .v = v, .what = CLIENT_READ, .sector = ELSEWHERE };
  unsigned int n;

  start_partial (v, 0, 1);
  mock_set_revive (v->legs[1], 100000, 0);
  mock_set_failed (v->legs[1], true);
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, 1);
  mock_fault (v->legs[0], &slow);
  client_start (&reader);
  mock_gate_await (&v->log_gate, 1);
  n = mock_revives (v->legs[1]);
  AWAIT (mock_revives (v->legs[1]) >= n + 2);
  mock_gate_open (&v->log_gate);
  g_assert_true (client_finish (&reader));
  g_assert_cmpint (reader.byte, ==, 1);
  mock_set_revive (v->legs[1], 0, 0);
  end_doubt (v, 0);
}

/*----------------------------------------------------------------------
 * What the leg in sync has not kept, or has refused, is not read from the other
 */

/* This leg has done a write that the leg in sync refuses, so the write fails.  A client that reads
 * this leg meanwhile does not get the new data.
 */
static void
test_partial_refused (struct volume *v, unsigned int unused)
{
  const struct mock_fault slow = { .ops = MOCK_READ, .gate = &v->log_gate };
  const struct mock_fault refused = {
    .ops = MOCK_WRITE, .gate = &v->gate, .error = EIO, .times = 1,
    .offset = (LEG_START (1) + ELSEWHERE) * SECTOR, .length = SECTOR,
  };
  struct client reader = { .v = v, .what = CLIENT_READ, .sector = ELSEWHERE };
  struct client writer = {
    .v = v, .what = CLIENT_WRITE, .byte = 5, .sector = ELSEWHERE, .count = 1,
  };

  start_partial (v, 0, 1);
  mock_fault (v->legs[0], &slow);
  mock_fault (v->legs[1], &refused);
  client_start (&reader);
  mock_gate_await (&v->log_gate, 1);
  client_start (&writer);
  mock_gate_await (&v->gate, 1);
  AWAIT (leg_byte (v, 0, ELSEWHERE) == 5);
  mock_gate_open (&v->log_gate);
  g_assert_false (client_ends_soon (&reader));
  mock_gate_open (&v->gate);
  g_assert_false (client_finish (&writer));
  g_assert_true (client_finish (&reader));
  g_assert_cmpint (reader.byte, ==, 1);
  end_doubt (v, 0);
}

/* The first of the two sectors that were read is from such a write.  The leg has left because of
 * that, and is back before the read ends.
 */
static void *
read_two (void *arg)
{
  struct volume *v = arg;
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  unsigned char data[2 * SECTOR];

  g_assert_true (dm_mirror_read (v->mirror, data, ELSEWHERE, 2, results));
  g_assert_cmpint (data[0], ==, 1);
  g_assert_cmpint (data[SECTOR], ==, 1);
  return NULL;
}

static void
test_partial_returns (struct volume *v, unsigned int unused)
{
  const struct mock_fault first = {
    .ops = MOCK_READ, .times = 1, .shorten = true, .transfer = SECTOR,
    .offset = (LEG_START (0) + ELSEWHERE) * SECTOR, .length = 2 * SECTOR,
  };
  const struct mock_fault second = {
    .ops = MOCK_READ, .gate = &v->log_gate, .after = 1, .times = 1,
    .offset = (LEG_START (0) + ELSEWHERE + 1) * SECTOR, .length = SECTOR,
  };
  const struct mock_fault refused = {
    .ops = MOCK_WRITE, .gate = &v->gate, .error = EIO, .times = 1,
    .offset = (LEG_START (1) + ELSEWHERE) * SECTOR, .length = SECTOR,
  };
  struct client writer = {
    .v = v, .what = CLIENT_WRITE, .byte = 5, .sector = ELSEWHERE, .count = 1,
  };
  pthread_t reader;

  start_partial (v, 0, 1);
  mock_fault (v->legs[1], &refused);
  leg_set (v, 0, 5, ELSEWHERE, 1);      /* what the write will leave there */
  mock_fault (v->legs[0], &first);
  mock_fault (v->legs[0], &second);
  g_assert_cmpint (pthread_create (&reader, NULL, read_two, v), ==, 0);
  mock_gate_await (&v->log_gate, 1);
  client_start (&writer);
  mock_gate_await (&v->gate, 1);
  mock_gate_open (&v->gate);
  g_assert_false (client_finish (&writer));
  doubt_await_partial (v, 2);
  mock_gate_open (&v->log_gate);
  pthread_join (reader, NULL);
  end_doubt (v, 0);
}

/* The leg in sync cannot be flushed, and may have lost writes that this leg has missed.  Clients
 * do not read this leg meanwhile, or they would see old data if the other left.
 */
static void
test_partial_unflushed (struct volume *v, unsigned int leg)
{
  start_partial (v, leg, 1);
  volume_fail (v, !leg, MOCK_FLUSH, EIO, 0, 0);
  volume_fail (v, !leg, MOCK_WRITE, EIO, 0, 0);
  mock_set_revive (v->legs[leg], 1000, 0);
  g_assert_false (volume_flush (v));
  AWAIT (leg_state (v, leg) == DM_MIRROR_FAILED);
  mock_set_revive (v->legs[leg], 0, 0);
  AWAIT (leg_state (v, leg) == DM_MIRROR_RECOVERING &&
         leg_out_of_sync (v, leg) == CHUNK * SECTOR);
  g_usleep (G_USEC_PER_SEC);
  volume_fail (v, !leg, MOCK_READ, EIO, ELSEWHERE, 1);
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, -1);
  log_lines_await_count ("*is used again, except for chunks*", 1);
  volume_heal (v);
  end_doubt (v, leg);
}

/* The leg in sync cannot be flushed and has lost a write that this leg may have.  Another leg was
 * copied from it and takes its place: this leg has to become like that one.
 */
static void
test_partial_diverges (struct volume *v, unsigned int unused)
{
  doubt_start_partial (v, 1, LEGS, 1);
  g_assert_cmpint (dm_mirror_fail (v->mirror, 2), ==, 0);
  g_assert_true (volume_write (v, 7, ELSEWHERE, 1));
  volume_fail (v, 0, MOCK_FLUSH, EIO, 0, 0);
  g_assert_false (volume_flush (v));
  /* When it is not just being written again. */
  log_lines_await_count ("*written again yet*", 3);
  AWAIT (leg_state (v, 1) == DM_MIRROR_RECOVERING &&
         leg_out_of_sync (v, 1) == CHUNK * SECTOR);
  leg_set (v, 0, 1, ELSEWHERE, 1);
  volume_add_leg (v, 2);
  volume_await_state (v, 2, DM_MIRROR_IN_SYNC);
  AWAIT (leg_state (v, 0) == DM_MIRROR_FAILED);
  volume_heal (v);
  leg_set_late_until (v, 1, clock_now ());
  volume_await_in_sync (v);
  volume_assert_alike (v, ALL_LEGS);
}

/* The leg in sync is lost and comes back with less than it had.  From when it can be read, this
 * leg is not read any more.
 */
static void
read_less (void *data)
{
  g_assert_cmpint (volume_read (data, ELSEWHERE), ==, 1);
}

static void
test_partial_outage (struct volume *v, unsigned int unused)
{
  start_partial (v, 0, 1);
  mock_on_revival (v->legs[1], read_less, v);
  g_assert_true (volume_write (v, 7, ELSEWHERE, 1));
  mock_set_revive (v->legs[1], 1000, 0);
  mock_set_failed (v->legs[1], true);
  leg_set (v, 1, 1, ELSEWHERE, 1);
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, 7);
  mock_set_revive (v->legs[1], 0, 0);
  log_lines_await_count ("*leg1*is used again, the first in sync*", 1);
  mock_on_revival (v->legs[1], NULL, NULL);
  end_doubt (v, 0);
  g_assert_cmpint (volume_read (v, ELSEWHERE), ==, 1);
}

static const struct volume_test tests[] = {
  { "s5-partial/quorum/0", test_partial_quorum, 0, &volume_plain },
  { "s5-partial/quorum/1", test_partial_quorum, 1, &volume_plain },
  { "s5-partial/read/0", test_partial_read, 0, &volume_plain },
  { "s5-partial/read/1", test_partial_read, 1, &volume_plain },
  { "s5-partial/repair", test_partial_repair, 0, &volume_plain },
  { "s5-partial/refused", test_partial_refused, 0, &volume_plain },
  { "s5-partial/unflushed", test_partial_unflushed, 1, &volume_plain },
  { "s5-partial/flush", test_partial_flush, 1, &volume_plain },
  { "s5-partial/few/write", test_partial_few, false, &volume_plain },
  { "s5-partial/few/flush", test_partial_few, true, &volume_plain },
  { "s5-partial/diverges", test_partial_diverges, 0, &volume_plain },
  { "s5-partial/returns", test_partial_returns, 0, &volume_plain },
  { "s5-partial/outage", test_partial_outage, 0, &volume_plain },
  { "s5-partial/gives", test_partial_gives, 1, &volume_plain },
  { "s5-partial/lacks-all", test_partial_lacks_all, 0, &volume_plain },
  { "s5-partial/kept/written", test_partial_kept, MOCK_READ | MOCK_WRITE, &volume_plain },
  { "s5-partial/kept/read", test_partial_kept, MOCK_READ, &volume_plain },
  { "s5-partial/kept/both", test_partial_kept_by_both, 0, &volume_plain },
  { "s5-partial/disconnected", test_partial_disconnected, 0, &volume_plain },
  { "s5-partial/revives", test_partial_revives, 0, &volume_plain },
  { "s5-partial/slow", test_partial_slow, 0, &volume_plain },
  { "s5-partial/stuck", test_partial_stuck, 0, &volume_plain },
  { "s5-partial/other-stuck/write", test_partial_other_stuck, CLIENT_WRITE, &volume_plain },
  { "s5-partial/other-stuck/flush", test_partial_other_stuck, CLIENT_FLUSH, &volume_plain },
  { "s5-partial/alone", test_partial_alone, 1, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-partial/", tests);
  return g_test_run ();
}
