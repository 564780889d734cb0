/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "cluster/machine.h"
#include "tool/status/status-private.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"

#define REPLACE "replace LEG NEW"

static const struct {
  const char *cause;
  struct advice advice;
} causes[] = {
  { "writes-refused", { NULL, "Bring back the legs or machines that are away, then:", "wait" } },
  { "leg-stuck",
    { "The volume has one copy less.",
      "Mend that, or put another disk or file in its place:", REPLACE } },
  { "leg-not-in-sync",
    { "The volume has one copy less.",
      "If it returns, it gets what it has missed by itself.  Or replace it:", REPLACE } },
  { "leg-unreachable", { "It fails if that lasts.", "Check its disk or server, then:", "wait" } },
  { "leg-unflushed",
    { NULL, "That data is written again.  If this recurs, replace it:", REPLACE } },
  { "leg-hanging", { "Writes may wait for it.", "Take it out until it answers:", "fail LEG" } },
  { "leg-slow", { NULL, "If its disk is failing, replace it:", REPLACE } },
  { "leg-unreliable", { NULL, "Replace it before it fails for good:", REPLACE } },
  { "no-flush", { NULL, "Use a server that can flush, such as 'nbdkit dmio-leg'.", NULL } },
  { "space-low", { NULL, "Make room there, or run fstrim(8) in the volume.", NULL } },
  { "reconciling", { "Nothing is lost.", "None is needed.  To follow it:", "wait" } },
  { "replacing", { NULL, "None is needed.  To follow it:", "wait" } },
  { "replace-stuck", { NULL, "Mend the cause, or give that up.", NULL } },
  { "log-copy-unused", { NULL, "Bring it back, or keep that copy elsewhere:", "log list" } },
  { "log-copy-unreachable", { NULL, "Check its disk or server, then:", "wait" } },
  { "checksum-copy-unused", { NULL, "See why:", "events --since 0 --timeout 0" } },
  { "checksums-filling",
    { "They are not verified so far.", "None is needed.  To follow it:", "wait" } },
  { "damage-repairable",
    { "Clients get the right data while a leg that has it is in sync.",
      "Repair them:", "scrub start --repair" } },
  { "damage-undecided",
    { NULL, "Choose a leg, or restore them.  To see where they are:", "status -v" } },
  { "damage-unreadable",
    { "Reads of them fail.",
      "Try again, or restore them from a backup:", "scrub start --repair" } },
  { "damage-lost",
    { "Reads of them fail.",
      "Try again, or restore them from a backup:", "scrub start --repair" } },
  { "no-takeover",
    { "If this host is lost, the volume stays down.",
      "Replace that member by a machine, or mend the key or the network.", NULL } },
  { "label-damaged", { NULL, "Replace that disk.", NULL } },
  { "spare-unusable",
    { "It would not replace a leg.",
      "Bring it back, or else forget it, and add another:", "spare remove SPARE" } },
  { "state-unwritable", { NULL, "Make room in its file system, or make that writable.", NULL } },
  { "device-failed", { "The volume itself is unharmed.", "Unmount it, and then:", "attach" } },
  { "snapshot-copying", { NULL, "Nothing, once all legs are in sync:", "wait" } },
  { "snapshot-degraded",
    { "The volume itself is unharmed.", "Mend that, or delete the snapshot:", "snapshot list" } },
  { "rolling-back", { "Clients are refused.", "Mend what fails, if anything, and then:", "wait" } },
};

static bool
is_being_replaced (GVariant *status, GVariant *leg)
{
  g_autoptr (GPtrArray) legs = value_get_list (status, "legs");
  gint64 old;

  for (guint i = 0; i < legs->len; i++)
    if (g_variant_lookup (legs->pdata[i], "replaces", "x", &old) &&
        (uint64_t)old == value_get_number (leg, "number"))
      return true;
  return false;
}

/* The new leg of a replace that cannot go on. */
static bool
is_dead_replacement (GVariant *leg)
{
  const char *state = value_get_string (leg, "state") ?: "";
  gint64 old;

  return g_variant_lookup (leg, "replaces", "x", &old) && !value_get_bool (leg, "by_user") &&
         (strcmp (state, "failed") == 0 || strcmp (state, "missing") == 0);
}

/* True if an object in this LIST of the status has that VALUE. */
static bool
lists (GVariant *status, const char *list, const char *key, const char *value)
{
  g_autoptr (GPtrArray) objects = value_get_list (status, list);

  for (guint i = 0; i < objects->len; i++)
    if (g_strcmp0 (value_get_string (objects->pdata[i], key), value) == 0)
      return true;
  return false;
}

/* A block that a resync has skipped is listed as lost.  No scrub runs before the resync has ended.
 */
static bool
is_held_up (GVariant *status, const char *cause, GVariant *leg)
{
  const bool is_waiting = leg != NULL && strcmp (cause, "leg-not-in-sync") == 0 &&
                          g_strcmp0 (value_get_string (leg, "state"), "recovering") == 0;

  return (is_waiting || strcmp (cause, "replacing") == 0 || strcmp (cause, "writes-refused") == 0 ||
          strcmp (cause, "damage-unreadable") == 0) &&
         lists (status, "legs", "state", "recovering") &&
         lists (status, "damage", "kind", "unreadable");
}

static struct advice
advise_held_up (GVariant *status, const char *cause)
{
  const char *effect = "Blocks that cannot be read may hold up the resync.";

  if (lists (status, "missing_features", "feature", "lost-blocks"))
    return (struct advice){
      effect, "Write them again; 'status -v' names them.  Or let it go on without them:", "upgrade"
    };
  if (strcmp (cause, "writes-refused") == 0)
    return (struct advice){
      effect,
      "If it does not end and no other leg can return, allow writes to one leg, and restart:",
      "set quorum=1"
    };
  return (struct advice){
    effect,
    "If it does not end, check the cable, or write them again.  To see where they are:", "status -v"
  };
}

static bool
has_leg_beside (GVariant *status, const char *place)
{
  g_autoptr (GPtrArray) legs = value_get_list (status, "legs");

  for (guint i = 0; i < legs->len; i++) {
    g_autofree char *vote = machine_log_of (value_get_string (legs->pdata[i], "spec") ?: "");

    if (g_strcmp0 (vote, place) == 0)
      return true;
  }
  return false;
}

/* The voters that are not open have no number, and share a problem that has none.  Without a
 * majority no copy is in use, and no vote can move.
 */
char *
advice_lost_witness (GVariant *status, GVariant *problem)
{
  g_autoptr (GVariant) log = value_get_object (status, "log");
  g_autoptr (GPtrArray) copies = text_log_copies (log);
  char *address = NULL;
  gint64 wanted = -1;

  if (g_strcmp0 (value_get_string (problem, "cause"), "log-copy-unused") != 0 ||
      !value_get_bool (log, "majority") || value_get_number (log, "copies") == 0)
    return NULL;
  g_variant_lookup (problem, "copy", "x", &wanted);
  for (guint i = 0; i < copies->len && address == NULL; i++) {
    const char *place = value_get_string (copies->pdata[i], "place");
    gint64 number = -1;

    g_variant_lookup (copies->pdata[i], "number", "x", &number);
    if (number == wanted && place != NULL && !has_leg_beside (status, place))
      address = machine_address_of (place, REPLICA_LOG);
  }
  return address;
}

struct advice
advice_for (GVariant *status, GVariant *problem, GVariant *leg)
{
  const char *cause = value_get_string (problem, "cause") ?: "";
  const bool is_paused = value_get_bool (status, "paused");
  const struct advice resume = { "Recovery is paused.", "Let it go on:", "resume" };
  g_autoptr (GVariant) guest = value_get_object (status, "guest");
  g_autofree char *witness = advice_lost_witness (status, problem);

  if (witness != NULL)
    return (struct advice){ NULL, "Bring that witness back, or give its vote to another machine:",
                            "replace WITNESS NEW" MACHINE_WITNESS };
  if (leg != NULL && is_dead_replacement (leg))
    return (struct advice){ "The replace waits for it.",
                            "Bring it back, or give the old leg to 'dmioctl replace --cancel', and "
                            "begin another replace.",
                            NULL };
  if (is_paused && (strcmp (cause, "replacing") == 0 || strcmp (cause, "reconciling") == 0))
    return resume;
  if (!is_paused && is_held_up (status, cause, leg))
    return advise_held_up (status, cause);
  if (leg != NULL && strcmp (cause, "leg-stuck") == 0 &&
      strstr (value_get_string (leg, "reason") ?: "", "split brain") != NULL)
    return (
      struct advice){ "It has writes that the volume lacks, and is left as it is.",
                      "To save those, take it out with 'fail', and make another mirror of it with "
                      "'create NEW --from'.  To give them up:",
                      "add --overwrite LEG" };
  if (leg != NULL && strcmp (cause, "leg-not-in-sync") == 0) {
    const char *state = value_get_string (leg, "state") ?: "";
    const bool is_coming = strcmp (state, "recovering") == 0 || strcmp (state, "out of sync") == 0;

    if (is_being_replaced (status, leg))
      return (struct advice){ "The volume has one copy less until it is replaced.", NULL, NULL };
    if (value_get_bool (leg, "by_user"))
      return (struct advice){ "The volume has one copy less.", "To use it again:", "add LEG" };
    if (is_coming && is_paused)
      return resume;
    if (is_coming)
      return (struct advice){ "It is not a whole copy yet.",
                              "None is needed.  To follow it:", "wait" };
  }
  if (guest != NULL && strcmp (cause, "device-failed") == 0)
    return (struct advice){ "The volume itself is unharmed.",
                            "End the guest on this host, and then:", "stop" };
  for (size_t i = 0; i < G_N_ELEMENTS (causes); i++)
    if (strcmp (cause, causes[i].cause) == 0)
      return causes[i].advice;
  return (struct advice){ NULL, NULL, NULL };
}
