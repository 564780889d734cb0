/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The server knows the features.  dmioctl shows them, and asks. */

#include <config.h>

#include <stdio.h>

#include "config/params.h"
#include "host/mirrors.h"
#include "tool/options.h"
#include "tool/terminal.h"
#include "tool/confirm.h"
#include "tool/dmioctl-server.h"
#include "tool/tool-private.h"
#include "tool/dmioctl-value.h"

static void
print_features (const GPtrArray *features)
{
  if (features->len == 0) {
    printf ("the volume has all features already\n");
    return;
  }
  printf ("the upgrade brings:\n");
  for (guint i = 0; i < features->len; i++) {
    g_autofree char *name = value_get_line (features->pdata[i], "feature");
    g_autofree char *text = value_get_line (features->pdata[i], "brings");

    terminal_row ("  %s: %s", name, text);
  }
  terminal_row (
    "there is no way back: earlier releases cannot start the volume or take it over then");
  fflush (stdout);
}

/* Release 0.2.0 takes an upgraded log for a lost one, but names a parameter that it does not know.
 */
static void
keep_earlier_releases_out (void)
{
  const struct mirror *mirror = server_mirror ();
  g_autofree char *error = NULL;

  if (mirror != NULL && !mirror_require_this_release (mirror, &error))
    note ("%s; add the line " PARAMS_MIN_VERSION "=" PACKAGE_VERSION " yourself", error);
}

void
command_upgrade (char **arguments)
{
  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autoptr (GVariant) before = call (stream, "status", no_params ());
  g_autoptr (GPtrArray) features = value_get_list (before, "missing_features");

  if (!g_variant_lookup (before, "missing_features", "*", NULL))
    die ("the server is of an earlier release; restart it, and try again");
  if (!options.as_json)
    print_features (features);
  if (features->len > 0 && !options.dry_run && !options.yes)
    confirm ("every host that is to serve this volume needs this release", "Upgrade it?");

  g_autoptr (GVariant) status =
    options.dry_run ? g_variant_ref (before) : call (stream, "upgrade", no_params ());

  if (features->len > 0 && !options.dry_run)
    keep_earlier_releases_out ();
  if (options.as_json)
    value_print (status);
  else if (features->len > 0)
    printf ("%s\n", options.dry_run ? "nothing was changed" : "the volume is upgraded");
}
