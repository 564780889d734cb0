/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "tool/options.h"

struct dmioctl_options options = { .timeout = FOREVER, .since = -1 };
