/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/escape.h"
#include "tool/die.h"
#include "tool/terminal.h"

#define EXIT_UNKNOWN 3

bool is_check;

struct undo {
  void (*fn) (void *context);
  void *context;
};
static GSList *undos;
static bool is_dying;
static char *reason;
static thread_local enum refusal refusal;

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/lsan_interface.h>

/* The callers of die free nothing, and the compiler need not keep their pointers. */
__attribute__ ((visibility ("default"))) int
__lsan_is_turned_off (void)
{
  return is_dying;
}
#endif

static int interrupted; /* atomic */

void
die_add_undo (void (*undo) (void *context), void *context)
{
  const struct undo new = { undo, context };

  undos = g_slist_prepend (undos, g_memdup2 (&new, sizeof new));
}

void
die_forget_undo (void)
{
  g_slist_free_full (g_steal_pointer (&undos), g_free);
}

const char *
die_reason (void)
{
  return reason;
}

static void
undo_all (void)
{
  if (is_dying)
    return;
  is_dying = true;
  for (const GSList *each = undos; each != NULL; each = each->next) {
    const struct undo *undo = each->data;

    undo->fn (undo->context);
  }
}

static void
on_signal (int signal)
{
  __atomic_store_n (&interrupted, 1, __ATOMIC_RELAXED);
}

void
die_defer_signals (void)
{
  static const int signals[] = { SIGHUP, SIGINT, SIGTERM, SIGPIPE, SIGXFSZ };
  const struct sigaction action = { .sa_handler = on_signal, .sa_flags = SA_RESTART };
  struct sigaction old;

  for (size_t i = 0; i < G_N_ELEMENTS (signals); i++)
    if (sigaction (signals[i], NULL, &old) == 0 && old.sa_handler != SIG_IGN) /* as by nohup */
      sigaction (signals[i], &action, NULL);
}

bool
die_is_interrupted (void)
{
  return __atomic_load_n (&interrupted, __ATOMIC_RELAXED) != 0;
}

void
die_if_interrupted (void)
{
  if (die_is_interrupted ())
    die ("interrupted");
}

void
print_check_line (const char *level, const char *message)
{
  g_autofree char *line = escape_line (message);
  g_autoptr (GString) text = g_string_new (line);

  g_string_replace (text, "|", "\\x7c", 0); /* it would begin performance data */
  terminal_printf ("DMIO %s - %s\n", level, text->str);
}

void
die_set_refusal (enum refusal kind)
{
  refusal = kind;
}

/* After an undo has failed, something may be left, so no refusal is final. */
static int
choose_exit_status (void)
{
  const bool is_detailed = g_strcmp0 (g_getenv ("DMIO_EXIT_CODES"), "detailed") == 0;

  if (is_check)
    return EXIT_UNKNOWN;
  return is_detailed && !is_dying && refusal != REFUSAL_NONE ? (int)refusal : EXIT_FAILURE;
}

void
die (const char *fmt, ...)
{
  const int status = choose_exit_status ();
  va_list args;

  va_start (args, fmt);
  reason = g_strdup_vprintf (fmt, args);
  va_end (args);
  if (is_check)
    print_check_line ("UNKNOWN", reason);
  else
    note ("%s", reason);
  undo_all ();
  exit (status);
}

void
note (const char *fmt, ...)
{
  va_list args;

  va_start (args, fmt);

  g_autofree char *message = g_strdup_vprintf (fmt, args), *line = escape_line (message);

  va_end (args);

  g_autofree char *shown = isatty (STDERR_FILENO) ? terminal_words (line) : NULL;

  terminal_clear_bar ();
  fflush (stdout);
  fprintf (stderr, "dmioctl: %s\n", shown ?: line);
}

static void
on_log (const char *domain, GLogLevelFlags level, const char *message, void *unused)
{
  note ("%s", message);
}

void
note_library_messages (void)
{
  g_log_set_handler (G_LOG_DOMAIN, G_LOG_LEVEL_WARNING, on_log, NULL);
  g_log_set_handler (G_LOG_DOMAIN, G_LOG_LEVEL_MESSAGE, on_log, NULL);
}
