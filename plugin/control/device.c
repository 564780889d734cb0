/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>
#include <sys/stat.h>

#include "backup/catalog.h"
#include "control/attachment.h"
#include "control/device.h"
#include "control/message.h"
#include "volume/run.h"
#include "volume/snapshots/snapshots.h"

#define LIBVIRT_STATUS "/run/libvirt/qemu/"

/* Two hosts can have one name, and containers share a boot; but each has its own /run/dmio.  The
 * digest has the inode of /run/dmio, since each server makes the directory of its socket again.
 */
char *
device_location (const struct volume *volume)
{
  const char *control = volume_control_path (volume);
  g_autofree char *directory = NULL, *boot = NULL, *text = NULL, *digest = NULL;
  struct stat st = { .st_dev = 0 };

  if (control == NULL)
    return g_strdup ("-");
  directory = g_path_get_dirname (control);

  g_autofree char *parent = g_path_get_dirname (directory);

  stat (parent, &st);
  g_file_get_contents ("/proc/sys/kernel/random/boot_id", &boot, NULL, NULL);
  text = g_strdup_printf ("%s %ju %ju %s", boot != NULL ? boot : "", (uintmax_t)st.st_dev,
                          (uintmax_t)st.st_ino, control);
  digest = g_compute_checksum_for_string (G_CHECKSUM_SHA256, text, -1);
  return g_strndup (digest, 12);
}

/* An idle device does not know yet that its run has ended. */
static void
read_attachment (const struct volume *volume, struct attachment *a)
{
  const char *control = volume_control_path (volume), *run = run_id (volume_run (volume));

  attachment_read (control != NULL ? control : "", a);
  if (a->device != NULL && a->failure == NULL && a->run_id != NULL && run != NULL &&
      strcmp (a->run_id, run) != 0)
    a->failure = g_strdup (ATTACHMENT_STALE);
}

static char *
describe_failure (const struct volume *volume, const struct attachment *a)
{
  g_autofree char *directory = g_path_get_dirname (volume_control_path (volume));
  g_autofree char *name = g_path_get_basename (directory);

  return g_strdup_printf ("the device %s gives only errors: %s; unmount it, and get a new one with "
                          "'dmioctl attach %s%s'",
                          a->device, a->failure, a->is_for_guest ? "--guest " : "", name);
}

static char *
describe_misuse (const char *device)
{
  static const char *const needed[] = { "/var", "/var/lib", "/var/lib/dmio", NULL };
  g_autoptr (GPtrArray) mounts = attachment_list_mounts (device);

  for (guint i = 0; i < mounts->len; i++)
    if (strcmp (mounts->pdata[i], ATTACHMENT_SWAP) == 0)
      return g_strdup_printf ("the device %s holds swap, so the machine can hang when the server "
                              "needs memory; use swapoff(8), and put swap elsewhere",
                              device);
    else if (g_strv_contains (needed, mounts->pdata[i]))
      return g_strdup_printf ("the device %s is mounted on %s, which its server needs in order to "
                              "start; mount it further down, such as on /var/lib/postgresql",
                              device, (const char *)mounts->pdata[i]);
  return NULL;
}

void
device_fetch_for_guest (struct volume *volume)
{
  AUTO_ATTACHMENT a;

  attachment_read (volume_control_path (volume) ?: "", &a);
  if (attachment_serves_guest (&a))
    volume_fetch_for (volume, &(struct guest_device){ a.run_id, a.is_incoming });
}

/* A device here is announced as one on another host is. */
static void
serve_guest (struct volume *volume)
{
  g_autofree char *why = NULL;
  AUTO_ATTACHMENT a;

  attachment_read (volume_control_path (volume) ?: "", &a);
  if (!attachment_serves_guest (&a))
    return;
  run_serve_guest (volume_run (volume), &(struct guest_device){ a.run_id, a.is_incoming });
  if (a.is_incoming)
    run_announce_guest (volume_run (volume), a.run_id, false, &why);
  run_record_incoming (volume_run (volume));
}

bool
device_note_takeover (const struct volume *volume)
{
  const bool is_move = volume != NULL && run_has_had_guest (volume_run (volume));

  if (is_move)
    attachment_note_move (volume_control_path (volume));
  return is_move;
}

void
device_review (struct volume *volume)
{
  AUTO_ATTACHMENT a;

  serve_guest (volume);
  read_attachment (volume, &a);

  const bool works = a.device != NULL && a.failure == NULL;
  g_autofree char *failure = a.failure != NULL ? describe_failure (volume, &a) : NULL;
  g_autofree char *misuse = works ? describe_misuse (a.device) : NULL;

  if (works && !a.is_for_guest)
    run_use (volume_run (volume));
  dm_mirror_set_concern (volume_mirror (volume), DM_MIRROR_DEVICE_FAILED, failure);
  dm_mirror_set_concern (volume_mirror (volume), DM_MIRROR_DEVICE_MISUSED, misuse);
}

/* A write through an incoming device takes the run (G2), so no other client may do that. */
bool
device_admits_writes (const struct volume *volume, pid_t client)
{
  if (!run_is_lent (volume_run (volume)))
    return true;

  AUTO_ATTACHMENT a;

  attachment_read (volume_control_path (volume) ?: "", &a);
  return guest_is_id (run_id (volume_run (volume))) && (a.relay == 0 || a.relay == client);
}

void
device_note_stop (struct volume *volume)
{
  AUTO_ATTACHMENT a;

  read_attachment (volume, &a);
  if (a.device == NULL || a.failure != NULL)
    run_note_stop (volume_run (volume));
}

bool
device_expect_restart (struct volume *v, struct volume_change *change, char **error)
{
  run_expect_restart (volume_run (v));
  return true;
}

GVariant *
device_as_variant (const struct volume *volume, pid_t *relay)
{
  GVariantBuilder object = MESSAGE_OBJECT;
  AUTO_ATTACHMENT a;

  read_attachment (volume, &a);
  *relay = a.relay;
  if (a.device == NULL)
    return message_null ();
  message_put (&object, "path", message_name (a.device));
  message_put (&object, "failure", message_string (a.failure));
  return g_variant_builder_end (&object);
}

/* What libvirt keeps of a running GUEST for its own restart; or NULL. */
static char *
read_libvirt_status (const char *guest)
{
  g_autofree char *path = g_strconcat (LIBVIRT_STATUS, guest, ".xml", NULL), *text = NULL;

  return g_file_get_contents (path, &text, NULL, NULL) && strstr (text, "<domstatus ") != NULL ?
           g_steal_pointer (&text) :
           NULL;
}

/* The guest that has the device of the mirror with this CONTROL socket; or NULL. */
static char *
find_plugged (const char *control)
{
  g_autofree char *runtime = g_path_get_dirname (control), *name = g_path_get_basename (runtime);
  g_autofree char *source = g_strconcat ("/dev/dmio/", name, "'", NULL);
  g_autoptr (GDir) directory = g_dir_open (LIBVIRT_STATUS, 0, NULL);
  const char *file;

  while (directory != NULL && (file = g_dir_read_name (directory)) != NULL) {
    g_autofree char *guest =
      g_str_has_suffix (file, ".xml") ? g_strndup (file, strlen (file) - strlen (".xml")) : NULL;
    g_autofree char *text = guest != NULL ? read_libvirt_status (guest) : NULL;

    if (text != NULL && strstr (text, source) != NULL)
      return g_steal_pointer (&guest);
  }
  return NULL;
}

/* Who uses the device on this host that has the run ID.  No hook runs on the source of a migration,
 * but libvirt has the job in the guest's status.
 */
static void
put_user (GVariantBuilder *object, const struct volume *volume, const char *id)
{
  const char *control = volume_control_path (volume) ?: "";
  AUTO_ATTACHMENT a;

  attachment_read (control, &a);

  const bool is_here = attachment_serves_guest (&a) && strcmp (a.run_id, id) == 0;
  /* The owner may spell the path in another way. */
  g_autofree char *guest = is_here ? find_plugged (control) ?: g_strdup (a.owner) : NULL;
  g_autofree char *text = guest != NULL ? read_libvirt_status (guest) : NULL;
  const bool stays = text != NULL && strstr (text, "migration out") == NULL;

  /* If libvirt keeps its files elsewhere, only the hook's word is left. */
  const bool is_claimed =
    text != NULL || (a.owner != NULL && !g_file_test (LIBVIRT_STATUS, G_FILE_TEST_IS_DIR));

  message_put (object, "resident", message_name (stays ? guest : NULL));
  message_put (object, "unclaimed",
               g_variant_new_boolean (is_here ? !is_claimed : !run_is_lent (volume_run (volume))));
}

GVariant *
device_guest_as_variant (const struct volume *volume)
{
  GVariantBuilder object = MESSAGE_OBJECT;
  AUTO_GUEST_RUN guest = run_guest (volume_run (volume));
  g_autofree char *incoming = run_incoming_guest (volume_run (volume));

  if (guest.id == NULL || (guest.has_ended && incoming == NULL))
    return message_null ();

  message_put (&object, "host", message_string (guest.has_ended ? NULL : guest_host (guest.id)));
  message_put (&object, "incoming", message_string (guest_host (incoming)));
  put_user (&object, volume, guest.id);
  return g_variant_builder_end (&object);
}

bool
device_check_unused (struct volume *v, struct volume_change *change, char **error)
{
  AUTO_GUEST_RUN guest = run_guest (volume_run (v));

  return !run_is_lent (volume_run (v)) ||
         refuse (error,
                 "the volume belongs to a guest on host %s; stop that guest, or if its host is "
                 "down, use 'dmioctl stop' and 'dmioctl start --takeover' here",
                 guest_host (guest.id) ?: "?");
}

bool
device_roll_back (struct volume *v, struct volume_change *change, char **error)
{
  AUTO_ATTACHMENT a;

  read_attachment (v, &a);
  if (a.device != NULL)
    return refuse (
      error, "the volume is attached as %s; unmount it, and use 'dmioctl detach' first", a.device);
  return device_check_unused (v, change, error) && volume_snapshot_rollback (v, change, error);
}

/* The relay names its export before it first connects, and its device only later. */
static bool
is_attached (const struct volume *v, const struct catalog_entry *e)
{
  g_autofree char *export = g_strconcat (CATALOG_EXPORT, catalog_files (e).stem, NULL);
  AUTO_ATTACHMENT a;

  attachment_read_snapshot (volume_control_path (v) ?: "", e->name, &a);
  return a.is_served && a.failure == NULL && g_strcmp0 (a.run_id, export) == 0;
}

void
device_watch_snapshots (struct volume *volume)
{
  g_autofree char *host = device_location (volume);

  snapshots_watch_devices (volume_snapshots (volume), host, is_attached);
}

/* An idle device has no connection, so the volume does not know of it. */
bool
device_delete_snapshot (struct volume *v, struct volume_change *change, char **error)
{
  g_autofree char *directory = g_path_get_dirname (volume_control_path (v) ?: "");
  g_autofree char *mirror = g_path_get_basename (directory);
  AUTO_ATTACHMENT a = { .device = NULL };

  if (!change->cmd.overwrite && catalog_check_name (change->what, NULL))
    attachment_read_snapshot (volume_control_path (v) ?: "", change->what, &a);
  if (a.device != NULL && a.failure == NULL)
    return change->by_rule ||
           refuse (
             error,
             "snapshot '%s' is being read as %s; use 'dmioctl detach %s@%s' first, or --force",
             change->what, a.device, mirror, change->what);
  return volume_snapshot_delete (v, change, error);
}
