/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The numbers and flags of a mirror and its legs, each with its key in the status and its metric.
 */

#include <config.h>

#include "base/clock.h"
#include "control/control-private.h"

static unsigned int
count_reachable (const struct dm_mirror_status *status)
{
  unsigned int n = 0;

  for (unsigned int i = 0; i < status->log_copies_all; i++)
    n += status->copies[i].in_use && status->copies[i].reachable;
  return n;
}

static unsigned int
count_old_servers (const struct dm_mirror_status *status)
{
  unsigned int n = 0;

  for (unsigned int i = 0; i < status->num_legs; i++)
    n += status->legs[i].old_server;
  for (unsigned int i = 0; i < status->log_copies_all; i++)
    n += status->copies[i].old_server;
  return n;
}

static GArray *
array_of (const struct field *fields, size_t n)
{
  return g_array_append_vals (g_array_new (FALSE, FALSE, sizeof *fields), fields, n);
}

GArray *
fields_of_volume (const struct dm_mirror_status *s)
{
  const struct field fields[] = {
    { "size", FIELD_GAUGE, s->size, "volume_size_bytes", "Size of the volume." },
    { "chunk_size", FIELD_GAUGE, s->chunk, NULL, NULL },
    { "quorum", FIELD_GAUGE, s->quorum, "quorum", "How many legs have to be in sync for a write." },
    { "old_servers", FIELD_GAUGE, count_old_servers (s), NULL, NULL },
    { "in_sync", FIELD_GAUGE, s->in_sync, NULL, NULL },
    { "degraded", FIELD_FLAG, s->in_sync < s->num_legs, NULL, NULL },
    { NULL, FIELD_FLAG, s->refusing != NULL, "writes_refused",
      "1 if writes to the volume fail now." },
    { "to_reconcile", FIELD_GAUGE, s->to_reconcile, "to_reconcile_bytes",
      "What may differ between legs, after a crash or growth." },
    { "compared", FIELD_COUNTER, s->compared, "compared_bytes",
      "Compared between legs by resync." },
    { "written", FIELD_COUNTER, s->copied, "copied_bytes",
      "Written from leg to leg by resync and repair." },
    { "rate", FIELD_GAUGE, s->rate, NULL, NULL },
    { "rate_limit", FIELD_GAUGE, s->rate_limit, NULL, NULL },
    { NULL, FIELD_FLAG, s->integrity, "integrity", "1 if the mirror has checksums." },
  };

  return array_of (fields, G_N_ELEMENTS (fields));
}

GArray *
fields_of_log (const struct dm_mirror_status *s)
{
  const struct field fields[] = {
    { "copies", FIELD_GAUGE, s->log_copies, "log_copies_in_use",
      "Copies of the log that are written." },
    { "all", FIELD_GAUGE, s->log_copies_all + s->log_copies_unopened, "log_copies",
      "Copies of the log." },
    { "majority", FIELD_FLAG, s->log_voters != 0, NULL, NULL },
    { NULL, FIELD_GAUGE, count_reachable (s), "log_copies_reachable",
      "Copies of the log that are in use, and answer." },
  };

  return array_of (fields, G_N_ELEMENTS (fields));
}

GArray *
fields_of_checksums (const struct dm_mirror_status *s)
{
  const struct field fields[] = {
    { "copies", FIELD_GAUGE, s->sum_copies, "checksum_copies",
      "Copies of the checksums that are up to date." },
    { "all", FIELD_GAUGE, s->sum_copies_all, "checksum_copies_wanted",
      "Copies of the checksums that there should be." },
    { "to_fill", FIELD_GAUGE, s->to_sum, "checksums_to_fill_bytes",
      "What has got no checksums yet." },
    { "lost", FIELD_GAUGE, s->lost, NULL, NULL },
    { "unverified", FIELD_GAUGE, s->unverified, "unverified_bytes",
      "What this server has used although it did not have its checksums." },
  };

  return array_of (fields, G_N_ELEMENTS (fields));
}

GArray *
fields_of_leg (const struct dm_mirror_leg_status *leg)
{
  const bool is_used = leg->state == DM_MIRROR_IN_SYNC || leg->state == DM_MIRROR_RECOVERING;
  const struct field fields[] = {
    { NULL, FIELD_GAUGE, leg->since / NSEC_PER_SEC, "leg_state_since_seconds",
      "When that state began, since 1970." },
    { "by_user", FIELD_FLAG, leg->by_user, NULL, NULL },
    { "stuck", FIELD_FLAG, leg->stuck, "leg_stuck",
      "1 if a leg does not come back before the user does something." },
    { "reachable", FIELD_FLAG, is_used && !leg->unreachable, "leg_reachable",
      "1 if a leg is used, and answers." },
    { "oldest_request", FIELD_GAUGE, leg->oldest_request / NSEC_PER_SEC,
      "leg_oldest_request_seconds", "How long a request has been under way on a leg." },
    { "faults", FIELD_GAUGE, leg->faults, "leg_faults",
      "Failures, and wrong or unreadable blocks, of a leg in 24 hours." },
    { NULL, FIELD_GAUGE, leg->space.size != 0 ? leg->space.free : FIELD_UNKNOWN, "leg_free_bytes",
      "What is free in the file system of a leg, if that is known." },
    { NULL, FIELD_GAUGE, leg->space.size != 0 ? leg->space.wanted : FIELD_UNKNOWN,
      "leg_promised_bytes", "What writes to a leg can still take of its file system." },
    { "out_of_sync", FIELD_GAUGE, leg->out_of_sync, "leg_out_of_sync_bytes", "What a leg lacks." },
    { "repaired", FIELD_COUNTER, leg->repaired, "leg_repaired_bytes",
      "What could not be read on a leg and was written again." },
    { "wrong", FIELD_COUNTER, leg->wrong, "leg_wrong_bytes",
      "What was wrong on a leg and was written again." },
  };

  return array_of (fields, G_N_ELEMENTS (fields));
}
