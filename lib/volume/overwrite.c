/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The rules of overwrite.h.  contents.c, mounted.c and foreign.c find the facts. */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "block-device/block-device.h"
#include "block-device/file/open-file.h"
#include "dm-log/log-format.h"
#include "volume/contents.h"
#include "volume/foreign.h"
#include "volume/mounted.h"
#include "volume/overwrite.h"
#include "volume/part.h"
#include "volume/remarks.h"

/* A whole file of this size is a disk image: no log needs more than 70 MB. */
#define IMAGE_SECTORS (UINT64_C (1) << 31)

/* What was found of a target that is not in use. */
typedef struct {
  char *holds; /* NULL: nothing known */
  struct foreign foreign;
} findings;

static void
findings_clear (findings *f)
{
  g_free (f->holds);
  foreign_clear (&f->foreign);
}

G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC (findings, findings_clear)

G_GNUC_PRINTF (3, 4)
static bool
refuse_place (char **error, const struct target *t, const char *fmt, ...)
{
  g_autofree char *why = NULL;
  va_list args;

  va_start (args, fmt);
  why = g_strdup_vprintf (fmt, args);
  va_end (args);
  *error = g_strdup_printf ("%s '%s': %s", t->spec->what, t->spec->text, why);
  return false;
}

/* A new leg or log may begin in the midst of something, other than the volume.  A log is small
 * enough for the free blocks of a file system, so its place counts also if it is blank.
 */
static void
look_around (const struct target *t, findings *f)
{
  const struct io_region device = contents_whole (t->region.bdev);
  g_autofree char *around = NULL;

  if (f->holds != NULL || t->region.sector == 0 ||
      (t->spec->is_log && part_is_behind_leg (t->spec, t->region.bdev)))
    return;
  around = contents_describe (&device);
  if (around == NULL || strcmp (around, CONTENTS_LOG) == 0)
    return;
  if (!contents_are_blank (&t->region))
    f->holds = g_strdup_printf ("data of a device with %s", around);
  else if (t->spec->is_log)
    f->holds = g_strdup_printf ("blank sectors of a device with %s", around);
}

static bool
check_unused (const struct target *t, char **idle, char **error)
{
  g_autofree char *how = mounted_how (t->spec, t->region.count, idle);

  return how == NULL || refuse_place (error, t, "%s; end that first, or name another", how);
}

bool
overwrite_is_unused (const struct target *t, char **error)
{
  g_autofree char *idle = NULL;

  return check_unused (t, &idle, error);
}

/* False if the target is in use.  OWN: the UUID of this mirror, if it has one yet. */
static bool
look (const struct target *t, const char *own, findings *f, char **error)
{
  g_autofree char *idle = NULL;

  if (!check_unused (t, &idle, error))
    return false;
  f->foreign = foreign_find (t->spec, &t->region, own);
  f->holds = contents_describe (&t->region);
  if (f->holds == NULL && idle != NULL && !contents_are_blank (&t->region))
    f->holds = g_strdup_printf ("the data of the loop device %s", idle);
  return true;
}

/* At a start nobody can say --overwrite, so a log that is left beside a new file is no obstacle. */
static bool
is_foreign_at_start (const struct target *t, const findings *f)
{
  return f->foreign.uuid != NULL && (f->foreign.is_sure || !contents_are_blank (&t->region));
}

/* What is lost, or NULL. */
static char *
loss_of (const findings *f)
{
  if (f->foreign.uuid == NULL)
    return g_strdup (f->holds);
  return g_strdup_printf (
    "%s of mirror %s", f->holds == NULL || strcmp (f->holds, CONTENTS_LOG) == 0 ? "data" : f->holds,
    f->foreign.uuid);
}

static bool
is_of_mirror (const struct target *t, const char *own, const char *uuid)
{
  struct foreign foreign = foreign_find (t->spec, &t->region, own);
  const bool is = g_strcmp0 (foreign.uuid, uuid) == 0;

  foreign_clear (&foreign);
  return is;
}

/* A new mirror can be made of the legs of an old one. */
bool
overwrite_may_sync (const struct target *source, const struct target *t, char **lost, char **error)
{
  g_auto (findings) f = { 0 };

  if (!look (t, NULL, &f, error))
    return false;
  look_around (t, &f);
  if (!is_foreign_at_start (t, &f))
    foreign_clear (&f.foreign);
  else if (!is_of_mirror (source, NULL, f.foreign.uuid))
    return refuse_place (error, t,
                         "%s; if what it holds may be lost, start without it and use "
                         "'dmioctl add --overwrite'",
                         f.foreign.evidence);
  if (f.holds != NULL && contents_are_blank (&source->region))
    return refuse_place (
      error, t,
      "holds %s, and init=sync would copy '%s', which is blank, over it; name the "
      "region with the data first or, if that may be lost, start without it and use "
      "'dmioctl add'",
      f.holds, source->spec->text);
  *lost = loss_of (&f);
  return true;
}

/* False if the user has to say more than CONSENT has. */
static bool
check_consent (const struct target *t, const findings *f, struct dialogue *consent, char **error)
{
  if (consent->overwrite)
    return true;
  if (f->foreign.uuid != NULL)
    return refuse_place (error, t,
                         "%s; name another place, or say --overwrite if what it holds may be lost",
                         f->foreign.evidence);
  consent->asked = consent->ask && f->holds != NULL;
  if (consent->asked)
    *error = g_strdup_printf ("%s '%s' holds %s", t->spec->what, t->spec->text, f->holds);
  return !consent->asked;
}

/* What the volume holds, too, is the leg's own. */
static void
forget_own (findings *f, const struct target *volume, const char *own)
{
  g_autofree char *holds = f->holds != NULL ? contents_describe (&volume->region) : NULL;
  const bool is_same = holds != NULL && strcmp (f->holds, holds) == 0;

  if (is_same)
    g_clear_pointer (&f->holds, g_free);
  if (f->foreign.uuid != NULL && (is_same || is_of_mirror (volume, own, f->foreign.uuid)))
    foreign_clear (&f->foreign);
}

bool
overwrite_may_add_leg (const struct target *t, const struct target *volume, struct dm_log *log,
                       struct dialogue *consent, char **lost, char **error)
{
  g_auto (findings) f = { 0 };

  if (!look (t, dm_log_uuid (log), &f, error))
    return false;
  if (volume != NULL)
    forget_own (&f, volume, dm_log_uuid (log));
  else
    look_around (t, &f);
  if (!check_consent (t, &f, consent, error))
    return false;
  *lost = loss_of (&f);
  return true;
}

/* Unlike a leg, a place for the log is expected to be blank: data of any kind needs consent. */
bool
overwrite_may_add_copy (const struct target *t, struct dm_log *log, struct dialogue *consent,
                        char **lost, char **error)
{
  g_autofree char *whose = NULL;
  const enum dm_log_content content = dm_log_look_at (log, &t->region, &whose);
  g_auto (findings) f = { 0 };

  if (content == DM_LOG_OLDER)
    return overwrite_is_unused (t, error);
  if (!look (t, dm_log_uuid (log), &f, error))
    return false;
  if (content == DM_LOG_SPLIT && !consent->overwrite)
    return refuse_place (
      error, t,
      "has seen changes that this mirror has not (split brain); name another place, "
      "or say --overwrite to give them up");
  if (content == DM_LOG_OF_OTHER && !consent->overwrite)
    return refuse_place (
      error, t, "is the log of %s; name another place, or say --overwrite if it may be lost",
      whose);
  look_around (t, &f);
  if (!check_consent (t, &f, consent, error))
    return false;
  if (content != DM_LOG_BLANK && !consent->overwrite)
    return refuse_place (error, t,
                         "holds %s; name another place, or say --overwrite if that may be lost",
                         f.holds != NULL ? f.holds : "something else, or cannot be read");
  *lost = loss_of (&f);
  if (*lost == NULL && content != DM_LOG_BLANK)
    *lost = g_strdup ("data of an unknown kind");
  return true;
}

enum log_start { START_BLANK, START_OF_LOG, START_OF_OTHER };

/* What cannot be read is left to the log, too.  A log that is damaged has the magic somewhere. */
static enum log_start
read_start (const struct io_region *region)
{
  const sector_t block = MAX (LOG_BLOCK, dm_bdev_block_size (region->bdev)) / DM_IO_SECTOR_SIZE;
  const sector_t counts[] = { block, MIN (region->count, LOG_START_SECTORS) };
  g_autofree char *buffer = g_malloc (MAX (counts[0], counts[1]) * DM_IO_SECTOR_SIZE);
  enum contents_read read = CONTENTS_ZERO;
  sector_t at;
  size_t i;

  for (i = 0; i < G_N_ELEMENTS (counts); i++) {
    read = contents_read (region, 0, counts[i], buffer);
    if (read == CONTENTS_UNREADABLE)
      return START_OF_LOG;
    for (at = 0; read == CONTENTS_DATA && at < MIN (counts[i], LOG_DIRTY_AT * LOG_BLOCK_SECTORS);
         at += LOG_BLOCK_SECTORS)
      if (log_has_magic (buffer + at * DM_IO_SECTOR_SIZE))
        return START_OF_LOG;
  }
  return read == CONTENTS_ZERO ? START_BLANK : START_OF_OTHER;
}

static bool
is_whole_file (const struct target *t)
{
  const struct open_file *file = t->region.bdev->file;

  return !t->spec->has_count && file != NULL && S_ISREG (file->st.st_mode);
}

/* Data of no known kind may be a copy that was destroyed, which is written anew; but dmio makes no
 * file that ends within a sector.
 */
bool
overwrite_may_start_copy (const struct target *t, char **lost, char **error)
{
  const enum log_start start = read_start (&t->region);
  g_auto (findings) f = { 0 };

  if (start == START_OF_LOG)
    return true;
  if (!look (t, NULL, &f, error))
    return false;
  if (is_foreign_at_start (t, &f))
    return refuse_place (error, t, "%s; name another place with log=", f.foreign.evidence);
  if (start == START_OF_OTHER &&
      (f.holds != NULL ||
       (is_whole_file (t) && bdev_size (t->region.bdev) % DM_IO_SECTOR_SIZE != 0)))
    return refuse_place (error, t, "holds %s, not a log; name another place with log=",
                         f.holds != NULL ? f.holds : "something else");
  if (is_whole_file (t) && t->region.count >= IMAGE_SECTORS)
    return refuse_place (
      error, t,
      "is too large: a file of 1 TiB or more is hardly meant for a log; name another "
      "place with log=, or a part of this one with count=");
  look_around (t, &f);
  *lost = g_steal_pointer (&f.holds);
  return true;
}

void
overwrite_report (const struct spec *spec, const char *lost)
{
  if (lost != NULL)
    remark_done ("%s '%s': overwriting %s", spec->what, spec->text, lost);
}

void
overwrite_report_resync (const struct target *t, const struct io_region *volume)
{
  g_autofree char *holds = contents_describe (&t->region);
  g_autofree char *own = holds != NULL ? contents_describe (volume) : NULL;

  if (g_strcmp0 (holds, own) != 0)
    overwrite_report (t->spec, holds);
}

char *
overwrite_not_raw (const struct spec *spec, struct block_device *bdev)
{
  const char *format = contents_image_format (bdev, spec->sector);

  if (format == NULL)
    return NULL;
  return g_strdup_printf ("%s '%s': is a %s image, not a raw one, so dmio sees the container and "
                          "not the disk in it; serve it with 'qemu-nbd -f %s' and name that NBD "
                          "URI, or make a raw copy with 'qemu-img convert -O raw'",
                          spec->what, spec->text, format, format);
}
