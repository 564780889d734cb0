/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The mirrors of this host, and which of them the user means.
 *
 * With DMIO_ROOT=DIR in the environment every user has root's directories, but below DIR, and
 * systemd is not used.
 */

#ifndef DMIO_TOOL_NAMES_H
#define DMIO_TOOL_NAMES_H

#include "host/mirrors.h"

/* This host, with the directories that the environment gives it now, and no operations. */
extern struct host *mirrors_new_host (void);

/* Both exit with a message if NAME is bad; mirror_find also if there is no such mirror. */
extern struct mirror *mirror_new (const char *name);
extern struct mirror *mirror_find (const char *name);

/* For commands that only read: from now on another user also finds the mirrors of root. */
extern void mirrors_show_roots (void);

/* The argument of -m, or NULL. */
extern char *mirror_option;

/* Returns the mirror that the user means: the one called ARGUMENT, which may be NULL; or that of
 * -m; or the only one.  Exits with a message if there is none, or several.
 */
extern struct mirror *mirror_choose (const char *argument);

/* Return all known mirrors, sorted by name, in an array that frees them.  If their directory is
 * there but cannot be read, the first returns NULL with a message in *ERROR, and the second exits.
 * mirrors_list_some also exits if there is none.
 */
extern GPtrArray *mirrors_try_to_list (char **error);
extern GPtrArray *mirrors_list (void);
extern GPtrArray *mirrors_list_some (void);

/* As host_make_directory_of, but this exits with a message. */
extern void mirror_make_directory_of (const char *path);

/* Wait until no other dmioctl creates, starts or stops the mirror, and keep others from that until
 * this process ends.  For one mirror only.
 */
extern void mirror_lock (const struct mirror *mirror);

/* Returns the directory of the configurations, to be freed with g_free. */
extern char *mirrors_directory (void);

/* Whether systemd runs the mirrors: this is root, the machine was booted with systemd, the
 * units are installed, and DMIO_ROOT is not set.  Otherwise dmioctl runs nbdkit itself.
 */
extern bool mirrors_use_systemd (void);

#endif /* DMIO_TOOL_NAMES_H */
