/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A connection to a leg server.  Its export name is parsed once, and chooses a table of operations:
 * those of an export's data, with or without batches, of its digests, or of an answer.
 *
 * nbdkit calls the functions of one connection one at a time.  They return what its callbacks do.
 */

#ifndef DMIO_LEG_CONNECTION_H
#define DMIO_LEG_CONNECTION_H

#include "leg/keys.h"
#include "leg/points.h"
#include "leg/questions.h"
#include "request/request.h"

/* What a leg server serves.  None of the fields changes while it has connections. */
struct leg_server {
  struct options options;
  struct export *export;       /* without dir= */
  struct directory *directory; /* with it */
  struct surveyor *surveyor;
  struct keys *keys; /* with key-file= */
  struct ratelimit *failures;
};

struct leg_connection;

/* Those from write on are NULL if the connection does not offer them. */
struct leg_connection_ops {
  char *(*describe) (const struct leg_connection *c); /* to be freed with g_free */
  int64_t (*size) (const struct leg_connection *c);
  int (*read) (struct leg_connection *c, void *data, uint32_t count, uint64_t offset);
  int (*write) (struct leg_connection *c, const void *data, uint32_t count, uint64_t offset);
  int (*flush) (struct leg_connection *c);
  int (*trim) (struct leg_connection *c, uint32_t count, uint64_t offset);
  int (*zero) (struct leg_connection *c, uint32_t count, uint64_t offset, uint32_t flags);
  int (*extents) (struct leg_connection *c, uint32_t count, uint64_t offset, uint32_t flags,
                  struct nbdkit_extents *extents);
};

struct leg_connection {
  const struct leg_server *server;
  const struct leg_connection_ops *ops;

  /* What the client is told. */
  uint32_t block_size, most_bytes;
  bool can_write, can_multi_conn, is_rotational;

  /* Unless the question is about the whole machine: */
  struct export *export;
  struct block_device *bdev; /* of that */
  char *name;                /* of that, with dir= */
  bool knows_labels;

  /* For the data. */
  bool has_term; /* else it can only read, and needs no pass */
  bool is_log;   /* so nobody will ask what it has written */
  fence_pass pass;

  /* For the data with batches. */
  struct held *replica;
  char owner[TERM_OWNER]; /* of its term */

  /* For digests: their size as the client was told, since the leg may have been enlarged. */
  uint64_t digests_size;
  bool only_recent;

  /* For answers. */
  GBytes *answer;
  struct points *points;
  char **surveyed; /* the replicas whose logs follow the answer: see cluster/survey-format.h */
};

/* Choose the operations of C, which has only its server, for the export NAME.  False if there is no
 * such export, or after report_error.  In either case leg_connection_close has to follow.
 */
extern bool leg_connection_open (struct leg_connection *c, const char *name, bool is_read_only);
extern void leg_connection_close (const struct leg_connection *c);
/* Also for a connection that was not closed, after its server. */
extern void leg_connection_free (struct leg_connection *c);

/* Can it trim, and write zeroes quickly? */
extern bool leg_connection_can_punch (const struct leg_connection *c);

#endif /* DMIO_LEG_CONNECTION_H */
