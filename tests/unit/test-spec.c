/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The names that regions are given: which are refused, and which mean the same. */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "config/spec.h"

#define TEN "0123456789"
#define FIFTY TEN TEN TEN TEN TEN

static const struct {
  const char *options, *name, *error; /* name: of a region that is accepted */
} cases[] = {
  { "", NULL, NULL },
  { ",name=left", "left", NULL },
  { ",sector=1,name=left,direct=on", "left", NULL },
  { ",name=a b,,c=d", "a b,c=d", NULL },
  { ",name=gr\xc3\xbc\xc3\x9f\\x41", "gr\xc3\xbc\xc3\x9f\\x41", NULL },
  { ",name=-1", "-1", NULL },
  { ",name=1a", "1a", NULL },
  { ",name=x" FIFTY FIFTY FIFTY FIFTY, NULL, "the name has 201 bytes; give one of at most 180" },
  { ",name=x" FIFTY FIFTY FIFTY TEN TEN "456789123", "x" FIFTY FIFTY FIFTY TEN TEN "456789123", NULL },
  { ",name=", NULL, "not empty" },
  { ",name=0", NULL, "not just a number" },
  { ",name=" TEN TEN TEN, NULL, "not just a number" },
  { ",name=a\nb", NULL, "without control characters" },
  { ",name=\x7f", NULL, "without control characters" },
  { ",name=c1\xc2\x9b", NULL, "without control characters" },
  { ",name=latin\xfc", NULL, "in UTF-8" },
  { ",name=a,name=a", NULL, "given twice" },
  { ",name", NULL, "unknown option 'name'; known are sector=N" },
};

static void
test_names (void)
{
  size_t i;

  for (i = 0; i < G_N_ELEMENTS (cases); i++) {
    g_autofree char *text = g_strconcat ("a.img", cases[i].options, NULL);
    g_autofree char *error = NULL;
    struct spec *spec = spec_parse_region (text, &error);

    g_test_message ("%s", text);
    if (cases[i].error != NULL) {
      g_assert_null (spec);
      g_assert_nonnull (strstr (error, cases[i].error));
      continue;
    }
    g_assert_null (error);
    g_assert_cmpstr (spec->name, ==, cases[i].name);
    spec_unref (spec);
  }
}

/* Messages do not have the name, as a leg can get another one. */
static void
test_text (void)
{
  g_autofree char *error = NULL, *absolute = NULL;
  struct spec *spec = spec_parse_region ("/a,,b,sector=1,name=l,,r,direct=on", &error);

  g_assert_cmpstr (spec->text, ==, "/a,,b,sector=1,direct=on");
  absolute = spec_absolute_text (spec);
  g_assert_cmpstr (absolute, ==, "/a,,b,sector=1,name=l,,r,direct=on");
  spec_unref (spec);
}

static void
test_log_copy (void)
{
  g_autofree char *error = NULL;

  g_assert_null (spec_parse_log ("a.log,name=left", &error));
  g_assert_nonnull (strstr (error, "unknown option 'name=left'"));
}

static const struct {
  const char *a, *b;
  bool clash;
} pairs[] = {
  { "a.img", "b.img", false },
  { "a.img,name=left", "b.img", false },
  { "a.img,name=left", "b.img,name=right", false },
  { "a.img,name=left", "b.img,name=left", true },
  { "a.img,name=b.img", "b.img", true },
  { "a.img,name=b.img", "b.img,name=right", true },
  /* That it is one file twice is found out when it is opened. */
  { "a.img", "a.img", false },
};

static void
test_clashes (void)
{
  size_t i;

  for (i = 0; i < G_N_ELEMENTS (pairs); i++) {
    g_autofree char *error = NULL;
    struct spec *a = spec_parse_region (pairs[i].a, &error);
    struct spec *b = spec_parse_region (pairs[i].b, &error);

    g_test_message ("%s %s", pairs[i].a, pairs[i].b);
    g_assert_null (error);
    g_assert_cmpint (spec_names_clash (a, b), ==, pairs[i].clash);
    g_assert_cmpint (spec_names_clash (b, a), ==, pairs[i].clash);
    spec_unref (a);
    spec_unref (b);
  }
}

int
main (int argc, char *argv[])
{
  g_test_init (&argc, &argv, NULL);
  g_test_add_func ("/spec/names", test_names);
  g_test_add_func ("/spec/text", test_text);
  g_test_add_func ("/spec/log-copy", test_log_copy);
  g_test_add_func ("/spec/clashes", test_clashes);
  return g_test_run ();
}
