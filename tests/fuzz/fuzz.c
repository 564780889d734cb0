/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the fuzz targets share: see fuzz.h. */

#include <config.h>

#include "fuzz.h"

uint64_t
fuzz_get (const void *at, unsigned int bytes)
{
  uint64_t value = 0;

  while (bytes-- > 0)
    value = value << 8 | ((const uint8_t *)at)[bytes];
  return value;
}

void
fuzz_put (void *at, unsigned int bytes, uint64_t value)
{
  for (unsigned int i = 0; i < bytes; i++)
    ((uint8_t *)at)[i] = value >> 8 * i;
}

uint64_t
fuzz_take (struct fuzz_input *input, unsigned int bytes)
{
  bytes = MIN (bytes, input->size);
  input->data += bytes;
  input->size -= bytes;
  return fuzz_get (input->data - bytes, bytes);
}

uint64_t
fuzz_take_number (struct fuzz_input *input, uint64_t old)
{
  unsigned int how = fuzz_take (input, 1);
  uint64_t value = fuzz_take (input, 8);
  uint64_t step = value % 5 - 2;

  switch (how % 5) {
  case 0:
    return value;
  case 1:
    return value % 70;
  case 2:
    return old + step;
  case 3:
    return (UINT64_C (1) << (value >> 8) % 64) + step;
  default:
    return (value & 0x100 ? G_MAXINT64 : 0) + step;
  }
}

GString *
fuzz_messages (void)
{
  static GString *messages;

  if (messages == NULL)
    messages = g_string_new (NULL);
  return messages;
}

static void
keep (const char *domain, GLogLevelFlags level, const char *message, void *unused)
{
  g_string_append_printf (fuzz_messages (), "%s\n", message);
}

void
fuzz_begin (void)
{
  static unsigned int handler;

  if (handler == 0) {
    handler = g_log_set_handler (
      G_LOG_DOMAIN,
      G_LOG_LEVEL_WARNING | G_LOG_LEVEL_MESSAGE | G_LOG_LEVEL_INFO | G_LOG_LEVEL_DEBUG, keep, NULL);
    g_log_set_always_fatal (G_LOG_FATAL_MASK | G_LOG_LEVEL_CRITICAL);
  }
  g_string_truncate (fuzz_messages (), 0);
}
