/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The system calls with which lib/backup lists folders, and makes sparse copies and clones.
 *
 * A clone is made at one step, and has the bad sectors of its source.  It takes its room at once,
 * so a write to the source needs none (limit 15).  There are no owners, modes or FIEMAP.
 */

#include <config.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdarg.h>
#include <sys/ioctl.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "descriptors.h"

WRAP (closedir);
WRAP (fallocate);
WRAP (fchmod);
WRAP (fchown);
WRAP (fstatvfs);
WRAP (g_random_double);
WRAP (ioctl);
WRAP (lseek);
WRAP (opendir);
WRAP (posix_fadvise);
WRAP (readdir);
WRAP (statvfs);
WRAP (sync_file_range);

/*----------------------------------------------------------------------
 * Directories and file systems
 */

struct directory {
  GDir *names;
  struct dirent entry;
};

DIR *
__wrap_opendir (const char *path)
{
  GDir *names = g_dir_open (path, 0, NULL);

  if (names == NULL)
    return NULL;

  struct directory *d = g_new0 (struct directory, 1);

  d->names = names;
  return (DIR *)d;
}

struct dirent *
__wrap_readdir (DIR *dir)
{
  struct directory *d = (struct directory *)dir;
  const char *name = g_dir_read_name (d->names);

  if (name == NULL)
    return NULL;
  g_strlcpy (d->entry.d_name, name, sizeof d->entry.d_name);
  return &d->entry;
}

int
__wrap_closedir (DIR *dir)
{
  g_dir_close (((struct directory *)dir)->names);
  g_free (dir);
  return 0;
}

static int
describe_space (struct sim_node node, struct statvfs *st)
{
  if (node.type == NODE_NONE || node.drive == NULL)
    return sim_result (ENOENT);
  *st = (struct statvfs){ .f_bsize = BLOCK, .f_frsize = BLOCK, .f_blocks = SIM_ROOMY };
  st->f_bfree = st->f_bavail = CLAMP (node.drive->free, 0, SIM_ROOMY);
  return 0;
}

int
__wrap_statvfs (const char *path, struct statvfs *st)
{
  return describe_space (names_follow (path, NULL), st);
}

int
__wrap_fstatvfs (int fd, struct statvfs *st)
{
  return describe_space (sim_fd (fd)->node, st);
}

/*----------------------------------------------------------------------
 * Holes and clones
 */

off_t
__wrap_lseek (int fd, off_t offset, int whence)
{
  const struct sim_medium *m = sim_fd (fd)->node.medium;
  uint64_t block = offset / BLOCK;

  g_assert (whence == SEEK_DATA || whence == SEEK_HOLE);
  if (whence == SEEK_DATA)
    block = medium_next_allocated (m, block);
  if (MAX (block * BLOCK, (uint64_t)offset) >= m->size)
    return sim_result (ENXIO);
  while (whence == SEEK_HOLE && medium_is_allocated (m, block))
    block++;
  return (off_t)CLAMP (block * BLOCK, (uint64_t)offset, m->size);
}

int
__wrap_fallocate (int fd, int mode, off_t offset, off_t length)
{
  const struct sim_node node = sim_fd (fd)->node;
  const int error = node.drive->can_punch ? sim_fd_error (fd, SIM_WRITES) : EOPNOTSUPP;

  g_assert (mode == (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE));
  if (error == 0)
    medium_punch (node.medium, offset, length);
  return sim_result (error);
}

/* Returns 0 or an errno. */
static int
clone_block (struct sim_medium *to, uint64_t offset, const struct sim_medium *from, uint64_t block)
{
  if (!medium_is_allocated (from, block)) {
    medium_punch (to, offset, BLOCK);
    return 0;
  }

  const int error = medium_write (to, offset, BLOCK, medium_block (from, block));

  if (error == 0 && medium_is_bad (from, block)) {
    medium_flush (to, UINT64_MAX);
    medium_set_bad (to, offset / SECTOR);
  }
  return error;
}

static int
clone_range (int fd, const struct file_clone_range *r)
{
  if (fd == -1 || r->src_fd == -1)
    return EBADF;
  sim_yield ();

  struct sim_medium *to = sim_fd (fd)->node.medium;
  const struct sim_medium *from = sim_fd ((int)r->src_fd)->node.medium;

  if (from == NULL || from->drive != to->drive)
    return EXDEV;
  if (!to->drive->can_clone)
    return EOPNOTSUPP;
  if ((r->src_offset | r->src_length | r->dest_offset) % BLOCK != 0 ||
      r->src_offset + r->src_length > from->size)
    return EINVAL;

  int error = sim_fd_error (fd, SIM_WRITES);

  for (uint64_t at = 0; at < r->src_length && error == 0; at += BLOCK)
    error = clone_block (to, r->dest_offset + at, from, (r->src_offset + at) / BLOCK);
  if (error == 0 && to->links > 0)
    sim_count ("snapshots: a range is cloned");
  return error;
}

int
__wrap_ioctl (int fd, unsigned long request, ...)
{
  va_list args;

  va_start (args, request);
  const void *argument = va_arg (args, void *);
  va_end (args);
  return sim_result (request == FICLONERANGE ? clone_range (fd, argument) : ENOTTY);
}

/*----------------------------------------------------------------------
 * The rest
 */

int
__wrap_posix_fadvise (int fd, off_t offset, off_t length, int advice)
{
  if (advice == POSIX_FADV_DONTNEED)
    medium_uncache (sim_fd (fd)->node.medium, offset, length);
  return 0;
}

/* It makes nothing durable. */
int
__wrap_sync_file_range (int fd, off64_t offset, off64_t length, unsigned int flags)
{
  return 0;
}

int
__wrap_fchmod (int fd, mode_t mode)
{
  return 0;
}

int
__wrap_fchown (int fd, uid_t owner, gid_t group)
{
  return 0;
}

double
__wrap_g_random_double (void)
{
  return g_random_int () / (UINT32_MAX + 1.0);
}
