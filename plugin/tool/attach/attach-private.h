/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The parts of an attached device.  Functions that can fail exit with a message. */

#ifndef DMIO_ATTACH_PRIVATE_H
#define DMIO_ATTACH_PRIVATE_H

#include <stdint.h>
#include <sys/stat.h>

#include <libnbd.h>

#include "control/attachment.h"
#include "tool/attach/attach.h"
#include "tool/attach/client.h"
#include "tool/attach/guest-volume.h"
#include "tool/names.h"

/* snapshots.c: The device of a snapshot is that of a mirror called NAME@SNAPSHOT, which has the
 * server of NAME.
 */

/* As mirror_choose, but ARGUMENT can also name a snapshot. */
extern struct mirror *attach_choose (const char *argument);
/* The part of its name after the '@', or NULL; and the mirror that the part before names. */
extern const char *attach_snapshot_name (const struct mirror *mirror);
extern struct mirror *attach_origin (const struct mirror *mirror);
/* MIRROR, or with NULL all mirrors, each after those of its snapshots that may have a device. */
extern GPtrArray *attach_list (const struct mirror *mirror);
/* The export of that snapshot by the STATUS of the server, to be freed with g_free; or NULL. */
extern char *attach_find_export (const struct mirror *mirror, GVariant *status);
/* The same, but this exits if there is none. */
extern char *attach_require_export (const struct mirror *mirror, GVariant *status);
/* Exits if ARGUMENT, which may be NULL, names a snapshot whose volume another host serves. */
extern void attach_refuse_if_elsewhere (const char *argument);

/* The flag of 'dmioctl attach' for a device of that USE; NULL for DEVICE_PLAIN. */
enum device_use { DEVICE_PLAIN, DEVICE_GUEST, DEVICE_INCOMING };
#define DEVICE_FLAG(use)                                                                           \
  ((use) == DEVICE_INCOMING ? "--incoming" : (use) == DEVICE_GUEST ? "--guest" : NULL)

/* unit.c: Run the supervisor of a snapshot or a guest's device as a transient unit, and wait for
 * the device.
 */
extern void attach_start_transient_unit (const struct mirror *mirror, enum device_use use);

/* supervisor.c: Attaches MIRROR.  After SIGTERM or SIGINT its link goes at once, and the device
 * when its last user has closed it and all is flushed; then this returns.  The process must not
 * have had other threads.
 */
extern void supervisor_run (const struct mirror *mirror, enum device_use use);

/* Make the server check the device, and report a change as an event. */
extern void supervisor_notify_server (const struct mirror *mirror);

/* files.c: The lock and the link of a device.  Paths are to be freed with g_free. */

extern char *attach_own_file (const struct mirror *mirror, const char *name);

/* For the supervisor, which must not call the next two for its own mirror afterwards. */
extern void attach_lock (const struct mirror *mirror);
/* Returns a descriptor that keeps a supervisor from starting; -1 if one or its relay runs, or none
 * ever has. */
extern int attach_lock_out (const struct mirror *mirror);

/* A change of a loop device writes back the size and flags that it has read, so changes take turns.
 * Returns a descriptor that holds the lock, or -1 after USEC.
 */
extern int attach_lock_changes (const struct attachment *a, int64_t usec);
/* 0 if there is none, or it is in another PID namespace.  *RUNS, unless NULL, tells these apart. */
extern pid_t attach_find_supervisor (const struct mirror *mirror, bool *runs);

/* Where the link is while there is a device: for root /dev/dmio/NAME. */
extern char *attach_link (const struct mirror *mirror);
extern void attach_make_link (const struct mirror *mirror, const char *target);
extern void attach_remove_link (const struct mirror *mirror);

/* In earlier releases, nbdfuse served the file.  A stopped one keeps its requests when the relay
 * has ended.
 */
extern void attach_kill_nbdfuse (const struct mirror *mirror);

/* openers.c: Returns a process other than SUPERVISOR that has DEVICE open, or 0. */
extern pid_t attach_find_opener (const char *device, pid_t supervisor);
extern char *attach_name_of_process (pid_t pid);

/* How libvirt has started the qemu that has DEVICE open, which may be NULL.  Of several, the last
 * kind counts. */
enum qemu_kind { QEMU_NONE, QEMU_INCOMING, QEMU_BOOTED };
extern enum qemu_kind attach_find_qemu (const char *device);
/* True if libvirt's hook has attached A as incoming, and no guest is arriving on it. */
extern bool attach_is_abandoned (const struct attachment *a);

/* clean-up.c: Does what processes that were killed have left undone. */

/* The link, and the mount of the FUSE file. */
extern void attach_remove_files (const struct mirror *mirror);

/* If the relay has ended, end the requests of its device, and remove what is left. */
extern void attach_clean_up (const struct mirror *mirror);

/* Remove the state file, while no relay can run.  A failed device loses its link for good. */
extern void attach_forget (const struct mirror *mirror);

/* If the supervisor has ended, let its device go with the last user.  Does not wait for that. */
extern void attach_release_orphan (const struct mirror *mirror);

/* Both, and between them wait for the relay's end: 'dmioctl detach --if-dead'. */
extern void attach_end_orphan (const struct mirror *mirror);

/* Returns a process that runs that command when this process has ended; or 0. */
extern pid_t attach_start_guard (const struct mirror *mirror);

/* Exits while a failed device is claimed: a new one would hide it. */
extern void attach_refuse_if_failed_in_use (const struct mirror *mirror);
extern void attach_warn_if_failed_in_use (const struct mirror *mirror);

/* samples.c: The last flushed writes of a device.  A volume that was rolled back has lost at least
 * the very last one, which reading them back shows (D1).
 */

/* Half of the samples are for writes of zeroes.  These prove less: a discard may have written them
 * over zeroes.
 */
#define SAMPLES 8

/* All zero: there are no samples. */
struct samples {
  struct sample {
    uint64_t offset;
    uint32_t count;   /* 0: unused */
    const void *data; /* NULL: zeroes */
    void *buffer;     /* the memory in which that lies */
    uint64_t number;
  } each[SAMPLES];
  uint64_t added;
};

/* Takes BUFFER over, which is from g_malloc and holds DATA.  NULL stands for zeroes. */
extern void samples_add (struct samples *samples, uint64_t offset, uint32_t count, const void *data,
                         void *buffer);
extern void samples_clear (struct samples *samples);
/* Drop the samples in a range that may have changed. */
extern void samples_forget (struct samples *samples, uint64_t offset, uint64_t count);

/* False if the export differs.  *UNREAD is the number of ranges that could not be read. */
extern bool samples_verify (const struct samples *samples, struct nbd_handle *nbd,
                            unsigned int *unread);

/* state.c: Writes the state file that control/attachment.h reads. */

extern void attach_state_read (const struct mirror *mirror, struct attachment *a);

/* For the relay: replace the file with an empty one, and hold its lock until this process ends. */
extern void attach_state_begin (const struct mirror *mirror);

/* Add a line, if the file is there. */
extern void attach_state_add (const struct mirror *mirror, const char *key, const char *value);

extern void attach_state_remove (const struct mirror *mirror);

/* upstream.c: Connects an attached device to its server, and only to the volume that it had at
 * first. */

/* What the device has to know of the volume. */
struct export_shape {
  uint64_t size; /* at the last connection */
  uint32_t sector_size;
  uint16_t flags;    /* NBD's transmission flags */
  bool is_for_guest; /* so its partitions are not this host's (G3) */
};

/* Other files only read it. */
struct upstream {
  const struct mirror *mirror;
  struct export_shape shape;
  bool is_shared;
  char *export;        /* of a snapshot; NULL for the volume */
  char *uuid;          /* empty with log=none */
  char *run_id;        /* NULL if no server has had one */
  uint64_t term;       /* of the last server */
  struct stat checked; /* the control socket of the last server that had this UUID */
  bool is_new;         /* that server has not shown yet that it has the samples */
  bool is_refused;     /* after the last attempt, the requests that wait have to fail */
  char *problem;       /* the last one that was printed; NULL while the server answers */

  /* For a guest's device. */
  int fetcher;                /* a socket to that process; -1 if there is none */
  bool is_incoming;           /* no write has succeeded yet (G2) */
  bool has_asked;             /* the fetcher has yet to answer */
  bool is_published;          /* until then, requests fail */
  bool has_fetched;           /* there has been a connection */
  struct guest_volume volume; /* for looks: what the machines have last said */
};

/* Asks the server about the volume, or for DEVICE_INCOMING the machines.  UPSTREAM is all zero, and
 * lives until the process ends.
 */
extern void upstream_init (struct upstream *upstream, const struct mirror *mirror,
                           enum device_use use, int fetcher);

/* True if that range could be read into DATA without fetching the server (G3). */
extern bool upstream_look (struct upstream *upstream, void *data, uint32_t count, uint64_t offset);

/* To be called before the client hears that a write has succeeded. */
extern void upstream_note_write (struct upstream *upstream);

/* Before a write.  An incoming device fails for good if libvirt has booted a guest on it (G2). */
extern void upstream_check_guest (const struct upstream *upstream);

/* Returns a new connection; or, after a pause, NULL.  It prints when the server goes and returns,
 * and ends the process if the run of the volume has ended, or a new server lacks the SAMPLES (D1).
 */
extern struct nbd_handle *upstream_connect (struct upstream *upstream,
                                            const struct samples *samples);

/* Prints a line about the mirror on stderr. */
extern void upstream_say (const struct upstream *upstream, const char *message);
/* Let 1 MiB enter this socket at once, so that its two ends wake each other once for a request. */
extern void attach_widen_socket (int fd);

/* relay.c: Carries the requests of one client to the server of a mirror, and hides its restarts.
 *
 * The kernel's NBD client cannot do that: it passes ESHUTDOWN on to the file system, and knows
 * nothing of writes that a server has acknowledged and then lost.
 */

/* Returns when CLIENT has gone and its writes are flushed: false if some may be lost without its
 * knowledge.
 */
extern bool relay_run (struct upstream *upstream, struct client *client);

/* mount.c: The mount point of the FUSE file that the relay serves. */

/* Exits unless this user can mount one. */
extern void mount_require_fuse (void);

/* The name of the file shows udev that of the mirror.  To be freed with g_free. */
extern char *mount_file_path (const struct mirror *mirror);

extern void mount_make_point (const struct mirror *mirror);

/* Returns a descriptor that keeps the file system alive.  To close it never waits for a request. */
extern int mount_hold_file (const char *file);

/* Unmounts and removes the mount point, if there is one.  The file stays until its last user closes
 * it.
 */
extern void mount_remove (const struct mirror *mirror);

/* block.c: A block device of either driver.  None of our processes keeps it open (D3), so its
 * number may belong to another device at any time.
 */

/* A driver's operations on the device at PATH of the mirror NAME.  They return 0 or an error
 * number. */
struct block_driver {
  const char *prefix;    /* of the paths */
  const char *attribute; /* a file in sysfs that exists while the device is set up */
  /* True if TEXT, the contents of that file, names the mirror. */
  bool (*is_of) (const char *name, const char *text);
  int (*resize) (const char *name, const char *path, uint64_t size);
  /* Let the device go at its last close.  The caller has it open. */
  int (*release) (const char *name, const char *path);
  /* The same after the relay's end, and fail all requests.  NULL if they fail by themselves. */
  int (*disconnect) (const char *name, const char *path);
};

extern const struct block_driver kernel_driver, loop_driver;

/* The driver of the last device in A; NULL if that is a file, or has gone. */
extern const struct block_driver *block_find (const char *name, const struct attachment *a);

/* The bytes of that device, by sysfs; UINT64_MAX if block_find finds none. */
extern uint64_t block_size_of (const char *name, const struct attachment *a);

/* Enlarges that device to SIZE.  Returns an error number; or 0, also if the device has gone. */
extern int block_grow (const char *name, const struct attachment *a, uint64_t size);

/* These do nothing if block_find finds none.  The first does not wait. */
extern void block_release (const char *name, const struct attachment *a);
extern void block_disconnect (const char *name, const struct attachment *a);

/* Open and close the device in a child, which is returned, so that the kernel reads its partitions.
 * The exit status is 0 or an error number.
 * IS_WRITABLE undoes a 'blockdev --setro' of an earlier device with this number.
 */
extern pid_t block_begin_scan (const char *path, bool is_writable);

/* True if a file system, swap or another device has the block device at this path, or if even an
 * open waits. */
extern bool block_is_claimed (const char *path);

/* sysfs.c: The files that the device at PATH has there. */

/* To be freed with g_free. */
extern char *sysfs_path (const char *path, const char *attribute);

/* For writing.  Returns as open does. */
extern int sysfs_open (const char *path, const char *attribute);

/* Returns 0 or an error number. */
extern int sysfs_write (const char *path, const char *attribute, const char *value);

/* 0 unless it is a device of a mirror with this NAME. */
extern uint64_t sysfs_instance (const struct block_driver *driver, const char *name,
                                const char *path);

/* Record a new device and its instance in the state file. */
extern void sysfs_record (const struct block_driver *driver, const struct mirror *mirror,
                          const char *path);

/* A socket that gets the kernel's events of all devices, and does not block; or -1. */
extern int sysfs_listen (void);

/* loop.c: Makes and records a loop device on FILE, which is from mount_hold_file.  It is the device
 * FORMER, unless that is NULL or taken.  Returns its path, to be freed with g_free.
 */
extern char *loop_make_device (const struct mirror *mirror, int file, const char *former,
                               const struct export_shape *shape);

/* kernel.c: A block device by the kernel's NBD client. */

/* Whether the kernel has that client, as of Linux 5.14; its module is loaded unless it is
 * blacklisted. */
extern bool kernel_has_nbd (void);

/* Gives SOCKET, in NBD's transmission phase, to a free device, and records that.  Returns its path,
 * to be freed with g_free.
 */
extern char *kernel_make_device (const struct mirror *mirror, int socket,
                                 const struct export_shape *shape);

/* Take the I/O scheduler off the device at PATH and let nobody set one, or else print a warning. */
extern void kernel_remove_scheduler (const char *path);

/* Let the next user of PATH set one.  IS_OWN: the caller's failed device is still there. */
extern void kernel_allow_scheduler (const char *path, bool is_own);

#endif /* DMIO_ATTACH_PRIVATE_H */
