/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A loop device on the FUSE file of the relay. */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <linux/loop.h>
#include <linux/nbd.h>

#include "tool/attach/attach-private.h"
#include "tool/die.h"

#define LOOP_ATTEMPTS 64
#define LOCK_USEC (10 * G_USEC_PER_SEC)
#define POLL_USEC 1000

static void
close_quietly (int fd)
{
  const int error = errno;

  if (fd != -1)
    close (fd);
  errno = error;
}

/* A loop device keeps this lock until it has ended, so there are never two, each with its cache. */
static int
open_and_lock (int file, const struct export_shape *shape)
{
  g_autofree char *path = g_strdup_printf ("/proc/self/fd/%d", file);
  const int fd = open (path, (shape->flags & NBD_FLAG_READ_ONLY ? O_RDONLY : O_RDWR) | O_CLOEXEC);
  const int64_t end = g_get_monotonic_time () + LOCK_USEC;

  if (fd == -1)
    die ("cannot open the FUSE file: %m; attach the mirror again");
  while (flock (fd, LOCK_EX | LOCK_NB) == -1) {
    if (g_get_monotonic_time () > end)
      die ("cannot lock the FUSE file: %m; 'losetup --list' shows which device has it");
    g_usleep (POLL_USEC);
  }
  return fd;
}

static int
configure_device (const struct loop_config *config, const char *path)
{
  const int fd = open (path, O_RDWR | O_CLOEXEC);

  if (fd == -1 || ioctl (fd, LOOP_CONFIGURE, config) == 0)
    return fd;
  close_quietly (fd);
  return -1;
}

static int
configure_free_device (const struct loop_config *config, char **path)
{
  const int control = open ("/dev/loop-control", O_RDWR | O_CLOEXEC);
  const int number = control != -1 ? ioctl (control, LOOP_CTL_GET_FREE) : -1;

  close_quietly (control);
  if (number == -1)
    return -1;
  g_free (*path);
  *path = g_strdup_printf ("/dev/loop%d", number);
  return configure_device (config, *path);
}

/* Returns 0 or an error number. */
static int
keep_after_close (int fd)
{
  struct loop_info64 info;

  if (ioctl (fd, LOOP_GET_STATUS64, &info) == -1)
    return errno;
  info.lo_flags &= ~LO_FLAGS_AUTOCLEAR;
  return ioctl (fd, LOOP_SET_STATUS64, &info) == 0 ? 0 : errno;
}

/* Until it is recorded, the device goes with this process. */
char *
loop_make_device (const struct mirror *mirror, int file, const char *former,
                  const struct export_shape *shape)
{
  const int backing = open_and_lock (file, shape);
  const struct loop_config config = {
    .fd = backing,
    .block_size = shape->sector_size,
    .info.lo_sizelimit = shape->size,
    .info.lo_flags =
      LO_FLAGS_AUTOCLEAR | LO_FLAGS_DIRECT_IO | (shape->is_for_guest ? 0 : LO_FLAGS_PARTSCAN),
  };
  char *path = g_strdup (former);
  int fd = former != NULL ? configure_device (&config, former) : -1;

  /* Somebody else can be quicker to take the free one. */
  for (int i = 0; fd == -1 && i < LOOP_ATTEMPTS; i++)
    if ((fd = configure_free_device (&config, &path)) == -1 && errno != EBUSY)
      break;
  close_quietly (backing);
  if (fd == -1)
    die ("the kernel has neither an NBD client nor a loop device: %m; the first needs Linux 5.14, "
         "and the second 5.8");

  AUTO_ATTACHMENT a;

  attach_state_read (mirror, &a);

  const int lock = attach_lock_changes (&a, G_USEC_PER_SEC);

  sysfs_record (&loop_driver, mirror, path);

  const int error = keep_after_close (fd);

  close_quietly (lock);
  if (error != 0)
    die ("%s: %s", path, g_strerror (error));
  close (fd);
  return path;
}

static bool
is_of (const char *name, const char *backing_file)
{
  g_autofree char *own = g_strconcat ("/", name, ".dmio-device", NULL);

  return strstr (backing_file, own) != NULL;
}

static int
resize (const char *name, const char *path, uint64_t size)
{
  const int fd = open (path, O_RDONLY | O_CLOEXEC);
  struct loop_info64 info;
  int r = fd != -1 ? ioctl (fd, LOOP_GET_STATUS64, &info) : -1;

  info.lo_sizelimit = size;
  if (r == 0)
    r = ioctl (fd, LOOP_SET_STATUS64, &info);
  close_quietly (fd);
  return r == 0 ? 0 : errno;
}

/* The device is opened a second time, so that LOOP_CLR_FD only marks it.  Otherwise that would drop
 * the cached writes of a user who has just closed it.  LOOP_SET_STATUS64 would wait for all
 * requests.
 */
static int
release (const char *name, const char *path)
{
  const int fd = open (path, O_RDONLY | O_CLOEXEC);
  const int r = fd != -1 ? ioctl (fd, LOOP_CLR_FD) : -1;

  close_quietly (fd);
  return r == 0 ? 0 : errno;
}

const struct block_driver loop_driver = { "/dev/loop", "loop/backing_file", is_of, resize, release,
                                          NULL };
