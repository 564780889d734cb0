/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The export by which a leg server with dir= tells all that it has, over one connection.
 *
 * It begins with SURVEY_MAGIC and a key file, which a NUL ends.  That has a group for each replica,
 * and SURVEY_MACHINE.  The log of the Nth replica begins at N * SURVEY_STRIDE, so the leg server
 * need not know its format.  Readers ignore keys that they do not know.
 */

#ifndef DMIO_CLUSTER_SURVEY_FORMAT_H
#define DMIO_CLUSTER_SURVEY_FORMAT_H

#include <glib.h>

#include "block-device/term.h"

#define SURVEY_EXPORT "@survey"
#define SURVEY_SET_DRAINED "@drained=" /* a command like those of replica.h; "yes" or "no" */
#define SURVEY_MAGIC "dmio-leg surveys\n"
#define SURVEY_STRIDE (UINT64_C (128) << 20)

/* No replica can have this name.  Sizes are in bytes. */
#define SURVEY_MACHINE "@machine"
#define SURVEY_ID "id"
#define SURVEY_VERSION "version"
#define SURVEY_HOST "host"
#define SURVEY_BOOT "boot"       /* the boot id of its kernel */
#define SURVEY_PROCESS "process" /* a random id, which tells a clone from a second address */
#define SURVEY_ZONE "zone"
#define SURVEY_AWAY "away"                   /* a list: see machines/away-format.h */
#define SURVEY_WRITE_ERROR "write-error"     /* why a test write has failed; also of a replica */
#define SURVEY_WRITE_PENDING "write-pending" /* it has not ended yet, so ask again */
#define SURVEY_READ_ONLY "read-only"
#define SURVEY_DRAINED "drained"
#define SURVEY_CAPACITY "capacity"
#define SURVEY_FREE "free"
#define SURVEY_PROMISED "promised"
#define SURVEY_RESERVED "reserved-" /* before the name of a replica, which need not exist */
#define SURVEY_CLONES "clones"
#define SURVEY_DEVICE "device"
#define SURVEY_MAX_REPLICAS "max-replicas"
#define SURVEY_MAX_SIZE "max-size"
#define SURVEY_TOMBSTONE "tombstone-" /* before the UUID of a volume: see machine_delete */

/* Of a replica.  One that hangs has no other key. */
#define SURVEY_HANGS "hangs"
#define SURVEY_LEG "leg" /* the description of that export */
#define SURVEY_LOG "log"
#define SURVEY_SIZE "-size" /* after one of those two */
#define SURVEY_USED "-used"
#define SURVEY_POINTS "-points"
#define SURVEY_FULL_POINTS "-full-points"
#define SURVEY_SHARED "-shared"
#define SURVEY_SILENCE "-silence"
#define SURVEY_NOTE "note-" /* before the key of REPLICA_NOTE */

struct survey_export {
  uint64_t size;    /* 0: there is no such export */
  uint64_t used;    /* by its file; 0 if that is not known */
  uint64_t silence; /* msec since the owner of its term was heard; 0 if that is not known */
  struct term_report report;
  /* What its restore points take beyond USED, and what they would take without clones. */
  uint64_t points, full_points;
  uint64_t shared; /* the part of USED that clones have too */
};

/* ROLE is SURVEY_LEG or SURVEY_LOG. */
extern struct survey_export survey_parse_export (GKeyFile *keys, const char *replica,
                                                 const char *role);

/* The file that has SURVEY_BOOT. */
#define BOOT_ID "/proc/sys/kernel/random/boot_id"

#endif /* DMIO_CLUSTER_SURVEY_FORMAT_H */
