/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>
#include <xxhash.h>

#include "inspect/disk-label.h"
#include "inspect/inspect-private.h"
#include "inspect/sidecar.h"

#define VERSION_WITH_LEG 1
#define VERSION_WITHOUT_LEG 2

/* The checksums have room for a disk that becomes so many times as large. */
#define GROWTH 12
/* The slack is this part of a leg, and at least so many sectors. */
#define SLACK_PART 200
#define LEAST_SLACK (2 * MIB)

/* As it is stored; numbers are little endian.  Releases before 0.4.0 have left the last two fields
 * zero. */
struct stored_label {
  char magic[8];
  uint64_t version;
  uint64_t data_sector;
  char id[40];
  uint64_t checksum;
  uint64_t flags;
  uint64_t checksum_with_flags;
};

static uint64_t
checksum_of (const struct stored_label *stored, size_t bytes)
{
  return GUINT64_TO_LE (XXH3_64bits (stored, bytes));
}

static sector_t
data_sector_for (sector_t volume)
{
  return (DISK_LABEL_LOG_SECTOR + sidecar_area_sectors (volume) + MIB - 1) / MIB * MIB;
}

sector_t
disk_label_tail (const struct disk_label *label)
{
  return label->flags & DISK_LABEL_GPT ? MIB : 0;
}

sector_t
disk_label_leg_sectors (const struct disk_label *label, sector_t sectors)
{
  return sectors - MIN (sectors, label->data_sector + disk_label_tail (label));
}

sector_t
disk_label_volume_sectors (sector_t leg)
{
  const sector_t slack = MAX (leg / SLACK_PART, LEAST_SLACK);

  return (leg > 2 * slack ? leg - slack : leg) / MIB * MIB;
}

struct disk_label
disk_label_new (sector_t sectors, sector_t volume, unsigned int flags)
{
  g_autofree char *id = g_uuid_string_random ();
  const sector_t least = data_sector_for (volume);
  struct disk_label label = { .flags = flags };

  g_strlcpy (label.id, id, sizeof label.id);
  if (volume != 0 && least + volume + disk_label_tail (&label) > sectors)
    label.flags &= ~DISK_LABEL_GPT;

  const sector_t most = (sectors - MIN (sectors, volume + disk_label_tail (&label))) / MIB * MIB;

  if (flags & DISK_LABEL_NO_LEG)
    label.data_sector = most;
  else if (volume != 0)
    label.data_sector = MAX (least, MIN (most, data_sector_for (GROWTH * sectors)));
  else
    label.data_sector = data_sector_for (GROWTH * sectors);
  return label;
}

bool
disk_label_decode (const void *block, bool is_second, struct disk_label *label)
{
  const char *magic = is_second ? DISK_LABEL_SECOND_MAGIC : DISK_LABEL_MAGIC;
  struct stored_label stored;

  memcpy (&stored, block, sizeof stored);

  struct disk_label found = { .data_sector = GUINT64_FROM_LE (stored.data_sector),
                              .flags = (unsigned int)GUINT64_FROM_LE (stored.flags) };
  const uint64_t version = found.flags & DISK_LABEL_NO_LEG ? VERSION_WITHOUT_LEG : VERSION_WITH_LEG;
  const uint64_t with_flags =
    stored.flags == 0 ? 0 :
                        checksum_of (&stored, offsetof (struct stored_label, checksum_with_flags));

  memcpy (found.id, stored.id, sizeof found.id - 1);
  if (memcmp (stored.magic, magic, sizeof stored.magic) != 0 ||
      stored.checksum != checksum_of (&stored, offsetof (struct stored_label, checksum)) ||
      stored.checksum_with_flags != with_flags || GUINT64_FROM_LE (stored.version) != version ||
      found.data_sector <= DISK_LABEL_LOG_SECTOR || !g_uuid_string_is_valid (found.id))
    return false;
  *label = found;
  return true;
}

static void
encode (const struct disk_label *label, const char *magic, void *block)
{
  const uint64_t version =
    label->flags & DISK_LABEL_NO_LEG ? VERSION_WITHOUT_LEG : VERSION_WITH_LEG;
  struct stored_label stored = { .version = GUINT64_TO_LE (version),
                                 .data_sector = GUINT64_TO_LE (label->data_sector),
                                 .flags = GUINT64_TO_LE (label->flags) };

  memcpy (stored.magic, magic, sizeof stored.magic);
  g_strlcpy (stored.id, label->id, sizeof stored.id);
  stored.checksum = checksum_of (&stored, offsetof (struct stored_label, checksum));
  if (label->flags != 0)
    stored.checksum_with_flags =
      checksum_of (&stored, offsetof (struct stored_label, checksum_with_flags));
  memcpy (block, &stored, sizeof stored);
}

/* Each copy of the disk label lies in the boot code area of a partition table.  The table with the
 * second copy keeps mkfs and similar tools from taking the partition for empty; the kernel does not
 * read it.
 */
struct disk_label_part *
disk_label_encode (const struct disk_label *label, bool is_complete, sector_t sectors,
                   unsigned int block_size)
{
  const sector_t one = DISK_LABEL_BYTES / DM_IO_SECTOR_SIZE;
  const sector_t most = DISK_LABEL_PART_BYTES / DM_IO_SECTOR_SIZE;
  const struct partition_table table = { label->id, sectors * DM_IO_SECTOR_SIZE / block_size,
                                         DISK_LABEL_SECOND_SECTOR * DM_IO_SECTOR_SIZE / block_size,
                                         block_size };
  const struct partition_table inner = { label->id, table.first, 1, block_size };
  struct disk_label_part *parts = g_new0 (struct disk_label_part, DISK_LABEL_PARTS);

  parts[0].name = "its first copy, or the partition table";
  parts[1].name = "its second copy";
  parts[2].name = "the partition table at its end";
  parts[0].count = one;
  encode (label, DISK_LABEL_MAGIC, parts[0].data);
  if (!is_complete)
    return parts;
  parts[1].sector = DISK_LABEL_SECOND_SECTOR;
  parts[1].count = one;
  encode (label, DISK_LABEL_SECOND_MAGIC, parts[1].data);
  partition_table_dos (&inner, parts[1].data);
  if (label->flags & DISK_LABEL_GPT) {
    parts[0].count = parts[2].count = most;
    parts[2].sector = table.blocks * block_size / DM_IO_SECTOR_SIZE - most;
    partition_table_gpt (&table, parts[0].data, parts[2].data + DISK_LABEL_PART_BYTES);
  }
  else
    partition_table_dos (&table, parts[0].data);
  return parts;
}
