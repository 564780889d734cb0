/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The rules of overwrite.h.  contents.c, mounted.c and foreign.c find the facts. */

#include <config.h>

#include <string.h>

#include "devices/overwrite.h"
#include "dm-log/log-format.h"
#include "dm-log/record.h"
#include "inspect/backup-header.h"
#include "inspect/contents.h"
#include "inspect/foreign.h"
#include "inspect/mounted.h"
#include "inspect/sidecar.h"
#include "inspect/stack.h"

/* A whole file of this size is a disk image: no log needs more than 70 MB. */
#define IMAGE_SECTORS (UINT64_C (1) << 31)

/* What was found of a target that is not in use. */
typedef struct {
  char *holds; /* NULL: nothing known */
  bool is_log; /* it holds a log or a disk label */
  struct foreign foreign;
} findings;

static void
findings_clear (findings *f)
{
  g_free (f->holds);
  foreign_clear (&f->foreign);
}

G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC (findings, findings_clear)

/* A new leg or log may begin in the middle of other data on its device.  A log is small enough to
 * fit into the free blocks of a file system, so its location is reported even if it is blank.
 */
static void
look_around (const struct device *t, findings *f)
{
  const struct io_region device = contents_whole (t->region.bdev);
  g_autofree char *around = NULL;

  if (f->holds != NULL || t->region.sector == 0 || (t->spec->is_log && t->behind_leg))
    return;
  around = contents_are_of_mirror (&device) ? NULL : contents_describe (&device);
  if (around == NULL)
    return;
  if (!contents_are_blank (&t->region))
    f->holds = g_strdup_printf ("data of a device with %s", around);
  else if (t->spec->is_log)
    f->holds = g_strdup_printf ("blank sectors of a device with %s", around);
}

static bool
check_unused (const struct device *t, const char *own, char **idle, char **error)
{
  g_autofree char *how = mounted_how (t->spec, t->region.count, idle);
  g_autoptr (GString) below = g_string_new (NULL);

  if (own != NULL && t->region.bdev != NULL)
    stack_append (below, t->spec, t->region.bdev, STACK_MOST_DEPTH);
  if (own != NULL && strstr (below->str, own) != NULL)
    return spec_refuse (error, t->spec,
                        "is this mirror itself, or lies on it, so each write would wait for "
                        "itself; name another place");
  return how == NULL || spec_refuse (error, t->spec, "%s; end that first, or name another", how);
}

bool
overwrite_is_unused (const struct device *t, const char *own, char **error)
{
  g_autofree char *idle = NULL;

  return check_unused (t, own, &idle, error);
}

/* False if the target is in use.  OWN: the UUID of this mirror, if it has one yet. */
static bool
look (const struct device *t, const char *own, findings *f, char **error)
{
  g_autofree char *idle = NULL;

  if (!check_unused (t, own, &idle, error))
    return false;
  f->foreign = foreign_find (t->spec, &t->region, own);
  f->holds = contents_describe (&t->region);
  f->is_log = f->holds != NULL && contents_are_of_mirror (&t->region);
  if (f->holds == NULL && idle != NULL && !contents_are_blank (&t->region))
    f->holds = g_strdup_printf ("the data of the loop device %s", idle);
  return true;
}

/* Nobody can say --overwrite at a start, so a leftover sidecar does not block a new, blank file. */
static bool
is_foreign_at_start (const struct device *t, const findings *f)
{
  return f->foreign.uuid != NULL && (f->foreign.is_sure || !contents_are_blank (&t->region));
}

/* What is lost, or NULL. */
static char *
loss_of (const findings *f)
{
  if (f->foreign.uuid == NULL)
    return g_strdup (f->holds);
  return g_strdup_printf ("%s of mirror %s", f->holds == NULL || f->is_log ? "data" : f->holds,
                          f->foreign.uuid);
}

static bool
is_of_mirror (const struct device *t, const char *own, const char *uuid)
{
  struct foreign foreign = foreign_find (t->spec, &t->region, own);
  const bool is = g_strcmp0 (foreign.uuid, uuid) == 0;

  foreign_clear (&foreign);
  return is;
}

/* A new mirror can be made of the legs of an old one. */
bool
overwrite_may_sync (const struct device *source, const struct device *t, char **lost, char **error)
{
  g_auto (findings) f = { 0 };

  if (!look (t, NULL, &f, error))
    return false;
  look_around (t, &f);
  if (!is_foreign_at_start (t, &f))
    foreign_clear (&f.foreign);
  else if (!is_of_mirror (source, NULL, f.foreign.uuid))
    return spec_refuse (error, t->spec,
                        "%s; if what it holds may be lost, start without it and use "
                        "'dmioctl add --overwrite'",
                        f.foreign.evidence);
  if (f.holds != NULL && contents_are_blank (&source->region))
    return spec_refuse (
      error, t->spec,
      "holds %s, and init=sync would copy '%s', which is blank, over it; name the "
      "region with the data first or, if that may be lost, start without it and use "
      "'dmioctl add'",
      f.holds, source->spec->text);
  *lost = loss_of (&f);
  return true;
}

/* False if the user has not given enough consent. */
static bool
check_consent (const struct device *t, const findings *f, struct command_context *cmd, char **error)
{
  if (cmd->overwrite)
    return true;
  if (f->foreign.uuid != NULL)
    return spec_refuse (error, t->spec, "%s; %s", f->foreign.evidence,
                        cmd->needs_empty ?
                          "empty it first if what it holds may be lost, or name another" :
                          "name another place, or say --overwrite if what it holds may be lost");
  cmd->asked = cmd->ask && f->holds != NULL;
  if (cmd->asked)
    *error = g_strdup_printf ("%s '%s' holds %s", t->spec->what, t->spec->text, f->holds);
  return !cmd->asked;
}

/* Content that the volume has, too, is the leg's own, and needs no consent. */
static void
forget_own (findings *f, const struct device *volume, const char *own)
{
  g_autofree char *holds = f->holds != NULL ? contents_describe (&volume->region) : NULL;
  const bool is_same = holds != NULL && strcmp (f->holds, holds) == 0;

  if (is_same)
    g_clear_pointer (&f->holds, g_free);
  if (f->foreign.uuid != NULL && (is_same || is_of_mirror (volume, own, f->foreign.uuid)))
    foreign_clear (&f->foreign);
}

bool
overwrite_may_add_leg (const struct device *t, const struct device *volume, struct dm_log *log,
                       struct command_context *cmd, char **lost, char **error)
{
  g_auto (findings) f = { 0 };

  if (!look (t, dm_log_uuid (log), &f, error))
    return false;
  if (volume != NULL)
    forget_own (&f, volume, dm_log_uuid (log));
  else
    look_around (t, &f);
  if (!check_consent (t, &f, cmd, error))
    return false;
  *lost = loss_of (&f);
  return true;
}

/* True if the log at LOCATION has the UUID of LOG but other legs, as in a copied mirror. */
static bool
is_log_of_copy (const struct spec *location, struct dm_log *log)
{
  g_autoptr (Inspections) all = inspections_new ();
  g_autoptr (Membership) ours = membership_of_log (log);
  const struct membership *theirs = inspect (all, location)->log;

  if (theirs == NULL)
    return false;
  if (record_is_of_other_copy (theirs->log.record, ours->log.record) ||
      record_hardware_differs (theirs->log.record, ours->log.record))
    return true;
  FOR_EACH_SLOT (i, theirs) {
    const struct membership_leg *leg = &theirs->legs[i];

    if (leg->identity.kind == IDENTITY_FILE && i < ours->log.num_legs &&
        ours->log.legs[i].state != DM_LOG_VACANT &&
        ours->log.legs[i].number == theirs->log.legs[i].number &&
        membership_slots_of (ours, &leg->identity) == 0 &&
        identity_is_same (&leg->identity, &inspect (all, leg->place)->identity))
      return true;
  }
  return false;
}

/* Unlike a leg, a location for the log is expected to be blank: data of any kind needs consent. */
bool
overwrite_may_add_copy (const struct device *t, struct dm_log *log, struct command_context *cmd,
                        char **lost, char **error)
{
  g_autofree char *whose = NULL;
  const enum dm_log_content content = dm_log_look_at (log, &t->region, &whose);
  g_auto (findings) f = { 0 };

  if (content == DM_LOG_OLDER && !cmd->overwrite && is_log_of_copy (t->spec, log))
    return spec_refuse (error, t->spec,
                        "is the log of a copy of this mirror, or of the one that this is a copy "
                        "of; name another place, or say --overwrite if it may be lost");
  if (content == DM_LOG_OLDER)
    return overwrite_is_unused (t, dm_log_uuid (log), error);
  if (!look (t, dm_log_uuid (log), &f, error))
    return false;
  if (content == DM_LOG_SPLIT && !cmd->overwrite)
    return spec_refuse (
      error, t->spec,
      "has seen changes that this mirror has not (split brain); name another place, "
      "or say --overwrite to give them up");
  if (content == DM_LOG_OF_OTHER && !cmd->overwrite)
    return spec_refuse (
      error, t->spec, "is the log of %s; name another place, or say --overwrite if it may be lost",
      whose);
  look_around (t, &f);
  if (!check_consent (t, &f, cmd, error))
    return false;
  if (content != DM_LOG_BLANK && !cmd->overwrite)
    return spec_refuse (error, t->spec,
                        "holds %s; name another place, or say --overwrite if that may be lost",
                        f.holds != NULL ? f.holds : "something else, or cannot be read");
  *lost = loss_of (&f);
  if (*lost == NULL && content != DM_LOG_BLANK)
    *lost = g_strdup ("data of an unknown kind");
  return true;
}

enum log_start { START_BLANK, START_OF_LOG, START_OF_OTHER, START_UNREADABLE };

/* A log that is damaged has the magic somewhere. */
static enum log_start
read_start (const struct io_region *region)
{
  const sector_t block = MAX (LOG_BLOCK, dm_bdev_block_size (region->bdev)) / DM_IO_SECTOR_SIZE;
  const sector_t counts[] = { block, MIN (region->count, LOG_START_SECTORS) };
  g_autofree char *buffer = g_malloc (MAX (counts[0], counts[1]) * DM_IO_SECTOR_SIZE);
  enum contents_read read = CONTENTS_ZERO;

  for (size_t i = 0; i < G_N_ELEMENTS (counts); i++) {
    read = contents_read (region, 0, counts[i], buffer);
    if (read == CONTENTS_UNREADABLE)
      return START_UNREADABLE;
    for (sector_t at = 0;
         read == CONTENTS_DATA && at < MIN (counts[i], LOG_DIRTY_AT * LOG_BLOCK_SECTORS);
         at += LOG_BLOCK_SECTORS)
      if (log_has_magic (buffer + at * DM_IO_SECTOR_SIZE))
        return START_OF_LOG;
  }
  return read == CONTENTS_ZERO ? START_BLANK : START_OF_OTHER;
}

static bool
is_whole_file (const struct device *t)
{
  return !t->spec->has_count && device_is_file (t);
}

/* Unrecognised data may be a destroyed copy, which is written again.  But dmio creates no file that
 * ends within a sector.
 */
bool
overwrite_may_start_copy (const struct device *t, bool is_other, char **lost, char **error)
{
  const enum log_start start = read_start (&t->region);
  g_auto (findings) f = { 0 };

  if (start == START_UNREADABLE && is_other)
    return spec_refuse (error, t->spec, "is another file than it was, and cannot be read");
  if (start == START_OF_LOG || start == START_UNREADABLE) /* the log judges that */
    return true;
  if (!look (t, NULL, &f, error))
    return false;
  if (is_foreign_at_start (t, &f))
    return spec_refuse (error, t->spec, "%s; name another place with log=", f.foreign.evidence);
  if (start == START_OF_OTHER &&
      (f.holds != NULL || is_other ||
       (is_whole_file (t) && bdev_size (t->region.bdev) % DM_IO_SECTOR_SIZE != 0)))
    return spec_refuse (error, t->spec, "holds %s, not a log; name another place with log=",
                        f.holds != NULL ? f.holds : "something else");
  if (is_whole_file (t) && t->region.count >= IMAGE_SECTORS)
    return spec_refuse (
      error, t->spec,
      "is too large: a file of 1 TiB or more is hardly meant for a log; name another "
      "place with log=, or a part of this one with count=");
  look_around (t, &f);
  *lost = g_steal_pointer (&f.holds);
  return true;
}

void
overwrite_report (const struct volume_owner *owner, struct command_context *cmd,
                  const struct spec *spec, const char *lost)
{
  if (lost != NULL)
    remark (owner, cmd, G_LOG_LEVEL_MESSAGE, "%s '%s': overwriting %s", spec->what, spec->text,
            lost);
}

void
overwrite_report_resync (const struct volume_owner *owner, const struct spec *spec,
                         const struct io_region *region, const struct io_region *volume)
{
  g_autofree char *holds = contents_describe (region);
  g_autofree char *own = holds != NULL ? contents_describe (volume) : NULL;

  if (g_strcmp0 (holds, own) != 0)
    overwrite_report (owner, NULL, spec, holds);
}

static bool
zero (const struct io_region *region, sector_t at, sector_t count)
{
  const struct io_region where = { region->bdev, region->sector + at, count };

  return dm_io (&(struct dm_io_request){ .op = DM_IO_WRITE_ZEROES }, 1, &where, NULL) == 0;
}

static bool
remove_backup_label (const struct spec *spec, char **error)
{
  g_autofree char *path = spec->is_uri ? NULL : sidecar_name (spec, BACKUP_SIDECAR);
  struct backup_header h;
  struct stat st;

  if (path == NULL || !backup_header_in_file (path, &h) || lstat (path, &st) == -1)
    return true;

  const int err = write_gate_remove (path, &st);

  return err == 0 || refuse (error, "%s: is not needed any more, but cannot be removed: %s", path,
                             g_strerror (err));
}

bool
overwrite_discard_rest (const struct spec *spec, const struct io_region *region, sector_t used,
                        bool holds_something, char **error)
{
  const sector_t end = MIN (region->count - MIN (used, region->count), CONTENTS_END_SECTORS);
  const sector_t at = backup_header_at (region, false);
  struct backup_header h;
  bool ok = at < used || backup_header_read (region, false, &h) != BACKUP_FOUND ||
            zero (region, at, BACKUP_SECTORS);

  if (holds_something && end > 0 && !region->bdev->endless)
    ok = zero (region, region->count - end, end) && ok;
  return remove_backup_label (spec, error) &&
         (ok ||
          refuse (error, "%s: the label or signature at its end cannot be erased; check the device",
                  spec->text));
}
