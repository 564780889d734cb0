/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* dir=: the replicas of many volumes.  That of the volume NAME is the directory NAME, whose files
 * leg.img and log.img are the exports NAME/leg and NAME/log.  Any thread can call these functions,
 * but for the first three.
 */

#ifndef DMIO_DIRECTORY_H
#define DMIO_DIRECTORY_H

#include <glib.h>

#include "leg/export.h"

#define DIRECTORY_MAX_REPLICAS 1000
#define DIRECTORY_MAX_SIZE (UINT64_C (64) << 40)

struct directory;

struct directory_options {
  char *path; /* absolute */
  unsigned int direct, max_replicas;
  uint64_t max_size; /* of a leg, in bytes */
};

/* OPTIONS must live as long as the result.  NULL after report_error. */
extern struct directory *directory_open (const struct directory_options *options);

/* As for each export.  D may be NULL. */
extern void directory_seal (struct directory *d);
extern void directory_close (struct directory *d);

/* The export NAME, to be given back with directory_put; NULL if there is none, or after
 * report_error.  It stays open, so that it keeps its cache (Q3). */
extern struct export *directory_get (struct directory *d, const char *name);
extern void directory_put (struct directory *d, const char *name);

/* The names of all exports, in order. */
extern GPtrArray *directory_names (struct directory *d);

/* If the export NAME is a question (replica.h), the answer, to be freed with g_free; else NULL.
 * MAY_CHANGE: the client may write. */
extern char *directory_answer (struct directory *d, const char *name, bool may_change);

#endif /* DMIO_DIRECTORY_H */
