/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'dmioctl backup scheduled', which dmio-backup@.service runs: the backup that NAME.backup asks
 * for. */

#include <config.h>

#include <string.h>
#include <unistd.h>

#include "config/config-file.h"
#include "control/message.h"
#include "tool/dmioctl-server.h"
#include "tool/names.h"
#include "tool/options.h"
#include "tool/tool-private.h"

/* These keys are options of 'dmioctl backup'. */
static const char *const option_keys[] = { "keep", "exec", "exec-timeout", "timeout", NULL };

static void
report (const struct mirror *mirror, const char *reason)
{
  g_autofree char *why = NULL;
  g_autoptr (GVariant) status = try_to_call_mirror (
    mirror, "backup_failed", g_variant_new_parsed ("{'reason': %v}", message_name (reason)), &why);

  if (status == NULL) {
    note ("the failure cannot be made an event: %s", why);
    options.exit_status = EXIT_FAILURE;
  }
}

static void
report_death (void *mirror)
{
  report (mirror, die_reason ());
}

/* Any other key is a variable of the environment, as in the files that systemd has read. */
static void
add_entry (GStrvBuilder *argv, const char *path, const struct config_entry *entry)
{
  g_autofree char *option = g_strconcat ("--", entry->key, "=", entry->value, NULL),
                  *variable = g_ascii_strup (entry->key, -1);
  g_autoptr (GError) error = NULL;
  g_auto (GStrv) words = NULL;

  if (g_strv_contains (option_keys, entry->key))
    g_strv_builder_add (argv, option);
  else if (*entry->key == '\0' || strcmp (entry->key, "region") == 0)
    die (
      "%s:%u: write KEY=VALUE with no word before it, such as target=/mnt/usb/data.img or keep=7d",
      path, entry->line);
  else if (strcmp (entry->key, "options") != 0) {
    note ("%s:%u: %s is no setting of a backup, so it goes into the environment", path, entry->line,
          variable);
    g_setenv (variable, entry->value, TRUE);
  }
  else if (g_shell_parse_argv (entry->value, NULL, &words, &error))
    g_strv_builder_addv (argv, (const char **)words);
  else if (error->code != G_SHELL_ERROR_EMPTY_STRING)
    die ("%s:%u: %s; write the options as for a shell", path, entry->line, error->message);
}

static void
run (const struct mirror *mirror)
{
  g_autofree char *directory = mirrors_directory (), *why = NULL;
  g_autofree char *path = g_strconcat (directory, "/", mirror->name, ".backup", NULL);
  g_autofree char *self = g_file_read_link ("/proc/self/exe", NULL);
  g_autoptr (GPtrArray) entries = config_file_read (path, &why);
  g_autoptr (GStrvBuilder) argv = g_strv_builder_new ();
  g_autoptr (GHashTable) seen = g_hash_table_new (g_str_hash, g_str_equal);
  const char *target = "";

  if (entries == NULL)
    die ("%s", why);
  g_strv_builder_add_many (argv, "dmioctl", "--socket", mirror->control, "backup",
                           options.as_json ? "--json" : NULL, NULL);
  for (guint i = 0; i < entries->len; i++) {
    const struct config_entry *entry = entries->pdata[i];

    if (!g_hash_table_add (seen, entry->key) &&
        (strcmp (entry->key, "target") == 0 || g_strv_contains (option_keys, entry->key)))
      die ("%s:%u: there is a %s= already; make one line of them", path, entry->line, entry->key);
    if (strcmp (entry->key, "target") != 0)
      add_entry (argv, path, entry);

    else
      target = entry->value;
  }
  if (*target == '\0')
    die ("%s: has no target; add a line such as target=/mnt/usb/data.img", path);
  g_strv_builder_add_many (argv, "--", target, NULL);
  execvp (self ?: "dmioctl", g_strv_builder_end (argv));
  die ("dmioctl cannot be run: %m");
}

void
command_backup_scheduled (char **arguments)
{
  g_autoptr (Mirror) mirror = mirror_new (arguments[0]);

  if (options.result == NULL) {
    die_add_undo (report_death, mirror);
    run (mirror);
  }
  else if (strcmp (options.result, "success") != 0 &&
           strcmp (options.result, "exec-condition") != 0)
    report (mirror, "");
}
