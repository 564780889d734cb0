/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Printing JSON. */

#ifndef DMIOCTL_VALUE_H
#define DMIOCTL_VALUE_H

#include <stdbool.h>
#include <stdint.h>

#include "config/dictionary.h"

/* Print JSON on stdout.  VALUE may be floating. */
extern void value_print (GVariant *value);

#endif /* DMIOCTL_VALUE_H */
