/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Histories in which several servers compete for one mirror with log-quorum=majority (T1 to T4, Q2 to Q6).
 *
 * The code under test is the library's own: dm-mirror, dm-log, and the rules in term.c.  Each machine can have a copy of
 * the log, and the first ones have a leg, all on leg servers.  These, the network and the connections to them are
 * simulated:
 *
 *   takeover-net.c     leg servers; messages that are late or lost; dm_io and bdev_* over them
 *   takeover-oracle.c  what clients may be told
 *   test-takeover.c    servers that start, are stopped and die; cables that are cut
 *
 * A history may have power cuts.  It may have one disk that is blank or rolled back; or else more machines than
 * voters, which change, and of which a server may name the wrong ones.
 */

#ifndef DMIO_TAKEOVER_H
#define DMIO_TAKEOVER_H

#include "base/clock.h"
#include "dm-log/log-rivals.h"
#include "sim.h"

#define MAX_MACHINES 5
#define MAX_LEGS 3
#define MAX_EXPORTS (MAX_MACHINES + MAX_LEGS)
#define MAX_SERVERS 24          /* of a history, one after another */
#define CHUNKS 3
#define SECTORS (CHUNKS * DM_LOG_MIN_CHUNK)
#define TIMEOUT (2 * NSEC_PER_SEC)

enum takeover_event {
  TAKEN_OVER_RUNNING,
  TOLD_TO_STOP,
  START_REFUSED,
  START_WITHOUT_LEG,
  START_WITHOUT_COPY,
  OLD_MESSAGE_REFUSED,
  OWN_MESSAGE_REFUSED,
  ZOMBIE_WRITE_FAILS,
  ZOMBIE_READ_FAILS,
  DIED_ERASING,
  REQUEST_WAITS, LEG_KEPT, LOSS_TOLD, WRITE_LOST, DISK_BLANK, DISK_ROLLED_BACK, VOTERS_CHANGED,
  DIED_CLAIMING, TERM_RAISED, TAKEOVER_EVENTS
};

/* A server's device for an export, as in lib/block-device/nbd. */
struct link {
  struct block_device bdev;     /* first: what the library sees */
  struct server *server;
  struct export *export;
  struct term_report report;
  bool claimed;
  bool connected;
  uint64_t pass;                /* as in fence.h; 0 without a term */
  uint64_t heard_at;            /* when the leg server was last reached */
  uint64_t changes, flushed;    /* as in struct nbdev */
  bool reviving;
  uint32_t cache;               /* of the leg server, when it was last connected to */
};

/* A process of nbdkit with the plugin. */
struct server {
  unsigned int number, machine;
  bool takeover, alive;
  uint64_t stopped_until;
  unsigned int erasures_left;   /* it dies when it has erased so many copies; 0: not for that */
  uint64_t serving_since;       /* sim_steps; 0: it has not started */
  uint64_t serving_at;          /* sim_now of that */
  uint64_t whole_since;         /* sim_steps when it first had a quorum of legs; 0: it has not */
  unsigned int named;           /* the machines whose copies it opens, as a set */
  bool changing;                /* its voters */
  struct term_claim claim;
  struct log_rivals rivals;
  uint64_t count;
  unsigned int clients;         /* that have not ended */
  struct link *links[MAX_EXPORTS]; /* NULL: not open */
  struct dm_log *log;
  struct dm_mirror *mirror;
};

extern struct server servers[MAX_SERVERS];
extern unsigned int num_servers;

/*----------------------------------------------------------------------
 * takeover-net.c.  Exports are numbered: first the copies, then the legs.
 */

extern void net_init (unsigned int machines, unsigned int legs, bool with_places);
/* From now on so many of a thousand messages take long. */
extern void net_set_late (unsigned int late);
extern const char *net_name (unsigned int export);
/* Nothing passes between two machines until then; the leg servers of a machine are killed, and back then. */
extern void net_cut (unsigned int a, unsigned int b, uint64_t until);
extern void net_kill_leg_servers (unsigned int machine, uint64_t until);
/* While these are down: what was not flushed may be gone; all is gone; all is as at the last net_take_image. */
extern void net_lose_caches (unsigned int machine);
extern void net_blank (unsigned int machine);
extern void net_take_image (unsigned int machine);
extern void net_roll_back (void);

/* Nothing goes wrong any more, but what is late still comes. */
extern void net_heal (void);

/* Connect without a term, and set server->links[export].  False if it cannot be reached. */
extern bool net_open (struct server *server, unsigned int export);
extern void net_close (struct server *server, unsigned int export);
/* What claim.c does if that obeys a higher term. */
extern void net_meet_rival (struct link *link);
/* The process ends at once. */
extern void net_end_server (struct server *server);
/* Wait while it is stopped. */
extern void net_await_running (struct server *server);
/* The first sector in which two legs differ, or -1. */
extern int net_find_difference (void);

/*----------------------------------------------------------------------
 * takeover-oracle.c
 */

extern void oracle_init (bool are_voters_fixed);
/* A server is about to make a leg server obey its term. */
extern void oracle_claim (const struct server *server, unsigned int copies);
/* A server ends since it has heard of a higher term. */
extern void oracle_give_way (struct server *server);
/* Each of these does a request, and judges the answer. */
extern bool oracle_write (struct server *server, uint32_t sector, uint32_t count);
extern bool oracle_read (struct server *server, uint32_t sector, uint32_t count);
extern void oracle_flush (struct server *server, struct dm_mirror_client *client);

/* For pause of struct dm_mirror_options: clients give up now and then. */
extern bool oracle_pause (void *server);

#endif /* DMIO_TAKEOVER_H */
