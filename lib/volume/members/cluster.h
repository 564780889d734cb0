/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A volume on machines (machine.h).  The leg and the voter of a machine are added, removed and
 * replaced together, and a machine that has lost its replica gets a blank one.  Any thread can call
 * these functions, except for the first four.  They do nothing for other volumes.
 */

#ifndef DMIO_VOLUME_MEMBERS_CLUSTER_H
#define DMIO_VOLUME_MEMBERS_CLUSTER_H

#include "cluster/calls.h"

/* The file of voters= has this line, and then one with the location of each voter. */
#define CLUSTER_VOTERS_MARK "dmio voters\n"
/* Add the machines that the TEXT of such a file names. */
extern void cluster_add_voters (GStrvBuilder *addresses, const char *text);

struct cluster;
struct dm_mirror_status;
struct volume;

/* NULL unless the log commits by majority, and has a copy on a machine.  C may be NULL in
 * cluster_stop, cluster_parse, cluster_vote_of and cluster_pass_vote.
 * A job calls MISSES_VOTER in each round in which a voter does not work.
 */
extern struct cluster *cluster_new (struct volume *v, void (*misses_voter) (struct volume *v));
extern void cluster_stop (struct cluster *c);
extern void cluster_free (struct cluster *c);

/* From now on, until V ends, a job passes the calls from other hosts to HANDLER, one at a time. */
extern void cluster_answer_calls (struct volume *v, call_handler *handler, void *context);

/* The SPECs of the exports of a machine that the user has named.  LEG is NULL for a witness; both
 * are NULL if TEXT is no machine.
 */
struct cluster_member {
  char *leg, *log;
  uint32_t made_leg, made_log; /* by cluster_prepare: the tokens of machine_create */
};
extern void cluster_parse (const struct cluster *c, const char *text,
                           struct cluster_member *member);
extern void cluster_member_clear (struct cluster_member *member);

#define AUTO_MEMBER __attribute__ ((cleanup (cluster_member_clear))) struct cluster_member

/* True if the copy of the log at LOCATION, which may be NULL, is a voter.  C must not be NULL. */
extern bool cluster_has_vote (const struct cluster *c, const char *location);
/* The addresses of the voters, and then MORE, which may be NULL.  To be freed with g_strfreev. */
extern char **cluster_list_machines (const struct cluster *c, char *const *more);

/* The SPEC of the copy of the log on the machine of the leg with this ID, if it has a vote. */
extern char *cluster_vote_of (const struct cluster *c, const char *id);

/* True if the machine TEXT could get a new leg now.  It is asked, and not changed.  Unless ID is
 * NULL, *ID gets its id, or NULL. */
extern bool cluster_may_take_leg (struct cluster *c, const char *text, char **id, char **error);

/* The address of a witness that does not answer, by STATUS; or NULL.  C may be NULL. */
extern char *cluster_lost_witness (const struct cluster *c, const struct dm_mirror_status *status);

/* MEMBER is to join, replacing the voter at the location INSTEAD unless that is NULL.  Check that
 * MEMBER can get a vote, and create its missing exports. cluster_abandon removes those again.
 */
extern bool cluster_prepare (struct cluster *c, struct cluster_member *member, const char *instead,
                             char **error);
extern void cluster_abandon (struct cluster *c, const struct cluster_member *member);

/* See reservations.h.  NULL if C is. */
extern struct reservations *cluster_reservations (const struct cluster *c);

/* Give a vote to the copy of the log at the SPEC TO, unless it has one.  Take the vote from the
 * voter FROM, unless too few voters would be left.  Either may be NULL.
 */
extern bool cluster_pass_vote (struct cluster *c, const char *from, const char *to,
                               struct command_context *cmd, char **error);

/* Before the volume grows to WANTED sectors: record that legs may miss that, and enlarge the copies
 * of the log that need it.  C may be NULL.
 */
extern bool cluster_prepare_growth (struct cluster *c, sector_t wanted, char **error);

/*----------------------------------------------------------------------
 * cluster-start.c: what the machines say of a volume that is starting
 */

struct named_members;
struct inspections;

/* If named voters have been retired, and their machines know where the voters are now (Q8), make
 * GIVEN name the present members, and return true.  Sets *ERROR if the volume was destroyed.
 */
extern bool cluster_follow (struct volume *v, struct named_members *given, struct inspections *seen,
                            char **error);

/* False if an open voter says that the volume UUID was rescued. */
extern bool cluster_check_rescue (struct volume *v, const char *uuid, char **error);

#endif /* DMIO_VOLUME_MEMBERS_CLUSTER_H */
