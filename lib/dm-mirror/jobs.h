/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the background work has to know. */

#ifndef DMIO_JOBS_H
#define DMIO_JOBS_H

#define jobs_note_request mirror_note_request
#define jobs_are_stopping mirror_stopping

#endif /* DMIO_JOBS_H */
