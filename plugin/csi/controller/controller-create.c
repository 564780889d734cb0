/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* New volumes, and the room for them. */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "base/value.h"
#include "cluster/placement.h"
#include "cluster/room.h"
#include "csi/access.h"
#include "csi/controller/controller-private.h"
#include "csi/host.h"
#include "csi/pods/guard.h"
#include "dm-log/record.h"

#define DEFAULT_SIZE (INT64_C (1) << 30)
#define MAX_COPIES 16
#define KUBERNETES_PREFIX "csi.storage.k8s.io/"

/* The parameters of a StorageClass. */
struct settings {
  uint64_t copies;
  bool witness, checksums, thick;
};

static unsigned int
count_voters (const struct settings *wanted)
{
  return MAX (wanted->copies + wanted->witness, DM_LOG_LEAST_VOTERS);
}

static bool
parse_class (struct call *c, struct settings *wanted)
{
  g_autoptr (GPtrArray) pairs = value_get_list (c->request, "parameters");
  bool refuses_witness = false;

  *wanted = (struct settings){ DM_LOG_LEAST_VOTERS, .checksums = true };
  for (guint i = 0; i < pairs->len; i++) {
    const char *key = value_get_string (pairs->pdata[i], "key"),
               *value = value_get_string (pairs->pdata[i], "value");
    bool *flag = value_is (key, "witness")   ? &wanted->witness :
                 value_is (key, "checksums") ? &wanted->checksums :
                 value_is (key, "thick")     ? &wanted->thick :
                                               NULL;

    if (flag != NULL && value_parse_bool (value, flag) != NULL)
      return call_fail (c, CALL_INVALID_ARGUMENT, "parameter %s: say true or false", key);
    if (value_is (key, "copies") &&
        !g_ascii_string_to_unsigned (value, 10, 1, MAX_COPIES, &wanted->copies, NULL))
      return call_fail (c, CALL_INVALID_ARGUMENT, "parameter copies: give a number from 1 to %d",
                        MAX_COPIES);
    if (flag == NULL && !value_is (key, "copies") && !g_str_has_prefix (key, KUBERNETES_PREFIX))
      return call_fail (c, CALL_INVALID_ARGUMENT,
                        "there is no parameter '%s'; there are copies, witness, checksums, thick "
                        "and " KUBERNETES_PREFIX "fstype",
                        key);
    refuses_witness |= flag == &wanted->witness && !wanted->witness;
  }
  return !refuses_witness || wanted->copies >= DM_LOG_LEAST_VOTERS ||
         call_fail (c, CALL_INVALID_ARGUMENT,
                    "fewer than three copies need a witness; leave that parameter out");
}

/* The largest volume that so many of MACHINES could each hold in full; a thick one, now. */
static uint64_t
largest_volume (const GPtrArray *machines, uint64_t copies, bool is_thick)
{
  uint64_t *sizes = g_new0 (uint64_t, machines->len + 1);
  uint64_t largest = 0;

  for (guint i = 0; i < machines->len; i++) {
    const struct survey *s = ((const struct inventory_machine *)machines->pdata[i])->survey;
    const struct room room = room_of_survey (s);
    const uint64_t free = room_available (&room);

    sizes[i] = room_largest_leg (s);
    if (is_thick)
      sizes[i] = MIN (sizes[i], room_minus (free, room_for_log (free, free)));
  }
  for (guint i = 0; i < machines->len; i++) {
    uint64_t as_large = 0;

    for (guint other = 0; other < machines->len; other++)
      as_large += sizes[other] >= sizes[i];
    if (as_large >= copies)
      largest = MAX (largest, sizes[i]);
  }
  g_free (sizes);
  return largest - largest % SIZE_UNIT;
}

bool
controller_get_capacity (struct call *c)
{
  AUTO_CALL trial = { .request = g_variant_ref (c->request) };
  struct settings wanted;
  int64_t least;

  if (!parse_class (c, &wanted))
    return false;

  g_autoptr (Volumes) seen = volumes_take ();
  g_autoptr (GPtrArray) machines = placement_choose (
    seen->all, &(struct placement_wish){ "", .size = 1 }, seen->all->machines->len);
  const bool is_possible =
    access_check_all (&trial, &least) && machines->len >= count_voters (&wanted);
  return call_reply (c,
                     g_variant_new_parsed (
                       "{'available_bytes': <%x>, 'largest_bytes': <{'value': <%x>}>}",
                       is_possible ? room_for_copies (machines, wanted.copies) : 0,
                       is_possible ? largest_volume (machines, wanted.copies, wanted.thick) : 0));
}

/*----------------------------------------------------------------------
 * CreateVolume
 */

struct creation {
  const char *name;
  struct settings wanted;
  int64_t least, size;
  const char *origin; /* the volume that is cloned, or NULL */
  const char *from;   /* the id of a snapshot, or NULL */
  GPtrArray *drained; /* machines that get no leg */
};

static bool
refuse_damaged (struct call *c, const struct creation *n)
{
  return call_fail (c, CALL_FAILED_PRECONDITION,
                    "'%s' has blocks that no copy has right; use another source, or 'dmioctl "
                    "create --salvage --from' on a snapshot",
                    n->origin ?: n->from);
}

static bool
check_source (struct call *c, const struct volumes *seen, struct creation *n)
{
  const struct inventory_volume *origin =
    n->origin != NULL ? volumes_need (c, seen, n->origin) : NULL;
  struct catalog_entry e = { .sectors = 0 };

  /* One copy at a time, so that each finds the room that it has seen. */
  if (n->from != NULL && !call_claim (c, "a clone or restore"))
    return false;
  if (n->origin != NULL && (origin == NULL || !call_claim (c, n->origin)))
    return false;
  if (origin == NULL && n->from != NULL &&
      !(controller_find_snapshot (c, seen, n->from, &e) && catalog_is_readable (&e)))
    return call_fail (c, CALL_NOT_FOUND, "there is no snapshot '%s'", n->from);
  if (e.state == CATALOG_DAMAGED ||
      (origin != NULL && inventory_damage (origin) & DAMAGE_FAILS_READS))
    return refuse_damaged (c, n);

  const int64_t size =
    origin != NULL ? volumes_size (origin) : (int64_t)e.sectors * DM_IO_SECTOR_SIZE;
  return controller_choose_size (c, MAX (n->least, size), size ?: DEFAULT_SIZE, &n->size);
}

static bool
snapshot_origin (struct call *c, const struct volumes *seen, const struct creation *n)
{
  if (n->origin == NULL)
    return true;
  if (!controller_take_snapshot (c, volumes_need (c, seen, n->origin), strchr (n->from, '@') + 1))
    return false;

  g_autoptr (Volumes) after = volumes_take ();
  struct catalog_entry e;
  return controller_find_snapshot (c, after, n->from, &e) &&
         (e.state != CATALOG_DAMAGED || refuse_damaged (c, n));
}

/* A machine that does not answer may be large enough. */
static bool
check_size (struct call *c, const struct volumes *seen, const struct creation *n)
{
  uint64_t largest = 0;

  for (guint i = 0; i < seen->all->machines->len; i++) {
    const struct inventory_machine *m = seen->all->machines->pdata[i];

    largest = MAX (largest, m->survey != NULL ? room_largest_leg (m->survey) : UINT64_MAX);
  }
  return (uint64_t)n->size <= largest ||
         call_fail (c, CALL_OUT_OF_RANGE,
                    "no node can hold a volume of more than %" PRIu64 "Mi; ask for less",
                    largest / SIZE_UNIT);
}

/* The provisioner takes RESOURCE_EXHAUSTED as the end, so that needs proof that nothing is left. */
static bool
check_room (struct call *c, const struct volumes *seen, const struct creation *n)
{
  const struct placement_wish leg = { n->name, n->size, n->wanted.thick ? n->size : 0, n->drained,
                                      .is_thick = n->wanted.thick };
  g_autoptr (GPtrArray) legs = placement_choose (seen->all, &leg, n->wanted.copies);
  g_autoptr (GPtrArray) voters = placement_choose (
    seen->all, &(struct placement_wish){ .name = n->name }, count_voters (&n->wanted));
  g_autofree char *why = placement_explain (seen->all, &leg);

  for (guint i = 0; i < seen->all->surveys->len; i++)
    if (survey_find (seen->all->surveys->pdata[i], n->name) != NULL)
      return true;
  if (!check_size (c, seen, n))
    return false;
  if (legs->len < n->wanted.copies || voters->len < count_voters (&n->wanted))
    return call_fail (c, CALL_RESOURCE_EXHAUSTED,
                      "the volume needs %u leg servers, %" PRIu64 " of them with room for it%s%s",
                      count_voters (&n->wanted), n->wanted.copies,
                      n->drained->len > 0 ? " and a guard that answers" : "", why);
  return (uint64_t)n->size <= largest_volume (legs, legs->len, false) ||
         call_fail (
           c, CALL_RESOURCE_EXHAUSTED,
           "fewer than %u nodes could ever hold the volume; ask for less, or add larger nodes%s",
           legs->len, why);
}

static bool
run_create (struct call *c, const struct creation *n)
{
  g_autofree char *size = g_strdup_printf ("%" PRId64, n->size),
                  *copies = g_strdup_printf ("%" PRIu64, n->wanted.copies);
  g_autoptr (GStrvBuilder) words = g_strv_builder_new ();

  g_strv_builder_add_many (words, "dmioctl", "create", n->name, "--size", size, "--copies", copies,
                           "--rebuild-after", host.rebuild_after ?: "off", NULL);
  if (n->wanted.thick)
    g_strv_builder_add (words, "--thick");
  if (!n->wanted.checksums)
    g_strv_builder_add (words, "--no-integrity");
  if (n->from != NULL)
    g_strv_builder_add_many (words, "--from", n->from, NULL);
  for (guint i = 0; i < n->drained->len; i++)
    g_strv_builder_add_many (
      words, "--not-on", ((const struct inventory_machine *)n->drained->pdata[i])->address, NULL);

  g_auto (GStrv) argv = g_strv_builder_end (words);
  return process_must_dmioctl (c, (const char *const *)argv);
}

/* 'dmioctl create' adds witnesses only up to three voters. */
static bool
add_witness (struct call *c, const struct creation *n)
{
  g_autoptr (Volumes) seen = volumes_take ();
  const struct inventory_volume *v = volumes_need (c, seen, n->name);
  g_autoptr (GPtrArray) taken = g_ptr_array_new ();

  if (v == NULL || v->voters->len >= count_voters (&n->wanted))
    return v != NULL;
  for (guint i = 0; i < v->voters->len; i++)
    g_ptr_array_add (taken,
                     (void *)g_array_index (v->voters, struct inventory_member, i).place.machine);

  g_autoptr (GPtrArray) chosen = placement_choose (
    seen->all, &(struct placement_wish){ "", .without = taken, .voters = taken }, 1);
  if (chosen->len == 0)
    return call_fail (c, CALL_UNAVAILABLE, "no leg server is left for the witness");

  g_autofree char *witness = g_strconcat (
    ((const struct inventory_machine *)chosen->pdata[0])->address, MACHINE_WITNESS, NULL);
  return volumes_configure (c, seen, v) && DMIOCTL (c, "start", "--takeover-if-dead", n->name) &&
         DMIOCTL (c, "-m", n->name, "add", witness);
}

static bool
check_same (struct call *c, const struct inventory_volume *v, struct creation *n)
{
  n->size = volumes_size (v);
  return (controller_size_fits (c, n->size) && n->size >= n->least &&
          v->legs->len == n->wanted.copies && (v->log->super.sums != 0) == n->wanted.checksums &&
          record_has (v->log->record, RECORD_THICK, NULL) == n->wanted.thick &&
          record_has_source (v->log->record, n->from)) ||
         call_fail (c, CALL_ALREADY_EXISTS,
                    "there is a volume '%s' with another size, another source or other parameters",
                    n->name);
}

static bool
create (struct call *c, struct creation *n)
{
  g_autoptr (Volumes) seen = volumes_take ();
  /* Any other volume survives the deletion of one node (Q22). */
  g_autoptr (GPtrArray) drained =
    n->wanted.copies == 1 ? guard_find_drained (seen) : g_ptr_array_new ();
  const struct inventory_volume *v;

  n->drained = drained;

  bool ok = volumes_look_up (c, seen, n->name, &v) &&
            (v != NULL ? check_same (c, v, n) :
                         check_source (c, seen, n) && check_room (c, seen, n) &&
                           snapshot_origin (c, seen, n) && run_create (c, n));

  if (ok && n->wanted.witness && n->wanted.copies >= DM_LOG_LEAST_VOTERS)
    ok = add_witness (c, n);
  ok &= controller_forget (c, n->name);
  ok &= n->origin == NULL || c->code == CALL_ABORTED || controller_drop_snapshot (c, n->from);
  n->drained = NULL;
  return ok;
}

bool
controller_create_volume (struct call *c)
{
  const char *given = call_need (c, "name");
  g_autofree char *name = volumes_name_for (given ?: "");
  g_autoptr (GPtrArray) accesses = value_get_list (c->request, "accesses"),
                        changeable = value_get_list (c->request, "mutable_parameters");
  g_autoptr (GVariant) source = value_get_object (c->request, "source"),
                       snapshot = value_get_object (source, "snapshot"),
                       volume = value_get_object (source, "volume");
  struct creation n = { name, .origin = value_get_string (volume, "volume_id") };
  g_autofree char *temporary =
    n.origin != NULL ? g_strconcat (n.origin, "@" CLONE_PREFIX, name, NULL) : NULL;

  n.from = temporary ?: value_get_string (snapshot, "snapshot_id");
  if (given == NULL || accesses->len == 0)
    return call_fail (c, CALL_INVALID_ARGUMENT, "the request has no volume capabilities");
  if (changeable->len > 0)
    return call_fail (c, CALL_INVALID_ARGUMENT,
                      "no parameter is mutable; leave out the VolumeAttributesClass");
  if (source != NULL && (snapshot == NULL) == (volume == NULL))
    return call_fail (c, CALL_INVALID_ARGUMENT, "a source is either a snapshot or a volume");
  if (!access_check_all (c, &n.least) || !parse_class (c, &n.wanted) || !call_claim (c, name) ||
      !controller_forget (c, name) || !create (c, &n))
    return false;

  GVariant *made =
    g_variant_new_parsed ("{'volume_id': <%s>, 'capacity_bytes': <%x>}", name, n.size);
  return call_reply (
    c, g_variant_new_parsed ("{'volume': %v}",
                             source != NULL ? message_with (made, "source", source) : made));
}
