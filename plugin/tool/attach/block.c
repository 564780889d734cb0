/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* To open or close a device can wait for its requests, and no signal ends that wait.  So children
 * do it, which hold none of our locks and pipes; except for block_grow, whose server has just
 * answered.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <signal.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "control/program.h"
#include "tool/attach/attach-private.h"
#include "tool/die.h"

#define CHILD_USEC (10 * G_USEC_PER_SEC)
#define LOCK_USEC (CHILD_USEC / 2)
#define RESIZE_USEC (INT64_C (600) * G_USEC_PER_SEC)

static const struct block_driver *
driver_of (const char *path)
{
  if (g_str_has_prefix (path, kernel_driver.prefix))
    return &kernel_driver;
  return g_str_has_prefix (path, loop_driver.prefix) ? &loop_driver : NULL;
}

const struct block_driver *
block_find (const char *name, const struct attachment *a)
{
  const struct block_driver *driver = a->last_device != NULL ? driver_of (a->last_device) : NULL;
  const uint64_t instance = driver != NULL ? sysfs_instance (driver, name, a->last_device) : 0;

  return instance != 0 && (a->instance == 0 || a->instance == instance) ? driver : NULL;
}

/* As fork.  The child keeps the descriptors below FIRST_CLOSED. */
static pid_t
fork_and_close (int first_closed)
{
  signal (SIGCHLD, SIG_DFL); /* if it were ignored, the exit status would be lost */

  const pid_t pid = fork ();

  if (pid == -1)
    die ("cannot start a process: %m");
  if (pid == 0)
    closefrom (first_closed);
  return pid;
}

/* Returns its exit status, or ETIMEDOUT. */
static int
await_child (pid_t child)
{
  int status = 0;

  if (program_await (child, (uint64_t)CHILD_USEC * 1000, &status))
    return WEXITSTATUS (status);
  kill (child, SIGKILL);
  return ETIMEDOUT;
}

static pid_t
begin_open (const char *path, int flags, bool is_writable)
{
  const pid_t pid = fork_and_close (0);

  if (pid != 0)
    return pid;

  const int fd = open (path, O_RDONLY | O_CLOEXEC | flags);

  if (fd != -1 && is_writable)
    ioctl (fd, BLKROSET, &(int){ 0 });
  _exit (fd == -1 ? errno : 0);
}

pid_t
block_begin_scan (const char *path, bool is_writable)
{
  return begin_open (path, 0, is_writable);
}

/* Opens the last device in A, and then checks that it is still the mirror's: while it is open, no
 * other gets its number.  Returns -1 and sets errno, to 0 if the device has gone or is going.
 */
static int
open_own_device (const char *name, const struct attachment *a)
{
  const int fd = open (a->last_device, O_RDONLY | O_CLOEXEC);
  const int error = fd == -1 && errno != ENXIO ? errno : 0;
  const bool is_own = block_find (name, a) != NULL;

  if (fd != -1 && !is_own)
    close (fd);
  errno = is_own ? error : 0;
  return is_own ? fd : -1;
}

uint64_t
block_size_of (const char *name, const struct attachment *a)
{
  g_autofree char *path = block_find (name, a) != NULL ? sysfs_path (a->last_device, "size") : NULL;
  g_autofree char *text = NULL;

  if (path == NULL || !g_file_get_contents (path, &text, NULL, NULL))
    return UINT64_MAX;
  return g_ascii_strtoull (text, NULL, 10) * 512;
}

int
block_grow (const char *name, const struct attachment *a, uint64_t size)
{
  const struct block_driver *driver = block_find (name, a);
  uint64_t now = 0;
  int sector = 0, error = 0;

  if (driver == NULL)
    return 0;

  const int fd = open_own_device (name, a);

  if (fd == -1)
    return errno;

  const int lock = attach_lock_changes (a, LOCK_USEC);

  if (ioctl (fd, BLKGETSIZE64, &now) == -1 || ioctl (fd, BLKSSZGET, &sector) == -1)
    error = ENOTBLK;
  else if (size - size % sector > now)
    error = lock != -1 ? driver->resize (name, a->last_device, size - size % sector) : EBUSY;
  if (lock != -1)
    close (lock);
  close (fd);
  return error;
}

/* In a child, whose exit closes and unlocks the device.  Returns 0 or an error number. */
static int
open_and_release (const struct block_driver *driver, const char *name, const struct attachment *a)
{
  if (open_own_device (name, a) == -1)
    return errno;
  /* A resize under way may hang, or may undo the release.  So that comes before and after it, the
   * second time in a process that nobody waits for.
   */
  if (attach_lock_changes (a, 0) == -1 && driver->release (name, a->last_device) == 0) {
    if (fork () > 0)
      return 0;
    attach_lock_changes (a, RESIZE_USEC);
  }
  return driver->release (name, a->last_device);
}

void
block_release (const char *name, const struct attachment *a)
{
  const struct block_driver *driver = block_find (name, a);

  if (driver == NULL || fork_and_close (STDERR_FILENO + 1) != 0)
    return;

  const int error = open_and_release (driver, name, a);

  if (error != 0)
    note ("%s: %s; if the device stays, use 'dmioctl detach --force %s'", a->last_device,
          g_strerror (error), name);
  _exit (EXIT_SUCCESS);
}

/* An NBD device that has ended keeps its partitions until it is opened again. */
static void
drop_partitions (const char *path)
{
  g_autoptr (GPtrArray) stack = attachment_list_stack (path);
  g_autofree char *in_use = sysfs_path (path, "pid");

  if (stack->len > 1 && !g_file_test (in_use, G_FILE_TEST_EXISTS))
    await_child (block_begin_scan (path, false));
}

/* Returns 0 or an error number. */
static int
disconnect (const struct block_driver *driver, const char *name, const struct attachment *a)
{
  if (driver->disconnect != NULL)
    return driver->disconnect (name, a->last_device);
  if (a->instance == 0) /* that of an earlier release goes by itself, so this may be another */
    return 0;

  const pid_t child = fork_and_close (0);

  if (child == 0)
    _exit (open_and_release (driver, name, a));
  return await_child (child);
}

void
block_disconnect (const char *name, const struct attachment *a)
{
  const struct block_driver *driver = block_find (name, a);
  const bool is_nbd = a->last_device != NULL && driver_of (a->last_device) == &kernel_driver;

  if (is_nbd)
    kernel_allow_scheduler (a->last_device, driver != NULL);

  const int error = driver != NULL ? disconnect (driver, name, a) : 0;

  if (error != 0)
    note ("%s: cannot be ended: %s; use 'dmioctl detach %s' as root, outside any container",
          a->last_device, g_strerror (error), name);
  if (is_nbd)
    drop_partitions (a->last_device);
}

/* A loop device does not claim the device below it. */
static bool
has_device_on_top (const char *path)
{
  g_autoptr (GPtrArray) stack = attachment_list_stack (path);
  g_autofree char *partition = g_strconcat (stack->pdata[0], "p", NULL);

  for (guint i = 1; i < stack->len; i++)
    if (!g_str_has_prefix (stack->pdata[i], partition))
      return true;
  return false;
}

bool
block_is_claimed (const char *path)
{
  if (driver_of (path) == NULL)
    return false; /* to open a file of FUSE waits for its writes */

  const int error = await_child (begin_open (path, O_EXCL, false));

  return error == EBUSY || error == ETIMEDOUT || has_device_on_top (path);
}
