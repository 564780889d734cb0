/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A mirror with a log, over mock devices: the legs are "leg0", "leg1", ..., and beside each is a
 * copy of the log, "copy0", "copy1", ..., as by default.  The devices outlive the mirror, so it can
 * be stopped, or lose its power, and be started again.
 *
 * What the library logs is kept (log-lines.h), since threads of the mirror log, too.
 */

#ifndef DMIO_VOLUME_H
#define DMIO_VOLUME_H

#include "dm-mirror/dm-mirror.h"
#include "log-lines.h"
#include "test-util.h"

#define BIT(LEG) (1UL << (LEG))

/* The volume that each test gets. */
#define LEGS 3
#define CHUNK DM_LOG_MIN_CHUNK  /* sectors */
#define CHUNKS 8
#define SECTORS (CHUNKS * CHUNK)
#define ALL_LEGS (BIT (LEGS) - 1)

/* Sectors that the mirror locks and copies at once.  A test that needs a chunk of which a part is
 * copied, and another not yet, has a volume of several pieces.
 */
#define PIECE 2048
#define LARGE (4 * PIECE)

/* So many sectors are behind the region of each leg: the volume can grow. */
#define ROOM (2 * CHUNK)

/* The region of a leg begins at this sector of its device. */
#define LEG_START(LEG) ((sector_t) (LEG) % 8 * 8)

struct volume {
  unsigned int num_legs, num_copies;
  bool log_apart;               /* the copies are beside no leg */
  sector_t sectors, chunk;
  struct block_device *legs[DM_IO_MAX_REGIONS];
  struct block_device *copies[DM_IO_MAX_REGIONS];
  struct block_device *sum_copies[DM_IO_MAX_REGIONS]; /* NULL until volume_with_sums */

  /* For the next start.  Sets of legs, and of copies, are bits. */
  unsigned long given;          /* legs that are named */
  unsigned long closed;         /* those of them that cannot be opened */
  bool backwards;               /* legs are named in reverse order */
  unsigned long copies_given;
  sector_t odd_count;           /* if it is not 0: the sectors of leg 1 */
  uint64_t sum_cache;
  uint64_t compared;            /* see volume_compared */
  struct dm_mirror_options options;

  /* Closed gates for a test.  They are not in a test's function because operations may still wait
   * there when it returns.
   */
  struct mock_gate gate, log_gate;

  struct dm_log *log;
  struct dm_mirror *mirror;     /* NULL: it does not run */
  struct dm_mirror_client client; /* the one that volume_flush and CLIENT_FLUSH use */
  struct dm_io_result results[DM_IO_MAX_REGIONS];
};

/* Open the devices, and make a log in which the legs of the set IN_SYNC are in sync.  The mirror
 * does not run yet.
 */
extern void volume_open (struct volume *v, unsigned int num_legs,
                         sector_t sectors, sector_t chunk,
                         unsigned long in_sync,
                         const struct mock_options *options);
extern void volume_close (struct volume *v);

/* Before the first start of a volume whose legs are all in sync: it gets another log, in two copies
 * that are beside no leg, as with log=.
 */
extern void volume_with_log_apart (struct volume *v);

/* From the next start on the mirror has checksums, on the devices "sum0", "sum1", ..., with so many bytes of cache. */
extern void volume_with_sums (struct volume *v, uint64_t cache);

/* Start the mirror with its threads, or without them: then nothing happens by itself. */
extern void volume_start (struct volume *v);
extern void volume_start_quiet (struct volume *v);
/* The start must be refused with a message that has SAYS, and without any write. */
extern void volume_refused (struct volume *v, const char *says);
/* Load the log, without a mirror.  The log that was loaded before is freed. */
extern void volume_load (struct volume *v);

extern void volume_stop (struct volume *v);
/* Cut the power, if it is not off yet, and stop.  Each sector that was not flushed keeps its new
 * content or falls back to the old one, as SEED has it.
 */
extern void volume_crash (struct volume *v, uint64_t seed);

/* One more device, which is not a leg yet, and has no copy of the log beside it.  Returns its number. */
extern unsigned int volume_add_device (struct volume *v,
                                       const struct mock_options *options);
extern struct io_region volume_region (struct volume *v, unsigned int leg);
/* What dm_mirror_add needs. */
extern struct dm_mirror_leg volume_leg (struct volume *v, unsigned int leg);
/* Add the leg to the mirror, which must work. */
extern void volume_add_leg (struct volume *v, unsigned int leg);

/*----------------------------------------------------------------------
 * Tests
 */

/* Kinds of device: plain; each transfer waits; FUA is done by a flush; with times; with holes; and
 * one that forgets what it could not flush.
 */
extern const struct mock_options volume_plain, volume_waits, volume_by_flush,
  volume_stamped, volume_thin, volume_forgets;
/* Like a server, whose cache cannot be bypassed; it forgets, too. */
extern const struct mock_options volume_cached, volume_cached_thin;

/* A test gets DATA, and a volume of LEGS legs in sync that does not run. */
struct volume_test {
  const char *path;
  void (*test) (struct volume *v, unsigned int data);
  unsigned int data;
  const struct mock_options *options;
};
extern void volume_add_test (const char *prefix,
                             const struct volume_test *test);
#define VOLUME_ADD_TESTS(PREFIX, TESTS)                                 \
  do {                                                                  \
    log_lines_keep ();                                                  \
    for (size_t i = 0; i < G_N_ELEMENTS (TESTS); i++)                   \
      volume_add_test (PREFIX, &(TESTS)[i]);                            \
  } while (0)

/* Close the volume and open another one in its place. */
extern void volume_again (struct volume *v, unsigned int num_legs,
                          sector_t sectors, sector_t chunk,
                          unsigned long in_sync,
                          const struct mock_options *options);

/*----------------------------------------------------------------------
 * Requests.  All sectors of one have the same bytes.
 */

extern bool volume_write (struct volume *v, int byte, sector_t sector,
                          sector_t count);
extern bool volume_write_fua (struct volume *v, int byte, sector_t sector,
                              sector_t count);
extern bool volume_flush (struct volume *v);
/* Returns the byte of the sector, or -1 if it cannot be read. */
extern int volume_read (struct volume *v, sector_t sector);

/* Start the mirror without threads, write BYTE everywhere, and stop: nothing is dirty. */
extern void volume_fill (struct volume *v, int byte);

/* Write a mark to chunk 0 and another one to chunk 1. */
extern void volume_write_marks (struct volume *v);
/* Cut the power: these legs must have kept both marks. */
extern void volume_assert_marks_kept (struct volume *v, unsigned long legs);

/* A write, read or flush by a thread of its own. */
struct client {
  struct volume *v;
  enum { CLIENT_WRITE, CLIENT_READ, CLIENT_FLUSH } what;
  int byte;                     /* to write; or what was read */
  sector_t sector, count;
  bool ok;                      /* it has succeeded */
  bool ended;                   /* atomic */
  pthread_t thread;
};
extern void client_start (struct client *client);
/* Wait for its end, and return whether it has succeeded. */
extern bool client_finish (struct client *client);
/* Give it 50 ms, and return whether it has ended. */
extern bool client_ends_soon (struct client *client);

/*----------------------------------------------------------------------
 * Devices fail.  OPS is a set of enum mock_op.
 */

/* These operations of a leg fail, if they touch these sectors; COUNT 0: anywhere. */
extern void volume_fail (struct volume *v, unsigned int leg,
                         unsigned int ops, int error, sector_t sector,
                         sector_t count);
/* On each of these legs the next of these operations fails, and then no other. */
extern void volume_fail_once (struct volume *v, unsigned long legs, unsigned int ops, int error);
/* The leg cannot read this sector until it is written. */
extern void volume_spoil_sector (struct volume *v, unsigned int leg, sector_t sector);
/* These operations fail, and the leg cannot be revived. */
extern void volume_kill (struct volume *v, unsigned int leg,
                         unsigned int ops, int error);
/* These operations of a copy of the log fail. */
extern void volume_fail_copy (struct volume *v, unsigned int copy, unsigned int ops);
/* The same for all copies. */
extern void volume_fail_log (struct volume *v, unsigned int ops);
/* These operations of a device wait at the gate. */
extern void volume_hold (struct block_device *bdev, unsigned int ops,
                         struct mock_gate *gate);
/* No device fails any more. */
extern void volume_heal (struct volume *v);

/* The device of a leg cannot be reached at the moment; or it can again. */
extern void leg_set_offline (struct volume *v, unsigned int leg, bool offline);
/* Old writes may land on the leg until then, by clock_now. */
extern void leg_set_late_until (struct volume *v, unsigned int leg, uint64_t until);

/*----------------------------------------------------------------------
 * Legs
 */

/* A byte of a leg. */
extern int leg_byte (struct volume *v, unsigned int leg, sector_t sector);
/* Write to a leg behind the mirror's back. */
extern void leg_set (struct volume *v, unsigned int leg, int byte,
                     sector_t sector, sector_t count);
/* These legs have the same bytes. */
extern void volume_assert_alike (struct volume *v, unsigned long legs);

extern enum dm_mirror_state leg_state (struct volume *v, unsigned int leg);
/* Bytes that are out of sync on the leg. */
extern uint64_t leg_out_of_sync (struct volume *v, unsigned int leg);
/* Legs in sync. */
extern unsigned int volume_in_sync (struct volume *v);

/*----------------------------------------------------------------------
 * The log, and the devices
 */

/* True if the chunk may differ between legs in sync, by the log that is loaded. */
extern bool log_is_dirty (struct volume *v, uint64_t chunk);
extern bool log_is_out_of_sync (struct volume *v, unsigned int leg, uint64_t chunk);
extern enum dm_log_state log_state (struct volume *v, unsigned int leg);
/* The time of the leg's device, or 0 if it has none. */
extern uint64_t volume_mtime (struct volume *v, unsigned int leg);

#define CHANGES (MOCK_WRITE | MOCK_PUNCH | MOCK_ZERO)
extern void volume_clear_traces (struct volume *v);
/* How many operations there were on all copies of the log together. */
extern unsigned int volume_count_copies (struct volume *v, unsigned int ops);

/* The first or last of these operations on a device, which must be idle. */
extern const struct mock_event *
volume_find_event (struct block_device *bdev, unsigned int ops, bool last);

/*----------------------------------------------------------------------
 * Waiting
 */

/* Wait until the leg has this state, or give up. */
extern void volume_await_state (struct volume *v, unsigned int leg,
                                enum dm_mirror_state state);
/* Wait until all legs are in sync and nothing has to be reconciled, or give up. */
extern void volume_await_in_sync (struct volume *v);
/* The sectors that resync and reconcile have compared since the start, or volume_clear_traces. */
extern sector_t volume_compared (struct volume *v);
/* Wait for that, and check that COUNT sectors were compared, and no more were written to the
 * leg, which make it like the others.
 */
extern void volume_await_recovered (struct volume *v, unsigned int leg, sector_t count);

/* Wait until CONDITION holds, or give up. */
#define AWAIT(CONDITION)                                                \
  do {                                                                  \
    gint64 await_end = g_get_monotonic_time () +                        \
      WAIT_SECONDS * G_USEC_PER_SEC;                                    \
    while (!(CONDITION)) {                                              \
      if (g_get_monotonic_time () > await_end)                          \
        g_error ("%s:%d: '%s' does not come true", __FILE__, __LINE__,  \
                 #CONDITION);                                           \
      g_usleep (1000);                                                  \
    }                                                                   \
  } while (0)

#endif /* DMIO_VOLUME_H */
