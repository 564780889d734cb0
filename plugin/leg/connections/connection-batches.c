/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A connection to the data of a replica's export that takes batches, too (batch.h).
 *
 * The answer EINVAL asks the client to repeat the parts of a batch one by one.  That is all it
 * hears if the log fails under a batch for the leg: the log's own connections report that (W6).
 * Nothing waits for the log inside the fence of the leg.  So while only the log hangs, the client
 * can connect to the leg again, and use it without the log.
 */

#include <config.h>

#include <inttypes.h>
#include <semaphore.h>

#include "base/clock.h"
#include "leg/connections/connection-private.h"
#include "text/log.h"

#define REPEAT EINVAL

/* A batch is given back when so many writes in a row have waited for the disk, as they then should
 * run at the same time; or when it has taken long, as only an answer shows progress (P1).
 */
#define WAITED_NSEC(bytes) (500000 + 4 * (uint64_t)(bytes))
#define MOST_WAITS 3
#define LONG_NSEC (NSEC_PER_SEC / 10)

static char *
describe (const struct leg_connection *c)
{
  struct term_report report;

  connection_report (c, &report);
  report.batch_writes = c->bdev->mem_align > 1 ? 1 : BATCH_MOST_WRITES; /* direct writes wait */
  report.size = connection_data_ops.size (c);
  return term_describe (&report);
}

static int64_t
size_with_batches (const struct leg_connection *c)
{
  return BATCH_EXPORT_SIZE;
}

/* nbdkit cannot check that, as it does not know the size.  False after an error has been set. */
static bool
is_within (const struct leg_connection *c, uint64_t count, uint64_t offset)
{
  if (offset + count <= bdev_size (c->bdev))
    return true;
  report_error ("%s: a request for %" PRIu64 " bytes at offset %" PRIu64 " is beyond its end",
                c->bdev->name, count, offset);
  nbdkit_set_error (EINVAL);
  return false;
}

/*----------------------------------------------------------------------
 * The steps of a batch.  They return 0, or the errno for the client.
 */

static int
store_records (const struct leg_connection *c, struct export *log, const struct batch_records *r)
{
  struct batch_part failed;

  if (export_cache (log) != r->cache)
    return REPEAT;

  const int error = journal_store (export_journal (log), export_bdev (log), r,
                                   export_fence (c->export), c->pass, &failed);

  return error == 0 || error == ESHUTDOWN ?
           error :
           connection_report_failure (c, &(struct failure){ .name = export_bdev (log)->name,
                                                            .op = DM_IO_WRITE,
                                                            .offset = failed.offset,
                                                            .length = failed.length,
                                                            .error = error,
                                                            .consequence = "the client is told" });
}

/* The fence of the log is left at once, so that a leg that hangs holds up no vote. */
static int
store_beside (const struct leg_connection *c, struct export *log, const struct batch_records *r)
{
  if (!fence_is_valid (export_fence (c->export), c->pass))
    return ESHUTDOWN;
  if (log == NULL || !fence_enter_as (export_fence (log), c->owner, r->count))
    return REPEAT;

  const int error = store_records (c, log, r);

  fence_leave (export_fence (log));
  return error == 0 || error == ESHUTDOWN ? error : REPEAT;
}

static int
write_parts (const struct leg_connection *c, const struct batch_message *m)
{
  const uint64_t begun = m->n > 1 ? clock_now () : 0;
  uint64_t now = begun;
  unsigned int waits = 0;

  for (unsigned int i = 0; i < m->n; i++) {
    const struct batch_part *w = &m->writes[i];
    const uint64_t before = now;
    const int error = connection_carry_out (c, DM_IO_WRITE, 0, w->data, w->length, w->offset);

    if (error != 0 || i + 1 == m->n)
      return error;
    now = clock_now ();
    waits = now - before > WAITED_NSEC (w->length) ? waits + 1 : 0;
    if (waits == MOST_WAITS || now - begun > LONG_NSEC)
      return REPEAT;
  }
  return 0;
}

/* The log keeps the error of its flush, for the next on its own connections.  One of those may have
 * taken an error away from this flush, and then the log has another cache id.
 */
static bool
is_log_flushed (const struct leg_connection *c, struct export *log, int error, uint32_t cache)
{
  if (error != 0) {
    export_note_loss (log);
    connection_report_failure (c, &(struct failure){ .name = export_bdev (log)->name,
                                                     .op = DM_IO_FLUSH,
                                                     .error = error,
                                                     .consequence = "its next flush fails, too" });
  }
  return export_cache (log) == cache && bdev_place (export_bdev (log)) == BDEV_IN_PLACE;
}

struct log_flush {
  struct dm_io_result result;
  sem_t ended;
};

static void
log_flush_ended (unsigned long error_bits, void *ended)
{
  sem_post (ended);
}

static void
begin_log_flush (struct log_flush *f, struct export *log)
{
  const struct dm_io_request request = {
    .op = DM_IO_FLUSH, .fn = log_flush_ended, .context = &f->ended, .results = &f->result
  };
  const int r = dm_io (&request, 1, &(struct io_region){ .bdev = export_bdev (log) }, NULL);

  g_assert (r == 0);
}

static int
end_log_flush (struct log_flush *f)
{
  while (sem_wait (&f->ended) == -1)
    g_assert (errno == EINTR);
  sem_destroy (&f->ended);
  return f->result.error;
}

/* The steps of M for the connection's own export, inside its fence. */
static int
run_on_own_export (const struct leg_connection *c, const struct batch_message *m, bool flushes)
{
  if (!connection_begin (c, "batch", 0, 0))
    return ESHUTDOWN;

  int error =
    c->is_log && m->batch.records.n > 0 ? store_records (c, c->export, &m->batch.records) : 0;

  if (error == 0)
    error = write_parts (c, m);
  if (error == 0 && flushes)
    error = connection_carry_out (c, DM_IO_FLUSH, 0, NULL, 0, 0);
  connection_end (c);
  return error;
}

static int
remember_flush (const struct leg_connection *c, const struct bdev_batch *b)
{
  if (!connection_begin (c, "batch", 0, 0))
    return ESHUTDOWN;
  if (b->flushed != 0 && export_cache (c->export) == b->mark.cache)
    journal_set_flushed (export_journal (c->export),
                         (struct journal_position){ b->records.run, b->flushed });
  connection_end (c);
  return 0;
}

/* Both files are flushed at the same time. */
static int
flush_with_log (const struct leg_connection *c, struct export *log, const struct bdev_batch *b)
{
  static const struct batch_message no_parts;
  struct log_flush flush = { .result.error = 0 };

  sem_init (&flush.ended, 0, 0);
  begin_log_flush (&flush, log);

  const int error = run_on_own_export (c, &no_parts, true);
  const bool has_log = is_log_flushed (c, log, end_log_flush (&flush), b->records.cache);

  if (error != 0)
    return error;
  return has_log ? remember_flush (c, b) : REPEAT;
}

/* The records come first (E4).  While the writes run, the log may be closed. */
static int
run_on_both_exports (const struct leg_connection *c, const struct batch_message *m)
{
  int error = store_beside (c, directory_enter_log (c->replica), &m->batch.records);

  directory_leave_log (c->replica);
  if (error == 0)
    error = run_on_own_export (c, m, false);
  if (error != 0 || !m->flushes)
    return error;

  struct export *log = directory_enter_log (c->replica);

  error = log != NULL ? flush_with_log (c, log, &m->batch) : REPEAT;
  directory_leave_log (c->replica);
  return error;
}

/*----------------------------------------------------------------------
 * Requests
 */

/* False after an error has been set. */
static bool
parse (const struct leg_connection *c, const void *data, uint32_t count, struct batch_message *m)
{
  if (!batch_decode (data, count, m)) {
    report_error ("%s: a batch is not valid; see that no filter splits or changes writes",
                  c->bdev->name);
    nbdkit_set_error (EINVAL);
    return false;
  }
  for (unsigned int i = 0; i < m->n; i++)
    if (!is_within (c, m->writes[i].length, m->writes[i].offset) ||
        !request_is_aligned ("write", m->writes[i].length, m->writes[i].offset, c->block_size))
      return false;
  return true;
}

static int
run_batch (const struct leg_connection *c, const void *data, uint32_t count)
{
  struct batch_message m;

  if (!parse (c, data, count, &m) || (m.flushes && connection_is_gone (c)))
    return -1;
  if (batch_has_mark (&m.batch) && !export_set_mark (c->export, c->pass, &m.batch.mark))
    return connection_reply (REPEAT);
  return connection_reply (c->is_log || m.batch.records.n == 0 ?
                             run_on_own_export (c, &m, m.flushes) :
                             run_on_both_exports (c, &m));
}

static int
write_or_run (struct leg_connection *c, const void *data, uint32_t count, uint64_t offset)
{
  if (offset == BATCH_OFFSET)
    return run_batch (c, data, count);
  return is_within (c, count, offset) ? connection_data_ops.write (c, data, count, offset) : -1;
}

static int
read_within (struct leg_connection *c, void *data, uint32_t count, uint64_t offset)
{
  return is_within (c, count, offset) ? connection_data_ops.read (c, data, count, offset) : -1;
}

static int
flush_export (struct leg_connection *c)
{
  return connection_data_ops.flush (c);
}

static int
trim_within (struct leg_connection *c, uint32_t count, uint64_t offset)
{
  return is_within (c, count, offset) ? connection_data_ops.trim (c, count, offset) : -1;
}

static int
zero_within (struct leg_connection *c, uint32_t count, uint64_t offset, uint32_t flags)
{
  return is_within (c, count, offset) ? connection_data_ops.zero (c, count, offset, flags) : -1;
}

static int
extents_within (struct leg_connection *c, uint32_t count, uint64_t offset, uint32_t flags,
                struct nbdkit_extents *extents)
{
  return is_within (c, count, offset) ?
           connection_data_ops.extents (c, count, offset, flags, extents) :
           -1;
}

const struct leg_connection_ops connection_batch_ops = {
  .describe = describe,
  .size = size_with_batches,
  .read = read_within,
  .write = write_or_run,
  .flush = flush_export,
  .trim = trim_within,
  .zero = zero_within,
  .extents = extents_within,
};
