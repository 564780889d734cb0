/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The mounts of this node, and the device nodes of block volumes.  The kernel has all that state.
 */

#ifndef DMIO_CSI_MOUNTS_H
#define DMIO_CSI_MOUNTS_H

#include <sys/types.h>

#include "csi/call.h"

struct mount {
  bool exists, is_read_only;
  bool has_stopped; /* its file system takes no writes, after an error */
  dev_t device;     /* of its file system */
  char type[16];
  char root[64]; /* what is mounted of that: "/", or the path of a device node */
};

/* The topmost one.  This does not touch its file system, which may hang. */
extern struct mount mounts_at (const char *path);
/* True if B is a mount of A, or of a part of it. */
extern bool mounts_are_alike (const struct mount *a, const struct mount *b);
/* Where else than at EXCEPT the same is mounted, to be freed with g_free; or NULL. */
extern char *mounts_find_other (const struct mount *m, const char *except);

/* PATH is made, as a file or a directory like SOURCE. */
extern bool mounts_bind (struct call *c, const char *source, const char *path, bool is_read_only);
/* A frozen file system would outlive its mounts.  Any other is left as it is. */
extern void mounts_thaw (const char *path);
extern bool mounts_unmount (struct call *c, const char *path);
/* If the mount is busy, its file system lasts until it is out of use. */
extern bool mounts_unmount_lazily (struct call *c, const char *path);
/* A pod with a hostPath has private copies of the mounts that it found at its start.  End those at
 * the directory PATH, where nothing is mounted here. */
extern bool mounts_drop_copies (struct call *c, const char *path);

/* True if a file system has DEVICE, even in another namespace, or while it is being unmounted. */
extern bool mounts_have_device (const char *device);
/* The next reads reach the volume.  The cache of a device lasts while anybody has it open. */
extern bool mounts_drop_cache (struct call *c, const char *device);

/* A staged block volume has two device nodes of its own.  The read-only one is a loop device on the
 * other.  That keeps DEVICE open, so no other volume gets its number while a pod may know it.
 */
extern char *mounts_node (const char *name, bool is_read_only);
/* What a mount of either node is like.  It exists if the volume has them. */
extern struct mount mounts_of_nodes (const char *name);
/* Repeat it when DEVICE has grown. */
extern bool mounts_hold_device (struct call *c, const char *name, const char *device);
extern bool mounts_release_device (struct call *c, const char *name);

#endif /* DMIO_CSI_MOUNTS_H */
