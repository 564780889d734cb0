/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A FUSE file as the client of a relay.  Reads, writes, fsync and fallocate become requests for the
 * relay.  All else, such as stat and open, is answered here.
 *
 * That must not wait for the server, which may itself be looking at the file.  So a standby thread
 * receives while the relay waits for something else.  The lock belongs to the relay's thread at all
 * other times, and the standby then sleeps on it.
 */

#include <config.h>

#define FUSE_USE_VERSION 35

#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <poll.h>
#include <pthread.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <fuse_lowlevel.h>
#include <linux/nbd.h>

#include "tool/attach/client.h"
#include "tool/die.h"

#define FILE_INODE (FUSE_ROOT_ID + 1)
/* No name or attribute ever changes, so the kernel may keep them. */
#define CACHE_SECONDS 1e9
/* How many requests of a loop device the kernel hands over at a time, and their size. */
#define MAX_IN_FLIGHT 32
#define MAX_BYTES (1U << 20)
/* A write of this size keeps the buffer in which it has arrived.  A smaller one is copied. */
#define LARGE_BYTES ((size_t)128 << 10)
/* The count of a request has 32 bits, so a call of fallocate is split at multiples of this. */
#define ZERO_BYTES (UINT64_C (1) << 31)

struct file_client {
  struct client client;
  pthread_mutex_t lock; /* for the client and the input */
  GThread *standby;
  struct fuse_session *session;
  struct fuse_buf input; /* libfuse allocates its memory whenever there is none */
  int hang_up;
  char *name;
  uint64_t size;
  bool is_read_only;
  struct timespec mounted_at;
};

/* The handle of the requests for one call of fallocate. */
struct zeroing {
  fuse_req_t call;
  uint64_t pending;
  int error;
};

/*----------------------------------------------------------------------
 * Names and attributes
 */

static void
on_init (void *context, struct fuse_conn_info *connection)
{
  /* Otherwise each read after a write would first ask for the attributes. */
  connection->want &= ~FUSE_CAP_AUTO_INVAL_DATA;
  connection->max_background = MAX_IN_FLIGHT;
  connection->max_write = MIN (connection->max_write, MAX_BYTES);
}

/* Whatever the mode says, FUSE admits only the user who has mounted.  The file has one block:
 * 'tar --sparse' does not even read one that has none, and cp seeks no zeroes in one that has all.
 */
static struct stat
attributes (const struct file_client *f, fuse_ino_t inode)
{
  const bool is_file = inode == FILE_INODE;

  return (struct stat){ .st_ino = inode,
                        .st_mode =
                          is_file ? S_IFREG | (f->is_read_only ? 0444 : 0666) : S_IFDIR | 0555,
                        .st_nlink = is_file ? 1 : 2,
                        .st_uid = geteuid (),
                        .st_gid = getegid (),
                        .st_size = is_file ? (off_t)f->size : 0,
                        .st_blocks = is_file ? 1 : 0,
                        .st_atim = f->mounted_at,
                        .st_mtim = f->mounted_at,
                        .st_ctim = f->mounted_at };
}

static void
on_lookup (fuse_req_t call, fuse_ino_t parent, const char *name)
{
  const struct file_client *f = fuse_req_userdata (call);
  const struct fuse_entry_param entry = { .ino = FILE_INODE,
                                          .attr = attributes (f, FILE_INODE),
                                          .attr_timeout = CACHE_SECONDS,
                                          .entry_timeout = CACHE_SECONDS };

  if (strcmp (name, f->name) == 0)
    fuse_reply_entry (call, &entry);
  else
    fuse_reply_err (call, ENOENT);
}

static void
on_getattr (fuse_req_t call, fuse_ino_t inode, struct fuse_file_info *info)
{
  const struct stat st = attributes (fuse_req_userdata (call), inode);

  fuse_reply_attr (call, &st, CACHE_SECONDS);
}

/* One entry at a time, which always fits. */
static void
on_readdir (fuse_req_t call, fuse_ino_t inode, size_t size, off_t index,
            struct fuse_file_info *info)
{
  const struct file_client *f = fuse_req_userdata (call);
  const char *const names[] = { ".", "..", f->name };
  g_autofree char *entry = g_malloc (size);
  size_t length = 0;

  if ((uint64_t)index < G_N_ELEMENTS (names)) {
    const struct stat st = attributes (f, names[index] == f->name ? FILE_INODE : FUSE_ROOT_ID);

    length = fuse_add_direntry (call, entry, size, names[index], &st, index + 1);
  }
  fuse_reply_buf (call, entry, MIN (length, size));
}

/* O_TRUNC changes nothing, as on a disk. */
static void
on_open (fuse_req_t call, fuse_ino_t inode, struct fuse_file_info *info)
{
  const struct file_client *f = fuse_req_userdata (call);

  if (f->is_read_only && (info->flags & O_ACCMODE) != O_RDONLY)
    fuse_reply_err (call, EACCES);
  else
    fuse_reply_open (call, info);
}

/*----------------------------------------------------------------------
 * Requests for the relay
 */

static struct client_request *
add_request (fuse_req_t call, uint16_t type, uint64_t offset, uint32_t count)
{
  struct file_client *f = fuse_req_userdata (call);
  struct client_request *request = g_new (struct client_request, 1);

  *request = (struct client_request){
    .handle.pointer = call, .type = type, .offset = offset, .count = count
  };
  g_queue_push_tail (&f->client.requests, request);
  return request;
}

/* How many of the COUNT bytes at OFFSET lie in the file. */
static uint64_t
clamp (const struct file_client *f, uint64_t offset, uint64_t count)
{
  return offset < f->size ? MIN (count, f->size - offset) : 0;
}

static void
on_read (fuse_req_t call, fuse_ino_t inode, size_t size, off_t offset, struct fuse_file_info *info)
{
  const uint32_t count = clamp (fuse_req_userdata (call), offset, size);

  if (count == 0)
    fuse_reply_buf (call, NULL, 0);
  else
    add_request (call, NBD_CMD_READ, offset, count);
}

/* DATA lies in the input.  The rest is left to keep_payload, since libfuse still uses that. */
static void
on_write (fuse_req_t call, fuse_ino_t inode, const char *data, size_t size, off_t offset,
          struct fuse_file_info *info)
{
  const uint32_t count = clamp (fuse_req_userdata (call), offset, size);

  if (count == 0)
    fuse_reply_err (call, ENOSPC);
  else
    add_request (call, NBD_CMD_WRITE, offset, count)->data = (char *)data;
}

static void
keep_payload (struct file_client *f, struct client_request *write)
{
  const size_t header = (char *)write->data - (char *)f->input.mem;

  if (write->count < LARGE_BYTES) {
    write->buffer = write->data = g_memdup2 (write->data, write->count);
    return;
  }
  write->buffer = g_realloc (f->input.mem, header + write->count);
  write->data = (char *)write->buffer + header;
  f->input = (struct fuse_buf){ .mem = NULL };
}

static void
on_fsync (fuse_req_t call, fuse_ino_t inode, int only_data, struct fuse_file_info *info)
{
  add_request (call, NBD_CMD_FLUSH, 0, 0);
}

static void
add_zeroing (fuse_req_t call, uint64_t offset, uint64_t end)
{
  struct zeroing *z = g_new (struct zeroing, 1);

  *z = (struct zeroing){ .call = call };
  do {
    const uint32_t count = MIN (end - offset, ZERO_BYTES - offset % ZERO_BYTES);

    add_request (call, CMD_WRITE_ZEROES, offset, count)->handle.pointer = z;
    z->pending++;
    offset += count;
  } while (offset < end);
}

static void
end_zeroing (struct zeroing *z, int error)
{
  z->error = z->error ?: error;
  if (--z->pending > 0)
    return;
  fuse_reply_err (z->call, z->error);
  g_free (z);
}

/* A hole has to read as zeroes, which a trim does not promise.  A loop device relies on that. */
static void
on_fallocate (fuse_req_t call, fuse_ino_t inode, int mode, off_t offset, off_t length,
              struct fuse_file_info *info)
{
  if (!(mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)))
    fuse_reply_err (call, EOPNOTSUPP);
  else if (clamp (fuse_req_userdata (call), offset, length) < (uint64_t)length)
    fuse_reply_err (call, EINVAL);
  else
    add_zeroing (call, offset, offset + length);
}

/* Only SEEK_DATA and SEEK_HOLE get here.  The kernel's own answer is that the file has no holes,
 * and the cp of Debian 13 believes that.  After this refusal, cp looks for zeroes itself. */
static void
on_lseek (fuse_req_t call, fuse_ino_t inode, off_t offset, int whence, struct fuse_file_info *info)
{
  fuse_reply_err (call, EINVAL);
}

/*----------------------------------------------------------------------
 * The client
 */

/* There may be nothing: the other thread was first, or the caller has been killed. */
static void
receive (struct client *client)
{
  struct file_client *f = (struct file_client *)client;

  if (client->has_gone)
    return;

  const int r = fuse_session_receive_buf (f->session, &f->input);

  if (r > 0)
    fuse_session_process_buf (f->session, &f->input);
  else if (r < 0 && r != -EAGAIN && r != -EINTR)
    die ("cannot receive the requests of the device: %s", g_strerror (-r));

  struct client_request *last = g_queue_peek_tail (&client->requests);

  if (last != NULL && last->type == NBD_CMD_WRITE && last->buffer == NULL)
    keep_payload (f, last);
  if (fuse_session_exited (f->session)) {
    client->has_gone = true;
    close (f->hang_up);
  }
}

/* libfuse prints why a reply has failed, unless the kernel no longer waits for it. */
static void
answer (struct client *client, const struct client_reply *reply)
{
  if (reply->type == CMD_WRITE_ZEROES)
    end_zeroing (reply->handle.pointer, reply->error);
  else if (reply->error == 0 && reply->type == NBD_CMD_READ)
    fuse_reply_buf (reply->handle.pointer, reply->data, reply->count);
  else if (reply->error == 0 && reply->type == NBD_CMD_WRITE)
    fuse_reply_write (reply->handle.pointer, reply->count);
  else
    fuse_reply_err (reply->handle.pointer, reply->error);
}

static void
begin_wait (struct client *client)
{
  pthread_mutex_unlock (&((struct file_client *)client)->lock);
}

static void
end_wait (struct client *client)
{
  pthread_mutex_lock (&((struct file_client *)client)->lock);
}

/* Once the file system has gone, its descriptor is always ready. */
static void *
stand_by (void *context)
{
  struct file_client *f = context;

  for (bool has_gone = false; !has_gone;) {
    poll (&(struct pollfd){ .fd = f->client.fd, .events = POLLIN }, 1, -1);
    pthread_mutex_lock (&f->lock);
    receive (&f->client);
    has_gone = f->client.has_gone;
    pthread_mutex_unlock (&f->lock);
  }
  return NULL;
}

static void
free_client (struct client *client)
{
  struct file_client *f = (struct file_client *)client;

  pthread_mutex_unlock (&f->lock);
  g_thread_join (f->standby);
  pthread_mutex_destroy (&f->lock);
  fuse_session_unmount (f->session);
  fuse_session_destroy (f->session);
  g_free (f->input.mem);
  g_free (f->name);
  g_free (f);
}

/* libfuse prints the cause of a failure.  It runs fusermount3 if this user cannot mount. */
static struct fuse_session *
mount_session (struct file_client *f, const char *directory)
{
  static const struct fuse_lowlevel_ops ops = { .init = on_init,
                                                .lookup = on_lookup,
                                                .getattr = on_getattr,
                                                .readdir = on_readdir,
                                                .open = on_open,
                                                .read = on_read,
                                                .write = on_write,
                                                .fsync = on_fsync,
                                                .fallocate = on_fallocate,
                                                .lseek = on_lseek };
  const char *argv[] = { "dmioctl", "-ofsname=dmio,subtype=dmio", NULL };
  struct fuse_args arguments = FUSE_ARGS_INIT (G_N_ELEMENTS (argv) - 1, (char **)argv);
  struct fuse_session *session = fuse_session_new (&arguments, &ops, sizeof ops, f);

  fuse_opt_free_args (&arguments);
  if (session == NULL || fuse_session_mount (session, directory) != 0)
    die ("%s: cannot mount FUSE there; give 'dmioctl uri' to an NBD client", directory);
  if (fcntl (fuse_session_fd (session), F_SETFL, O_NONBLOCK) == -1)
    die ("/dev/fuse: %m");
  return session;
}

struct client *
file_client_new (const struct client_file *file, int hang_up)
{
  static const struct client_ops ops = { .receive = receive,
                                         .answer = answer,
                                         .begin_wait = begin_wait,
                                         .end_wait = end_wait,
                                         .free = free_client };
  g_autofree char *directory = g_path_get_dirname (file->path);
  struct file_client *f = g_new (struct file_client, 1);

  *f = (struct file_client){ .lock = PTHREAD_MUTEX_INITIALIZER,
                             .hang_up = hang_up,
                             .name = g_path_get_basename (file->path),
                             .size = file->size,
                             .is_read_only = file->is_read_only };
  clock_gettime (CLOCK_REALTIME, &f->mounted_at);
  f->session = mount_session (f, directory);
  f->client = (struct client){ .ops = &ops, .fd = fuse_session_fd (f->session) };
  pthread_mutex_lock (&f->lock);
  mallopt (M_ARENA_MAX, 1); /* an idle relay cannot trim the arena of another thread */
  f->standby = g_thread_new ("standby", stand_by, f);
  return &f->client;
}
