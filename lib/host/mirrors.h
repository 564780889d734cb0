/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The names of mirrors, and where a host has the files of a named mirror. */

#ifndef DMIO_HOST_MIRRORS_H
#define DMIO_HOST_MIRRORS_H

#include "host/host.h"

#define MIRROR_NAME_MAX 63

/* All paths are absolute.  None need exist. */
struct mirror {
  char *name;
  char *config;   /* CONFIGURATION/NAME.conf: the mirror is known if this exists */
  char *places;   /* CONFIGURATION/NAME.places: see places.h */
  char *state;    /* STATE/NAME.state, which the server writes */
  char *voters;   /* STATE/NAME.voters, likewise */
  char *saved;    /* STATE/NAME.saved: the run with which libvirt has saved its guest */
  char *log;      /* STATE/NAME.dmlog: the mirror's log, if no leg has room for it */
  char *messages; /* STATE/NAME.messages: what the server says, without systemd */
  char *socket;   /* RUNTIME/NAME.sock, for NBD clients */
  char *runtime;  /* RUNTIME/NAME, a directory */
  char *control;  /* RUNTIME/NAME/control */
  char *journal;  /* RUNTIME/NAME@journal, since systemd removes RUNTIME/NAME after a crash */
  char *pid;      /* RUNTIME/NAME/pid */
  char *device;   /* /dev/dmio/NAME, while it is attached */
};

/* Returns NULL if a mirror can be called NAME, or else why not, as a constant.  A good name needs
 * no escaping in a path, in the name of a unit, in a URI or in a label of a metric.
 */
extern const char *mirror_check_name (const char *name);

/* It need not be known.  NULL if NAME is bad. */
extern struct mirror *host_mirror (const struct host *host, const char *name);
extern void mirror_free (struct mirror *mirror);

typedef struct mirror Mirror;
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Mirror, mirror_free)

/* All known mirrors, sorted by name, in an array that frees them. */
extern GPtrArray *host_mirrors (const struct host *host, char **error);
/* The first of them that is for the volume UUID; or NULL. */
extern struct mirror *host_mirror_of (const struct host *host, const char *uuid);

extern bool mirror_is_known (const struct mirror *mirror);

/* True if the SPEC TEXT is LOCATION, with or without options. */
extern bool mirror_spec_is_at (const char *text, const char *location);
/* True if its configuration has KEY=VALUE, likewise. */
extern bool mirror_names (const struct mirror *mirror, const char *key, const char *value);

/* True if the mirror has a configuration, and that is for the volume UUID. */
extern bool mirror_is_of (const struct mirror *mirror, const char *uuid);

/* True if its configuration has log-quorum=majority: other hosts can serve it, too. */
extern bool mirror_is_shared (const struct mirror *mirror);

/* Make the configuration refuse all releases before this one. */
extern bool mirror_require_this_release (const struct mirror *mirror, char **error);

/* Returns the URI for NBD clients, to be freed with g_free. */
extern char *mirror_uri (const struct mirror *mirror);

#endif /* DMIO_HOST_MIRRORS_H */
