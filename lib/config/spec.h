/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A leg or a copy of the log as the user names it: a path, a tag (tag.h) or an NBD URI, and
 * options.
 */

#ifndef DMIO_SPEC_H
#define DMIO_SPEC_H

#include <sys/stat.h>

#include "dm-io.h"
#include "config/owner.h"

/* Does not change after it was parsed.  Freed with the last reference. */
struct spec {
  const char *what; /* "region" or "log copy" */
  char *text;       /* as given but without name=, for messages */
  char *device;     /* path or URI; for a tag or "~/", the path that it means */
  char *options;    /* as given, from the first option's comma on */
  char *absolute;   /* device, with absolute paths: for any directory */
  bool is_log;      /* a log copy */
  bool is_uri;
  bool is_absent; /* a tag that no device has: see spec_parse_at_start */
  bool has_sector, has_count, has_write_mostly, has_timeout;
  sector_t sector, count; /* 0 if not given */
  unsigned int direct;    /* 0, DM_BDEV_DIRECT or DM_BDEV_BUFFERED */
  unsigned int timeout;   /* seconds; 0: that of the volume */
  bool write_mostly;
  char *name; /* NULL if not given */

  /* If it is a replica on a machine (machine.h); else NULL. */
  char *machine;    /* its address; also set if the URI has no export name */
  char *volume;     /* the name of the replica */
  const char *role; /* REPLICA_LEG or REPLICA_LOG */

  int refs; /* not GLib's counted box, whose ordering ThreadSanitizer cannot see */
};

/* Parse TEXT.  The result is to be released with spec_unref.  Returns NULL if TEXT is
 * wrong, with a message in *ERROR, unless ERROR is NULL.  A copy of the log can have
 * fewer options than a leg.  All functions here can be called by many threads.
 */
extern struct spec *spec_parse_region (const char *text, char **error);
extern struct spec *spec_parse_log (const char *text, char **error);
/* The same, but a tag that no device has is a disk that is missing, and no mistake. */
extern struct spec *spec_parse_at_start (const char *text, bool is_log, char **error);
extern struct spec *spec_ref (struct spec *spec);
extern void spec_unref (struct spec *spec);

/* The type of a variable that is released at the end of its scope: AUTO_SPEC *spec = ... */
#define AUTO_SPEC __attribute__ ((cleanup (spec_release))) struct spec
static inline void
spec_release (struct spec **spec)
{
  spec_unref (*spec);
}

/* sandbox.c: The end of a message, as a constant, if systemd's sandbox keeps this process from
 * using PATH; else "".  PATH may be NULL.
 */
extern const char *sandbox_hint (const char *path);

/* refuse, with a message that begins with what SPEC is, and its text. */
#define spec_refuse(error, spec, fmt, ...)                                                         \
  refuse (error, "%s '%s': " fmt "%s", (spec)->what, (spec)->text, ##__VA_ARGS__,                  \
          sandbox_hint ((spec)->absolute))

/* The value of timeout=, of a leg or of a volume. */
extern bool spec_parse_timeout (const char *text, unsigned int *seconds, char **error);

/* False if SPEC is a relative path, which a running server cannot use. */
extern bool spec_is_absolute (const struct spec *spec, char **error);

/* True if TEXT can be the name of a leg; else *ERROR is a message, to be freed with g_free. */
extern bool spec_is_name (const char *text, char **error);

/* True if a name that A or B was given also means the other. */
extern bool spec_names_clash (const struct spec *a, const struct spec *b);

/* The absolute path, with symbolic links resolved as far as it exists.  To be freed with
 * g_free.
 */
extern char *spec_canonical_path (const struct spec *spec);

/* True if SPEC, which may be NULL, is a replica with that ROLE. */
extern bool spec_has_role (const struct spec *spec, const char *role);

/* True if both are paths, and the same when symbolic links are resolved. */
extern bool spec_is_same_path (const struct spec *a, const struct spec *b);

/* New specs, or NULL: all of the file or disk at PATH; SPEC with its options at another PATH; the
 * leg SPEC, which has no sector=, from SECTOR on; and a copy of the log on the device of SPEC.
 */
extern struct spec *spec_of_path (const char *path, bool is_log);
extern struct spec *spec_moved_to (const struct spec *spec, const char *path);
extern struct spec *spec_region_from (const struct spec *spec, sector_t sector);
extern struct spec *spec_log_on (const struct spec *spec, sector_t sector, sector_t count);

/* For a member that is away, while another device has its name: SPEC on a path that leads nowhere.
 */
#define SPEC_NOWHERE " (not found)"
extern struct spec *spec_nowhere (const struct spec *spec);

/* An array that releases its specs. */
extern GPtrArray *spec_array_new (void);

/* The SPEC of a path or URI, followed by OPTIONS; to be freed with g_free. */
extern char *spec_quote (const char *path, const char *options);
/* A SPEC that means the same in every directory, to be freed with g_free. */
extern char *spec_absolute_text (const struct spec *spec);

/* Those options of SPEC that the log records besides its id, to be freed with g_free. */
extern char *spec_recorded_options (const struct spec *spec);
/* Replace *SPEC by one that has those of these RECORDED options, which may be NULL, that it does
 * not give itself; count= only WITH_COUNT, as leaving that out means all of the device.
 */
extern void spec_inherit (struct spec **spec, const char *recorded, bool with_count);

/* The id by which the log recognises a leg: its absolute path or URI, and its first
 * sector if that is not 0.  Symbolic links are not resolved: the leg is whatever they lead to
 * when it is opened.  To be freed with g_free.
 */
extern char *spec_id (const struct spec *spec);

/* The id that releases up to 0.2.0 gave the leg, if that is another one and nothing is there:
 * they removed ".." from the text of a path.  Else NULL.  To be freed with g_free.
 */
extern char *spec_former_id (const struct spec *spec);

/* True if two ids lead to the same location now, perhaps through symbolic links. */
extern bool spec_ids_meet (const char *a, const char *b);

/* Set *REGION to the sectors of the open device BDEV that SPEC means.  Returns false if the
 * device does not have them, with a message in *ERROR, to be freed with g_free.
 */
extern bool spec_resolve (const struct spec *spec, struct block_device *bdev,
                          struct io_region *region, char **error);

#endif /* DMIO_SPEC_H */
