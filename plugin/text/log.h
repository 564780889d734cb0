/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The messages of the library and of the plugin, each as one line of the server's log.
 *
 * If stderr is the journal of systemd, it gets them with their priority and fields: see "MESSAGES" in
 * nbdkit-dmio-plugin(1).  Otherwise errors and warnings go to nbdkit_error, and what is for debugging to
 * nbdkit_debug.  nbdkit has nothing for good news: these go where it sends errors by default, to stderr
 * or, from the background, to syslog.
 */

#ifndef DMIO_LOG_H
#define DMIO_LOG_H

#include "base/notice.h"

/* log_route sends the messages of GLib's log domain dmio there: the plugin uses g_message for good
 * news.  To be called before nbdkit forks.  log_unroute ends that.
 */
extern void log_route (void);
extern void log_unroute (void);

/* For a struct notice_sink: log a notice, unless it is not for the log. */
extern void log_notice (void *unused, const struct notice *notice);

/* Like nbdkit_error, which the plugin calls nowhere else.  Control characters are
 * escaped, so a name with a line feed in it does not begin another line.
 */
extern void report_error (const char *fmt, ...)
  __attribute__ ((__format__ (__printf__, 1, 2)));

#endif /* DMIO_LOG_H */
