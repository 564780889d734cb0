/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <libudev.h>
#include <xxhash.h>

#include "block-device/file/guard.h"
#include "block-device/block-device.h"
#include "dm-log/dm-log.h"
#include "dm-sum/dm-sum.h"
#include "inspect/disk-label.h"
#include "config/disk-list.h"
#include "config/owner.h"

#define LABEL_BYTES 4096
#define LABEL_VERSION 1
#define MIB_SECTORS 2048
/* The checksums have room for a disk that becomes so many times as large. */
#define GROWTH 2
/* Devices are stacked no deeper. */
#define MAX_DEPTH 8

/* As it is stored; numbers are little endian. */
struct stored_label {
  char magic[8];
  uint64_t version;
  uint64_t data_sector;
  char id[40];
  uint64_t checksum;
};

static uint64_t
checksum_of (const struct stored_label *stored)
{
  return GUINT64_TO_LE (XXH3_64bits (stored, offsetof (struct stored_label, checksum)));
}

bool
disk_is_block_device (const char *path)
{
  struct stat st;

  return !guard_path_hangs (path, NULL) && stat (path, &st) == 0 && S_ISBLK (st.st_mode);
}

static bool
transfer (struct block_device *bdev, int rw, void *data, size_t bytes)
{
  struct io_region head = { bdev, 0, bytes / DM_IO_SECTOR_SIZE };

  return dm_io_sync_vm (1, &head, rw, data, NULL) == 0;
}

bool
disk_label_read (const char *path, struct disk_label *label)
{
  const struct dm_bdev_options options = { .flags = DM_BDEV_READ_ONLY | BDEV_NO_LOCK };
  struct block_device *bdev =
    disk_is_block_device (path) ? dm_bdev_open (path, &options, NULL) : NULL;
  unsigned char block[LABEL_BYTES];
  const bool is_read = bdev != NULL && transfer (bdev, READ, block, sizeof block);
  struct stored_label stored;

  label->is_unreadable = bdev != NULL && !is_read;
  dm_bdev_close (bdev);
  if (!is_read)
    return false;
  memcpy (&stored, block, sizeof stored);
  label->data_sector = GUINT64_FROM_LE (stored.data_sector);
  memcpy (label->id, stored.id, sizeof label->id - 1);
  label->id[sizeof label->id - 1] = '\0';
  return memcmp (stored.magic, DISK_LABEL_MAGIC, sizeof stored.magic) == 0 &&
         stored.checksum == checksum_of (&stored) &&
         GUINT64_FROM_LE (stored.version) == LABEL_VERSION &&
         label->data_sector > DISK_LABEL_LOG_SECTOR && g_uuid_string_is_valid (label->id);
}

sector_t
disk_label_data_sector (sector_t sectors)
{
  const sector_t end =
    DISK_LABEL_LOG_SECTOR + DM_LOG_MAX_SECTORS + dm_sum_sectors (GROWTH * sectors);

  return (end + MIB_SECTORS - 1) / MIB_SECTORS * MIB_SECTORS;
}

/*----------------------------------------------------------------------
 * Writing
 */

static struct block_device *
open_locked (const char *path, char **error)
{
  char *why = NULL;
  struct block_device *bdev = dm_bdev_open (path, &(struct dm_bdev_options){ .flags = 0 }, &why);

  if (bdev == NULL)
    refuse (error, "%s", why != NULL ? why : g_strerror (errno));
  free (why);
  return bdev;
}

/* Closes BDEV. */
static bool
write_head (struct block_device *bdev, const void *head, char **error)
{
  const struct io_region all = { bdev, 0, dm_bdev_sectors (bdev) };
  const size_t bytes = MIN (DISK_LABEL_HEAD_BYTES, all.count * DM_IO_SECTOR_SIZE);
  const bool ok = transfer (bdev, WRITE, (void *)head, bytes) &&
                  dm_io (&(struct dm_io_request){ .op = DM_IO_FLUSH }, 1, &all, NULL) == 0;

  if (!ok)
    refuse (error, "%s cannot be written; name another disk", dm_bdev_name (bdev));
  dm_bdev_close (bdev);
  return ok;
}

static void
encode (void *block, sector_t data_sector)
{
  g_autofree char *id = g_uuid_string_random ();
  struct stored_label stored = { .version = GUINT64_TO_LE (LABEL_VERSION),
                                 .data_sector = GUINT64_TO_LE (data_sector) };

  memcpy (stored.magic, DISK_LABEL_MAGIC, sizeof stored.magic);
  g_strlcpy (stored.id, id, sizeof stored.id);
  stored.checksum = checksum_of (&stored);
  memcpy (block, &stored, sizeof stored);
}

bool
disk_label_write (const char *path, GBytes **old, char **error)
{
  struct block_device *bdev = open_locked (path, error);
  const sector_t data = bdev != NULL ? disk_label_data_sector (dm_bdev_sectors (bdev)) : 0;
  g_autoptr (GBytes) buffer =
    g_bytes_new_take (g_malloc (DISK_LABEL_HEAD_BYTES), DISK_LABEL_HEAD_BYTES);
  char *head = (char *)g_bytes_get_data (buffer, NULL);

  if (bdev == NULL)
    return false;
  if (dm_bdev_sectors (bdev) < data + MIB_SECTORS)
    refuse (error,
            "%s is too small: label, log and checksums take its first %" PRIu64 " MiB; name a "
            "larger disk, or a file",
            path, data / MIB_SECTORS);
  else if (!transfer (bdev, READ, head, DISK_LABEL_HEAD_BYTES))
    refuse (error, "%s cannot be read; name another disk", path);
  else {
    *old = g_bytes_new (head, DISK_LABEL_HEAD_BYTES);
    memset (head, 0, DISK_LABEL_HEAD_BYTES);
    encode (head, data);
    return write_head (bdev, head, error);
  }
  dm_bdev_close (bdev);
  return false;
}

bool
disk_label_undo (const char *path, GBytes *old, char **error)
{
  struct block_device *bdev = open_locked (path, error);

  return bdev != NULL && write_head (bdev, g_bytes_get_data (old, NULL), error);
}

bool
disk_label_wipe (const char *path, char **error)
{
  g_autoptr (GBytes) zeroes =
    g_bytes_new_take (g_malloc0 (DISK_LABEL_HEAD_BYTES), DISK_LABEL_HEAD_BYTES);

  return disk_label_undo (path, zeroes, error);
}

/*----------------------------------------------------------------------
 * All disks
 */

static bool
has_value (struct udev_device *device, const char *attribute, const char *pattern)
{
  const char *value = udev_device_get_sysattr_value (device, attribute);

  return value != NULL && g_pattern_match_simple (pattern, value);
}

static bool may_wait_for_us (struct udev_device *device, unsigned int depth);

static bool
has_waiting_slave (struct udev_device *device, unsigned int depth) /* NOLINT(misc-no-recursion) */
{
  g_autofree char *path = g_build_filename (udev_device_get_syspath (device), "slaves", NULL);
  g_autoptr (GDir) slaves = g_dir_open (path, 0, NULL);
  const char *name;
  bool has = false;

  while (!has && slaves != NULL && (name = g_dir_read_name (slaves)) != NULL) {
    struct udev_device *slave =
      udev_device_new_from_subsystem_sysname (udev_device_get_udev (device), "block", name);

    has = slave != NULL && may_wait_for_us (slave, depth + 1);
    udev_device_unref (slave);
  }
  return has;
}

/* What 'dmioctl attach' has made, and what lies on that, waits for a server that may be this one.
 * So may a device that is suspended.
 */
static bool
may_wait_for_us (struct udev_device *device, unsigned int depth) /* NOLINT(misc-no-recursion) */
{
  struct udev_device *disk =
    udev_device_get_parent_with_subsystem_devtype (device, "block", "disk");

  disk = disk != NULL ? disk : device;
  return depth > MAX_DEPTH || g_str_has_prefix (udev_device_get_sysname (disk), "nbd") ||
         has_value (disk, "loop/backing_file", "*.dmio-device*") ||
         has_value (disk, "dm/suspended", "1") || has_waiting_slave (disk, depth);
}

static bool
is_labelled (struct udev_device *device, const void *unused)
{
  struct disk_label label;

  return !may_wait_for_us (device, 0) && disk_label_read (udev_device_get_devnode (device), &label);
}

char **
disk_label_scan (void)
{
  return disk_list (is_labelled, NULL);
}
