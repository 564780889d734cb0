/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* dir=: the replicas of many volumes.  That of the volume NAME is the directory NAME, whose files
 * leg.img and log.img are the exports NAME/leg and NAME/log.  Each replica has a lock of its own,
 * so none waits for another (Q9).  Any thread can call these functions, except for the first three.
 */

#ifndef DMIO_LEG_DIRECTORY_H
#define DMIO_LEG_DIRECTORY_H

#include "leg/leg-private.h"

struct directory;

/* OPTIONS must live as long as the result.  NULL after report_error. */
extern struct directory *directory_open (const struct directory_options *options);

/* Seal or close every export.  D may be NULL. */
extern void directory_seal (struct directory *d);
extern void directory_close (struct directory *d);

extern const struct directory_options *directory_options (const struct directory *d);

/* The export NAME, to be given back with directory_put; NULL if there is none, or after
 * report_error.  It stays open, so that it keeps its cache (Q3). */
extern struct export *directory_get (struct directory *d, const char *name);
extern void directory_put (struct directory *d, const char *name);

/* The replica of the export NAME, which is not locked.  It is valid until directory_put. */
extern struct held *directory_replica (struct directory *d, const char *name);
/* The log of that replica if it is open, else NULL.  It is not closed until directory_leave_log,
 * which has to follow in either case.  These do not wait for the lock of the replica.
 */
extern struct export *directory_enter_log (struct held *h);
extern void directory_leave_log (struct held *h);

/* The names in the directory that a replica can have, in order.  Nothing is looked at. */
extern GPtrArray *directory_names (const struct directory *d);

/* The file of the export NAME.  NULL if the name is invalid or could lead out of the directory. */
extern char *directory_path (const struct directory *d, const char *name);
/* Its size in bytes; 0 if there is no such export. */
extern uint64_t directory_size (const struct directory *d, const char *name);

/* Lock the replica that NAME or its export NAME belongs to, which need not exist.  The lock is held
 * while files are made, opened or removed; never over a request.  It is taken before the locks of
 * an export.  The functions below need it, and their NAME is that of one of its exports.
 */
struct held;
extern struct held *directory_hold (struct directory *d, const char *name);
extern void directory_release (struct held *h);

typedef struct held Held;
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Held, directory_release)

/* The export if it is open; or, for the second, can be opened.  Else NULL. */
extern struct export *directory_peek (struct held *h, const char *name);
extern struct export *directory_find (struct held *h, const char *name);
/* As directory_peek, and sets *REPORT of that export.  While this waits for an export that hangs, H
 * is let go, so that clients can still connect to the other (E11).
 */
extern struct export *directory_report (struct held *h, const char *name,
                                        struct term_report *report);

/* The token of an export that this process has made; else 0. */
extern uint32_t directory_token (struct held *h, const char *name);
extern void directory_set_token (struct held *h, const char *name, uint32_t token);

/* Delete the export's file and its sidecars.  False with *ERROR. */
extern bool directory_remove (struct held *h, const char *name, char **error);

#endif /* DMIO_LEG_DIRECTORY_H */
