/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl libvirt-hook GUEST OPERATION ...', which libvirt runs with the guest's XML on its input.
 * What this prints on stdout would replace the XML, and what it prints on stderr reaches the user
 * of virsh.
 *
 * libvirt says "prepare" before any start, and "release" on a host that the guest has left or has
 * failed to start on.  On the target of a migration it says "migrate" first, which leaves a mark
 * for "prepare".  But nothing follows if libvirt then refuses the guest, or only copies its
 * definition. So the mark is only a hint, and the arguments of qemu decide: "started" fails if a
 * guest was booted on an incoming device, and such a device gives it errors.
 */

#include <config.h>

#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/clock.h"
#include "control/program.h"
#include "devices/write-gate.h"
#include "dm-log/record.h"
#include "host/call.h"
#include "host/files.h"
#include "tool/attach/attach-private.h"
#include "tool/attach/guest.h"
#include "tool/attach/libvirt-xml.h"
#include "tool/die.h"
#include "tool/dmioctl-value.h"

#define MANAGED_SAVES "/var/lib/libvirt/qemu/save/"

#define MIGRATE_MARK "@migrate"
#define RESTORE_MARK "@restore" /* a saved guest fits this disk, and has not run yet */
#define NO_MARK INT64_MAX
/* libvirt goes from "migrate" to "prepare" within one call. */
#define MIGRATE_SECONDS 30
/* In this time the device of a running guest has started a server, if it had none. */
#define SOURCE_USEC (INT64_C (4) * G_USEC_PER_SEC)

struct guest {
  const char *name;
  GPtrArray *disks; /* the mirrors in its XML that follow it, sorted by name */
  GPtrArray *plain; /* those on machines that have a device without --guest here */
  GTree *caches;    /* see libvirt_read_disks */
  GArray *children; /* GPid of the commands that were begun */
};

/* The administrator looks after a mirror of this host alone, and after a device without --guest. */
static gboolean
add_disk (void *name, void *cache, void *context)
{
  const struct guest *guest = context;
  g_autoptr (Mirror) mirror = mirror_new (name);

  if (attach_is_for_guest (mirror) ||
      (!attach_has_processes (mirror) && (!mirror_is_known (mirror) || mirror_is_shared (mirror))))
    g_ptr_array_add (guest->disks, g_steal_pointer (&mirror));
  else if (mirror_is_shared (mirror))
    g_ptr_array_add (guest->plain, g_steal_pointer (&mirror));
  return FALSE;
}

/*----------------------------------------------------------------------
 * Marks and commands
 */

static void
make_mark (const struct mirror *disk, const char *mark)
{
  g_autofree char *path = g_strconcat (disk->runtime, mark, NULL), *error = NULL;

  mirror_make_directory_of (path);
  if (!host_write_file (path, "", &error))
    die ("%s", error);
}

/* Removes the MARK.  Returns its age in seconds, or NO_MARK. */
static int64_t
take_mark (const struct mirror *disk, const char *mark)
{
  g_autofree char *path = g_strconcat (disk->runtime, mark, NULL);
  struct stat st;

  if (lstat (path, &st) == -1 || write_gate_remove (path, &st) != 0)
    return NO_MARK;
  return (int64_t)(clock_date () / NSEC_PER_SEC) - st.st_mtime;
}

/* Until this process ends, so that two guests cannot both get the disk. */
static void
lock_disk (const struct mirror *disk)
{
  g_autofree char *path = g_strconcat (disk->runtime, "@hook", NULL);

  mirror_make_directory_of (path);

  const int fd = open (path, O_RDONLY | O_CREAT | O_CLOEXEC, 0600);

  if (fd == -1 || flock (fd, LOCK_EX) == -1)
    die ("%s: %m", path);
}

/* Each disk gets a dmioctl of its own: 'dmioctl COMMAND FLAG'. */
static void
begin_command (struct guest *guest, const char *command, const char *flag,
               const struct mirror *disk)
{
  g_autofree char *self = program_self (), *error = NULL;
  const pid_t pid =
    program_start (&(struct program){ PROGRAM_ARGV (self, command, flag, "--", disk->name),
                                      .output = PROGRAM_DISCARD },
                   &error);

  if (pid == 0)
    die ("%s", error);
  g_array_append_val (guest->children, pid);
}

static bool
await_commands (struct guest *guest)
{
  bool ok = true;

  for (guint i = 0; i < guest->children->len; i++) {
    int status = -1;

    program_await (g_array_index (guest->children, GPid, i), PROGRAM_FOREVER, &status);
    ok &= status == 0;
  }
  g_array_set_size (guest->children, 0);
  return ok;
}

/*----------------------------------------------------------------------
 * Checks
 */

static bool
is_of_another (const struct guest *guest, const struct attachment *a)
{
  return a->owner != NULL && strcmp (a->owner, guest->name) != 0;
}

/* A disk that two guests use could follow only one of them. */
static void
check_disk (const struct guest *guest, const struct mirror *disk)
{
  const char *cache = g_tree_lookup (guest->caches, disk->name);
  AUTO_ATTACHMENT a;

  if (strcmp (cache, "none") != 0 && strcmp (cache, "directsync") != 0)
    die ("the disk %s would be cached by the host, which is unsafe when the guest moves; give its "
         "<driver> the attribute cache='none'",
         disk->name);
  attach_state_read (disk, &a);
  if (is_of_another (guest, &a) || attach_find_qemu (a.last_device) != QEMU_NONE)
    die (
      "the disk %s belongs to %s%s on this host, and can follow only one; stop that guest, or if "
      "it no longer has the disk, use 'dmioctl stop %s'",
      disk->name, a.owner != NULL ? "the guest " : "another guest", a.owner ?: "", disk->name);
}

/* True if the server of the guest's host answers, and knows a guest of the disk.  A guest that
 * stays where it is would lose the disk to another, or to an old copy of itself.
 */
static bool
check_source (const struct guest_volume *g)
{
  g_autofree char *error = NULL;
  const bool is_served = inventory_has_living_server (g->v) && !term_is_maintenance (g->v->server);
  g_autoptr (GVariant) status = is_served ? callee_remote_status (g->v, &error) : NULL;
  g_autoptr (GVariant) owner = value_get_object (status, "guest");
  const char *resident = value_get_string (owner, "resident");

  if (resident != NULL)
    die ("'%s' is in use by a guest on host %s, %s, which is not being migrated; if a host that "
         "was taken for dead has a copy of that guest, use 'virsh destroy' there",
         g->v->name, term_host (g->v->server), resident);
  return status != NULL && !value_get_bool (owner, "unclaimed");
}

/* For a disk that had the mark of a migration.  False if no guest has it on any host.  Unless the
 * guest's host vouches for the migration, the mark stays for on_started: what arrives then may be
 * an old copy.
 */
static bool
may_be_arriving (const struct mirror *disk)
{
  for (const int64_t end = g_get_monotonic_time () + SOURCE_USEC;; g_usleep (SOURCE_USEC / 16)) {
    g_autofree char *error = NULL;
    AUTO_GUEST_VOLUME g = { .all = NULL };

    if (!guest_volume_ask (&g, disk, &error))
      return true;

    const bool is_running = g.run.id != NULL && !g.run.has_ended;
    const bool is_vouched = check_source (&g) && is_running;

    if (is_running && !is_vouched && g_get_monotonic_time () < end)
      continue;
    if (!is_vouched && (g.run.id != NULL || record_has (g.v->log->record, RECORD_HAD_GUEST, NULL)))
      make_mark (disk, MIGRATE_MARK);
    return is_running || inventory_has_living_server (g.v);
  }
}

static void
refuse_plain (const struct mirror *disk)
{
  die ("on this host, '%s' has a device that does not follow its guest; use 'dmioctl stop %s' "
       "here first",
       disk->name, disk->name);
}

/* The guest would go on with other data, or on a device that cannot get the volume. */
static gboolean
check_namesake (void *name, void *cache, void *unused)
{
  g_autoptr (Mirror) mirror = mirror_new (name);

  if (mirror_is_known (mirror) && !mirror_is_shared (mirror) &&
      guest_volume_is_in_use (name, false))
    die ("on this host, '%s' is another mirror than the guest's disk on the machines; copy it to "
         "another name with 'dmioctl create NEW --from', and destroy it",
         mirror->name);
  if (attach_has_processes (mirror) && !attach_is_for_guest (mirror) &&
      guest_volume_is_in_use (name, true))
    refuse_plain (mirror);
  return FALSE;
}

/*----------------------------------------------------------------------
 * Saved guests.  Their memory has a cache of their disks, so no other run may come in between.
 */

/* When the guest was saved, in seconds; 0 if it is not. */
static uint64_t
date_of_save (const struct guest *guest)
{
  g_autofree char *image = g_strconcat (MANAGED_SAVES, guest->name, ".save", NULL);
  struct stat saved;

  return stat (image, &saved) == 0 ? (uint64_t)saved.st_mtime : 0;
}

/* Guests can take turns on a disk, so the note of a run also names the guest. */
static char *
describe_save (const struct guest *guest, const char *run)
{
  return g_strconcat (run ?: "", "\n", guest->name, NULL);
}

/* The guest leaves DISK.  If it has just been saved, or its restore has failed, note the run. */
static void
note_saved_run (const struct guest *guest, const struct mirror *disk)
{
  const bool is_unused = take_mark (disk, RESTORE_MARK) != NO_MARK;
  const uint64_t saved = date_of_save (guest);
  g_autofree char *error = NULL;
  AUTO_GUEST_VOLUME g = { .all = NULL };
  AUTO_ATTACHMENT a;

  attach_state_read (disk, &a);
  if (saved == 0 || !guest_is_id (a.run_id) ||
      (!is_unused && saved < guest_date (a.run_id) / NSEC_PER_SEC))
    return;

  const bool has_run = guest_volume_ask (&g, disk, &error) &&
                       guest_may_use (&(struct guest_device){ a.run_id, a.is_incoming }, g.run.id);

  g_clear_pointer (&error, g_free);

  g_autofree char *text = describe_save (guest, has_run ? g.run.id : a.run_id);

  if (!host_write_file (disk->saved, text, &error))
    note ("%s", error);
}

/* If the host has died before it could note the run, the dates decide. */
static bool
fits_saved_guest (const struct guest *guest, const struct mirror *disk, const char *run,
                  uint64_t saved)
{
  g_autofree char *noted = NULL, *own = guest_make_id (0), *wanted = describe_save (guest, run);

  if (g_file_get_contents (disk->saved, &noted, NULL, NULL)) /* an earlier release names no guest */
    return strcmp (noted, wanted) == 0 || g_strcmp0 (noted, run) == 0;
  return g_strcmp0 (guest_host (run), guest_host (own)) == 0 &&
         guest_date (run) / NSEC_PER_SEC <= saved;
}

static void
check_managed_save (const struct guest *guest, const struct mirror *disk)
{
  const uint64_t saved = date_of_save (guest);
  g_autofree char *error = NULL;
  AUTO_GUEST_VOLUME g = { .all = NULL };

  if (saved == 0)
    return;
  if (!guest_volume_ask (&g, disk, &error))
    die ("%s", error);
  if (!fits_saved_guest (guest, disk, g.run.id, saved))
    die ("the disk %s has been used elsewhere since guest %s was saved on this host; use 'virsh "
         "managedsave-remove %s' to boot it instead",
         disk->name, guest->name, guest->name);
}

/* libvirt says nothing if it gives up between "restore" and "prepare", so the mark may be older
 * than another run.
 */
static void
review_restore_mark (const struct guest *guest, const struct mirror *disk)
{
  const uint64_t saved = date_of_save (guest);
  g_autofree char *error = NULL;
  AUTO_GUEST_VOLUME g = { .all = NULL };

  if (take_mark (disk, RESTORE_MARK) != NO_MARK &&
      (saved == 0 ||
       (guest_volume_ask (&g, disk, &error) && fits_saved_guest (guest, disk, g.run.id, saved))))
    make_mark (disk, RESTORE_MARK);
}

/* True if the disk has the note of a saved run that is, or may be, of this guest. */
static bool
has_saved_run (const struct guest *guest, const struct mirror *disk)
{
  g_autofree char *noted = NULL;

  if (!g_file_get_contents (disk->saved, &noted, NULL, NULL))
    return false;

  const char *name = strchr (noted, '\n');

  return name == NULL || strcmp (name + 1, guest->name) == 0;
}

/* The guest runs, and libvirt has deleted its image or is about to.  The note of another guest
 * stays, to show that its image is outdated.
 */
static void
forget_saved_run (const struct guest *guest, const struct mirror *disk)
{
  struct stat st;

  if (has_saved_run (guest, disk) && lstat (disk->saved, &st) == 0)
    write_gate_remove (disk->saved, &st);
}

/*----------------------------------------------------------------------
 * The operations
 */

static void
on_migrate (struct guest *guest)
{
  g_tree_foreach (guest->caches, check_namesake, NULL);
  for (guint i = 0; i < guest->disks->len; i++)
    check_disk (guest, guest->disks->pdata[i]);
  for (guint i = 0; i < guest->disks->len; i++)
    make_mark (guest->disks->pdata[i], MIGRATE_MARK);
}

/* qemu is started as for a migration, so only this tells the two apart. */
static void
on_restore (struct guest *guest)
{
  for (guint i = 0; i < guest->disks->len; i++) {
    take_mark (guest->disks->pdata[i], MIGRATE_MARK);
    take_mark (guest->disks->pdata[i], RESTORE_MARK);
  }
  for (guint i = 0; i < guest->plain->len; i++)
    if (date_of_save (guest) != 0 && has_saved_run (guest, guest->plain->pdata[i]))
      refuse_plain (guest->plain->pdata[i]);
  for (guint i = 0; i < guest->disks->len; i++)
    check_managed_save (guest, guest->disks->pdata[i]);
  for (guint i = 0; i < guest->disks->len; i++)
    make_mark (guest->disks->pdata[i], RESTORE_MARK);
}

static void
on_prepare (struct guest *guest)
{
  g_autoptr (GPtrArray) arriving = g_ptr_array_new ();

  for (guint i = 0; i < guest->disks->len; i++) {
    struct mirror *disk = guest->disks->pdata[i];

    lock_disk (disk);
    check_disk (guest, disk);
    if (take_mark (disk, MIGRATE_MARK) < MIGRATE_SECONDS)
      g_ptr_array_add (arriving, disk);
  }
  /* The machines may take seconds for each disk, which must not count as the age of a mark. */
  for (guint i = 0; i < guest->disks->len; i++) {
    struct mirror *disk = guest->disks->pdata[i];

    review_restore_mark (guest, disk);
    if (g_ptr_array_find (arriving, disk, NULL) && !may_be_arriving (disk))
      g_ptr_array_remove (arriving, disk);
  }
  for (guint i = 0; i < guest->disks->len; i++) {
    const struct mirror *disk = guest->disks->pdata[i];
    const bool is_incoming = g_ptr_array_find (arriving, disk, NULL);

    begin_command (guest, "attach", is_incoming ? "--incoming" : "--guest", disk);
  }

  const bool ok = await_commands (guest);

  for (guint i = 0; i < guest->disks->len; i++)
    if (attach_is_for_guest (guest->disks->pdata[i]))
      attach_state_add (guest->disks->pdata[i], ATTACHMENT_OWNER, guest->name);
  if (!ok)
    die ("a disk of guest %s is not attached", guest->name);
}

static void
on_started (struct guest *guest)
{
  for (guint i = 0; i < guest->plain->len; i++)
    forget_saved_run (guest, guest->plain->pdata[i]);
  for (guint i = 0; i < guest->disks->len; i++) {
    const struct mirror *disk = guest->disks->pdata[i];
    AUTO_ATTACHMENT a;

    if (take_mark (disk, RESTORE_MARK) != NO_MARK || date_of_save (guest) == 0)
      forget_saved_run (guest, disk);
    attach_state_read (disk, &a);
    if (a.is_incoming && attach_find_qemu (a.last_device) == QEMU_BOOTED)
      die ("'%s' is in use by a guest on another host; migrate or stop that guest, or if that host "
           "is down, try again",
           disk->name);
    if (take_mark (disk, MIGRATE_MARK) != NO_MARK &&
        attach_find_qemu (a.last_device) == QEMU_INCOMING)
      die ("the guest of '%s' has been stopped, or its host does not answer, so this may be a copy "
           "from a host that was taken for dead; if so, use 'virsh destroy' there, and else try "
           "again.  To copy a disk during a migration, make a new volume for it, and attach that "
           "here without --guest",
           disk->name);
  }
}

/* 'stop' refuses while an attached snapshot is in use.  The guest has left all the same. */
static void
stop_disks (struct guest *guest, const GPtrArray *disks)
{
  for (guint i = 0; i < disks->len; i++) {
    g_autoptr (GPtrArray) devices = attach_list (disks->pdata[i]);

    if (devices->len > 1)
      begin_command (guest, "detach", "--yes", disks->pdata[i]);
  }

  const bool are_detached = await_commands (guest);

  for (guint i = 0; i < disks->len; i++)
    begin_command (guest, "stop", "--yes", disks->pdata[i]);
  if (!await_commands (guest) || !are_detached)
    die ("a disk of guest %s is not stopped", guest->name);
}

/* The XML has the disks that were plugged in since the start, and lacks those that were unplugged.
 */
static void
on_release (struct guest *guest)
{
  g_autoptr (GPtrArray) owned = guest_list_disks (guest->name);

  for (guint i = 0; i < guest->disks->len; i++) {
    const struct mirror *disk = guest->disks->pdata[i];
    AUTO_ATTACHMENT a;

    take_mark (disk, MIGRATE_MARK);
    note_saved_run (guest, disk);
    attach_state_read (disk, &a);
    if (a.is_for_guest && a.owner == NULL)
      g_ptr_array_add (owned, mirror_new (disk->name));
  }
  stop_disks (guest, owned);
}

void
command_libvirt_hook (char **arguments)
{
  static const struct {
    const char *name;
    void (*run) (struct guest *guest);
  } operations[] = {
    { "migrate", on_migrate }, { "restore", on_restore }, { "prepare", on_prepare },
    { "started", on_started }, { "release", on_release },
  };

  if (arguments[1] == NULL)
    die ("libvirt-hook: give the name of the guest and the operation, as libvirt does");

  g_autoptr (GTree) caches = libvirt_read_disks (stdin);
  g_autoptr (GPtrArray) disks = g_ptr_array_new_with_free_func ((GDestroyNotify)mirror_free);
  g_autoptr (GPtrArray) plain = g_ptr_array_new_with_free_func ((GDestroyNotify)mirror_free);
  g_autoptr (GArray) children = g_array_new (FALSE, FALSE, sizeof (GPid));
  struct guest guest = { arguments[0], disks, plain, caches, children };

  g_tree_foreach (caches, add_disk, &guest);
  for (size_t i = 0; i < G_N_ELEMENTS (operations); i++)
    if (strcmp (arguments[1], operations[i].name) == 0)
      operations[i].run (&guest);
}
