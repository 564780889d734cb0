/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Writes the files of a host.  Any user can read what root makes, whatever the umask. */

#ifndef DMIO_HOST_FILES_H
#define DMIO_HOST_FILES_H

extern bool host_make_directory_of (const char *path, char **error);

/* Replace the file at PATH, atomically and durably. */
extern bool host_write_file (const char *path, const char *text, char **error);
/* The same for a file of the administrator.  Its owner, mode and links to it stay. */
extern bool host_edit_file (const char *path, const char *text, char **error);

extern bool host_rename_file (const char *from, const char *to, char **error);

#endif /* DMIO_HOST_FILES_H */
