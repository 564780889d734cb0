/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Terms, and which copies of a log make a majority (T4).  The simulator has whole histories. */

#include <config.h>

#include <dlfcn.h>
#include <errno.h>
#include <locale.h>

#include <string.h>

#include "dm-log/log-duplicates.h"
#include "dm-log/log-private.h"
#include "dm-log/log-rivals.h"
#include "log-fixture.h"

#define SAVED (USED_BLOCKS (LEGS) * LOG_BLOCK)

static const struct dm_log_rules majority = { .voters = COPIES, .may_change = true };

static void
test_parse (void)
{
  static const char *const wrong[] = {
    "", "1", "1.2", "x.a.1", "1.a.x", "1.a b.1", "-1.a.1", "9223372036854775808.a.1", "1.a.1 ",
  };
  g_autofree char *text = NULL, *long_name = g_strnfill (300, 'h');
  struct term term, back;
  unsigned int i;

  term_init (&term, 6, 0xab, "my_host.example.org");
  text = term_format (&term);
  g_assert_cmpstr (text, ==, "7.00000000000000ab-my-host.example.org.0");
  g_assert_true (term_parse (text, &back));
  g_assert_cmpstr (term_host (&back), ==, "my-host.example.org");
  g_assert_cmpint (term_judge (&back, &term), ==, TERM_SERVE);
  for (i = 0; i < G_N_ELEMENTS (wrong); i++)
    g_assert_false (term_parse (wrong[i], &back));
  g_assert_false (term_keeps_run (&term));
  term_init (&term, 0, term_make_id (UINT64_C (0xfedcba9876543210)), long_name);
  g_assert_true (term_keeps_run (&term));
  g_assert_cmpuint (strlen (term.owner), ==, TERM_OWNER - 1);
}

/* Load the log from a set of copies, with a term of this NUMBER.  Returns why that is refused, or NULL. */
static char *
load_with_term (struct logs *f, unsigned int set, uint64_t number)
{
  struct term term;
  char *error;

  logs_load (f, set);
  term_init (&term, number - 1, 1, "host");
  dm_log_set_term (f->log, &term, &majority, &error);
  return error;
}

static void
assert_refused (char *error, const char *pattern)
{
  g_assert_true (error != NULL && g_pattern_match_simple (pattern, error));
  g_free (error);
}

static void
make_with_majority (struct logs *f)
{
  logs_make (f, COPIES);
  g_assert_null (load_with_term (f, 7, 1));
  g_assert_cmpint (dm_log_start (f->log, 0, 0), ==, 0);
}

static void
test_start (void)
{
  struct logs f;

  make_with_majority (&f);
  assert_refused (load_with_term (&f, 1, 2), "only 1 of the 3 copies*");
  memset (copy_block (&f, 1, 0), 0, SAVED);
  assert_refused (load_with_term (&f, 3, 2), "only 1 of the 3 copies*");
  g_assert_null (load_with_term (&f, 5, 3));
  g_assert_null (dm_log_missing_copies (f.log));
  g_assert_cmpint (dm_log_start (f.log, 0, 0), ==, 0);
  assert_refused (load_with_term (&f, 5, 2), "a server on host host has just started*term 3*");
  logs_close (&f);
}

/* Clients wait for a slow voter, so it gets only the duplicates that it lacks (Q11, S8). */
static void
test_slow_voter (void)
{
  struct logs f;
  unsigned long absent;

  make_with_majority (&f);
  g_assert_cmpint (dm_log_upgrade (f.log), ==, 0);

  const unsigned int right = log_leg_at (&f.log->g, LOG_FIRST_DUPLICATE);
  const unsigned int wrong = log_leg_at (&f.log->g, LOG_FIRST_DUPLICATE + 1);

  f.log->copies[2].pace.lags = true;
  dm_log_rest_slow (f.log);
  g_assert_true (log_has_magic (copy_block (&f, 2, right)) && log_has_magic (copy_block (&f, 2, wrong)));
  memset (copy_block (&f, 2, wrong), 0, LOG_BLOCK);
  mock_fault (f.where[2].bdev, &(struct mock_fault){ MOCK_WRITE, (uint64_t) right * LOG_BLOCK, 1, .error = EIO });
  mock_fault (f.where[0].bdev, &(struct mock_fault){ .ops = MOCK_ANY, .error = EIO });
  g_assert_cmpint (dm_log_begin (f.log, 0, 1, &absent), ==, -EIO);
  g_assert_true (dm_log_restore (f.log));
  g_assert_cmpmem (copy_block (&f, 2, wrong), LOG_BLOCK, copy_block (&f, 1, wrong), LOG_BLOCK);
  logs_close (&f);
}

/* A server dies while it writes copy 1 anew.  That still counts, but not beside a copy that knows less than it may
 * have.
 */
static void
test_erased (void)
{
  const struct mock_fault after_erasing = {
    .ops = MOCK_WRITE, .offset = DIRTY_BLOCK * LOG_BLOCK, .length = 1, .error = EIO,
  };
  g_autofree void *old = NULL;
  struct logs f;

  make_with_majority (&f);
  old = g_memdup2 (copy_block (&f, 2, 0), SAVED);
  g_assert_null (load_with_term (&f, 7, 2));
  g_assert_cmpint (dm_log_start (f.log, 0, 0), ==, 0);
  copy_miss_write (&f, 1);
  g_assert_null (load_with_term (&f, 3, 3));
  mock_fault (f.where[1].bdev, &after_erasing);
  g_assert_cmpint (dm_log_start (f.log, 0, 0), ==, -EIO);
  copy_mend (&f, 1);
  g_assert_true (memory_is_zero (copy_block (&f, 1, 0), 2 * LOG_BLOCK));
  g_assert_null (load_with_term (&f, 6, 4));
  memcpy (copy_block (&f, 2, 0), old, SAVED);
  assert_refused (load_with_term (&f, 6, 4), "only 1 of the 3 copies*");
  logs_close (&f);
}

/* Q4: a start cannot read copy 1, and then loses copy 0 for good.  The two that are left still make a majority. */
static void
test_unread (void)
{
  struct logs f;

  make_with_majority (&f);
  mock_fault (f.where[1].bdev, &(struct mock_fault) { .ops = MOCK_READ, .error = EIO });
  g_assert_null (load_with_term (&f, 7, 2));
  copy_mend (&f, 1);
  mock_fault (f.where[0].bdev, &(struct mock_fault) { .ops = MOCK_WRITE | MOCK_FLUSH, .error = EIO });
  g_assert_cmpint (dm_log_start (f.log, 0, 0), ==, -EIO);
  g_assert_null (load_with_term (&f, 6, 3));
  logs_close (&f);
}

/* Q5: no majority lets a rival start with a term that has been reserved. */
static void
test_reserved (void)
{
  struct log_rivals rivals = { 0 };
  struct logs f;

  make_with_majority (&f);
  g_assert_cmpint (log_rivals_settle (&rivals, f.log, 0), ==, LOG_CONTEST_NONE);
  log_rivals_note (&rivals, 5, true);
  g_assert_cmpint (log_rivals_settle (&rivals, f.log, UINT64_MAX), ==, LOG_CONTEST_OPEN);
  mock_fault (f.where[0].bdev, &(struct mock_fault) { .ops = MOCK_WRITE, .error = EIO });
  g_assert_cmpint (log_rivals_settle (&rivals, f.log, 0), ==, LOG_CONTEST_WON);
  g_assert_cmpuint (dm_log_last_term (f.log), ==, 6);
  log_rivals_note (&rivals, UINT64_C (1) << 40, false);
  g_assert_cmpint (log_rivals_settle (&rivals, f.log, 0), ==, LOG_CONTEST_DRAW);
  assert_refused (load_with_term (&f, 3, 5), "*has taken a new term*");
  assert_refused (load_with_term (&f, 5, 6), "*has taken a new term*");
  g_assert_null (load_with_term (&f, 3, 7));
  logs_close (&f);
}

/* GLib makes its C locale when it first parses a number.  A thread that has to wait for another
 * meanwhile is left with an errno; here every thread is.
 */
locale_t
newlocale (int mask, const char *name, locale_t base)
{
  locale_t (*real) (int, const char *, locale_t) = dlsym (RTLD_NEXT, "newlocale");
  const locale_t locale = real (mask, name, base);

  errno = EAGAIN;
  return locale;
}

static bool first_parsed;

static void
test_first_number (void)
{
  g_assert_true (first_parsed);
}

int
main (int argc, char *argv[])
{
  struct term term;

  /* Before GTest parses any. */
  first_parsed = term_parse ("7.owner.4", &term) && term.number == 7 && term.count == 4;
  test_init (&argc, &argv);
  log_lines_keep ();
  g_test_add_func ("/log-term/parse", test_parse);
  g_test_add_func ("/log-term/t4-start", test_start);
  g_test_add_func ("/log-term/t4-erased", test_erased);
  g_test_add_func ("/log-term/q5-reserved", test_reserved);
  g_test_add_func ("/log-term/q4-unread", test_unread);
  g_test_add_func ("/log-term/first-number", test_first_number);
  g_test_add_func ("/log-term/q11-slow-voter", test_slow_voter);
  return g_test_run ();
}
