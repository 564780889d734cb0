/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a user was promised of a rollback (B10): no client sees half of one.
 *
 * A rollback counts as one write of the whole volume, which is under way from its command until a
 * server admits the next client.  If it was acknowledged, was announced by a later server or has
 * changed a leg, it is then complete and durable.  Otherwise it has never been.  oracle.c judges
 * reads and legs by that.
 */

#ifndef DMIO_SIM_SNAPSHOTS_ROLLBACK_ORACLE_H
#define DMIO_SIM_SNAPSHOTS_ROLLBACK_ORACLE_H

#include "../world.h"

extern void rollback_oracle_reset (void);
extern bool rollback_oracle_is_pending (void);

/* The command begins, with the value of each sector of the largest volume; and it returns. */
extern void rollback_oracle_begin (const struct server *s, const uint32_t *values);
extern void rollback_oracle_answer (const struct server *s, const char *refusal);

/* The server has agreed to cancel it, so the command must fail. */
extern void rollback_oracle_cancel (const struct server *s);

/* A server has sent an event. */
extern void rollback_oracle_notice (const struct server *s, const struct notice *notice);

/* A write of a client has succeeded, which began at that tick. */
extern void rollback_oracle_written (const struct server *s, uint32_t begun);

/* The user gives it up, with 'snapshot delete --force'. */
extern void rollback_oracle_give_up (void);

/* That block of a leg is about to change from OLD to DATA. */
extern void rollback_oracle_leg_write (uint32_t block, const unsigned char *old,
                                       const unsigned char *data);

/* A client that began to connect at that tick is admitted or refused; one leaves. */
extern void rollback_oracle_admit (const struct server *s, uint32_t begun, bool ok);
extern void rollback_oracle_leave (const struct server *s);

#endif /* DMIO_SIM_SNAPSHOTS_ROLLBACK_ORACLE_H */
