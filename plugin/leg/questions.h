/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* With dir=, some export names are questions or commands, and the content of such an export is the
 * answer (replica.h).  Any thread can call these functions.
 */

#ifndef DMIO_LEG_QUESTIONS_H
#define DMIO_LEG_QUESTIONS_H

#include "leg/surveyor.h"

/* What the function of a question gets. */
struct question {
  struct directory *directory;
  struct surveyor *surveyor;
  const char *argument; /* what follows the question's own word */

  /* If it is about an export, whose replica is locked meanwhile. */
  const char *export, *path;
  struct held *held;
};

/* An answer, to be freed with g_free.  WORD is REPLICA_DONE or the like, and a format follows. */
#define ANSWER(word, ...) g_strdup_printf (REPLICA_ANSWER word __VA_ARGS__)

/* If the export NAME is a question, the answer; else NULL.  MAY_CHANGE: the client may write. */
extern char *questions_answer (struct directory *d, struct surveyor *s, const char *name,
                               bool may_change);

/* The names of all exports, in order. */
extern GPtrArray *questions_exports (struct surveyor *s);

#endif /* DMIO_LEG_QUESTIONS_H */
