/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Open file description locks that conflict with each other and with qemu's image locks. */
#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include <glib.h>
#include <unistd.h>

#include "base/clock.h"
#include "block-device/block-device.h"
#include "block-device/file/file-lock.h"

/* How long to wait for the last writes of a server that was killed. */
#define PINS_NSEC (5 * NSEC_PER_SEC)
#define PINS_POLL_USEC 2000

/* The bytes of qemu's image locks.  qemu takes a shared lock on one byte for each thing that it
 * does, and on another for each thing that others must not do.  Then it looks whether others
 * have locked the opposite bytes.
 */
enum {
  QEMU_READS = 100,
  QEMU_WRITES = 101,
  QEMU_RESIZES = 103,
  QEMU_UNSHARES_READS = 200,
  QEMU_UNSHARES_WRITES = 201,
  QEMU_UNSHARES_RESIZES = 203,
};

static int
lock_byte (int fd, int cmd, short type, off_t byte)
{
  struct flock lock = {
    .l_type = type, .l_whence = SEEK_SET, .l_start = byte, .l_len = 1,
  };

  if (fcntl (fd, cmd, &lock) == -1)
    return -1;
  if (cmd == F_OFD_GETLK && lock.l_type != F_UNLCK) {
    errno = EAGAIN;
    return -1;
  }
  return 0;
}

/* Lock like a reader in qemu, which admits other readers.  CMD is F_OFD_SETLK, or F_OFD_GETLK
 * to find out whether the lock could be taken.
 */
static int
lock_to_read (int fd, int cmd)
{
  static const off_t taken[] = {
    QEMU_READS, QEMU_UNSHARES_WRITES, QEMU_UNSHARES_RESIZES,
  };
  static const off_t free[] = {
    QEMU_WRITES, QEMU_RESIZES, QEMU_UNSHARES_READS,
  };
  size_t i;

  for (i = 0; i < G_N_ELEMENTS (taken); i++)
    if (lock_byte (fd, cmd, F_RDLCK, taken[i]) == -1)
      return -1;
  for (i = 0; i < G_N_ELEMENTS (free); i++)
    if (lock_byte (fd, F_OFD_GETLK, F_WRLCK, free[i]) == -1)
      return -1;
  return 0;
}

/* An exclusive lock on the whole file conflicts with all locks of others.  Fails with ETIMEDOUT if
 * only pins are in the way, and they stay.
 */
static int
lock_to_write (int fd)
{
  struct flock all = { .l_type = F_WRLCK }, before_pins = { .l_type = F_WRLCK, .l_len = FILE_LOCK_PINS };
  const uint64_t end = clock_now () + PINS_NSEC;

  while (fcntl (fd, F_OFD_SETLK, &all) == -1) {
    if (errno != EAGAIN || fcntl (fd, F_OFD_SETLK, &before_pins) == -1)
      return -1;
    if (clock_now () >= end) {
      errno = ETIMEDOUT;
      return -1;
    }
    g_usleep (PINS_POLL_USEC);
  }
  return 0;
}

int
file_pin (int locked_fd, int fd)
{
  return lock_byte (locked_fd, F_OFD_SETLK, F_UNLCK, FILE_LOCK_PINS + fd) == -1 ? -1 :
    lock_byte (fd, F_OFD_SETLK, F_WRLCK, FILE_LOCK_PINS + fd);
}

void
file_unpin (int fd)
{
  lock_byte (fd, F_OFD_SETLK, F_UNLCK, FILE_LOCK_PINS + fd);
}

static void
report_abandoned (const char *path, char **error)
{
  bdev_open_failed (ETIMEDOUT, error, "%s: has not answered the last requests of a server that has ended; it "
                    "can be used when it has", path);
}

bool
file_is_abandoned (int fd, const char *path, char **error)
{
  struct flock lock = { .l_type = F_RDLCK, .l_whence = SEEK_SET, .l_len = 1 };
  const int err = errno;

  if (fcntl (fd, F_OFD_GETLK, &lock) == -1 || lock.l_type != F_WRLCK || lock.l_len != FILE_LOCK_ABANDONED) {
    errno = err;
    return false;
  }
  report_abandoned (path, error);
  return true;
}

int
file_lock (int fd, const char *path, bool read_only, char **error)
{
  if ((read_only ? lock_to_read (fd, F_OFD_SETLK) : lock_to_write (fd)) == 0)
    return 0;
  if (file_is_abandoned (fd, path, error))
    return -1;
  if (errno == ETIMEDOUT)
    report_abandoned (path, error);
  else if (errno == EAGAIN || errno == EACCES)
    bdev_open_failed (EBUSY, error, "%s: is locked: another server serves it "
                      "or a program such as qemu has it open; stop that one "
                      "first", path);
  else
    bdev_open_failed (errno, error, "%s: cannot be locked: %s; use a file "
                      "system with locks", path, strerror (errno));
  return -1;
}

int
file_lock_path (const char *path)
{
  const int fd = open (path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);

  if (fd == -1 || lock_to_read (fd, F_OFD_SETLK) == 0)
    return fd;

  const int err = errno;
  close (fd);
  errno = err;
  return -1;
}

bool
file_is_written (int fd)
{
  return lock_to_read (fd, F_OFD_GETLK) == -1 && errno == EAGAIN;
}

void
file_unlock (int fd)
{
  struct flock lock = { .l_type = F_UNLCK, .l_whence = SEEK_SET };

  fcntl (fd, F_OFD_SETLK, &lock);
}
