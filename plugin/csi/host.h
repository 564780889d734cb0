/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The settings of this process, and its files below DMIO_ROOT, which are those of dmioctl. */

#ifndef DMIO_CSI_HOST_H
#define DMIO_CSI_HOST_H

#include <gio/gio.h>

#include "control/attachment.h"

#define HOST_DRIVER_NAME "csi.dmio"

/* They do not change after the start. */
struct host_settings {
  char *endpoint, *registration;
  char *node_id;
  char *key;
  char *legs;          /* HOST[:PORT], which has the addresses of all leg servers */
  char **machines;     /* more of them */
  char *rebuild_after; /* for all volumes; NULL: each keeps its own */
  char *zone_label;
  int guard_port; /* 0: there are no guards */
  char *ignore;   /* a file that lists the volumes for which nothing waits; or NULL */
};
extern struct host_settings host;

/* For a check that is repeated: log TEXT unless it is *LAST, which it then replaces.  NULL means
 * that all is well. */
extern void host_report (char **last, const char *text);

/* Paths, to be freed with g_free.  The first is that of PREFIX, NAME and SUFFIX below the root. */
extern char *host_path (const char *prefix, const char *name, const char *suffix);
extern char *host_config (const char *name);
extern char *host_control (const char *name);

extern bool host_has_volume (const char *name);
/* Those that have a configuration here, to be freed with g_strfreev. */
extern char **host_volumes (void);
extern void host_read_attachment (const char *name, struct attachment *a);

/* Unix sockets that block; or NULL.  Only this user can connect to the second. */
extern GSocket *host_connect (const char *path, GError **error);
extern GSocket *host_listen (const char *path, GError **error);

#endif /* DMIO_CSI_HOST_H */
