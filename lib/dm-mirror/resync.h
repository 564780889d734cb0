/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What clients need of the resync. */

#ifndef DMIO_RESYNC_H
#define DMIO_RESYNC_H

#define resync_rate(m) LOAD ((m)->rate)
#define resync_await_quorum mirror_await_part

#endif /* DMIO_RESYNC_H */
