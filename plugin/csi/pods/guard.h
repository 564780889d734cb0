/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Guards make 'kubectl drain' wait (Q22).  Each storage node has one, a pod that can be evicted,
 * and their disruption budget allows one of them to be missing or not ready.  So any node can be
 * drained while all guards are ready, and a node can be drained if only its own guard is not.
 *
 * A guard listens on the address of its node, and sends one letter to whoever connects.
 */

#ifndef DMIO_CSI_PODS_GUARD_H
#define DMIO_CSI_PODS_GUARD_H

#include "csi/volumes.h"

enum guard_state { GUARD_MISSING = '-', GUARD_READY = 'y', GUARD_NOT_READY = 'n' };

/* guard-verdict.c: Why the guard of the machine OWN is not ready, to be freed with g_free; or NULL.
 * OWN is NULL for a node without copies. */
extern char *guard_judge (const struct volumes *seen, const struct inventory_machine *own);
/* Likewise, what the loss of M alone would cost. */
extern char *guard_judge_loss (const struct volumes *seen, const struct inventory_machine *m);
/* The machines that answer, but whose guards do not.  None without --guard-port. */
extern GPtrArray *guard_find_drained (const struct volumes *seen);

/* guard.c: The roles guard, guard-ready and guard-stop, which exit after a failure. */
extern void guard_start (void); /* it serves in the default main context */
extern void guard_probe (void);
extern void guard_await_stop (void);

/* guard-scale.c: The controller's thread that keeps one guard for each storage node. */
extern void *guard_scale (void *unused);

#endif /* DMIO_CSI_PODS_GUARD_H */
