/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What the timers run: the backup that NAME.backup asks for, or the snapshot of NAME.snapshot. */

#include <config.h>

#include <string.h>
#include <unistd.h>

#include "block-device/nbd/nbd-uri.h"
#include "config/tag.h"
#include "control/attachment.h"
#include "control/program.h"
#include "tool/attach/attach.h"
#include "tool/backup/schedule-file.h"
#include "tool/backup/tell.h"
#include "tool/die.h"
#include "tool/names.h"
#include "tool/options.h"
#include "tool/rpc-client.h"
#include "tool/tool-private.h"

/* So soon after a guest has moved, a failure needs no event: its new host repeats the work. */
#define MOVE_SECONDS 60

struct kind {
  const char *name, *verb; /* the words of the command */
  const char *failed;      /* the method for that event */
  const char *keys[6];     /* the first is needed; all but "target" are options of the command */
  const char *example;
};

static const struct kind backups = {
  "backup",
  NULL,
  "backup_failed",
  { "target", "keep", "exec", "exec-timeout", "timeout" },
  "target=/mnt/usb/data.img",
};
static const struct kind snapshots = {
  "snapshot", "create", "snapshot_failed", { "keep", "exec", "exec-timeout", "dir" }, "keep=24h,7d",
};

struct schedule {
  const struct kind *kind;
  const struct mirror *mirror;
  const char *path;
  GStrvBuilder *argv;
  GHashTable *settings; /* the values of the keys */
};

static void
report_death (void *schedule)
{
  const struct schedule *s = schedule;

  tell_reason (s->mirror->control, s->kind->failed, die_reason ());
}

/* Files that systemd has read can have any variable, but those are in capitals. */
static void
add_variable (const struct schedule *s, const struct config_entry *entry)
{
  g_autofree char *variable = g_ascii_strup (entry->key, -1);
  g_autofree char *keys = g_strjoinv (", ", (char **)s->kind->keys);

  tell_warning (strcmp (variable, entry->key) != 0 ? s->mirror->control : NULL,
                "%s:%u: %s is no setting of a %s, so it goes into the environment; the settings "
                "are %s and options",
                s->path, entry->line, entry->key, s->kind->name, keys);
  g_setenv (entry->key, entry->value, TRUE);
  g_setenv (variable, entry->value, TRUE);
}

static void
add_options (const struct schedule *s, const struct config_entry *entry)
{
  g_autoptr (GError) error = NULL;
  g_auto (GStrv) words = NULL;

  if (g_shell_parse_argv (entry->value, NULL, &words, &error))
    g_strv_builder_addv (s->argv, (const char **)words);
  else if (error->code != G_SHELL_ERROR_EMPTY_STRING)
    die ("%s:%u: %s; write the options as for a shell", s->path, entry->line, error->message);
}

/* For systemd, the last TARGET= has counted.  But a second rule may be meant to add to the first.
 */
static void
add_setting (const struct schedule *s, const struct config_entry *entry, const char *key)
{
  g_autofree char *option = g_strconcat ("--", key, "=", entry->value, NULL);

  if (!g_hash_table_insert (s->settings, g_strdup (key), entry->value)) {
    if (strcmp (entry->key, "TARGET") != 0)
      die ("%s:%u: there is a %s= already; make one line of them", s->path, entry->line, key);
    note ("%s:%u: only the last TARGET= gets a backup", s->path, entry->line);
  }
  if (strcmp (key, "target") != 0)
    g_strv_builder_add (s->argv, option);
  else if (g_regex_match_simple ("[\\s;](--\\w|[-\\w]+\\s*=)", entry->value, G_REGEX_RAW, 0))
    tell_warning (s->mirror->control,
                  "%s:%u: all of '%s' is taken as the target; give each setting a line of its own",
                  s->path, entry->line, entry->value);
}

static void
add_entry (const struct schedule *s, const struct config_entry *entry)
{
  g_autofree char *key = entry->key != NULL ? g_ascii_strdown (entry->key, -1) : NULL;

  if (key == NULL)
    tell_warning (s->mirror->control,
                  "%s:%u: this line is ignored; write KEY=VALUE with no word before it, such as %s",
                  s->path, entry->line, s->kind->example);
  else if (g_strv_contains (s->kind->keys, key))
    add_setting (s, entry, key);
  else if (strcmp (key, "options") == 0)
    add_options (s, entry);
  else
    add_variable (s, entry);
}

/* The working directory of a unit is /. */
static void
warn_if_relative (const struct schedule *s, const char *key)
{
  const char *value = g_hash_table_lookup (s->settings, key);
  g_autofree char *directory = g_get_current_dir ();

  if (value != NULL && *value != '/' && !nbdev_is_uri (value) && !tag_is_tag (value))
    tell_warning (s->mirror->control, "%s: %s=%s is taken as a path in %s; give an absolute path%s",
                  s->path, key, value, directory,
                  s->kind == &backups ? ", or a machine as nbds://HOST" : "");
}

static void
warn_if_repeated (const struct schedule *s, char *const *argv, const char *key)
{
  g_autofree char *alone = g_strconcat ("--", key, NULL), *joined = g_strconcat (alone, "=", NULL);
  const char *last = NULL;

  for (; *argv != NULL; argv++) {
    const char *value = strcmp (*argv, alone) == 0       ? argv[1] :
                        g_str_has_prefix (*argv, joined) ? *argv + strlen (joined) :
                                                           NULL;

    if (value != NULL && last != NULL && strcmp (value, last) != 0)
      tell_warning (
        s->mirror->control,
        "%s: with options=, %s is given twice, and '%s' overrides '%s'; remove one of them",
        s->path, key, value, last);
    last = value ?: last;
  }
}

[[noreturn]] static void
run (const struct kind *kind, const struct mirror *mirror)
{
  g_autofree char *directory = mirrors_directory ();
  g_autofree char *path = g_strconcat (directory, "/", mirror->name, ".", kind->name, NULL);
  g_autofree char *self = program_self ();
  struct schedule s = { kind, mirror, path, g_strv_builder_new (),
                        g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL) };
  const bool is_known = mirror_is_known (mirror);

  die_add_undo (report_death, &s);
  g_strv_builder_add_many (s.argv, "dmioctl", is_known ? "-m" : "-s",
                           is_known ? mirror->name : mirror->control, kind->name, kind->verb, NULL);
  if (options.as_json)
    g_strv_builder_add (s.argv, "--json");
  if (options.dry_run)
    g_strv_builder_add (s.argv, "--dry-run");

  g_autoptr (GPtrArray) entries = schedule_file_read (path);
  for (guint i = 0; i < entries->len; i++)
    add_entry (&s, entries->pdata[i]);

  const char *needed = g_hash_table_lookup (s.settings, kind->keys[0]);
  if (needed == NULL || *needed == '\0')
    die ("%s: has no %s; add a line such as %s", path, kind->keys[0], kind->example);
  if (kind == &backups)
    g_strv_builder_add_many (s.argv, "--", needed, NULL);
  warn_if_relative (&s, kind == &backups ? "target" : "dir");

  char **argv = g_strv_builder_end (s.argv);
  for (const char *const *key = kind->keys; *key != NULL; key++)
    warn_if_repeated (&s, argv, *key);
  execvp (self, argv);
  die ("dmioctl cannot be run: %m");
}

/* The timer of the host that has the server does the work. */
static bool
has_guest_elsewhere (const struct mirror *mirror)
{
  return attach_is_for_guest (mirror) && rpc_client_is_stopped (mirror);
}

static void
run_or_report (const struct kind *kind, const char *name)
{
  g_autoptr (Mirror) mirror = mirror_new (name);

  if (has_guest_elsewhere (mirror)) {
    note ("the guest of mirror '%s' is moving, and this host has no server; nothing is done", name);
    return;
  }
  if (options.result == NULL)
    run (kind, mirror);
  if (strcmp (options.result, "success") != 0 && strcmp (options.result, "exec-condition") != 0 &&
      !tell_reason (mirror->control, kind->failed, "") &&
      !attachment_has_moved (mirror->control, MOVE_SECONDS))
    options.exit_status = EXIT_FAILURE;
}

void
command_backup_scheduled (char **arguments)
{
  run_or_report (&backups, arguments[0]);
}

void
command_snapshot_scheduled (char **arguments)
{
  run_or_report (&snapshots, arguments[0]);
}
