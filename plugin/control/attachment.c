/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <fcntl.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "control/attachment.h"

char *
attachment_path (const char *control)
{
  g_autofree char *directory = g_path_get_dirname (control);

  return g_str_has_suffix (control, "/control") ? g_strconcat (directory, "@attach/state", NULL) :
                                                  NULL;
}

static char *
last_value (char *const *lines, const char *key)
{
  const size_t n = strlen (key);

  for (guint i = g_strv_length ((char **)lines); i-- > 0;)
    if (strncmp (lines[i], key, n) == 0 && lines[i][n] == '=')
      return g_strcompress (lines[i] + n + 1);
  return NULL;
}

static char *
read_all (int fd)
{
  GString *text = g_string_new (NULL);
  char part[4096];
  ssize_t count;

  while ((count = read (fd, part, sizeof part)) > 0)
    g_string_append_len (text, part, count);
  return g_string_free (text, FALSE);
}

/* The lock is tested before the file is read, because the relay records an orderly end before it
 * releases the lock.
 */
void
attachment_read (const char *control, struct attachment *a)
{
  g_autofree char *path = attachment_path (control);
  const int fd = path != NULL ? open (path, O_RDONLY | O_NONBLOCK | O_CLOEXEC) : -1;
  struct flock lock = { .l_type = F_RDLCK };

  *a = (struct attachment){ .device = NULL };
  a->change_lock = path != NULL ? g_strconcat (path, ".lock", NULL) : NULL;
  if (fd == -1)
    return;

  g_autofree char *text = fcntl (fd, F_GETLK, &lock) == 0 ? read_all (fd) : g_strdup ("");
  const bool is_served = lock.l_type != F_UNLCK;
  g_auto (GStrv) lines = g_strsplit (text, "\n", 0);
  g_autofree char *instance = last_value (lines, ATTACHMENT_INSTANCE);
  g_autofree char *ending = last_value (lines, ATTACHMENT_ENDING);
  g_autofree char *guest = last_value (lines, ATTACHMENT_GUEST);

  close (fd);
  a->last_device = last_value (lines, ATTACHMENT_DEVICE);
  a->instance = g_ascii_strtoull (instance ?: "0", NULL, 10);
  a->is_served = is_served;
  a->relay = is_served ? MAX (lock.l_pid, 0) : 0;
  a->is_ending = ending != NULL;
  a->owner = last_value (lines, ATTACHMENT_OWNER);
  a->is_for_guest = guest != NULL;
  a->is_incoming = g_strcmp0 (guest, ATTACHMENT_INCOMING) == 0;
  if (!is_served && a->is_ending)
    return;
  a->device = g_strdup (a->last_device);
  a->run_id = last_value (lines, ATTACHMENT_RUN);
  if (a->device != NULL)
    a->failure = last_value (lines, ATTACHMENT_FAILURE) ?:
                   g_strdup (is_served ? NULL : "the process that serves it has ended");
}

void
attachment_read_snapshot (const char *control, const char *name, struct attachment *a)
{
  g_autofree char *directory = g_path_get_dirname (control);
  g_autofree char *own = g_strconcat (directory, "@", name, "/control", NULL);

  attachment_read (own, a);
}

void
attachment_clear (struct attachment *a)
{
  g_clear_pointer (&a->change_lock, g_free);
  g_clear_pointer (&a->device, g_free);
  g_clear_pointer (&a->last_device, g_free);
  g_clear_pointer (&a->run_id, g_free);
  g_clear_pointer (&a->failure, g_free);
  g_clear_pointer (&a->owner, g_free);
}

bool
attachment_serves_guest (const struct attachment *a)
{
  return a->is_for_guest && a->is_served && a->run_id != NULL && a->failure == NULL;
}

/* The time of this file is that of the last move. */
static char *
move_path (const char *control)
{
  g_autofree char *directory = g_path_get_dirname (control);

  return g_strconcat (directory, "@moved", NULL);
}

/* Without the file there is only a needless warning. */
void
attachment_note_move (const char *control)
{
  g_autofree char *path = move_path (control);
  const int fd = open (path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);

  if (fd != -1)
    close (fd);
}

bool
attachment_has_moved (const char *control, unsigned int seconds)
{
  g_autofree char *path = move_path (control);
  const time_t now = time (NULL);
  struct stat st;

  return stat (path, &st) == 0 && st.st_mtime <= now + 1 && now - st.st_mtime <= (time_t)seconds;
}
