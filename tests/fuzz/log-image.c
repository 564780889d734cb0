/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See log-image.h.  The offsets are those of dmio-log(5). */

#include <config.h>

#include <string.h>

#include "log-image.h"

#define AT_CHECKSUM 4064
#define CHUNK DM_LOG_MIN_CHUNK

static const char *const names[IMAGE_COPIES] = { "/a.dmlog", "/b.dmlog", "/c.dmlog" };

static GChecksum *
sha256 (void)
{
  static GChecksum *checksum;

  if (checksum == NULL)
    checksum = g_checksum_new (G_CHECKSUM_SHA256);
  g_checksum_reset (checksum);
  return checksum;
}

static void
digest (const unsigned char *block, unsigned char *result)
{
  GChecksum *checksum = sha256 ();
  size_t length = LOG_BLOCK - AT_CHECKSUM;

  g_checksum_update (checksum, block, AT_CHECKSUM);
  g_checksum_get_digest (checksum, result, &length);
}

bool
image_is_sealed (const unsigned char *block)
{
  unsigned char right[LOG_BLOCK - AT_CHECKSUM];

  digest (block, right);
  return memcmp (block + AT_CHECKSUM, right, sizeof right) == 0;
}

/*----------------------------------------------------------------------
 * Valid logs.  Not by dm_log_new, whose random numbers would differ from run to run.
 */

static struct log_super
super_of (enum image_kind kind, unsigned int copy)
{
  struct log_super s = {
    .uuid = "0123456789abcde",
    .sequence = 9,
    .generation = 3,
    .epoch = 30,
    .num_history = 2,
    .history = { 20, 10 },
    .orderly = kind == IMAGE_CLEAN,
    .volume = 100 * CHUNK - 1,
    .chunk = CHUNK,
    .map_blocks = 1,
    .num_legs = 2,
    .copies = kind == IMAGE_CLEAN ? 1 : 3,
    .term = { .number = 5, .owner = "0123456789abcdef-host" },
  };

  for (unsigned int i = 0; i < 4; i++)
    s.legs[i] = (struct log_super_leg){ DM_LOG_IN_SYNC,
                                        i,
                                        i,
                                        7 + i,
                                        -1,
                                        1 << 30,
                                        .stamp = { true, UINT64_C (1) << 39, UINT64_C (1) << 60 } };
  if (kind == IMAGE_CRASHED) {
    s.legs[1].state = DM_LOG_FAILED;
    s.sequence -= copy;
  }
  if (kind == IMAGE_MAJORITY) {
    s.voters = 3;
    s.era = 1;
  }
  if (kind == IMAGE_MAJORITY && copy == 2) {
    s.sequence = s.term.number = 4;
    s.generation = 2;
    s.epoch = 20;
    s.num_history = 1;
    s.history[0] = 10;
    s.copies = 7;
  }
  if (kind == IMAGE_CHANGED) {
    s.volume = (LOG_BLOCK_BITS + 70) * CHUNK;
    s.map_blocks = 3 - copy;
    s.num_legs = 4;
    s.legs[1].state = DM_LOG_VACANT;
    s.legs[3].state = DM_LOG_OUT_OF_SYNC;
    s.legs[3].replaces = 2;
    s.legs[3].described = 1;
  }
  return s;
}

static void
write_maps (struct sparse_device *device, const struct log_super *s, const struct log_geometry *g)
{
  uint64_t words[LOG_BLOCK_WORDS] = { 0 };
  struct log_place place;

  for (unsigned int i = LOG_DIRTY_AT; i < log_used_blocks (g, s->num_legs); i++) {
    place = log_place (g, i);
    if (place.type == LOG_DIRTY)
      words[0] = s->orderly ? 0 : 0x0f;
    else
      words[0] = s->legs[place.slot].state == DM_LOG_IN_SYNC ? 0 : 0x3c;
    if ((uint64_t)place.index * LOG_BLOCK_BITS >= g->chunks)
      words[0] = 0;
    if (place.type != LOG_LEG)
      log_encode_map (sparse_block (device, i), s->uuid, 3, place, words, words, sha256 ());
  }
}

static struct sparse_device *
make_copy (enum image_kind kind, unsigned int copy, struct log_geometry *g)
{
  struct log_super s = super_of (kind, copy);
  char id[] = "/0.img", name[] = "name", identity[] = "file 1 2";
  const struct log_names leg = { name, id, identity, NULL };
  struct sparse_device *device;

  g_assert_true (log_geometry_init (g, s.volume, s.chunk, s.map_blocks));
  device = sparse_open (names[copy], log_where_at (g, LOG_MAX_COPIES));
  for (unsigned int i = 0; i < 2; i++, s.sequence--)
    log_encode_super (sparse_block (device, i), &s, sha256 ());
  log_encode_label (sparse_block (device, LOG_LABEL_AT), s.uuid, copy, -1, LOG_LABEL_USED,
                    log_position_of (&s), sha256 ());
  write_maps (device, &s, g);
  for (unsigned int i = 0; i < s.num_legs; i++, id[1]++)
    if (s.legs[i].state != DM_LOG_VACANT)
      log_encode_leg (sparse_block (device, log_leg_at (g, s.legs[i].described)), s.uuid, i,
                      s.legs[i].revision, &leg, sha256 ());
  for (unsigned int i = 0; i < IMAGE_COPIES && s.copies >> i & 1; i++)
    log_encode_where (sparse_block (device, log_where_at (g, i)), s.uuid, i, names[i], sha256 ());
  return device;
}

/*----------------------------------------------------------------------
 * Edits
 */

struct field {
  unsigned int at, bytes;
};

/* One of the header, the superblock or its first slots; the first of them are in other blocks too.
 */
static struct field
known_field (unsigned int choice)
{
  static const struct field fields[] = {
    { 8, 4 },    { 12, 4 },   { 16, 1 },  { 32, 8 },   { 40, 4 },   { 44, 4 },
    { 64, 4 },   { 68, 4 },   { 72, 4 },  { 64, 8 },   { 72, 8 },   { 80, 8 },
    { 88, 8 },   { 96, 4 },   { 100, 4 }, { 104, 8 },  { 112, 4 },  { 116, 4 },
    { 120, 4 },  { 128, 8 },  { 136, 8 }, { 3712, 8 }, { 3720, 8 }, { 3728, 8 },
    { 3736, 4 }, { 3744, 8 }, { 640, 4 }, { 644, 1 },  { 645, 1 },  { 646, 1 },
    { 647, 1 },  { 648, 8 },  { 656, 8 }, { 664, 8 },  { 672, 8 },  { 680, 4 },
  };
  struct field field = fields[choice % G_N_ELEMENTS (fields)];

  if (field.at >= 640 && field.at < 688)
    field.at += 48 * ((choice >> 8) % 5);
  return field;
}

static void
set_number (unsigned char *block, const struct image_edit *edit)
{
  struct fuzz_input number = { edit->number, FUZZ_NUMBER };
  struct field f = { fuzz_get (edit->at, 2) % AT_CHECKSUM, 1 << edit->width % 4 };

  if (edit->width & 0x80)
    f = known_field (fuzz_get (edit->at, 2));
  fuzz_put (block + f.at, f.bytes, fuzz_take_number (&number, fuzz_get (block + f.at, f.bytes)));
  digest (block, block + AT_CHECKSUM);
}

static void
fill_bytes (unsigned char *block, const struct image_edit *edit)
{
  unsigned int at = fuzz_get (edit->at, 2) % LOG_BLOCK;

  memset (block + at, edit->number[0], MIN (fuzz_get (edit->number + 1, 2), LOG_BLOCK - at));
}

static void
apply (struct sparse_device *device, const struct log_geometry *g, const struct image_edit *edit)
{
  unsigned int n =
    edit->block >= 192 ? log_where_at (g, edit->block % 4) : edit->block % log_used_blocks (g, 5);
  unsigned char *block = sparse_block (device, n);

  switch (edit->action % IMAGE_ACTIONS) {
  case IMAGE_SET:
    set_number (block, edit);
    break;
  case IMAGE_SET_SUPERS:
    set_number (sparse_block (device, 0), edit);
    set_number (sparse_block (device, 1), edit);
    break;
  case IMAGE_FILL:
    fill_bytes (block, edit);
    digest (block, block + AT_CHECKSUM);
    break;
  case IMAGE_TEAR:
    fill_bytes (block, edit);
    break;
  case IMAGE_ERASE:
    memset (block, 0, LOG_BLOCK);
    break;
  case IMAGE_MISPLACE:
    memmove (block, sparse_block (device, edit->at[0] % log_used_blocks (g, 4)), LOG_BLOCK);
    break;
  case IMAGE_UNREADABLE:
    device->unreadable[n] = true;
    break;
  default:
    device->bdev.size = MAX (n, 1) * LOG_BLOCK;
  }
}

void
image_open (struct image *image, struct fuzz_input input)
{
  static const unsigned int copies[IMAGE_KINDS] = { 1, 2, 3, 2 };
  enum image_kind kind = fuzz_take (&input, 1) % IMAGE_KINDS;
  const struct image_edit *edits = (const struct image_edit *)input.data;
  size_t num_edits = MIN (input.size / sizeof *edits, 32);
  struct log_geometry g;

  image->num_copies = copies[kind];
  for (unsigned int i = 0; i < image->num_copies; i++) {
    image->devices[i] = make_copy (kind, i, &g);
    for (size_t j = 0; j < num_edits; j++)
      if (edits[j].copies >> i & 1)
        apply (image->devices[i], &g, &edits[j]);
    image->copies[i] =
      (struct dm_log_copy){ sparse_region (image->devices[i]), names[i], .place = names[i] };
  }
}

void
image_close (struct image *image)
{
  for (unsigned int i = 0; i < image->num_copies; i++)
    dm_bdev_close (&image->devices[i]->bdev);
}
