/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Holds the extents of the snapshot in memory, and then in a local file without a name, so that the
 * server is rid of them however slow the target is (B4).
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "tool/backup/backup.h"
#include "tool/die.h"

#define MEMORY_BYTES (UINT64_C (32) << 20)

struct spool {
  const char *directory;
  int fd;
  uint64_t room; /* when the first extent came */
  uint64_t written, read;
  GQueue memory; /* struct extent */
  uint64_t in_memory;
};

[[noreturn]] static void
die_of (const struct spool *s, int err)
{
  die ("the latest changes cannot be kept in %s: %s; set TMPDIR to another directory", s->directory,
       g_strerror (err));
}

struct spool *
spool_new (void)
{
  const char *const given = g_getenv ("TMPDIR");
  struct spool *s = g_new0 (struct spool, 1);

  s->directory = given != NULL && *given != '\0' ? given : "/var/tmp";

  g_autofree char *path = g_build_filename (s->directory, "dmio-backup-XXXXXX", NULL);
  s->fd = g_mkstemp_full (path, O_RDWR | O_CLOEXEC, S_IRUSR | S_IWUSR);
  if (s->fd == -1 || unlink (path) == -1)
    die_of (s, errno);
  return s;
}

void
spool_free (struct spool *s)
{
  close (s->fd);
  g_free (s);
}

uint64_t
spool_room (const struct spool *s)
{
  struct statvfs fs;

  if (fstatvfs (s->fd, &fs) == -1)
    die_of (s, errno);
  return fs.f_bavail / 2 * fs.f_frsize;
}

void
spool_put (void *spool, struct extent *extent)
{
  struct spool *s = spool;
  const size_t bytes = sizeof *extent + extent->bytes;

  if (s->in_memory + bytes <= MEMORY_BYTES) {
    s->in_memory += bytes;
    g_queue_push_tail (&s->memory, extent);
    return;
  }
  if (s->written == 0)
    s->room = spool_room (s);
  s->written += bytes;

  const ssize_t n = s->written <= s->room ? write (s->fd, extent, bytes) : 0;
  if (n != (ssize_t)bytes)
    die_of (s, n == -1 ? errno : ENOSPC);
  g_free (extent);
}

static void
read_next (struct spool *s, void *data, size_t bytes)
{
  const ssize_t n = pread (s->fd, data, bytes, (off_t)s->read);

  if (n != (ssize_t)bytes)
    die_of (s, n == -1 ? errno : EIO);
  s->read += bytes;
}

struct extent *
spool_get (struct spool *s)
{
  struct extent head;

  if (s->memory.length > 0 || s->read == s->written)
    return g_queue_pop_head (&s->memory);
  read_next (s, &head, sizeof head);
  if (head.bytes > EXTENT_MAX_BYTES)
    die_of (s, EIO);

  struct extent *extent = extent_new (head.index, head.digest, head.bytes);
  *extent = head;
  read_next (s, extent->data, extent->bytes);
  return extent;
}

void
spool_show (const struct spool *s, struct progress *bar)
{
  if (s->written > 0)
    progress_show (bar, s->read, s->written, 0);
}
