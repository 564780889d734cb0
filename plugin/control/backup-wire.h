/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What dmioctl and the server say to each other after the method backup_stream.  They are on one
 * machine, so numbers have its byte order.  dmioctl asks; the server ends each answer with WIRE_OK,
 * or with WIRE_FAILED, after which it hangs up.
 */

#ifndef DMIO_BACKUP_WIRE_H
#define DMIO_BACKUP_WIRE_H

#include "dm-mirror/extents.h"

#define WIRE_VERSION 1

enum wire_kind {
  WIRE_OK,
  WIRE_FAILED, /* either side; data: why */
  WIRE_EXTENT, /* a: index; b: digest; data: none if it is zero */

  WIRE_BEGIN,    /* data: the target.  OK: if a was set, perhaps with struct backup_hints */
  WIRE_TABLE,    /* a, b: struct extents; data: digests.  OK: a: marked bytes; b: see delta_begin */
  WIRE_SCAN,     /* OK: a: marked bytes; b: see delta_growth; 0 from 0.6.0 or earlier */
  WIRE_COPY,     /* extents, then an OK as for WIRE_SCAN */
  WIRE_FREEZE,   /* OK: a: the snapshot time.  Then its extents, and another OK */
  WIRE_BROKEN,   /* the target has no consistent image any more */
  WIRE_DONE,     /* the image is made; data: what has failed nevertheless */
  WIRE_DAMAGE,   /* before an extent, if the method has "damage"; a: right_digest; data: damaged */
  WIRE_BREAKING, /* as WIRE_BROKEN, but during WIRE_COPY, and without an answer */
  /* Before WIRE_DONE, if the server has sent some; and before WIRE_BROKEN, if that answer had a
   * set. data: the new ones.  No answer. */
  WIRE_HINTS,
  WIRE_PEEK, /* as WIRE_BEGIN, but no backup begins.  Earlier releases fail */
};

struct wire_message {
  uint64_t kind, a, b;
  uint64_t bytes; /* of the data that follows */
};

/* FD is a socket that blocks.  False with errno. */
extern bool wire_send (int fd, struct wire_message message, const void *data);
extern bool wire_send_text (int fd, enum wire_kind kind, const char *text);
extern bool wire_receive (int fd, void *data, size_t bytes);
/* The data of MESSAGE, to be freed with g_free; or NULL. */
extern char *wire_receive_text (int fd, const struct wire_message *message);

#endif /* DMIO_BACKUP_WIRE_H */
