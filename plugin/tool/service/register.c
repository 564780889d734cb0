/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "control/message.h"
#include "dm-log/record.h"
#include "host/files.h"
#include "host/parameters.h"
#include "inspect/state-file.h"
#include "tool/die.h"
#include "tool/dmioctl-value.h"
#include "tool/options.h"
#include "tool/rpc-client.h"
#include "tool/service/boot-mounts.h"
#include "tool/service/daemon.h"
#include "tool/service/register.h"
#include "tool/service/service.h"
#include "tool/terminal.h"

struct registration
registration_new (void)
{
  return (struct registration){ .legs = g_ptr_array_new_with_free_func (g_free),
                                .logs = g_ptr_array_new_with_free_func (g_free) };
}

void
registration_clear (struct registration *r)
{
  g_free (r->uuid);
  g_ptr_array_unref (r->legs);
  g_ptr_array_unref (r->logs);
}

void
register_add_legs (struct registration *r, const struct log_description *log)
{
  for (const struct log_leg_description *leg = log->legs; leg < log->legs + log->num_legs; leg++)
    if (leg->state != DM_LOG_VACANT && leg->names.id != NULL)
      g_ptr_array_add (r->legs, g_strconcat (leg->names.id, leg->names.options, NULL));
}

static void
check_writable (const char *path)
{
  g_autofree char *directory = g_path_get_dirname (path);

  mirror_make_directory_of (path);
  if (access (directory, W_OK) == -1)
    die ("%s: %m", directory);
}

void
register_check_free (const struct mirror *mirror)
{
  const char *name = mirror->name;
  struct stat st;

  daemon_check (mirror);
  if (lstat (mirror->config, &st) == 0)
    die_as (
      REFUSAL_EXISTS,
      "there is a mirror '%s' already (%s); choose another name, or 'dmioctl destroy %s' first; "
      "'dmioctl start %s' starts it",
      name, mirror->config, name, name);
  if (!rpc_client_is_stopped (mirror))
    die ("a server listens at %s; end it, or choose another name", mirror->control);
  check_writable (mirror->config);
  check_writable (mirror->state);
}

struct mirror *
register_reserve (const char *name)
{
  struct mirror *mirror = mirror_new (name);

  daemon_check (mirror);
  mirror_lock (mirror);
  register_check_free (mirror);
  die_defer_signals ();
  return mirror;
}

void
register_check_path (const struct spec *spec)
{
  const char *path = spec->absolute;

  if (mirrors_use_systemd () &&
      (g_str_has_prefix (path, "/tmp/") || g_str_has_prefix (path, "/var/tmp/")))
    die ("%s: systemd gives the server a /tmp and a /var/tmp of its own; name another place, or "
         "set DMIO_ROOT=DIR to try a mirror without systemd",
         path);
}

static void
sync_directory_of (const char *path)
{
  g_autofree char *directory = g_path_get_dirname (path);
  const int fd = open (directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

  if (fd == -1 || fsync (fd) == -1)
    die ("%s: cannot be flushed: %m", directory);
  close (fd);
}

void
register_write (const struct mirror *mirror, const struct registration *what)
{
  g_autofree char *lines = parameters_format (
    mirror->name, what->uuid, what->is_shared ? NULL : mirror->state, what->legs, what->logs);
  g_autofree char *text = g_strdup_printf (
    "# Parameters of nbdkit-dmio-plugin(1).  They need no change when legs do: the\n# %s.\n%s",
    what->is_shared ? "log has the present ones" :
                      "server keeps the present ones in the file of state=",
    lines);
  g_autofree char *error = NULL;

  if (!host_write_file (mirror->config, text, &error))
    die ("%s", error);
}

static void
remove_file (const char *path)
{
  if (unlink (path) == -1 && errno != ENOENT)
    die ("%s: cannot be removed: %m", path);
}

void
register_remove_state (const struct mirror *mirror)
{
  remove_file (mirror->state);
}

/* Those of its backups: see tell_damage_mark. */
static void
remove_damage_marks (const struct mirror *mirror)
{
  g_autofree char *directory = g_path_get_dirname (mirror->state);
  g_autofree char *pattern = g_strconcat (mirror->name, "@*.damaged", NULL);
  g_autoptr (GDir) dir = g_dir_open (directory, 0, NULL);

  for (const char *name; dir != NULL && (name = g_dir_read_name (dir)) != NULL;) {
    g_autofree char *path = g_build_filename (directory, name, NULL);

    if (g_pattern_match_simple (pattern, name))
      remove_file (path);
  }
}

/* The state goes last: without it the configuration could start legs that are outdated. */
void
register_forget (const struct mirror *mirror)
{
  g_autofree char *old_messages = g_strconcat (mirror->messages, ".old", NULL);

  service_stop (mirror);
  service_disable (mirror);
  service_end_backups (mirror);
  remove_file (mirror->config);
  sync_directory_of (mirror->config);
  remove_file (mirror->places);
  remove_file (mirror->state);
  remove_file (mirror->voters);
  remove_file (mirror->saved);
  remove_file (mirror->journal);
  remove_file (mirror->messages);
  remove_file (old_messages);
  remove_damage_marks (mirror);
}

static void
undo_start (void *mirror)
{
  register_forget (mirror);
}

static void
leave_registered (void *context)
{
  const struct mirror *mirror = context;

  service_stop (mirror);
  note ("the configuration %s stays, so that you can change it; then use 'dmioctl start %s', or "
        "forget it with 'dmioctl destroy %s'",
        mirror->config, mirror->name, mirror->name);
  service_enable (mirror);
}

void
register_start (const struct mirror *mirror, const struct registration *what)
{
  die_if_interrupted ();
  if (!what->is_new)
    register_remove_state (mirror);
  die_add_undo (what->lacks_record ? leave_registered : undo_start, (void *)mirror);
  register_write (mirror, what);
  service_start (mirror, TAKEOVER_NO);
}

void
register_print_uri (const struct mirror *mirror)
{
  g_autofree char *uri = mirror_uri (mirror);
  g_auto (GVariantBuilder) object = MESSAGE_OBJECT;

  message_put (&object, "name", message_text (mirror->name));
  message_put (&object, "uri", message_text (uri));
  if (options.as_json)
    value_print (g_variant_builder_end (&object));
  else
    printf ("%s\n", uri);
}

void
register_finish (const struct mirror *mirror, const char *done)
{
  g_autoptr (GVariant) status = rpc_client_status (mirror, RPC_CLIENT_TIMEOUT);

  die_if_interrupted ();
  if (status != NULL)
    boot_mounts_record (mirror, status);
  service_enable (mirror);
  die_forget_undo ();
  terminal_outcome ("mirror %s is %s and running", mirror->name, done);
  register_print_uri (mirror);
}

static gboolean
spec_is_at (const void *spec, const void *location)
{
  return mirror_spec_is_at (((const struct spec *)spec)->text, location);
}

/* Recorded hardware decides, since the name of a disk may be another's, or a clone's, by now. */
static bool
has_member (const struct mirror *mirror, const char *location, const struct inspection *seen)
{
  struct state_file state;

  state_file_read (mirror->state, &state, NULL);

  const enum record_hardware hardware = record_hardware (
    state.hardware, identity_text (&seen->identity), identity_text (&seen->medium->hardware));
  const bool is_named =
    mirror_names (mirror, "region", location) || mirror_names (mirror, "log", location) ||
    g_ptr_array_find_with_equal_func (state.regions, location, spec_is_at, NULL) ||
    g_ptr_array_find_with_equal_func (state.logs, location, spec_is_at, NULL);

  state_file_clear (&state);
  return hardware != HARDWARE_NOT_KNOWN ? hardware == HARDWARE_SAME : is_named;
}

struct mirror *
register_find (const char *uuid, const char *location, const struct inspection *seen)
{
  g_autofree char *error = NULL;
  g_autoptr (GPtrArray) mirrors = mirrors_try_to_list (&error);

  for (unsigned int i = 0; mirrors != NULL && i < mirrors->len; i++)
    if (mirror_is_of (mirrors->pdata[i], uuid) &&
        (location == NULL || has_member (mirrors->pdata[i], location, seen)))
      return g_ptr_array_steal_index (mirrors, i);
  return NULL;
}
