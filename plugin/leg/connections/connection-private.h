/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the files of a connection share. */

#ifndef DMIO_LEG_CONNECTION_PRIVATE_H
#define DMIO_LEG_CONNECTION_PRIVATE_H

#include "base/failure-log.h"
#include "leg/connections/connection.h"

/* Give the client this ERROR, an errno or 0. */
static inline int
connection_reply (int error)
{
  if (error != 0)
    nbdkit_set_error (error);
  return error != 0 ? -1 : 0;
}

/* connection-answers.c */
extern const struct leg_connection_ops connection_answer_ops, connection_keys_ops,
  connection_survey_ops, connection_points_ops, connection_digests_ops, connection_written_ops;

/* connection-data.c */
extern const struct leg_connection_ops connection_data_ops;

/* What the client is told of the export; and that as its description. */
extern void connection_report (const struct leg_connection *c, struct term_report *report);
extern char *connection_describe (const struct leg_connection *c);

/* A request of this name passes the fence.  False after an error has been set; else connection_end
 * has to follow.
 */
extern bool connection_begin (const struct leg_connection *c, const char *op, uint32_t count,
                              uint64_t offset);
extern void connection_end (const struct leg_connection *c);

/* These are called in between, and return 0 or the errno for the client.  The first does a request.
 * The second is for a flush that has failed with ERROR, and the third for any other FAILURE.
 */
extern int connection_carry_out (const struct leg_connection *c, enum dm_io_op op,
                                 unsigned int flags, const void *data, uint32_t count,
                                 uint64_t offset);
extern int connection_report_loss (const struct leg_connection *c, int error);
extern int connection_report_failure (const struct leg_connection *c,
                                      const struct failure *failure);

/* True after an error has been set, if the file of the export was deleted or moved. */
extern bool connection_is_gone (const struct leg_connection *c);

/* connection-batches.c */
extern const struct leg_connection_ops connection_batch_ops;

#endif /* DMIO_LEG_CONNECTION_PRIVATE_H */
