/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a client sends to the control socket.  The input is taken as a stream, which has the same
 * frames however it is split, and as one message, whose answer is JSON-RPC 2.0 with the ids that
 * were sent.  unit/test-control.c runs this in the short run.
 */

#include <config.h>

#include <stdint.h>
#include <string.h>

#include "fuzz.h"
#include "control/exchange.h"
#include "control/frame.h"
#include "control/control-private.h"

static char *
text_of (struct span value)
{
  return g_strndup (value.begin, value.end - value.begin);
}

static bool
has (struct span object, const char *key, enum span_type type)
{
  struct span value;

  return span_find (object, key, &value) && span_type (value) == type;
}

static char *
get_string (struct span object, const char *key)
{
  struct span value;

  return span_find (object, key, &value) ? span_to_string (value) : NULL;
}

/* Add the id that the response to ITEM must have, unless it must have no response. */
static void
expect_response (struct span item, GPtrArray *ids)
{
  g_autofree char *version = NULL, *method = NULL;
  struct span id;

  if (span_type (item) == SPAN_OBJECT) {
    version = get_string (item, "jsonrpc");
    method = get_string (item, "method");
    if (!span_find (item, "id", &id)) {
      if (g_strcmp0 (version, "2.0") == 0 && method != NULL)
        return;
    }
    else if (span_type (id) == SPAN_STRING || span_type (id) == SPAN_NUMBER) {
      g_ptr_array_add (ids, text_of (id));
      return;
    }
  }
  g_ptr_array_add (ids, g_strdup ("null"));
}

/* Fill IDS for a message.  True if its answer has to be an array. */
static bool
expect_answer (const char *text, size_t length, GPtrArray *ids)
{
  g_autofree char *error = NULL;
  struct span message, item = { 0 };
  unsigned int n = 0;

  if (span_parse (text, length, &message, &error)) {
    if (span_type (message) != SPAN_ARRAY) {
      expect_response (message, ids);
      return false;
    }
    for (; span_next (message, &item); n++)
      expect_response (item, ids);
    if (n > 0 && n <= EXCHANGE_MAX_BATCH)
      return true;
  }
  g_ptr_array_set_size (ids, 0);
  g_ptr_array_add (ids, g_strdup ("null"));
  return false;
}

/* Takes its id out of IDS. */
static void
check_response (struct span response, GPtrArray *ids)
{
  g_autofree char *version = NULL, *id = NULL;
  struct span value;
  guint i;

  g_assert_cmpint (span_type (response), ==, SPAN_OBJECT);
  version = get_string (response, "jsonrpc");
  g_assert_cmpstr (version, ==, "2.0");
  g_assert_true (span_find (response, "id", &value));
  id = text_of (value);
  g_assert_true (g_ptr_array_find_with_equal_func (ids, id, g_str_equal, &i));
  g_ptr_array_remove_index_fast (ids, i);
  if (span_find (response, "error", &value)) {
    g_assert_cmpint (span_type (value), ==, SPAN_OBJECT);
    g_assert_true (has (value, "code", SPAN_NUMBER) && has (value, "message", SPAN_STRING));
    g_assert_false (span_find (response, "result", &value));
  }
  else
    g_assert_true (span_find (response, "result", &value));
}

/* Some requests are answered at once; the others later, last first, with an error that quotes
 * what the client has sent.
 */
static void
serve (const char *text, size_t length, GString *stream)
{
  struct exchange *exchange = exchange_new (text, length, stream);
  GSList *later = NULL;

  while (exchange_has_more (exchange)) {
    struct exchange_request *request = exchange_take (exchange);

    if (request == NULL)
      continue;
    if (request->params != NULL)
      g_assert_true (g_variant_is_normal_form (request->params));
    if (strlen (request->method) % 2 == 0)
      exchange_reply (request, g_variant_new_boolean (request->params != NULL));
    else
      later = g_slist_prepend (later, request);
  }
  exchange_unref (exchange);
  for (; later != NULL; later = g_slist_delete_link (later, later)) {
    struct exchange_request *request = later->data;

    g_assert_cmpuint (stream->len, ==, 0);
    exchange_fail (request, RPC_NO_SUCH_METHOD, request->method);
  }
}

static void
check_message (const char *text, size_t length)
{
  g_autoptr (GPtrArray) ids = g_ptr_array_new_with_free_func (g_free);
  g_autoptr (GString) stream = g_string_new (NULL);
  g_autofree char *error = NULL, *header = NULL;
  bool is_batch = expect_answer (text, length, ids);
  struct span answer, item = { 0 };
  const char *body;

  serve (text, length, stream);
  if (ids->len == 0) {
    g_assert_cmpuint (stream->len, ==, 0);
    return;
  }
  body = strstr (stream->str, "\r\n\r\n");
  g_assert_nonnull (body);
  body += 4;
  length = stream->str + stream->len - body;
  header = g_strdup_printf ("Content-Length: %zu\r\n\r\n", length);
  g_assert_true (g_str_has_prefix (stream->str, header));
  g_assert_true (span_parse (body, length, &answer, &error));
  g_assert_cmpint (span_type (answer), ==, is_batch ? SPAN_ARRAY : SPAN_OBJECT);
  if (!is_batch)
    check_response (answer, ids);
  while (is_batch && span_next (answer, &item))
    check_response (item, ids);
  g_assert_cmpuint (ids->len, ==, 0);
}

/* Receive DATA in pieces of 1 to MOST bytes, or at once if MOST is 0.  Appends the messages to
 * FOUND, framed anew, and returns why there are no more.
 */
static enum frame
receive (const char *data, size_t size, size_t most, GString *found)
{
  enum frame frame = FRAME_CUT;
  size_t done = 0, received = 0, begin, length;

  while (frame == FRAME_CUT && received < size) {
    received += most == 0 ? size : MIN (1 + (guchar)data[received] % most, size - received);
    while ((frame = frame_find (data + done, received - done, FRAME_MAX, &begin, &length)) ==
           FRAME_COMPLETE) {
      g_assert_cmpuint (begin + length, <=, MIN (received - done, FRAME_MAX));
      frame_append (found, data + done + begin, length);
      if (most == 0)
        check_message (data + done + begin, length);
      done += begin + length;
    }
    g_assert_true (frame != FRAME_CUT || received - done < FRAME_MAX);
  }
  return frame;
}

int
LLVMFuzzerTestOneInput (const uint8_t *data, size_t size)
{
  const char *text = size > 0 ? (const char *)data : "";
  g_autoptr (GString) whole = g_string_new (NULL);
  enum frame end = receive (text, size, 0, whole);

  g_log_set_always_fatal (G_LOG_LEVEL_CRITICAL | G_LOG_LEVEL_WARNING);
  /* The time for small pieces is quadratic. */
  for (size_t most = size <= 512 ? 1 : 256; most <= 256; most *= 16) {
    g_autoptr (GString) split = g_string_new (NULL);

    g_assert_cmpint (receive (text, size, most, split), ==, end);
    g_assert_true (g_string_equal (split, whole));
  }
  check_message (text, size);
  return 0;
}

void
fuzz_seeds (void (*add) (const void *data, size_t size))
{
  static const char *const messages[] = {
    "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"status\"}",
    "{\"jsonrpc\":\"2.0\",\"method\":\"fail\",\"params\":{\"leg\":\"\\u00e4\\ud83d\\ude00\\n\"}}",
    ("[{\"jsonrpc\":\"2.0\",\"id\":\"\xc3\xa4\",\"method\":\"add\",\"params\":{\"full\":true}}, 1,"
     "{\"jsonrpc\":\"2.0\",\"id\":-1.5e+3,\"method\":\"wait\",\"params\":[null,false,{},0.5]}]"),
  };
  g_autoptr (GString) stream = g_string_new ("Content-Type: application/json\r\n");

  for (size_t i = 0; i < G_N_ELEMENTS (messages); i++) {
    add (messages[i], strlen (messages[i]));
    frame_append (stream, messages[i], strlen (messages[i]));
    add (stream->str, stream->len);
  }
}
