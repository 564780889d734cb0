/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The name space in which a volume finds its devices.
 *
 *   /sim/diskN/leg          legs[N], if that is a file
 *   /sim/diskN/leg.dmlog    copies[N] in the default layout, or a link to another copy
 *   /sim/logN/copy.dmlog    any other copies[N] that is a file
 *   nbd://diskN/, //logN/   those on servers
 *
 * The checksums and other sidecars are beside a copy, and are missing whenever that is not present.
 * In test-operator, files have no path of their own, and are wherever it puts them.
 *
 * A power cut may undo a change of a name unless its directory was synced.
 */

#ifndef DMIO_SIM_NAMES_H
#define DMIO_SIM_NAMES_H

#include "sim.h"

/*----------------------------------------------------------------------
 * sim-names.c: paths, and the system calls on them
 */

/* For another history. */
extern void sim_names_clear (void);

/* Give a new device its name.  BESIDE: a copy, or its checksums, is in the directory of a leg.
 * Unless it EXISTS, its file has yet to be created.
 */
extern void sim_names_add (struct sim_device *dev, bool beside, bool exists);

/* Somebody gives DEV this path, durably; NULL: removes what is there.  Or renames whatever it is.
 */
extern void sim_names_put (const char *path, struct sim_device *dev);
extern void sim_names_move (const char *old, const char *new);

/* NULL; or makes the device for a file that the library creates, which it then can in any
 * directory. */
extern struct sim_device *(*sim_names_new_file) (const char *path);

/* NULL, or the beginning of those paths whose change by the library is a finding; and why. */
extern const char *sim_names_off_limits, *sim_names_why;

/* The device to which a path or URI leads now, or NULL. */
extern struct sim_device *sim_names_resolve (const char *name);

/* The path of this copy is a symbolic link. */
extern bool sim_names_is_link (const struct sim_device *copy);

/* Somebody removes the file of the device, durably; or puts another inode in its place. */
extern void sim_names_delete (struct sim_device *dev);
extern void sim_names_renew (struct sim_device *dev);

/* How many names there are. */
extern unsigned int sim_names_count (void);

extern void sim_names_power_cut (void);

/* The descriptor by which the library reads the status of an open file. */
extern int sim_names_descriptor (const struct sim_device *dev);

/*----------------------------------------------------------------------
 * sim-open.c: opening and closing
 */

/* The process has ended: nothing is open any more. */
extern void sim_close_all (void);

/* A read-only handle that takes no lock, to be closed with dm_bdev_close. */
extern struct block_device *sim_open_to_read (struct sim_device *dev);

#endif /* DMIO_SIM_NAMES_H */
