/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The kernel names the process that has connected, and proc(5) has the time of its start. */

#include <config.h>

#include <inttypes.h>
#include <netdb.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define NBDKIT_API_VERSION 2
#include <nbdkit-plugin.h>

#include <glib.h>

#include "base/clock.h"
#include "plugin-private.h"

/* Of the fields of /proc/PID/stat that follow the name, counted from 0. */
#define START_FIELD 19

/* For any other kind of socket, nbdkit_peer_pid would log an error. */
static bool
is_on_unix_socket (void)
{
  struct sockaddr_storage address;
  socklen_t length = sizeof address;

  return nbdkit_peer_name ((struct sockaddr *)&address, &length) == 0 &&
         address.ss_family == AF_UNIX;
}

uint64_t
peer_birth (void)
{
  const int64_t pid = is_on_unix_socket () ? nbdkit_peer_pid () : 0;
  g_autofree char *path = g_strdup_printf ("/proc/%" PRId64 "/stat", pid);
  g_autofree char *text = NULL;

  if (pid <= 0 || !g_file_get_contents (path, &text, NULL, NULL) || strrchr (text, ')') == NULL)
    return 0;

  g_auto (GStrv) fields = g_strsplit (g_strchug (strrchr (text, ')') + 1), " ", 0);

  if (g_strv_length (fields) <= START_FIELD)
    return 0;
  return g_ascii_strtoull (fields[START_FIELD], NULL, 10) *
         (NSEC_PER_SEC / (uint64_t)sysconf (_SC_CLK_TCK));
}

struct client
peer_describe (void)
{
  struct client client = { .uid = -1 };
  struct sockaddr_storage address;
  socklen_t length = sizeof address;

  if (is_on_unix_socket ()) {
    client.pid = (pid_t)MAX (nbdkit_peer_pid (), 0);
    client.uid = nbdkit_peer_uid ();
  }
  else if (nbdkit_peer_name ((struct sockaddr *)&address, &length) == -1 ||
           getnameinfo ((struct sockaddr *)&address, length, client.address, sizeof client.address,
                        NULL, 0, NI_NUMERICHOST) != 0)
    client.address[0] = '\0';

  g_autofree char *path = g_strdup_printf ("/proc/%d/comm", (int)client.pid), *name = NULL;

  if (g_file_get_contents (path, &name, NULL, NULL))
    g_strlcpy (client.program, g_strchomp (name), sizeof client.program);
  return client;
}
