/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include "base/small-file.h"
#include "block-device/fan-out.h"
#include "cluster/inventory.h"
#include "cluster/tombstone.h"
#include "volume/members/cluster.h"
#include "volume/volume-private.h"

/* Far more than the locations of all voters take. */
#define MAX_VOTERS_BYTES (1 << 20)

/* The file only says whom to ask: the machines decide what the volume is. */
static void
add_kept_voters (const struct volume *v, GStrvBuilder *addresses)
{
  const char *path = v->params.voters;
  g_autofree char *text = NULL;
  size_t length;
  const int r = path != NULL ? small_file_read (path, MAX_VOTERS_BYTES, &text, &length) : -ENOENT;

  if (r < 0 && r != -ENOENT)
    owner_error (&v->owner, "voters=%s: %s", path, g_strerror (-r));
  if (r >= 0)
    cluster_add_voters (addresses, text);
}

void
cluster_add_voters (GStrvBuilder *addresses, const char *text)
{
  if (!g_str_has_prefix (text, CLUSTER_VOTERS_MARK))
    return;

  g_auto (GStrv) lines = g_strsplit (text + strlen (CLUSTER_VOTERS_MARK), "\n", -1);
  for (char **line = lines; *line != NULL; line++) {
    g_autofree char *address = machine_address_of (*line, REPLICA_LOG);

    if (address != NULL)
      g_strv_builder_add (addresses, address);
  }
}

/* The machines whose copies of the log are gone or erased, and those of voters=; unless a majority
 * of the copies is well.
 */
static char **
find_retired (struct volume *v, struct inspections *seen)
{
  g_autoptr (GStrvBuilder) addresses = g_strv_builder_new ();
  unsigned int well = 0, voters = 0;

  FOR_EACH_DEVICE (struct device, d, v->devices, DEVICE_COPY) {
    g_autofree char *address = machine_address_of (d->id, REPLICA_LOG);
    const struct membership *log = address != NULL ? inspect (seen, d->spec)->log : NULL;

    if (log != NULL && strcmp (log->log.uuid, v->params.volume) == 0) {
      well++;
      voters = MAX (voters, log->log.voters);
    }
    else if (address != NULL && (d->region.bdev != NULL || d->is_absent))
      g_strv_builder_add (addresses, address);
  }
  if (well > voters / 2)
    return NULL;
  add_kept_voters (v, addresses);
  return g_strv_builder_end (addresses);
}

static bool
has_other_voter (const struct inventory_volume *found, const GPtrArray *named)
{
  for (unsigned int i = 0; i < found->voters->len; i++) {
    const struct inventory_member *m = &g_array_index (found->voters, struct inventory_member, i);
    bool is_named = false;

    for (unsigned int k = 0; k < named->len && m->spec != NULL; k++) {
      g_autofree char *text = spec_absolute_text (named->pdata[k]);

      is_named |= strcmp (text, m->spec) == 0;
    }
    if (m->is_found && m->spec != NULL && !is_named)
      return true;
  }
  return false;
}

static void
name_members (GPtrArray *specs, const GArray *members)
{
  g_ptr_array_set_size (specs, 0);
  for (unsigned int i = 0; i < members->len; i++) {
    const struct inventory_member *m = &g_array_index (members, struct inventory_member, i);
    struct spec *spec =
      m->spec != NULL ? (m->slot < 0 ? spec_parse_log : spec_parse_region) (m->spec, NULL) : NULL;

    if (spec != NULL)
      g_ptr_array_add (specs, spec);
  }
}

bool
cluster_follow (struct volume *v, struct named_members *given, struct inspections *seen,
                char **error)
{
  const struct params *p = &v->params;

  if (p->log_quorum != LOG_QUORUM_MAJORITY || p->volume == NULL || p->init != INIT_NOT_SAID)
    return false;

  g_auto (GStrv) addresses = find_retired (v, seen);
  if (addresses == NULL || *addresses == NULL)
    return false;

  g_autoptr (Inventory) all = inventory_seek ((const char *const *)addresses,
                                              (const char *const[]){ p->volume, NULL }, p->timeout);
  const struct inventory_volume *found = inventory_volume (all, p->volume);
  g_autofree char *destroyed = tombstone_destroyed (all->surveys, p->volume, NULL);

  if (destroyed != NULL)
    return refuse (error, "the volume was destroyed; 'dmioctl destroy %s' forgets it on this host",
                   destroyed);
  if (found == NULL || !has_other_voter (found, given->logs))
    return false;
  owner_message (&v->owner, "the volume has left the machines that are named; it is started where "
                            "they say that it is now");
  name_members (given->logs, found->voters);
  name_members (given->regions, found->legs);
  return true;
}

/* True if the machine of the log copy D answers, and has no such export of the volume UUID. */
static bool
is_gone (const struct device *d, const char *uuid)
{
  char use[REPLICA_USE];

  if (d->region.bdev == NULL)
    return d->is_absent;
  replica_set_use (use, true, uuid);
  return d->region.bdev->leg_server != NULL &&
         strcmp (d->region.bdev->leg_server->replica.use, use) != 0;
}

/* The log copy D is gone.  Its machine may have kept the note of a rescue. */
static bool
check_tombstone (const struct volume *v, const struct device *d, const char *uuid, char **error)
{
  g_autofree char *address = machine_address_of (d->id, REPLICA_LOG);
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_autoptr (Survey) s = address != NULL ? survey_take (address, v->params.timeout, &why) : NULL;
  g_autofree char *other =
    s != NULL ? rescue_name (g_hash_table_lookup (s->tombstones, uuid), uuid) : NULL;

  return other == NULL ||
         refuse (error,
                 "the volume was rescued as '%s' and then destroyed, says %s; use that one, or "
                 "remove .tombstones/%s there to serve both",
                 other, address, uuid);
}

/* The question to the machines of the log copies whether the volume was rescued. */
struct rescue_check {
  const struct volume *v;
  const char *uuid;
  const GPtrArray *copies;
  char *refusals[DM_IO_MAX_REGIONS];
};

static void
check_rescue_note (void *rescue_check, unsigned int i)
{
  struct rescue_check *c = rescue_check;
  const struct device *d = c->copies->pdata[i];
  g_autofree char *name = d->region.bdev != NULL && d->region.bdev->leg_server != NULL ?
                            machine_volume_of (d->id, REPLICA_LOG) :
                            NULL;
  g_autofree char *note =
    name != NULL ? machine_read_note (d->id, NOTE_RESCUED, c->v->params.timeout) : NULL;
  g_autofree char *other = rescue_name (note, c->uuid);

  if (other != NULL)
    refuse (&c->refusals[i],
            "the volume was rescued as '%s' while most of its machines were away, says "
            "%s; use that one, or serve both with 'dmioctl start %s --ignore-rescue'",
            other, d->id, name);
  else if (is_gone (d, c->uuid))
    check_tombstone (c->v, d, c->uuid, &c->refusals[i]);
}

bool
cluster_check_rescue (struct volume *v, const char *uuid, char **error)
{
  if (v->params.readonly && !v->owner.is_dry_run)
    return true;

  g_autoptr (GPtrArray) copies = devices_list (v->devices, DEVICE_COPY);
  struct rescue_check c = { v, uuid, .copies = copies };
  bool ok = true;

  fan_out (fan_out_first (copies->len), ULONG_MAX, check_rescue_note, &c);
  for (guint i = 0; i < copies->len; i++) {
    ok = ok && (c.refusals[i] == NULL || refuse (error, "%s", c.refusals[i]));
    g_free (c.refusals[i]);
  }
  return ok;
}
