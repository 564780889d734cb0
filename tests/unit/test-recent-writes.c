/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a leg server remembers of writes (E7), against a model; and how it hears of checkpoints. */

#include <config.h>

#include <string.h>

#include "dm-sum/dm-sum.h"
#include "leg/writes/recent-writes.h"

#define BLOCK UINT64_C (4096)
#define BLOCKS 640
#define SECTORS (UINT64_C (1) << 40)

static bool
is_known (struct recent_writes *r)
{
  g_autoptr (GBytes) list = recent_writes_list (r, 1, 1);

  return g_bytes_get_size (list) >= sizeof (struct replica_recent_header);
}

/* WRITTEN has the number of the checkpoint after whose beginning each block was written last. */
static void
check (struct recent_writes *r, const uint64_t *written, uint64_t ended)
{
  g_autoptr (GBytes) list = recent_writes_list (r, 7, 9);
  const struct replica_recent_header *header = g_bytes_get_data (list, NULL);
  const struct replica_recent_entry *entries = (const void *)(header + 1);
  uint64_t words[BLOCKS / 64] = { 0 };

  g_assert_cmpmem (header->magic, 8, REPLICA_RECENT_MAGIC, 8);
  g_assert_cmpuint (GUINT64_FROM_LE (header->replica), ==, 7);
  g_assert_cmpuint (GUINT64_FROM_LE (header->cache), ==, 9);
  for (uint64_t i = 0; i < GUINT64_FROM_LE (header->entries); i++)
    words[GUINT64_FROM_LE (entries[i].word)] |= GUINT64_FROM_LE (entries[i].bits);
  for (unsigned int i = 0; i < BLOCKS; i++) {
    g_assert_cmpint (words[i / 64] >> i % 64 & 1, ==, written[i] >= ended);
    g_assert_cmpuint (recent_writes_word (r, i / 64), ==, words[i / 64]);
  }
}

static void
test_model (void)
{
  g_autoptr (GRand) rand = g_rand_new_with_seed (1);
  struct recent_writes *r = recent_writes_new ();
  uint64_t written[BLOCKS] = { 0 }, begun = 1, ended = 1;

  recent_writes_checkpoint (r, 1, 0);
  g_assert_false (is_known (r));
  recent_writes_checkpoint (r, 1, SECTORS);
  for (unsigned int i = 0; i < 2000; i++) {
    const uint64_t offset = 512 * (uint64_t)g_rand_int_range (rand, 0, 8 * (BLOCKS - 130));
    const uint64_t length = 512 * (uint64_t)g_rand_int_range (rand, 1, i % 8 ? 20 : 1030);

    switch (g_rand_int_range (rand, 0, 12)) {
    case 0:
      recent_writes_checkpoint (r, ++begun, 0);
      break;
    case 1:
      recent_writes_checkpoint (r, ended = begun, SECTORS);
      break;
    case 2: /* it comes late */
      recent_writes_checkpoint (r, begun - 1 + (begun == 1), SECTORS);
      break;
    default:
      recent_writes_add (r, offset, length);
      for (uint64_t at = offset / BLOCK; at * BLOCK < offset + length; at++)
        written[at] = begun;
    }
    check (r, written, ended);
  }
  recent_writes_free (r);
}

static void
test_overflow (void)
{
  struct recent_writes *r = recent_writes_new ();

  recent_writes_checkpoint (r, 1, 0);
  recent_writes_checkpoint (r, 1, SECTORS);
  recent_writes_add (r, 0, REPLICA_MOST_RECENT / 2 * 64 * BLOCK);
  g_assert_true (is_known (r));
  recent_writes_add (r, REPLICA_MOST_RECENT * 64 * BLOCK, 1);
  g_assert_false (is_known (r));
  g_assert_cmpuint (recent_writes_word (r, REPLICA_MOST_RECENT + 1), ==, UINT64_MAX);
  recent_writes_checkpoint (r, 2, 0);
  g_assert_false (is_known (r));
  recent_writes_checkpoint (r, 2, SECTORS);
  g_assert_cmpuint (recent_writes_word (r, 0), ==, 0);

  recent_writes_checkpoint (r, 3, 0);
  recent_writes_forget (r);
  recent_writes_checkpoint (r, 3, SECTORS);
  g_assert_false (is_known (r));
  recent_writes_free (r);
}

static void
test_mark (void)
{
  static const char *const right[] = { "5.7", "0.7.3.0", "0.4294967295.3.2048" };
  static const char *const wrong[] = {
    "", "5", "5.", "5.7.3", "-5.7", "5.4294967296", "9223372036854775807.7"
  };
  struct replica_mark mark;

  for (size_t i = 0; i < G_N_ELEMENTS (right); i++) {
    g_autofree char *name = g_strconcat (right[i], "@replica=1", NULL);

    g_assert_true (replica_parse_mark (name, &mark));

    g_autofree char *text = replica_format_mark (&mark);

    g_assert_cmpstr (text, ==, right[i]);
  }
  for (size_t i = 0; i < G_N_ELEMENTS (wrong); i++)
    g_assert_false (replica_parse_mark (wrong[i], &mark));
}

int
main (int argc, char *argv[])
{
  g_test_init (&argc, &argv, NULL);
  g_test_add_func ("/recent-writes/model", test_model);
  g_test_add_func ("/recent-writes/overflow", test_overflow);
  g_test_add_func ("/recent-writes/mark", test_mark);
  return g_test_run ();
}
