/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Values as people type them, for both plugins and dmioctl.
 *
 * The parsers return NULL and set their result, or return why TEXT is refused: a constant clause,
 * to which the caller adds the parameter and the remedy.  Letter case and the locale do not matter.
 * All functions can be called by any thread.
 */

#ifndef DMIO_VALUE_H
#define DMIO_VALUE_H

#include <stdint.h>

/* True if TEXT is KEYWORD, in any letter case. */
extern bool value_is (const char *text, const char *keyword);

/* What nbdkit_parse_bool takes: yes, on, true, y, t, 1, and their opposites. */
extern const char *value_parse_bool (const char *text, bool *yes);

/* Bytes, up to INT64_MAX: all that nbdkit_parse_size takes, and "1.5 GiB".  M and MiB are powers of
 * 1024, MB is one of 1000.  A fraction of a unit is rounded to whole bytes, but never to 0.
 */
extern const char *value_parse_size (const char *text, uint64_t *bytes);

/* Bytes per second: a size, with or without "/s".  "none" gives 0, which stands for no limit. */
extern const char *value_parse_rate (const char *text, uint64_t *bytes);

/* Microseconds, up to INT64_MAX: "30" (seconds), "500ms", "1.5 hours", "1m30s". */
extern const char *value_parse_duration (const char *text, uint64_t *usec);

/* True if TEXT, given for a file that would be created, is more likely meant as a setting, such as
 * "off" or "internal".  False if there is such a file already.
 */
extern bool value_is_setting (const char *text);

#endif /* DMIO_VALUE_H */
