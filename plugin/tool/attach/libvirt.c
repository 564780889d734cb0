/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl libvirt-hook GUEST OPERATION ...', which libvirt runs with the guest's XML on its input.
 *
 * libvirt says "migrate" on the target just before "prepare", and "release" on any host that the
 * guest has left or has failed to start on.  Each disk gets a dmioctl of its own.  What this prints
 * on stdout would replace the XML, and what it prints on stderr reaches the user of virsh.
 */

#include <config.h>

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>

#include "devices/write-gate.h"
#include "host/files.h"
#include "tool/attach/attach.h"
#include "tool/die.h"

/* Nothing follows "migrate" if libvirt then refuses the guest, so its mark has to expire. */
#define MARK_SECONDS 10

struct disk {
  char *name; /* of its mirror; NULL if it is not one */
  char *cache;
};

struct guest {
  char *devices; /* the directory of the links */
  GArray *disks; /* struct disk */
};

/*----------------------------------------------------------------------
 * The XML
 */

static void
clear_disk (void *disk)
{
  g_free (((struct disk *)disk)->name);
  g_free (((struct disk *)disk)->cache);
}

static const char *
attribute (const char **names, const char **values, const char *name)
{
  for (size_t i = 0; names[i] != NULL; i++)
    if (strcmp (names[i], name) == 0)
      return values[i];
  return NULL;
}

/* ELEMENTS are those that are open, the innermost first.  PATH begins with the outermost. */
static bool
is_at (const GSList *elements, const char *path)
{
  g_autoptr (GString) open = g_string_new (NULL);

  for (const GSList *l = elements; l != NULL; l = l->next)
    g_string_prepend_c (g_string_prepend (open, l->data), '/');
  return strcmp (open->str, path) == 0;
}

/* The name of a snapshot is no mirror's, so its device is left alone. */
static char *
mirror_at (const struct guest *guest, const char *path)
{
  g_autofree char *plain = g_canonicalize_filename (path, "/");
  g_autofree char *directory = g_path_get_dirname (plain), *name = g_path_get_basename (plain);

  if (strcmp (directory, guest->devices) != 0 || mirror_check_name (name) != NULL)
    return NULL;
  return g_steal_pointer (&name);
}

static void
begin_element (GMarkupParseContext *context, const char *element, const char **names,
               const char **values, void *data, GError **error)
{
  struct guest *guest = data;
  const GSList *open = g_markup_parse_context_get_element_stack (context);
  const char *path = attribute (names, values, "dev") ?: attribute (names, values, "file");

  if (is_at (open, "/domain/devices/disk"))
    g_array_set_size (guest->disks, guest->disks->len + 1);
  if (guest->disks->len == 0)
    return;

  struct disk *disk = &g_array_index (guest->disks, struct disk, guest->disks->len - 1);

  if (is_at (open, "/domain/devices/disk/driver") && disk->cache == NULL)
    disk->cache = g_strdup (attribute (names, values, "cache"));
  else if (is_at (open, "/domain/devices/disk/source") && disk->name == NULL && path != NULL)
    disk->name = mirror_at (guest, path);
}

static GArray *
read_disks (void)
{
  static const GMarkupParser parser = { .start_element = begin_element };
  g_autoptr (Host) host = mirrors_new_host ();
  g_autofree char *devices = g_canonicalize_filename (host->devices, "/");
  struct guest guest = { devices, g_array_new (FALSE, TRUE, sizeof (struct disk)) };
  g_autoptr (GMarkupParseContext) context =
    g_markup_parse_context_new (&parser, G_MARKUP_DEFAULT_FLAGS, &guest, NULL);
  g_autoptr (GString) text = g_string_new (NULL);
  g_autoptr (GError) error = NULL;
  char part[4096];

  g_array_set_clear_func (guest.disks, clear_disk);
  while (!feof (stdin) && !ferror (stdin))
    g_string_append_len (text, part, (gssize)fread (part, 1, sizeof part, stdin));
  if (strstr (text->str, devices) != NULL && /* no other guest depends on this parser */
      !(g_markup_parse_context_parse (context, text->str, (gssize)text->len, &error) &&
        g_markup_parse_context_end_parse (context, &error)))
    die ("the XML of the guest cannot be read: %s", error->message);
  return guest.disks;
}

/* The administrator looks after a mirror of this host alone, and after a device without --guest. */
static bool
follows_guest (const struct disk *disk)
{
  if (disk->name == NULL)
    return false;

  g_autoptr (Mirror) mirror = mirror_new (disk->name);

  return attach_is_for_guest (mirror) || (!attach_has_processes (mirror) &&
                                          (!mirror_is_known (mirror) || mirror_is_shared (mirror)));
}

/*----------------------------------------------------------------------
 * The operations
 */

static void
check_cache (const struct disk *disk)
{
  if (g_strcmp0 (disk->cache, "none") != 0 && g_strcmp0 (disk->cache, "directsync") != 0)
    die ("the disk %s would be cached by the host, which is unsafe when the guest moves; give its "
         "<driver> the attribute cache='none'",
         disk->name);
}

/* The file that says that the guest with this DISK is about to arrive. */
static char *
mark_path (const struct disk *disk)
{
  g_autoptr (Mirror) mirror = mirror_new (disk->name);

  return g_strconcat (mirror->runtime, "@migrate", NULL);
}

static void
make_mark (const struct disk *disk)
{
  g_autofree char *path = mark_path (disk), *error = NULL;

  mirror_make_directory_of (path);
  if (!host_write_file (path, "", &error))
    die ("%s", error);
}

/* Removes the mark.  True if there was one that had not expired. */
static bool
take_mark (const struct disk *disk)
{
  g_autofree char *path = mark_path (disk);
  struct stat st;

  return lstat (path, &st) == 0 && write_gate_remove (path, &st) == 0 &&
         ABS (time (NULL) - st.st_mtime) <= MARK_SECONDS;
}

/* Runs 'dmioctl COMMAND FLAG' for DISK, and adds its process to CHILDREN. */
static void
begin_command (GArray *children, const char *command, const char *flag, const struct disk *disk)
{
  g_autofree char *self = g_file_read_link ("/proc/self/exe", NULL);
  const char *const argv[] = { self ?: "dmioctl", command, flag, "--", disk->name, NULL };
  /* NOLINTNEXTLINE(clang-analyzer-optin.core.EnumCastOutOfRange): these are flags */
  const GSpawnFlags flags =
    G_SPAWN_SEARCH_PATH | G_SPAWN_DO_NOT_REAP_CHILD | G_SPAWN_STDOUT_TO_DEV_NULL;
  g_autoptr (GError) error = NULL;
  GPid pid;

  if (!g_spawn_async (NULL, (char **)argv, NULL, flags, NULL, NULL, &pid, &error))
    die ("%s", error->message);
  g_array_append_val (children, pid);
}

static void
begin_operation (GArray *children, const char *operation, const struct disk *disk)
{
  g_autoptr (Mirror) mirror = mirror_new (disk->name);

  if (strcmp (operation, "migrate") == 0)
    make_mark (disk);
  else if (strcmp (operation, "prepare") == 0)
    begin_command (children, "attach", take_mark (disk) ? "--incoming" : "--guest", disk);
  else if (attach_is_for_guest (mirror))
    begin_command (children, "stop", "--yes", disk);
}

static bool
await_commands (const GArray *children)
{
  bool ok = true;

  for (guint i = 0; i < children->len; i++) {
    int status = -1;

    waitpid (g_array_index (children, GPid, i), &status, 0);
    ok &= status == 0;
  }
  return ok;
}

void
command_libvirt_hook (char **arguments)
{
  static const char *const operations[] = { "migrate", "prepare", "release", NULL };
  const char *operation = arguments[1];

  if (operation == NULL)
    die ("libvirt-hook: give the name of the guest and the operation, as libvirt does");

  g_autoptr (GArray) disks = read_disks (), children = g_array_new (FALSE, FALSE, sizeof (GPid));

  for (guint i = disks->len; i-- > 0;) {
    const struct disk *disk = &g_array_index (disks, struct disk, i);

    if (!g_strv_contains (operations, operation) || !follows_guest (disk))
      g_array_remove_index (disks, i);
    else if (strcmp (operation, "release") != 0)
      check_cache (disk);
  }
  for (guint i = 0; i < disks->len; i++)
    begin_operation (children, operation, &g_array_index (disks, struct disk, i));
  if (!await_commands (children))
    die ("a disk of guest %s is not %s", arguments[0],
         strcmp (operation, "release") == 0 ? "stopped" : "attached");
}
