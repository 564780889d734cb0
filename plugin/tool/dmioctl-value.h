/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Printing JSON. */

#ifndef DMIOCTL_VALUE_H
#define DMIOCTL_VALUE_H

#include <stdbool.h>
#include <stdint.h>

#include <json-glib/json-glib.h>

#include "config/dictionary.h"

/* Print JSON on stdout.  VALUE may be floating. */
extern void value_print (GVariant *value);
extern void value_print_node (JsonNode *node);

/* Set KEY to NAME, with escapes; or to null. */
extern void value_put_name (JsonObject *object, const char *key, const char *name);

#endif /* DMIOCTL_VALUE_H */
