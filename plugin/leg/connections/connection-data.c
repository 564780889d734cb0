/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A connection to the data of an export.  Each request of a client with a term passes the fence. */

#include <config.h>

#include <inttypes.h>

#include "leg/connections/connection-private.h"
#include "request/reply.h"
#include "text/log.h"

#define TOLD "the client is told"

void
connection_report (const struct leg_connection *c, struct term_report *report)
{
  const struct leg_server *s = c->server;

  export_report (c->export, report);
  if (!c->knows_labels)
    report->replica.id = report->mark = 0;
  else if (!c->has_term)
    report->space = s->surveyor != NULL ?
                      accounting_space (surveyor_accounting (s->surveyor), c->bdev) :
                      bdev_space (c->bdev);
}

char *
connection_describe (const struct leg_connection *c)
{
  struct term_report report;

  connection_report (c, &report);
  return term_describe (&report);
}

static int64_t
data_size (const struct leg_connection *c)
{
  return (int64_t)(bdev_size (c->bdev) - bdev_size (c->bdev) % c->block_size);
}

bool
leg_connection_can_punch (const struct leg_connection *c)
{
  return c->ops->trim != NULL && bdev_can_punch (c->bdev);
}

/*----------------------------------------------------------------------
 * Within the fence
 */

int
connection_report_failure (const struct leg_connection *c, const struct failure *failure)
{
  failure_log_add (c->server->failures, failure);
  return reply_errno (&(struct dm_io_result){ .error = failure->error }, 1);
}

/* Like other NBD servers this one reports a loss once, with EIO; the mirror then writes again what
 * may be lost.
 */
int
connection_report_loss (const struct leg_connection *c, int error)
{
  export_note_loss (c->export);
  bdev_flush_again (c->bdev);
  connection_report_failure (
    c, &(struct failure){
         .name = c->bdev->name, .op = DM_IO_FLUSH, .error = error, .consequence = TOLD });
  return EIO;
}

static int
transfer (const struct leg_connection *c, enum dm_io_op op, unsigned int flags, const void *data,
          uint32_t count, uint64_t offset)
{
  const struct io_region where = { c->bdev, offset / DM_IO_SECTOR_SIZE, count / DM_IO_SECTOR_SIZE };
  struct dm_io_result result = { 0 };
  const struct dm_io_request request = {
    .op = op,
    .flags = flags,
    .results = &result,
    .mem = { .type = DM_IO_VM, .length = data != NULL ? count : 0, .ptr.vm = (void *)data },
  };
  const bool is_noted = op != DM_IO_READ && op != DM_IO_FLUSH && !c->is_log;

  if (is_noted)
    recent_writes_add (export_recent (c->export), offset, count);
  if (is_noted && op != DM_IO_DISCARD)
    digests_note_write (c->bdev, export_written (c->export), data, count, offset);

  const int r = dm_io (&request, 1, &where, NULL);

  if (is_noted && (r < 0 || op == DM_IO_DISCARD))
    digests_note_unknown (export_written (c->export), count, offset);
  if (r == 0)
    return 0;
  if (op == DM_IO_FLUSH)
    return connection_report_loss (c, result.error);
  return connection_report_failure (c, &(struct failure){ .name = c->bdev->name,
                                                          .op = op,
                                                          .offset = offset,
                                                          .length = count,
                                                          .error = result.error,
                                                          .consequence = TOLD });
}

/* To a leg, the file system is full when only keep-free= is left.  Logs are small, and votes must
 * go on.
 */
int
connection_carry_out (const struct leg_connection *c, enum dm_io_op op, unsigned int flags,
                      const void *data, uint32_t count, uint64_t offset)
{
  const bool allocates = op == DM_IO_WRITE || flags & DM_IO_NO_UNMAP;

  if (!allocates || c->server->surveyor == NULL || c->is_log)
    return transfer (c, op, flags, data, count, offset);

  struct accounting *accounting = surveyor_accounting (c->server->surveyor);
  const int error =
    accounting_begin_write (accounting, c->bdev, count, offset) ?
      transfer (c, op, flags, data, count, offset) :
      connection_report_failure (
        c,
        &(struct failure){ .name = c->bdev->name,
                           .op = op,
                           .offset = offset,
                           .length = count,
                           .error = ENOSPC,
                           .consequence = "the rest of the file system stays free (keep-free=)" });

  accounting_end_allocation (accounting, count);
  return error;
}

/*----------------------------------------------------------------------
 * Requests
 */

void
connection_end (const struct leg_connection *c)
{
  if (c->has_term)
    fence_leave (export_fence (c->export));
}

bool
connection_begin (const struct leg_connection *c, const char *op, uint32_t count, uint64_t offset)
{
  if (c->has_term && !fence_enter (export_fence (c->export), c->pass)) {
    nbdkit_set_error (ESHUTDOWN);
    return false;
  }
  if (request_is_aligned (op, count, offset, c->block_size))
    return true;
  connection_end (c);
  return false;
}

static int
run (const struct leg_connection *c, enum dm_io_op op, unsigned int flags, const void *data,
     uint32_t count, uint64_t offset)
{
  if (!connection_begin (c, failure_log_op_name (op), count, offset))
    return -1;

  const int error = connection_carry_out (c, op, flags, data, count, offset);

  connection_end (c);
  return connection_reply (error);
}

/* A replica that was deleted must not pass for a copy.  Flushes look, and the probes of an idle
 * mirror.
 */
bool
connection_is_gone (const struct leg_connection *c)
{
  if (c->server->directory == NULL || bdev_place (c->bdev) == BDEV_IN_PLACE)
    return false;
  report_error ("%s: was deleted or moved while it was in use", c->bdev->name);
  nbdkit_set_error (ESHUTDOWN);
  return true;
}

static int
read_data (struct leg_connection *c, void *data, uint32_t count, uint64_t offset)
{
  return run (c, DM_IO_READ, 0, data, count, offset);
}

static int
write_data (struct leg_connection *c, const void *data, uint32_t count, uint64_t offset)
{
  return run (c, DM_IO_WRITE, 0, data, count, offset);
}

static int
flush_data (struct leg_connection *c)
{
  return connection_is_gone (c) ? -1 : run (c, DM_IO_FLUSH, 0, NULL, 0, 0);
}

static int
trim_data (struct leg_connection *c, uint32_t count, uint64_t offset)
{
  return run (c, DM_IO_DISCARD, 0, NULL, count, offset);
}

static int
zero_data (struct leg_connection *c, uint32_t count, uint64_t offset, uint32_t flags)
{
  unsigned int io_flags;

  if (!request_zero_flags (flags, leg_connection_can_punch (c), &io_flags))
    return -1;
  return run (c, DM_IO_WRITE_ZEROES, io_flags, NULL, count, offset);
}

static int
list_extents (struct leg_connection *c, uint32_t count, uint64_t offset, uint32_t flags,
              struct nbdkit_extents *extents)
{
  struct bdev_extent found[REQUEST_MAX_EXTENTS];

  if ((offset == 0 && connection_is_gone (c)) ||
      !connection_begin (c, "block status", count, offset))
    return -1;

  const int n = bdev_extents (c->bdev, offset, count, found,
                              flags & NBDKIT_FLAG_REQ_ONE ? 1 : REQUEST_MAX_EXTENTS);

  connection_end (c);
  if (n > 0 && c->is_log && offset == 0 && count == c->block_size &&
      mailbox_has_call (export_mailbox (c->export)))
    return nbdkit_add_extent (extents, 0, count, NBDKIT_EXTENT_HOLE); /* see cluster/calls.h */
  if (n > 0)
    return request_add_extents (extents, offset, found,
                                bdev_round_extents (found, n, c->block_size));
  report_error ("%s: block status at offset %" PRIu64 ": %s", c->bdev->name, offset,
                g_strerror (-n));
  return connection_reply (EIO);
}

const struct leg_connection_ops connection_data_ops = {
  .describe = connection_describe,
  .size = data_size,
  .read = read_data,
  .write = write_data,
  .flush = flush_data,
  .trim = trim_data,
  .zero = zero_data,
  .extents = list_extents,
};
