/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Whether a region is a leg or a log of another mirror, which need not be running.  Only a copy of
 * its log shows that: in the region, elsewhere on its device, or in a sidecar.  A backup counts,
 * too, of whatever mirror.  These functions only read, and any thread can call them.
 */

#ifndef DMIO_FOREIGN_H
#define DMIO_FOREIGN_H

#include "config/spec.h"

struct foreign {
  char *uuid;     /* of the mirror; NULL: none was found */
  char *evidence; /* such as "is the log of mirror UUID" */
  bool is_sure;   /* false: the log may be left over from a file that had this name */
};
extern void foreign_clear (struct foreign *foreign);

/* REGION is SPEC, open.  Logs with the UUID OWN, which may be NULL, do not count.  The result is to
 * be freed with foreign_clear.
 */
extern struct foreign foreign_find (const struct spec *spec, const struct io_region *region,
                                    const char *own);

#endif /* DMIO_FOREIGN_H */
