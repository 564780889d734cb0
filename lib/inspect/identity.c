/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Finds out what a region is.
 *
 * A file is its inode and its time of birth: so a new file that got the inode of a deleted one is
 * not taken for it.  Files that one command makes on two new file systems have these in common,
 * so the UUID of the file system follows, where it can be had.
 *
 * A block device is what the kernel says in sysfs, and only if that is nothing, what udev has
 * recorded.  So it is the same in a container or rescue system without udev, and for every user.
 */

#include <config.h>

#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <glib.h>
#include <libudev.h>

#include "block-device/nbd/nbd-uri.h"
#include "inspect/identity.h"
#include "inspect/xfs.h"

/* The text of an identity begins with one of these, unless it is that of a block device. */
#define FILE_PREFIX "file:"
#define EXPORT_PREFIX "nbd:"
#define LABEL_PREFIX "label:"
/* The tail of an identity begins with one of these. */
#define FILE_SYSTEM ",fs="
#define REPLICA ",replica="

/* A longer value is replaced by its checksum. */
#define MAX_VALUE 128

#define ZFS_SUPER_MAGIC 0x2fc12fc1

/* The attributes in sysfs that identify a disk, best first. */
static const struct {
  const char *kind, *attribute;
} attributes[] = {
  { "loop:", "loop/backing_file" }, { "dm:", "dm/uuid" }, { "wwid:", "wwid" }, /* NVMe */
  { "wwid:", "device/wwid" },                                                  /* SCSI and SATA */
  { "serial:", "serial" },                                                     /* virtio */
  { "serial:", "device/serial" },                                              /* MMC */
};

/* A comma begins what follows the value, so one in it is doubled. */
static char *
make (const char *kind, const char *value)
{
  g_autofree char *escaped = g_strescape (value, NULL);
  GString *identity = g_string_new (escaped);

  g_string_replace (identity, ",", ",,", 0);
  if (identity->len > MAX_VALUE) {
    g_autofree char *checksum = g_compute_checksum_for_string (G_CHECKSUM_SHA256, value, -1);

    g_string_assign (identity, checksum);
  }
  g_string_prepend (identity, kind);
  return g_string_free (identity, FALSE);
}

/* Append ",OPTION=N" to the identity, unless N is 0. */
static char *
with_option (char *identity, const char *option, uint64_t n)
{
  char *longer;

  if (identity == NULL || n == 0)
    return identity;
  longer = g_strdup_printf ("%s,%s=%" PRIu64, identity, option, n);
  g_free (identity);
  return longer;
}

/*----------------------------------------------------------------------
 * Block devices
 */

static uint64_t
number (struct udev_device *device, const char *attribute)
{
  const char *value = udev_device_get_sysattr_value (device, attribute);

  return value != NULL ? g_ascii_strtoull (value, NULL, 10) : 0;
}

/* ID_SERIAL is only the model if the disk has no serial number; then ID_SERIAL_SHORT is missing.
 * ID_WWN is not used, as all disks of some arrays have the same.
 */
static const char *
recorded_serial (struct udev_device *disk)
{
  return udev_device_get_property_value (disk, "ID_SERIAL_SHORT") != NULL ?
           udev_device_get_property_value (disk, "ID_SERIAL") :
           NULL;
}

static char *
disk_identity (struct udev_device *disk)
{
  const char *value;

  for (size_t i = 0; i < G_N_ELEMENTS (attributes); i++) {
    value = udev_device_get_sysattr_value (disk, attributes[i].attribute);
    if (value != NULL && value[strspn (value, " ")] != '\0')
      return with_option (make (attributes[i].kind, value), "offset", number (disk, "loop/offset"));
  }
  value = recorded_serial (disk);
  return value != NULL ? make ("udev:", value) : NULL;
}

/* A partition is identified by its disk and offset, or by its UUID if nothing is known of the disk.
 * The UUID is second best, since a copied disk has the same UUIDs.
 */
static char *
partition_identity (struct udev_device *partition)
{
  struct udev_device *disk =
    udev_device_get_parent_with_subsystem_devtype (partition, "block", "disk");
  char *identity = disk != NULL ? disk_identity (disk) : NULL;
  const char *uuid;

  if (identity != NULL)
    return with_option (identity, "start", number (partition, "start"));
  uuid = udev_device_get_property_value (partition, "ID_PART_ENTRY_UUID");
  return uuid != NULL ? make ("partition:", uuid) : NULL;
}

static char *
device_identity (struct udev_device *device)
{
  return g_strcmp0 (udev_device_get_devtype (device), "partition") == 0 ?
           partition_identity (device) :
           disk_identity (device);
}

static char *
recorded_file_system (struct udev_device *device)
{
  const char *uuid = udev_device_get_property_value (device, "ID_FS_UUID");

  return uuid != NULL ? make (FILE_SYSTEM, uuid) : NULL;
}

static char *
ask_udev (dev_t number_of_device, char *(*question) (struct udev_device *device))
{
  struct udev *udev = udev_new ();
  struct udev_device *device = udev_device_new_from_devnum (udev, 'b', number_of_device);
  char *answer = device != NULL ? question (device) : NULL;

  udev_device_unref (device);
  udev_unref (udev);
  return answer;
}

/*----------------------------------------------------------------------*/

static char *
file_identity (const char *path)
{
  struct statx st;

  if (statx (AT_FDCWD, path, 0, STATX_INO | STATX_BTIME, &st) == -1 || !(st.stx_mask & STATX_BTIME))
    return NULL;
  return g_strdup_printf (FILE_PREFIX "%" PRIu64 ",born=%" PRId64 ".%09" PRIu32,
                          (uint64_t)st.stx_ino, (int64_t)st.stx_btime.tv_sec,
                          (uint32_t)st.stx_btime.tv_nsec);
}

/* The file is opened for this alone, and not if another program holds a file lease on it. */
static char *
ask_xfs (const char *path)
{
  const int fd = open (path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
  struct xfs_geometry geometry;
  GString *uuid = NULL;

  if (fd != -1 && ioctl (fd, XFS_GET_GEOMETRY, &geometry) == 0)
    uuid = g_string_new (FILE_SYSTEM);
  for (size_t i = 0; uuid != NULL && i < sizeof geometry.uuid; i++)
    g_string_append_printf (uuid, "%02x", geometry.uuid[i]);
  if (fd != -1)
    close (fd);
  return uuid != NULL ? g_string_free (uuid, FALSE) : NULL;
}

/* The tail of a file's identity, or NULL.  Other types of file system derive f_fsid from their
 * device number, which a reboot can change.
 */
static char *
file_system_of (const char *path, dev_t number_of_device)
{
  struct statfs fs;
  uint64_t id;

  if (statfs (path, &fs) == -1)
    return NULL;
  memcpy (&id, &fs.f_fsid, sizeof id);
  if (fs.f_type == EXT4_SUPER_MAGIC || fs.f_type == (typeof (fs.f_type))BTRFS_SUPER_MAGIC ||
      fs.f_type == ZFS_SUPER_MAGIC)
    return g_strdup_printf (FILE_SYSTEM "%016" PRIx64, id);
  return fs.f_type == XFS_SUPER_MAGIC ? ask_xfs (path) :
                                        ask_udev (number_of_device, recorded_file_system);
}

/* Frees TEXT. */
static struct identity
take (char *text)
{
  const struct identity identity = identity_parse (text);

  g_free (text);
  return identity;
}

struct identity
identity_of_path (const char *path, const struct stat *st, sector_t sector)
{
  if (S_ISBLK (st->st_mode))
    return take (with_option (ask_udev (st->st_rdev, device_identity), "sector", sector));

  g_autofree char *file =
    S_ISREG (st->st_mode) ? with_option (file_identity (path), "sector", sector) : NULL;
  g_autofree char *uuid = file != NULL ? file_system_of (path, st->st_dev) : NULL;

  return take (file != NULL ? g_strconcat (file, uuid, NULL) : NULL);
}

/* A URI that GLib cannot parse gets no identity, since its secret parts could not be removed. */
struct identity
identity_of_export (const char *uri, sector_t sector, uint64_t replica)
{
  g_autofree char *export = nbdev_export_of_uri (uri);

  if (!g_uri_is_valid (uri, G_URI_FLAGS_NON_DNS, NULL))
    return identity_parse (NULL);

  g_autofree char *location = with_option (make (EXPORT_PREFIX, export), "sector", sector);

  if (replica == 0)
    return identity_parse (location);
  return take (g_strdup_printf ("%s" REPLICA "%016" PRIx64 "+%" PRIu64, location, replica, sector));
}

struct identity
identity_moved_to (const struct identity *replica, const char *uri, sector_t sector)
{
  const struct identity location = identity_of_export (uri, sector, 0);

  if (location.kind == IDENTITY_NONE)
    return *replica;
  return take (g_strconcat (location.text, replica->text + replica->tail, NULL));
}

struct identity
identity_of_label (const char *id)
{
  return take (g_strconcat (LABEL_PREFIX, id, NULL));
}

const char *
identity_label (const struct identity *identity)
{
  return identity->kind == IDENTITY_LABEL ? identity->text + strlen (LABEL_PREFIX) : NULL;
}

/*----------------------------------------------------------------------
 * Text, and comparisons
 */

struct identity
identity_parse (const char *text)
{
  struct identity identity = { .kind = IDENTITY_NONE };
  const char *tail = NULL;

  if (text == NULL || *text == '\0')
    return identity;
  g_strlcpy (identity.text, text, sizeof identity.text);
  identity.kind = g_str_has_prefix (text, FILE_PREFIX)   ? IDENTITY_FILE :
                  g_str_has_prefix (text, EXPORT_PREFIX) ? IDENTITY_EXPORT :
                  g_str_has_prefix (text, LABEL_PREFIX)  ? IDENTITY_LABEL :
                                                           IDENTITY_DEVICE;
  if (identity.kind == IDENTITY_FILE || identity.kind == IDENTITY_EXPORT)
    tail = strstr (identity.text, identity.kind == IDENTITY_FILE ? FILE_SYSTEM : REPLICA);
  identity.tail = tail != NULL ? (size_t)(tail - identity.text) : 0;
  return identity;
}

const char *
identity_text (const struct identity *identity)
{
  return identity->kind != IDENTITY_NONE ? identity->text : NULL;
}

bool
identity_completes (const struct identity *longer, const struct identity *shorter)
{
  return longer->tail != 0 && longer->tail == strlen (shorter->text) &&
         memcmp (longer->text, shorter->text, longer->tail) == 0;
}

bool
identity_is_same (const struct identity *a, const struct identity *b)
{
  if (identity_is_replica (a) && identity_is_replica (b))
    return strcmp (a->text + a->tail, b->text + b->tail) == 0;
  return a->kind != IDENTITY_NONE &&
         (strcmp (a->text, b->text) == 0 || identity_completes (a, b) || identity_completes (b, a));
}

bool
identity_differs (const struct identity *a, const struct identity *b)
{
  return a->kind != IDENTITY_NONE && b->kind != IDENTITY_NONE && !identity_is_same (a, b);
}
