/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* One call of a method, and its outcome.  It belongs to one thread at a time. */

#ifndef DMIO_CSI_CALL_H
#define DMIO_CSI_CALL_H

#include <glib.h>
#include <stdint.h>

/* The numbers of gRPC. */
enum call_code {
  CALL_OK = 0,
  CALL_INVALID_ARGUMENT = 3,
  CALL_NOT_FOUND = 5,
  CALL_ALREADY_EXISTS = 6,
  CALL_RESOURCE_EXHAUSTED = 8,
  CALL_FAILED_PRECONDITION = 9,
  CALL_ABORTED = 10,
  CALL_OUT_OF_RANGE = 11,
  CALL_UNIMPLEMENTED = 12,
  CALL_INTERNAL = 13,
  CALL_UNAVAILABLE = 14,
};

struct call {
  GVariant *request, *reply; /* see protobuf.h; a reply that is NULL is empty */
  enum call_code code;
  char *message;
  GSList *claims;
  bool is_background; /* the controller's own work, which nobody has asked for */
};

extern void call_clear (struct call *c);
#define AUTO_CALL __attribute__ ((cleanup (call_clear))) struct call

/* Returns false, as does each function that has called it.  The first failure stays. */
extern bool call_fail (struct call *c, enum call_code code, const char *format, ...)
  G_GNUC_PRINTF (3, 4);
/* REPLY is floating.  Returns true. */
extern bool call_reply (struct call *c, GVariant *reply);

/* A string of the request.  NULL after a failure, if it is empty. */
extern const char *call_need (struct call *c, const char *field);

/* Until call_release, no other call of this process gets the volume NAME.  Requests never wait for
 * each other, since one that its sender has given up could then overtake a later one.  A request
 * does wait for work in the background, for a while, and has the claim meanwhile.
 */
extern bool call_claim (struct call *c, const char *name);
extern void call_release (struct call *c);
/* True if a request waits for the last volume that this call in the background has claimed. */
extern bool call_is_in_the_way (const struct call *c);

#endif /* DMIO_CSI_CALL_H */
