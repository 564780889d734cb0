/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What clients have written.  Each sector has a list of versions, and a read may return any that
 * was not replaced when it began.  A version is replaced by a write that begins after its end and
 * succeeds, or by a read that finds another.  It can come back at a loss until it is *gone*: until
 * a flush has followed, or the write had FUA.
 *
 * A sector has its value, the number of the write, and its own number in its first eight bytes.  So
 * data in a wrong place is noticed.  The rest is zero, and so is all of it if the value is 0.
 */

#ifndef DMIO_SIM_VERSIONS_H
#define DMIO_SIM_VERSIONS_H

#include "world.h"

/* From this on, values are of no client. */
#define GARBAGE (UINT32_C (1) << 31)

struct request {
  struct server *server;
  uint32_t sector, count;
  uint32_t value; /* of a write */
  bool fua;
  bool allocates;      /* it is no trim */
  bool meets_hole;     /* on some leg, when it began */
  bool is_void;        /* it cannot reach a leg, as a later server has written */
  unsigned int losses; /* of the server, when it began */
  unsigned int quorum; /* of legs, then; 0 if that may change */
  uint32_t begun;      /* tick */
};

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define FOR_EACH_BLOCK(b, request)                                                                 \
  for (uint32_t b = (request)->sector / BLOCK_SECTORS;                                             \
       b * BLOCK_SECTORS < (request)->sector + (request)->count; b++)
/* NOLINTEND(bugprone-macro-parentheses) */

extern void versions_encode (void *data, uint32_t value, uint32_t sector);

/* GARBAGE if it is that of another sector. */
extern uint32_t versions_decode (const void *data, uint32_t sector);

/* All is zero. */
extern void versions_reset (void);

extern void versions_write_begin (const struct request *write);
extern void versions_write_end (const struct request *write, bool ok);

/* Writes that are under way on this server never succeed, or have been done. */
extern void versions_abandon (const struct server *s);

/* A flush that began at this tick has succeeded. */
extern void versions_flushed (uint32_t begun);

/* All that is not gone in the block may be read again. */
extern void versions_lose (uint32_t block);

/* A read that began at this tick has found VALUE, so no other comes back. */
extern void versions_settle (uint32_t sector, uint32_t value, uint32_t begun);

/* May it find that?  Could it after a loss?  Has the sector ever had it? */
extern bool versions_allow (uint32_t sector, uint32_t value, uint32_t begun);
extern bool versions_may_return (uint32_t sector, uint32_t value);

/* The same for each sector of a block, and a read that begins now. */
extern bool versions_match (uint32_t block, const unsigned char *data);
extern bool versions_may_match (uint32_t block, const unsigned char *data);

/* No loss can change it. */
extern bool versions_is_flushed (uint32_t block);

/* Only one content of it is right, and has been since that tick. */
extern bool versions_is_certain (uint32_t block, uint32_t since);
extern bool versions_is_being_written (uint32_t block);

/* The ticks from BEGIN to before END. */
struct span {
  uint32_t begin, end;
};

/* The part of WITHIN from the first to the last tick at which the sector may have had VALUE. */
extern struct span versions_span (uint32_t sector, uint32_t value, struct span within);

/* The write of LATER has replaced VALUE in the sector, and nothing can have brought that back. */
extern bool versions_precedes (uint32_t sector, uint32_t value, uint32_t later);

/* A rollback is a write of VALUES to all sectors, which outlasts its server.  BEGUN is its tick. */
enum rollback_outcome { ROLLBACK_NONE, ROLLBACK_PART, ROLLBACK_ALL };
extern void versions_rollback_begin (const uint32_t *values, uint32_t begun);
extern void versions_rollback_end (uint32_t begun, enum rollback_outcome outcome);

/* Since it has begun, the sector may have had VALUE without it. */
extern bool versions_has_other (uint32_t sector, uint32_t value, uint32_t begun);

/* For a finding. */
extern char *versions_describe (uint32_t sector);

#endif /* DMIO_SIM_VERSIONS_H */
