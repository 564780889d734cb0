/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Scripted cases that count the round trips and flushes for which one request waits in series. */

#ifndef DMIO_SIM_SERIES_H
#define DMIO_SIM_SERIES_H

extern void steps_in_series_on_files (void);
extern void steps_in_series_on_disks (void);
extern void steps_in_series_on_machines (void);

#endif /* DMIO_SIM_SERIES_H */
