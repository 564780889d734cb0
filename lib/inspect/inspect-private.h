/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The parts of an inspection that only this directory uses. */

#ifndef DMIO_INSPECT_PRIVATE_H
#define DMIO_INSPECT_PRIVATE_H

#include <stdint.h>

/* One MiB, in sectors. */
#define MIB ((sector_t)2048)

/* partition-table.c: Partition tables with one partition, of a type that nothing mounts.  They only
 * show blkid, lsblk and installers that a disk is in use (L10).
 */

/* Its type in a table of DOS, and in a GPT. */
#define PARTITION_TYPE_DOS 0xda
#define PARTITION_TYPE "6d7a1b0e-52c4-4f0b-9a63-d310d310d310"

struct partition_table {
  const char *id;         /* a UUID */
  uint64_t blocks, first; /* of the disk; where the partition begins */
  unsigned int block_size;
};

/* HEAD is zero, but for the boot code.  A GPT takes two blocks and 16 KiB there, and one block and
 * 16 KiB before END.
 */
extern void partition_table_dos (const struct partition_table *t, unsigned char *head);
extern void partition_table_gpt (const struct partition_table *t, unsigned char *head,
                                 unsigned char *end);

#endif /* DMIO_INSPECT_PRIVATE_H */
