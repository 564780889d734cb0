/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The parts of dmioctl for backups.  These functions exit with a message if they fail. */

#ifndef DMIO_TOOL_BACKUP_H
#define DMIO_TOOL_BACKUP_H

#include <gio/gio.h>

#include "backup/target/target.h"
#include "tool/progress.h"

/* The exit status if a restore point exists, but has damage (B9). */
#define BACKUP_EXIT_DAMAGE 2

/* import.c: 'examine' and 'import' of a backup (B3).  Both are false if the SPEC GIVEN is no
 * backup. The import makes it the only leg of a new mirror; NAME NULL: with the name of the volume.
 */
extern bool backup_examine (const char *given);
extern bool backup_import (const char *given, const char *name);

/* show.c: what a backup holds, as text or JSON: after 'backup', and for 'examine'. */
extern void backup_show_result (const char *target, const struct backup_header *h, uint64_t sent);
extern void backup_show_header (const char *target, const struct backup_header *h);

/* points.c: the value of --keep, or NULL; to be freed with g_free. */
extern struct backup_keep *backup_parse_keep (void);
/* The process PID has read the point at the resolved TEXT, and ends without closing it. */
extern void backup_end_lease (const char *text, pid_t pid);

/* snapshot.c: TEXT is MIRROR@SNAPSHOT.  The first is false if it is rather a file, or a point of a
 * backup.
 */
extern bool snapshot_is_meant (const char *text);
extern struct point *snapshot_open (const char *text);
extern void snapshot_print_uri (const char *text);

/* stopped.c: if the chosen mirror is stopped, start a server for it, and choose that.  It ends at
 * exit.
 */
extern void stopped_serve (void);
extern bool stopped_is_served (void);

/* remove.c: the result of --dry-run.  ENTRIES has struct history_entry, or is NULL. */
extern void backup_show_preview (const GArray *entries);

/* watchdog.c: gives up a local target that hangs (P2).  A thread that hangs can keep its process
 * from ending.  So watchdog_start returns in a child process, and the parent dies if the child
 * makes no progress for TIMEOUT seconds.  Time does not count while the child waits for others.
 */
extern void watchdog_start (const char *target, unsigned int timeout);
extern void watchdog_excuse (bool waits);

/*----------------------------------------------------------------------
 * source.c: the server, as the source of the data
 */

struct source;

/* Gets an extent, and has to free it. */
typedef void source_sink (void *context, struct extent *extent);

/* STREAM is good for nothing else afterwards.  The server hears of whatever makes dmioctl die. */
extern struct source *source_begin (GIOStream *stream, const char *target, unsigned int timeout);
/* The target is consistent.  FAILURE is empty, or what the status shows nevertheless.  Frees S. */
extern void source_end (struct source *s, const char *failure, const struct backup_hints *hints);
/* Those of the target when the backup began; all zero from an earlier release. */
extern const struct backup_hints *source_hints (const struct source *s);
/* The same without a backup.  STREAM is good for nothing else afterwards. */
extern struct backup_hints source_peek_hints (GIOStream *stream, const char *target,
                                              unsigned int timeout);
/* The target is not consistent, or is about to be written. */
extern void source_report_broken (struct source *s, const struct backup_hints *hints);

/* Send the digests of the target.  Returns how many bytes may differ; with SCAN, no rough guess. */
extern uint64_t source_compare (struct source *s, struct extents extents, const uint64_t *digests,
                                bool scan);
/* By how many bytes those extents may enlarge the image. */
extern uint64_t source_growth (struct source *s);
/* Get those extents, each as it is at that moment.  Returns how many bytes may differ again. */
extern uint64_t source_copy (struct source *s, source_sink *sink, void *context);

/* Returns the snapshot time, in nsec since 1970.  source_drain has to follow at once, with a quick
 * SINK.
 */
extern uint64_t source_freeze (struct source *s);
extern void source_drain (struct source *s, source_sink *sink, void *context);

/*----------------------------------------------------------------------
 * spool.c: memory and a temporary file for the extents of the snapshot
 */

struct spool;

extern struct spool *spool_new (void);
extern void spool_free (struct spool *s);

/* How many bytes it takes: half of what is free, as legs may need the rest. */
extern uint64_t spool_room (const struct spool *s);

/* A source_sink. */
extern void spool_put (void *spool, struct extent *extent);
/* After the last spool_put: each extent, to be freed with g_free; then NULL. */
extern struct extent *spool_get (struct spool *s);
/* Show how much has been read back. */
extern void spool_show (const struct spool *s, struct progress *bar);

/*----------------------------------------------------------------------
 * hook.c: what precedes the instant: the write-back of an attached device, and the command of
 * --exec
 */

struct hook {
  GPid pid;        /* of the shell that thaws; 0: there is none */
  int fd;          /* a socket to it */
  char *unwritten; /* why cached writes may be missing, or NULL; to be freed with g_free */
};

/* The seconds after which a command is ended. */
extern unsigned int hook_timeout (void);

/* Write back the cache of the chosen server's device (D3).  *H is all zero at first. */
extern void hook_write_back (struct hook *h);

/* Writes back before and after COMMAND, which may be NULL, and exits if that command fails.  *H has
 * to last for die.
 */
extern void hook_freeze (struct hook *h, const char *command);
/* Does not wait.  Exits if a signal has caused the thaw already. */
extern void hook_thaw (const struct hook *h);
/* Wait for the thaw.  If it has failed, this reports that and returns false. */
extern bool hook_end (struct hook *h);

#endif /* DMIO_TOOL_BACKUP_H */
