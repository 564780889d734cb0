/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The parameters of a leg server: see nbdkit-dmio-leg-plugin(1). */

#ifndef DMIO_LEG_OPTIONS_H
#define DMIO_LEG_OPTIONS_H

#include "leg/directory.h"

#define OPTIONS_HELP                                                                               \
  "[file=]PATH    The file or block device; or\n"                                                  \
  "dir=DIRECTORY  the replicas of any number of volumes.\n"                                        \
  "direct=on|off  Past the page cache or through it; default on for block\n"                       \
  "               devices, off for files.\n"                                                       \
  "terms=FILE     Where the highest term is kept (default PATH" FENCE_SUFFIX ";\n"                 \
  "               required for a block device).\n"                                                 \
  "trusted-network=yes\n"                                                                          \
  "               With dir=: serve on TCP without TLS.\n"                                          \
  "max-replicas=N With dir=: make no more replicas (default 1000),\n"                              \
  "max-size=SIZE  and no larger ones (default 64T)."

/* All zero before the first parameter.  Paths are absolute. */
struct options {
  char *file, *terms;
  struct directory_options dir; /* its direct holds for the file, too */
  bool is_trusted;
  char *only_for_dir; /* a parameter of that kind, if one was given */
};

/* Check and store one; check that they go together.  False after report_error. */
extern bool options_set (struct options *o, const char *key, const char *value);
extern bool options_complete (struct options *o);

extern void options_clear (struct options *o);

/* For .open: may this client be served?  False after report_error. */
extern bool options_admit (const struct options *o);

#endif /* DMIO_LEG_OPTIONS_H */
