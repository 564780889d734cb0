/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Starting another program, and waiting for a child process. */

#ifndef DMIO_CONTROL_PROGRAM_H
#define DMIO_CONTROL_PROGRAM_H

#include <stdint.h>
#include <sys/types.h>

#define PROGRAM_ARGV(...) ((const char *const[]){ __VA_ARGS__, NULL })
#define PROGRAM_DISCARD (-1)
#define PROGRAM_FOREVER UINT64_MAX

/* Only argv has to be set.  Its first word is looked for in PATH. */
struct program {
  const char *const *argv;
  char **environment;    /* NULL: ours */
  const char *directory; /* NULL: ours */
  int input;             /* 0: /dev/null */
  int output, errors;    /* 0: ours; or PROGRAM_DISCARD */
  int listener;          /* 0: none; else its descriptor 3, as for socket activation */

  bool leads_group, leads_session;
  bool dies_with_us;     /* it is killed when the calling thread ends */
  bool unblocks_signals; /* else it has our mask */
  bool is_orphan;        /* nobody has to wait for it, and nobody can */

  /* In the new process, before the program is loaded; or NULL. */
  void (*prepare) (void *context);
  void *context;
};

/* The id of its process, or 0.  ERROR may be NULL; *ERROR is to be freed with g_free. */
extern pid_t program_start (const struct program *p, char **error);

/* Run it to its end, which gives the status of waitpid; -1 if it cannot be started.  Unless they
 * are NULL, *OUTPUT and *ERRORS get what it has printed, or why it has not started; to be freed
 * with g_free.  Of its descriptors, only PROGRAM_DISCARD counts.
 */
extern int program_run (const struct program *p, char **output, char **errors);

/* Wait up to NSEC for any child PID.  True if it has ended, and was reaped.  STATUS may be NULL. */
extern bool program_await (pid_t pid, uint64_t nsec, int *status);

/* The file of this program, to be freed with g_free; "dmioctl" if that is not known. */
extern char *program_self (void);

#endif /* DMIO_CONTROL_PROGRAM_H */
