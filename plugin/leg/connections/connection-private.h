/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the files of a connection share. */

#ifndef DMIO_LEG_CONNECTION_PRIVATE_H
#define DMIO_LEG_CONNECTION_PRIVATE_H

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

/* The description of the export. */
extern char *connection_describe (const struct leg_connection *c);

#endif /* DMIO_LEG_CONNECTION_PRIVATE_H */
