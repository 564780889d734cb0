/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "block-device/nbd/key-file.h"
#include "cluster/machine-keys.h"
#include "leg/keys.h"
#include "leg/questions.h"

static bool
obey (const char *path, const char *order, char **error)
{
  const bool adds = g_str_has_prefix (order, KEYS_ADD);

  if (!adds && !g_str_has_prefix (order, KEYS_KEEP)) {
    *error = g_strdup ("its leg server does not know that order; upgrade it");
    return false;
  }

  const char *key = strchr (order, ' ') + 1;
  g_autofree char *user = key_user (key);

  if (!key_file_change (path, adds ? key_file_append : key_file_keep_only, key, error))
    return false;
  g_message ("%s: has the key '%s'%s", path, user, adds ? "" : ", and no older one");
  return true;
}

char *
keys_answer (const char *path, const char *order, bool is_tls, bool may_change)
{
  g_autofree char *why = NULL;

  if (path == NULL)
    return ANSWER (REPLICA_REFUSED, "%s\n",
                   "its leg server may not change keys; start that with key-file= and the file of "
                   "--tls-psk, as dmio-leg.service does");
  if (!is_tls)
    return ANSWER (REPLICA_REFUSED, "%s\n", "keys are passed only over TLS; use nbds://");
  if (!may_change)
    return ANSWER (REPLICA_REFUSED, "%s\n", "its leg server is read-only; start that without -r");

  g_autoptr (GPtrArray) lines =
    order == NULL || obey (path, order, &why) ? key_file_read (path, &why) : NULL;

  if (lines == NULL)
    return ANSWER (REPLICA_REFUSED, "%s\n", why);

  GString *text = g_string_new (REPLICA_ANSWER);

  for (unsigned int i = 0; i < lines->len; i++)
    if (key_generation (lines->pdata[i]) != 0)
      g_string_append_printf (text, REPLICA_DONE "%s\n", (const char *)lines->pdata[i]);
  return g_string_free (text, FALSE);
}
