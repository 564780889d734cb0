/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* How a volume is to be used: a volume capability of CSI. */

#ifndef DMIO_CSI_ACCESS_H
#define DMIO_CSI_ACCESS_H

#include "csi/call.h"

struct access {
  bool is_block, is_read_only;
  bool is_exclusive;   /* for one pod only */
  const char *fs_type; /* "ext4" or "xfs"; NULL: whichever it has, and ext4 for a blank one */
  char *options;       /* for mount(8), each with a comma before it */
};

extern void access_clear (struct access *a);
#define AUTO_ACCESS __attribute__ ((cleanup (access_clear))) struct access

/* OBJECT may be NULL.  Fails for what the driver cannot do. */
extern bool access_parse (struct call *c, GVariant *object, struct access *a);

/* Checks all of the request, and sets *LEAST to the smallest size that they can have. */
extern bool access_check_all (struct call *c, int64_t *least);

#endif /* DMIO_CSI_ACCESS_H */
