/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Recognises what a region holds.  libblkid wants a file descriptor, which a region on an NBD
 * server has not: so it gets a sparse file in memory that has both ends of the region.
 */

#include <config.h>

#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include <blkid.h>
#include <glib.h>

#include "base/memory.h"
#include "block-device/block-device.h"
#include "block-device/file/open-file.h"
#include "inspect/contents.h"
#include "inspect/disk-label.h"
#include "inspect/inspect-private.h"

/* contents_are_blank reads this much without a gap, and so many samples of the rest. */
#define BLANK_SECTORS (64 * MIB)
#define BLANK_SAMPLES 256

#define OF_MIRROR "a log of a mirror"
#define VHD_COOKIE "conectix"

/* What libblkid does not know; and NTFS, of which it wants more than the ends. */
static const struct magic {
  size_t offset;
  const char *bytes;
  const char *format; /* of a disk image, */
  const char *other;  /* or else a description */
  bool is_of_mirror;
} magics[] = {
  { 0, "QFI\xfb", "qcow2", NULL, false },
  { 0, "QED", "qed", NULL, false },
  { 0, "KDMV", "vmdk", NULL, false },
  { 0, "COWD", "vmdk", NULL, false },
  { 0, "# Disk DescriptorFile", "vmdk", NULL, false },
  { 0, "vhdxfile", "vhdx", NULL, false },
  { 0, VHD_COOKIE, "vpc", NULL, false },
  { 64, "\x7f\x10\xda\xbe", "vdi", NULL, false },
  { 0, "DMIO LOG", NULL, OF_MIRROR, true },
  { 0, DISK_LABEL_MAGIC, NULL, OF_MIRROR, true },
  { 0, DISK_LABEL_SECOND_MAGIC, NULL, OF_MIRROR, true },
  { 0, "DMIO SUM", NULL, "the checksums of a mirror", false },
  { 3, "NTFS    ", NULL, "a file system (ntfs)", false },
};

struct io_region
contents_whole (struct block_device *bdev)
{
  const sector_t sectors = dm_bdev_sectors (bdev);
  const sector_t unit = dm_bdev_block_size (bdev) / DM_IO_SECTOR_SIZE;

  return (struct io_region){ .bdev = bdev, .count = sectors - sectors % unit };
}

/* How many sectors from AT on, up to COUNT, are zero according to the device. */
static sector_t
zero_extent (const struct io_region *region, sector_t at, sector_t count)
{
  struct bdev_extent extent;

  if (bdev_extents (region->bdev, (region->sector + at) * DM_IO_SECTOR_SIZE,
                    count * DM_IO_SECTOR_SIZE, &extent, 1) < 1 ||
      !extent.zero)
    return 0;
  return MIN (extent.length / DM_IO_SECTOR_SIZE, count);
}

/* Reads 1 MiB at a time, so that a slow server answers each request within its timeout. */
enum contents_read
contents_read (const struct io_region *region, sector_t at, sector_t count, void *buffer)
{
  struct io_region part = { .bdev = region->bdev };
  char *filled = buffer;

  for (sector_t done = 0; done < count; done += part.count) {
    char *data = (char *)buffer + done * DM_IO_SECTOR_SIZE;

    part.sector = region->sector + at + done;
    part.count = MIN (count - done, MIB);
    if (zero_extent (region, at + done, part.count) == part.count)
      continue;
    if (dm_io_sync_vm (1, &part, READ, data, NULL) != 0)
      return CONTENTS_UNREADABLE;
    if (memory_is_zero (data, part.count * DM_IO_SECTOR_SIZE))
      continue;
    memset (filled, 0, data - filled);
    filled = data + part.count * DM_IO_SECTOR_SIZE;
  }
  if (filled == buffer)
    return CONTENTS_ZERO;
  memset (filled, 0, (char *)buffer + count * DM_IO_SECTOR_SIZE - filled);
  return CONTENTS_DATA;
}

/* The analyser does not know g_autofree.  NOLINTBEGIN(clang-analyzer-unix.Malloc) */
bool
contents_are_blank (const struct io_region *region)
{
  const sector_t stride = MAX (region->count / BLANK_SAMPLES / MIB, 1) * MIB;
  g_autofree void *buffer = g_malloc0 (MIB * DM_IO_SECTOR_SIZE);
  sector_t at = 0, seen = 0;

  while (at < region->count && !region->bdev->endless) {
    const sector_t left = region->count - at, hole = zero_extent (region, at, left);

    if (hole >= MIB) {
      at += hole - hole % MIB;
      continue;
    }
    if (contents_read (region, at, MIN (left, MIB), buffer) != CONTENTS_ZERO)
      return false;
    seen += MIB;
    at += seen < BLANK_SECTORS || left <= stride ? MIB : stride;
  }
  return true;
}

/* A descriptor of VMDK can be shorter than a sector, and then the device cannot read it. */
static const struct magic *
find_magic (struct block_device *bdev, sector_t sector)
{
  const struct io_region whole = contents_whole (bdev);
  const size_t size = dm_bdev_block_size (bdev);
  g_autofree char *block = g_malloc0 (size);

  if (sector < whole.count ?
        contents_read (&whole, sector, size / DM_IO_SECTOR_SIZE, block) != CONTENTS_DATA :
        sector != 0 || bdev->file == NULL || pread (bdev->file->fd, block, size, 0) <= 0)
    return NULL;
  for (const struct magic *m = magics; m < magics + G_N_ELEMENTS (magics); m++)
    if (memcmp (block + m->offset, m->bytes, MAX (strlen (m->bytes), 4)) == 0)
      return m;
  return NULL;
}

const char *
contents_image_format (struct block_device *bdev, sector_t sector)
{
  const struct magic *magic = find_magic (bdev, sector);

  return magic != NULL ? magic->format : NULL;
}

/* The size of the region, unless this process may not have so large a file. */
static sector_t
size_of_copy (const struct io_region *region)
{
  struct rlimit limit;

  if (getrlimit (RLIMIT_FSIZE, &limit) == -1)
    return region->count;
  return MIN (region->count, limit.rlim_cur / DM_IO_SECTOR_SIZE);
}

/* Copy up to CONTENTS_END_SECTORS from AT on to the file, which has SIZE sectors.  True if there is
 * data. */
static bool
copy_end (const struct io_region *region, sector_t at, int fd, sector_t size)
{
  const sector_t count = MIN (CONTENTS_END_SECTORS, region->count - at);
  g_autofree void *buffer = g_malloc (count * DM_IO_SECTOR_SIZE);

  return at < size && contents_read (region, at, count, buffer) == CONTENTS_DATA &&
         pwrite (fd, buffer, MIN (count, size - at) * DM_IO_SECTOR_SIZE, at * DM_IO_SECTOR_SIZE) >
           0;
}

/* NOLINTEND(clang-analyzer-unix.Malloc) */

/* Returns a descriptor; -1 if there is nothing to look at. */
static int
copy_ends (const struct io_region *region)
{
  const sector_t size = size_of_copy (region);
  const int fd = memfd_create ("dmio-contents", MFD_CLOEXEC);
  bool any = false;

  if (fd == -1)
    return -1;
  if (ftruncate (fd, size * DM_IO_SECTOR_SIZE) == 0) {
    any = copy_end (region, 0, fd, size);
    if (region->count > CONTENTS_END_SECTORS)
      any |= copy_end (region, region->count - CONTENTS_END_SECTORS, fd, size);
  }
  if (any)
    return fd;
  close (fd);
  return -1;
}

static const char *
value_of (blkid_probe probe, const char *name)
{
  const char *value = NULL;

  return blkid_probe_lookup_value (probe, name, &value, NULL) == 0 ? value : NULL;
}

static const char *
kind_of (const char *usage)
{
  if (g_strcmp0 (usage, "filesystem") == 0)
    return "a file system";
  if (g_strcmp0 (usage, "raid") == 0)
    return "a member of a RAID or volume group";
  return g_strcmp0 (usage, "crypto") == 0 ? "an encrypted volume" : "data of a known kind";
}

static char *
describe_found (blkid_probe probe)
{
  const char *type = value_of (probe, "TYPE"), *label = value_of (probe, "LABEL");
  const char *uuid = value_of (probe, type != NULL ? "UUID" : "PTUUID");
  const char *kind = type != NULL ? kind_of (value_of (probe, "USAGE")) : "a partition table";
  GString *text;

  if (type == NULL)
    type = value_of (probe, "PTTYPE");
  if (type == NULL)
    return NULL;
  text = g_string_new (kind);
  g_string_append_printf (text, " (%s", type);
  if (label != NULL)
    g_string_append_printf (text, ", label '%s'", label);
  if (uuid != NULL)
    g_string_append_printf (text, ", UUID %s", uuid);
  g_string_append_c (text, ')');
  return g_string_free (text, FALSE);
}

/* Partitioning tools may keep the id of a table, or change nothing but that id.  So our table is
 * recognised only by its partitions.  A protective MBR without its GPT has none.
 */
static bool
is_our_table (blkid_probe probe)
{
  if (value_of (probe, "TYPE") != NULL)
    return false;
  if (g_strcmp0 (value_of (probe, "PTTYPE"), "PMBR") == 0)
    return true;

  blkid_partlist list = blkid_probe_get_partitions (probe);
  blkid_partition only = list != NULL && blkid_partlist_numof_partitions (list) == 1 ?
                           blkid_partlist_get_partition (list, 0) :
                           NULL;

  return only != NULL && (blkid_partition_get_type (only) == PARTITION_TYPE_DOS ||
                          g_strcmp0 (blkid_partition_get_type_string (only), PARTITION_TYPE) == 0);
}

/* A VHD of fixed size is a raw image with a footer. */
static bool
has_vhd_footer (int fd, sector_t sectors)
{
  char cookie[sizeof VHD_COOKIE - 1];

  return pread (fd, cookie, sizeof cookie, (sectors - 1) * DM_IO_SECTOR_SIZE) == sizeof cookie &&
         memcmp (cookie, VHD_COOKIE, sizeof cookie) == 0;
}

/* The first signature is enough: a region with several holds something in any case. */
char *
contents_besides_label (const struct io_region *region, bool is_labelled)
{
  const int fd = copy_ends (region);
  blkid_probe probe = fd != -1 ? blkid_new_probe () : NULL;
  char *text = NULL;

  if (probe != NULL && blkid_probe_set_device (probe, fd, 0, 0) == 0) {
    blkid_probe_set_superblocks_flags (probe, BLKID_SUBLKS_TYPE | BLKID_SUBLKS_USAGE |
                                                BLKID_SUBLKS_LABEL | BLKID_SUBLKS_UUID);
    blkid_probe_enable_partitions (probe, 1);
    if (blkid_do_probe (probe) == 0)
      text = describe_found (probe);
    if (text != NULL && is_labelled && is_our_table (probe))
      g_clear_pointer (&text, g_free);
  }
  blkid_free_probe (probe);
  if (text == NULL && fd != -1 && has_vhd_footer (fd, region->count))
    text = g_strdup ("a disk image (vpc)");
  if (fd != -1)
    close (fd);
  return text;
}

char *
contents_describe (const struct io_region *region)
{
  const struct magic *magic;
  char *text;

  if (region->count == 0 || region->bdev->endless)
    return NULL;
  magic = find_magic (region->bdev, region->sector);
  if (magic != NULL && magic->format != NULL)
    return g_strdup_printf ("a disk image (%s)", magic->format);
  text = magic == NULL || !magic->is_of_mirror ? contents_besides_label (region, false) : NULL;
  return text == NULL && magic != NULL ? g_strdup (magic->other) : text;
}

bool
contents_are_of_mirror (const struct io_region *region)
{
  const struct magic *magic =
    region->bdev->endless ? NULL : find_magic (region->bdev, region->sector);

  return magic != NULL && magic->is_of_mirror;
}
