/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The calls that wait at one export for the server of its volume (cluster/calls.h).  Requests and
 * replies are kept in hexadecimal, and are not read.  Any thread can call these functions, except
 * for the first two.
 */

#ifndef DMIO_LEG_MAILBOX_H
#define DMIO_LEG_MAILBOX_H

#include "block-device/term.h"

struct mailbox;

extern struct mailbox *mailbox_new (void);
extern void mailbox_free (struct mailbox *box);

extern bool mailbox_has_call (struct mailbox *box);

/* Each takes the ARGUMENT of its question and the REPORT of the export, and returns the line of the
 * answer, to be freed with g_free.
 */
typedef char *mailbox_question (struct mailbox *box, const char *argument,
                                const struct term_report *report);

extern mailbox_question mailbox_call, mailbox_await, mailbox_cancel, mailbox_take, mailbox_reply;

#endif /* DMIO_LEG_MAILBOX_H */
