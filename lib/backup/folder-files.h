/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Restore points are files in a folder: FILE.dmpoints beside a leg or the image of a backup, which
 * is the base file, or a directory with that suffix and no base.  This module carries out requests
 * on a folder of this machine, for folder.h and for leg servers.  It has no state.
 */

#ifndef DMIO_BACKUP_FOLDER_FILES_H
#define DMIO_BACKUP_FOLDER_FILES_H

#include <stdint.h>

/* After an export name, and before any text: a process opens each URI only once.
 * nbdkit-dmio-leg-plugin(1) describes the protocol. */
#define FOLDER_EXPORT "@points="
#define FOLDER_MAGIC "DMIO PTS"

#define FOLDER_MAX_DATA (UINT64_C (1) << 20)
/* One request copies or digests at most so many bytes, to end within a timeout. */
#define FOLDER_MAX_WORK (UINT64_C (16) << 20)

/* The name of the base file, which is only read. */
#define FOLDER_BASE ""

/* The protocol has these numbers.  All numbers in the data are little endian. */
enum folder_op {
  FOLDER_LIST = 1, /* returns the names, each with a newline */
  FOLDER_SPACE,    /* returns struct folder_space; with an OFFSET, the reserve counts as free */
  FOLDER_ROOM,     /* returns the bytes that only this file has; or of UNIT bytes at OFFSET */
  FOLDER_READ,
  FOLDER_DIGESTS,  /* of extents of UNIT bytes from OFFSET on, as the medium has them */
  FOLDER_PIN,      /* the point with the number OFFSET is being read, until the connection ends */
  FOLDER_TEST_PIN, /* fails with EBUSY then */

  /* These change the folder, and return nothing. */
  FOLDER_CREATE, /* a file of OFFSET zero bytes, in the place of any other */
  FOLDER_WRITE,
  FOLDER_COPY, /* each struct folder_range, from the file OTHER; by a clone if possible */
  FOLDER_SYNC,
  FOLDER_RENAME, /* to OTHER, durably */
  FOLDER_REMOVE, /* durably; it need not exist */
  /* UNIT struct folder_range, and then their bytes, in which FROM counts.  Earlier releases fail
   * with ENOTSUP. */
  FOLDER_SCATTER,
};

struct folder_range {
  uint64_t from, to, length;
};

struct folder_space {
  uint64_t free; /* bytes beyond the reserve */
  uint64_t device, can_clone;
};

struct folder_request {
  uint64_t op, offset;
  uint64_t length; /* of the data */
  uint64_t unit;
  uint64_t keeps_reserve; /* fail with ENOSPC rather than take the last room from the legs */
  char name[128], other[128];
};

/* The first sector of a request to a leg server, and of its reply.  The data follows. */
struct folder_message {
  char magic[8];
  uint64_t serial; /* random at first, and one more with each request of the connection */
  uint64_t error;
  struct folder_request request;
  char owner[192]; /* of the term that the leg server has to obey, for a change */
};

/* Each request opens its file anew, so no sync would tell that the file system has lost its cache
 * and was mounted again.  Therefore a writer keeps the folder open.  Its file system can then
 * return only with another device number, and writes and syncs fail with ESTALE.  All zero at
 * first.
 */
struct folder_mount {
  uint64_t device; /* atomic; 0: nothing is open */
  int fd;
};

extern void folder_mount_release (const struct folder_mount *mount);

/* Between little endian and the order of this machine. */
extern void folder_message_swap (struct folder_message *m);
extern struct folder_range folder_range_swap (struct folder_range range);

/* LOCATION is the path of the base file, or of a folder without one.  These return 0 or an errno:
 * EMEDIUMTYPE if the base is no regular file, and ENOENT if neither it nor the folder is there.
 */
extern int folder_files_run (const char *location, struct folder_mount *mount,
                             const struct folder_request *r, void *data);
/* A number for the device and inode of the folder; 0 if it is not there. */
extern uint64_t folder_files_identity (const char *location);
/* True for the name of the image of any snapshot, or of a file beside that. */
extern bool folder_files_is_snapshot (const char *name);
/* Remove the snapshots, and the folder unless it has other files.  STAYS may be NULL. */
extern int folder_files_remove_all (const char *location,
                                    bool (*stays) (const char *path, const void *context),
                                    const void *context);

/* FOLDER_PIN, which lasts until *FD is closed.  That is -1 at first. */
extern int folder_files_pin (const char *location, uint64_t number, int *fd);

/* Prepare the empty file FD for clones of the file SOURCE. */
extern void folder_files_match (int fd, int source);

#endif /* DMIO_BACKUP_FOLDER_FILES_H */
