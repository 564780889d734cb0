/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Makes a failing history short. */

#ifndef DMIO_SIM_SHRINK_H
#define DMIO_SIM_SHRINK_H

#include "history.h"

/* Take acts and words out of H while it still shows its finding, for about so many seconds of the
 * processor.  Its schedules then begin with one that fails, and are enough to find the fault again.
 * False if none of its schedules fails in the first place.
 */
extern bool shrink_history (struct history *h, double seconds);

/* The same in a few runs, and only with the acts that are faults. */
extern void shrink_faults (struct history *h);

#endif /* DMIO_SIM_SHRINK_H */
