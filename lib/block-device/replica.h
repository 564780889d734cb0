/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The label of what a leg server serves, and who may use that (Q1).  Nothing here does I/O or takes
 * a lock.
 *
 * A mirror gives the label, and names it in each connection, before its term: the export name ends
 * in "@replica=ID,leg=UUID@TERM".  Leg servers that know no labels ignore that, and report none.
 * Others report theirs to a client that names one, or whose export name ends in REPLICA_QUESTION.
 */

#ifndef DMIO_REPLICA_H
#define DMIO_REPLICA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define REPLICA_MAX_NAME 64
#define REPLICA_USE 41 /* bytes, with the NUL */
#define REPLICA_QUESTION "@replica"

/* Before the label: "@mark=NUMBER.CACHE", or "@mark=NUMBER.CACHE.CHECKPOINT.SECTORS".  It counts
 * only if the server still has that bdev_cache_id.
 */
#define REPLICA_MARK "@mark="

struct replica_mark {
  uint64_t number; /* the new bdev_mark; 0: that stays */
  uint32_t cache;
  /* 0; or the checkpoint with this number begins, if SECTORS is 0, or else has ended (E7). */
  uint64_t checkpoint, sectors;
};

/* This export lists the blocks that were written since the last checkpoint that has ended began:
 * a header, and its entries.  All numbers are little-endian.  Where the server does not know those
 * blocks, it has no magic.  An older server takes it for the export itself.
 */
#define REPLICA_RECENT "@recent"
#define REPLICA_RECENT_MAGIC "DMIO NEW"
#define REPLICA_MOST_RECENT (UINT64_C (1) << 19) /* entries */

struct replica_recent_header {
  char magic[8];
  uint64_t replica, cache; /* of the export */
  uint64_t sectors;        /* of that checkpoint: all from there on counts as written */
  uint64_t entries;
};

struct replica_recent_entry {
  uint64_t word, bits; /* bit i stands for block 64 * WORD + i */
};

/* This export has dm_sum_of each whole block, in 8 bytes, little-endian; in its second half the
 * same of what the medium has, or 0 where that cannot be read past the cache.  Each half has a
 * multiple of REPLICA_DIGEST_UNIT.  After REPLICA_RECENT, it may have 0 for blocks that are not
 * recent.
 */
#define REPLICA_DIGESTS "@digests"
#define REPLICA_DIGEST_UNIT 64 /* blocks */

/* After this, it has instead that of the data with which the block was last written, whatever it
 * holds now.  Where the server does not remember that, it has 0 (or, if it is old, a value
 * that matches nothing).
 */
#define REPLICA_WRITTEN "@written"

/* A server with dir= has the exports NAME/leg and NAME/log for each volume.  These ask it
 * something; the answer is the content of the export: REPLICA_ANSWER, and lines that begin with one
 * of the words below.
 */
#define REPLICA_LEG "/leg"
#define REPLICA_LOG "/log"
#define REPLICA_CREATE "@create="   /* after an export, and before its size in bytes */
#define REPLICA_DISCARD "@discard=" /* and the token that came with REPLICA_DONE of that */
#define REPLICA_LIST "@list"        /* lines of REPLICA_DONE: an export, its size, its host */
#define REPLICA_GROW "@grow="       /* for a backup: "SIZE.TAIL", and TAIL bytes stay at its end */
#define REPLICA_ANSWER "dmio-leg answers\n"
#define REPLICA_DONE "done "
#define REPLICA_EXISTS "exists "
#define REPLICA_REFUSED "refused "

struct replica {
  uint64_t id;           /* random; 0: there is no label */
  char use[REPLICA_USE]; /* "leg=UUID" or "log=UUID", with the UUID of the mirror */
};

/* What else than the replica that it names a client takes, and gives that label. */
enum replica_take { REPLICA_TAKE_NONE, REPLICA_TAKE_UNLABELLED, REPLICA_TAKE_ANY };

struct replica_wish {
  struct replica replica;
  enum replica_take take;
};

/* How many bytes of TEXT are the name of a volume: up to 64 letters, digits, '.', '_' and '-', of
 * which the first is a letter or digit.  0 if it does not begin with one. */
extern size_t replica_name_length (const char *text);

extern void replica_set_use (char use[REPLICA_USE], bool is_log, const char *uuid);
/* "a leg of mirror UUID" or the like, to be freed with g_free. */
extern char *replica_describe (const struct replica *replica);

extern bool replica_is_log (const struct replica *replica);
extern bool replica_equal (const struct replica *a, const struct replica *b);
/* True if it has a label, and that is for something else than USE, which is not empty. */
extern bool replica_is_foreign (const struct replica *replica, const char *use);

/* One word, to be freed with g_free; and back, false if TEXT is something else. */
extern char *replica_format (const struct replica_wish *wish);
extern bool replica_parse (const char *text, struct replica_wish *wish);

/* What follows REPLICA_MARK, to be freed with g_free; and back, false if TEXT begins otherwise. */
extern char *replica_format_mark (const struct replica_mark *mark);
extern bool replica_parse_mark (const char *text, struct replica_mark *mark);

/* What a leg server that has THERE does with a connection, before it looks at its term. */
enum replica_verdict {
  REPLICA_REFUSE, /* as if its term were too low */
  REPLICA_SERVE,
  REPLICA_LABEL,     /* if its term is obeyed, it gives the label */
  REPLICA_HAND_OVER, /* the same whatever its term is, since that counts within another mirror */
};
extern enum replica_verdict replica_judge (const struct replica_wish *wish,
                                           const struct replica *there, bool in_use);

#endif /* DMIO_REPLICA_H */
