/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The parameters of a volume, from the command line: see nbdkit-dmio-plugin(1). */

#ifndef DMIO_VOLUME_PARAMS_H
#define DMIO_VOLUME_PARAMS_H

#include "dm-mirror/dm-mirror.h"
#include "volume/spec.h"

enum params_init {
  INIT_NOT_SAID,
  INIT_CLEAN, /* the regions are alike */
  INIT_SYNC,  /* copy the first over the others */
};

enum params_integrity { INTEGRITY_NOT_SAID, INTEGRITY_OFF, INTEGRITY_ON };
enum params_log_quorum { LOG_QUORUM_NOT_SAID, LOG_QUORUM_ANY, LOG_QUORUM_MAJORITY };

/* All zero before the first parameter. */
struct params {
  unsigned int given; /* a bit for each known parameter: it was given */
  unsigned int num_regions;
  struct spec *regions[DM_IO_MAX_REGIONS];
  bool log_none;
  unsigned int num_logs; /* 0: the copies are sidecars of the regions */
  struct spec *logs[DM_IO_MAX_REGIONS];
  enum params_init init;
  uint64_t chunk;      /* bytes; 0: not said */
  unsigned int quorum; /* 0: not said */
  enum dm_mirror_read read;
  unsigned int timeout; /* seconds; 0: the default */
  enum params_log_quorum log_quorum;
  bool degraded, takeover, grow;
  bool readonly;
  char *control;        /* absolute path; NULL: no socket */
  uint64_t resync_rate; /* bytes per second; 0: no limit */
  enum params_integrity integrity;
  uint64_t integrity_cache; /* bytes; 0: not said */
};

/* Check and store one parameter; and when all have been set, check that they go together. */
extern bool params_set (struct params *params, const char *key, const char *value, char **error);
extern bool params_check (const struct params *params, char **error);
extern void params_clear (struct params *params);

#endif /* DMIO_VOLUME_PARAMS_H */
