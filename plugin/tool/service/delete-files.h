/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The files of a mirror that is not on machines, for 'dmioctl destroy --data'.  These functions
 * exit with a message if they fail.
 */

#ifndef DMIO_TOOL_SERVICE_DELETE_FILES_H
#define DMIO_TOOL_SERVICE_DELETE_FILES_H

#include "tool/names.h"

/* Exit unless all legs of MIRROR are whole files. */
extern void delete_files_check (const struct mirror *mirror);

/* Delete the files that its log knows by their identity (L7), and their sidecars.  It is stopped.
 * False if anything else is in the place of one, and stays.
 */
extern bool delete_files (const struct mirror *mirror, const char *uuid);

#endif /* DMIO_TOOL_SERVICE_DELETE_FILES_H */
