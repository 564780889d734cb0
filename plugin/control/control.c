/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The control socket: answers its methods, and starts those that change the mirror (changes.c).
 *
 * One thread, the control thread, serves all clients from a main context of its own.
 * It must not block for long: each change is a job with a thread of its own,
 * and wait.c keeps calls of wait in a list that a timer looks at.
 *
 * Lock: control->lock owns stop and ended; a leaf.  Only the control thread uses the
 * fields below them; those above do not change.  Other threads wake it through
 * wake_fd, also when there is an event.  GLib's own ways to pass data between threads are not used, since
 * ThreadSanitizer cannot see them.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <glib-unix.h>

#include "text/escape.h"
#include "base/worker.h"
#include "control/changes.h"
#include "control/control.h"
#include "control/events.h"
#include "control/measure.h"
#include "control/message.h"
#include "control/metrics.h"
#include "control/rpc.h"
#include "control/scrub.h"
#include "control/status.h"
#include "control/wait.h"
#include "control/watch.h"
#include "dm-mirror/dm-mirror.h"
#include "volume/remarks.h"

struct control {
  pthread_t thread;
  struct dm_mirror *mirror;
  struct assembly *assembly;
  int fd;
  int wake_fd;                  /* an eventfd */

  pthread_mutex_t lock;         /* owns the next two */
  bool stop;
  struct job *ended;            /* jobs whose run has returned */

  GMainContext *context;
  GSource *tick;                /* NULL while there are no requests to measure */
  struct rpc *rpc;
  bool stopping;
  struct waits *waits;          /* calls of wait without an answer */
  struct watches *watches;      /* and of events */
};

/* A method answers with rpc_reply or rpc_error, at once or later.  PARAMS is an object. */
typedef void (*method_fn) (struct control *control, struct rpc_call *call,
                           GVariant *params);

/*----------------------------------------------------------------------
 * status
 */

static void
method_status (struct control *control, struct rpc_call *call,
               GVariant *params)
{
  rpc_reply (call, status_as_variant (control->mirror));
}

static void
method_wait (struct control *control, struct rpc_call *call,
             GVariant *params)
{
  waits_add (control->waits, call, params);
}

static void
method_events (struct control *control, struct rpc_call *call,
               GVariant *params)
{
  watches_add (control->watches, call, params);
}

static void
method_metrics (struct control *control, struct rpc_call *call,
                GVariant *params)
{
  GVariantBuilder object;

  g_variant_builder_init (&object, G_VARIANT_TYPE_VARDICT);
  message_put (&object, "text", g_variant_new_take_string (metrics_as_text (control->mirror)));
  rpc_reply (call, g_variant_builder_end (&object));
}

static void
method_scrub (struct control *control, struct rpc_call *call, GVariant *params)
{
  rpc_reply (call, scrub_findings_as_variant ());
}

/*----------------------------------------------------------------------
 * Changes of the mirror: jobs with a thread of their own
 */

struct job {
  struct job *next;             /* in control->ended */
  struct control *control;
  struct rpc_call *call;
  pthread_t thread;
  const struct change_method *method;
  struct change change;
  struct consent consent;
  GPtrArray *remarks;
  bool ok;                      /* what the method returned */
  char *error;                  /* its message, if it was false */
};

static void
wake (struct control *control)
{
  uint64_t one = 1;

  while (write (control->wake_fd, &one, sizeof one) == -1 && errno == EINTR)
    ;
}

static void *
job_thread (void *arg)
{
  struct job *job = arg;
  struct control *control = job->control;

  remarks_collect (job->remarks);
  job->ok = job->method->run (control->assembly, &job->change, &job->error);
  remarks_collect (NULL);
  pthread_mutex_lock (&control->lock);
  job->next = control->ended;
  control->ended = job;
  pthread_mutex_unlock (&control->lock);
  wake (control);
  return NULL;
}

static void
free_job (struct job *job)
{
  g_ptr_array_unref (job->remarks);
  g_free (job->error);
  g_free (job->change.what);
  g_free (job->change.to);
  g_free (job->change.from);
  g_free (job);
}

/* The status, and what else the client has to know. */
static GVariant *
result_of (const struct job *job)
{
  g_autoptr (GVariant) status = g_variant_ref_sink (status_as_variant (job->control->mirror));
  GVariantBuilder object, remarks;
  GVariant *member;
  GVariantIter iter;
  guint i;

  g_variant_builder_init (&object, G_VARIANT_TYPE_VARDICT);
  for (g_variant_iter_init (&iter, status); (member = g_variant_iter_next_value (&iter)) != NULL;
       g_variant_unref (member))
    g_variant_builder_add_value (&object, member);
  if (job->consent.asked)
    message_put (&object, "would_overwrite", message_string (job->error));
  if (job->remarks->len > 0) {
    g_variant_builder_init (&remarks, G_VARIANT_TYPE ("av"));
    for (i = 0; i < job->remarks->len; i++)
      g_variant_builder_add (&remarks, "v", message_string (job->remarks->pdata[i]));
    message_put (&object, "remarks", g_variant_builder_end (&remarks));
  }
  return g_variant_builder_end (&object);
}

static void
end_job (struct control *control, struct job *job)
{
  pthread_join (job->thread, NULL);
  dm_mirror_rouse (control->mirror);
  if (job->ok || job->consent.asked)
    rpc_reply (job->call, result_of (job));
  else
    rpc_error (job->call, RPC_FAILED, "%s", job->error);
  free_job (job);
}

/* The parameter KEY, a string or a number, as a string; NULL if there is none. */
static char *
parse_string (GVariant *params, const char *key)
{
  g_autoptr (GVariant) value = g_variant_lookup_value (params, key, NULL);

  if (value == NULL)
    return NULL;
  if (g_variant_is_of_type (value, G_VARIANT_TYPE_INT64))
    return g_strdup_printf ("%" PRIi64, g_variant_get_int64 (value));
  if (g_variant_is_of_type (value, G_VARIANT_TYPE_STRING))
    return escape_undo (g_variant_get_string (value, NULL));
  return NULL;
}

/* Set *FLAG if there is a parameter of that name.  False if that is neither true nor false. */
static bool
parse_flag (GVariant *params, const char *name, gboolean *flag)
{
  g_autoptr (GVariant) value = g_variant_lookup_value (params, name, NULL);

  if (value == NULL)
    return true;
  if (!g_variant_is_of_type (value, G_VARIANT_TYPE_BOOLEAN))
    return false;
  *flag = g_variant_get_boolean (value);
  return true;
}

enum log_use { LOG_NONE, LOG_IN_USE, LOG_LOST /* no copy can be written */ };

static enum log_use
get_log_use (struct dm_mirror *mirror)
{
  struct dm_mirror_status status;
  enum log_use use;

  dm_mirror_get_status (mirror, &status);
  use = status.uuid == NULL ? LOG_NONE : status.log_copies > 0 ? LOG_IN_USE : LOG_LOST;
  dm_mirror_status_clear (&status);
  return use;
}

/* Why the mirror cannot record the change, or NULL.  Another copy of the log can always be named, and a scrub
 * is not recorded there.
 */
static const char *
why_not_now (struct dm_mirror *mirror, const struct change_method *method)
{
  switch (get_log_use (mirror)) {
  case LOG_NONE:
    return "this mirror has no log (log=none), so what a leg misses could not be remembered";
  case LOG_LOST:
    if (strcmp (method->name, "log_add") != 0 && !g_str_has_prefix (method->name, "scrub"))
      return "no copy of the log can be written now, so this could not be remembered: make one "
        "reachable, and try again";
    return NULL;
  default:
    return NULL;
  }
}

/* False, with an answer, if the parameters are not those of the method. */
static bool
parse_change (const struct change_method *method, struct rpc_call *call, GVariant *params,
              struct change *change, struct consent *consent)
{
  gboolean ask = FALSE, full = FALSE, overwrite = FALSE, repair = FALSE;
  g_autoptr (GVariant) value = g_variant_lookup_value (params, "rate", NULL);
  gint64 rate = value == NULL ? 0 :
    g_variant_is_of_type (value, G_VARIANT_TYPE_INT64) ? g_variant_get_int64 (value) : -1;

  *change = (struct change) {
    .what = method->what != NULL ? parse_string (params, method->what) : NULL,
    .to = parse_string (params, "to"),
    .from = parse_string (params, "repair_from"),
    .consent = consent,
  };
  if (change->what == NULL && method->what != NULL)
    rpc_error (call, RPC_INVALID_PARAMS, "%s must be %s", method->what,
               strcmp (method->what, "leg") == 0 ? "the number, the name or the SPEC of a leg" :
               "the number, the place or the SPEC of a copy of the log");
  else if (change->to == NULL ? method->to == CHANGE_NEEDS_TO : method->to == CHANGE_NO_TO)
    rpc_error (call, RPC_INVALID_PARAMS, "%s %s the parameter to, a string", method->name,
               method->to == CHANGE_NEEDS_TO ? "needs" : "does not have");
  else if (!parse_flag (params, "full", &full) || !parse_flag (params, "overwrite", &overwrite))
    rpc_error (call, RPC_INVALID_PARAMS, "full and overwrite must be true or false");
  else if (!parse_flag (params, "ask", &ask))
    rpc_error (call, RPC_INVALID_PARAMS, "ask must be true or false");
  else if (!parse_flag (params, "repair", &repair))
    rpc_error (call, RPC_INVALID_PARAMS, "repair must be true or false");
  else if (rate < 0)
    rpc_error (call, RPC_INVALID_PARAMS, "rate must be a number of bytes per second; 0 is no limit");
  else {
    change->add = overwrite ? DM_MIRROR_ADD_OVERWRITE :
      full ? DM_MIRROR_ADD_FULL : DM_MIRROR_ADD;
    *consent = (struct consent) { .overwrite = overwrite, .ask = ask };
    change->rate = rate;
    change->repair = repair;
    return true;
  }
  return false;
}

static void
start_job (struct control *control, struct rpc_call *call, GVariant *params,
           const struct change_method *method)
{
  struct job *job = g_new0 (struct job, 1);
  const char *why = why_not_now (control->mirror, method);

  *job = (struct job) { .control = control, .call = call, .method = method };
  job->remarks = g_ptr_array_new_with_free_func (g_free);
  if (!parse_change (method, call, params, &job->change, &job->consent))
    free_job (job);
  else if (why != NULL) {
    rpc_error (call, RPC_FAILED, "%s", why);
    free_job (job);
  }
  else if (create_thread (&job->thread, job_thread, job) != 0) {
    rpc_error (call, RPC_FAILED, "the server cannot start a thread; try again");
    free_job (job);
  }
}

/*----------------------------------------------------------------------
 * rate, pause and resume
 */

/* False, with an answer, if the mirror never recovers a leg. */
static bool
can_recover (struct control *control, struct rpc_call *call)
{
  if (get_log_use (control->mirror) != LOG_NONE)
    return true;
  rpc_error (call, RPC_FAILED, "this mirror has no log (log=none), so it never copies from one "
             "leg to another");
  return false;
}

static void
method_rate (struct control *control, struct rpc_call *call, GVariant *params)
{
  gint64 limit;

  if (!g_variant_lookup (params, "limit", "x", &limit) || limit < 0)
    rpc_error (call, RPC_INVALID_PARAMS, "limit must be a number of bytes per second; 0 is no "
               "limit");
  else if (can_recover (control, call)) {
    dm_mirror_set_rate (control->mirror, limit);
    rpc_reply (call, status_as_variant (control->mirror));
  }
}

static void
set_paused (struct control *control, struct rpc_call *call, bool paused)
{
  if (!can_recover (control, call))
    return;
  dm_mirror_set_paused (control->mirror, paused);
  rpc_reply (call, status_as_variant (control->mirror));
}

static void
method_pause (struct control *control, struct rpc_call *call, GVariant *params)
{
  set_paused (control, call, true);
}

static void
method_resume (struct control *control, struct rpc_call *call, GVariant *params)
{
  set_paused (control, call, false);
}

/*----------------------------------------------------------------------
 * The thread
 */

static const struct {
  const char *name;
  method_fn run;
} methods[] = {
  { "status", method_status },
  { "wait", method_wait },
  { "events", method_events },
  { "metrics", method_metrics },
  { "scrub", method_scrub },
  { "rate", method_rate },
  { "pause", method_pause },
  { "resume", method_resume },
};

static void
refuse_method (struct rpc_call *call, const char *method)
{
  g_autoptr (GString) names = g_string_new (NULL);
  size_t i;

  for (i = 0; i < G_N_ELEMENTS (methods); i++)
    g_string_append_printf (names, "%s%s", i > 0 ? ", " : "", methods[i].name);
  change_list (names);
  rpc_error (call, RPC_NO_SUCH_METHOD, "there is no method '%s'; there are %s", method,
             names->str);
}

static void
on_call (void *arg, struct rpc_call *call, const char *method,
         GVariant *params)
{
  g_autoptr (GVariant) object = params != NULL ? g_variant_ref (params) :
    g_variant_ref_sink (g_variant_new_parsed ("@a{sv} {}"));
  const struct change_method *change = change_find (method);
  method_fn run = NULL;
  size_t i;

  for (i = 0; i < G_N_ELEMENTS (methods); i++)
    if (strcmp (method, methods[i].name) == 0)
      run = methods[i].run;
  if (run == NULL && change == NULL)
    refuse_method (call, method);
  else if (!g_variant_is_of_type (object, G_VARIANT_TYPE_VARDICT))
    rpc_error (call, RPC_INVALID_PARAMS, "params must be an object");
  else if (run != NULL)
    run (arg, call, object);
  else
    start_job (arg, call, object, change);
}

/* Calls of wait and events end without an answer, since rpc_close closes their connections. */
static void
begin_to_stop (struct control *control)
{
  control->stopping = true;
  rpc_close (control->rpc);
  waits_look (control->waits);
  watches_look (control->watches);
}

/* Attach the source to the context of the control thread. */
static void
attach (struct control *control, GSource *source, GSourceFunc callback)
{
  g_source_set_callback (source, callback, control, NULL);
  g_source_attach (source, control->context);
}

static void
detach (GSource *source)
{
  g_source_destroy (source);
  g_source_unref (source);
}

static gboolean
on_tick (gpointer arg)
{
  struct control *control = arg;

  watches_look (control->watches);
  if (!measure_tick (control->wake_fd))
    g_clear_pointer (&control->tick, detach);
  return G_SOURCE_CONTINUE;
}

static void
resume_ticks (struct control *control)
{
  if (control->tick != NULL)
    return;
  measure_resume ();
  control->tick = g_timeout_source_new_seconds (MEASURE_INTERVAL);
  attach (control, control->tick, on_tick);
}

static gboolean
on_wake (gint fd, GIOCondition condition, gpointer arg)
{
  struct control *control = arg;
  struct job *ended, *next;
  uint64_t count;
  bool stop;

  if (read (fd, &count, sizeof count) == -1)
    return G_SOURCE_CONTINUE;
  pthread_mutex_lock (&control->lock);
  ended = g_steal_pointer (&control->ended);
  stop = control->stop;
  pthread_mutex_unlock (&control->lock);

  for (; ended != NULL; ended = next) {
    next = ended->next;
    end_job (control, ended);
  }
  watches_look (control->watches); /* there may be an event, */
  resume_ticks (control);       /* or a request */
  if (stop && !control->stopping)
    begin_to_stop (control);
  return G_SOURCE_CONTINUE;
}

static void *
control_thread (void *arg)
{
  struct control *control = arg;
  GSource *wake = g_unix_fd_source_new (control->wake_fd, G_IO_IN);

  control->context = g_main_context_new ();
  g_main_context_push_thread_default (control->context);
  attach (control, wake, G_SOURCE_FUNC (on_wake));
  resume_ticks (control);
  control->waits = waits_new (control->mirror);
  control->watches = watches_new ();
  events_wake (control->wake_fd);
  control->rpc = rpc_new (control->fd, on_call, control);
  while (!control->stopping || rpc_is_busy (control->rpc))
    g_main_context_iteration (control->context, TRUE);

  events_wake (-1);
  rpc_free (control->rpc);
  watches_free (control->watches);
  waits_free (control->waits);
  detach (wake);
  g_clear_pointer (&control->tick, detach);
  measure_resume ();            /* wake_fd is closed soon */
  g_main_context_pop_thread_default (control->context);
  g_main_context_unref (control->context);
  return NULL;
}

static void
free_control (struct control *control)
{
  close (control->wake_fd);
  pthread_mutex_destroy (&control->lock);
  g_free (control);
}

int
control_start (struct control_socket *socket, struct assembly *assembly,
               struct control **result)
{
  int wake_fd = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK), err;
  struct control *control;

  if (wake_fd == -1)
    return -errno;
  control = g_new0 (struct control, 1);
  control->mirror = assembly_mirror (assembly);
  control->assembly = assembly;
  control->fd = control_socket_fd (socket);
  control->wake_fd = wake_fd;
  pthread_mutex_init (&control->lock, NULL);
  err = create_thread (&control->thread, control_thread, control);
  if (err == 0) {
    *result = control;
    return 0;
  }
  free_control (control);
  return -err;
}

void
control_stop (struct control *control)
{
  if (control == NULL)
    return;
  pthread_mutex_lock (&control->lock);
  control->stop = true;
  pthread_mutex_unlock (&control->lock);
  wake (control);
  pthread_join (control->thread, NULL);
  free_control (control);
}
