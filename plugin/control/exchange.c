/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* An exchange is counted: its owner has one reference, and so has each request that was taken.  The
 * last one to go writes the answer.
 */

#include <config.h>

#include <json-glib/json-glib.h>

#include "control/exchange.h"
#include "control/frame.h"
#include "control/message.h"
#include "control/control-private.h"

struct exchange {
  char *text;
  struct span message;
  bool is_batch;
  struct span item;   /* of a batch: the one taken last */
  unsigned int left;  /* requests not taken yet */
  GString *responses; /* so far, with commas between them */
  GString *stream;
};

/* ID is JSON.  VALUE may be floating. */
static void
append_response (GString *responses, const char *id, const char *key, GVariant *value)
{
  g_autoptr (GVariant) held = g_variant_ref_sink (value);
  g_autofree char *json = json_gvariant_serialize_data (held, NULL);

  g_string_append_printf (responses, "%s{\"jsonrpc\":\"2.0\",\"id\":%s,\"%s\":%s}",
                          responses->len > 0 ? "," : "", id, key, json);
}

static GVariant *
new_error (int code, const char *text)
{
  GVariantBuilder object = MESSAGE_OBJECT;

  message_put (&object, "code", g_variant_new_int32 (code));
  message_put (&object, "message", message_string (text));
  return g_variant_builder_end (&object);
}

void
exchange_refuse (GString *stream, int code, const char *text)
{
  g_autoptr (GString) response = g_string_new (NULL);

  append_response (response, "null", "error", new_error (code, text));
  frame_append (stream, response->str, response->len);
}

static unsigned int
count_items (struct span array)
{
  struct span item = { 0 };
  unsigned int n = 0;

  while (span_next (array, &item))
    n++;
  return n;
}

struct exchange *
exchange_new (const char *text, size_t length, GString *stream)
{
  struct exchange *e = g_rc_box_new0 (struct exchange);
  g_autofree char *error = NULL;
  unsigned int n;

  e->text = length > 0 ? g_memdup2 (text, length) : g_strdup ("");
  e->responses = g_string_new (NULL);
  e->stream = stream;
  if (!span_parse (e->text, length, &e->message, &error)) {
    append_response (e->responses, "null", "error", new_error (RPC_PARSE_ERROR, error));
    return e;
  }
  n = span_type (e->message) == SPAN_ARRAY ? count_items (e->message) : 1;
  if (n == 0 || n > EXCHANGE_MAX_BATCH) {
    error = g_strdup_printf ("a batch must have 1 to %d requests, not %u", EXCHANGE_MAX_BATCH, n);
    append_response (e->responses, "null", "error", new_error (RPC_INVALID_REQUEST, error));
    return e;
  }
  e->is_batch = span_type (e->message) == SPAN_ARRAY;
  e->left = n;
  return e;
}

static void
finish (void *arg)
{
  struct exchange *e = arg;

  if (e->responses->len > 0) {
    if (e->is_batch)
      g_string_append_c (g_string_prepend_c (e->responses, '['), ']');
    frame_append (e->stream, e->responses->str, e->responses->len);
  }
  g_string_free (e->responses, TRUE);
  g_free (e->text);
}

void
exchange_unref (struct exchange *exchange)
{
  g_rc_box_release_full (exchange, finish);
}

bool
exchange_has_more (const struct exchange *exchange)
{
  return exchange->left > 0;
}

static void
end_request (struct exchange_request *request, const char *key, GVariant *value)
{
  g_autoptr (GVariant) held = g_variant_ref_sink (value);

  if (request->id != NULL)
    append_response (request->exchange->responses, request->id, key, held);
  exchange_unref (request->exchange);
  g_clear_pointer (&request->params, g_variant_unref);
  g_free (request->method);
  g_free (request->id);
  g_free (request);
}

void
exchange_reply (struct exchange_request *request, GVariant *result)
{
  end_request (request, "result", result);
}

void
exchange_fail (struct exchange_request *request, int code, const char *text)
{
  end_request (request, "error", new_error (code, text));
}

void
exchange_decline (struct exchange_request *request, const char *reason, const char *text)
{
  GVariant *error = new_error (RPC_FAILED, text);

  if (reason != NULL)
    error = message_with (error, "data", g_variant_new_parsed ("{'reason': <%s>}", reason));
  end_request (request, "error", error);
}

/* NULL if OBJECT has no such string. */
static char *
get_string (struct span object, const char *key)
{
  struct span value;

  return span_find (object, key, &value) ? span_to_string (value) : NULL;
}

/* Set the id and the method.  Returns why ITEM is no request, or NULL. */
static const char *
read_envelope (struct span item, struct exchange_request *request)
{
  g_autofree char *version = NULL;
  struct span id;

  if (span_type (item) != SPAN_OBJECT)
    return "a request must be an object";
  if (span_find (item, "id", &id)) {
    enum span_type type = span_type (id);

    if (type != SPAN_STRING && type != SPAN_NUMBER && type != SPAN_NULL)
      return "id must be a string, a number or null";
    request->id = g_strndup (id.begin, id.end - id.begin);
  }
  version = get_string (item, "jsonrpc");
  request->method = get_string (item, "method");
  if (g_strcmp0 (version, "2.0") != 0 || request->method == NULL)
    return "a request must have jsonrpc, which is \"2.0\", and method, a string";
  return NULL;
}

static bool
read_params (struct span item, struct exchange_request *request)
{
  struct span params;

  if (!span_find (item, "params", &params))
    return true;
  request->params = span_to_variant (params);
  if (request->params == NULL)
    return false;
  g_variant_ref_sink (request->params);
  return true;
}

struct exchange_request *
exchange_take (struct exchange *exchange)
{
  struct exchange_request *request;
  const char *invalid;

  if (exchange->left == 0)
    return NULL;
  exchange->left--;
  if (exchange->is_batch)
    span_next (exchange->message, &exchange->item);
  else
    exchange->item = exchange->message;

  request = g_new0 (struct exchange_request, 1);
  request->exchange = g_rc_box_acquire (exchange);
  invalid = read_envelope (exchange->item, request);
  if (invalid != NULL) {
    /* Only a valid request can be a notification. */
    if (request->id == NULL)
      request->id = g_strdup ("null");
    exchange_fail (request, RPC_INVALID_REQUEST, invalid);
    return NULL;
  }
  if (!read_params (exchange->item, request)) {
    exchange_fail (request, RPC_INVALID_PARAMS,
                   "a string in params has U+0000 or half a surrogate pair");
    return NULL;
  }
  return request;
}
