/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <sys/socket.h>

#include "control/backup-wire.h"

#define MAX_TEXT 16384

static bool
send_all (int fd, const void *data, size_t bytes)
{
  for (size_t done = 0; done < bytes;) {
    const ssize_t n = send (fd, (const char *)data + done, bytes - done, MSG_NOSIGNAL);

    if (n == -1 && errno != EINTR)
      return false;
    done += MAX (n, 0);
  }
  return true;
}

bool
wire_send (int fd, struct wire_message message, const void *data)
{
  return send_all (fd, &message, sizeof message) && send_all (fd, data, message.bytes);
}

bool
wire_send_text (int fd, enum wire_kind kind, const char *text)
{
  return wire_send (fd, (struct wire_message){ kind, .bytes = strnlen (text, MAX_TEXT) }, text);
}

bool
wire_receive (int fd, void *data, size_t bytes)
{
  for (size_t done = 0; done < bytes;) {
    const ssize_t n = recv (fd, (char *)data + done, bytes - done, MSG_WAITALL);

    if (n == 0)
      errno = ECONNRESET;
    if (n <= 0 && errno != EINTR)
      return false;
    done += MAX (n, 0);
  }
  return true;
}

char *
wire_receive_text (int fd, const struct wire_message *message)
{
  char text[MAX_TEXT];

  errno = EMSGSIZE;
  return message->bytes <= MAX_TEXT && wire_receive (fd, text, message->bytes) ?
           g_strndup (text, message->bytes) :
           NULL;
}
