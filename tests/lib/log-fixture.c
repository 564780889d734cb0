/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "log-fixture.h"

const enum dm_log_state all_in_sync[LEGS] = {
  DM_LOG_IN_SYNC, DM_LOG_IN_SYNC, DM_LOG_IN_SYNC,
};

/*----------------------------------------------------------------------
 * Making and loading a log
 */

void
logs_open (struct logs *f, unsigned int n, sector_t sectors)
{
  static const char *const names[COPIES] = { "copy-a", "copy-b", "copy-c" };
  static const struct mock_options plain = { .max_trace = 4096 };
  unsigned int i;

  log_lines_clear ();
  memset (f, 0, sizeof *f);
  f->n = n;
  open_mocks (f->where, n, sectors, &plain);
  for (i = 0; i < n; i++)
    f->copies[i] = (struct dm_log_copy) {
      .region = f->where[i], .name = names[i],
    };
}

struct dm_log *
logs_new (unsigned int num_copies, const struct dm_log_copy *copies,
          unsigned int num_legs, const enum dm_log_state *states, char **error)
{
  static const char *const ids[LEGS] = { "/a.img", "/b.img", "/c.img" };
  struct dm_log_leg legs[LEGS] = { 0 };
  unsigned int i;

  for (i = 0; i < num_legs; i++)
    legs[i] = (struct dm_log_leg) {
      .id = (char *) ids[i], .state = states[i], .sectors = VOLUME + i,
      .until = FAR_OFF,
    };
  return dm_log_new (NULL, NULL, num_copies, copies, VOLUME, CHUNK, num_legs, legs, error);
}

void
logs_make (struct logs *f, unsigned int n)
{
  char *error = NULL;

  logs_open (f, n, dm_log_copy_sectors (VOLUME, CHUNK));
  f->log = logs_new (n, f->copies, LEGS, all_in_sync, &error);
  g_assert_cmpstr (error, ==, NULL);
  g_assert_cmpint (dm_log_start (f->log, 0, 0), ==, 0);
}

void
logs_close (struct logs *f)
{
  dm_log_free (f->log);
  close_mocks (f->where, f->n);
}

static struct dm_log *
load (struct logs *f, unsigned int set, char **error)
{
  struct dm_log_copy copies[COPIES];
  unsigned int n = 0, i;

  for (i = 0; i < f->n; i++)
    if (set & 1U << i)
      copies[n++] = f->copies[i];
  return dm_log_load (n, copies, error);
}

void
logs_load (struct logs *f, unsigned int set)
{
  char *error = NULL;

  dm_log_free (f->log);
  f->log = load (f, set, &error);
  g_assert_cmpstr (error, ==, NULL);
  g_assert_nonnull (f->log);
}

void
logs_refused (struct logs *f, unsigned int set, const char *pattern)
{
  char *error = NULL;

  g_assert_null (load (f, set, &error));
  g_assert_nonnull (error);
  if (!g_pattern_match_simple (pattern, error))
    g_error ("message is not like '%s': %s", pattern, error);
  g_free (error);
}

void
logs_restart (struct logs *f, unsigned int set)
{
  logs_load (f, set);
  g_assert_cmpint (dm_log_start (f->log, legs_out_of_sync (f->log), 0), ==, 0);
}

/*----------------------------------------------------------------------
 * Using it
 */

unsigned long
chunk_begin (struct dm_log *log, uint64_t chunk)
{
  unsigned long absent = ~0UL;

  g_assert_cmpint (dm_log_begin (log, chunk * CHUNK, 1, &absent), ==, 0);
  return absent;
}

void
chunk_write (struct dm_log *log, uint64_t chunk)
{
  chunk_begin (log, chunk);
  dm_log_end (log, chunk * CHUNK, 1);
}

void
chunks_clean (struct dm_log *log)
{
  dm_log_clean_begin (log);     /* only forgets which chunks were written lately */
  dm_log_clean_begin (log);
  g_assert_cmpint (dm_log_clean_end (log), ==, 0);
}

int
leg_add (struct dm_log *log, const char *id, sector_t sectors)
{
  const struct dm_log_leg leg = { .id = (char *) id, .sectors = sectors };

  return dm_log_add_leg (log, &leg, -1);
}

bool
chunk_is_dirty (struct dm_log *log, uint64_t chunk)
{
  return log_test_bit (log->dirty.wanted, chunk);
}

bool
chunk_is_out_of_sync (struct dm_log *log, unsigned int leg, uint64_t chunk)
{
  return log_test_bit (log->out_of_sync[leg].wanted, chunk);
}

enum dm_log_state
recorded_state (struct dm_log *log, unsigned int leg)
{
  struct dm_log_leg info;

  dm_log_get_leg (log, leg, &info);
  return info.state;
}

unsigned long
legs_out_of_sync (struct dm_log *log)
{
  unsigned long legs = 0;
  unsigned int i;

  for (i = 0; i < dm_log_num_legs (log); i++)
    if (recorded_state (log, i) != DM_LOG_IN_SYNC)
      legs |= 1UL << i;
  return legs;
}

unsigned int
copies_in_use (struct dm_log *log)
{
  unsigned int all;

  return dm_log_copies (log, &all);
}

/*----------------------------------------------------------------------
 * One copy
 */

unsigned char *
copy_block (struct logs *f, unsigned int copy, unsigned int block)
{
  return mock_data (f->where[copy].bdev) + (size_t) block * LOG_BLOCK;
}

uint64_t
copy_word (struct logs *f, unsigned int copy, unsigned int block)
{
  const struct log_geometry *g = &f->log->g;
  g_autoptr (GChecksum) checksum = g_checksum_new (G_CHECKSUM_SHA256);
  uint64_t words[LOG_BLOCK_WORDS], sequence;

  if (log_decode_map (copy_block (f, copy, block), f->log->uuid,
                      log_place (g, block), words, &sequence,
                      checksum) != LOG_VALID)
    return ~UINT64_C (0);
  return words[0];
}

struct log_super
copy_super (struct logs *f, unsigned int copy)
{
  struct log_find find;
  struct log_writer writer = { 0 };

  g_assert_true (log_writer_init (&writer));
  log_find_copy (&f->where[copy], writer.buffer, writer.checksum, &find);
  g_assert_cmpint (find.what, ==, LOG_FIND_VALID);
  log_writer_fini (&writer);
  return find.super;
}

void
copy_fail (struct logs *f, unsigned int copy, unsigned int ops)
{
  const struct mock_fault fault = { .ops = ops, .error = EIO };

  mock_fault (f->where[copy].bdev, &fault);
}

void
copy_mend (struct logs *f, unsigned int copy)
{
  mock_clear_faults (f->where[copy].bdev);
  g_assert_cmpint (bdev_revive (f->where[copy].bdev), ==, 0);
}

void
copy_miss_write (struct logs *f, unsigned int copy)
{
  copy_fail (f, copy, MOCK_WRITE);
  chunk_write (f->log, 1);
  log_lines_clear ();
  copy_mend (f, copy);
}

/*----------------------------------------------------------------------
 * Traces
 */

char *
copy_trace (struct logs *f, unsigned int copy)
{
  GString *s = g_string_new ("");
  const struct mock_event *trace;
  size_t n, i;

  trace = mock_trace (f->where[copy].bdev, &n);
  for (i = 0; i < n; i++)
    if (trace[i].op == MOCK_WRITE)
      g_string_append_printf (s, "%c%u ", trace[i].fua ? 'W' : 'w',
                              (unsigned) (trace[i].offset / LOG_BLOCK));
    else if (trace[i].op == MOCK_FLUSH)
      g_string_append (s, "f ");
  mock_clear_trace (f->where[copy].bdev);
  return g_string_free (s, FALSE);
}

void
logs_assert_trace (struct logs *f, const char *expected)
{
  unsigned int i;

  for (i = 0; i < f->n; i++) {
    g_autofree char *trace = copy_trace (f, i);

    g_assert_cmpstr (trace, ==, expected);
  }
}

void
logs_clear_traces (struct logs *f)
{
  unsigned int i;

  for (i = 0; i < f->n; i++)
    mock_clear_trace (f->where[i].bdev);
}
