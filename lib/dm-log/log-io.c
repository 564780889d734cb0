/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Writing to copies of the log, and flushing them, without depending on a disk that hangs.
 *
 * A request to a local file cannot be taken back from the kernel.  So each copy gets a request of its own, and
 * a copy that goes out of use (log->unwanted) is not waited for: its request is given up, and keeps the
 * memory that it may still read.  The copy is not used, closed or removed before that request has ended, so
 * it cannot overwrite anything newer.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>

#include <glib.h>

#include "base/clock.h"
#include "base/io-thread.h"
#include "base/notice.h"
#include "dm-log/log-duplicates.h"
#include "dm-log/log-private.h"

/* How soon it is noticed that a copy which does not answer goes out of use. */
#define NOTICE_NSEC (NSEC_PER_SEC / 10)

/* How long the vote of a leg that the user has failed is waited for. */
#define FAILED_NSEC NSEC_PER_SEC

/* The request to one copy. */
struct part {
  struct log_transfer *transfer;
  unsigned int copy;
  bool ended;                   /* atomic */
  struct dm_io_result result;   /* once it has ended */
};

struct log_transfer {
  unsigned char *buffer;
  unsigned int num_parts;
  struct part parts[LOG_MAX_COPIES];
  sem_t ended;                  /* posted by each part */
  /* Posts that are still to come.  It belongs to the thread that waits for them; once the transfer is in log->given_up, to
   * log->lock.
   */
  unsigned int unfinished;
  struct log_transfer *next;    /* in log->given_up */
};

static void
free_transfer (struct log_transfer *t)
{
  sem_destroy (&t->ended);
  free (t->buffer);
  g_free (t);
}

/* NULL: no memory. */
static struct log_transfer *
new_transfer (void)
{
  struct log_transfer *t = g_try_new0 (struct log_transfer, 1);
  void *buffer;

  if (t == NULL)
    return NULL;
  if (posix_memalign (&buffer, LOG_BLOCK, LOG_BUFFER_BLOCKS * LOG_BLOCK) != 0) {
    g_free (t);
    return NULL;
  }
  t->buffer = buffer;
  sem_init (&t->ended, 0, 0);
  return t;
}

bool
log_writer_init (struct log_writer *writer)
{
  writer->checksum = g_checksum_new (G_CHECKSUM_SHA256);
  writer->transfer = new_transfer ();
  writer->buffer = writer->transfer != NULL ? writer->transfer->buffer : NULL;
  return writer->buffer != NULL;
}

void
log_writer_fini (struct log_writer *writer)
{
  if (writer->checksum != NULL)
    g_checksum_free (writer->checksum);
  if (writer->transfer != NULL)
    free_transfer (writer->transfer);
}

/*----------------------------------------------------------------------
 * Requests
 */

/* Called by any thread.  The transfer may be gone when sem_post has returned. */
static void
part_ended (unsigned long error, void *context)
{
  struct part *part = context;
  struct log_transfer *t = part->transfer;

  __atomic_store_n (&part->ended, true, __ATOMIC_RELEASE);
  sem_post (&t->ended);
}

static bool
has_ended (const struct part *part)
{
  return __atomic_load_n (&part->ended, __ATOMIC_ACQUIRE);
}

/* Begin to write N blocks of the buffer, from block FROM on, to block AT of a copy; or to read them,
 * or to flush it.
 */
static void
start_part (struct log_transfer *t, struct log_copy *copy, unsigned int i, enum dm_io_op op,
            unsigned int flags, unsigned int from, unsigned int at, unsigned int n)
{
  /* A single block at LOG_SUPER_AT is a superblock: it goes into the older slot. */
  unsigned int block = at == LOG_SUPER_AT && n == 1 ? !copy->newest : at;
  const struct io_region where = {
    .bdev = copy->region.bdev,
    .sector = copy->region.sector + (sector_t) block * LOG_BLOCK_SECTORS,
    .count = (sector_t) n * LOG_BLOCK_SECTORS,
  };
  unsigned char *data = t->buffer + (size_t) from * LOG_BLOCK;
  struct part *part = &t->parts[t->num_parts++];
  const struct dm_io_request request = {
    .op = op, .flags = flags,
    .mem = { .type = DM_IO_VM, .length = (uint64_t) n * LOG_BLOCK, .ptr.vm = data },
    .fn = part_ended, .context = part, .results = &part->result,
  };

  *part = (struct part) { .transfer = t, .copy = i };
  t->unfinished++;
  if (dm_io (&request, 1, &where, NULL) == -EINVAL) {
    part->result.error = EINVAL;
    part_ended (0, part);
  }
}

/* Wait for the next part that ends.  False: none has for NOTICE_NSEC. */
static bool
await_part (struct log_transfer *t)
{
  const bool posted = semaphore_wait (&t->ended, clock_now () + NOTICE_NSEC);

  t->unfinished -= posted;
  return posted;
}

/* The copies whose parts have not ended. */
static unsigned long
find_left (const struct log_transfer *t)
{
  unsigned long copies = 0;
  unsigned int i;

  for (i = 0; i < t->num_parts; i++)
    if (!has_ended (&t->parts[i]))
      copies |= 1UL << t->parts[i].copy;
  return copies;
}

/* Locked.  The votes on the machines of legs that the user has failed. */
static unsigned long
find_dismissed (const struct dm_log *log)
{
  unsigned long legs = 0;

  for (unsigned int i = 0; i < log->num_legs; i++)
    legs |= log->legs[i].info.state == DM_LOG_FAILED ? 1UL << i : 0;
  return log_votes_of (log, legs) & log->current;
}

/* If all copies that have not ended go out of use, leave them to themselves: the writer gets other memory.  False if
 * they have to be waited for.
 */
static bool
give_up (struct dm_log *log, struct log_writer *writer, uint64_t begun)
{
  struct log_transfer *t = writer->transfer, *other;
  bool unwanted;

  pthread_mutex_lock (&log->lock);
  const unsigned long left = find_left (t) & ~log->unwanted;
  unwanted = left == 0 ||
    (clock_now () - begun >= FAILED_NSEC && (left & ~find_dismissed (log)) == 0 && log_can_do_without (log, left));
  pthread_mutex_unlock (&log->lock);
  other = unwanted ? new_transfer () : NULL;
  if (other == NULL)
    return false;
  writer->transfer = other;
  writer->buffer = other->buffer;
  return true;
}

static void
keep_given_up (struct dm_log *log, struct log_transfer *t)
{
  pthread_mutex_lock (&log->lock);
  t->next = log->given_up;
  log->given_up = t;
  pthread_mutex_unlock (&log->lock);
}

static void
copy_failed (struct dm_log *log, unsigned int copy, enum dm_io_op op,
             uint64_t block, int error)
{
  const char *name = log->copies[copy].name;

  if (bdev_is_outbid (log->copies[copy].region.bdev))
    notice (&log->sink, NOTICE_MEMBER_FENCED, -1, name, "log copy %s: another server has fenced it", name);
  else
    notice (&log->sink, NOTICE_LOG_COPY_FAILED, -1, name,
            "log copy %s: %s of block %" PRIu64 " failed: %s; it is not "
            "used until it can be written again", name, op == DM_IO_FLUSH ? "flush" : "write", block,
            g_strerror (error));
}

static unsigned long
run_transfer (struct dm_log *log, struct log_writer *writer,
              unsigned long copies, enum dm_io_op op, unsigned int flags,
              unsigned int from, unsigned int at, unsigned int n)
{
  struct log_transfer *t = writer->transfer;
  const uint64_t begun = clock_now ();
  const char *places[LOG_MAX_COPIES];
  uint64_t nsec[LOG_MAX_COPIES];
  unsigned long failed = 0, done = 0;
  unsigned int i;
  int error;

  t->num_parts = 0;
  for (; copies != 0; copies &= copies - 1) {
    i = __builtin_ctzl (copies);
    start_part (t, &log->copies[i], i, op, flags, from, at, n);
  }
  while (t->unfinished > 0)
    if (!await_part (t) && give_up (log, writer, begun))
      break;
  for (i = 0; i < t->num_parts; i++) {
    error = has_ended (&t->parts[i]) ? t->parts[i].result.error : ECANCELED;
    if (error != 0) {
      copy_failed (log, t->parts[i].copy, op, at, error);
      failed |= 1UL << t->parts[i].copy;
    }
    else {
      done |= 1UL << i;
      places[i] = log->copies[t->parts[i].copy].first_place;
      nsec[i] = t->parts[i].result.nsec;
    }
  }
  dm_log_note_times (log, done, places, nsec);
  __atomic_or_fetch (&log->stumbled, failed, __ATOMIC_RELAXED);
  if (t != writer->transfer) {
    memcpy (writer->buffer, t->buffer, LOG_BUFFER_BLOCKS * LOG_BLOCK);
    keep_given_up (log, t);
  }
  return failed;
}

/* Locked.  A reader without superblocks cannot know that the log has got too many slots for duplicates.  So that of the
 * superblock is kept up to date until a description overwrites it.
 */
static bool
is_duplicated (const struct dm_log *log, bool is_super)
{
  return log_has_duplicates (log->features, log->num_legs) ||
    (is_super && log->features & DM_LOG_DUPLICATES && log_described_at (log, LOG_SUPER_DUPLICATE) < 0 &&
     !(log->kept_descriptions & UINT64_C (1) << LOG_SUPER_DUPLICATE));
}

/* A slow voter comes into use when clients wait for it, and has most of its duplicates still.  So these are read while
 * the originals are written, and only those that differ cost another write.
 */
struct old_duplicates {
  unsigned long copy;           /* that voter, or 0 */
  struct log_writer reader;     /* block i is for block i of the write */
  const struct part *parts[LOG_BUFFER_BLOCKS]; /* likewise; NULL if it is not read */
};

static void
start_reading_duplicates (struct dm_log *log, struct old_duplicates *old, unsigned long copies,
                          unsigned int at, unsigned int n)
{
  pthread_mutex_lock (&log->lock);
  copies = log->dead && at + n > LOG_LABEL_AT && is_duplicated (log, false) ? copies : 0;
  while (copies != 0 && !log->copies[__builtin_ctzl (copies)].pace.rests)
    copies &= copies - 1;
  pthread_mutex_unlock (&log->lock);
  if (copies == 0 || !log_writer_init (&old->reader))
    return;

  const unsigned int copy = __builtin_ctzl (copies);
  struct log_transfer *t = old->reader.transfer;

  old->copy = 1UL << copy;
  for (unsigned int i = 0; i < n; i++) {
    const unsigned int duplicate = log_duplicate_at (&log->copies[copy].layout, at + i);

    if (duplicate != 0 && at + i >= LOG_LABEL_AT) {
      old->parts[i] = &t->parts[t->num_parts];
      start_part (t, &log->copies[copy], copy, DM_IO_READ, 0, i, duplicate, 1);
    }
  }
}

/* Returns the voter if its reads were given up, else 0. */
static unsigned long
end_reading_duplicates (struct dm_log *log, struct old_duplicates *old)
{
  struct log_transfer *t = old->reader.transfer;
  const uint64_t begun = clock_now ();

  while (old->copy != 0 && t->unfinished > 0)
    if (!await_part (t) && give_up (log, &old->reader, begun)) {
      memset (old->parts, 0, sizeof old->parts);
      keep_given_up (log, t);
      return old->copy;
    }
  return 0;
}

/* The voter, if it has the duplicate of block I of the buffer already; else 0. */
static unsigned long
having_duplicate (const struct old_duplicates *old, const struct log_writer *writer, size_t i)
{
  return old->parts[i] != NULL && old->parts[i]->result.error == 0 &&
    memcmp (old->reader.buffer + i * LOG_BLOCK, writer->buffer + i * LOG_BLOCK, LOG_BLOCK) == 0 ? old->copy : 0;
}

/* Write blocks FROM to N - 1 of the buffer to the places of their duplicates.  The buffer is for block AT of COPIES, so
 * they have one layout.  Erasing both superblocks erases their duplicate, but filling a damaged one leaves it alone.
 */
static unsigned long
write_duplicates (struct dm_log *log, struct log_writer *writer, unsigned long copies,
                  unsigned int flags, unsigned int at, unsigned int from, unsigned int n,
                  const struct old_duplicates *old)
{
  const struct log_copy *copy = &log->copies[__builtin_ctzl (copies)];
  unsigned long failed = 0;

  pthread_mutex_lock (&log->lock);
  const bool has_duplicates = is_duplicated (log, at == LOG_SUPER_AT && n == 1);
  pthread_mutex_unlock (&log->lock);
  if (!has_duplicates || copy->too_small ||
      (at == LOG_SUPER_AT && n == 1 && !log_has_magic (writer->buffer)))
    return 0;
  for (unsigned int i = from; i < n && failed != copies; i++) {
    const unsigned int duplicate = log_duplicate_at (&copy->layout, at + i);

    if (duplicate != 0 && at + i != LOG_SUPER_AT + 1)
      failed |= run_transfer (log, writer, copies & ~failed & ~having_duplicate (old, writer, i),
                              DM_IO_WRITE, flags, i, duplicate, 1);
  }
  return failed;
}

unsigned long
log_copies_io (struct dm_log *log, struct log_writer *writer,
               unsigned long copies, enum dm_io_op op, unsigned int flags,
               unsigned int at, unsigned int n)
{
  /* The duplicate must not outlive the erasure of the superblocks. */
  const unsigned int erased = op == DM_IO_WRITE && at == LOG_SUPER_AT && n > 1 ? LOG_LABEL_AT : 0;
  struct old_duplicates old = { 0 };
  unsigned long failed = erased > 0 ? write_duplicates (log, writer, copies, flags, at, 0, erased, &old) : 0;

  if (op == DM_IO_WRITE)
    start_reading_duplicates (log, &old, copies & ~failed, at, n);
  failed |= run_transfer (log, writer, copies & ~failed, op, flags, 0, at, n);
  failed |= end_reading_duplicates (log, &old);
  if (op == DM_IO_WRITE && failed != copies)
    failed |= write_duplicates (log, writer, copies & ~failed, flags, at, erased, n, &old);
  log_writer_fini (&old.reader);
  return failed;
}

/* True if BLOCK is a superblock or a label block of this log. */
static bool
is_head_block (const struct dm_log *log, const unsigned char *block, GChecksum *checksum)
{
  enum log_label_state state;
  struct log_super super;
  unsigned int number;

  return log_decode_label (block, log->uuid, &number, &state, checksum) == LOG_VALID ||
    (log_decode_super (block, &super, checksum) == LOG_VALID && memcmp (super.uuid, log->uuid, LOG_UUID) == 0);
}

/* Zero the duplicates of label block and superblock that a copy may have from LAYOUT.  They are read first, since their
 * places may be holes, or still hold something else.  False if the copy fails.
 */
static bool
erase_duplicates_of (struct dm_log *log, struct log_writer *writer, unsigned int copy, const struct log_geometry *layout)
{
  const unsigned int at[] = { log_duplicate_at (layout, LOG_LABEL_AT), log_duplicate_at (layout, LOG_SUPER_AT) };
  struct log_transfer *t = writer->transfer;
  const uint64_t begun = clock_now ();
  bool is_stale[G_N_ELEMENTS (at)];

  t->num_parts = 0;
  for (unsigned int i = 0; i < G_N_ELEMENTS (at); i++)
    start_part (t, &log->copies[copy], copy, DM_IO_READ, 0, i, at[i], 1);
  while (t->unfinished > 0)
    if (!await_part (t) && give_up (log, writer, begun)) {
      keep_given_up (log, t);
      return false;
    }
  for (size_t i = 0; i < G_N_ELEMENTS (at); i++)
    is_stale[i] = t->parts[i].result.error != 0 || is_head_block (log, t->buffer + i * LOG_BLOCK, writer->checksum);
  memset (writer->buffer, 0, LOG_BLOCK);
  for (size_t i = 0; i < G_N_ELEMENTS (at); i++)
    if (is_stale[i] && run_transfer (log, writer, 1UL << copy, DM_IO_WRITE, DM_IO_FUA, 0, at[i], 1) != 0)
      return false;
  return true;
}

bool
log_erase_stale_duplicates (struct dm_log *log, struct log_writer *writer, unsigned int copy)
{
  const struct log_copy *c = &log->copies[copy];
  struct log_geometry g;

  pthread_mutex_lock (&log->lock);
  log_geometry_init (&g, log->g.volume, log->g.chunk, 0);
  const unsigned int longest = MAX (g.map_blocks, log->g.map_blocks);
  const unsigned int own = is_duplicated (log, false) && !c->too_small ? c->layout.map_blocks : 0;
  const sector_t sectors = c->region.count;
  pthread_mutex_unlock (&log->lock);
  for (unsigned int blocks = 1; blocks <= longest && log_layout_init (&g, 1, DM_LOG_MIN_CHUNK, blocks) &&
         log_copy_sectors (&g) <= sectors; blocks++)
    if (blocks != own && !erase_duplicates_of (log, writer, copy, &g))
      return false;
  return true;
}

/* SLOTS are the two superblocks of a copy.  One that is damaged may have been the newer.  Blank ones
 * are from before the mirror was made.
 */
static bool
is_older (const struct dm_log *log, const unsigned char *slots, uint64_t sequence)
{
  struct log_super super;
  uint64_t newest = 0, damaged = 0;

  for (size_t i = 0; i < 2; i++) {
    const enum log_verdict verdict = log_decode_super (slots + i * LOG_BLOCK, &super, log->writer.checksum);

    if (verdict == LOG_VALID && memcmp (super.uuid, log->uuid, LOG_UUID) == 0)
      newest = MAX (newest, super.sequence);
    else
      damaged += verdict != LOG_BLANK;
  }
  return (newest != 0 || damaged == 0) && newest + damaged < sequence;
}

/* The page cache of a disk does not show what was done to the medium below it. */
static void
start_reading_supers (struct log_transfer *t, struct log_copy *copy, unsigned int i)
{
  const struct io_region *region = &copy->region;

  if (!bdev_shows_changes (region->bdev))
    bdev_uncache (region->bdev, region->sector * DM_IO_SECTOR_SIZE, UINT64_C (2) * LOG_BLOCK);
  start_part (t, copy, i, DM_IO_READ, 0, 2 * t->num_parts, LOG_SUPER_AT, 2);
}

unsigned long
log_find_older (struct dm_log *log, unsigned long copies, uint64_t sequence)
{
  unsigned long older = 0;

  while (copies != 0) {
    struct log_transfer *t = log->writer.transfer;
    const uint64_t begun = clock_now ();

    for (t->num_parts = 0; copies != 0 && t->num_parts < LOG_BUFFER_BLOCKS / 2; copies &= copies - 1)
      start_reading_supers (t, &log->copies[__builtin_ctzl (copies)], __builtin_ctzl (copies));
    while (t->unfinished > 0)
      if (!await_part (t) && give_up (log, &log->writer, begun))
        break;
    for (size_t i = 0; i < t->num_parts; i++)
      if (has_ended (&t->parts[i]) && t->parts[i].result.error == 0 &&
          is_older (log, t->buffer + 2 * i * LOG_BLOCK, sequence))
        older |= 1UL << t->parts[i].copy;
    if (t != log->writer.transfer)
      keep_given_up (log, t);
  }
  return older;
}

/*----------------------------------------------------------------------
 * Requests that were given up
 */

unsigned long
log_hanging (struct dm_log *log)
{
  struct log_transfer **p = &log->given_up, *t;
  unsigned long copies = log_exact_hanging (log), left;

  while ((t = *p) != NULL) {
    left = find_left (t);
    copies |= left;
    if (left != 0)
      p = &t->next;
    else {
      while (t->unfinished > 0) /* at most a moment: see part_ended */
        await_part (t);
      *p = t->next;
      free_transfer (t);
    }
  }
  return copies;
}

void
log_await_hanging (struct dm_log *log, unsigned long copies)
{
  while ((log_hanging (log) & copies) != 0) {
    pthread_mutex_unlock (&log->lock);
    g_usleep (NOTICE_NSEC / 1000);
    pthread_mutex_lock (&log->lock);
  }
}
