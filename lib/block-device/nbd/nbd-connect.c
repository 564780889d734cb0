/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Connecting to an NBD server.
 *
 * Each attempt has a thread of its own, since libnbd can block for longer than
 * the timeout: it resolves names with getaddrinfo, which cannot be interrupted,
 * and does not return from a TLS handshake that makes no progress.  Everything
 * else ends at the deadline or when the attempt is called off.  Calling it off
 * also shuts the socket down, which ends a handshake.  A thread that still hangs
 * then is abandoned: it uses nothing but the attempt, and frees that when it
 * ends.  Its code stays loaded, as the plugin and the library are linked with
 * -z nodelete.
 *
 * If no thread can be started, the user of the attempt drives it, and gets one
 * connection.  It then waits for the resolver and for a TLS handshake, but not for
 * a server that does not answer.  So a process at its limit of tasks still connects
 * again, and learns of a takeover (T3).
 *
 * Lock: attempt->lock owns has_ended, fd, ended and abandoned.  A leaf.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include <glib.h>

#include "base/clock.h"
#include "base/io-thread.h"
#include "block-device/batch.h"
#include "block-device/block-device.h"
#include "block-device/nbd/key-file.h"
#include "block-device/nbd/nbd-connect.h"
#include "block-device/nbd/nbd-uri.h"
#include "dm-io.h"

#define DEFAULT_PORT 10809

/* Bytes of a command that a server has to support if it names no maximum. */
#define MAX_TRANSFER (32 * 1024 * 1024)
/* The largest minimum block size that is accepted: a bounce page holds one block. */
#define MAX_BLOCK_SIZE DM_IO_PAGE_SIZE

/* A thread hangs if it has not ended so long after the deadline, or after it was
 * called off.
 */
#define GRACE_NSEC (NSEC_PER_SEC / 4)

/* Time limit for all connections after the first together: OTHERS_NSEC, or
 * OTHERS_TIMES times what the first took, if that is longer.
 */
#define OTHERS_NSEC NSEC_PER_SEC
#define OTHERS_TIMES 4

/* How long libnbd may wait for a server within one call, see notify_patiently. */
#define PATIENCE_USEC 50000

/* How often an attempt without a thread is to be driven. */
#define DRIVE_NSEC (NSEC_PER_SEC / 100)

struct nbdev_attempt {
  char *uri;
  unsigned int timeout;
  uint64_t deadline;
  uint64_t called_off_at;       /* clock_now; 0: it was not */
  int wake_fd;
  int cancel_fd;                /* an eventfd, written to by call_off */
  bool has_thread;
  pthread_t thread;
  bool is_greeted;              /* atomic */

  pthread_mutex_t lock;
  pthread_cond_t has_ended;
  int fd;                       /* duplicate of the socket in use, or -1 */
  bool ended;
  bool abandoned;               /* the thread has to free the attempt */

  /* Only the thread uses these until it has ended. */
  struct nbd_handle *pending;   /* the connection that is being made, or NULL; */
  uint64_t until;               /* and its deadline */
  char *key_file, *key_user;    /* with a pre-shared key, from load_key on; else NULL */
  char *keyless_uri;            /* then for libnbd, which gets the key */
  int key_fd;                   /* in this file in memory; or -1 */
  struct nbdev_connections connections;
  int err;                      /* 0, or an errno, */
  char *error;                  /* with this message */
};

/*----------------------------------------------------------------------
 * In the thread of an attempt, or in the one that drives it
 */

/* Note why the attempt has failed, with a hint if TEXT does not suggest the remedy. */
static void
failed (struct nbdev_attempt *a, int err, const char *text)
{
  const char *hint = "";

  if (strstr (text, "certificate verification") != NULL)
    hint = "; the server's certificate is not signed by the authority in "
      "ca-cert.pem, has expired, or is for another host name";
  a->err = err != 0 ? err : EIO;
  a->error = g_strdup_printf ("%s%s", text, hint);
}

static void
failed_in_libnbd (struct nbdev_attempt *a)
{
  const char *said = nbd_get_error ();
  const bool is_tls = said != NULL && strstr (said, "gnutls_handshake") != NULL;
  g_autofree char *why = is_tls && a->key_file != NULL ?
    g_strdup_printf (NBDEV_KEY_REFUSED " '%s' of %s, or has gone away during the handshake; see that "
                     "both sides have the same key, with nothing else on its line (%s)", a->key_user, a->key_file, said) :
    g_strconcat (said, is_tls ? "; see that both sides have the same key or authority" : NULL, NULL);

  failed (a, nbd_get_errno (), why);
}

/* Keep a duplicate of FD, if it is not -1, for call_off, since libnbd may close its
 * own descriptor at any time.
 */
static void
set_fd (struct nbdev_attempt *a, int fd)
{
  pthread_mutex_lock (&a->lock);
  if (a->fd >= 0)
    close (a->fd);
  a->fd = fd >= 0 ? fcntl (fd, F_DUPFD_CLOEXEC, 0) : -1;
  pthread_mutex_unlock (&a->lock);
}

/* libnbd takes a key only from a file, which it reads later, and is strict about its form.  So it gets one that has
 * only the chosen key.  False with a->err set.
 */
static bool
load_key (struct nbdev_attempt *a)
{
  g_autoptr (GPtrArray) lines = NULL;
  g_autofree char *user = NULL;
  const char *key;

  a->key_file = nbdev_key_file (a->uri);
  if (a->key_file == NULL)
    return true;
  a->keyless_uri = nbdev_uri_without_key (a->uri, &user);
  if (user == NULL && strstr (a->uri, "tls-psk-file=") == NULL)
    user = g_strdup (KEY_USER);
  lines = key_file_read (a->key_file, &a->error);
  key = lines != NULL ? key_file_choose (lines, user) : NULL;
  if (key == NULL) {
    a->err = lines == NULL ? errno : EINVAL;
    if (lines != NULL)
      a->error = g_strdup_printf ("the key file %s has no line %s:HEXADECIMAL-KEY; copy it again, or name another user",
                                  a->key_file, user != NULL ? user : "USER");
    return false;
  }
  a->key_user = key_user (key);
  a->key_fd = memfd_create ("key", MFD_CLOEXEC);
  if (a->key_fd == -1 || write (a->key_fd, key, strlen (key)) == -1 || write (a->key_fd, "\n", 1) == -1)
    failed (a, errno, strerror (errno));
  return a->err == 0;
}

static bool
set_key (const struct nbdev_attempt *a, struct nbd_handle *nbd)
{
  g_autofree char *path = g_strdup_printf ("/proc/self/fd/%d", a->key_fd);

  return a->key_file == NULL || (nbd_set_tls_psk_file (nbd, path) == 0 && nbd_set_tls_username (nbd, a->key_user) == 0);
}

/* libnbd sends the host of a URI as the server's name in the TLS handshake, and GnuTLS refuses an IPv6 address there.  A
 * pre-shared key needs no name, so libnbd then gets only the address.
 */
static int
begin_connect (const struct nbdev_attempt *a, struct nbd_handle *nbd)
{
  g_autoptr (GUri) uri = a->keyless_uri != NULL ? g_uri_parse (a->keyless_uri, G_URI_FLAGS_NON_DNS, NULL) : NULL;
  const char *host = uri != NULL && strcmp (g_uri_get_scheme (uri), "nbds") == 0 ? g_uri_get_host (uri) : NULL;
  const struct addrinfo hints = { .ai_flags = AI_NUMERICHOST, .ai_family = AF_INET6, .ai_socktype = SOCK_STREAM };
  struct addrinfo *found;

  if (host == NULL || strchr (host, ':') == NULL || getaddrinfo (host, NULL, &hints, &found) != 0)
    return nbd_aio_connect_uri (nbd, a->keyless_uri != NULL ? a->keyless_uri : a->uri);

  struct sockaddr_in6 address = *(const struct sockaddr_in6 *) found->ai_addr;
  const char *path = g_uri_get_path (uri);

  freeaddrinfo (found);
  address.sin6_port = htons (g_uri_get_port (uri) > 0 ? g_uri_get_port (uri) : DEFAULT_PORT);
  if (nbd_set_tls (nbd, LIBNBD_TLS_REQUIRE) == -1 || nbd_set_export_name (nbd, path + (*path == '/')) == -1)
    return -1;
  return nbd_aio_connect (nbd, (const struct sockaddr *) &address, sizeof address);
}

static struct nbd_handle *
begin_one (struct nbdev_attempt *a)
{
  struct nbd_handle *nbd = nbd_create ();

  if (nbd == NULL ||
      nbd_set_uri_allow_local_file (nbd, true) == -1 ||
      nbd_set_full_info (nbd, true) == -1 || !set_key (a, nbd) ||
      nbd_add_meta_context (nbd, LIBNBD_CONTEXT_BASE_ALLOCATION) == -1 ||
      begin_connect (a, nbd) == -1) {
    failed_in_libnbd (a);
    nbd_close (nbd);
    return NULL;
  }
  set_fd (a, nbd_aio_get_fd (nbd));
  return nbd;
}

/* Over TCP, have the kernel end the connection when the server's machine cannot be
 * reached for the timeout, even if nothing is in flight.
 */
static void
watch_tcp (int fd, unsigned int timeout)
{
  const struct { int level, name, value; } options[] = {
    { SOL_SOCKET, SO_KEEPALIVE, 1 },
    { IPPROTO_TCP, TCP_KEEPIDLE, CLAMP (timeout / 2, 1, 32767) },
    { IPPROTO_TCP, TCP_KEEPINTVL, CLAMP (timeout / 6, 1, 32767) },
    { IPPROTO_TCP, TCP_KEEPCNT, 3 },
    { IPPROTO_TCP, TCP_USER_TIMEOUT, (int) MIN (timeout, 1000000) * 1000 },
  };
  int domain;
  socklen_t length = sizeof domain;
  size_t i;

  if (getsockopt (fd, SOL_SOCKET, SO_DOMAIN, &domain, &length) == -1 ||
      (domain != AF_INET && domain != AF_INET6))
    return;
  for (i = 0; i < G_N_ELEMENTS (options); i++)
    setsockopt (fd, options[i].level, options[i].name, &options[i].value,
                sizeof options[i].value);
}

/* libnbd does not return during a TLS handshake, but reads the socket again and again.  That
 * would take the processor from the other handshakes, so the socket blocks meanwhile.
 */
static bool
notify_patiently (struct nbdev_attempt *a, const struct pollfd *fd)
{
  const struct timeval patience = { .tv_usec = PATIENCE_USEC }, none = { 0 };
  const int flags = g_str_has_prefix (a->uri, "nbds") ? fcntl (a->fd, F_GETFL) : -1;
  const bool blocks = flags != -1 &&
    setsockopt (a->fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience) == 0 &&
    fcntl (a->fd, F_SETFL, flags & ~O_NONBLOCK) == 0;
  const bool ok = nbdev_notify (a->pending, fd);

  if (blocks) {
    fcntl (a->fd, F_SETFL, flags);
    setsockopt (a->fd, SOL_SOCKET, SO_RCVTIMEO, &none, sizeof none);
  }
  return ok;
}

/* libnbd reads on for as long as there is something, so the greeting may have come without any
 * wait for it.  Before version 1.16, only the name of its state shows that.
 */
static bool
has_read_greeting (struct nbd_handle *nbd)
{
  return g_str_has_prefix (nbd_connection_state (nbd), "NEWSTYLE");
}

/* Wait until a->pending is ready for commands, but not beyond PAUSE_AT: then false.  It
 * is not ready if it has failed, with a->err set, or if the attempt was called off.
 */
static bool
wait_ready (struct nbdev_attempt *a, uint64_t pause_at)
{
  struct nbd_handle *nbd = a->pending;
  struct pollfd fds[2];

  while (!nbd_aio_is_ready (nbd)) {
    if (has_read_greeting (nbd))
      __atomic_store_n (&a->is_greeted, true, __ATOMIC_RELAXED);
    fds[0] = (struct pollfd) {
      .fd = nbd_aio_get_fd (nbd), .events = nbdev_poll_events (nbd),
    };
    fds[1] = (struct pollfd) { .fd = a->cancel_fd, .events = POLLIN };
    set_fd (a, fds[0].fd);
    if (poll (fds, 2, nbdev_poll_timeout (MIN (a->until, pause_at))) == -1)
      continue;
    if (fds[1].revents != 0)
      break;
    if (clock_now () >= a->until) {
      a->err = ETIMEDOUT;
      a->error = g_strdup_printf ("the server does not answer within %u "
                                  "seconds", a->timeout);
      break;
    }
    if (fds[0].revents == 0 && clock_now () >= pause_at)
      return false;
    if (fds[0].revents & POLLIN)
      __atomic_store_n (&a->is_greeted, true, __ATOMIC_RELAXED);
    if (fds[0].revents != 0 &&
        !(pause_at == UINT64_MAX ? notify_patiently (a, &fds[0]) : nbdev_notify (nbd, &fds[0]))) {
      failed_in_libnbd (a);
      break;
    }
  }
  return true;
}

static bool
check_ca (struct nbdev_attempt *a)
{
  if (nbdev_has_ca_certificate (a->uri, &a->error))
    return true;
  a->err = ENOENT;
  return false;
}

/* Add a->pending to the connections.  False if it has failed. */
static bool
take_pending (struct nbdev_attempt *a)
{
  struct nbdev_connections *c = &a->connections;
  struct nbd_handle *nbd = g_steal_pointer (&a->pending);
  int fd = -1;

  if (nbd_aio_is_ready (nbd) && check_ca (a)) {
    fd = fcntl (nbd_aio_get_fd (nbd), F_DUPFD_CLOEXEC, 0);
    if (fd == -1)
      failed (a, errno, strerror (errno));
  }
  set_fd (a, -1);
  if (fd == -1) {
    nbd_close (nbd);
    return false;
  }
  watch_tcp (fd, a->timeout);
  c->nbd[c->n] = nbd;
  c->fds[c->n++] = fd;
  return true;
}

static bool
begin_pending (struct nbdev_attempt *a)
{
  a->pending = check_ca (a) ? begin_one (a) : NULL;
  return a->pending != NULL;
}

/* Make one more connection.  False if that failed. */
static bool
connect_one (struct nbdev_attempt *a)
{
  return begin_pending (a) && wait_ready (a, UINT64_MAX) && take_pending (a);
}

static void
drop_last (struct nbdev_connections *c)
{
  c->n--;
  nbd_close (c->nbd[c->n]);
  close (c->fds[c->n]);
}

static void
recognise_leg_server (struct nbd_handle *nbd, struct nbdev_export *export)
{
  char *description = nbd_get_export_description (nbd);

  export->is_leg_server = description != NULL && term_parse_description (description, &export->report);
  g_strlcpy (export->mirror, description != NULL && g_str_has_prefix (description, BDEV_MIRROR) ?
             description + strlen (BDEV_MIRROR) : "", sizeof export->mirror);
  free (description);
}

/* Returns NULL, or why the export cannot be used. */
static const char *
describe (struct nbd_handle *nbd, struct nbdev_export *export)
{
  int64_t size = nbd_get_size (nbd);
  int64_t min = nbd_get_block_size (nbd, LIBNBD_SIZE_MINIMUM);
  int64_t max = nbd_get_block_size (nbd, LIBNBD_SIZE_MAXIMUM);

  if (size < 0)
    return nbd_get_error ();
  if (min > (int64_t) MAX_BLOCK_SIZE)
    return "its minimum block size is larger than 4096";
  min = MAX (min, DM_IO_SECTOR_SIZE);
  max = max > 0 ? MIN (max, MAX_TRANSFER) : MAX_TRANSFER;
  if ((min & (min - 1)) != 0 || max < min)
    return "its block sizes are not possible";

  *export = (struct nbdev_export) {
    .size = size,
    .block_size = min,
    .can.max_transfer = max - max % min,
    .read_only = nbd_is_read_only (nbd) > 0,
    .rotational = nbd_is_rotational (nbd) > 0,
    .can.flush = nbd_can_flush (nbd) > 0,
    .can.fua = nbd_can_fua (nbd) > 0,
    .can.zero = nbd_can_zero (nbd) > 0,
    .can.fast_zero = nbd_can_fast_zero (nbd) > 0,
    .can.cache = nbd_can_cache (nbd) > 0,
    .can.block_status =
      nbd_can_meta_context (nbd, LIBNBD_CONTEXT_BASE_ALLOCATION) > 0,
    .can.multi_conn = nbd_can_multi_conn (nbd) > 0,
  };
  recognise_leg_server (nbd, export);
  if (!export->is_leg_server || export->report.batch_writes == 0)
    return NULL;
  export->size = export->report.size;
  export->can.batch_writes = export->report.batch_writes;
  return (uint64_t) size == BATCH_EXPORT_SIZE ? NULL : "a filter changes the size of its exports; start it without that";
}

/* Make more connections if the server allows that.  Failures do not matter. */
static void
connect_others (struct nbdev_attempt *a)
{
  struct nbdev_connections *c = &a->connections;
  struct nbdev_export export;

  while (c->export.can.multi_conn && c->n < nbdev_first_connections (&c->export)) {
    if (!connect_one (a))
      break;
    if (describe (c->nbd[c->n - 1], &export) != NULL ||
        !nbdev_same_export (&export, &c->export)) {
      drop_last (c);
      break;
    }
  }
  if (a->err != 0)
    g_debug ("%s: only %u connections: %s", a->uri, c->n, a->error);
  g_clear_pointer (&a->error, g_free);
  a->err = 0;
}

/* The first connection has been made.  False if its export cannot be used. */
static bool
accept_export (struct nbdev_attempt *a)
{
  struct nbdev_connections *c = &a->connections;
  const char *wrong = describe (c->nbd[0], &c->export);

  c->made_at = clock_now ();
  if (wrong != NULL) {
    failed (a, EINVAL, wrong);
    nbdev_connections_close (c);
  }
  return wrong == NULL;
}

static void
connect_all (struct nbdev_attempt *a)
{
  const uint64_t begun = clock_now ();
  uint64_t now;

  if (!load_key (a) || !connect_one (a) || !accept_export (a))
    return;
  now = a->connections.made_at;
  a->until = MIN (a->deadline, now + MAX (OTHERS_NSEC, OTHERS_TIMES * (now - begun)));
  connect_others (a);
}

/* Go on with an attempt that has no thread, until it has ended or it is PAUSE_AT. */
static void
drive (struct nbdev_attempt *a, uint64_t pause_at)
{
  if (a->has_thread || a->ended || !wait_ready (a, pause_at))
    return;
  if (take_pending (a))
    accept_export (a);
  a->ended = true;
}

static void
free_attempt (struct nbdev_attempt *a)
{
  g_free (a->error);
  g_free (a->key_file);
  g_free (a->key_user);
  g_free (a->keyless_uri);
  if (a->key_fd >= 0)
    close (a->key_fd);
  close (a->cancel_fd);
  pthread_cond_destroy (&a->has_ended);
  pthread_mutex_destroy (&a->lock);
  g_free (a->uri);
  g_free (a);
}

static void *
attempt_thread (void *arg)
{
  struct nbdev_attempt *a = arg;
  bool abandoned;

  connect_all (a);
  pthread_mutex_lock (&a->lock);
  a->ended = true;
  abandoned = a->abandoned;
  if (!abandoned)
    eventfd_write (a->wake_fd, 1);
  pthread_cond_signal (&a->has_ended);
  pthread_mutex_unlock (&a->lock);

  if (abandoned) {
    nbdev_connections_abort (&a->connections);
    free_attempt (a);
  }
  return NULL;
}

/*----------------------------------------------------------------------
 * In the thread that uses the attempt
 */

struct nbdev_attempt *
nbdev_attempt_begin (const char *uri, unsigned int timeout, int wake_fd)
{
  struct nbdev_attempt *a = g_new0 (struct nbdev_attempt, 1);
  pthread_condattr_t monotonic;
  int err;

  a->uri = g_strdup (uri);
  a->timeout = timeout;
  a->until = a->deadline = clock_now () + timeout * NSEC_PER_SEC;
  a->wake_fd = wake_fd;
  a->fd = a->key_fd = -1;
  pthread_mutex_init (&a->lock, NULL);
  pthread_condattr_init (&monotonic);
  pthread_condattr_setclock (&monotonic, CLOCK_MONOTONIC);
  pthread_cond_init (&a->has_ended, &monotonic);
  pthread_condattr_destroy (&monotonic);

  a->cancel_fd = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK);
  if (a->cancel_fd == -1) {
    err = errno;
    free_attempt (a);
    errno = err;
    return NULL;
  }
  a->has_thread = create_thread (&a->thread, attempt_thread, a) == 0;
  if (!a->has_thread)
    a->ended = !load_key (a) || !begin_pending (a);
  return a;
}

static uint64_t
hangs_at (const struct nbdev_attempt *a)
{
  return (a->called_off_at != 0 ? a->called_off_at : a->deadline) + GRACE_NSEC;
}

uint64_t
nbdev_attempt_deadline (const struct nbdev_attempt *a)
{
  return a->has_thread ? hangs_at (a) : clock_now () + DRIVE_NSEC;
}

static void
call_off (struct nbdev_attempt *a)
{
  a->called_off_at = clock_now ();
  pthread_mutex_lock (&a->lock);
  eventfd_write (a->cancel_fd, 1);
  if (a->fd >= 0)
    shutdown (a->fd, SHUT_RDWR);
  pthread_mutex_unlock (&a->lock);
}

bool
nbdev_attempt_ended (struct nbdev_attempt *a)
{
  bool ended;

  drive (a, 0);
  pthread_mutex_lock (&a->lock);
  ended = a->ended;
  pthread_mutex_unlock (&a->lock);
  if (ended || clock_now () < hangs_at (a))
    return ended;
  if (a->called_off_at != 0)
    return true;                /* it hangs */
  call_off (a);
  return false;
}

bool
nbdev_attempt_is_greeted (const struct nbdev_attempt *a)
{
  return __atomic_load_n (&a->is_greeted, __ATOMIC_RELAXED);
}

static void
wait_until (struct nbdev_attempt *a, uint64_t time)
{
  const struct timespec until = clock_timespec (time);

  while (!a->ended &&
         pthread_cond_timedwait (&a->has_ended, &a->lock,
                                 &until) != ETIMEDOUT)
    ;
}

void
nbdev_attempt_wait (struct nbdev_attempt *a, uint64_t until)
{
  drive (a, until);
  pthread_mutex_lock (&a->lock);
  wait_until (a, MIN (until, hangs_at (a)));
  pthread_mutex_unlock (&a->lock);
}

int
nbdev_attempt_end (struct nbdev_attempt *a, struct nbdev_connections *connections,
                   char **error)
{
  unsigned int timeout = a->timeout;
  int err = ETIMEDOUT;
  bool ended;

  if (!nbdev_attempt_ended (a) && a->called_off_at == 0)
    call_off (a);
  drive (a, UINT64_MAX);
  pthread_mutex_lock (&a->lock);
  wait_until (a, hangs_at (a));
  ended = a->ended;
  a->abandoned = !ended;
  if (!ended)
    pthread_detach (a->thread);
  pthread_mutex_unlock (&a->lock);

  *connections = (struct nbdev_connections) { 0 };
  *error = NULL;
  if (ended) {
    if (a->has_thread)
      pthread_join (a->thread, NULL);
    *connections = a->connections;
    if (connections->n > 0)
      err = 0;
    else if (a->called_off_at == 0) {
      err = a->err;
      *error = g_steal_pointer (&a->error);
    }
    free_attempt (a);
  }
  if (err != 0 && *error == NULL)
    *error = g_strdup_printf ("the server does not answer within %u seconds, "
                              "or its name cannot be resolved", timeout);
  return err;
}
