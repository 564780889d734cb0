/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Compares what inspect/identity.h finds and the log records. */

#ifndef DMIO_SAME_IDENTITY_H
#define DMIO_SAME_IDENTITY_H

#include <stdbool.h>
#include <string.h>

/* With these begins the identity of a file, an export and a leg on a labelled disk; all others are
 * of bare block devices.
 */
#define IDENTITY_FILE "file:"
#define IDENTITY_EXPORT "nbd:"
#define IDENTITY_LABEL "label:"

/* The last part of a file's identity.  It cannot always be had, and older logs lack it. */
#define IDENTITY_FILE_SYSTEM ",fs="

/* The last part of an export's identity, if its leg server has a label and has been asked. */
#define IDENTITY_REPLICA ",replica="

/* IDENTITY may be NULL. */
static inline bool
identity_is (const char *identity, const char *kind)
{
  return identity != NULL && strncmp (identity, kind, strlen (kind)) == 0;
}

/* That part of IDENTITY, or NULL. */
static inline const char *
identity_replica (const char *identity)
{
  if (identity == NULL || !identity_is (identity, IDENTITY_EXPORT))
    return NULL;
  return strstr (identity, IDENTITY_REPLICA);
}

/* Is LONGER the same as SHORTER, and names the file system or the replica as well? */
static inline bool
identity_completes (const char *longer, const char *shorter)
{
  return shorter != NULL && identity_is (longer, shorter) &&
         identity_is (longer + strlen (shorter), identity_is (shorter, IDENTITY_FILE) ?
                                                   IDENTITY_FILE_SYSTEM :
                                                   IDENTITY_REPLICA);
}

/* NULL, which is "not known", is neither the same as any nor another.  A replica is the same at any
 * address.
 */
static inline bool
same_identity (const char *a, const char *b)
{
  const char *of_a = identity_replica (a), *of_b = identity_replica (b);

  if (of_a != NULL && of_b != NULL)
    return strcmp (of_a, of_b) == 0;
  return a != NULL && b != NULL &&
         (strcmp (a, b) == 0 || identity_completes (a, b) || identity_completes (b, a));
}

static inline bool
other_identity (const char *a, const char *b)
{
  return a != NULL && b != NULL && !same_identity (a, b);
}

#endif /* DMIO_SAME_IDENTITY_H */
