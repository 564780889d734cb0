/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The syntax of a configuration file: see config= in nbdkit-dmio-plugin(1).  What the parameters
 * mean is not known here.  All functions can be called by any thread.
 */

#ifndef DMIO_VOLUME_CONFIG_FILE_H
#define DMIO_VOLUME_CONFIG_FILE_H

#include <glib.h>

/* In the directory of a host: after the name of a mirror; and its list of machines, whose lines
 * begin with an address.
 */
#define CONFIG_SUFFIX ".conf"
#define CONFIG_MACHINES "machines"

struct config_entry {
  char *key;         /* in lower case; "region" for a line without one, and for a tag */
  char *value;       /* without quotes and comment */
  unsigned int line; /* from 1 */
};

/* Returns the struct config_entry of each parameter in PATH, to be freed with g_ptr_array_unref; or
 * NULL, with a message in *ERROR that begins with "PATH:" and the line, if it is about one.
 *
 * A line that begins with '-' is an option of nbdkit: its key is "", its value the line.
 */
extern GPtrArray *config_file_read (const char *path, char **error);

/* The values of KEY in PATH, to be freed with g_strfreev.  A line or a file that cannot be read has
 * none.
 */
extern char **config_file_values (const char *path, const char *key);

/* The lines of PATH in UTF-8, to be freed with g_strfreev; or NULL with a message in *ERROR. */
extern char **config_file_lines (const char *path, char **error);

/* Set the key and the value of ENTRY, which is all zero, from a LINE that has a parameter. */
extern bool config_file_parse_line (const char *line, struct config_entry *entry, char **error);

/* The text that is read as VALUE after "key=", to be freed with g_free. */
extern char *config_file_quote (const char *value);

#endif /* DMIO_VOLUME_CONFIG_FILE_H */
