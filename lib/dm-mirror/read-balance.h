/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Chooses which of several legs a read is sent to.
 *
 * All functions but init can be called by many threads at once.  They take no lock: the figures are
 * only hints, and a choice made from figures that are just changing is still valid.
 */

#ifndef DMIO_READ_BALANCE_H
#define DMIO_READ_BALANCE_H

#include <stdbool.h>

#include "dm-io.h"

/* Sequential streams that are told apart. */
#define READ_BALANCE_STREAMS 8

struct read_balance {
  struct {
    unsigned int in_flight;     /* atomic: reads */
    uint64_t latency;           /* atomic: average of recent reads, nsec */
  } legs[DM_IO_MAX_REGIONS];
  /* atomic: the end of each stream's last read, and its leg; see LEG_BITS */
  uint64_t streams[READ_BALANCE_STREAMS];
  unsigned int next_stream;     /* atomic: the one to be replaced next */
};

extern void read_balance_init (struct read_balance *balance);

/* Choose from the non-empty set LEGS, bit i being leg i, the one for a
 * read of these sectors: that of the sequential stream that the read belongs
 * to; else the one from which an answer can be expected first.
 */
extern unsigned int read_balance_choose (struct read_balance *balance,
                                         unsigned long legs,
                                         sector_t sector, sector_t count);

/* LEGS without LEG, unless none of the others can be expected to answer nearly as soon; then LEGS. */
extern unsigned long read_balance_spare (const struct read_balance *balance, unsigned long legs, unsigned int leg);

/* To be called before and after each read of the leg: OK says if it has succeeded, NSEC how long it
 * took.
 */
extern void read_balance_begin (struct read_balance *balance,
                                unsigned int leg);
/* True if a read of the leg is under way. */
extern bool read_balance_is_busy (const struct read_balance *b, unsigned int leg);
extern void read_balance_end (struct read_balance *balance, unsigned int leg,
                              bool ok, uint64_t nsec);

#endif /* DMIO_READ_BALANCE_H */
