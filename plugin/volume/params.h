/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The parameters of the plugin, from the command line. */

#ifndef DMIO_PARAMS_H
#define DMIO_PARAMS_H

#include <stdbool.h>
#include <stdint.h>

#include "dm-mirror/dm-mirror.h"
#include "volume/spec.h"

enum params_init {
  INIT_NOT_SAID,
  INIT_CLEAN,                   /* the regions are alike */
  INIT_SYNC,                    /* copy the first over the others */
};

enum params_integrity { INTEGRITY_NOT_SAID, INTEGRITY_OFF, INTEGRITY_ON };
enum params_log_quorum { LOG_QUORUM_NOT_SAID, LOG_QUORUM_ANY, LOG_QUORUM_MAJORITY };

struct params {
  unsigned int given;           /* a bit for each known parameter: it was given */
  unsigned int num_regions;
  struct spec *regions[DM_IO_MAX_REGIONS];
  bool log_none;
  unsigned int num_logs;        /* 0: beside the regions */
  struct spec *logs[DM_IO_MAX_REGIONS];
  enum params_init init;
  uint64_t chunk;               /* bytes; 0: not said */
  unsigned int quorum;          /* 0: not said */
  enum dm_mirror_read read;
  unsigned int timeout;         /* seconds; 0: the default */
  enum params_log_quorum log_quorum;
  bool degraded;
  bool takeover;
  bool grow;
  char *control;                /* absolute path; NULL: no socket */
  uint64_t resync_rate;         /* bytes per second; 0: no limit */
  enum params_integrity integrity;
  uint64_t integrity_cache;     /* bytes; 0: not said */
};

/* Check and store one parameter.  Returns 0, or -1 after report_error. */
extern int params_set (struct params *params, const char *key,
                       const char *value);
/* When all have been set: do they go together?  Returns 0, or -1 after report_error. */
extern int params_check (const struct params *params);
extern void params_clear (struct params *params);

/* Shown by nbdkit dmio --help. */
#define PARAMS_HELP                                                     \
  "[region=]SPEC  (required) A region of the mirror, up to 64 times:\n" \
  "               PATH, NBD URI, UUID=, LABEL=, PARTUUID= or\n"         \
  "               PARTLABEL=, then any of\n"                            \
  "               ,sector=N ,count=N   from sector N on, N sectors of\n" \
  "                                    512 bytes\n"                     \
  "               ,direct=on|off       past the page cache or through\n" \
  "                                    it; default on for block\n"      \
  "                                    devices, off for files\n"        \
  "               ,write-mostly        read only if no other can be\n"  \
  "               ,name=NAME           in messages and for dmioctl\n"   \
  "               ',,' stands for a comma in the path or URI.\n"        \
  "init=clean     First start of a mirror: the regions are alike, or\n" \
  "init=sync      copy the first over the others.  (One of them is\n"   \
  "               required then, and refused later.)\n"                 \
  "log=SPEC       Where a copy of the log is, up to 64 times (default\n" \
  "               PATH.dmlog beside every region that is a file), or\n" \
  "log=none       remember no failed or interrupted write.\n"           \
  "log-quorum=majority\n"                                               \
  "               Serve only with more than half of the copies that\n"  \
  "               log= names, so that another host can take over; or\n" \
  "log-quorum=any with any one of them (default).\n"                    \
  "takeover=yes   Start although another server may be running, and\n"  \
  "               stop that.  Needs log-quorum=majority.\n"             \
  "chunk=SIZE     The log records changes in chunks of SIZE, a power\n" \
  "               of two (default 1M, more for large volumes).  Only\n" \
  "               with init=.\n"                                        \
  "degraded=yes   Start although a region in sync is missing.\n"        \
  "grow=yes       The volume becomes larger if all regions are.\n"      \
  "quorum=N       So many regions in sync must have a write (default\n" \
  "               1).\n"                                                \
  "resync-rate=SIZE\n"                                                  \
  "               Copy at most SIZE per second to regions that are\n"   \
  "               out of sync (default: no limit).\n"                   \
  "integrity=on   Keep a checksum of each block, and verify all that\n" \
  "               is read; until integrity=off.\n"                      \
  "integrity-cache=SIZE\n"                                              \
  "               Memory for checksums (default 64M).\n"                \
  "control=SOCKET Unix socket for dmioctl(1).\n"                        \
  "read=balance   Read from the region that can be expected to answer\n" \
  "               first (default), or\n"                                \
  "read=first     from the first that can be read.\n"                   \
  "timeout=SECS   How long an NBD server may take to connect and to\n"  \
  "               answer a request (default 30s)."

#endif /* DMIO_PARAMS_H */
