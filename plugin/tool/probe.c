/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "control/program.h"
#include "tool/die.h"
#include "tool/probe.h"

#define TIMEOUT_NSEC (2 * NSEC_PER_SEC)
#define BLOCK 4096

struct probe {
  pid_t pid; /* -1: nothing was asked */
  int fd;    /* a pipe that the child has open until it ends */
};

/* In the child of a process with threads: only system calls.  It reads past the cache if it can. */
static void
touch (const struct spec *spec)
{
  static alignas (BLOCK) char block[BLOCK];
  struct stat st;

  if (stat (spec->absolute, &st) == -1 || !(S_ISREG (st.st_mode) || S_ISBLK (st.st_mode)))
    return;

  const int fd = open (spec->absolute, O_RDONLY | O_NONBLOCK);
  if (fd == -1)
    return;
  fcntl (fd, F_SETFL, O_DIRECT);
  while (pread (fd, block, BLOCK, (off_t)(spec->sector * DM_IO_SECTOR_SIZE / BLOCK * BLOCK)) ==
           -1 &&
         errno == EINTR)
    continue;
  close (fd);
}

/* Likewise.  Descriptor 0 is the pipe. */
static void
send_sizes (const struct spec *spec)
{
  struct probe_sizes sizes;

  if (stat (spec->absolute, &sizes.file) == 0 && S_ISREG (sizes.file.st_mode) &&
      statfs (spec->absolute, &sizes.file_system) == 0 && write (0, &sizes, sizeof sizes) == -1)
    _exit (1);
}

/* A child that stays must not keep a lock, or the pipe of whoever reads our output. */
static struct probe
begin (const struct spec *spec, void (*ask) (const struct spec *spec))
{
  int fds[2];

  if (spec == NULL || spec->is_uri || pipe2 (fds, O_CLOEXEC) == -1)
    return (struct probe){ .pid = -1 };

  const pid_t pid = fork ();
  if (pid == 0) {
    dup2 (fds[1], 0);
    closefrom (1);
    ask (spec);
    _exit (0);
  }
  close (fds[1]);
  if (pid == -1)
    close (fds[0]);
  return (struct probe){ pid, fds[0] };
}

/* SIZES, unless it is NULL, gets what the child has sent. */
static bool
answers (struct probe p, uint64_t until, struct probe_sizes *sizes)
{
  int ready;

  if (p.pid == -1)
    return true;
  do {
    const uint64_t now = clock_now (), msec = (until - MIN (now, until)) / (NSEC_PER_SEC / 1000);

    ready = poll (&(struct pollfd){ p.fd, .events = POLLIN }, 1, (int)msec);
  } while (ready == -1 && errno == EINTR && !die_is_interrupted ());
  if (ready == 1 && sizes != NULL && read (p.fd, sizes, sizeof *sizes) != sizeof *sizes)
    *sizes = (struct probe_sizes){ .file.st_mode = 0 };
  close (p.fd);
  if (ready == 1)
    program_await (p.pid, PROGRAM_FOREVER, NULL);
  else
    kill (p.pid, SIGKILL);
  die_if_interrupted ();
  return ready == 1;
}

void
probe_drop_silent (const char **texts, unsigned int n)
{
  struct probe *probes = g_new (struct probe, n);

  for (unsigned int i = 0; i < n; i++) {
    AUTO_SPEC *spec = texts[i] != NULL ? spec_parse_region (texts[i], NULL) : NULL;

    probes[i] = begin (spec, touch);
  }

  const uint64_t until = clock_now () + TIMEOUT_NSEC;
  for (unsigned int i = 0; i < n; i++)
    if (!answers (probes[i], until, NULL))
      texts[i] = NULL;
  g_free (probes);
}

void
probe_or_die (const char *text, unsigned int timeout)
{
  AUTO_SPEC *spec = spec_parse_region (text, NULL);

  if (spec != NULL && spec->timeout != 0)
    timeout = spec->timeout;
  if (timeout == 0)
    timeout = DM_BDEV_TIMEOUT;

  const struct probe p = begin (spec, touch);
  if (!answers (p, clock_now () + timeout * NSEC_PER_SEC, NULL))
    die ("%s: does not answer within %u seconds; try again when it does, or name another place",
         text, timeout);
}

static gboolean
has_ended (void *pid, void *text, void *unused)
{
  return program_await (GPOINTER_TO_INT (pid), 0, NULL);
}

static gboolean
is_asking (void *pid, void *text, void *wanted)
{
  return g_str_equal (text, wanted);
}

/* An exporter calls this for ever, so a file is not asked again while a child hangs on it. */
struct probe_sizes *
probe_measure (const char *const *texts, unsigned int n)
{
  static GHashTable *hanging; /* the texts by the ids of the children */
  g_autofree struct probe *probes = g_new (struct probe, n);
  struct probe_sizes *sizes = g_new0 (struct probe_sizes, n);

  hanging = hanging ?: g_hash_table_new_full (NULL, NULL, NULL, g_free);
  g_hash_table_foreach_remove (hanging, has_ended, NULL);
  for (unsigned int i = 0; i < n; i++) {
    const bool hangs = g_hash_table_find (hanging, is_asking, (void *)texts[i]) != NULL;
    AUTO_SPEC *spec = hangs ? NULL : spec_parse_region (texts[i], NULL);

    probes[i] = begin (spec, send_sizes);
  }

  const uint64_t until = clock_now () + TIMEOUT_NSEC;
  for (unsigned int i = 0; i < n; i++)
    if (!answers (probes[i], until, &sizes[i]))
      g_hash_table_insert (hanging, GINT_TO_POINTER (probes[i].pid), g_strdup (texts[i]));
  return sizes;
}
