/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <glib.h>
#include <zlib.h>
#include <string.h>

#include "inspect/inspect-private.h"

#define DOS_ID_AT 440
#define DOS_ENTRY_AT 446
#define DOS_SIGNATURE_AT 510
#define DOS_PROTECTIVE 0xee

#define GPT_ENTRIES 128
#define GPT_ENTRY_BYTES 128
#define GPT_ARRAY_BYTES ((size_t)GPT_ENTRIES * GPT_ENTRY_BYTES)
#define GPT_HEADER_BYTES 92
#define GUID_BYTES 16

/* Little endian. */
static void
put (unsigned char *at, size_t bytes, uint64_t value)
{
  for (size_t i = 0; i < bytes; i++)
    at[i] = (unsigned char)(value >> 8 * i);
}

/* The first three groups of a GUID are stored backwards. */
static void
put_guid (unsigned char *at, const char *text)
{
  static const unsigned char digits[GUID_BYTES] = { 6,  4,  2,  0,  11, 9,  16, 14,
                                                    19, 21, 24, 26, 28, 30, 32, 34 };

  for (size_t i = 0; i < GUID_BYTES; i++)
    at[i] = (unsigned char)(g_ascii_xdigit_value (text[digits[i]]) * 16 +
                            g_ascii_xdigit_value (text[digits[i] + 1]));
}

static void
put_dos_entry (unsigned char *head, unsigned char type, uint64_t first, uint64_t end)
{
  unsigned char *entry = head + DOS_ENTRY_AT;

  put (entry + 1, 3, type == DOS_PROTECTIVE ? 0x200 : 0xfffffe);
  entry[4] = type;
  put (entry + 5, 3, type == DOS_PROTECTIVE ? 0xffffff : 0xfffffe);
  put (entry + 8, 4, first);
  put (entry + 12, 4, MIN (end - first, UINT32_MAX));
  put (head + DOS_SIGNATURE_AT, 2, 0xaa55);
}

void
partition_table_dos (const struct partition_table *t, unsigned char *head)
{
  put (head + DOS_ID_AT, 4, g_ascii_strtoull (t->id, NULL, 16));
  put_dos_entry (head, PARTITION_TYPE_DOS, t->first, t->blocks);
}

static uint64_t
array_blocks (const struct partition_table *t)
{
  return GPT_ARRAY_BYTES / t->block_size;
}

static uint64_t
last_usable (const struct partition_table *t)
{
  return t->blocks - 2 - array_blocks (t);
}

static void
put_header (const struct partition_table *t, unsigned char *header, const unsigned char *array,
            gboolean is_first)
{
  g_strlcpy ((char *)header, "EFI PART", GPT_HEADER_BYTES);
  put (header + 8, 4, 0x10000); /* the revision */
  put (header + 12, 4, GPT_HEADER_BYTES);
  put (header + 24, 8, is_first ? 1 : t->blocks - 1); /* this header, and the other */
  put (header + 32, 8, is_first ? t->blocks - 1 : 1);
  put (header + 40, 8, t->first);
  put (header + 48, 8, last_usable (t));
  put_guid (header + 56, t->id);
  put (header + 72, 8, is_first ? 2 : last_usable (t) + 1);
  put (header + 80, 4, GPT_ENTRIES);
  put (header + 84, 4, GPT_ENTRY_BYTES);
  put (header + 88, 4, crc32 (0, array, GPT_ARRAY_BYTES));
  put (header + 16, 4, crc32 (0, header, GPT_HEADER_BYTES));
}

void
partition_table_gpt (const struct partition_table *t, unsigned char *head, unsigned char *end)
{
  static const char name[] = "dmio";
  unsigned char *array = head + 2 * (size_t)t->block_size;

  put_dos_entry (head, DOS_PROTECTIVE, 1, t->blocks);
  put_guid (array, PARTITION_TYPE);
  put_guid (array + 16, t->id);
  array[16 + GUID_BYTES - 1] ^= 1; /* the partition has an id of its own */
  put (array + 32, 8, t->first);
  put (array + 40, 8, last_usable (t));
  for (size_t i = 0; name[i] != '\0'; i++)
    put (array + 56 + 2 * i, 2, (unsigned char)name[i]);
  put_header (t, head + t->block_size, array, TRUE);
  memcpy (end - t->block_size - GPT_ARRAY_BYTES, array, GPT_ARRAY_BYTES);
  put_header (t, end - t->block_size, array, FALSE);
}
