/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The modules of the leg server, from the bottom up. */

#ifndef DMIO_LEG_PRIVATE_H
#define DMIO_LEG_PRIVATE_H

#include <glib.h>

#include "base/path.h"
#include "block-device/block-device.h"
#include "inspect/identity.h"
#include "leg/fence.h"
#include "leg/writes/journal.h"
#include "leg/mailbox.h"
#include "leg/writes/recent-writes.h"
#include "leg/writes/written-sums.h"

/* label-file.c: Keeps the replica label (replica.h) in a file next to that of the term.  A label is
 * valid only for the file or disk that it was given to, and only if nobody has changed that while
 * this server did not run (L1).  For one thread at a time.  False is returned after report_error.
 */
struct label_file {
  char *path;               /* to be freed with g_free */
  struct identity identity; /* of the served file or disk */
  struct replica label;
  uint64_t mark;   /* see bdev_mark */
  bool lacks_room; /* the last write has failed, as the file system is full */
};

/* FILE is all zero.  TERMS is the file of the term, and SERVED the path that BDEV has open.  Unless
 * HAS_TERM, a stored label is void.
 */
extern bool label_file_open (struct label_file *file, const char *terms, bool has_term,
                             const char *served, struct block_device *bdev);

/* Set the label and the mark in REPORT to what label_file_open would find for the file SERVED,
 * which ST describes, and whose term is in its sidecar.  Writes and reports nothing.
 */
extern void label_file_peek (const char *served, const struct stat *st, struct term_report *report);

/* Store LABEL and MARK durably.  A label whose id is 0 removes the stored one. */
extern bool label_file_set (struct label_file *file, struct replica label, uint64_t mark);

/* After the last request: flush BDEV, and record its size and mtime. */
extern void label_file_seal (struct label_file *file, struct block_device *bdev);

/* export.c: One file or disk of a leg server, and who may write there.  A client has to name the
 * right replica label (Q1), and then a term that is high enough (T1).  Any thread can call these
 * functions, except for the first three.
 */
struct export;

/* PATH and TERMS, the file of the term, are absolute; TERMS NULL: a sidecar of PATH.  DIRECT:
 * flags of dm_bdev_open.  NULL after report_error. */
extern struct export *export_open (const char *path, const char *terms, unsigned int direct);

/* See label_file_seal. */
extern void export_seal (struct export *e);

/* E may be NULL. */
extern void export_close (struct export *e);

extern struct block_device *export_bdev (const struct export *e);
extern struct fence *export_fence (const struct export *e);
extern struct journal *export_journal (const struct export *e);
extern struct mailbox *export_mailbox (const struct export *e);
extern struct recent_writes *export_recent (const struct export *e);
extern struct written_sums *export_written (const struct export *e);

/* The content of REPLICA_RECENT. */
extern GBytes *export_list_recent (struct export *e);

/* As fence_connect. */
extern bool export_connect (struct export *e, const struct replica_wish *wish,
                            const struct term *term, fence_pass *pass);

/* The answer if QUESTION is one of cluster/heard-format.h, to be freed with g_free; else NULL.
 * MAY_CHANGE: the client may write.
 */
extern char *export_answer (struct export *e, const char *question, bool may_change);

/* For a connection with this PASS: see REPLICA_MARK.  False if the export does not have it now. */
extern bool export_set_mark (struct export *e, fence_pass pass, const struct replica_mark *mark);

/* A flush has failed, so writes may be lost.  The cache id changes, which clients notice (Q3). */
extern void export_note_loss (struct export *e);
/* See bdev_cache_id. */
extern uint32_t export_cache (const struct export *e);

extern void export_report (struct export *e, struct term_report *report);
/* False if that would have to wait, perhaps for a request that hangs. */
extern bool export_try_to_report (struct export *e, struct term_report *report);

/* It is about to be deleted: admit no term any more.  False, and nothing changes, unless it has
 * this LABEL, obeys the term with this NUMBER and at most this COUNT, and is not in use.
 */
extern bool export_condemn (struct export *e, const struct replica *label, uint64_t number,
                            uint64_t count);
/* The same, if it has no label, and its term has that NUMBER: 0 if it never had one. */
extern bool export_condemn_unlabelled (struct export *e, uint64_t number);

/* Somebody besides its maker wants it.  The terms of two hosts show that, too. */
extern void export_contest (struct export *e);
/* As export_condemn, to undo its creation.  Returns 0; -EPERM if it is contested and has had a
 * term, so that it may hold another's data; or -EBUSY if it is in use.
 */
extern int export_condemn_new (struct export *e);

/* The same for the file at PATH, which ST describes and no export has open.  Writes nothing. */
extern void export_report_closed (const char *path, const struct stat *st,
                                  struct term_report *report);

/* The parameters of directory.h. */
#define DIRECTORY_MAX_REPLICAS 1000
#define DIRECTORY_MAX_SIZE (UINT64_C (64) << 40)

struct directory_options {
  char *path; /* absolute */
  char *zone; /* or NULL */
  unsigned int direct, max_replicas;
  uint64_t max_size;      /* of a leg, in bytes */
  unsigned int keep_free; /* percent of the file system */
};

/* options.c: The parameters of a leg server: see nbdkit-dmio-leg-plugin(1). */
#define OPTIONS_HELP                                                                               \
  "[file=]PATH    The file or block device; or\n"                                                  \
  "dir=DIRECTORY  the replicas of any number of volumes.\n"                                        \
  "direct=on|off  Past the page cache or through it; default on for block\n"                       \
  "               devices, off for files.\n"                                                       \
  "terms=FILE     Where the highest term is kept (default PATH" FENCE_SUFFIX ";\n"                 \
  "               required for a block device).\n"                                                 \
  "trusted-network=yes\n"                                                                          \
  "               With dir=: serve on TCP without TLS.\n"                                          \
  "key-file=FILE  With dir=: let 'dmioctl key' change the file of --tls-psk.\n"                    \
  "metrics=[IP:]PORT\n"                                                                            \
  "               With dir=: serve metrics for Prometheus over HTTP.\n"                            \
  "zone=NAME      With dir=: what fails with it, such as a rack.\n"                                \
  "keep-free=N%   With dir=: leave that part of the file system free.\n"                           \
  "max-replicas=N With dir=: make no more replicas (default 1000),\n"                              \
  "max-size=SIZE  and no larger ones (default 64T)."

/* All zero before the first parameter.  Paths are absolute. */
struct options {
  char *file, *terms, *key_file;
  char *metrics;                /* the address */
  struct directory_options dir; /* its direct holds for the file, too */
  bool is_trusted;
  char *only_for_dir; /* the first parameter that needs dir=, or NULL */
};

/* Check and store one parameter; check that all go together.  False after report_error. */
extern bool options_set (struct options *o, const char *key, const char *value);
extern bool options_complete (struct options *o);

extern void options_clear (struct options *o);

/* For .open: may this client be served?  False after report_error. */
extern bool options_admit (const struct options *o);

/* digests.c: The export REPLICA_DIGESTS, by which a mirror compares legs without reading them. */

/* The most that one request may ask for, in bytes. */
#define DIGESTS_MAX_REQUEST 65536

/* The size in bytes of that export for BDEV. */
extern uint64_t digests_size (const struct block_device *bdev);

/* Read from that export, which has SIZE bytes for this client: that tells where its second half
 * begins.  If ONLY is given, blocks that are not recent get 0.  COUNT and OFFSET are multiples of a
 * sector.  Returns 0 or an errno.
 */
extern int digests_read (struct block_device *bdev, uint64_t size, struct recent_writes *only,
                         void *data, uint32_t count, uint64_t offset);

/* The same for REPLICA_WRITTEN. */
extern int digests_read_written (struct written_sums *written, void *data, uint32_t count,
                                 uint64_t offset);

/* These bytes of BDEV are about to be written with DATA, or with zeroes if that is NULL.  A block
 * that is written in part is read for that.
 */
extern void digests_note_write (struct block_device *bdev, struct written_sums *written,
                                const void *data, uint32_t count, uint64_t offset);
/* These bytes may hold anything, as after a write that has failed. */
extern void digests_note_unknown (struct written_sums *written, uint32_t count, uint64_t offset);

#endif /* DMIO_LEG_PRIVATE_H */
