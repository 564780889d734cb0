/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Terms: how a mirror and the servers of its legs (nbdkit-dmio-leg-plugin(1)) agree on who may write.
 *
 * A server of a mirror takes a term that is higher than any it sees, and names it in each connection to a leg server:
 * the export name ends in "@NUMBER.OWNER.COUNT".  A leg server obeys the highest term that it has been told (T1), and
 * says which that is in the description of its export.  Nothing here does I/O or takes a lock.
 */

#ifndef DMIO_TERM_H
#define DMIO_TERM_H

#include <stdbool.h>
#include <stdint.h>

#include "block-device/replica.h"

#define TERM_OWNER 96           /* bytes, with the NUL */
#define TERM_MAX INT64_MAX      /* the highest number, and count */

struct term {
  uint64_t number;              /* 0: nobody has taken one yet */
  char owner[TERM_OWNER];       /* 16 random hexadecimal digits, '-' and the host name; letters, digits, '-' and '.' */
  uint64_t count;               /* grows each time that the owner connects anew */
};

/* The term after HIGHEST, which is below TERM_MAX, for an owner with this random ID on HOST.  Its count is 0. */
extern void term_init (struct term *term, uint64_t highest, uint64_t id, const char *host);
/* An ID for term_init, made of RANDOM.  It has 16 check bits, by which term_keeps_run knows that its
 * owner keeps the record of the run (D1), as releases before 0.4.0 do not.
 */
extern uint64_t term_make_id (uint64_t random);
extern bool term_keeps_run (const struct term *term);
/* The host name of its owner: a part of TERM. */
extern const char *term_host (const struct term *term);

/* True if term_init has made it for HOST. */
extern bool term_is_of_host (const struct term *term, const char *host);

/* After the host name in the term of a server with maintenance=yes. */
#define TERM_MAINTENANCE "--maintenance"
/* In the refusal of a start that meets such a server.  dmioctl looks for it, also in those of other releases. */
#define TERM_IN_MAINTENANCE "is using it for maintenance"
extern bool term_is_maintenance (const struct term *term);

/* "NUMBER.OWNER.COUNT", to be freed with g_free; and back, false if TEXT is something else. */
extern char *term_format (const struct term *term);
extern bool term_parse (const char *text, struct term *term);

/* True if the owner of OWN must stop when it hears of OTHER (T3): that is higher, or the same with another owner. */
extern bool term_supersedes (const struct term *other, const struct term *own);

/* T1: what a leg server does with a connection of TERM, if HIGHEST is the one that it obeys. */
enum term_verdict {
  TERM_REFUSE,                  /* answer everything with ESHUTDOWN */
  TERM_SERVE,
  TERM_RAISE,                   /* obey TERM from now on */
};
extern enum term_verdict term_judge (const struct term *term, const struct term *highest);

/* The file system of a file, in bytes.  All are 0 if nothing is known. */
struct bdev_space {
  uint64_t size;                /* what is used, and what is free */
  uint64_t free;                /* for this process */
  uint64_t wanted;              /* what writes to the file may still need */
  uint64_t used;                /* by the file, if that is not all that is not wanted; else 0 */
};

/* A position in the journal of the checksums, and the run that it belongs to: see batch.h. */
struct journal_position {
  uint64_t run, position;
};

/* What a leg server says of itself. */
struct term_report {
  struct term term;             /* the one that it obeys */
  bool in_use;                  /* a connection of that term is open */
  struct replica replica;       /* its label */
  uint64_t mark;                /* see bdev_mark; 0: an older release, which has neither that nor the next, nor digests */
  uint32_t cache;               /* see bdev_cache_id */
  struct bdev_space space;      /* only for a client without a term */
  struct journal_position flushed; /* by the last batch that has named one; else 0 */
  unsigned int batch_writes;    /* how many writes a batch may have; 0: this connection takes no batches, else */
  uint64_t size;                /* this is the size of the export, in bytes */
};
/* The description of the export, to be freed with g_free; and back, false if it is not that of a leg server. */
extern char *term_describe (const struct term_report *report);
extern bool term_parse_description (const char *text, struct term_report *report);

/* The term of a mirror's server, for bdev_claim.
 *
 * use: what the device is for, see struct replica; empty if the mirror has no log, and so no UUID.
 * superseded: a leg server that had obeyed TERM, on the device with this NAME, obeys another now, says OTHER.  Called by
 *   any thread, with locks held, and before the requests end that the leg server has refused.  It need not return.
 * called: NULL; or the leg server of the export at URI has a call for this server (cluster/calls.h).  Called by any
 *   thread, with locks held, about once a second until the call is taken.
 */
struct term_claim {
  struct term term;
  char use[REPLICA_USE];
  void (*superseded) (void *context, const char *name, const struct term_report *other);
  void (*called) (void *context, const char *uri);
  void *context;
  uint64_t raised;              /* atomic: 0, or a higher number that takes the place of that in TERM (Q5) */
};

#define TERM_TRY_AGAIN "try again after timeout=, when this server has taken a new term"

/* What new connections name. */
extern struct term term_of_claim (const struct term_claim *claim);
/* term_supersedes of that. */
extern bool term_outbids (const struct term *other, const struct term_claim *claim);

#endif /* DMIO_TERM_H */
