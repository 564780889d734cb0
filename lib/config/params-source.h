/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Where parameters come from: the command line, and for those that it does not have, the file of
 * config=.  Used by one thread, at the start.
 */

#ifndef DMIO_VOLUME_PARAMS_SOURCE_H
#define DMIO_VOLUME_PARAMS_SOURCE_H

#include "config/params.h"

struct params_source;

/* Fills in PARAMS, which has to outlive it. */
extern struct params_source *params_source_new (struct params *params);
extern void params_source_free (struct params_source *source);

/* One parameter of the command line; and after the last, those of the file, and params_check. */
extern bool params_source_set (struct params_source *source, const char *key, const char *value,
                               char **error);
extern bool params_source_complete (struct params_source *source, char **error);

/* If *ERROR is about a parameter from the file, put file and line before it.  Returns false. */
extern bool params_source_locate (const struct params_source *source, char **error);

#endif /* DMIO_VOLUME_PARAMS_SOURCE_H */
