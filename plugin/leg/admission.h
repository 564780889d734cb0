/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Who may write on a leg server: first the label is looked at (Q1), and then the term (T1).  Any
 * thread can call admission_connect and admission_report; the others are for the start and the end.
 */

#ifndef DMIO_ADMISSION_H
#define DMIO_ADMISSION_H

#include "block-device/block-device.h"
#include "leg/fence.h"

/* TERMS is the file of the term, SERVED what BDEV has open.  False after report_error. */
extern bool admission_open (const char *terms, const char *served, struct block_device *bdev);
/* After the last request. */
extern void admission_seal (struct block_device *bdev);
extern void admission_close (void);

/* As fence_connect. */
extern bool admission_connect (const struct replica_wish *wish, const struct term *term,
                               fence_pass *pass);

extern void admission_report (struct term_report *report);

#endif /* DMIO_ADMISSION_H */
