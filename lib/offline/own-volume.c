/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "offline/offline.h"

static void
on_message (void *context, GLogLevelFlags level, const char *text)
{
  struct own_volume *own = context;

  if (level <= own->least) {
    g_mutex_lock (&own->lock);
    g_ptr_array_add (own->messages, g_strdup (text));
    g_mutex_unlock (&own->lock);
  }
}

static void
on_notice (void *context, const struct notice *notice)
{
  if (!notice->unlogged)
    on_message (context, notice_level (notice->kind), notice->message);
}

static void
on_takeover (void *context, const char *text)
{
  ((const struct own_volume *)context)->task->report ("%s", text);
}

bool
own_volume_open (struct own_volume *own, const GPtrArray *parameters)
{
  const struct volume_owner owner = {
    .notices = { .fn = on_notice, .context = own },
    .message = on_message,
    .taken_over = on_takeover,
    .context = own,
    .fills = own->fills,
    .is_reader = true,
    .is_dry_run = own->is_dry_run,
  };
  g_autofree const char **args = g_new0 (const char *, parameters->len + 1);

  for (guint i = 0; i < parameters->len; i++)
    args[i] = parameters->pdata[i];
  own->messages = g_ptr_array_new_with_free_func (g_free);
  own->volume = volume_from_args (args, &owner, &own->error);
  return own->volume != NULL;
}

void
own_volume_clear (struct own_volume *own)
{
  g_clear_pointer (&own->volume, volume_free);
  g_clear_pointer (&own->error, g_free);
  g_clear_pointer (&own->messages, g_ptr_array_unref);
}

void
own_volume_add (GPtrArray *parameters, const char *key, const char *value)
{
  g_ptr_array_add (parameters, g_strconcat (key, "=", value, NULL));
}

GPtrArray *
own_volume_parameters (const GPtrArray *legs, const GPtrArray *logs)
{
  GPtrArray *all = g_ptr_array_new_with_free_func (g_free);

  for (guint i = 0; i < legs->len; i++)
    own_volume_add (all, "region", legs->pdata[i]);
  for (guint i = 0; i < logs->len; i++)
    own_volume_add (all, "log", logs->pdata[i]);
  return all;
}
