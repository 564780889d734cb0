/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <glib.h>

#include "request/listener.h"
#include "text/log.h"

#define DEFAULT_PORT "10809"
/* nbdkit's short options that have no value, and can stand before another in one word. */
#define FLAGS "46fnorv"

struct address {
  const char *path, *host, *port;
  const char *tls, *psk;
  bool verifies; /* the certificates of clients */
  bool is_other; /* neither a path nor a port, or not known */
  bool runs;     /* with --run, the default depends on the version of nbdkit */
};

/* If WORD is this option, set *VALUE, which may be NEXT.  nbdkit takes the start of a NAME, too. */
static void
take (const char *word, const char *next, char letter, const char *name, const char **value)
{
  const char *rest = word + 1 + strspn (word + 1, FLAGS);

  if (word[1] == '-' && g_str_has_prefix (word + 2, name))
    *value = strchr (word, '=') != NULL ? strchr (word, '=') + 1 : next;
  else if (*rest == letter)
    *value = rest[1] != '\0' ? rest + 1 : next;
}

static struct address
find_address (const char *words, size_t size)
{
  struct address a = { .is_other = g_getenv ("LISTEN_FDS") != NULL };
  const char *single = NULL;

  for (const char *w = words, *next; w < words + size && strcmp (w, "--") != 0; w = next) {
    next = w + strlen (w) + 1;
    if (w[0] != '-')
      continue;
    const char *value = next < words + size ? next : "";
    take (w, value, 'U', "un", &a.path);
    take (w, value, 'i', "ip", &a.host);
    take (w, value, 'p', "po", &a.port);
    take (w, value, 's', "si", &single);
    if (g_str_has_prefix (w, "--tls=") || strcmp (w, "--tls") == 0)
      take (w, value, ' ', "tls", &a.tls);
    take (w, value, ' ', "tls-p", &a.psk);
    a.verifies |= g_str_has_prefix (w, "--tls-v");
    a.is_other |= single != NULL || g_str_has_prefix (w, "--std") || g_str_has_prefix (w, "--vs");
    a.runs |= g_str_has_prefix (w, "--ru");
  }
  return a;
}

/* Returns 0 or an errno. */
static int
try_to_bind (const struct sockaddr *address, socklen_t length)
{
  const int fd = socket (address->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;

  if (fd == -1)
    return errno;
  setsockopt (fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (address->sa_family == AF_INET6)
    setsockopt (fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on);
  const int err = bind (fd, address, length) == 0 ? 0 : errno;
  close (fd);
  return err;
}

static int
try_path (const char *path)
{
  struct sockaddr_un address = { .sun_family = AF_UNIX };

  if (g_strlcpy (address.sun_path, path, sizeof address.sun_path) >= sizeof address.sun_path)
    return ENAMETOOLONG;
  const int err = try_to_bind ((const struct sockaddr *)&address, sizeof address);
  if (err == 0)
    unlink (path);
  return err;
}

/* One address of the host is enough for nbdkit. */
static int
try_port (const char *host, const char *port)
{
  const struct addrinfo hints = { .ai_flags = AI_PASSIVE, .ai_socktype = SOCK_STREAM };
  struct addrinfo *all;
  int err = EADDRNOTAVAIL;

  if (getaddrinfo (host, port, &hints, &all) != 0)
    return err;
  for (const struct addrinfo *a = all; a != NULL && err != 0; a = a->ai_next) {
    const int r = try_to_bind (a->ai_addr, a->ai_addrlen);

    err = r == EAFNOSUPPORT ? err : r;
  }
  freeaddrinfo (all);
  return err;
}

/* *WORDS holds the strings of the result, and is to be freed with g_free. */
static struct address
read_address (char **words)
{
  gsize size;

  if (!g_file_get_contents ("/proc/self/cmdline", words, &size, NULL))
    return (struct address){ .is_other = true };

  struct address a = find_address (*words, size);
  a.is_other |=
    g_strcmp0 (a.path, "-") == 0 || (a.runs && a.path == NULL && a.host == NULL && a.port == NULL);
  return a;
}

bool
listener_is_tcp (void)
{
  g_autofree char *words = NULL;
  const struct address a = read_address (&words);

  return !a.is_other && a.path == NULL;
}

bool
listener_authenticates (void)
{
  g_autofree char *words = NULL;
  const struct address a = read_address (&words);

  return a.tls != NULL &&
         (g_ascii_strncasecmp (a.tls, "require", strlen ("require")) == 0 ||
          g_ascii_strcasecmp (a.tls, "force") == 0) &&
         (a.psk != NULL || a.verifies);
}

char *
listener_key_file (void)
{
  g_autofree char *words = NULL;

  return g_strdup (read_address (&words).psk);
}

static bool
is_listening (int fd)
{
  int listens = 0;
  socklen_t length = sizeof listens;

  return getsockopt (fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &length) == 0 && listens;
}

/* A connection inherits these from the socket that accepts it. */
static void
keep_alive (int fd)
{
  static const struct {
    int level, name, value;
  } options[] = {
    { IPPROTO_TCP, TCP_KEEPIDLE, 20 }, { IPPROTO_TCP, TCP_KEEPINTVL, 10 },
    { IPPROTO_TCP, TCP_KEEPCNT, 4 },   { IPPROTO_TCP, TCP_USER_TIMEOUT, 60000 },
    { SOL_SOCKET, SO_KEEPALIVE, 1 },
  };

  for (size_t i = 0; i < G_N_ELEMENTS (options) && is_listening (fd); i++)
    if (setsockopt (fd, options[i].level, options[i].name, &options[i].value, sizeof (int)) == -1)
      return; /* it is no TCP socket */
}

void
listener_keep_alive (void)
{
  g_autoptr (GDir) fds = g_dir_open ("/proc/self/fd", 0, NULL);

  for (const char *name; fds != NULL && (name = g_dir_read_name (fds)) != NULL;)
    keep_alive ((int)strtol (name, NULL, 10));
}

bool
listener_probe (void)
{
  g_autofree char *words = NULL;
  const struct address a = read_address (&words);
  const char *port = a.port != NULL ? a.port : DEFAULT_PORT;

  /* With socket activation nbdkit removes LISTEN_FDS, and has no socket of its own yet. */
  if (a.is_other ||
      (a.path == NULL && a.host == NULL && a.port == NULL && is_listening (STDERR_FILENO + 1)))
    return true;

  const int err = a.path != NULL ? try_path (a.path) : try_port (a.host, port);
  if (err != 0)
    report_error (
      "takeover=yes: nbdkit cannot listen at %s%s (%s), so the old server is left alone; "
      "free that address, or name another",
      a.path != NULL ? "" : "port ", a.path != NULL ? a.path : port, g_strerror (err));
  return err == 0;
}
