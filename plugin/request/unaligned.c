/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>

#include "base/ratelimit.h"
#include "request/unaligned.h"
#include "text/log.h"

static struct ratelimit *limit;

static void
log_summary (const struct ratelimit_summary *s)
{
  report_error ("%s: %" PRIu64 " more requests were not in whole blocks", s->key, s->count);
}

void
unaligned_begin (void)
{
  limit = ratelimit_new (log_summary);
}

void
unaligned_end (void)
{
  g_clear_pointer (&limit, ratelimit_free);
}

void
unaligned_add (const char *op, uint32_t count, uint64_t offset, unsigned int unit)
{
  if (ratelimit_pass (limit, &(struct ratelimit_message){ .key = op }, clock_now ()))
    report_error ("%s of %" PRIu32 " bytes at offset %" PRIu64 " is not in whole blocks of %u "
                  "bytes; add --filter=blocksize for a client that ignores the minimum block size",
                  op, count, offset, unit);
}
