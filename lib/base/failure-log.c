/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "base/failure-log.h"

const char *
failure_log_op_name (enum dm_io_op op)
{
  static const char *const names[] = {
    [DM_IO_READ] = "read",
    [DM_IO_WRITE] = "write",
    [DM_IO_FLUSH] = "flush",
    [DM_IO_DISCARD] = "discard",
    [DM_IO_WRITE_ZEROES] = "write zeroes",
  };

  return names[op];
}

static void
log_summary (const struct ratelimit_summary *s)
{
  g_warning ("%s failed %" PRIu64 " more times between offsets %" PRIu64 " and %" PRIu64
             ", last with: %s",
             s->key, s->count, s->lowest, s->highest, s->text);
}

struct ratelimit *
failure_log_new (void)
{
  return ratelimit_new (log_summary);
}

void
failure_log_add (struct ratelimit *log, const struct failure *f)
{
  g_autofree char *key =
    g_strdup_printf ("region %u (%s): %s", f->number, f->name, failure_log_op_name (f->op));
  /* g_strerror shares its strings under a lock that ThreadSanitizer does not see. */
  const struct ratelimit_message message = {
    .key = key, .error = f->error, .text = strerror (f->error), .offset = f->offset
  };

  if (!ratelimit_pass (log, &message, clock_now ()))
    return;
  if (f->op == DM_IO_FLUSH)
    g_warning ("%s failed: %s; %s", key, message.text, f->consequence);
  else
    g_warning ("%s of %" PRIu64 " bytes at offset %" PRIu64 " failed: %s; %s", key, f->length,
               f->offset, message.text, f->consequence);
}
