/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The control socket's frames and messages, without a socket: cases from the specifications of JSON
 * and JSON-RPC 2.0, and the properties of fuzz/fuzz-control.c on seeded inputs.  DMIO_SEED chooses
 * other inputs.
 */

#include <config.h>

#include <stdint.h>
#include <string.h>

#include "../fuzz/fuzz.h"
#include "control/exchange.h"
#include "control/frame.h"
#include "control/control-private.h"

static GRand *dice;

static unsigned int
below (size_t n)
{
  return g_rand_int_range (dice, 0, n);
}

#define ANY(array) ((array)[below (G_N_ELEMENTS (array))])

/* JSON is written here with ' for ". */
static char *
quoted (const char *text)
{
  return g_strdelimit (g_strdup (text), "'", '"');
}

static bool
is_json (const char *text)
{
  g_autofree char *error = NULL;
  struct span value;

  return span_parse (text, strlen (text), &value, &error);
}

/* The answer of a server whose every method returns its name; "" if there is none. */
static char *
answer_to (const char *message)
{
  g_autoptr (GString) stream = g_string_new (NULL);
  struct exchange *exchange = exchange_new (message, strlen (message), stream);
  const char *body;

  while (exchange_has_more (exchange)) {
    struct exchange_request *request = exchange_take (exchange);

    if (request != NULL)
      exchange_reply (request, g_variant_new_string (request->method));
  }
  exchange_unref (exchange);
  body = strstr (stream->str, "\r\n\r\n");
  return g_strdup (body != NULL ? body + 4 : stream->str);
}

static void
assert_answer (const char *message, const char *pattern)
{
  g_autofree char *json = quoted (message), *expected = quoted (pattern);
  g_autofree char *answer = answer_to (json);

  if (!g_pattern_match_simple (expected, answer))
    g_error ("%s is answered with %s, not %s", json, answer, expected);
}

#define CALL(members) "{'jsonrpc':'2.0','method':'m'" members "}"
#define RESULT(id) "{'jsonrpc':'2.0','id':" id ",'result':'m'}"
#define ERROR(id, code) "{'jsonrpc':'2.0','id':" id ",'error':{'code':" code ",'message':'*'}}"
#define NO_JSON ERROR ("null", "-32700")
#define NO_REQUEST ERROR ("null", "-32600")

static void
test_answers (void)
{
  static const char *const cases[][2] = {
    { CALL (",'id':null"), RESULT ("null") },
    { CALL (",'\\u0069d':1"), RESULT ("1") },
    { CALL (",'params':{'id':1},'id':2,'x':{'id':3}"), RESULT ("2") },
    { "\xef\xbb\xbf" CALL (",'id':1") "\r\n", RESULT ("1") },
    { CALL (""), "" },
    { CALL (",'params':{'id':1}"), "" },
    { CALL (",'params':['\\u0000']"), "" },
    { CALL (",'id':1,'params':['a\\u0000b']"), ERROR ("1", "-32602") },
    { CALL (",'id':1,'params':{'\\ud800':1}"), ERROR ("1", "-32602") },
    { CALL (",'id':true"), NO_REQUEST },
    { CALL (",'id':[1]"), NO_REQUEST },
    { "{'jsonrpc':'2.0','method':1}", NO_REQUEST },
    { "{'jsonrpc':'2.0','method':'m\\u0000x','id':1}", ERROR ("1", "-32600") },
    { "{'method':'m','id':'a'}", ERROR ("'a'", "-32600") },
    { "", NO_JSON },
    { "[" CALL (",'id':1") ",{", NO_JSON },
    { "[]", NO_REQUEST },
    { "[1,[]]", "[" NO_REQUEST "," NO_REQUEST "]" },
    { "[" CALL ("") "," CALL ("") "]", "" },
    { "[" CALL (",'id':1") "]", "[" RESULT ("1") "]" },
    { "[" CALL (",'id':1") "," CALL ("") ",{}]", "[" RESULT ("1") "," NO_REQUEST "]" },
  };

  for (size_t i = 0; i < G_N_ELEMENTS (cases); i++)
    assert_answer (cases[i][0], cases[i][1]);
}

static void
test_not_json (void)
{
  g_auto (GStrv) texts = g_strsplit (
    " |01|-|+1|1.|.5|1e|0x10|NaN|Infinity|tru|True|nulll|[1,]|[,1]|[1 "
    "2]|[1}|{\"a\":1,}|{a:1}|{1:1}|"
    "{\"a\"}|{\"a\",1}|'a'|\"a|\"\\|\"\\a\"|\"\\u12\"|\"\t\"|\"\xff\"|\"\xed\xa0\x80\"|{}{}|"
    "/**/1|var a = {}",
    "|", -1);

  for (size_t i = 0; texts[i] != NULL; i++)
    if (is_json (texts[i]))
      g_error ("%s is taken for JSON", texts[i]);
}

static void
test_values (void)
{
  static const char *const cases[][2] = {
    { "-9223372036854775808", "int64 -9223372036854775808" },
    { "18446744073709551617", "1.8446744073709552e+19" },
    { "1E2", "100.0" },
    { "'\\'\\\\\\/\\b\\f\\n\\r\\t'", "'\"\\\\/\\b\\f\\n\\r\\t'" },
    { "'\\u00E4\xc3\xa4\\ud83d\\ude00'", "'\\u00e4\\u00e4\\U0001f600'" },
    { " [ true , false , null , [ ] ] ", "[<true>, <false>, <@mv nothing>, <@av []>]" },
    { "{ 'a' : 1 , 'a' : { } }", "{'a': <@a{sv} {}>}" },
    { "'\\ud800\\u0041'", NULL },
    { "'\\udc00\\ud800'", NULL },
    { "'\\ud800\\u0000'", NULL },
  };

  for (size_t i = 0; i < G_N_ELEMENTS (cases); i++) {
    g_autofree char *text = quoted (cases[i][0]), *error = NULL;
    g_autoptr (GVariant) got = NULL, expected = NULL;
    struct span value;

    g_assert_true (span_parse (text, strlen (text), &value, &error));
    got = span_to_variant (value);
    if (cases[i][1] == NULL) {
      g_assert_null (got);
      continue;
    }
    expected = g_variant_parse (NULL, cases[i][1], NULL, NULL, NULL);
    g_assert_cmpvariant (got, expected);
  }
}

static void
test_limits (void)
{
  g_autoptr (GString) nested = g_string_new (NULL), batch = g_string_new ("[" CALL ("") "]");

  for (int i = 0; i < SPAN_MAX_DEPTH; i++)
    g_string_append_c (g_string_prepend_c (nested, '['), ']');
  g_assert_true (is_json (nested->str));
  g_string_append_c (g_string_prepend_c (nested, '['), ']');
  assert_answer (nested->str, "*-32700*more than 32 deep*");

  for (int i = 1; i < EXCHANGE_MAX_BATCH; i++)
    g_string_insert (batch, 1, CALL ("") ",");
  assert_answer (batch->str, "");
  g_string_insert (batch, 1, CALL ("") ",");
  assert_answer (batch->str, "{*-32600*1 to 256 requests*");
}

static void
test_frames (void)
{
  static const struct {
    const char *data;
    enum frame frame;
  } cases[] = {
    { "content-length:2\r\nOther: x\r\n\r\n{}", FRAME_COMPLETE },
    { "\r\nContent-Length: 0\r\n\r\n", FRAME_COMPLETE },
    { "Content-Length: 65511\r\n\r\n", FRAME_CUT },
    { "Content-Length: 65512\r\n\r\n", FRAME_TOO_LONG },
    { "Content-Length: 18446744073709551618\r\n\r\n{}", FRAME_TOO_LONG },
    { "Content-Length: -2\r\n\r\n{}", FRAME_WRONG },
    { "Content-Length:\r\n\r\n", FRAME_WRONG },
    { "Content-Length: 2\n\n{}", FRAME_WRONG },
    { "{", FRAME_WRONG },
  };
  g_autofree char *endless = g_strnfill (FRAME_MAX, 'x');
  size_t begin, length;

  for (size_t i = 0; i < G_N_ELEMENTS (cases); i++)
    g_assert_cmpint (frame_find (cases[i].data, strlen (cases[i].data), FRAME_MAX, &begin, &length),
                     ==, cases[i].frame);
  g_assert_cmpint (frame_find (endless, FRAME_MAX - 1, FRAME_MAX, &begin, &length), ==, FRAME_CUT);
  g_assert_cmpint (frame_find (endless, FRAME_MAX, FRAME_MAX, &begin, &length), ==, FRAME_TOO_LONG);
}

static char *
random_id (void)
{
  static const char *const signs[] = { "", "-" };
  static const char *const ends[] = { "", "", ".0", ".10", "e999", "E-2", ".5e+00" };
  static const char *const characters[] = {
    "a", " ", "\xc3\xa4", "\\\"", "\\\\", "\\/", "\\u0000", "\\u001F", "\\ud800", "}", "]", ",",
  };
  GString *id = g_string_new (NULL);

  if (below (2) == 0) {
    g_string_append_printf (id, "%s%u", ANY (signs), below (10));
    for (unsigned int n = id->str[id->len - 1] == '0' ? 0 : below (40); n > 0; n--)
      g_string_append_c (id, '0' + below (10));
    g_string_append (id, ANY (ends));
  }
  else {
    for (unsigned int n = below (8); n > 0; n--)
      g_string_append (id, ANY (characters));
    g_string_append_c (g_string_prepend_c (id, '"'), '"');
  }
  return g_string_free (id, FALSE);
}

static void
test_ids (void)
{
  for (int round = 0; round < 2000; round++) {
    g_autofree char *id = random_id ();
    g_autofree char *message = g_strdup_printf (CALL (", 'id' : %s "), id);
    g_autofree char *answer = g_strdup_printf (RESULT ("%s"), id);

    assert_answer (message, answer);
  }
}

static void
mutate (GString *input)
{
  static const char *const pieces[] = {
    "{", "}", "[", "]", "\"", ",", ":", "\\", "\\u0000", "\\ud800", "\\u001f", "1", "-", "\r\n",
  };
  size_t at = below (input->len + 1), rest = input->len - at;

  switch (below (4)) {
  case 0:
    g_string_insert_c (input, at, below (256));
    break;
  case 1:
    g_string_insert (input, at, ANY (pieces));
    break;
  case 2:
    g_string_insert_len (input, at, input->str + at, below (rest + 1));
    break;
  default:
    g_string_erase (input, at, below (MIN (rest, 8) + 1));
  }
}

static void
try_mutations (const void *seed, size_t size)
{
  for (int round = 0; round < 1000; round++) {
    g_autoptr (GString) input = g_string_new_len (seed, size);
    g_autofree uint8_t *exact = NULL; /* so that ASan sees a read past the end */

    for (int n = round % 4; n > 0; n--)
      mutate (input);
    exact = g_memdup2 (input->str, input->len);
    LLVMFuzzerTestOneInput (exact, input->len);
  }
}

static void
test_properties (void)
{
  uint8_t noise[64];

  fuzz_seeds (try_mutations);
  for (int round = 0; round < 1000; round++) {
    for (size_t i = 0; i < sizeof noise; i++)
      noise[i] = below (256);
    LLVMFuzzerTestOneInput (noise, round % sizeof noise);
  }
}

int
main (int argc, char *argv[])
{
  const char *seed = g_getenv ("DMIO_SEED");
  int status;

  g_test_init (&argc, &argv, NULL);
  dice = g_rand_new_with_seed (seed != NULL ? g_ascii_strtoull (seed, NULL, 10) : 1);
  g_test_add_func ("/control/answers", test_answers);
  g_test_add_func ("/control/not-json", test_not_json);
  g_test_add_func ("/control/values", test_values);
  g_test_add_func ("/control/limits", test_limits);
  g_test_add_func ("/control/frames", test_frames);
  g_test_add_func ("/control/ids", test_ids);
  g_test_add_func ("/control/properties", test_properties);
  status = g_test_run ();
  g_rand_free (dice);
  return status;
}
