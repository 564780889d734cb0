/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Runs other programs, never through a shell.  They die with this process, so none is still at work
 * when a call is repeated.  Any thread can call these functions.
 */

#ifndef DMIO_CSI_PROCESS_H
#define DMIO_CSI_PROCESS_H

#include "csi/call.h"

#define ARGV(...) ((const char *const[]){ __VA_ARGS__, NULL })

struct process_result {
  int status; /* -1 if it was killed, or could not be run */
  char *out, *err;
};

extern void process_clear (struct process_result *r);
#define AUTO_RESULT __attribute__ ((cleanup (process_clear))) struct process_result

/* "dmioctl" is the one beside this program, if there is one. */
extern struct process_result process_run (const char *const *argv);

/* The program reports to our stderr, and ends with this thread.  0 after a failure, which is
 * logged. */
extern GPid process_start (const char *const *argv);
/* The same, and wait for it.  It gets SIGTERM when IS_WANTED, which is asked every second,
 * is false. */
extern void process_run_while (const char *const *argv, bool (*is_wanted) (void *context),
                               void *context);

/* Fail with CODE and what the program has said, unless it has succeeded. */
extern bool process_check (struct call *c, enum call_code code, const struct process_result *r);
extern bool process_must (struct call *c, enum call_code code, const char *const *argv);

/* Its output, a JSON object, to be unreferenced.  NULL after a failure. */
extern GVariant *process_parse_object (struct call *c, const struct process_result *r);

/* As process_check and process_must, for dmioctl, whose exit code tells a final refusal from a
 * failure that may pass. */
extern bool process_check_dmioctl (struct call *c, const struct process_result *r);
extern bool process_must_dmioctl (struct call *c, const char *const *argv);
#define DMIOCTL(c, ...) process_must_dmioctl (c, ARGV ("dmioctl", __VA_ARGS__))

#endif /* DMIO_CSI_PROCESS_H */
