/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The connections whose content is an answer, and not the data of an export. */

#include <config.h>

#include <string.h>

#include "cluster/machine-keys.h"
#include "cluster/survey-format.h"
#include "leg/connections/connection-private.h"

static char *
describe_answer (const struct leg_connection *c)
{
  return g_strdup ("the answer of a leg server");
}

/*----------------------------------------------------------------------
 * An answer that is ready when the client has connected
 */

static int64_t
answer_size (const struct leg_connection *c)
{
  return (int64_t)(g_bytes_get_size (c->answer) / DM_IO_SECTOR_SIZE + 1) * DM_IO_SECTOR_SIZE;
}

static int
read_answer (struct leg_connection *c, void *data, uint32_t count, uint64_t offset)
{
  gsize size;
  const char *answer = g_bytes_get_data (c->answer, &size);

  memset (data, 0, count);
  memcpy (data, answer + MIN (offset, size), MIN (count, size - MIN (offset, size)));
  return 0;
}

const struct leg_connection_ops connection_answer_ops = {
  .describe = describe_answer,
  .size = answer_size,
  .read = read_answer,
};

/*----------------------------------------------------------------------
 * Keys: each order that is written gets a new answer
 */

static int64_t
keys_size (const struct leg_connection *c)
{
  return KEYS_BYTES;
}

/* nbdkit passes on no write of a read-only server. */
static int
take_order (struct leg_connection *c, const void *data, uint32_t count, uint64_t offset)
{
  g_autofree char *order = g_strndup (data, MIN (count, DM_IO_SECTOR_SIZE));
  char *answer = keys_answer (c->server->keys, order, nbdkit_is_tls () == 1, true);

  g_bytes_unref (c->answer);
  c->answer = g_bytes_new_take (answer, strlen (answer));
  return 0;
}

const struct leg_connection_ops connection_keys_ops = {
  .describe = describe_answer,
  .size = keys_size,
  .read = read_answer,
  .write = take_order,
};

/*----------------------------------------------------------------------
 * The survey, which the logs of the replicas follow
 */

static int64_t
survey_size (const struct leg_connection *c)
{
  return (int64_t)((g_strv_length (c->surveyed) + 1) * SURVEY_STRIDE);
}

static int
read_survey (struct leg_connection *c, void *data, uint32_t count, uint64_t offset)
{
  if (offset + count <= SURVEY_STRIDE)
    return read_answer (c, data, count, offset);
  if (offset % SURVEY_STRIDE + count > SURVEY_STRIDE)
    return connection_reply (EINVAL);
  return connection_reply (surveyor_read_log (c->server->surveyor,
                                              c->surveyed[offset / SURVEY_STRIDE - 1], data, count,
                                              offset % SURVEY_STRIDE));
}

const struct leg_connection_ops connection_survey_ops = {
  .describe = describe_answer,
  .size = survey_size,
  .read = read_survey,
};

/*----------------------------------------------------------------------
 * The restore points of an export
 */

static int64_t
points_size (const struct leg_connection *c)
{
  return POINTS_BYTES;
}

static int
read_points (struct leg_connection *c, void *data, uint32_t count, uint64_t offset)
{
  points_read (c->points, data, count, offset);
  return 0;
}

static int
write_points (struct leg_connection *c, const void *data, uint32_t count, uint64_t offset)
{
  return points_write (c->points, c->export, data, count, offset) ? 0 : -1;
}

const struct leg_connection_ops connection_points_ops = {
  .describe = describe_answer,
  .size = points_size,
  .read = read_points,
  .write = write_points,
};

/*----------------------------------------------------------------------
 * The digests of an export, and the checksums with which it was written
 */

static int64_t
size_of_digests (const struct leg_connection *c)
{
  return (int64_t)c->digests_size;
}

static int
read_digests (struct leg_connection *c, void *data, uint32_t count, uint64_t offset)
{
  struct recent_writes *only = c->only_recent ? export_recent (c->export) : NULL;

  if (!request_is_aligned ("read", count, offset, DM_IO_SECTOR_SIZE))
    return -1;
  return connection_reply (digests_read (c->bdev, c->digests_size, only, data, count, offset));
}

static int
read_written (struct leg_connection *c, void *data, uint32_t count, uint64_t offset)
{
  if (!request_is_aligned ("read", count, offset, DM_IO_SECTOR_SIZE))
    return -1;
  return connection_reply (digests_read_written (export_written (c->export), data, count, offset));
}

const struct leg_connection_ops connection_digests_ops = {
  .describe = connection_describe,
  .size = size_of_digests,
  .read = read_digests,
};

const struct leg_connection_ops connection_written_ops = {
  .describe = connection_describe,
  .size = size_of_digests,
  .read = read_written,
};
