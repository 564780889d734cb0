/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <glib-unix.h>

#include "base/clock.h"
#include "base/io-thread.h"
#include "control/control-private.h"
#include "control/backup-wire.h"
#include "volume/backup-targets.h"

#define MAX_STREAMS 8
#define CUT_OFF "dmioctl or the server was ended"

struct stream {
  struct volume *volume;
  int fd;
  bool knows_damage; /* its dmioctl does */
  pthread_t thread;
  bool has_ended; /* atomic; the rest belongs to the thread */

  enum { NEW, BEGUN, TRACKING, DRAINED, DONE } stage;
  struct backup *backup;
  uint64_t snapshot_time;
};

struct backup_streams {
  struct volume *volume;
  GPtrArray *list; /* struct stream */
};

static bool
answer (const struct stream *s, uint64_t a, uint64_t b, char **error)
{
  return wire_send (s->fd, (struct wire_message){ WIRE_OK, a, b, 0 }, NULL) ||
         refuse (error, CUT_OFF);
}

/* MESSAGE was not expected.  Returns false. */
static bool
break_off (const struct stream *s, const struct wire_message *message, char **error)
{
  g_autofree char *why = message->kind == WIRE_FAILED ? wire_receive_text (s->fd, message) : NULL;

  return refuse (error, "%s", why != NULL ? why : "the client does not follow the protocol");
}

/* A dmioctl that fails sends the reason, and stops reading. */
static bool
hear_interruptions (const struct stream *s, bool is_cut_off, char **error)
{
  struct wire_message message;

  while (is_cut_off || poll (&(struct pollfd){ s->fd, .events = POLLIN }, 1, 0) > 0) {
    if (!wire_receive (s->fd, &message, sizeof message))
      return refuse (error, CUT_OFF);
    if (!(message.kind == WIRE_BREAKING ? backup_record (s->backup, 0, error) :
                                          break_off (s, &message, error)))
      return false;
  }
  return true;
}

/* A delta_sink. */
static bool
send_extent (void *context, const struct extent *extent, char **error)
{
  const struct stream *s = context;
  const bool is_damaged = extent != NULL && extent_is_damaged (extent);

  if (is_damaged && !s->knows_damage)
    return refuse (error, "the volume has damaged blocks; use the dmioctl of the server's release");

  bool ok = !is_damaged || wire_send (s->fd,
                                      (struct wire_message){ WIRE_DAMAGE, extent->right_digest,
                                                             .bytes = sizeof extent->damaged },
                                      extent->damaged);
  if (ok && extent != NULL)
    ok = wire_send (
      s->fd, (struct wire_message){ WIRE_EXTENT, extent->index, extent->digest, extent->bytes },
      extent->data);
  return hear_interruptions (s, !ok, error);
}

static bool
begin (struct stream *s, const struct wire_message *message, char **error)
{
  g_autofree char *target = wire_receive_text (s->fd, message);

  if (target == NULL)
    return refuse (error, CUT_OFF);
  s->stage = message->kind == WIRE_BEGIN ? BEGUN : DONE;
  if (s->stage == BEGUN && (s->backup = volume_backup_begin (s->volume, target, error)) == NULL)
    return false;

  const struct backup_hints hints = backup_hints (s->volume, target);
  return wire_send (
           s->fd,
           (struct wire_message){ WIRE_OK, true, .bytes = message->a != 0 ? sizeof hints : 0 },
           &hints) ||
         refuse (error, CUT_OFF);
}

static bool
take_hints (const struct stream *s, char **error)
{
  struct backup_hints hints;

  if (!wire_receive (s->fd, &hints, sizeof hints))
    return refuse (error, CUT_OFF);
  backup_set_hints (s->backup, &hints);
  return true;
}

static bool
take_table (struct stream *s, const struct wire_message *message, char **error)
{
  const struct extents extents = { message->a, message->b };
  struct delta *delta = backup_delta (s->backup);

  if (!extents_are_valid (extents) || message->bytes != extents_count (extents) * sizeof (uint64_t))
    return break_off (s, message, error);
  if (extents.volume != dm_mirror_sectors (volume_mirror (s->volume)))
    return refuse (error, "the volume has grown meanwhile; try again");

  uint64_t *table = g_try_malloc (message->bytes);
  if (table == NULL)
    return refuse (error, "the server has no memory for the digests of the target");
  if (!wire_receive (s->fd, table, message->bytes)) {
    g_free (table);
    return refuse (error, CUT_OFF);
  }

  const bool is_tracked = delta_begin (delta, extents, table);
  s->stage = TRACKING;
  return answer (s, delta_marked_bytes (delta), is_tracked, error);
}

static bool
sweep (struct stream *s, bool sent, char **error)
{
  struct delta *delta = backup_delta (s->backup);

  return delta_sweep (delta, sent, send_extent, s, error) &&
         answer (s, delta_marked_bytes (delta), delta_growth (delta), error);
}

static bool
freeze (struct stream *s, char **error)
{
  struct delta *delta = backup_delta (s->backup);

  s->snapshot_time = backup_new_instant (s->backup);
  s->stage = DRAINED;
  return delta_freeze (delta, error) && answer (s, s->snapshot_time, 0, error) &&
         delta_drain (delta, send_extent, s, error) &&
         backup_note_instant (s->backup, s->snapshot_time, error) && answer (s, 0, 0, error);
}

static bool
finish (struct stream *s, const struct wire_message *message, char **error)
{
  g_autofree char *failure = wire_receive_text (s->fd, message);

  s->stage = DONE;
  return backup_record (s->backup, s->snapshot_time, error) &&
         (message->bytes == 0 || refuse (error, "%s", failure != NULL ? failure : CUT_OFF));
}

static bool
serve_one (struct stream *s, char **error)
{
  struct wire_message m;

  if (!wire_receive (s->fd, &m, sizeof m))
    return refuse (error, CUT_OFF);
  if ((m.kind == WIRE_BEGIN || m.kind == WIRE_PEEK) && s->stage == NEW)
    return begin (s, &m, error);
  if (m.kind == WIRE_TABLE && s->stage == BEGUN)
    return take_table (s, &m, error);
  if ((m.kind == WIRE_SCAN || m.kind == WIRE_COPY) && s->stage == TRACKING)
    return sweep (s, m.kind == WIRE_COPY, error);
  if (m.kind == WIRE_FREEZE && s->stage == TRACKING)
    return freeze (s, error);
  if ((m.kind == WIRE_BROKEN || m.kind == WIRE_BREAKING) && s->stage != NEW)
    return backup_record (s->backup, 0, error) &&
           (m.kind == WIRE_BREAKING || answer (s, 0, 0, error));
  if (m.kind == WIRE_HINTS && s->stage != NEW && m.bytes == sizeof (struct backup_hints))
    return take_hints (s, error);
  if (m.kind == WIRE_DONE && s->stage == DRAINED)
    return finish (s, &m, error);
  return break_off (s, &m, error);
}

/* The last answer is sent only when the status shows the result. */
static void *
stream_thread (void *context)
{
  struct stream *s = context;
  g_autofree char *error = NULL;

  while (s->stage != DONE && serve_one (s, &error))
    continue;
  if (s->backup != NULL)
    backup_end (s->backup, error);
  if (error != NULL)
    wire_send_text (s->fd, WIRE_FAILED, error);
  else
    answer (s, 0, 0, NULL);
  shutdown (s->fd, SHUT_RDWR);
  __atomic_store_n (&s->has_ended, true, __ATOMIC_RELEASE);
  return NULL;
}

static void
end_stream (void *stream)
{
  struct stream *s = stream;

  shutdown (s->fd, SHUT_RDWR);
  pthread_join (s->thread, NULL);
  close (s->fd);
  g_free (s);
}

struct backup_streams *
backup_streams_new (struct volume *volume)
{
  struct backup_streams *all = g_new (struct backup_streams, 1);

  *all = (struct backup_streams){ volume, g_ptr_array_new_with_free_func (end_stream) };
  return all;
}

void
backup_streams_free (struct backup_streams *all)
{
  g_ptr_array_unref (all->list);
  g_free (all);
}

static void
start_stream (struct backup_streams *all, int fd, bool knows_damage)
{
  struct stream *s = g_new (struct stream, 1);

  *s = (struct stream){ all->volume, fd, .knows_damage = knows_damage };
  if (g_unix_set_fd_nonblocking (fd, FALSE, NULL) &&
      create_thread (&s->thread, stream_thread, s) == 0) {
    g_ptr_array_add (all->list, s);
    return;
  }
  g_warning ("no thread can be started for a backup");
  close (fd);
  g_free (s);
}

void
backup_streams_add (struct backup_streams *all, struct rpc_call *call, GVariant *params)
{
  int64_t version;
  int fd;

  for (unsigned int i = all->list->len; i-- > 0;)
    if (__atomic_load_n (&((struct stream *)all->list->pdata[i])->has_ended, __ATOMIC_ACQUIRE))
      g_ptr_array_remove_index (all->list, i);
  if (!g_variant_lookup (params, "version", "x", &version) || version != WIRE_VERSION)
    rpc_error (call, RPC_INVALID_PARAMS,
               "version must be %d; use the dmioctl of the server's release", WIRE_VERSION);
  else if (all->list->len >= MAX_STREAMS)
    rpc_error (call, RPC_FAILED, "%d backups are running; wait for one of them", MAX_STREAMS);
  else if ((fd = rpc_hand_over (call)) != -1)
    start_stream (all, fd, g_variant_lookup (params, "damage", "b", NULL));
}
