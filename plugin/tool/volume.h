/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A volume in this process: one that is being made, or one that is only read (L9). */

#ifndef DMIO_TOOL_VOLUME_H
#define DMIO_TOOL_VOLUME_H

#include "volume/volume.h"

struct own_volume {
  struct volume *volume; /* NULL if it is refused */
  char *error;           /* then: why */
  GPtrArray *said;       /* its warnings and messages, until own_volume_clear */
  GLogLevelFlags least;  /* the least level of those */
  bool is_dry_run;       /* see struct volume_owner */
};

/* Assemble the volume with these PARAMETERS.  FILLS is that of struct volume_owner.  *OWN is all
 * zero but for the last two fields, and is to be cleared in any case.
 */
extern bool own_volume_open (struct own_volume *own, const GPtrArray *parameters, bool fills);
extern void own_volume_clear (struct own_volume *own);

/* Append KEY=VALUE to PARAMETERS, which frees it. */
extern void own_volume_add (GPtrArray *parameters, const char *key, const char *value);

#endif /* DMIO_TOOL_VOLUME_H */
