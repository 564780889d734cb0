/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* --create and --size of 'add', 'replace' and 'spare add'. */

#ifndef DMIO_TOOL_CREATE_NEW_FILE_H
#define DMIO_TOOL_CREATE_NEW_FILE_H

#include <gio/gio.h>

extern bool new_file_is_wanted (void);

/* Exits if TEXT names no file, and looks like a setting.  MIRROR is a name, or NULL. */
extern void new_file_refuse_setting (const char *mirror, const char *text);

/* If one of these options is given and the file of the SPEC TEXT is missing, make it, for the
 * mirror at STREAM.  Until die_forget_undo, die removes it again.  Exits if that fails.
 */
extern void new_file_make (GIOStream *stream, const char *text);

/* TEXT is about to become a new file.  If it is a bare word that names a machine, a mirror or a
 * snapshot, a person is asked, and a script is warned (U2).
 */
extern void new_file_confirm_word (const char *text);

#endif /* DMIO_TOOL_CREATE_NEW_FILE_H */
