/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A commit hangs on the copy of the log beside leg 1.  Whoever leads that commit, the user can look
 * at the mirror, clients can do what needs no commit, and failing the leg frees all who wait.
 */

#include <config.h>

#include "dm-log/log-format.h"
#include "dm-mirror/monitor/health.h"
#include "volume.h"

#define HUNG 1  /* the leg whose disk hangs */
#define OTHER 2 /* the leg that the commit is about, if any */

/* What the volume holds at first, and what is written to it. */
#define OLD_BYTE 1
#define NEW_BYTE 2

/* Each request has a sector of its own.  Chunk 0 is dirty before the hang, the others are clean. */
#define DIRTYING_AT 0
#define DIRTY_AT 8
#define DROPPING_AT 16
#define LEADING_AT (1 * CHUNK)
#define CLEAN_AT (2 * CHUNK)
#define AFTERWARDS_AT (3 * CHUNK)
#define READ_AT (4 * CHUNK)

/* In this time the mirror's own jobs, a checkpoint among them, have run into the hang. */
#define JOBS_US (5 * G_USEC_PER_SEC)

/*----------------------------------------------------------------------
 * Calls that may hang
 */

/* Returns true if the result is right. */
typedef bool call_fn (struct volume *v);

struct call {
  struct volume *v;
  const char *name;
  call_fn *fn;
  pthread_t thread;
  bool ok;
  bool ended; /* atomic */
};

struct calls {
  unsigned int n;
  struct call each[12];
};

static void *
call_main (void *arg)
{
  struct call *call = arg;

  call->ok = call->fn (call->v);
  __atomic_store_n (&call->ended, true, __ATOMIC_RELEASE);
  return NULL;
}

static bool
call_has_ended (const struct call *call)
{
  return __atomic_load_n (&call->ended, __ATOMIC_ACQUIRE);
}

static void
calls_start (struct calls *calls, struct volume *v, const char *name, call_fn *fn)
{
  struct call *call;

  g_assert_cmpuint (calls->n, <, G_N_ELEMENTS (calls->each));
  call = &calls->each[calls->n++];
  *call = (struct call){ .v = v, .name = name, .fn = fn };
  g_assert_cmpint (pthread_create (&call->thread, NULL, call_main, call), ==, 0);
}

/* All must return at once, and be right.  If not, the case has failed, but the program goes on. */
static bool
calls_return (const struct calls *calls)
{
  const gint64 end = g_get_monotonic_time () + AT_ONCE_US;
  bool ok = true;

  for (const struct call *call = calls->each; call < calls->each + calls->n; call++) {
    bool ended;

    while (!(ended = call_has_ended (call)) && g_get_monotonic_time () < end)
      g_usleep (1000);
    if (ended && call->ok)
      continue;
    g_test_message ("%s: %s", call->name, ended ? "wrong result" : "hangs");
    g_test_fail ();
    ok = false;
  }
  return ok;
}

static void
calls_join (struct calls *calls)
{
  for (struct call *call = calls->each; call < calls->each + calls->n; call++) {
    AWAIT (call_has_ended (call));
    g_assert_cmpint (pthread_join (call->thread, NULL), ==, 0);
  }
}

/*----------------------------------------------------------------------
 * What users and clients do
 */

static bool
get_status (struct volume *v)
{
  return leg_state (v, HUNG) == DM_MIRROR_IN_SYNC;
}

static bool
find_leg (struct volume *v)
{
  return dm_mirror_find_leg (v->mirror, "leg1") == HUNG;
}

/* While a change is not recorded, either answer is right. */
static bool
ask_in_sync (struct volume *v)
{
  dm_mirror_is_in_sync (v->mirror);
  return true;
}

static bool
read_clean (struct volume *v)
{
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  unsigned char data[SECTOR];

  return dm_mirror_read (v->mirror, data, READ_AT, 1, results) && data[0] == OLD_BYTE;
}

static bool
write_at (struct volume *v, sector_t sector)
{
  struct dm_io_result results[DM_IO_MAX_REGIONS];
  unsigned char data[SECTOR];

  memset (data, NEW_BYTE, sizeof data);
  return dm_mirror_write (v->mirror, DM_IO_WRITE, 0, data, sector, 1, results);
}

static bool
write_dirty (struct volume *v)
{
  return write_at (v, DIRTY_AT);
}

static bool
write_clean (struct volume *v)
{
  return write_at (v, CLEAN_AT);
}

static bool
flush (struct volume *v)
{
  struct dm_io_result results[DM_IO_MAX_REGIONS];

  return dm_mirror_flush (v->mirror, &v->client, results);
}

static bool
write_and_flush (struct volume *v)
{
  return write_at (v, AFTERWARDS_AT) && flush (v);
}

static bool
fail_hung (struct volume *v)
{
  return dm_mirror_fail (v->mirror, HUNG) == 0;
}

/*----------------------------------------------------------------------
 * What holds for every leader
 */

struct hang {
  /* The call that leads the commit; NULL if a job of the mirror does. */
  call_fn *leader;
  /* Waits for what the mirror does by itself when the commit has ended; or NULL. */
  call_fn *sequel;
  /* Even a write to a dirty chunk needs this commit or the next one. */
  bool writes_wait;
};

static void
start_looking (struct calls *calls, struct volume *v)
{
  calls_start (calls, v, "dm_mirror_get_status", get_status);
  calls_start (calls, v, "dm_mirror_find_leg", find_leg);
  calls_start (calls, v, "dm_mirror_is_in_sync", ask_in_sync);
  calls_start (calls, v, "a read", read_clean);
}

/* The calls, by when they have to return. */
struct stages {
  struct calls at_once, among_waiters, failing, freed, afterwards;
};

static bool
run_stages (struct volume *v, const struct hang *hang, struct stages *s)
{
  bool ok;

  if (hang->leader != NULL)
    calls_start (&s->freed, v, "the leader", hang->leader);
  mock_gate_await (&v->log_gate, 1);

  /* This write comes first: once the lease runs out, it needs a commit, too. */
  calls_start (hang->writes_wait ? &s->freed : &s->at_once, v, "a write to a dirty chunk",
               write_dirty);
  start_looking (&s->at_once, v);
  ok = calls_return (&s->at_once);

  /* Those who wait behind the leader must not be in the way either. */
  calls_start (&s->freed, v, "a write to a clean chunk", write_clean);
  calls_start (&s->freed, v, "a flush", flush);
  if (ok) {
    g_test_message ("others wait for the commit now");
    g_usleep (JOBS_US);
    start_looking (&s->among_waiters, v);
    ok = calls_return (&s->among_waiters);
  }

  calls_start (&s->failing, v, "dm_mirror_fail", fail_hung);
  if (!calls_return (&s->failing) || !ok)
    return false;
  if (hang->sequel != NULL)
    calls_start (&s->freed, v, "the mirror's own work", hang->sequel);
  if (!calls_return (&s->freed))
    return false;

  volume_hold (v->legs[HUNG], MOCK_ANY, &v->log_gate);
  calls_start (&s->afterwards, v, "a write and a flush without the leg", write_and_flush);
  return calls_return (&s->afterwards);
}

static void
assert_recorded (struct volume *v)
{
  volume_crash (v, 1);
  volume_heal (v);
  volume_start_quiet (v);
  g_assert_cmpint (log_state (v, HUNG), ==, DM_LOG_FAILED);
  g_assert_cmpint (leg_state (v, HUNG), ==, DM_MIRROR_FAILED);
  g_assert_true (log_is_out_of_sync (v, HUNG, AFTERWARDS_AT / CHUNK));
  g_assert_cmpint (volume_read (v, DIRTY_AT), ==, NEW_BYTE);
  g_assert_cmpint (volume_read (v, CLEAN_AT), ==, NEW_BYTE);
  g_assert_cmpint (volume_read (v, AFTERWARDS_AT), ==, NEW_BYTE);
}

/* The copy is held, and the mirror's jobs run.  The disk does not answer before the power is cut,
 * unless the case has failed.
 */
static void
check_hang (struct volume *v, const struct hang *hang)
{
  struct stages s = { 0 };
  const bool ok = run_stages (v, hang, &s);

  if (ok)
    mock_power_off ();
  mock_gate_open (&v->log_gate);
  calls_join (&s.at_once);
  calls_join (&s.among_waiters);
  calls_join (&s.failing);
  calls_join (&s.freed);
  calls_join (&s.afterwards);
  if (ok)
    assert_recorded (v);
}

/* The mirror runs, but without its jobs. */
static void
begin (struct volume *v)
{
  volume_fill (v, OLD_BYTE);
  volume_start_quiet (v);
}

static void
hold_copy (struct volume *v)
{
  volume_hold (v->copies[HUNG], MOCK_WRITE | MOCK_FLUSH, &v->log_gate);
}

static void
start_jobs (struct volume *v)
{
  g_assert_cmpint (dm_mirror_start (v->mirror), ==, 0);
}

/* Make chunk 0 dirty, and let the next commit hang.  If no leg needs a job, none makes a commit
 * before the first checkpoint, which is seconds away.
 */
static void
hang_next_commit (struct volume *v)
{
  g_assert_true (write_at (v, DIRTYING_AT));
  hold_copy (v);
  start_jobs (v);
}

/*----------------------------------------------------------------------
 * A client leads
 */

static bool
write_first (struct volume *v)
{
  return write_at (v, LEADING_AT);
}

static void
test_first_write (struct volume *v, unsigned int unused)
{
  begin (v);
  hang_next_commit (v);
  check_hang (v, &(struct hang){ .leader = write_first });
}

static bool
write_and_drop (struct volume *v)
{
  volume_kill (v, OTHER, MOCK_WRITE, EIO);
  return write_at (v, DROPPING_AT) && leg_state (v, OTHER) == DM_MIRROR_FAILED;
}

/* No write may leave a leg out before it is durable that the leg is not in sync (W3). */
static void
test_drop (struct volume *v, unsigned int unused)
{
  begin (v);
  hang_next_commit (v);
  check_hang (v, &(struct hang){ .leader = write_and_drop, .writes_wait = true });
}

/*----------------------------------------------------------------------
 * A job of the mirror leads
 */

static bool
await_clean (struct volume *v)
{
  AWAIT (!dm_log_is_dirty (v->log));
  return true;
}

/* A checkpoint records the stamps while the chunks are still dirty. */
static void
test_checkpoint (struct volume *v, unsigned int unused)
{
  begin (v);
  hang_next_commit (v);
  mock_gate_await (&v->log_gate, 1);
  g_assert_true (dm_log_is_dirty (v->log));
  check_hang (v, &(struct hang){ .sequel = await_clean });
}

static bool
await_other (struct volume *v)
{
  volume_await_state (v, OTHER, DM_MIRROR_IN_SYNC);
  return true;
}

/* Called before each resync.  With another stamp the start of the resync needs a commit. */
static void
touch_and_hold (void *context, const char *id, const struct io_region *region,
                const struct io_region *source, struct dm_mirror_admission *admission)
{
  struct volume *v = context;

  mock_touch (v->legs[OTHER], volume_mtime (v, OTHER) + 1);
  hold_copy (v);
}

/* Writes go to that leg from now on, and it has no lease yet (S4). */
static void
test_resync (struct volume *v, unsigned int unused)
{
  volume_again (v, LEGS, SECTORS, CHUNK, ALL_LEGS & ~BIT (OTHER), &volume_stamped);
  v->options.admit = touch_and_hold;
  v->options.context = v;
  begin (v);
  g_assert_true (write_at (v, DIRTYING_AT));
  start_jobs (v);
  check_hang (v, &(struct hang){ .sequel = await_other, .writes_wait = true });
}

/* Only the superblocks hang, so that the resync can still record its progress in the bitmaps. */
static void
test_join (struct volume *v, unsigned int unused)
{
  const struct mock_fault superblocks = {
    .ops = MOCK_WRITE,
    .offset = LOG_SUPER_AT * LOG_BLOCK,
    .length = 2 * LOG_BLOCK,
    .gate = &v->log_gate,
  };

  volume_again (v, LEGS, SECTORS, CHUNK, ALL_LEGS & ~BIT (OTHER), &volume_plain);
  begin (v);
  dm_mirror_set_paused (v->mirror, true);
  start_jobs (v);
  volume_await_state (v, OTHER, DM_MIRROR_RECOVERING);
  g_assert_true (write_at (v, DIRTYING_AT));
  mock_fault (v->copies[HUNG], &superblocks);
  dm_mirror_set_paused (v->mirror, false);
  mock_gate_await (&v->log_gate, 1);
  g_assert_cmpint (log_state (v, OTHER), ==, DM_LOG_IN_SYNC);
  g_assert_true (dm_log_is_dirty (v->log));
  check_hang (v, &(struct hang){ .sequel = await_other });
}

/* The leg is dropped by the write that makes chunk 0 dirty.  Its stamp ends its lease. */
static void
test_stamp_left (struct volume *v, unsigned int unused)
{
  struct dm_log_leg left;

  begin (v);
  volume_fail_once (v, BIT (OTHER), MOCK_WRITE, EIO);
  hang_next_commit (v);
  mock_gate_await (&v->log_gate, 1);
  dm_log_get_leg (v->log, OTHER, &left);
  g_assert_cmpuint (left.until, ==, 0);
  check_hang (v, &(struct hang){ .sequel = await_other });
}

/*----------------------------------------------------------------------
 * A command of the user leads
 */

/* The device that volume_add_device opens, and the slot that it gets. */
#define NEW LEGS

static bool
add (struct volume *v, unsigned int leg)
{
  const struct dm_mirror_leg given = volume_leg (v, leg);
  g_autofree char *error = NULL;

  return dm_mirror_add (v->mirror, &given, &error) == (int)leg;
}

static bool
add_new (struct volume *v)
{
  return add (v, NEW);
}

static bool
await_new (struct volume *v)
{
  AWAIT (dm_mirror_find_leg (v->mirror, "leg3") == NEW);
  AWAIT (log_state (v, NEW) == DM_LOG_IN_SYNC);
  return true;
}

/* A write leaves the new leg out, so its chunk has to be durably out of sync there (W3). */
static void
test_add_new (struct volume *v, unsigned int unused)
{
  begin (v);
  v->given |= BIT (volume_add_device (v, &volume_plain));
  hang_next_commit (v);
  check_hang (v, &(struct hang){ .leader = add_new, .sequel = await_new, .writes_wait = true });
}

static bool
add_other (struct volume *v)
{
  return add (v, OTHER);
}

static void
test_add_failed (struct volume *v, unsigned int unused)
{
  begin (v);
  g_assert_cmpint (dm_mirror_fail (v->mirror, OTHER), ==, 0);
  hang_next_commit (v);
  check_hang (v, &(struct hang){ .leader = add_other, .sequel = await_other });
}

static bool
remove_other (struct volume *v)
{
  g_autofree char *error = NULL;

  return dm_mirror_remove (v->mirror, OTHER, &error) == 0;
}

/* The leg is dropped first, for which writes wait (W3). */
static void
test_remove (struct volume *v, unsigned int unused)
{
  begin (v);
  v->given &= ~BIT (OTHER);
  hang_next_commit (v);
  check_hang (v, &(struct hang){ .leader = remove_other, .writes_wait = true });
}

static bool
move_other (struct volume *v)
{
  const struct dm_mirror_leg to = volume_leg (v, NEW);
  g_autofree char *error = NULL;

  return dm_mirror_move (v->mirror, OTHER, &to, &error) == NEW;
}

/* The new place is first recorded as a new leg, for which writes wait (W3). */
static void
test_move (struct volume *v, unsigned int unused)
{
  begin (v);
  g_assert_cmpint (dm_mirror_set_aside (v->mirror, OTHER), ==, 0);
  v->given ^= BIT (OTHER) | BIT (volume_add_device (v, &volume_plain));
  leg_set (v, NEW, OLD_BYTE, 0, SECTORS);
  hang_next_commit (v);
  check_hang (v, &(struct hang){ .leader = move_other, .sequel = await_new, .writes_wait = true });
}

static bool
grow (struct volume *v)
{
  const sector_t sizes[DM_IO_MAX_REGIONS] = { v->sectors, v->sectors, v->sectors };

  return dm_mirror_grow (v->mirror, v->sectors, sizes) == 0;
}

static void
test_grow (struct volume *v, unsigned int unused)
{
  begin (v);
  v->sectors += ROOM;
  hang_next_commit (v);
  check_hang (v, &(struct hang){ .leader = grow });
}

/* A leg that has kept its old size begins its resync while the checksums grow. */
static void
test_grow_without_leg (struct volume *v, unsigned int unused)
{
  struct calls growth = { 0 };

  volume_with_sums (v, DM_SUM_CACHE);
  volume_fill (v, OLD_BYTE);
  volume_start (v);
  volume_await_in_sync (v);
  g_assert_cmpint (dm_mirror_fail (v->mirror, OTHER), ==, 0);
  __atomic_store_n (&v->legs[OTHER]->size, (LEG_START (OTHER) + SECTORS) * DM_IO_SECTOR_SIZE,
                    __ATOMIC_RELAXED);

  const struct dm_mirror_leg leg = volume_leg (v, OTHER);
  g_autofree char *error = NULL;

  v->sectors += ROOM;
  volume_hold (v->sum_copies[HUNG], MOCK_WRITE | MOCK_FLUSH, &v->gate);
  calls_start (&growth, v, "the growth", grow);
  mock_gate_await (&v->gate, 1);
  g_assert_cmpint (dm_mirror_add (v->mirror, &leg, &error), ==, OTHER);
  AWAIT (leg_state (v, OTHER) == DM_MIRROR_RECOVERING || leg_state (v, OTHER) == DM_MIRROR_IN_SYNC);
  mock_gate_open (&v->gate);
  calls_join (&growth);
  g_assert_true (growth.each[0].ok);
  g_assert_cmpint (leg_state (v, OTHER), ==, DM_MIRROR_FAILED);
  g_assert_cmpuint (log_lines_count ("*region 2*is made larger when it returns*"), ==, 1);
}

static bool
fail_other (struct volume *v)
{
  return dm_mirror_fail (v->mirror, OTHER) == 0;
}

/* That leg is dropped, for which writes wait (W3). */
static void
test_fail (struct volume *v, unsigned int unused)
{
  begin (v);
  hang_next_commit (v);
  check_hang (v, &(struct hang){ .leader = fail_other, .writes_wait = true });
}

/*----------------------------------------------------------------------
 * Other ways in which a disk hangs
 */

static bool
has_hanging_copy (struct volume *v)
{
  struct dm_mirror_status status;
  struct health health;
  bool found = false;

  dm_mirror_get_status (v->mirror, &status);
  health_assess (&status, &health);
  for (unsigned int i = 0; i < health.problems->len; i++)
    found = found || (health_problem (&health, i)->cause == HEALTH_LOG_COPY_UNREACHABLE &&
                      health_problem (&health, i)->copy == HUNG);
  health_clear (&health);
  dm_mirror_status_clear (&status);
  return found;
}

/* No leg has a request, since writes wait for the log.  The health says whose disk it is (H2). */
static void
test_health (struct volume *v, unsigned int unused)
{
  struct calls write = { 0 };

  begin (v);
  hang_next_commit (v);
  g_assert_false (has_hanging_copy (v));
  calls_start (&write, v, "a write", write_first);
  AWAIT (has_hanging_copy (v));
  mock_gate_open (&v->log_gate);
  calls_join (&write);
  AWAIT (!has_hanging_copy (v));
}

static const struct volume_test tests[] = {
  { "health", test_health, 0, &volume_plain },
  { "first-write", test_first_write, 0, &volume_plain },
  { "drop", test_drop, 0, &volume_plain },
  { "checkpoint", test_checkpoint, 0, &volume_stamped },
  { "resync", test_resync, 0, &volume_stamped },
  { "join", test_join, 0, &volume_plain },
  { "stamp-left", test_stamp_left, 0, &volume_stamped },
  { "add-new", test_add_new, 0, &volume_plain },
  { "add-failed", test_add_failed, 0, &volume_plain },
  { "remove", test_remove, 0, &volume_plain },
  { "move", test_move, 0, &volume_plain },
  { "grow", test_grow, 0, &volume_plain },
  { "grow-without-leg", test_grow_without_leg, 0, &volume_plain },
  { "fail", test_fail, 0, &volume_plain },
};

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  VOLUME_ADD_TESTS ("/mirror-hung-copy/", tests);
  return g_test_run ();
}
