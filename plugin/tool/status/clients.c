/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <pwd.h>

#include "tool/status/clients.h"
#include "tool/confirm.h"
#include "tool/die.h"
#include "tool/options.h"
#include "tool/rpc-client.h"
#include "tool/terminal.h"
#include "tool/dmioctl-value.h"

/* Short, because the server may be stopped just because it hangs. */
#define STATUS_SECONDS 2

static void
append_client (GString *line, GVariant *client)
{
  g_autofree char *program = value_get_line (client, "program");
  g_autofree char *address = value_get_line (client, "address");
  const uint64_t pid = value_get_number (client, "pid");
  gint64 uid = -1;

  g_variant_lookup (client, "uid", "x", &uid);

  const struct passwd *user = uid >= 0 ? getpwuid ((uid_t)uid) : NULL;

  g_string_append (line, *program != '\0' ? program : *address != '\0' ? address : "a program");
  if (pid != 0)
    g_string_append_printf (line, " (process %" PRIu64 "%s%s)", pid, user != NULL ? " of " : "",
                            user != NULL ? user->pw_name : "");
}

char *
clients_describe (GVariant *status)
{
  g_autoptr (GPtrArray) clients = value_get_list (status, "clients");
  GString *line = g_string_new (NULL);

  for (guint i = 0; i < clients->len; i++)
    append_client (g_string_append (line, i > 0 ? ", " : ""), clients->pdata[i]);
  return g_string_free (line, clients->len == 0);
}

void
clients_confirm_cut (const struct mirror *mirror)
{
  g_autoptr (GVariant) status = rpc_client_status (mirror, STATUS_SECONDS);
  g_autofree char *clients = status != NULL ? clients_describe (status) : NULL;

  if (clients == NULL)
    return;

  g_autofree char *warning =
    g_strdup_printf ("mirror '%s' has clients, which are cut off: %s", mirror->name, clients);

  if (options.yes || options.as_json || !terminal_is_there () || !confirm (warning, "Stop it?"))
    note ("%s", warning);
}
