/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Finds out whether a path hangs that is not open, and so has no timeout layer (P2).  Another
 * thread, the probe, tries the path first.  If that is not back within the timeout, the path and
 * its sidecars count as hanging until it is, and get no second probe.
 */

#ifndef DMIO_TIMEOUT_PROBE_H
#define DMIO_TIMEOUT_PROBE_H

#include <stddef.h>

#include "block-device/file/storage.h"

/* Set the timeout of the calling thread's probes.  If the thread WILL_WRITE, a frozen file system
 * hangs, too.  A thread that has never called this uses the values that any thread has set last.
 * No path is probed before the first call in the process.
 */
extern void probe_set_timeout (unsigned int seconds, bool will_write);

/* From now on every path counts as hanging at once, so this process touches no member by a path. */
extern void probe_shun_paths (void);

/* Probe a leg in the calling thread, however long that takes. */
extern void probe_ask_leg (const char *path, bool will_write);

extern bool probe_path_hangs (const char *path);
/* How often that has returned true in this thread. */
extern unsigned int probe_count_hangs (void);

/* A path that answers a probe may still hang in other sectors.  So what reads it runs as a probe,
 * too.  RUN may use only DATA.
 */
struct probe_reader {
  void (*run) (void *data);
  void (*free) (void *data);
  void *data;
};

/* False if one read has taken longer than the timeout; the probe then owns the data. */
extern bool probe_read (const char *path, const struct probe_reader *reader);
/* A read of this thread has returned. */
extern void probe_note_answer (void);

/* Where a path leads.  FIND may hang, and returns false if it leads nowhere. */
struct probe_lookup {
  bool (*find) (const char *path, struct storage *storage);
  const char *path;
  bool is_awaited; /* however long it takes, as it probably leads to the caller's own file */
  bool is_found;
  struct storage storage;
};

/* Do N LOOKUPS, for a caller that wants to know which of them lead to the same place as OWN.  Each
 * runs in a probe.  A probe that keeps sleeping while OWN answers waits for something else, so it
 * is left behind as not found.  That takes a fraction of a second for all of them together, and no
 * time in later calls.
 */
extern void probe_look_up (struct probe_lookup *lookups, size_t n, const struct probe_lookup *own);

/* A probe is under way until its path answers. */
extern bool probe_is_under_way (void);

#endif /* DMIO_TIMEOUT_PROBE_H */
