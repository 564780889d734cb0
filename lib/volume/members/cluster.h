/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A volume on machines (machine.h): a machine is added, removed and replaced as one, and one that
 * has lost its replica gets a blank one.  For reconfigure.c; any thread can call these functions,
 * but for the first three.  They do nothing for other volumes. */

#ifndef DMIO_VOLUME_MEMBERS_CLUSTER_H
#define DMIO_VOLUME_MEMBERS_CLUSTER_H

#include "cluster/machine.h"

struct cluster;
struct volume;

/* NULL unless the log has a majority, and a copy on a machine.  C may be NULL everywhere. */
extern struct cluster *cluster_new (struct volume *v);
extern void cluster_stop (struct cluster *c);
extern void cluster_free (struct cluster *c);

/* What the user has named, if that is a machine: the SPECs of its exports.  LEG is NULL for a
 * witness, and both if TEXT is something else. */
struct cluster_member {
  char *leg, *log;
  uint32_t made_leg, made_log; /* by cluster_prepare: the tokens of machine_create */
};
extern void cluster_parse (const struct cluster *c, const char *text,
                           struct cluster_member *member);
extern void cluster_member_clear (struct cluster_member *member);

#define AUTO_MEMBER __attribute__ ((cleanup (cluster_member_clear))) struct cluster_member

/* True if the copy of the log at PLACE, which may be NULL, is a voter.  C must not be NULL. */
extern bool cluster_has_vote (const struct cluster *c, const char *location);

/* The SPEC of the copy of the log on the machine of the leg with this ID, if it has a vote. */
extern char *cluster_vote_of (const struct cluster *c, const char *id);

/* MEMBER is to join, instead of the voter at the place INSTEAD, which may be NULL: check that it
 * can get a vote, and make what it lacks of its exports.  cluster_abandon removes those again. */
extern bool cluster_prepare (struct cluster *c, struct cluster_member *member, const char *instead,
                             char **error);
extern void cluster_abandon (struct cluster *c, const struct cluster_member *member);

/* Give the copy of the log at the SPEC TO a vote, unless it has one; and take that of the voter
 * FROM, unless too few would be left.  Either may be NULL. */
extern bool cluster_pass_vote (struct cluster *c, const char *from, const char *to,
                               struct command_context *cmd, char **error);

#endif /* DMIO_VOLUME_MEMBERS_CLUSTER_H */
