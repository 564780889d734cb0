/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The fence of a leg server: it lets only requests of the highest term through (T1, T2).  Any thread can call these
 * functions, but for the first two.
 */

#ifndef DMIO_FENCE_H
#define DMIO_FENCE_H

#include <stdbool.h>

#include "block-device/term.h"

struct fence;

#define FENCE_SUFFIX ".dmterm"

/* The largest file that is read, in bytes.  A term has at most 136. */
#define FENCE_MAX_FILE 4096

/* Read the highest term from the file at the absolute PATH, which is made if it does not exist.  Nobody else may write
 * that file.  NULL after report_error; what is no regular file with a term is left as it is.
 */
extern struct fence *fence_open (const char *path);
extern void fence_close (struct fence *fence);

/* What a connection has to show for each request.  It is good until a higher term connects. */
typedef uint64_t fence_pass;
#define FENCE_NO_PASS 0

/* A connection of TERM begins.  If that is higher than any before: waits until all requests under way have ended, and
 * records its number and owner durably.  Sets *PASS; to FENCE_NO_PASS if the term is too low.  False after report_error
 * if it cannot be recorded; then nothing has changed.
 */
extern bool fence_connect (struct fence *fence, const struct term *term, fence_pass *pass);
/* Obey TERM from now on even if it is lower.  False as above. */
extern bool fence_hand_over (struct fence *fence, const struct term *term);
extern void fence_disconnect (struct fence *fence, fence_pass pass);

/* A request begins.  False if it must be refused; else fence_leave has to be called when it has ended. */
extern bool fence_enter (struct fence *fence, fence_pass pass);
/* The same for a request that another export's connection has brought, for those of this OWNER and COUNT. */
extern bool fence_enter_as (struct fence *fence, const char *owner, uint64_t count);
extern void fence_leave (struct fence *fence);
/* False once fence_enter refuses PASS, as it then does for good.  This never waits. */
extern bool fence_is_valid (const struct fence *fence, fence_pass pass);

/* For how long (nsec) the owner of the highest term has not been heard, at least: since fence_open, unless
 * fence_listen_since has said at once that no request came since an earlier TIME (clock_now).
 */
extern uint64_t fence_silence (struct fence *fence);
extern void fence_listen_since (struct fence *fence, uint64_t time);

/* In one step (Q12): obey TERM if it is higher, and the present owner has been silent for NSEC or is STOPPED, which may
 * be empty.  *IS_TAKEN says if it does.  False as above.
 */
extern bool fence_take_if_dead (struct fence *fence, const struct term *term, uint64_t nsec, const char *stopped,
                                bool *is_taken);

/* If OWNER has got the term in that way, and has not connected since, the silence before it goes on. */
extern void fence_withdraw (struct fence *fence, const char *owner);

/* False if a term could not be recorded, and another try fails, too.  For one thread at a time. */
extern bool fence_can_record (struct fence *fence);

extern void fence_report (struct fence *fence, struct term_report *report);

#endif /* DMIO_FENCE_H */
