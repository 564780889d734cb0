/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A new file system is made in a temporary file, and copied.  Meanwhile the first block of the
 * volume has a mark, which the superblock replaces last.  So an interrupted format can be told from
 * anybody's data, on any node.
 */

#include <config.h>

#include <blkid.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mount.h>
#include <unistd.h>

#include "base/memory.h"
#include "csi/filesystem.h"
#include "csi/host.h"
#include "csi/mounts.h"
#include "csi/process.h"
#include "inspect/inspect.h"

#define BLOCK 4096
#define CHUNK (1 << 20)
#define MAX_STATUS (UINT64_C (1) << 30)

/* In the superblock of XFS; and the bits there that Linux 5.12 knows. */
#define XFS_FEATURES_AT 212
#define XFS_KNOWN_TO_WRITE UINT32_C (0x0f)
#define XFS_KNOWN_TO_READ UINT32_C (0x0f)

/* In the first block of ext4. */
#define EXT4_FEATURES_AT (1024 + 0x60)
#define EXT4_NEEDS_RECOVERY 0x04

#define CLOSE_POLLS 1000
#define CLOSE_POLL_USEC 10000

#define RUN_E2FSCK                                                                                 \
  "in a pod, on a second PersistentVolume with that handle, Retain, and volumeMode: Block"
#define NEEDS_ROOM                                                                                 \
  "a mount has to write, so if 'dmioctl machine list' shows full nodes, make room there"

static const char mark[BLOCK] = "dmio-csi is making a file system on this volume\n";

struct disk {
  struct call *call;
  const char *name, *device;
  int fd;
  uint64_t size;
  char *buffer; /* of CHUNK bytes */
};

static bool
check (const struct disk *d, bool ok, const char *verb)
{
  return ok ||
         call_fail (d->call, CALL_UNAVAILABLE, "volume '%s' cannot be %s: %s; see 'dmioctl status'",
                    d->name, verb, g_strerror (errno));
}

static bool
get (const struct disk *d, void *data, size_t length, uint64_t offset)
{
  errno = EIO;
  return check (d, pread (d->fd, data, length, offset) == (ssize_t)length, "read");
}

static bool
put (const struct disk *d, const void *data, size_t length, uint64_t offset)
{
  errno = EIO;
  return check (d, pwrite (d->fd, data, length, offset) == (ssize_t)length, "written");
}

static bool
flush (const struct disk *d)
{
  return check (d, fsync (d->fd) == 0, "flushed");
}

/* All of the volume is read, but for the holes that its server reports.  Behind the mark, what is
 * not zero is made so.
 */
static bool
ensure_blank (const struct disk *d, bool is_marked)
{
  g_autofree char *socket = host_path ("run/dmio/", d->name, ".sock"),
                  *escaped = g_uri_escape_string (socket, "/", FALSE);
  g_autofree char *uri = g_strconcat ("nbd+unix:///?socket=", escaped, NULL);
  struct block_device *server =
    inspect_open_with (uri, (struct dm_bdev_options){ .timeout = 0 }, NULL);
  bool ok = check (d, server != NULL, "opened");

  for (uint64_t at = is_marked ? BLOCK : 0, n; ok && at < d->size; at += n) {
    struct bdev_extent status;
    const bool is_hole =
      bdev_extents (server, at, MIN (MAX_STATUS, d->size - at), &status, 1) == 1 && status.zero;

    n = MIN (is_hole ? status.length : CHUNK, d->size - at);
    if (is_hole || !(ok = get (d, d->buffer, n, at)) || memory_is_zero (d->buffer, n))
      continue;
    ok = is_marked ? put (d, memset (d->buffer, 0, n), n, at) :
                     call_fail (d->call, CALL_FAILED_PRECONDITION,
                                "volume '%s' has data, but no file system that is known here, so "
                                "it is not formatted; look at it with volumeMode: Block",
                                d->name);
  }
  dm_bdev_close (server);
  return ok;
}

static bool
copy_image (const struct disk *d, int image)
{
  for (off_t at = BLOCK; (at = lseek (image, at, SEEK_DATA)) != -1;) {
    const off_t hole = lseek (image, at, SEEK_HOLE);
    const ssize_t n = hole > at ? pread (image, d->buffer, MIN (CHUNK, hole - at), at) : -1;

    if (!check (d, n > 0, "formatted") ||
        (!memory_is_zero (d->buffer, n) && !put (d, d->buffer, n, at)))
      return false;
    at += n;
  }
  return check (d, errno == ENXIO && pread (image, d->buffer, BLOCK, 0) == BLOCK, "formatted") &&
         flush (d) && put (d, d->buffer, BLOCK, 0) && flush (d);
}

/* Linux 5.12 has to mount both kinds, whatever the defaults of mkfs have become.  The usage type
 * keeps a small ext4 fit to grow. */
static bool
make_ext4 (struct call *c, const char *path)
{
  const char *features =
    "none,64bit,dir_index,dir_nlink,ext_attr,extent,extra_isize,filetype,flex_bg,has_journal,"
    "huge_file,large_file,metadata_csum,resize_inode,sparse_super";

  return process_must (
    c, CALL_INTERNAL,
    ARGV ("mkfs.ext4", "-q", "-F", "-b", "4096", "-T", "default", "-m", "0", "-O", features, path));
}

static bool
check_xfs_features (struct call *c, int image)
{
  uint32_t features[2]; /* those that a kernel needs to write, and to read */

  return (pread (image, features, sizeof features, XFS_FEATURES_AT) == sizeof features &&
          (GUINT32_FROM_BE (features[0]) & ~XFS_KNOWN_TO_WRITE) == 0 &&
          (GUINT32_FROM_BE (features[1]) & ~XFS_KNOWN_TO_READ) == 0) ||
         call_fail (c, CALL_INTERNAL,
                    "this mkfs.xfs turns on a feature that Linux 5.12 lacks; build the image from "
                    "the Containerfile, or use ext4");
}

/* mkfs.xfs has no option for "nothing else", and refuses those that are newer than itself. */
static bool
make_xfs (struct call *c, const char *path, int image)
{
  static const char *const newer[][2] = {
    { "-m", "rmapbt=0" }, { "-i", "nrext64=0" }, { "-i", "exchange=0" },
    { "-n", "parent=0" }, { "-m", "metadir=0" },
  };
  g_autoptr (GStrvBuilder) words = g_strv_builder_new ();

  g_strv_builder_add_many (words, "mkfs.xfs", "-q", "-s", "size=4096", NULL);
  for (size_t i = 0; i < G_N_ELEMENTS (newer); i++) {
    AUTO_RESULT trial = process_run (ARGV ("mkfs.xfs", newer[i][0], newer[i][1], "-V"));

    if (trial.status == 0)
      g_strv_builder_add_many (words, newer[i][0], newer[i][1], NULL);
  }
  g_strv_builder_add (words, path);

  g_auto (GStrv) argv = g_strv_builder_end (words);
  return process_must (c, CALL_INTERNAL, (const char *const *)argv) &&
         check_xfs_features (c, image);
}

static bool
format (const struct disk *d, const char *type)
{
  const int image = open (g_get_tmp_dir (), O_TMPFILE | O_RDWR | O_CLOEXEC, S_IRUSR | S_IWUSR);
  g_autofree char *path = g_strdup_printf ("/proc/%d/fd/%d", (int)getpid (), image);
  bool ok = image != -1 && ftruncate (image, d->size) == 0;

  if (!ok)
    call_fail (d->call, CALL_INTERNAL, "%s cannot hold a sparse file as large as the volume: %s",
               g_get_tmp_dir (), g_strerror (errno));

  ok =
    ok && (strcmp (type, "xfs") == 0 ? make_xfs (d->call, path, image) : make_ext4 (d->call, path));
  ok = ok && put (d, mark, BLOCK, 0) && flush (d) && copy_image (d, image);
  if (image != -1)
    close (image);
  return ok;
}

/* Some kernels mount no device that is open for writing, so only this opens it so. */
static bool
format_if_blank (struct disk d, bool is_marked, const char *type)
{
  d.fd = open (d.device, O_RDWR | O_CLOEXEC);
  if (d.fd == -1)
    return check (&d, false, "opened");

  const bool ok = ensure_blank (&d, is_marked) && format (&d, type);

  close (d.fd);
  return ok;
}

/* NULL if nothing is recognised, for whatever reason. */
static char *
probe_type (const struct disk *d)
{
  blkid_probe probe = blkid_new_probe ();
  const char *found = NULL;

  if (probe != NULL && blkid_probe_set_device (probe, d->fd, 0, 0) == 0 &&
      blkid_do_safeprobe (probe) == 0)
    blkid_probe_lookup_value (probe, "TYPE", &found, NULL);

  char *type = g_strdup (found);
  blkid_free_probe (probe);
  return type;
}

/* Of the ext4 whose first block is in the buffer. */
static bool
needs_recovery (const struct disk *d)
{
  return d->buffer[EXT4_FEATURES_AT] & EXT4_NEEDS_RECOVERY;
}

/* The kernel opens and closes the file system without a mount point.  So an interruption leaves
 * nothing that could pass for a finished stage.  Returns 0 or an error number.
 */
static int
open_ext4_once (const char *device)
{
  const int fs = fsopen ("ext4", FSOPEN_CLOEXEC);

  if (fs == -1)
    return errno;

  const bool ok = fsconfig (fs, FSCONFIG_SET_STRING, "source", device, 0) == 0 &&
                  fsconfig (fs, FSCONFIG_CMD_CREATE, NULL, NULL, 0) == 0;
  const int error = ok ? 0 : errno;

  close (fs);
  /* A child that another thread has just forked has the file system until it runs its program. */
  for (unsigned int i = 0; ok && i < CLOSE_POLLS && mounts_have_device (device); i++)
    g_usleep (CLOSE_POLL_USEC);
  return error;
}

/* e2fsck would empty the journal even if it could not write what that holds, as on full machines.
 * The kernel keeps it then.
 */
static bool
replay_journal (const struct disk *d)
{
  if (!needs_recovery (d))
    return true;

  const int error = open_ext4_once (d->device);

  if (error == EUCLEAN || error == EBADMSG || error == EINVAL)
    return call_fail (d->call, CALL_FAILED_PRECONDITION,
                      "the kernel refuses the ext4 of volume '%s': %s; when 'dmioctl machine list' "
                      "shows no full node, run e2fsck " RUN_E2FSCK,
                      d->name, g_strerror (error));
  return get (d, d->buffer, BLOCK, 0) &&
         ((error == 0 && !needs_recovery (d)) ||
          call_fail (d->call, CALL_UNAVAILABLE,
                     "the journal of volume '%s' cannot be replayed yet: %s; " NEEDS_ROOM, d->name,
                     g_strerror (error ?: EIO)));
}

/* The status is 1 if something was repaired. */
static bool
check_ext4 (const struct disk *d)
{
  if (!replay_journal (d))
    return false;

  AUTO_RESULT r = process_run (ARGV ("e2fsck", "-p", d->device));

  if (r.status == 0 || r.status == 1)
    return true;
  g_printerr ("dmio-csi: volume '%s': %s %s\n", d->name, r.out, r.err);
  return call_fail (
    d->call, CALL_FAILED_PRECONDITION,
    "e2fsck cannot repair volume '%s' by itself, as the driver's log shows; run it " RUN_E2FSCK,
    d->name);
}

/* Returns its type; NULL after a failure. */
static char *
prepare (const struct disk *d, const struct access *a)
{
  if (!get (d, d->buffer, BLOCK, 0))
    return NULL;

  const bool is_marked = memcmp (d->buffer, mark, BLOCK) == 0;
  g_autofree char *type = is_marked ? NULL : probe_type (d);
  if (type == NULL && a->is_read_only)
    call_fail (d->call, CALL_FAILED_PRECONDITION,
               "volume '%s' has no file system, and is only to be read", d->name);
  else if (type == NULL)
    return format_if_blank (*d, is_marked, a->fs_type ?: "ext4") ? g_strdup (a->fs_type ?: "ext4") :
                                                                   NULL;
  else if (a->fs_type != NULL ? strcmp (type, a->fs_type) != 0 :
                                !g_strv_contains (ARGV ("ext4", "xfs"), type))
    call_fail (d->call, CALL_FAILED_PRECONDITION,
               "volume '%s' holds %s, and not %s; ask for that, or for volumeMode: Block", d->name,
               type, a->fs_type ?: "ext4 or xfs");
  else if (a->is_read_only || strcmp (type, "xfs") == 0 || mounts_have_device (d->device) ||
           check_ext4 (d))
    return g_steal_pointer (&type);
  return NULL;
}

/* Only while it is mounted: the journal then covers an interruption. */
bool
filesystem_grow (struct call *c, const char *type, const char *device, const char *path)
{
  return process_must (c, CALL_INTERNAL,
                       strcmp (type, "xfs") == 0 ? ARGV ("xfs_growfs", "-d", path) :
                                                   ARGV ("resize2fs", device));
}

/* A clone has the UUID of its source. */
bool
filesystem_mount (struct call *c, const char *name, const char *device, const char *path,
                  const struct access *a)
{
  g_autofree char *buffer = memory_new (CHUNK);
  struct disk d = { c, name, device, open (device, O_RDONLY | O_CLOEXEC), .buffer = buffer };

  if (d.fd == -1)
    return check (&d, false, "opened");
  d.size = lseek (d.fd, 0, SEEK_END);

  g_autofree char *type = prepare (&d, a);
  close (d.fd);
  if (type == NULL)
    return false;

  g_autofree char *options = g_strconcat (strcmp (type, "xfs") == 0 ? "nouuid" : "defaults",
                                          a->options, a->is_read_only ? ",ro" : "", NULL);
  AUTO_RESULT r =
    process_run (ARGV ("mount", "-n", "--mkdir=0750", "-t", type, "-o", options, device, path));

  return r.status == 0 ||
         call_fail (c, CALL_INTERNAL, "volume '%s' cannot be mounted: %s; " NEEDS_ROOM, name,
                    g_strstrip (r.err));
}
