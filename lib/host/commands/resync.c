/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "config/dictionary.h"
#include "config/refuse.h"
#include "dm-log/record.h"
#include "host/commands/resync.h"
#include "host/unseen.h"

#define POLL_USEC 200000

/* The checksums of so many bytes of a volume are copied in a second, even on a slow network. */
#define SUMMED_PER_SECOND (UINT64_C (2) << 30)

bool
resync_lacks_sums (GVariant *status)
{
  g_autoptr (GVariant) integrity = value_get_object (status, "integrity");

  return value_get_number (integrity, "copies") < value_get_number (integrity, "all");
}

static uint64_t
snapshot_bytes (GVariant *status, const char *key)
{
  g_autoptr (GVariant) snapshots = value_get_object (status, "snapshots");

  return value_get_number (snapshots, key);
}

static bool
has_problem (GVariant *status, const char *cause)
{
  g_autoptr (GVariant) health = value_get_object (status, "health");
  g_autoptr (GPtrArray) problems = value_get_list (health, "problems");

  for (unsigned int i = 0; i < problems->len; i++)
    if (g_strcmp0 (value_get_string (problems->pdata[i], "cause"), cause) == 0)
      return true;
  return false;
}

/* They follow a dead leg only after its replace, and only while all legs are in sync. */
static bool
is_copying_snapshots (GVariant *status, const GPtrArray *legs)
{
  for (unsigned int i = 0; i < legs->len; i++)
    if (g_strcmp0 (value_get_string (legs->pdata[i], "state"), "in sync") != 0 ||
        !value_get_bool (legs->pdata[i], "reachable"))
      return false;
  return snapshot_bytes (status, "to_copy") > 0 &&
         (has_problem (status, "snapshot-copying") || !has_problem (status, "snapshot-degraded"));
}

bool
resync_has_replaced (GVariant *status, const void *unused)
{
  g_autoptr (GPtrArray) legs = value_get_list (status, "legs");

  for (unsigned int i = 0; i < legs->len; i++)
    if (g_variant_lookup (legs->pdata[i], "replaces", "x", NULL))
      return false;
  return !resync_lacks_sums (status) && !is_copying_snapshots (status, legs);
}

/* The status shows no progress while a copy of the checksums is made. */
static int64_t
patience (GVariant *status)
{
  const uint64_t size = resync_lacks_sums (status) ? value_get_number (status, "size") : 0;

  return RESYNC_STALL_USEC + (int64_t)(size / SUMMED_PER_SECOND) * G_USEC_PER_SEC;
}

/* The bytes that the legs lack which are being resynced, and that have no checksums yet.  With
 * critical health there may be nothing to copy from, so then only progress counts.
 */
static uint64_t
count_left (GVariant *status, bool *is_copying)
{
  g_autoptr (GPtrArray) legs = value_get_list (status, "legs");
  g_autoptr (GVariant) integrity = value_get_object (status, "integrity");
  g_autoptr (GVariant) health = value_get_object (status, "health");
  uint64_t left = value_get_number (integrity, "to_fill") + snapshot_bytes (status, "to_copy");

  *is_copying = false;
  for (unsigned int i = 0; i < legs->len; i++)
    if (g_strcmp0 (value_get_string (legs->pdata[i], "state"), "recovering") == 0) {
      left += value_get_number (legs->pdata[i], "out_of_sync");
      *is_copying |= value_get_bool (legs->pdata[i], "reachable");
    }
  *is_copying &= !value_get_bool (status, "paused") &&
                 g_strcmp0 (value_get_string (health, "level"), "critical") != 0;
  return left;
}

static bool
refuse_stall (GVariant *status, char **error)
{
  g_autoptr (GVariant) health = value_get_object (status, "health");
  g_autoptr (GPtrArray) problems = value_get_list (health, "problems");
  g_autoptr (GString) text = g_string_new ("its resync does not go on");

  if (value_get_bool (status, "paused"))
    g_string_append (text, "; it is paused until 'dmioctl resume'");
  for (unsigned int i = 0; i < problems->len; i++) {
    g_autofree char *problem = value_get_line (problems->pdata[i], "text");

    if (value_get_bool (problems->pdata[i], "holds_wait"))
      g_string_append_printf (text, "; %s", problem);
  }
  return refuse (error, "%s; mend that, and run this command again", text->str);
}

bool
resync_await (struct callee *c, resync_test *is_done, const void *context, char **error)
{
  const struct host *host = callee_host (c);
  int64_t moved_at = g_get_monotonic_time ();
  uint64_t before = 0, verified = 0, most = 0;

  for (;;) {
    g_autoptr (GVariant) status = callee_call (c, "status", NULL, error);
    bool is_copying;
    const uint64_t left = count_left (status, &is_copying);
    const uint64_t shown = left + snapshot_bytes (status, "to_verify");

    if (is_copying || left < before || snapshot_bytes (status, "verified") > verified)
      moved_at = g_get_monotonic_time ();
    if (status == NULL || is_done (status, context) ||
        g_get_monotonic_time () - moved_at > patience (status)) {
      host->ops->progress (host->context, 0, 0);
      return status != NULL && (is_done (status, context) || refuse_stall (status, error));
    }
    before = left;
    verified = snapshot_bytes (status, "verified");
    most = MAX (most, shown);
    if (most > 0)
      host->ops->progress (host->context, most - shown, most);
    g_usleep (POLL_USEC);
  }
}

bool
resync_is_possible (const struct inventory_volume *v, char **error)
{
  if (record_has (v->log->record, RECORD_CREATE, RECORD_CREATE_BEGUN))
    return refuse (error, "'dmioctl create' has not finished; run that command again");
  if (v->rescued_as != NULL && (v->is_given_up || v->server == NULL))
    return refuse (error, "it %s", v->rescue_advice);
  return inventory_has_majority (v, NULL) ||
         refuse (error, "no majority of its machines has it; bring more of them back, or rescue it "
                        "with 'dmioctl create --from'");
}

bool
resync_check_unseen (const struct host *host, const struct inventory *all,
                     const struct inventory_machine *only)
{
  const unsigned int silent = all->machines->len - all->surveys->len;
  const unsigned int unseen = unseen_report (host, all, NULL);

  unseen_check_members (host, all, only);
  if (silent < (all->volumes->len > 0 ? DM_LOG_LEAST_VOTERS : 1))
    return unseen == 0;
  host_fail (
    host,
    "%u %s not answer, so whole volumes may have been missed; see 'dmioctl machine list', name "
    "other machines with 'dmioctl machine add ADDRESS', and run this command again",
    silent, silent == 1 ? "machine does" : "machines do");
  return false;
}

bool
resync_check_silent (const struct host *host, const struct inventory *all)
{
  return resync_check_unseen (host, all, NULL);
}

bool
resync_has_lost_blocks (const struct inventory_volume *v)
{
  return v != NULL && inventory_damage (v) & DAMAGE_FAILS_READS;
}

bool
resync_note_lost_blocks (const struct host *host, const struct inventory_volume *v)
{
  if (!resync_has_lost_blocks (v))
    return false;
  host_note (host,
             "volume '%s' has lost blocks, whose reads fail; while it runs, 'dmioctl status -v %s' "
             "lists them; write them again from a backup",
             v->name, v->name);
  return true;
}
