/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The files that dmioctl has on each machine. */

#ifndef DMIO_SIM_HOSTS_H
#define DMIO_SIM_HOSTS_H

#include "host/host.h"
#include "system/fiber.h"

extern void hosts_reset (void);

/* The directories of MACHINE, which must be on.  The user adds to its list each machine that is not
 * on it yet.  No other fiber runs meanwhile.
 */
extern struct host *hosts_prepare (struct sim_machine *machine);

#endif /* DMIO_SIM_HOSTS_H */
