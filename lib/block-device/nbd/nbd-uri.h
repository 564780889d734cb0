/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* URIs of NBD servers.  All functions can be called by any thread. */

#ifndef DMIO_NBD_URI_H
#define DMIO_NBD_URI_H

#include <stdbool.h>

/* True if NAME means an export of an NBD server, right or wrong; all other names are paths. */
extern bool nbdev_is_uri (const char *name);

/* Returns URI with absolute paths and its scheme in lower case, to be freed with g_free; or NULL, with a
 * message in *ERROR to be freed with g_free, if URI is wrong or asks for a
 * connection that libnbd would not authenticate.
 */
extern char *nbdev_check_uri (const char *uri, char **error);

/* Returns a string that is the same for all URIs of one export, to be freed with
 * g_free.  URI comes from nbdev_check_uri.
 */
extern char *nbdev_export_of_uri (const char *uri);

/* False if URI, which comes from nbdev_check_uri, needs the certificate of an authority and that
 * cannot be read; then *ERROR is a message, to be freed with g_free.  Without this certificate
 * libnbd would connect but not verify the server.  libnbd reads it during the handshake, so call
 * this before and after that.
 */
extern bool nbdev_has_ca_certificate (const char *uri, char **error);

/* True if this process has no access to the socket, key or certificates that URI needs.  URI comes
 * from nbdev_check_uri.
 */
extern bool nbdev_uri_is_denied (const char *uri);

/* Returns a URI that nbdev_check_uri has returned, with SUFFIX behind its export name; to be freed with g_free.  SUFFIX
 * has only characters that need no escaping.
 */
extern char *nbdev_uri_with_suffix (const char *uri, const char *suffix);

/* A URI with TLS that names neither a key nor certificates uses the key of this user, in the file nbdev_default_key,
 * which is to be freed with g_free.
 */
#define NBDEV_KEY_FILE "key.psk"
extern char *nbdev_default_key (void);

/* The file with the pre-shared key for URI, or NULL; and URI without the user and the file, and *USER, which may be
 * NULL.  All are to be freed with g_free.
 */
extern char *nbdev_key_file (const char *uri);
extern char *nbdev_uri_without_key (const char *uri, char **user);

#endif /* DMIO_NBD_URI_H */
