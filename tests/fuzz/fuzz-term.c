/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Terms: in the file of a leg server, in export names and in descriptions of exports.
 *
 * An input is the content of the file, and then export names, each after a '|'.  A file is refused
 * with a remedy and left alone, or its term is obeyed.  Whatever connects then, the term never goes
 * back, also over a restart, and only connections of the highest term get through (T1).
 */

#include <config.h>

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fuzz.h"
#include "leg/fence.h"

#define SEPARATOR '|'
#define MOST_CONNECTIONS 8

static char *directory, *path;

static void
remove_directory (void)
{
  unlink (path);
  rmdir (directory);
}

/* In memory if possible, since the fence syncs its file. */
static void
make_directory (void)
{
  directory = g_build_filename (access ("/dev/shm", W_OK) == 0 ? "/dev/shm" : g_get_tmp_dir (),
                                "dmio-fuzz-XXXXXX", NULL);
  g_assert_nonnull (g_mkdtemp (directory));
  path = g_build_filename (directory, "a.img.dmterm", NULL);
  atexit (remove_directory);
}

static void
assert_same_term (const struct term *a, const struct term *b)
{
  g_assert_cmpuint (a->number, ==, b->number);
  g_assert_cmpstr (a->owner, ==, b->owner);
  g_assert_cmpuint (a->count, ==, b->count);
}

static bool
is_number (const GMatchInfo *match, int group, uint64_t *number)
{
  g_autofree char *digits = g_match_info_fetch (match, group);

  return g_ascii_string_to_unsigned (digits, 10, 0, G_MAXINT64, number, NULL);
}

/* The grammar, said in another way than in term.c. */
static bool
is_term (const char *text, struct term *term)
{
  static GRegex *grammar;
  g_autoptr (GMatchInfo) match = NULL;
  g_autofree char *owner = NULL;

  if (grammar == NULL)
    grammar =
      g_regex_new ("\\A([0-9]+)\\.([-.0-9A-Za-z]{0,95})\\.([0-9]+)\\z", G_REGEX_RAW, 0, NULL);
  if (!g_regex_match (grammar, text, 0, &match))
    return false;
  owner = g_match_info_fetch (match, 2);
  g_strlcpy (term->owner, owner, sizeof term->owner);
  return is_number (match, 1, &term->number) && is_number (match, 3, &term->count);
}

static void
assert_parses_back (const struct term *term)
{
  struct term_report report = { .term = *term, .in_use = term->count % 2 }, back;
  g_autofree char *text = term_format (term), *description = term_describe (&report);

  g_assert_true (term_parse (text, &back.term));
  assert_same_term (&back.term, term);
  g_assert_true (term_parse_description (description, &back));
  assert_same_term (&back.term, term);
  g_assert_cmpint (back.in_use, ==, report.in_use);
}

/* Any text may be a description, or the name of a host. */
static void
check_text (const char *text)
{
  struct term_report report;
  struct term term;

  if (term_parse_description (text, &report))
    assert_parses_back (&report.term);
  term_init (&term, 0, strlen (text), text);
  assert_parses_back (&term);
}

static struct fence *fence;

static struct term
obeyed (void)
{
  struct term_report report;

  fence_report (fence, &report);
  return report.term;
}

/* True if the fence is open. */
static bool
check_file (const char *content, size_t size)
{
  g_autofree char *text = g_strndup (content, size), *after = NULL;
  struct term expected, term;
  bool valid =
    strlen (text) == size && size <= FENCE_MAX_FILE && is_term (g_strchomp (text), &expected);
  size_t size_after;

  unlink (path); /* some versions of GLib do not truncate */
  g_assert_true (
    g_file_set_contents_full (path, content, size, G_FILE_SET_CONTENTS_NONE, 0600, NULL));
  fence = fence_open (path);
  g_assert_cmpint (fence != NULL, ==, valid);
  if (valid) {
    term = obeyed ();
    assert_same_term (&term, &expected);
    return true;
  }
  g_assert_nonnull (strstr (fuzz_messages ()->str, path));
  g_assert_nonnull (strstr (fuzz_messages ()->str, "terms="));
  g_assert_true (g_file_get_contents (path, &after, &size_after, NULL));
  g_assert_cmpmem (after, size_after, content, size);
  return false;
}

struct connection {
  struct term term;
  fence_pass pass;
};

/* False if the name has no term. */
static bool
connect_as (const char *name, struct connection *c)
{
  const char *at = strrchr (name, '@');
  struct term before = obeyed (), expected, after;
  bool valid = at != NULL && term_parse (at + 1, &c->term);

  g_assert_cmpint (valid, ==, at != NULL && is_term (at + 1, &expected));
  if (!valid || c->term.number == 0)
    return false;
  assert_same_term (&c->term, &expected);
  assert_parses_back (&c->term);
  g_assert_true (fence_connect (fence, &c->term, &c->pass));
  after = obeyed ();
  if (c->term.number > before.number ||
      (c->term.number == before.number && strcmp (c->term.owner, before.owner) == 0 &&
       c->term.count > before.count))
    assert_same_term (&after, &c->term);
  else
    assert_same_term (&after, &before);
  return true;
}

static void
check_connections (char **names)
{
  struct connection all[MOST_CONNECTIONS], *end = all;
  struct term highest;
  bool served;

  for (; *names != NULL; names++) {
    check_text (*names);
    end += connect_as (*names, end);
  }
  highest = obeyed ();
  for (const struct connection *c = all; c < end; c++) {
    served = fence_enter (fence, c->pass);
    if (served)
      fence_leave (fence);
    g_assert_cmpint (served, ==,
                     c->term.number == highest.number && c->term.count == highest.count &&
                       strcmp (c->term.owner, highest.owner) == 0);
    if (c->pass != FENCE_NO_PASS)
      fence_disconnect (fence, c->pass);
  }
}

static void
check_restart (void)
{
  struct term_report before, after;

  fence_report (fence, &before);
  g_assert_false (before.in_use);
  fence_close (fence);
  fence = fence_open (path);
  g_assert_nonnull (fence);
  fence_report (fence, &after);
  g_assert_cmpuint (after.term.number, ==, before.term.number);
  g_assert_cmpstr (after.term.owner, ==, before.term.owner);
}

int
LLVMFuzzerTestOneInput (const uint8_t *data, size_t size)
{
  const char *text = (const char *)data, *end = memchr (text, SEPARATOR, size);
  size_t length = end != NULL ? (size_t)(end - text) : size;
  g_autofree char *rest = g_strndup (text + length, size - length);
  g_auto (GStrv) names = g_strsplit (rest, (char[]){ SEPARATOR, '\0' }, MOST_CONNECTIONS);

  fuzz_begin ();
  if (directory == NULL)
    make_directory ();
  if (check_file (text, length)) {
    check_connections (names);
    check_restart ();
  }
  fence_close (fence);
  return 0;
}

void
fuzz_seeds (void (*add) (const void *data, size_t size))
{
  static const char *const inputs[] = {
    "0..0\n|@1.0123456789abcdef-host.example.org.1",
    "7.00-a.2\n|disk@7.00-a.2|disk@7.00-a.3|@7.00-b.9|@6.00-a.1|a@b@8.00-b.1|disk",
    "9223372036854775806.a.9223372036854775807\n|@9223372036854775807.b.0|@9223372036854775808.c.0",
    "3.a.1 \r\n|dmio-leg term 3.a.1 in use|dmio-leg term 0..0|@18446744073709551617.a.1",
  };
  g_autofree char *owner = g_strnfill (TERM_OWNER - 1, 'o');
  g_autofree char *longest = g_strdup_printf ("1.%s.1\n|@2.%s.1|@3.%so.1", owner, owner, owner);
  g_autofree char *largest = g_strdup_printf ("%-*s", FENCE_MAX_FILE, "1.a.1");

  for (unsigned int i = 0; i < G_N_ELEMENTS (inputs); i++)
    add (inputs[i], strlen (inputs[i]));
  add (longest, strlen (longest));
  add (largest, strlen (largest));
}
