/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The term that a volume claims on leg servers, and its loss to another server (T3). */

#ifndef DMIO_VOLUME_CLAIM_H
#define DMIO_VOLUME_CLAIM_H

#include "base/scheduler.h"
#include "dm-log/dm-log.h"
#include "config/owner.h"
#include "config/spec.h"

struct claim;
struct predecessor_rule;

/* To be freed after all devices that it has claimed are closed, and before the scheduler. */
extern struct claim *claim_new (const struct volume_owner *owner);
extern void claim_free (struct claim *claim);

/* Before claim_look: see TERM_MAINTENANCE. */
extern void claim_for_maintenance (struct claim *claim);

/* CALLED works as in struct term_claim.  NULL ends that, and waits until it has returned. */
extern void claim_hear_calls (struct claim *claim, void (*called) (void *context, const char *uri),
                              void *context);

/* The devices that a start has open. */
struct claim_devices {
  unsigned int num_copies, num_legs;
  struct dm_log_copy copies[DM_IO_MAX_REGIONS];
  struct block_device *legs[DM_IO_MAX_REGIONS];
};

/* Choose the term, and change nothing: see dm_log_look_ahead.  NULL if the start is refused. */
extern const struct dm_log_outlook *claim_look (struct claim *claim,
                                                const struct dm_log_rules *rules,
                                                const struct claim_devices *devices, char **error);
/* With takeover=if-dead, before claim_take: see predecessor_fence_if_dead. */
extern bool claim_if_dead (struct claim *claim, const struct predecessor_rule *rule,
                           const struct claim_devices *devices, char **error);
/* To be called before anything is written: see dm_log_claim.  A new mirror also takes replicas that
 * other mirrors have used.
 */
extern bool claim_take (struct claim *claim, const struct claim_devices *devices, char **error);

/* Before the first superblock: LAST is the term of the last server. */
extern void claim_succeed (struct claim *claim, const struct term *last);
/* The start has failed.  If that server has claimed a voter back, notify the owner. */
extern void claim_abandon (struct claim *claim);

/* A new mirror without leg servers gets its UUID later, and may get such a leg later, too. */
extern void claim_set_mirror (struct claim *claim, const char *uuid);

/* With a majority, a higher term no longer ends the server by itself: see log-rivals.h.  TIMEOUT is
 * in seconds.  claim_stop has to come before the mirror ends.
 */
extern void claim_defend (struct claim *claim, struct dm_log *log, unsigned int timeout,
                          struct scheduler *scheduler);
extern void claim_stop (struct claim *claim);

/* Any thread can call the rest.  The term of the start, and the number that it has now. */
extern const struct term *claim_term (const struct claim *claim);
extern uint64_t claim_number (const struct claim *claim);

/* Claim a device that was opened after the start.  If it IS_OURS, it was named at the start, so a
 * higher term there belongs to a rival.  Otherwise the user is adding it, and it is refused if it
 * belongs to another mirror, unless that mirror is idle and the user says OVERWRITE.
 */
extern bool claim_device (struct claim *claim, const struct spec *spec, struct block_device *bdev,
                          bool is_ours, bool overwrite, char **error);

/* Another server has taken over: notify the owner with TEXT, once. */
extern void claim_lose (struct claim *claim, const char *text);

/* A request has failed: if a takeover was the cause, notify the owner first.  So this waits while a
 * claimant has a majority and has not committed (Q11).  Hold no lock.
 */
extern void claim_review (struct claim *claim);

/* True if another server has taken over.  Then it waits until the owner has been notified. */
extern bool claim_is_lost (struct claim *claim);
/* True if the claim is lost to a rival that may have no majority either; a new start finds out.
 * Takes no lock.
 */
extern bool claim_is_undecided (const struct claim *claim);

#endif /* DMIO_VOLUME_CLAIM_H */
