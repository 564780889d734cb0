/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/small-file.h"

static int
read_all (int fd, size_t size, char **text, size_t *length)
{
  GString *bytes = g_string_sized_new (size);
  ssize_t n;

  while ((n = read (fd, bytes->str + bytes->len, size - bytes->len)) > 0)
    g_string_set_size (bytes, bytes->len + n);

  const int r = n == -1 ? -errno : 0;
  *length = bytes->len;
  *text = g_string_free (bytes, r < 0);
  return r;
}

/* Only a regular file is opened: a FIFO would wait for a writer, and a device may never end. */
int
small_file_read (const char *path, size_t max_bytes, char **text, size_t *length)
{
  const int flags = O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
  struct stat st;

  if (stat (path, &st) == -1)
    return -errno;
  if (!S_ISREG (st.st_mode))
    return -EINVAL;
  if ((uint64_t)st.st_size > max_bytes)
    return -EFBIG;

  int fd = open (path, flags | O_NOATIME);
  if (fd == -1 && errno == EPERM)
    fd = open (path, flags);
  if (fd == -1)
    return -errno;

  const int r = read_all (fd, max_bytes, text, length);
  close (fd);
  return r;
}

/* GLib has no code for a quota. */
bool
small_file_lacks_room (const GError *error)
{
  return g_error_matches (error, G_FILE_ERROR, G_FILE_ERROR_NOSPC) ||
         strstr (error->message, g_strerror (EDQUOT)) != NULL;
}

static bool
put (int fd, const char *data, size_t length, off_t offset)
{
  return pwrite (fd, data, length, offset) == (ssize_t)length && fsync (fd) == 0;
}

/* The size of a file does not change in one step with its data.  So both texts are made equally
 * long, with empty lines.
 */
static bool
overwrite (int fd, const char *text)
{
  const size_t length = strlen (text);
  struct stat st;

  if (fstat (fd, &st) == -1 || !S_ISREG (st.st_mode))
    return false;

  const size_t old = st.st_size, longer = MAX (old, length);
  g_autofree char *lines = g_strnfill (longer, '\n');
  if (old < length && !put (fd, lines, length - old, (off_t)old))
    return false;
  memcpy (lines, text, length); /* NOLINT(bugprone-not-null-terminated-result) */
  return put (fd, lines, longer, 0) && (old <= length || ftruncate (fd, (off_t)length) == 0);
}

bool
small_file_write (const char *path, const char *text, int mode, GError **error)
{
  /* NOLINTNEXTLINE(clang-analyzer-optin.core.EnumCastOutOfRange): they are bits */
  const GFileSetContentsFlags flags = G_FILE_SET_CONTENTS_CONSISTENT | G_FILE_SET_CONTENTS_DURABLE;
  GError *why = NULL;

  if (g_file_set_contents_full (path, text, -1, flags, mode, &why))
    return true;

  const int fd =
    small_file_lacks_room (why) ? open (path, O_WRONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC) : -1;
  const bool ok = fd != -1 && overwrite (fd, text);
  if (fd != -1)
    close (fd);
  if (ok)
    g_error_free (why);
  else
    g_propagate_error (error, why);
  return ok;
}
