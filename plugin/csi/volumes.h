/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The volumes as the leg servers have them; the driver keeps no state of its own.  The id of a
 * volume is its name there.  Any thread can call these functions.
 */

#ifndef DMIO_CSI_VOLUMES_H
#define DMIO_CSI_VOLUMES_H

#include "cluster/inventory.h"
#include "csi/call.h"

/* Calls that come together share one inventory, which they only read. */
struct volumes {
  struct inventory *all;
  char **ignored; /* the words of --ignore */
};

/* It was begun after this call.  dmioctl knows the same machines afterwards. */
extern struct volumes *volumes_take (void);
extern void volumes_unref (struct volumes *seen);
typedef struct volumes Volumes;
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Volumes, volumes_unref)

/* The name for any TEXT of a user: that itself if it is plain and short, else a digest. */
extern char *volumes_name_for (const char *text);
/* False if ID can be no name.  Such a text must not reach a path or a command. */
extern bool volumes_is_name (const char *id);

/* True if its last server has not stopped in order, and was heard within so many seconds. */
extern bool volumes_may_return (const struct inventory_volume *v, unsigned int seconds);
/* True if it has a device here, and no other node has served it since (D1). */
extern bool volumes_is_ours (const struct inventory_volume *v);
/* False if 'dmioctl create' has not finished it. */
extern bool volumes_is_finished (const struct inventory_volume *v);
extern int64_t volumes_size (const struct inventory_volume *v);

/* Fails if so many machines are silent that they could hide a volume. */
extern bool volumes_check_complete (struct call *c, const struct volumes *seen);
/* Sets *V to the finished volume ID, or NULL.  Fails if the machines leave that in doubt. */
extern bool volumes_look_up (struct call *c, const struct volumes *seen, const char *id,
                             const struct inventory_volume **v);
/* The same, but it has to exist.  NULL after a failure. */
extern const struct inventory_volume *volumes_need (struct call *c, const struct volumes *seen,
                                                    const char *id);

/* Make V known to dmioctl on this host.  'dmioctl import' would wait for a dead machine again. */
extern bool volumes_configure (struct call *c, const struct volumes *seen,
                               const struct inventory_volume *v);

/* The leg server of this pod, which is the first --machine. */
static inline const struct inventory_machine *
volumes_own_machine (const struct volumes *seen)
{
  return seen->all->machines->pdata[0];
}

/* True if V has one leg, which the user does not want protected.  Its votes are, until that is
 * gone. */
extern bool volumes_may_lose_leg (const struct volumes *seen, const struct inventory_volume *v);
/* True if the user does not want anything to wait for the volume NAME. */
extern bool volumes_is_ignored (const struct volumes *seen, const char *name);

/* What speaks against ending the leg server M, apart from what no waiting can change; or NULL.  The
 * machines DRAINED, which may be NULL, do not count. */
extern char *volumes_objection (const struct volumes *seen, const struct inventory_machine *m,
                                const GPtrArray *drained);

#endif /* DMIO_CSI_VOLUMES_H */
