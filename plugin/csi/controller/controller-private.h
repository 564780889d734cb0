/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the files of the controller share. */

#ifndef DMIO_CSI_CONTROLLER_PRIVATE_H
#define DMIO_CSI_CONTROLLER_PRIVATE_H

#include "backup/catalog.h"
#include "control/message.h"
#include "csi/controller/controller.h"
#include "csi/process.h"
#include "csi/volumes.h"
#include "tool/dmioctl-value.h"

#define SIZE_UNIT (INT64_C (1) << 20)

/* Before the name of a new volume, for the snapshot through which it is cloned. */
#define CLONE_PREFIX "clone."

/* controller.c */

/* *SIZE is what the request's range asks for, and at least LEAST; OTHERWISE if it asks for none. */
extern bool controller_choose_size (struct call *c, int64_t least, int64_t otherwise,
                                    int64_t *size);
/* True if the range allows SIZE. */
extern bool controller_size_fits (const struct call *c, int64_t size);
/* Reply with the part of ENTRIES that the request asks for.  The keys are their ids. */
extern GTree *controller_new_entries (void);
extern bool controller_reply_page (struct call *c, GTree *entries);
/* End and forget the server that 'dmioctl create' has started here, if there is one. */
extern bool controller_forget (struct call *c, const char *name);

/* Fails if dmioctl would take V from a node that may only be cut off, and so fail its device. */
extern bool controller_may_use (struct call *c, const struct inventory_volume *v);

/* controller-create.c */
extern bool controller_create_volume (struct call *c);
extern bool controller_get_capacity (struct call *c);

/* controller-snapshots.c.  The id of a snapshot is VOLUME@NAME. */

/* *E is all zero if there is none. */
extern bool controller_find_snapshot (struct call *c, const struct volumes *seen, const char *id,
                                      struct catalog_entry *e);
/* Unless V has it already. */
extern bool controller_take_snapshot (struct call *c, const struct inventory_volume *v,
                                      const char *name);
extern bool controller_drop_snapshot (struct call *c, const char *id);
extern bool controller_is_users_snapshot (const struct catalog_entry *e);

extern bool controller_create_snapshot (struct call *c);
extern bool controller_delete_snapshot (struct call *c);
extern bool controller_list_snapshots (struct call *c);

#endif /* DMIO_CSI_CONTROLLER_PRIVATE_H */
