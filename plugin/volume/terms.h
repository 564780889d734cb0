/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The term of this server, and what happens when another takes over. */

#ifndef DMIO_TERMS_H
#define DMIO_TERMS_H

#include <stdbool.h>

#include "dm-log/dm-log.h"
#include "volume/params.h"

/* At the start, when these copies of the log and legs are open and nothing has been written: see dm_log_take_term.  And
 * when the log has been loaded or made: see dm_log_set_term.  False after report_error.
 */
extern bool terms_take (const struct params *params, unsigned int num_copies, const struct dm_log_copy *copies,
                        unsigned int num_legs, struct block_device *const *legs);
extern bool terms_record (const struct params *params, struct dm_log *log);

/* The term that has been taken.  Any thread can call this, and the next. */
extern const struct term *terms_own (void);

/* Claim a device that has been opened while the mirror runs.  IS_OURS: it was named at the start, so a higher term
 * there ends the process (T3); else the user is adding it, and it is refused if it is another's.  False with a message
 * in *ERROR, to be freed with g_free; then it has to be closed.
 */
extern bool terms_claim (const struct spec *spec, struct block_device *bdev, bool is_ours, char **error);

#endif /* DMIO_TERMS_H */
