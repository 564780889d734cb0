/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Values as people type them: tables of spellings, then properties on seeded input.  The seed is
 * fixed; DMIO_SEED chooses another.
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include <glib.h>

#include "../fuzz/fuzz.h"
#include "base/value.h"
#include "tool/dmioctl-text.h"

#define KIB (UINT64_C (1) << 10)
#define MIB (UINT64_C (1) << 20)
#define GIB (UINT64_C (1) << 30)
#define SECOND UINT64_C (1000000)
#define ROUNDS 5000

typedef const char *parser (const char *text, uint64_t *value);

static const struct {
  parser *parse;
  const char *text;
  uint64_t value;
  const char *why; /* a part of it; NULL: accepted */
} cases[] = {
  /* As nbdkit_parse_size. */
  { value_parse_size, "0", 0, NULL },
  { value_parse_size, "-0", 0, NULL },
  { value_parse_size, " +010m", 10 * MIB, NULL },
  { value_parse_size, "7b", 7, NULL },
  { value_parse_size, "2s", 1024, NULL },
  { value_parse_size, "7E", UINT64_C (7) << 60, NULL },
  { value_parse_size, "9223372036854775807", INT64_MAX, NULL },

  { value_parse_size, "1MiB", MIB, NULL },
  { value_parse_size, "64 kib", 64 * KIB, NULL },
  { value_parse_size, "1Gi", GIB, NULL },
  { value_parse_size, "1.5 GiB", 3 * GIB / 2, NULL },
  { value_parse_size, "1,5 GiB", 3 * GIB / 2, NULL },
  { value_parse_size, ".5K", 512, NULL },
  { value_parse_size, "1.1K", 1126, NULL },
  { value_parse_size, "50MB", 50000000, NULL },
  { value_parse_size, "4.35mb", 4350000, NULL },
  { value_parse_size, "512 bytes", 512, NULL },
  { value_parse_size, "", 0, "number is missing" },
  { value_parse_size, "none", 0, "number is missing" },
  { value_parse_size, "-1", 0, "negative" },
  { value_parse_size, "8E", 0, "too large" },
  { value_parse_size, "9223372036854775808", 0, "too large" },
  { value_parse_size, "18446744073709551617", 0, "too large" },
  { value_parse_size, "1.5", 0, "whole number" },
  { value_parse_size, "1,500K", 0, "thousands" },
  { value_parse_size, "1Z", 0, "unit is not known" },
  { value_parse_size, "0x10", 0, "unit is not known" },
  { value_parse_size, "1M1", 0, "one number" },
  { value_parse_size, "1M/s", 0, "one number" },

  { value_parse_rate, "50M", 50 * MIB, NULL },
  { value_parse_rate, "50 MiB/s", 50 * MIB, NULL },
  { value_parse_rate, "50MB/S", 50000000, NULL },
  { value_parse_rate, "100/sec", 100, NULL },
  { value_parse_rate, "None", 0, NULL },
  { value_parse_rate, "not limited", 0, NULL },
  { value_parse_rate, "0", 0, NULL },
  { value_parse_rate, "0.0001K", 0, "too small" },
  { value_parse_rate, "off", 0, "no limit or no copying" },
  { value_parse_rate, "50Mb/s", 0, "bits" },
  { value_parse_rate, "1gbit", 0, "bits" },
  { value_parse_rate, "50Mbps", 0, "bits" },
  { value_parse_rate, "50M/h", 0, "one number" },

  { value_parse_duration, "30", 30 * SECOND, NULL },
  { value_parse_duration, "0", 0, NULL },
  { value_parse_duration, "30S", 30 * SECOND, NULL },
  { value_parse_duration, "5m", 300 * SECOND, NULL },
  { value_parse_duration, "0.1h", 360 * SECOND, NULL },
  { value_parse_duration, "500ms", SECOND / 2, NULL },
  { value_parse_duration, "0,012 ms", 12, NULL },
  { value_parse_duration, "40 seconds", 40 * SECOND, NULL },
  { value_parse_duration, "1d 2 hours 3min4s", 93784 * SECOND, NULL },
  { value_parse_duration, "1m30", 0, "unit is missing" },
  { value_parse_duration, "1 30s", 0, "unit is missing" },
  { value_parse_duration, "1:30", 0, "unit is missing" },
  { value_parse_duration, "1s1s", 0, "larger units" },
  { value_parse_duration, "1y", 0, "unit is not known" },
  { value_parse_duration, "-1s", 0, "negative" },
  { value_parse_duration, "999999999999d", 0, "too large" },
};

static void
test_spellings (void)
{
  for (size_t i = 0; i < G_N_ELEMENTS (cases); i++) {
    uint64_t value;
    const char *why = cases[i].parse (cases[i].text, &value);

    g_test_message ("'%s': %s", cases[i].text, why != NULL ? why : "accepted");
    if (cases[i].why != NULL)
      g_assert_true (why != NULL && strstr (why, cases[i].why) != NULL);
    else {
      g_assert_null (why);
      g_assert_cmpuint (value, ==, cases[i].value);
    }
  }
}

static void
test_booleans (void)
{
  static const char *const pairs[][2] = {
    { "no", "YES" }, { "Off", "on" }, { "false", "True" }, { "0", "1" }, { "N", "y" }, { "f", "T" },
  };
  static const char *const wrong[] = { "", "2", "ye", "on ", "none", "yes|on" };
  bool yes;

  for (size_t i = 0; i < 2 * G_N_ELEMENTS (pairs); i++) {
    g_assert_null (value_parse_bool (pairs[i / 2][i % 2], &yes));
    g_assert_cmpint (yes, ==, i % 2);
  }
  for (size_t i = 0; i < G_N_ELEMENTS (wrong); i++)
    g_assert_nonnull (value_parse_bool (wrong[i], &yes));
}

static GRand *
new_rand (void)
{
  const char *seed = g_getenv ("DMIO_SEED");

  return g_rand_new_with_seed (seed != NULL ? g_ascii_strtoull (seed, NULL, 10) : 1);
}

/* What dmioctl prints is parsed to the size that it had, as far as the digits tell. */
static void
test_printed_sizes (void)
{
  g_autoptr (GRand) rand = new_rand ();

  for (int i = 0; i < ROUNDS; i++) {
    uint64_t bits = (uint64_t)g_rand_int (rand) << 32 | g_rand_int (rand);
    uint64_t size = bits >> g_rand_int_range (rand, 2, 64), parsed, rate;
    g_autofree char *text = text_size (size), *per_second = g_strconcat (text, "/s", NULL);

    g_assert_null (value_parse_size (text, &parsed));
    g_assert_cmpuint (MAX (parsed, size) - MIN (parsed, size), <=, size < KIB ? 0 : size / 20 + 1);
    g_assert_null (value_parse_rate (per_second, &rate));
    g_assert_cmpuint (rate, ==, parsed);
  }
}

static void
test_printed_durations (void)
{
  g_autoptr (GRand) rand = new_rand ();

  for (int i = 0; i < ROUNDS; i++) {
    uint64_t usec = g_rand_int (rand), parsed;
    g_autofree char *ms = g_strdup_printf ("%.3f ms", (double)usec / 1000);
    g_autofree char *mixed =
      g_strdup_printf ("%" PRIu64 "m%" PRIu64 ".%06" PRIu64 "s", usec / SECOND / 60,
                       usec / SECOND % 60, usec % SECOND);

    g_assert_null (value_parse_duration (ms, &parsed));
    g_assert_cmpuint (parsed, ==, usec);
    g_assert_null (value_parse_duration (mixed, &parsed));
    g_assert_cmpuint (parsed, ==, usec);
  }
}

/* Up to six words of WORDS, which have spaces between them, and now and then any byte. */
static void
test_any_text (gconstpointer words)
{
  g_autoptr (GRand) rand = new_rand ();
  g_auto (GStrv) list = g_strsplit (words, " ", 0);

  for (int i = 0; i < ROUNDS; i++) {
    g_autoptr (GString) text = g_string_new (NULL);

    for (int n = g_rand_int_range (rand, 0, 7); n > 0; n--)
      if (g_rand_int_range (rand, 0, 12) == 0)
        g_string_append_c (text, g_rand_int_range (rand, 1, 256));
      else
        g_string_append (text, list[g_rand_int_range (rand, 0, g_strv_length (list))]);
    LLVMFuzzerTestOneInput ((const uint8_t *)text->str, text->len);
  }
}

int
main (int argc, char *argv[])
{
  g_test_init (&argc, &argv, NULL);
  g_test_add_func ("/value/spellings", test_spellings);
  g_test_add_func ("/value/booleans", test_booleans);
  g_test_add_func ("/value/printed/sizes", test_printed_sizes);
  g_test_add_func ("/value/printed/durations", test_printed_durations);
  g_test_add_data_func ("/value/any/number",
                        "0 1 25 999 9223372036854775807 . , - + \t K Mi E B b s ms h /s none on",
                        test_any_text);
  g_test_add_data_func ("/value/any/spec",
                        "a off / . .. ../ ~/ , ,, UUID= label= \" NBD:// nbd+unix:///?socket= %2C "
                        "&tls-psk-file= ,sector=8 ,COUNT=1 ,direct=no ,write-mostly =0 ,name=x",
                        test_any_text);
  return g_test_run ();
}
