/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The mirrors of this host together with all volumes on its machines, as 'list', 'status --check'
 * and the metrics show them.  Nothing here exits, and any thread can call these functions.
 */

#ifndef DMIO_TOOL_STATUS_OVERVIEW_H
#define DMIO_TOOL_STATUS_OVERVIEW_H

#include "cluster/inventory.h"
#include "tool/rpc-client.h"

enum served { SERVED_HERE, SERVED_ELSEWHERE, SERVED_NOWHERE, SERVED_UNKNOWN };

struct overview_row {
  const char *name;
  const struct answer *answer;           /* NULL: this host has not imported it */
  const struct inventory_volume *volume; /* NULL: no machine that answers has it */
  bool is_on_machines;                   /* only then the rest counts */
  enum served served;
  bool is_whole, can_take_over;
};

struct overview {
  GPtrArray *answers;    /* struct answer */
  GPtrArray *added;      /* struct known_machine: the list of this host */
  struct inventory *all; /* NULL: no machine was asked */
  GArray *rows;          /* struct overview_row: the mirrors, and then the other volumes */
};

struct overview_wish {
  const char *method;           /* that the servers on this host are asked */
  double seconds;               /* for that */
  unsigned int machine_seconds; /* 0: ask no machine */
  bool only_mirrors;            /* leave out the other machines and volumes */
};

/* MIRRORS must outlive the result.  NULL with a message in *ERROR. */
extern struct overview *overview_take (GPtrArray *mirrors, const struct overview_wish *wish,
                                       char **error);
extern void overview_free (struct overview *o);

typedef struct overview Overview;
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Overview, overview_free)

#define OVERVIEW_ROW(o, i) (&g_array_index ((o)->rows, struct overview_row, i))

/* "here", "elsewhere", "nowhere" or "unknown" */
extern const char *overview_served_name (enum served served);

/* The machines, each once, if the user has added them or a volume has a member there. */
extern GPtrArray *overview_machines (const struct overview *o);

#endif /* DMIO_TOOL_STATUS_OVERVIEW_H */
