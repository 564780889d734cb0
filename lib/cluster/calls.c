/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "base/clock.h"
#include "cluster/calls.h"
#include "config/refuse.h"

/* In hexadecimal, so many bytes fit into the name of an export. */
#define PIECE 1800

/* Seconds that a sender waits: for the server to take the call, to reply, and to connect again. */
#define TAKE_SECONDS 10
#define REPLY_SECONDS 120
#define ALONE_SECONDS 15

/* The pause between two questions about a call grows from the first to the longest. */
#define FIRST_POLL_USEC 15000
#define LONGEST_POLL_USEC 200000

static void
append_hex (GString *to, const char *text, size_t length)
{
  for (size_t i = 0; i < length; i++)
    g_string_append_printf (to, "%02x", (unsigned char)text[i]);
}

static char *
parse_hex (const char *hex)
{
  GString *text = g_string_new (NULL);

  for (; g_ascii_isxdigit (hex[0]) && g_ascii_isxdigit (hex[1]); hex += 2)
    g_string_append_c (text,
                       (char)(g_ascii_xdigit_value (hex[0]) << 4 | g_ascii_xdigit_value (hex[1])));
  return g_string_free (text, FALSE);
}

/* Returns what follows REPLICA_DONE; or NULL. */
static char *
ask (const char *uri, const char *word, const char *argument, unsigned int timeout, char **error)
{
  g_autofree char *question = g_strconcat (word, argument, NULL);
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_autofree char *answer = machine_ask_uri (uri, question, timeout, &why);

  if (answer != NULL && g_str_has_prefix (answer, REPLICA_DONE))
    return g_strchomp (g_strdup (answer + strlen (REPLICA_DONE)));
  refuse (error, "%s", answer == NULL ? why.text : "a leg server has given a wrong answer");
  return NULL;
}

/*----------------------------------------------------------------------
 * The sender
 */

static bool
has_passed (uint64_t since, unsigned int seconds)
{
  return clock_now () - since > seconds * NSEC_PER_SEC;
}

static enum call_outcome
await_reply (const char *uri, const char *id, unsigned int timeout, char **text)
{
  const uint64_t sent_at = clock_now ();
  uint64_t attended_at = sent_at;
  bool is_alone = false, is_taken = false;

  for (gulong pause = FIRST_POLL_USEC;; pause = MIN (pause + pause / 2, LONGEST_POLL_USEC)) {
    const bool cancels = !is_taken && (is_alone || has_passed (sent_at, TAKE_SECONDS));
    g_autofree char *state = ask (uri, cancels ? REPLICA_CANCEL : REPLICA_AWAIT, id, timeout, text);

    if (state == NULL)
      return CALL_FAILED;
    if (g_str_has_prefix (state, CALL_ANSWERED)) {
      *text = parse_hex (state + strlen (CALL_ANSWERED));
      return CALL_OK;
    }
    is_taken = !g_str_has_prefix (state, CALL_WAITING);
    is_alone = g_str_has_suffix (state, CALL_ALONE);
    if (cancels && !is_taken) {
      refuse (text, "its server does not take the call");
      return is_alone ? CALL_NO_SERVER : CALL_NOT_TAKEN;
    }
    if (!is_alone)
      attended_at = clock_now ();
    if (has_passed (attended_at, ALONE_SECONDS) || has_passed (sent_at, REPLY_SECONDS)) {
      refuse (text, "its server has taken the call, but has not replied");
      return CALL_FAILED;
    }
    g_usleep (pause);
  }
}

enum call_outcome
calls_send (const char *uri, const char *request, unsigned int timeout, char **text)
{
  g_autofree char *id = g_strdup_printf ("%08x%08x", g_random_int (), g_random_int ());
  g_autoptr (GString) argument = g_string_append_c (g_string_new (id), '.');

  *text = NULL;
  if (strlen (request) > PIECE) {
    refuse (text, "the call has more than %d bytes", PIECE);
    return CALL_FAILED;
  }
  append_hex (argument, request, strlen (request));

  g_autofree char *done = ask (uri, REPLICA_CALL, argument->str, timeout, text);
  return done != NULL ? await_reply (uri, id, timeout, text) : CALL_FAILED;
}

/*----------------------------------------------------------------------
 * The server
 */

static bool
send_reply (const char *uri, const char *id, const char *reply, unsigned int timeout, char **error)
{
  size_t left = strlen (reply);

  do {
    const size_t n = MIN (left, PIECE);
    g_autoptr (GString) argument = g_string_new (NULL);

    g_string_printf (argument, "%s.%d.", id, n < left);
    append_hex (argument, reply, n);

    g_autofree char *done = ask (uri, REPLICA_REPLY, argument->str, timeout, error);
    if (done == NULL)
      return false;
    reply += n;
    left -= n;
  } while (left > 0);
  return true;
}

bool
calls_answer (const char *uri, const struct term *term, unsigned int timeout, call_handler *handler,
              void *context, char **error)
{
  const uint64_t asked_at = clock_since_boot ();
  g_autofree char *own = term_format (term);
  g_autofree char *call = ask (uri, REPLICA_TAKE, own, timeout, error);
  g_auto (GStrv) words = g_strsplit (call != NULL ? call : "", ".", 2);

  if (g_strv_length (words) != 2)
    return call != NULL;
  if (clock_since_boot () - asked_at > CALL_FRESH_SECONDS * NSEC_PER_SEC)
    return refuse (error, "%s: it has arrived too late", uri);

  g_autofree char *request = parse_hex (words[1]), *reply = handler (context, request);
  return send_reply (uri, g_strcanon (words[0], G_CSET_DIGITS "abcdef", '0'), reply, timeout,
                     error);
}
