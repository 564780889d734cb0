/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Runs nbdfuse. */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <linux/nbd.h>

#include "tool/attach/attach-private.h"
#include "tool/die.h"

#define MOUNT_SECONDS 60
/* The file of nbdfuse cannot grow.  So for a loop device it is huge, and the device is limited. */
#define LOOP_FILE_BYTES (UINT64_C (1) << 62)

void
fuse_require (void)
{
  const char *why = geteuid () == 0 ? "the kernel has no NBD client, or is older than 5.14" :
                                      "only root gets a block device";
  g_autofree char *nbdfuse = g_find_program_in_path ("nbdfuse");
  g_autofree char *fusermount = g_find_program_in_path ("fusermount3");

  if (nbdfuse == NULL)
    die ("%s, and nbdfuse is missing: install libnbd-bin, or give 'dmioctl uri' to an NBD client",
         why);
  if (fusermount == NULL && geteuid () != 0)
    die ("%s, and fusermount3 is missing: install fuse3, or give 'dmioctl uri' to an NBD client",
         why);
  if (access ("/dev/fuse", R_OK | W_OK) == -1)
    die ("%s, and nbdfuse cannot use /dev/fuse: %m; give 'dmioctl uri' to an NBD client", why);
}

/* NBD's oldstyle greeting needs no answer. */
GBytes *
fuse_greeting (const struct export_shape *shape, bool for_loop)
{
  const struct {
    uint64_t magic, version, size;
    uint32_t flags;
    char zeroes[124];
  } greeting = { .magic = GUINT64_TO_BE (0x4e42444d41474943),
                 .version = GUINT64_TO_BE (0x00420281861253),
                 .size = GUINT64_TO_BE (for_loop ? LOOP_FILE_BYTES : shape->size),
                 .flags = GUINT32_TO_BE (shape->flags) };

  return g_bytes_new (&greeting, sizeof greeting);
}

int
fuse_hold_file (const char *file)
{
  const int fd = open (file, O_PATH | O_CLOEXEC);

  if (fd == -1)
    die ("%s: %m", file);
  return fd;
}

void
fuse_unmount_volume (const char *directory)
{
  const char *const fusermount[] = { "fusermount3", "-u", "-z", "-q", directory, NULL };

  if (geteuid () == 0)
    umount2 (directory, MNT_DETACH);
  else
    g_spawn_sync (NULL, (char **)fusermount, NULL, G_SPAWN_SEARCH_PATH, NULL, NULL, NULL, NULL,
                  NULL, NULL);
  if (rmdir (directory) == -1 && errno != ENOENT)
    die ("%s: cannot unmount and remove it: %m", directory);
}

/* Between fork and exec. */
static void
take_lock (void *path)
{
  const struct flock record = { .l_type = F_WRLCK };

  unlink (path); /* an earlier nbdfuse may still be ending */

  const int fd = open (path, O_RDWR | O_CREAT, 0600);

  if (fd == -1 || fcntl (fd, F_SETLK, &record) == -1)
    _exit (EXIT_FAILURE);
}

char *
fuse_mount_volume (const char *name, int socket, const char *directory, const char *lock,
                   pid_t *pid)
{
  char *file = g_strconcat (directory, "/", name, ".dmio-device", NULL);
  const char *const nbdfuse[] = { "nbdfuse", file, "--fd", "3", NULL };
  const int64_t end = g_get_monotonic_time () + MOUNT_SECONDS * G_USEC_PER_SEC;
  /* NOLINTNEXTLINE(clang-analyzer-optin.core.EnumCastOutOfRange): these are flags */
  const GSpawnFlags flags = G_SPAWN_SEARCH_PATH | G_SPAWN_DO_NOT_REAP_CHILD;
  const int target = 3;
  g_autoptr (GError) error = NULL;

  fuse_unmount_volume (directory); /* a killed nbdfuse leaves its mount */
  if (mkdir (directory, 0700) == -1)
    die ("%s: %m", directory);
  if (!g_spawn_async_with_pipes_and_fds (NULL, nbdfuse, NULL, flags, take_lock, (void *)lock, -1,
                                         -1, -1, &socket, &target, 1, pid, NULL, NULL, NULL,
                                         &error))
    die ("%s", error->message);
  while (access (file, F_OK) == -1) {
    if (waitpid (*pid, NULL, WNOHANG) != 0)
      die ("nbdfuse has not mounted %s", directory);
    if (g_get_monotonic_time () > end)
      kill (*pid, SIGKILL);
    g_usleep (G_USEC_PER_SEC / 100);
  }
  return file;
}
