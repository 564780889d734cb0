/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/small-file.h"
#include "block-device/file/open-file.h"
#include "block-device/file/timeout/timeout.h"
#include "devices/write-gate.h"

#define CHANGED "has changed since it was looked at, or cannot be read"

struct disk_gate {
  struct bdev_gate gate; /* first */
  pthread_mutex_t lock;  /* owns the rest; a leaf */
  struct spec *spec;
  struct admitted admitted;
};

static struct permit
permit_for (const struct inspection *seen)
{
  if (seen == NULL || !(inspection_is (seen, LOCATION_FILE) || inspection_is (seen, LOCATION_DISK)))
    return (struct permit){ .was_missing =
                              seen != NULL && (inspection_is (seen, LOCATION_ABSENT) ||
                                               inspection_is (seen, LOCATION_SILENT)) };

  const struct stat *st = &seen->medium->st;

  return (struct permit){ .kind = seen->medium->kind,
                          .device = S_ISBLK (st->st_mode) ? st->st_rdev : st->st_dev,
                          .inode = S_ISBLK (st->st_mode) ? 0 : st->st_ino,
                          .seen = seen->identity,
                          .hardware = seen->medium->hardware };
}

struct permit
permit_of_user (const struct inspection *seen)
{
  struct permit permit = permit_for (seen);

  permit.is_named = true;
  permit.is_no_disk = seen != NULL && seen->medium->is_unreadable;
  return permit;
}

struct permit
permit_of_log (const struct identity *recorded, const struct inspection *seen)
{
  struct permit permit = permit_for (seen);

  permit.recorded = *recorded;
  permit.is_overlaid =
    seen != NULL && seen->identity.kind == IDENTITY_LABEL && seen->medium->overlay != NULL;
  permit.is_no_disk =
    seen != NULL && (!inspection_is (seen, LOCATION_DISK) || seen->medium->is_unreadable);
  return permit;
}

/*----------------------------------------------------------------------
 * Disks that are reopened
 */

static bool
is_still (const struct identity *before, const struct identity *now)
{
  return before->kind == IDENTITY_NONE || identity_is_same (before, now);
}

static char *
locate (struct bdev_gate *gate)
{
  struct disk_gate *g = (struct disk_gate *)gate;

  pthread_mutex_lock (&g->lock);
  char *path = g_strdup (g->spec->absolute);
  pthread_mutex_unlock (&g->lock);
  return path;
}

static bool
admits (struct bdev_gate *gate, const char *path, char **error)
{
  struct disk_gate *g = (struct disk_gate *)gate;
  g_autoptr (Inspections) all = inspections_new ();

  pthread_mutex_lock (&g->lock);
  AUTO_SPEC *spec = spec_moved_to (g->spec, path);
  const struct admitted before = g->admitted;
  pthread_mutex_unlock (&g->lock);

  const struct inspection *now = inspect (all, spec);

  if (inspection_is (now, LOCATION_DISK) && is_still (&before.identity, &now->identity) &&
      !identity_differs (&before.hardware, &now->medium->hardware))
    return true;
  bdev_open_failed (EXDEV, error, "%s: is another disk now, or cannot be read", path);
  return false;
}

static void
free_gate (struct bdev_gate *gate)
{
  struct disk_gate *g = (struct disk_gate *)gate;

  pthread_mutex_destroy (&g->lock);
  spec_unref (g->spec);
  g_free (g);
}

struct admitted
write_gate_admitted (const struct block_device *bdev)
{
  struct disk_gate *g = bdev != NULL ? (struct disk_gate *)bdev_whole (bdev)->gate : NULL;

  if (g == NULL)
    return (struct admitted){ .identity.kind = IDENTITY_NONE };
  pthread_mutex_lock (&g->lock);
  const struct admitted admitted = g->admitted;
  pthread_mutex_unlock (&g->lock);
  return admitted;
}

void
write_gate_redirect (struct block_device *bdev, struct spec *spec, const struct inspection *seen)
{
  struct disk_gate *g = (struct disk_gate *)bdev->gate;

  if (g == NULL || !inspection_is (seen, LOCATION_DISK))
    return;
  pthread_mutex_lock (&g->lock);
  spec_ref (spec);
  spec_unref (g->spec);
  g->spec = spec;
  if (seen->identity.kind == IDENTITY_LABEL)
    g->admitted = (struct admitted){ seen->identity, seen->medium->hardware, seen->medium->label };
  else if (!seen->medium->is_unreadable || g->admitted.identity.kind != IDENTITY_LABEL)
    g->admitted = (struct admitted){ seen->identity, .hardware = seen->medium->hardware };
  pthread_mutex_unlock (&g->lock);
}

/*----------------------------------------------------------------------
 * Opening
 */

static struct admitted
identify (struct block_device *bdev, const struct spec *spec)
{
  const struct stat *st = &bdev->file->st;
  struct admitted a = { .hardware = identity_of_path (spec->absolute, st, 0) };
  struct disk_label label;

  if (spec->sector != 0 && inspect_label (bdev, &label) &&
      spec->sector == (spec->is_log ? DISK_LABEL_LOG_SECTOR : label.data_sector)) {
    a.label = label;
    a.identity = identity_of_label (label.id);
  }
  else
    a.identity =
      spec->sector != 0 ? identity_of_path (spec->absolute, st, spec->sector) : a.hardware;
  return a;
}

static bool
is_as_seen (const struct permit *permit, const struct stat *st)
{
  if (permit->kind == LOCATION_ABSENT)
    return !permit->was_missing;
  if (S_ISBLK (st->st_mode))
    return permit->kind == LOCATION_DISK && permit->device == st->st_rdev;
  return permit->kind == LOCATION_FILE && permit->device == st->st_dev &&
         permit->inode == st->st_ino;
}

/* NULL if BDEV, a file or disk, may be written; else why not. */
static const char *
check (struct block_device *bdev, const struct spec *spec, const struct permit *permit)
{
  const char *const changed = permit->is_named ? CHANGED "; try again when it answers" : CHANGED;

  if (!is_as_seen (permit, &bdev->file->st))
    return changed;
  if (!S_ISBLK (bdev->file->st.st_mode))
    return permit->seen.kind == IDENTITY_LABEL && permit->kind != LOCATION_FILE ? changed : NULL;

  const struct admitted now = identify (bdev, spec);

  if (permit->is_no_disk || !is_still (&permit->seen, &now.identity) ||
      identity_differs (&permit->hardware, &now.hardware))
    return changed;
  if (permit->is_overlaid)
    return "has got something else over its label, and is left as it is";
  /* A container hides some of a disk's ids, but a disk label is the same everywhere. */
  if (!permit->is_named && (permit->recorded.kind == IDENTITY_LABEL ?
                              !is_still (&permit->recorded, &now.identity) :
                              identity_differs (&permit->recorded, &now.identity)))
    return "is not the disk that the log has recorded, and is left as it is";

  struct disk_gate *g = g_new (struct disk_gate, 1);

  *g = (struct disk_gate){ { locate, admits, free_gate },
                           .spec = spec_ref ((struct spec *)spec),
                           .admitted = now };
  pthread_mutex_init (&g->lock, NULL);
  bdev->gate = &g->gate;
  return NULL;
}

struct bdev_opening *
write_gate_begin (const char *name, const struct dm_bdev_options *options)
{
  return bdev_open_begin (name, options);
}

struct block_device *
write_gate_end (struct bdev_opening *opening, const struct spec *spec, const struct permit *permit,
                char **error)
{
  char *why = NULL;
  struct block_device *bdev =
    inspect_refuse_partition (bdev_open_end (opening, &why), spec->absolute, &why);
  const int err = bdev == NULL ? errno : EXDEV;
  const char *refusal = bdev != NULL && bdev->file != NULL ? check (bdev, spec, permit) : NULL;

  if (bdev != NULL && refusal == NULL)
    return bdev;
  refuse (error, "%s", refusal != NULL ? refusal : why != NULL ? why : g_strerror (err));
  free (why);
  dm_bdev_close (bdev);
  errno = err;
  return NULL;
}

struct block_device *
write_gate_open (const struct spec *spec, const struct permit *permit,
                 const struct dm_bdev_options *options, char **error)
{
  return write_gate_end (write_gate_begin (spec->absolute, options), spec, permit, error);
}

/*----------------------------------------------------------------------
 * Names of files
 */

int
write_gate_create (const char *path, uint64_t size, const struct stat *like)
{
  return -open_file_create (path, size, like);
}

/* A change that hangs is abandoned, so this may outlive its caller. */
struct change {
  enum { RESIZE, ENLARGE, ALLOCATE, REMOVE, LINK } what;
  char path[PATH_MAX], target[PATH_MAX];
  struct stat seen;
  uint64_t size;
  int error;
};

static int
make_link (const struct change *c)
{
  g_autofree char *new = g_strconcat (c->path, ".new", NULL);
  struct stat st;

  if (lstat (new, &st) == 0 && S_ISLNK (st.st_mode)) /* a crash has left it */
    unlink (new);
  if (symlink (c->target, new) == -1)
    return errno;

  const int err = rename (new, c->path) == -1 ? errno : 0;

  if (err != 0)
    unlink (new);
  return err;
}

static int
enlarge (const struct change *c)
{
  const int fd = open (c->path, O_WRONLY | O_NONBLOCK | O_CLOEXEC);
  const off_t size = (off_t)c->size;
  struct stat now;
  int err = 0;

  if (fd == -1)
    return errno;
  if (fstat (fd, &now) == -1 || now.st_dev != c->seen.st_dev || now.st_ino != c->seen.st_ino)
    err = EXDEV;
  else if ((now.st_size < size && ftruncate (fd, size) == -1) ||
           (c->what == ALLOCATE && open_file_allocate (fd, size) == -1) || fsync (fd) == -1)
    err = errno;
  close (fd);
  return err;
}

static void
do_change (void *change)
{
  struct change *c = change;
  struct stat now;

  if (c->what == ENLARGE || c->what == ALLOCATE)
    c->error = enlarge (c);
  else if ((c->what == RESIZE ? stat (c->path, &now) : lstat (c->path, &now)) == -1)
    c->error = errno == ENOENT && c->what == LINK ? make_link (c) : errno;
  else if (now.st_dev != c->seen.st_dev || now.st_ino != c->seen.st_ino)
    c->error = EXDEV;
  else if (c->what == LINK)
    c->error = make_link (c);
  else if (c->what == RESIZE)
    c->error = truncate (c->path, (off_t)c->size) == -1 ? errno : 0;
  else
    c->error = unlink (c->path) == -1 ? errno : 0;
}

static int
change (struct change *c, const char *path, const char *target)
{
  c->error = ETIMEDOUT;
  if (g_strlcpy (c->path, path, PATH_MAX) >= PATH_MAX ||
      g_strlcpy (c->target, target, PATH_MAX) >= PATH_MAX)
    return ENAMETOOLONG;
  timeout_use_path (path, &(struct timeout_task){ do_change, c, .size = sizeof *c });
  return c->error;
}

int
write_gate_resize (const char *path, const struct stat *seen, uint64_t size)
{
  return change (&(struct change){ RESIZE, .seen = *seen, .size = size }, path, "");
}

int
write_gate_enlarge (const char *path, const struct stat *seen, uint64_t size, bool allocate)
{
  return change (&(struct change){ allocate ? ALLOCATE : ENLARGE, .seen = *seen, .size = size },
                 path, "");
}

int
write_gate_remove (const char *path, const struct stat *seen)
{
  return change (&(struct change){ REMOVE, .seen = *seen }, path, "");
}

int
write_gate_rename (const char *from, const char *to, const struct stat *seen)
{
  struct stat now;

  if (seen != NULL && lstat (to, &now) == 0 &&
      (now.st_dev != seen->st_dev || now.st_ino != seen->st_ino))
    return EXDEV;
  return rename (from, to) == -1 ? errno : -open_file_sync_directory (to);
}

int
write_gate_link (const char *path, const struct stat *seen, const char *target)
{
  return change (&(struct change){ LINK, .seen = *seen }, path, target);
}

/* A power cut on a full file system can leave a part of the mark, or zeroes. */
static bool
has_mark (const char *path, const char *mark)
{
  const int fd = open (path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
  char head[128] = "";
  struct stat st;

  if (fd == -1)
    return true; /* the write will report what is wrong */

  const bool is_read =
    fstat (fd, &st) == 0 && S_ISREG (st.st_mode) && read (fd, head, sizeof head - 1) != -1;

  close (fd);
  return is_read && (g_str_has_prefix (head, mark) || g_str_has_prefix (mark, g_strchomp (head)));
}

bool
write_gate_replace (const char *path, const char *mark, const char *text, char **error)
{
  g_autoptr (GError) why = NULL;

  if (!has_mark (path, mark))
    return refuse (error, "it holds something else, which is left as it is");
  return small_file_write (path, text, 0600, &why) || refuse (error, "%s", why->message);
}
