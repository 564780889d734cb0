/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* dmioctl log: prints a copy of the log, without a server. */

#ifndef DMIOCTL_LOG_H
#define DMIOCTL_LOG_H

#include <stdbool.h>
#include <stdint.h>

/* Print what is in FILE from SECTOR on.  Returns false if it cannot be read, is no log or has blocks
 * with a wrong checksum, with a message in *ERROR, to be freed with g_free.
 */
extern bool print_log_file (const char *file, uint64_t sector, char **error);

#endif /* DMIOCTL_LOG_H */
