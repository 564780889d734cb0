/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Makes a new mirror in this process; a server then starts it like any other.  The order of the
 * steps ensures that a refusal loses nothing: all locations are inspected; files are made; and only
 * then is anything overwritten.  Errors go to the task (offline.h).
 */

#ifndef DMIO_CREATE_CREATE_H
#define DMIO_CREATE_CREATE_H

#include "backup/point.h"
#include "offline/offline.h"

/* The image of --from.  It is only read.  The caller sets the first two fields. */
struct source_image {
  struct task *task;
  bool salvage;             /* copy it even if it is damaged or not consistent */
  struct spec *spec;        /* NULL: there is no image */
  struct own_volume source; /* if the image is a leg: the volume that is read instead (L9) */
  struct point *point;      /* if it is a restore point: that is read instead */
  struct io_region region;  /* else its whole blocks */
  uint64_t size;            /* bytes; a file can end within a sector */
  bool is_raw;              /* it is no leg and no restore point */
  bool has_4k_sectors;      /* its partition table needs the same in the copy */
  char *holds;              /* see contents_describe */
  struct damage_list *lost; /* what must not be read from that region; or NULL */
};

/* TEXT is a SPEC, as are the TARGETS that it is copied to, which end with NULL.  The image is
 * locked against writers until it is closed.  Fails if the image cannot be read, is in use, or is
 * not raw; and without salvage, if it is a backup or a leg that is not consistent.
 */
extern bool source_image_open (struct source_image *image, const char *text, char *const *targets);
/* The same for POINT, which it takes over, and which the user calls TEXT. */
extern bool source_image_of_point (struct source_image *image, const char *text,
                                   struct point *point);
extern void source_image_close (struct source_image *image);

/* The caller sets the fields up to the empty line, and the others to zero. */
struct creation {
  struct task *task;
  const char *name, *state, *owner; /* the parameters of the volume; owner may be NULL */
  const char *size_text;            /* --size, or NULL */
  uint64_t wanted;                  /* its value, or 0 */
  const char *rebuild_after;        /* that setting, or NULL */
  bool overwrite, no_integrity;
  bool is_thick;       /* that is recorded; the caller allocates the legs */
  bool has_named_logs; /* --log */
  bool is_shared;      /* the locations are on machines */
  struct source_image image;
  const char *snapshot;   /* the MIRROR@NAME of the image, if that is one; else NULL */
  GPtrArray *legs, *logs; /* the SPECs of the members; creation_prepare adds them */
  GPtrArray *locations;   /* empty; creation_add puts the legs there, then the copies of the log */

  unsigned int num_legs;
  struct devices *devices; /* of the locations, while they are open */
  uint64_t size;           /* of the volume, in bytes */
};

/* Takes L, which the user has named as TEXT.  Fails if it clashes with the image or with an earlier
 * location. */
extern bool creation_add (struct creation *c, struct location *l, const char *text);
/* True if no leg has room for its own log copy. */
extern bool creation_lacks_log (const struct creation *c);
/* Check, make and empty the locations. */
extern bool creation_prepare (struct creation *c);
/* Make the mirror, and copy the image into it.  Without locations, the one leg keeps its data.
 * Returns the UUID, to be freed with g_free.
 */
extern char *creation_make (const struct creation *c);
/* True if the new mirror needs no resync. */
extern bool creation_is_in_sync (const struct creation *c);
/* Give the locations back, after creation_prepare or any later step has failed. */
extern void creation_undo (struct creation *c);

#endif /* DMIO_CREATE_CREATE_H */
