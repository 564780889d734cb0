/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The client's side of a call on a control socket.  The calling thread waits only for answers.  A
 * request fits into the buffer of a socket; if it does not, the server refuses it after reading its
 * header.
 */

#ifndef DMIO_CONTROL_REQUEST_H
#define DMIO_CONTROL_REQUEST_H

#include <stdint.h>

#include <glib.h>

#include "control/frame.h"

/* One call of a method. */
struct request {
  int fd; /* -1: nothing is sent */
  GString *received;
  enum frame frame;     /* what has been received so far */
  size_t begin, length; /* of the answer in that, once the frame is complete */
  GVariant *message;    /* the answer, if it is JSON */
  char *failure;        /* else why not; NULL if the time ran out */
};

/* A socket with these FLAGS, such as SOCK_NONBLOCK; or -1, with errno. */
extern int request_connect (const char *path, int flags);

/* The caller still has to close FD. */
extern struct request request_send (int fd, const char *method, GVariant *params);
extern void request_clear (struct request *request);

/* Receive answers until END (g_get_monotonic_time), which may be INT64_MAX.  An answer that has
 * arrived in time counts, however long this process takes to read it.
 */
extern void request_collect (struct request *requests, unsigned int n, int64_t end);

#endif /* DMIO_CONTROL_REQUEST_H */
