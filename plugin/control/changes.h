/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The methods of the control socket that change the mirror. */

#ifndef DMIO_CHANGES_H
#define DMIO_CHANGES_H

#include "volume/assemble.h"

/* The parameters of a method; strings are NULL if they are not given. */
struct change {
  char *what;                   /* the leg, or the copy of the log */
  char *to;                     /* its new place or name, or what replaces it */
  enum dm_mirror_add add;
  struct consent *consent;
  uint64_t rate;                /* bytes per second; 0: no limit */
  bool repair;
  char *from;                   /* the leg that is right */
};

struct change_method {
  const char *name;
  const char *what;             /* name of the first parameter: "leg" or "copy"; NULL: none */
  enum { CHANGE_NO_TO, CHANGE_MAY_HAVE_TO, CHANGE_NEEDS_TO } to;
  /* Called in a thread of its own, only if the mirror has a log.  Waits until the change is durable.
   * False with a message in *ERROR, to be freed with g_free, if nothing has changed.
   */
  bool (*run) (struct assembly *assembly, const struct change *change, char **error);
};

/* NULL: there is none of this name. */
extern const struct change_method *change_find (const char *name);
/* Append the names of all. */
extern void change_list (GString *names);

#endif /* DMIO_CHANGES_H */
