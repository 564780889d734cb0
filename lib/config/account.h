/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* USER[:GROUP], as for chown(1).  Any thread can call this. */

#ifndef DMIO_CONFIG_ACCOUNT_H
#define DMIO_CONFIG_ACCOUNT_H

#include <sys/types.h>

struct account {
  uid_t user;  /* -1: none is named */
  gid_t group; /* likewise */
};

/* Each is a name or a number.  False with a message in *ERROR, to be freed with g_free. */
extern bool account_parse (const char *text, struct account *account, char **error);

#endif /* DMIO_CONFIG_ACCOUNT_H */
