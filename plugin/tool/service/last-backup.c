/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "devices/write-gate.h"
#include "host/files.h"
#include "tool/die.h"
#include "tool/names.h"
#include "tool/service/last-backup.h"

#define SERVED "@served"
#define DUE "@backup-due"

static char *
path_of (const struct mirror *mirror, const char *suffix)
{
  g_autoptr (Host) host = mirrors_new_host ();

  return g_strconcat (host->state, "/", mirror->name, suffix, NULL);
}

void
last_backup_request (const struct mirror *mirror)
{
  g_autofree char *directory = mirrors_directory (), *path = path_of (mirror, SERVED), *why = NULL;
  g_autofree char *schedule = g_strconcat (directory, "/", mirror->name, ".backup", NULL);

  if (g_file_test (schedule, G_FILE_TEST_EXISTS) && mirror_is_shared (mirror) &&
      !host_write_file (path, "", &why))
    note ("the timer may make no backup after the next stop: %s", why);
}

static void
remove_marker (const struct mirror *mirror, const char *suffix)
{
  g_autofree char *path = path_of (mirror, suffix);
  struct stat st;
  const int err = lstat (path, &st) == 0 ? write_gate_remove (path, &st) : 0;

  if (err != 0)
    note ("%s cannot be removed: %s", path, g_strerror (err));
}

void
last_backup_cancel (const struct mirror *mirror)
{
  remove_marker (mirror, SERVED);
  remove_marker (mirror, DUE);
}
