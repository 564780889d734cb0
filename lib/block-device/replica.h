/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The replica label says which leg or log copy an export of a leg server holds, and so who may use
 * the export (Q1).  Nothing here does I/O or takes a lock.
 *
 * A mirror assigns the label, and names it in each connection, before its term: the export name
 * ends in "@replica=ID,leg=UUID@TERM".  Leg servers that know no labels ignore that, and report
 * none.  Others report their label to a client that names one, or whose export name ends in
 * REPLICA_QUESTION.
 */

#ifndef DMIO_REPLICA_H
#define DMIO_REPLICA_H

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

/* This export lists the blocks that were written since the last completed checkpoint began: a
 * header, and its entries.  All numbers are little-endian.  If the server does not know those
 * blocks, the magic is missing.  An older server ignores the suffix, and serves the data.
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

/* This export has the checksum (dm_sum_of) of each whole block, in 8 bytes, little-endian.  Its
 * second half has the checksums of what is on the medium, or 0 where that cannot be read past the
 * cache.  Each half has a multiple of REPLICA_DIGEST_UNIT checksums.  If REPLICA_RECENT precedes
 * this suffix, blocks that are not recent may have 0.
 */
#define REPLICA_DIGESTS "@digests"
#define REPLICA_DIGEST_UNIT 64 /* blocks */

/* If this precedes REPLICA_DIGESTS, each checksum is that of the data last written to the block,
 * whatever the block holds now.  Where the server does not remember that, the checksum is 0 (or, on
 * an old server, a value that matches nothing).
 */
#define REPLICA_WRITTEN "@written"

/* A server with dir= has the exports NAME/leg and NAME/log for each volume.  These suffixes ask
 * it to do something.  The answer is the content of the export: REPLICA_ANSWER, and lines that
 * begin with one of the last three words.
 */
#define REPLICA_LEG "/leg"
#define REPLICA_LOG "/log"
#define REPLICA_CREATE "@create="   /* after an export, and before its size in bytes */
#define REPLICA_DISCARD "@discard=" /* and the token that came with REPLICA_DONE of that */
#define REPLICA_LIST "@list"        /* lines of REPLICA_DONE: an export, its size, its host */
#define REPLICA_GROW "@grow="       /* for a backup: "SIZE.TAIL", and TAIL bytes stay at its end */
#define REPLICA_NOTE "@note="       /* "KEY.TEXT", in hexadecimal: see machine_note */
#define REPLICA_CALL "@call="       /* this and the next four: see cluster/calls.h */
#define REPLICA_AWAIT "@await="
#define REPLICA_CANCEL "@cancel="
#define REPLICA_TAKE "@take="
#define REPLICA_REPLY "@reply="
#define REPLICA_ANSWER "dmio-leg answers\n"
#define REPLICA_DONE "done "
#define REPLICA_EXISTS "exists "
#define REPLICA_REFUSED "refused "

struct replica {
  uint64_t id;           /* random; 0: there is no label */
  char use[REPLICA_USE]; /* "leg=UUID" or "log=UUID", with the UUID of the mirror */
};

/* Which other replica a client accepts, and relabels, if the server lacks the one that it names. */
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
/* True if REPLICA has a label for another mirror or role than USE.  False if USE is empty. */
extern bool replica_is_foreign (const struct replica *replica, const char *use);

/* One word, to be freed with g_free; and back, false if TEXT is something else. */
extern char *replica_format (const struct replica_wish *wish);
extern bool replica_parse (const char *text, struct replica_wish *wish);

/* What follows REPLICA_MARK, to be freed with g_free; and back, false if TEXT begins otherwise. */
extern char *replica_format_mark (const struct replica_mark *mark);
extern bool replica_parse_mark (const char *text, struct replica_mark *mark);

/* What a leg server whose replica label is THERE does with a connection, before it checks the term.
 */
enum replica_verdict {
  REPLICA_REFUSE, /* as if its term were too low */
  REPLICA_SERVE,
  REPLICA_LABEL,     /* serve it if its term is obeyed, and take the label that it names */
  REPLICA_HAND_OVER, /* the same with any term: the old term belongs to another mirror */
};
extern enum replica_verdict replica_judge (const struct replica_wish *wish,
                                           const struct replica *there, bool in_use);

#endif /* DMIO_REPLICA_H */
