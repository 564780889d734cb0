/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A scripted case that counts the connections of a takeover, and its steps in series. */

#ifndef DMIO_SIM_TAKEOVER_STEPS_H
#define DMIO_SIM_TAKEOVER_STEPS_H

extern void steps_in_series_of_a_takeover (void);

#endif /* DMIO_SIM_TAKEOVER_STEPS_H */
