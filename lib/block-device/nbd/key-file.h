/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Files of pre-shared keys for TLS, with a line USER:SECRET for each key.  Here a key is such a
 * line, and a file is an array of its lines, without what editors add.  No message shows a secret.
 * Any thread can call these functions; strings that they return are to be freed with g_free.
 *
 * The keys of dmioctl have the user "dmio", or after a rotation "dmio-GENERATION-RANDOM".  A server
 * accepts all keys of its file, and a client uses the first of these.  So a key can be appended to
 * a file that both use before other servers have it.
 */

#ifndef DMIO_KEY_FILE_H
#define DMIO_KEY_FILE_H

#include <glib.h>

#define KEY_USER "dmio"

/* A random key of that GENERATION, from 1 on.  NULL with errno set. */
extern char *key_new (unsigned int generation);
/* 0 if LINE is no key of dmioctl. */
extern unsigned int key_generation (const char *line);
extern char *key_user (const char *key);
extern bool key_has_same_secret (const char *key, const char *other);

/* NULL with errno and *ERROR. */
extern GPtrArray *key_file_read (const char *path, char **error);

/* The key for a client, which may name a USER.  NULL if there is none. */
extern const char *key_file_choose (const GPtrArray *lines, const char *user);

/* Edits of LINES; false with *ERROR.  key_file_append adds KEY, unless it is there. key_file_prefer
 * also puts it first.  key_file_keep_only needs KEY to be there, and removes the other keys of
 * dmioctl; it gives its secret to the user "dmio" too, which earlier releases use.
 */
typedef bool key_file_edit (GPtrArray *lines, const char *key, char **error);
extern key_file_edit key_file_append, key_file_prefer, key_file_keep_only;

/* Apply EDIT, unless it is NULL, and store the file in the form that GnuTLS reads, if it differs.
 * That is atomic and durable, keeps the owner and the mode, and excludes other such changes.
 */
extern bool key_file_change (const char *path, key_file_edit *edit, const char *key, char **error);
/* The same without an edit.  It takes no lock unless the file has to change. */
extern bool key_file_tidy (const char *path, char **error);

#endif /* DMIO_KEY_FILE_H */
