/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What one machine has, as it says itself.  Taking a survey claims and changes no replica.  Any
 * thread can call these functions.
 */

#ifndef DMIO_CLUSTER_SURVEY_H
#define DMIO_CLUSTER_SURVEY_H

#include "cluster/machine.h"
#include "cluster/survey-format.h"
#include "dm-log/log-describe.h"
#include "dm-log/log-read.h"

struct survey_replica {
  char *name;
  bool hangs;        /* then nothing else is known */
  bool cannot_store; /* its machine cannot, or the disk that is mounted for it */
  struct survey_export leg, log;
  struct log_description *description; /* without bitmaps; NULL if there is no valid log */
  struct log_find head;                /* the first blocks of the log, valid or not */
  GHashTable *notes;                   /* the texts by their keys: see machine_note */
};

struct survey {
  /* A leg server of 0.4.0 or earlier has no VERSION, and tells only of its replicas. */
  char *id, *version;      /* or NULL */
  char *host, *boot;       /* its host name, and the boot id of its kernel; or NULL */
  char *process;           /* differs for each leg server that is started; or NULL */
  char *zone;              /* its zone=, or NULL */
  char **announcements;    /* see machines/away.h; NULL if it is too old to store any */
  bool is_read_only;       /* it was started so */
  bool cannot_store;       /* that, or its test write has not succeeded (Q21) */
  char *write_error;       /* then why; else NULL */
  bool is_drained;         /* it is not to be chosen for new replicas */
  uint64_t capacity, free; /* of the file system of its directory, in bytes; 0 if not known */
  uint64_t device;         /* its number in that kernel; 0 if not known */
  uint64_t promised;       /* see room.h for this and the next two */
  bool can_clone;
  GHashTable *reserved; /* the bytes, as texts, by the names of replicas */
  uint64_t max_replicas, max_size;
  GPtrArray *replicas;    /* struct survey_replica, by name */
  GHashTable *tombstones; /* the texts by the UUIDs of their volumes: see tombstone.h */
};

/* Waits for up to TIMEOUT seconds at each step.  NULL with *ERROR. */
extern struct survey *survey_take (const char *address, unsigned int timeout,
                                   struct machine_error *error);
/* S may be NULL. */
extern void survey_free (struct survey *s);

/* Have the machine at ADDRESS say that from now on. */
extern bool survey_set_drained (const char *address, bool is_drained, unsigned int timeout,
                                struct machine_error *error);

typedef struct survey Survey;
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Survey, survey_free)

/* Its zone=, or else its host name; or NULL.  This is for people: machines/zones.h compares. */
extern const char *survey_zone (const struct survey *s);

/* The replica NAME, or NULL. */
extern const struct survey_replica *survey_find (const struct survey *s, const char *name);

/* The UUID of the mirror that the labels of R name, or else its log; or NULL.  A part of R. */
extern const char *survey_uuid (const struct survey_replica *r);

/* The SPEC that the log of R has recorded for itself; or NULL.  A part of R. */
extern const char *survey_own_place (const struct survey_replica *r);

#endif /* DMIO_CLUSTER_SURVEY_H */
