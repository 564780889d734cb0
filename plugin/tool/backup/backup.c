/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The steps of a backup.  This process does all I/O to the target, so one that hangs holds up
 * nothing in the server (B1).
 */

#include <config.h>

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/escape.h"
#include "block-device/nbd/nbd-uri.h"
#include "cluster/machine.h"
#include "control/message.h"
#include "inspect/stack.h"
#include "tool/backup/backup.h"
#include "tool/backup/resolve.h"
#include "tool/backup/target-name.h"
#include "tool/backup/tell.h"
#include "tool/confirm.h"
#include "tool/create/new-file.h"
#include "tool/disks/file-systems.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-value.h"
#include "tool/options.h"
#include "tool/probe.h"
#include "tool/service/register.h"
#include "tool/task.h"
#include "tool/tool-private.h"

/* More than this is copied ahead of the snapshot, as long as that gains on the clients. */
#define SPOOL_BYTES (UINT64_C (1) << 30)
#define MAX_TIMEOUT 86400

#define IS_MEMBER "backup '%s': is a part of this mirror; name another place"

struct run {
  const char *name;   /* of the target */
  const char *listed; /* its spelling in the status */
  char *mark;         /* see tell_damage_mark */
  GVariant *status;
  struct backup_hints hints;
  char *spec;     /* of the target, with the export in the place of a machine */
  uint32_t token; /* see machine_create; 0 once the target is taken */
  struct source *source;
  struct target *target;
  struct spool *spool;
  struct hook hook;
  unsigned int timeout;
  const struct backup_keep *keep;
};

static char *
identity_of_uri (const char *text)
{
  AUTO_SPEC *spec = spec_parse_region (text, NULL);

  if (spec == NULL || !spec->is_uri)
    return NULL;

  const struct identity identity = identity_of_export (spec->absolute, 0, 0);

  return g_strdup (identity_text (&identity));
}

static void
add_members (GPtrArray *texts, GVariant *object, const char *list, const char *key)
{
  g_autoptr (GPtrArray) members = value_get_list (object, list);

  for (unsigned int i = 0; i < members->len; i++) {
    const char *shown = key != NULL ? value_get_string (members->pdata[i], key) :
                                      g_variant_get_string (members->pdata[i], NULL);

    if (shown != NULL && (*shown == '/' || nbdev_is_uri (shown)))
      g_ptr_array_add (texts, escape_undo (shown));
  }
}

/* Returns the SPECs of the members.  No lock protects one that is closed or on a plain NBD server.
 */
static GPtrArray *
list_members (GVariant *status)
{
  g_autoptr (GVariant) log = g_variant_lookup_value (status, "log", G_VARIANT_TYPE_VARDICT);
  GPtrArray *texts = g_ptr_array_new_with_free_func (g_free);

  add_members (texts, status, "legs", "spec");
  add_members (texts, status, "spares", NULL);
  add_members (texts, log, "places", "place");
  return texts;
}

static void
check_not_volume (const struct run *r)
{
  const char *name = value_get_string (r->status, "name");
  g_autofree char *export = identity_of_uri (r->name);

  if (name == NULL || mirror_check_name (name) != NULL)
    return;

  g_autoptr (Mirror) mirror = mirror_new (name);
  g_autofree char *uri = mirror_uri (mirror), *own = identity_of_uri (uri);
  AUTO_SPEC *spec = export == NULL ? spec_parse_region (r->name, NULL) : NULL;
  g_autofree char *directory = spec != NULL ? g_path_get_dirname (spec->absolute) : NULL;
  const char *uuid = value_get_string (r->status, "uuid");
  const char *path =
    spec != NULL && g_file_test (spec->absolute, G_FILE_TEST_EXISTS) ? spec->absolute : directory;

  if ((g_strcmp0 (export, own) == 0 ||
       (path != NULL && stack_lies_on (path, mirror->socket, uuid))) &&
      mirror_is_of (mirror, uuid))
    die ("backup '%s': is this mirror itself, or lies on it; name the place for its image",
         r->name);
}

/* By names alone: no member is touched. */
static void
check_not_member (const struct run *r)
{
  g_autoptr (GPtrArray) members = list_members (r->status);
  g_autofree char *export = identity_of_uri (r->name);

  for (unsigned int i = 0; i < members->len; i++) {
    g_autofree char *other = (export != NULL ? identity_of_uri : target_name) (members->pdata[i]);

    if (g_strcmp0 (export != NULL ? export : r->name, other) == 0)
      die (IS_MEMBER, r->name);
  }
}

/* Follows symbolic links.  The target has answered, so a member that hangs is somewhere else. */
static bool
check_no_alias (void *run, char **error)
{
  const struct run *r = run;

  if (nbdev_is_uri (r->name))
    return true;

  g_autoptr (GPtrArray) members = list_members (r->status);
  g_autofree const char **texts = g_memdup2 (members->pdata, members->len * sizeof *texts);
  probe_drop_silent (texts, members->len);
  for (unsigned int i = 0; i < members->len; i++)
    if (texts[i] != NULL && spec_ids_meet (r->name, texts[i]))
      return refuse (error, IS_MEMBER, r->name);
  return true;
}

/* The address of a machine stands for an export there.  NULL if TEXT is on no machine. */
static char *
find_export (const char *text, const struct target_options *o)
{
  AUTO_SPEC *given = spec_parse_region (text, NULL);
  const bool is_named = machine_is_backup (given);
  AUTO_MACHINE m;
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_auto (GStrv) exports = machine_parse (&m, is_named ? given->machine : text) ?
                             machine_list (&m, o->timeout, &why) :
                             NULL;

  if (why.code == MACHINE_SILENT)
    die ("%s", why.text);
  if (exports == NULL)
    return NULL;

  g_autofree char *name = machine_backup_name (o->name != NULL ? o->name : o->uuid);
  return is_named ? g_strdup (text) : machine_spec (&m, name, REPLICA_LEG);
}

/* An empty export would pass for a backup whose label is damaged. */
static void
discard_export (void *run)
{
  struct run *r = run;
  g_autofree char *why = NULL;

  if (r->token == 0)
    return;
  g_clear_pointer (&r->target, target_close);
  if (!machine_discard (r->spec, r->token, r->timeout, &why))
    note ("an empty export stays until 'dmioctl backup delete': %s", why);
}

/* Unless it is there. */
static void
make_export (struct run *r, struct extents extents)
{
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  uint64_t size = backup_least_bytes (extents);

  if (!machine_create (r->spec, r->timeout, &size, &r->token, &why))
    die ("%s", why.text);
  die_add_undo (discard_export, r);
}

static void
on_broken (void *run, const struct backup_hints *hints)
{
  source_report_broken (((const struct run *)run)->source, hints);
}

static bool
has_made (void *run, uint64_t instant)
{
  g_autoptr (GPtrArray) backups = value_get_list (((const struct run *)run)->status, "backups");
  g_autoptr (GVariant) time = g_variant_ref_sink (message_time (instant));

  for (guint i = 0; i < backups->len; i++)
    if (g_strcmp0 (value_get_string (backups->pdata[i], "instant"),
                   g_variant_get_string (time, NULL)) == 0)
      return true;
  return false;
}

static bool
is_reported (void *run, const struct backup_header *image)
{
  struct run *r = run;

  r->mark = tell_damage_mark (image);
  return r->mark != NULL || r->hints.damage_reports > 0;
}

/* The report counts as heeded only when this update has sealed its image. */
static void
on_rotted (void *run, const struct backup_header *image)
{
  struct run *r = run;

  note ("backup '%s': has rotted; check its disk", r->name);
  if (r->mark != NULL)
    return;
  watchdog_excuse (true);
  r->hints.damage_reports += tell_damage_of (r->listed, image);
  watchdog_excuse (false);
  r->mark = tell_damage_mark (image);
}

/* BACKUP is an object of the status, or NULL. */
static uint64_t
instant_of (GVariant *backup)
{
  g_autoptr (GDateTime) time =
    g_date_time_new_from_iso8601 (value_get_string (backup, "instant") ?: "", NULL);

  return time != NULL ? g_date_time_to_unix (time) * NSEC_PER_SEC : 0;
}

static void
on_narrowing (void *unused, unsigned int points)
{
  g_autofree char *warning = g_strdup_printf (
    "--keep %s removes %u of the points; --dry-run shows which", options.keep, points);

  watchdog_excuse (true);
  if (!options.yes)
    confirm (warning, "Go on?");
  watchdog_excuse (false);
}

static void
undo_target (void *target)
{
  must (target_undo (target));
}

static struct target_options
options_of (struct run *r)
{
  GVariant *const status = r->status;
  g_autoptr (GVariant) recorded = target_name_find (status, r->listed);

  return (struct target_options){
    .uuid = value_get_string (status, "uuid"),
    .name = value_get_string (status, "name"),
    .extents = extents_choose (value_get_number (status, "size") / DM_IO_SECTOR_SIZE,
                               value_get_number (status, "chunk_size") / DM_IO_SECTOR_SIZE),
    .timeout = r->timeout,
    .has_4k_sectors = value_get_number (status, "sector_size") == DM_IO_PAGE_SIZE,
    .full = options.full,
    .overwrite = options.overwrite,
    .recorded = instant_of (recorded),
    .hints = r->hints,
    .history = value_get_string (status, "backup_history"),
    .keep = r->keep,
    .has_made = has_made,
    .is_reported = is_reported,
    .rotted = on_rotted,
    .broken = on_broken,
    .may_take = check_no_alias,
    .narrowing = on_narrowing,
    .context = r,
    .listener = { tell_removal, (char *)r->name },
  };
}

static void
open_target (struct run *r, const char *text)
{
  struct target_options o = options_of (r);
  g_autofree char *export = find_export (text, &o);
  g_autoptr (GPtrArray) legs = g_ptr_array_new_with_free_func (g_free);

  r->spec = g_strdup (export ?: text);
  if (export != NULL)
    make_export (r, o.extents);
  add_members (legs, r->status, "legs", "spec");
  o.keeps_reserve = file_systems_have_legs_at (r->spec, legs, r->timeout);
  must (target_open (&r->target, &tool_task, r->spec, &o));
  r->token = 0;
  tool_task_add_undo (undo_target, r->target);
}

static void
preview (struct run *r, const char *text)
{
  const struct target_options o = options_of (r);
  g_autofree char *export = find_export (text, &o);
  g_autoptr (GArray) unwanted = NULL;

  if (export == NULL || !resolve_is_absent (export))
    must ((unwanted = target_preview (&r->target, &tool_task, export ?: text, &o)) != NULL);
  else if (o.recorded != 0 && !o.overwrite)
    die ("backup '%s': " TARGET_VANISHED, export);
  backup_show_preview (unwanted);
  g_clear_pointer (&r->target, target_close);
  g_free (r->mark);
}

struct transfer {
  struct target *target;
  struct progress bar;
  uint64_t done, all;
};

static void
put_extent (void *context, struct extent *extent)
{
  struct transfer *t = context;

  t->done += extents_sectors (target_metadata (t->target)->header.extents, extent->index) *
             DM_IO_SECTOR_SIZE;
  must (target_put (t->target, extent));
  progress_show (&t->bar, t->done, t->all, 0);
}

/* The target LACKS so many bytes.  Returns how many it does afterwards. */
static uint64_t
copy_once (const struct run *r, uint64_t lacks)
{
  struct transfer t = { r->target, { stderr, .what = "backup" }, .all = lacks };

  must (target_begin (r->target));

  const uint64_t left = source_copy (r->source, put_extent, &t);
  must (target_flush (r->target));
  progress_clear (&t.bar);
  return left;
}

/* A consistent image is not touched before the next one is in the spool, unless that is too large.
 */
static void
copy_ahead (const struct run *r)
{
  const struct backup_metadata *meta = target_metadata (r->target);
  const bool is_consistent = meta->header.state == BACKUP_CONSISTENT;
  const uint64_t little = MIN (SPOOL_BYTES, spool_room (r->spool) / 2);
  uint64_t left = source_compare (r->source, meta->header.extents, meta->digests, is_consistent);

  if (target_needs_growth (r->target))
    target_expect_growth (r->target, source_growth (r->source));
  if (!is_consistent)
    left = copy_once (r, left);
  for (uint64_t before = UINT64_MAX; left > little && left < before / 4 * 3;
       left = copy_once (r, left))
    before = left;
}

/* The thaw may write, and so need the server to be rid of its extents: so it is not awaited here.
 */
static uint64_t
spool_snapshot (struct run *r)
{
  if (options.exec != NULL && stopped_is_served ())
    note ("the volume is stopped, so --exec is not run");
  hook_freeze (&r->hook, stopped_is_served () ? NULL : options.exec);

  const uint64_t instant = source_freeze (r->source);
  hook_thaw (&r->hook);
  source_drain (r->source, spool_put, r->spool);
  return instant;
}

static void
send_spool (const struct run *r)
{
  struct progress bar = { stderr, .what = "backup" };

  for (struct extent *extent; (extent = spool_get (r->spool)) != NULL;) {
    must (target_begin (r->target));
    must (target_put (r->target, extent));
    spool_show (r->spool, &bar);
  }
  progress_clear (&bar);
}

/* B12. */
static void
warn_of_same_uuid (const struct run *r)
{
  g_autofree char *contents = target_visible_contents (r->target);

  if (contents != NULL)
    note ("%s now holds %s, as the volume does; mount the volume as /dev/dmio/NAME, since its UUID "
          "or label may lead to this disk",
          r->name, contents);
}

/* The image is consistent. */
static void
finish (const struct run *r, bool is_thawed)
{
  g_autofree char *flaw = target_finish (r->target);
  const char *fault = is_thawed ? r->hook.unwritten : "--exec has failed to thaw";
  g_autofree char *failure = flaw == NULL && fault == NULL ?
                               g_strdup ("") :
                               g_strconcat (fault != NULL && is_thawed ? "the image is made, but " :
                                                                         "the image is whole, but ",
                                            fault ?: flaw, NULL);
  struct backup_hints hints = target_hints (r->target);

  hints.damage_reports = r->hints.damage_reports;
  warn_of_same_uuid (r);
  source_end (r->source, failure, &hints);
  if (fault != NULL)
    die ("%s", failure);
  backup_show_result (r->name, &target_metadata (r->target)->header, target_sent (r->target));
  if (flaw != NULL) {
    note ("%s", flaw);
    options.exit_status = BACKUP_EXIT_DAMAGE;
  }
}

static void
update (struct run *r, const char *text)
{
  r->spool = spool_new ();
  open_target (r, text);
  hook_write_back (&r->hook); /* so that those writes need no room in the spool */
  copy_ahead (r);

  const uint64_t instant = spool_snapshot (r);
  const bool is_thawed = hook_end (&r->hook);
  send_spool (r);
  must (target_seal (r->target, instant));
  tell_remove_mark (r->mark);
  finish (r, is_thawed);
  target_close (r->target);
  spool_free (r->spool);
  g_free (r->spec);
}

/* That of the SPEC TEXT goes first. */
static unsigned int
choose_timeout (const char *text)
{
  AUTO_SPEC *spec = spec_parse_region (text, NULL);

  if (spec != NULL && spec->timeout != 0)
    return spec->timeout;
  return options.timeout == FOREVER ? DM_BDEV_TIMEOUT :
                                      (unsigned int)CLAMP (options.timeout, 1, MAX_TIMEOUT);
}

static void
back_up (const char *text, const struct backup_keep *keep)
{
  g_autofree char *name = target_name (text);

  stopped_serve ();

  g_autoptr (GIOStream) stream = connect_to_server (0);
  g_autoptr (GVariant) status = call (stream, "status", no_params ());
  g_autofree char *listed = target_name_in (status, text);
  struct run r = {
    .name = name,
    .listed = listed ?: name,
    .timeout = choose_timeout (text),
    .keep = keep,
  };

  if (!g_variant_lookup (status, "backups", "*", NULL))
    die ("the server is of a release without backups; stop it, and start it again");
  r.source = options.dry_run ? NULL : source_begin (stream, r.listed, r.timeout);
  r.hints =
    r.source != NULL ? *source_hints (r.source) : source_peek_hints (stream, r.listed, r.timeout);

  /* source_begin may have waited for another backup to this target. */
  g_autoptr (GIOStream) second = connect_to_server (0);
  g_autoptr (GVariant) now = call (second, "status", no_params ());

  g_clear_object (&second);
  r.status = now;
  hook_timeout ();
  check_not_member (&r);
  probe_or_die (text, r.timeout);
  if (!nbdev_is_uri (name))
    watchdog_start (name, r.timeout);
  check_not_volume (&r);
  (options.dry_run ? preview : update) (&r, text);
}

/* Other programs have such commands, and a person hardly means a new file by them. */
static void
check_no_verb (const char *text)
{
  static const char *const verbs[] = { "check",   "create", "help",    "info", "ls",       "mount",
                                       "recover", "remove", "restore", "rm",   "rollback", "show",
                                       "start",   "status", "stop",    NULL };
  g_autofree char *sidecar = g_strconcat (text, BACKUP_SIDECAR, NULL);

  if (!g_strv_contains (verbs, text) || g_file_test (sidecar, G_FILE_TEST_EXISTS))
    return;

  g_autofree char *warning = g_strdup_printf (
    "there is no command 'backup %s', so that names the file ./%s; 'dmioctl create NEW --from "
    "TARGET' restores a backup, and 'dmioctl help backup' has more",
    text, text);
  if (options.yes || !confirm (warning, "Back up to that file?"))
    note ("%s", warning);
}

void
command_backup (char **arguments)
{
  g_autofree struct backup_keep *keep = backup_parse_keep ();
  g_autofree char *text = target_name_expand (arguments[0], choose_timeout (arguments[0]));

  check_no_verb (text);
  new_file_confirm_word (text);
  back_up (text, keep);
}
