/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Copies of the log (log-image.h), as a start loads them and as 'dmioctl log' prints them.
 *
 * They are refused with a message, or accepted with values that fit together; neither writes.  A
 * chunk is clean, or in sync, only if an intact block says so and no copy in use says otherwise
 * (S3).  A log that was accepted can be started, and says the same when it is loaded again.
 */

#include <config.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "dm-log/log-describe.h"
#include "dm-log/log-private.h"
#include "dm-log/log-read.h"
#include "log-image.h"
#include "base/escape.h"
#include "tool/dmioctl-log.h"

/* What a copy says of itself. */
static void
find_copy (const struct dm_log_copy *copy, struct log_find *find)
{
  struct log_writer writer = { 0 };

  g_assert_true (log_writer_init (&writer));
  log_find_copy (&copy->region, writer.buffer, writer.checksum, find);
  log_writer_fini (&writer);
}

/* The bits of a block of a bitmap, if the copy has it intact as dmio-log(5) has it; else NULL. */
static const unsigned char *
intact_bits (const struct sparse_device *device, const struct log_find *find,
             struct log_place place)
{
  const unsigned int b = find->super.map_blocks;
  unsigned int first = place.type == LOG_DIRTY ? 3 : 4 + b + place.slot * (1 + b);
  const unsigned char *block = sparse_peek (device, first + place.index);

  if (find->what != LOG_FIND_VALID || place.index >= b || block == NULL ||
      memcmp (block, "DMIO LOG", 8) != 0 || fuzz_get (block + 8, 4) - 1 > 1 ||
      fuzz_get (block + 12, 4) != place.type || memcmp (block + 16, find->super.uuid, 16) != 0 ||
      fuzz_get (block + 40, 4) != place.slot || fuzz_get (block + 44, 4) != place.index ||
      !image_is_sealed (block))
    return NULL;
  return block + 64;
}

/* Of that word of a bitmap of so many chunks. */
static uint64_t
existing_bits (uint64_t word, uint64_t chunks)
{
  return word * 64 < chunks ? log_bits (word * 64, chunks) : 0;
}

static uint64_t
word_of (const unsigned char *bits, unsigned int word)
{
  uint64_t value;

  memcpy (&value, bits + 8 * word, 8);
  return GUINT64_FROM_LE (value);
}

static void
check_names (const char *id, const char *name)
{
  g_assert_cmpuint (strlen (id), >=, 1);
  g_assert_cmpuint (strlen (id), <=, DM_LOG_MAX_ID);
  g_assert_true (name == NULL || strlen (name) <= DM_LOG_MAX_NAME);
}

/*----------------------------------------------------------------------
 * dmioctl log
 */

/* How many chunks a bitmap of one copy stands for. */
static uint64_t
count_bits (const struct sparse_device *device, const struct log_find *find, struct log_place place,
            uint64_t chunks)
{
  const unsigned char *bits;
  uint64_t count = 0, first;

  for (; (first = (uint64_t)place.index * LOG_BLOCK_BITS) < chunks; place.index++) {
    bits = intact_bits (device, find, place);
    if (bits == NULL)
      count += MIN (chunks - first, LOG_BLOCK_BITS);
    for (unsigned int i = 0; bits != NULL && i < LOG_BLOCK_WORDS && first + i * 64 < chunks; i++)
      count += __builtin_popcountll (word_of (bits, i) & existing_bits (first / 64 + i, chunks));
  }
  return count;
}

static void
check_description (const struct sparse_device *device, const struct log_find *find,
                   const struct log_description *d)
{
  struct log_place place = { LOG_DIRTY, 0, 0 };

  g_assert_cmpuint (d->dirty, ==, count_bits (device, find, place, d->chunks));
  for (place.type = LOG_OUT_OF_SYNC; place.slot < d->num_legs; place.slot++) {
    const struct log_leg_description *leg = &d->legs[place.slot];

    if (leg->state > DM_LOG_IN_SYNC)
      g_assert_cmpuint (leg->out_of_sync, ==, count_bits (device, find, place, d->chunks));
    if (leg->names.id != NULL)
      check_names (leg->names.id, leg->names.name);
    else
      g_assert_true (leg->state == DM_LOG_VACANT || d->invalid[0] != NULL);
  }
}

/* Returns what 'dmioctl log' prints of the device, to be freed with free. */
static char *
print (const struct sparse_device *device, char **error)
{
  int fd = memfd_create ("log", MFD_CLOEXEC);
  g_autofree char *path = g_strdup_printf ("/proc/self/fd/%d", fd);
  FILE *real_stdout = stdout;
  static char *text; /* else gcc 12 takes it for dangling, after open_memstream */
  size_t size;
  bool ok;

  g_assert_no_errno (ftruncate (fd, device->bdev.size));
  for (unsigned int i = 0; i < SPARSE_BLOCKS; i++)
    if (device->blocks[i] != NULL && sparse_peek (device, i) != NULL)
      g_assert_no_errno (pwrite (fd, device->blocks[i], LOG_BLOCK, (off_t)i * LOG_BLOCK));
  stdout = open_memstream (&text, &size);
  ok = print_log_file (path, 0, error);
  fclose (stdout);
  stdout = real_stdout;
  close (fd);
  g_assert_cmpint (ok, ==, *error == NULL);
  return g_steal_pointer (&text);
}

/* Whatever bytes its place has, a leg has one line, from which the place can be told. */
static void
check_printed_leg (const char *text, const struct log_leg_description *leg)
{
  g_autofree char *start = g_strdup_printf ("\nregion %-2u  ", leg->number);
  g_autofree char *end = g_strdup_printf ("  %s", log_state_name (leg->state));
  const char *line = strstr (text, start);
  g_autofree char *shown = NULL, *place = NULL;

  g_assert_nonnull (line);
  line += strlen (start);
  g_assert_null (strstr (line, start));
  line = g_strrstr_len (shown = g_strndup (line, strcspn (line, "\n")), -1, end);
  g_assert_nonnull (line);
  shown[line - shown] = '\0';
  place = escape_undo (shown);
  if (leg->names.id != NULL)
    g_assert_cmpstr (place, ==, leg->names.id);
}

/* D: the description of the same copy, or NULL if it has none. */
static void
check_printed (const struct sparse_device *device, const struct log_description *d)
{
  g_autofree char *error = NULL;
  char *text = print (device, &error);

  g_assert_true (g_utf8_validate (text, -1, NULL));
  for (const char *p = text; *p != '\0'; p++)
    g_assert (*p == '\n' || !g_ascii_iscntrl (*p));
  g_assert_cmpint (error == NULL, ==, d != NULL && d->invalid[0] == NULL);
  g_assert_cmpint (*text == '\0', ==, d == NULL);
  for (unsigned int i = 0; d != NULL && i < d->num_legs; i++)
    if (d->legs[i].state != DM_LOG_VACANT)
      check_printed_leg (text, &d->legs[i]);
  free (text);
}

static void
check_describe (const struct image *image, const struct log_find *find)
{
  const struct sparse_device *device = image->devices[0];
  g_autofree char *error = NULL;
  struct log_description d;
  bool ok = log_describe (&image->copies[0].region, &d, &error);

  g_assert_cmpint (ok, ==, find->what == LOG_FIND_VALID);
  if (ok)
    check_description (device, find, &d);
  else
    g_assert_true (g_str_has_prefix (error, device->bdev.name));
  if (memchr (device->unreadable, true, SPARSE_BLOCKS) == NULL) /* a memfd cannot be that */
    check_printed (device, ok ? &d : NULL);
  log_description_clear (&d);
}

/*----------------------------------------------------------------------
 * A start
 */

static void
check_legs (struct dm_log *log)
{
  struct dm_log_leg leg, other;
  uint64_t numbers = 0;

  for (unsigned int i = 0; i < dm_log_num_legs (log); i++) {
    dm_log_get_leg (log, i, &leg);
    if (leg.state == DM_LOG_VACANT)
      continue;
    g_assert_cmpuint (leg.state, <=, DM_LOG_FAILED);
    g_assert_false (numbers >> leg.number & 1);
    numbers |= UINT64_C (1) << leg.number;
    check_names (leg.id, leg.name);
    if (leg.replaces < 0)
      continue;
    g_assert_cmpuint (leg.replaces, <, dm_log_num_legs (log));
    g_assert_cmpuint (leg.replaces, !=, i);
    dm_log_get_leg (log, leg.replaces, &other);
    g_assert_cmpuint (other.state, !=, DM_LOG_VACANT);
  }
  g_assert_cmpuint (numbers, !=, 0);
}

static bool
is_in_use (struct dm_log *log, const struct sparse_device *device)
{
  struct dm_log_copy_status status;

  for (unsigned int i = 0; dm_log_get_copy (log, i, &status); i++)
    if (status.bdev == &device->bdev)
      return status.in_use;
  g_assert_not_reached ();
}

/* S3, for one block of a bitmap.  A current copy that has shrunk is not in use, but may be read. */
static void
check_block (struct dm_log *log, const struct image *image, const struct log_find *finds,
             struct log_place place)
{
  const struct log_map *map = place.type == LOG_DIRTY ? &log->dirty : &log->out_of_sync[place.slot];
  const unsigned char *bits[IMAGE_COPIES] = { NULL };
  unsigned int word = place.index * LOG_BLOCK_WORDS;
  uint64_t in_all, in_any, existing;
  bool used[IMAGE_COPIES];

  for (unsigned int i = 0; i < image->num_copies; i++) {
    used[i] = is_in_use (log, image->devices[i]);
    if (finds[i].super.epoch == log->super.epoch &&
        log->super.sequence - finds[i].super.sequence <= 1)
      bits[i] = intact_bits (image->devices[i], &finds[i], place);
  }
  for (unsigned int i = 0; i < LOG_BLOCK_WORDS; i++, word++) {
    in_all = existing = existing_bits (word, log->g.chunks);
    in_any = log->dirty.wanted[word];
    for (unsigned int j = 0; j < image->num_copies && existing != 0; j++)
      if (bits[j] != NULL) {
        in_all &= word_of (bits[j], i);
        in_any |= used[j] ? word_of (bits[j], i) & existing : 0;
      }
    g_assert_cmphex (map->wanted[word] & (in_all | in_any | ~existing), ==, in_all | in_any);
  }
}

static void
check_loaded (struct dm_log *log, const struct image *image, const struct log_find *finds)
{
  g_assert_cmpuint (dm_log_least_sectors (dm_log_volume (log), dm_log_chunk (log)), >, 0);
  g_assert_cmpuint (dm_log_volume (log), <=, dm_log_largest (log));
  check_legs (log);
  for (unsigned int index = 0; index < log->g.map_blocks; index++) {
    check_block (log, image, finds, (struct log_place){ LOG_DIRTY, 0, index });
    for (unsigned int slot = 0; slot < log->num_legs; slot++)
      if (log->legs[slot].info.state > DM_LOG_IN_SYNC)
        check_block (log, image, finds, (struct log_place){ LOG_OUT_OF_SYNC, slot, index });
  }
}

/* As a server does, whose user agrees to everything.  False if that is refused. */
static bool
start (struct dm_log *log, const struct image *image)
{
  const struct dm_log_rules rules = { log->super.voters, .may_change = true, .degraded = true };
  g_autofree char *error = NULL, *text = NULL;
  struct dm_log_outlook outlook;
  unsigned long absent = 0;
  struct term term;

  if (!dm_log_look_ahead (&outlook, "host", &rules, image->num_copies, image->copies, 0, NULL,
                          &error) ||
      !dm_log_set_term (log, &outlook.term, &rules, &error)) {
    g_assert_nonnull (error);
    return false;
  }
  g_assert_true (term_parse (text = term_format (&outlook.term), &term));
  for (unsigned int i = 0; i < log->num_legs; i++)
    absent |= (unsigned long)(log->legs[i].info.state != DM_LOG_IN_SYNC) << i;
  if (dm_log_start (log, absent, 0) == 0)
    return true;
  g_assert_cmpuint (rules.voters, >, 0); /* copies that are too small vote, but are not written */
  return false;
}

static void
assert_same_map (const struct log_map *a, const struct log_map *b, uint64_t chunks)
{
  g_assert_cmpmem (a->wanted, (chunks + 63) / 64 * 8, b->wanted, (chunks + 63) / 64 * 8);
}

static void
assert_same_log (struct dm_log *a, struct dm_log *b)
{
  g_assert_cmpstr (dm_log_uuid (a), ==, dm_log_uuid (b));
  g_assert_cmpuint (dm_log_volume (a), ==, dm_log_volume (b));
  g_assert_cmpuint (a->super.sequence, ==, b->super.sequence);
  g_assert_cmpuint (a->term.number, ==, b->term.number);
  g_assert_cmpuint (a->num_legs, ==, b->num_legs);
  assert_same_map (&a->dirty, &b->dirty, a->g.chunks);
  for (unsigned int i = 0; i < a->num_legs; i++) {
    g_assert_cmpuint (a->legs[i].info.state, ==, b->legs[i].info.state);
    g_assert_cmpstr (a->legs[i].names.id, ==, b->legs[i].names.id);
    g_assert_cmpstr (a->legs[i].names.name, ==, b->legs[i].names.name);
    if (a->legs[i].info.state > DM_LOG_IN_SYNC)
      assert_same_map (&a->out_of_sync[i], &b->out_of_sync[i], a->g.chunks);
  }
}

/* The copies that the started LOG uses say what it has in memory. */
static void
check_restart (struct dm_log *log, const struct image *image)
{
  struct dm_log_copy copies[IMAGE_COPIES];
  g_autofree char *error = NULL;
  struct dm_log *again;
  unsigned int n = 0;

  for (unsigned int i = 0; i < image->num_copies; i++)
    if (is_in_use (log, image->devices[i]))
      copies[n++] = image->copies[i];
  again = dm_log_load (n, copies, &error);
  if (error != NULL && MAX (log->super.sequence, log->super.generation) - G_MAXINT64 - 1 < 100)
    return; /* the start has used up the last numbers */
  g_assert_cmpstr (error, ==, NULL);
  g_assert_nonnull (again);
  assert_same_log (log, again);
  dm_log_free (again);
}

int
LLVMFuzzerTestOneInput (const uint8_t *data, size_t size)
{
  struct log_find finds[IMAGE_COPIES];
  g_autofree char *error = NULL;
  struct image image;
  struct dm_log *log;
  bool blank = true;

  fuzz_begin ();
  image_open (&image, (struct fuzz_input){ data, size });
  for (unsigned int i = 0; i < image.num_copies; i++) {
    find_copy (&image.copies[i], &finds[i]);
    blank = blank && finds[i].what == LOG_FIND_BLANK;
  }
  check_describe (&image, &finds[0]);
  log = dm_log_load (image.num_copies, image.copies, &error);
  for (unsigned int i = 0; i < image.num_copies; i++)
    g_assert_cmpuint (image.devices[i]->changes, ==, 0);
  g_assert_cmpint (error != NULL, ==, log == NULL && !blank);
  g_assert_true (error == NULL || g_str_has_prefix (error, "log cop"));
  g_assert_true (log != NULL || size > sizeof (struct image_edit));
  if (log != NULL)
    check_loaded (log, &image, finds);
  if (log != NULL && start (log, &image))
    check_restart (log, &image);
  dm_log_free (log);
  image_close (&image);
  return 0;
}

/* Each has room for more edits: libFuzzer is slow to make inputs longer. */
void
fuzz_seeds (void (*add) (const void *data, size_t size))
{
  struct image_input seed = { 0 };

  for (unsigned int kind = 0; kind < IMAGE_KINDS; kind++) {
    seed.kind = kind;
    add (&seed, 1);
    for (unsigned int action = 0; action < IMAGE_ACTIONS; action++) {
      seed.edits[0] = (struct image_edit){ action, 1, LOG_DIRTY_AT, 0x80, { 19 }, { 0 } };
      seed.edits[1] = (struct image_edit){ IMAGE_SET_SUPERS, 7, 0, 0x80, { 19 + action }, { 2 } };
      add (&seed, sizeof seed);
    }
  }
}
