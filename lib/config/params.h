/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The parameters of a volume, from the command line: see nbdkit-dmio-plugin(1). */

#ifndef DMIO_VOLUME_PARAMS_H
#define DMIO_VOLUME_PARAMS_H

#include "dm-mirror/dm-mirror.h"
#include "config/spec.h"

/* "dmioctl upgrade" writes this parameter into a configuration. */
#define PARAMS_MIN_VERSION "min-version"

enum params_init {
  INIT_NOT_SAID,
  INIT_CLEAN, /* the legs are identical */
  INIT_SYNC,  /* copy the first over the others */
};

enum params_integrity { INTEGRITY_NOT_SAID, INTEGRITY_OFF, INTEGRITY_ON };
enum params_log_quorum { LOG_QUORUM_NOT_SAID, LOG_QUORUM_ANY, LOG_QUORUM_MAJORITY };

/* All zero before the first parameter. */
struct params {
  uint64_t given; /* a bit for each known parameter: it was given */
  unsigned int num_regions;
  struct spec *regions[DM_IO_MAX_REGIONS];
  bool log_none;
  unsigned int num_logs; /* 0: the copies are sidecars of the legs */
  struct spec *logs[DM_IO_MAX_REGIONS];
  enum params_init init;
  uint64_t size;       /* of a new volume, in bytes; 0: as its legs allow */
  uint64_t chunk;      /* bytes; 0: not said */
  unsigned int quorum; /* 0: not said */
  enum dm_mirror_read read;
  enum dm_mirror_slow slow;
  unsigned int timeout; /* seconds; 0: the default */
  enum params_log_quorum log_quorum;
  bool degraded, takeover, retry, grow, keep_legs;
  bool only_if_dead; /* takeover=if-dead; takeover is set, too */
  bool readonly, maintenance, label_disks, has_reconnect_window;
  bool degraded_auto;   /* degraded is set when the members have been looked for */
  char *control;        /* absolute path; NULL: no socket */
  uint64_t resync_rate; /* bytes per second; 0: no limit */
  enum params_integrity integrity;
  uint64_t integrity_cache;  /* bytes; 0: not said */
  char *name, *volume;       /* or NULL */
  char *journal;             /* absolute path, or NULL */
  char *state, *voters;      /* absolute paths, or NULL */
  uint64_t spare_after;      /* nsec; 0: not said */
  uint64_t dead_after;       /* nsec; 0: not said */
  uint64_t reconnect_window; /* nsec */
  struct record *settings;   /* those that were given, or NULL */
};

/* Check and store one parameter; and when all have been set, check that they go together. */
extern bool params_set (struct params *params, const char *key, const char *value, char **error);
extern bool params_check (const struct params *params, char **error);
/* The same for what depends on the number of legs, when all members have been looked for. */
extern bool params_check_members (const struct params *params, unsigned int regions, char **error);

/* Settings are the parameters that the log records (M1).  params_first_record adds those that were
 * given, for a new log or one that IS_UPGRADE of an older format; params_inherit takes the others
 * from the RECORD, and reports wrong ones to OWNER, unless that is NULL.  params_change_record
 * checks the SETTING, which is KEY=VALUE, or KEY= for none, and puts it into *RECORD.
 */
extern void params_first_record (const struct params *params, bool is_upgrade,
                                 struct record *record);
extern void params_inherit (struct params *params, const struct record *record,
                            const struct volume_owner *owner);
extern bool params_change_record (struct record *record, const char *setting, char **error);
/* The key of setting I, from 0; NULL if there are no more. */
extern const char *params_setting (unsigned int i);

extern void params_clear (struct params *params);

#endif /* DMIO_VOLUME_PARAMS_H */
