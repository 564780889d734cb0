/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What is known of the device of 'dmioctl attach'.  Its processes write that to a file, which
 * outlives them, and which the server and dmioctl read.  For the control socket DIR/control the
 * file is DIR@attach/state.  It has lines KEY=VALUE; the last line of a key counts.  The relay
 * holds a record lock on the file.
 */

#ifndef DMIO_CONTROL_ATTACHMENT_H
#define DMIO_CONTROL_ATTACHMENT_H

#include <glib.h>
#include <stdint.h>
#include <sys/types.h>

#define ATTACHMENT_DEVICE "device"
#define ATTACHMENT_INSTANCE "instance"
#define ATTACHMENT_RUN "run"
#define ATTACHMENT_FAILURE "failure"
#define ATTACHMENT_ENDING "ending"
#define ATTACHMENT_OWNER "owner"
#define ATTACHMENT_GUEST "guest" /* with one of the next two */
#define ATTACHMENT_INCOMING "incoming"
#define ATTACHMENT_SETTLED "settled"

/* The failure of a device whose run has ended (D1). */
#define ATTACHMENT_STALE                                                                           \
  "another server has had the volume since it was attached, or the volume was set back, so what "  \
  "is cached of it is outdated"

struct attachment {
  char *device;      /* such as /dev/nbd0, or a user's file; NULL: there is none */
  char *run_id;      /* see volume/run.h; NULL: not known */
  char *failure;     /* why it gives errors for good, or NULL */
  pid_t relay;       /* 0 if it has ended, or is in another PID namespace */
  char *owner;       /* the guest for which libvirt's hook has attached it, or NULL */
  bool is_for_guest; /* see 'dmioctl attach --guest' */
  bool is_incoming;  /* such a device, until a write through it has succeeded (G2) */

  /* For whoever takes the device away.  These are also set after an end that was asked for. */
  char *last_device;
  char *change_lock; /* the file to lock while that device is changed */
  uint64_t instance; /* tells it from later devices with its number; 0: an earlier release's */
  bool is_served;    /* the relay lives */
  bool is_ending;    /* its end was asked for */
};

/* Returns the path of the file, to be freed with g_free; NULL if CONTROL has another name. */
extern char *attachment_path (const char *control);

/* The relay must not call this: closing the file would release its lock. */
extern void attachment_read (const char *control, struct attachment *a);
/* The same for the device of the snapshot NAME of that mirror. */
extern void attachment_read_snapshot (const char *control, const char *name, struct attachment *a);
extern void attachment_clear (struct attachment *a);
#define AUTO_ATTACHMENT __attribute__ ((cleanup (attachment_clear))) struct attachment

/* True if A is a guest's device that is being made or works. */
extern bool attachment_serves_guest (const struct attachment *a);

/* The server at CONTROL ends because a guest's volume moves, which is nothing to warn of.  The
 * second is true if that was within the last SECONDS.
 */
extern void attachment_note_move (const char *control);
extern bool attachment_has_moved (const char *control, unsigned int seconds);

/* The kernel's names for DEVICE and then for all that is stacked on it, in an array that frees
 * them.
 */
extern GPtrArray *attachment_list_stack (const char *device);

/* Where DEVICE is mounted, also by way of partitions, LVM or LUKS, in an array that frees them.
 * Swap is listed as ATTACHMENT_SWAP.  This touches no file system that could hang.
 */
#define ATTACHMENT_SWAP "[SWAP]"
extern GPtrArray *attachment_list_mounts (const char *device);

/* The mount points of the one device NAME that no other mount hides, likewise. */
extern GPtrArray *attachment_list_visible_mounts (const char *name);

/* The kernel's name for the block device that LINK, /proc/PID/fd/N, stands for, to be freed with
 * g_free; or NULL. */
extern char *attachment_name_of_descriptor (const char *link);

#endif /* DMIO_CONTROL_ATTACHMENT_H */
