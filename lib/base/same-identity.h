/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Compares what volume/identity.h finds and the log records. */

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

/* IDENTITY may be NULL. */
static inline bool
identity_is (const char *identity, const char *kind)
{
  return identity != NULL && strncmp (identity, kind, strlen (kind)) == 0;
}

/* Is LONGER the same as SHORTER, and names the file system as well? */
static inline bool
identity_completes (const char *longer, const char *shorter)
{
  return identity_is (shorter, IDENTITY_FILE) && identity_is (longer, shorter) &&
         identity_is (longer + strlen (shorter), IDENTITY_FILE_SYSTEM);
}

/* NULL, which is "not known", is neither the same as any nor another. */
static inline bool
same_identity (const char *a, const char *b)
{
  return a != NULL && b != NULL &&
         (strcmp (a, b) == 0 || identity_completes (a, b) || identity_completes (b, a));
}

static inline bool
other_identity (const char *a, const char *b)
{
  return a != NULL && b != NULL && !same_identity (a, b);
}

#endif /* DMIO_SAME_IDENTITY_H */
