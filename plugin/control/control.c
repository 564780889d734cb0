/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The control socket: answers its methods, and starts those that change the mirror (volume.h).
 *
 * One thread, the control thread, serves all clients from a main context of its own.
 * It must not block for long: each change is a job with a thread of its own,
 * and wait.c keeps calls of wait and events in a list that a timer looks at.
 *
 * Lock: control->lock owns stop and ended; a leaf.  Only the control thread uses the
 * fields below them; those above do not change.  Other threads wake it through
 * wake_fd, also when there is an event.  GLib's own ways to pass data between threads are not used, since
 * ThreadSanitizer cannot see them.
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <glib-unix.h>

#include "base/escape.h"
#include "base/io-thread.h"
#include "control/control-private.h"
#include "control/control.h"
#include "control/device.h"
#include "control/message.h"
#include "control/rpc.h"
#include "control/socket-owner.h"
#include "volume/backup-reports.h"
#include "volume/events.h"

#define MOST_READERS 16

struct control {
  pthread_t thread;
  struct volume *volume;
  int fd, status_fd;
  int wake_fd;                  /* an eventfd */

  pthread_mutex_t lock;         /* owns the next two */
  bool stop;
  struct job *ended;            /* jobs whose run has returned */

  GMainContext *context;
  struct rpc *rpc;
  struct rpc *readers;          /* on status_fd, or NULL */
  bool stopping;
  struct waits *waits;          /* calls of wait and events without an answer */
  struct backup_streams *backups;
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
  rpc_reply (call, status_as_variant (control->volume));
}

static void
method_wait (struct control *control, struct rpc_call *call,
             GVariant *params)
{
  waits_add_in_sync (control->waits, call, params);
}

static void
method_events (struct control *control, struct rpc_call *call,
               GVariant *params)
{
  waits_add_events (control->waits, call, params);
}

static void
method_metrics (struct control *control, struct rpc_call *call,
                GVariant *params)
{
  g_autofree char *text = metrics_as_text (control->volume);

  rpc_reply (call, g_variant_new_parsed ("{'text': <%s>}", text));
}

static void
method_backup_stream (struct control *control, struct rpc_call *call, GVariant *params)
{
  backup_streams_add (control->backups, call, params);
}

static void
method_scrub (struct control *control, struct rpc_call *call, GVariant *params)
{
  rpc_reply (call, status_scrub_as_variant (control->volume, true));
}

/*----------------------------------------------------------------------
 * Changes of the mirror: jobs with a thread of their own
 */

static const struct change_method {
  const char *name;
  const char *what;             /* name of the first parameter, such as "leg"; NULL: none */
  enum { CHANGE_NO_TO, CHANGE_MAY_HAVE_TO, CHANGE_NEEDS_TO } to;
  volume_command *run;
} changes[] = {
  { "fail", "leg", CHANGE_NO_TO, volume_leg_fail },
  { "add", "leg", CHANGE_NO_TO, volume_leg_add },
  { "remove", "leg", CHANGE_NO_TO, volume_leg_remove },
  { "replace", "leg", CHANGE_MAY_HAVE_TO, volume_leg_replace },
  { "move", "leg", CHANGE_NEEDS_TO, volume_leg_move },
  { "rename", "leg", CHANGE_NEEDS_TO, volume_leg_rename },
  { "spare_add", "spec", CHANGE_NO_TO, volume_spare_add },
  { "spare_remove", "spec", CHANGE_NO_TO, volume_spare_remove },
  { "set", "setting", CHANGE_NO_TO, volume_set },
  { "confirm", NULL, CHANGE_NO_TO, volume_confirm },
  { "expect_restart", NULL, CHANGE_NO_TO, device_expect_restart },
  { "guest_begin", NULL, CHANGE_NO_TO, volume_guest_begin },
  { "guest_check", NULL, CHANGE_NO_TO, device_check_unused },
  { "guest_expect", "device", CHANGE_NO_TO, volume_guest_expect },
  { "guest_open", "device", CHANGE_NO_TO, volume_guest_open },
  { "guest_look", "device", CHANGE_NO_TO, volume_guest_look },
  { "guest_end", "device", CHANGE_NO_TO, volume_guest_end },
  { "grow", NULL, CHANGE_NO_TO, volume_grow },
  { "enlarge", "size", CHANGE_NO_TO, volume_enlarge },
  { "upgrade", NULL, CHANGE_NO_TO, volume_upgrade },
  { "log_add", "copy", CHANGE_NO_TO, volume_log_add },
  { "log_remove", "copy", CHANGE_NO_TO, volume_log_remove },
  { "log_move", "copy", CHANGE_NEEDS_TO, volume_log_move },
  { "integrity_on", NULL, CHANGE_NO_TO, volume_integrity_on },
  { "integrity_off", NULL, CHANGE_NO_TO, volume_integrity_off },
  { "scrub_start", NULL, CHANGE_NO_TO, volume_scrub_start },
  { "scrub_pause", NULL, CHANGE_NO_TO, volume_scrub_pause },
  { "scrub_resume", NULL, CHANGE_NO_TO, volume_scrub_resume },
  { "scrub_stop", NULL, CHANGE_NO_TO, volume_scrub_stop },
  { "backup_pruned", "target", CHANGE_NEEDS_TO, volume_backup_pruned },
  { "backup_damaged", "target", CHANGE_NO_TO, volume_backup_damaged },
  { "backup_deleted", "target", CHANGE_NO_TO, volume_backup_deleted },
  { "backup_rule", "target", CHANGE_NEEDS_TO, volume_backup_rule },
  { "schedule_warning", "reason", CHANGE_NO_TO, volume_schedule_warning },
  { "snapshot_failed", "reason", CHANGE_NO_TO, volume_snapshot_failed },
  { "backup_forget", "target", CHANGE_NO_TO, volume_backup_forget },
  { "backup_failed", "reason", CHANGE_NO_TO, volume_backup_failed },
  { "snapshot_create", "name", CHANGE_MAY_HAVE_TO, volume_snapshot_create },
  { "snapshot_delete", "name", CHANGE_NO_TO, device_delete_snapshot },
  { "snapshot_list", NULL, CHANGE_NO_TO, volume_snapshot_list },
  { "snapshot_rollback", "name", CHANGE_NO_TO, device_roll_back },
  { "snapshot_cancel", "name", CHANGE_NO_TO, volume_snapshot_cancel },
  { "snapshot_use", "directory", CHANGE_NO_TO, volume_snapshot_use },
  { "snapshot_forget", "directory", CHANGE_MAY_HAVE_TO, volume_snapshot_forget },
  { "snapshot_repair", "at", CHANGE_NO_TO, volume_snapshot_repair },
};

struct job {
  struct job *next;             /* in control->ended */
  struct control *control;
  struct rpc_call *call;
  pthread_t thread;
  const struct change_method *method;
  struct volume_change change;
  int socket;                   /* of a client that has to stay; or -1 */
  bool ok;                      /* what the method returned */
  char *error;                  /* its message, if it was false */
};

static void
wake (void *arg)
{
  struct control *control = arg;
  uint64_t one = 1;

  while (write (control->wake_fd, &one, sizeof one) == -1 && errno == EINTR)
    ;
}

static void *
job_thread (void *arg)
{
  struct job *job = arg;
  struct control *control = job->control;

  job->ok = job->method->run (control->volume, &job->change, &job->error);
  if (job->ok && job->method->run == volume_set && g_ascii_strncasecmp (job->change.what, "owner=", 6) == 0 &&
      !socket_owner_apply (control->volume, true, &job->error))
    g_ptr_array_add (job->change.cmd.remarks, g_steal_pointer (&job->error));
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
  g_ptr_array_unref (job->change.cmd.remarks);
  if (job->socket != -1)
    close (job->socket);
  g_free (job->error);
  g_free (job->change.what);
  g_free (job->change.to);
  g_free (job->change.from);
  g_clear_pointer (&job->change.data, g_bytes_unref);
  g_free (job);
}

/* The status or the data that was read, and what else the client has to know. */
static GVariant *
result_of (const struct job *job)
{
  GVariant *result = job->change.data != NULL ? g_variant_new ("a{sv}", NULL) : status_as_variant (job->control->volume);
  GVariantBuilder remarks = G_VARIANT_BUILDER_INIT (G_VARIANT_TYPE_STRING_ARRAY);
  guint i;

  if (job->change.cmd.asked)
    result = message_with (result, "would_overwrite", message_string (job->error));
  if (job->change.data != NULL) {
    char *text = g_base64_encode (g_bytes_get_data (job->change.data, NULL), g_bytes_get_size (job->change.data));

    result = message_with (result, "data", g_variant_new_take_string (text));
  }
  for (i = 0; i < job->change.cmd.remarks->len; i++)
    g_variant_builder_add_value (&remarks, message_string (job->change.cmd.remarks->pdata[i]));
  return i > 0 ? message_with (result, "remarks", g_variant_builder_end (&remarks)) : result;
}

static void
end_job (struct control *control, struct job *job)
{
  pthread_join (job->thread, NULL);
  dm_mirror_rouse (volume_mirror (control->volume));
  if (job->ok || job->change.cmd.asked)
    rpc_reply (job->call, result_of (job));
  else
    rpc_decline (job->call, refusal_name (job->change.cmd.refusal), job->error);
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

/* False, with an answer, if the parameters are not those of the method. */
static bool
parse_change (const struct change_method *method, struct rpc_call *call, GVariant *params,
              struct volume_change *change)
{
  g_autoptr (GVariant) value = g_variant_lookup_value (params, "rate", NULL);
  gint64 rate = value == NULL ? 0 :
    g_variant_is_of_type (value, G_VARIANT_TYPE_INT64) ? g_variant_get_int64 (value) : -1;

  change->what = method->what != NULL ? parse_string (params, method->what) : NULL;
  change->to = parse_string (params, "to");
  change->from = parse_string (params, "repair_from");
  if (change->what == NULL && method->what != NULL)
    rpc_error (call, RPC_INVALID_PARAMS, "%s must be %s", method->what,
               strcmp (method->what, "leg") == 0 ? "the number, the name or the SPEC of a leg" :
               strcmp (method->what, "copy") != 0 ? "a string" :
               "the number, the place or the SPEC of a copy of the log");
  else if (change->to == NULL ? method->to == CHANGE_NEEDS_TO : method->to == CHANGE_NO_TO)
    rpc_error (call, RPC_INVALID_PARAMS, "%s %s the parameter to, a string", method->name,
               method->to == CHANGE_NEEDS_TO ? "needs" : "does not have");
  else if (!message_get_flag (params, "full", &change->full) ||
           !message_get_flag (params, "overwrite", &change->cmd.overwrite))
    rpc_error (call, RPC_INVALID_PARAMS, "full and overwrite must be true or false");
  else if (!message_get_flag (params, "ask", &change->cmd.ask))
    rpc_error (call, RPC_INVALID_PARAMS, "ask must be true or false");
  else if (!message_get_flag (params, "repair", &change->repair))
    rpc_error (call, RPC_INVALID_PARAMS, "repair must be true or false");
  else if (!message_get_flag (params, "by_rule", &change->by_rule))
    rpc_error (call, RPC_INVALID_PARAMS, "by_rule must be true or false");
  else if (rate < 0)
    rpc_error (call, RPC_INVALID_PARAMS, "rate must be a number of bytes per second; 0 is no limit");
  else {
    change->rate = rate;
    return true;
  }
  return false;
}

/* The control thread may learn this too late. */
static bool
has_hung_up (const struct volume_change *change)
{
  const struct job *job = (const void *) ((const char *) change - offsetof (struct job, change));

  return poll (&(struct pollfd) { .fd = job->socket }, 1, 0) > 0;
}

/* False after an answer. */
static bool
watch_client (struct job *job, GVariant *params)
{
  bool is_attended = false;

  if (!message_get_flag (params, "attended", &is_attended))
    rpc_error (job->call, RPC_INVALID_PARAMS, "attended must be true or false");
  else if (is_attended && (job->socket = rpc_dup_socket (job->call)) == -1)
    rpc_error (job->call, RPC_FAILED, "the server has too many open files; raise its limit (ulimit -n)");
  else {
    job->change.is_abandoned = is_attended ? has_hung_up : NULL;
    return true;
  }
  return false;
}

static void
start_job (struct control *control, struct rpc_call *call, GVariant *params,
           const struct change_method *method)
{
  struct job *job = g_new0 (struct job, 1);

  *job = (struct job) { .control = control, .call = call, .method = method, .socket = -1 };
  job->change.cmd.remarks = g_ptr_array_new_with_free_func (g_free);
  if (!parse_change (method, call, params, &job->change) || !watch_client (job, params))
    free_job (job);
  else if (create_thread (&job->thread, job_thread, job) != 0) {
    rpc_error (call, RPC_FAILED, "the server cannot start a thread; try again");
    free_job (job);
  }
}

/*----------------------------------------------------------------------
 * rate, pause and resume
 */

/* Answer with the status, or with ERROR unless that is NULL. */
static void
reply_status (struct control *control, struct rpc_call *call, char *error)
{
  if (error == NULL)
    rpc_reply (call, status_as_variant (control->volume));
  else
    rpc_error (call, RPC_FAILED, "%s", error);
  g_free (error);
}

static void
method_rate (struct control *control, struct rpc_call *call, GVariant *params)
{
  char *error = NULL;
  gint64 limit;

  if (!g_variant_lookup (params, "limit", "x", &limit) || limit < 0) {
    rpc_error (call, RPC_INVALID_PARAMS, "limit must be a number of bytes per second; 0 is no "
               "limit");
    return;
  }
  volume_resync_rate (control->volume, limit, &error);
  reply_status (control, call, error);
}

static void
method_pause (struct control *control, struct rpc_call *call, GVariant *params)
{
  char *error = NULL;

  volume_resync_pause (control->volume, true, &error);
  reply_status (control, call, error);
}

static void
method_resume (struct control *control, struct rpc_call *call, GVariant *params)
{
  char *error = NULL;

  volume_resync_pause (control->volume, false, &error);
  reply_status (control, call, error);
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
  { "backup_stream", method_backup_stream },
};

static void
refuse_method (struct rpc_call *call, const char *method)
{
  g_autoptr (GString) names = g_string_new (NULL);
  size_t i;

  for (i = 0; i < G_N_ELEMENTS (methods); i++)
    g_string_append_printf (names, "%s%s", i > 0 ? ", " : "", methods[i].name);
  for (i = 0; i < G_N_ELEMENTS (changes); i++)
    g_string_append_printf (names, ", %s", changes[i].name);
  rpc_error (call, RPC_NO_SUCH_METHOD, "there is no method '%s'; there are %s", method,
             names->str);
}

static void
on_call (void *arg, struct rpc_call *call, const char *method,
         GVariant *params)
{
  g_autoptr (GVariant) object = params != NULL ? g_variant_ref (params) :
    g_variant_ref_sink (g_variant_new_parsed ("@a{sv} {}"));
  const struct change_method *change = NULL;
  method_fn run = NULL;
  size_t i;

  device_review (((struct control *) arg)->volume);
  for (i = 0; i < G_N_ELEMENTS (methods); i++)
    if (strcmp (method, methods[i].name) == 0)
      run = methods[i].run;
  for (i = 0; i < G_N_ELEMENTS (changes); i++)
    if (strcmp (method, changes[i].name) == 0)
      change = &changes[i];
  if (run == NULL && change == NULL)
    refuse_method (call, method);
  else if (!g_variant_is_of_type (object, G_VARIANT_TYPE_VARDICT))
    rpc_error (call, RPC_INVALID_PARAMS, "params must be an object");
  else if (run != NULL)
    run (arg, call, object);
  else
    start_job (arg, call, object, change);
}

static void
on_reader (void *arg, struct rpc_call *call, const char *method, GVariant *params)
{
  if (strcmp (method, "status") == 0)
    on_call (arg, call, method, params);
  else
    rpc_error (call, RPC_FAILED, "this mirror is root's, and other users can only see its status; use sudo");
}

/* Calls of wait and events end without an answer, since rpc_close closes their connections. */
static void
begin_to_stop (struct control *control)
{
  control->stopping = true;
  rpc_close (control->rpc);
  if (control->readers != NULL)
    rpc_close (control->readers);
  waits_poll (control->waits);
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
  waits_poll (control->waits);  /* there may be an event */
  if (stop && !control->stopping)
    begin_to_stop (control);
  return G_SOURCE_CONTINUE;
}

static void *
control_thread (void *arg)
{
  struct control *control = arg;
  GSource *woken = g_unix_fd_source_new (control->wake_fd, G_IO_IN);

  control->context = g_main_context_new ();
  g_main_context_push_thread_default (control->context);
  g_source_set_callback (woken, G_SOURCE_FUNC (on_wake), control, NULL);
  g_source_attach (woken, control->context);
  control->waits = waits_new (control->volume);
  control->backups = backup_streams_new (control->volume);
  events_listen (volume_events (control->volume), wake, control);
  device_review (control->volume);
  device_watch_snapshots (control->volume);
  control->rpc = rpc_new (control->fd, G_MAXUINT, on_call, control);
  if (control->status_fd != -1)
    control->readers = rpc_new (control->status_fd, MOST_READERS, on_reader, control);
  while (!control->stopping || rpc_is_busy (control->rpc) ||
         (control->readers != NULL && rpc_is_busy (control->readers)))
    g_main_context_iteration (control->context, TRUE);

  events_listen (volume_events (control->volume), NULL, NULL);
  backup_streams_free (control->backups);
  rpc_free (control->rpc);
  g_clear_pointer (&control->readers, rpc_free);
  device_review (control->volume);
  waits_free (control->waits);
  g_source_destroy (woken);
  g_source_unref (woken);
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
control_start (struct control_socket *socket, struct volume *volume,
               struct control **result)
{
  int wake_fd = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK), err;
  struct control *control;

  if (wake_fd == -1)
    return -errno;
  control = g_new0 (struct control, 1);
  control->volume = volume;
  control->fd = control_socket_fd (socket);
  control->status_fd = control_socket_status_fd (socket);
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
