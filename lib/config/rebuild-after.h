/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The setting rebuild-after= (Q19).  Its value is in nsec, and 0 if it is off. */

#ifndef DMIO_CONFIG_REBUILD_AFTER_H
#define DMIO_CONFIG_REBUILD_AFTER_H

#include "dm-log/record.h"

#define REBUILD_AFTER "rebuild-after"

extern bool rebuild_after_parse (const char *text, uint64_t *nsec, char **error);
extern uint64_t rebuild_after_recorded (const struct record *record);
/* True if SETTING, which is KEY=VALUE, has this key. */
extern bool rebuild_after_is_key_of (const char *setting);

#endif /* DMIO_CONFIG_REBUILD_AFTER_H */
