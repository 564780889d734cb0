/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "cluster/survey.h"
#include "host/machines.h"
#include "host/places.h"
#include "tool/disks/file-systems.h"
#include "tool/machines/this-host.h"
#include "tool/names.h"
#include "tool/probe.h"

/* Seconds for which a leg server on this computer may be silent. */
#define LOCAL_TIMEOUT 2

static void
free_file_system (void *fs)
{
  g_free (((struct file_system_room *)fs)->leg);
  g_free (fs);
}

static struct file_system_room *
find_device (const GPtrArray *all, dev_t device)
{
  for (guint i = 0; i < all->len; i++)
    if (((const struct file_system_room *)all->pdata[i])->device == device)
      return all->pdata[i];
  return NULL;
}

static void
add_leg (GPtrArray *all, const char *text, const struct probe_sizes *sizes)
{
  const struct statfs *st = &sizes->file_system;
  const struct survey_export leg = { sizes->file.st_size,
                                     .used = sizes->file.st_blocks * S_BLKSIZE };
  struct file_system_room *fs = find_device (all, sizes->file.st_dev);

  if (fs == NULL) {
    fs = g_new0 (struct file_system_room, 1);
    fs->device = sizes->file.st_dev;
    fs->leg = g_strdup (text);
    fs->room.has_sizes = true;
    fs->room.capacity = (st->f_blocks - st->f_bfree + st->f_bavail) * st->f_frsize;
    fs->room.free = st->f_bavail * st->f_frsize;
    g_ptr_array_add (all, fs);
  }
  room_add_replica (&fs->room, &leg, &(struct survey_export){ .used = 0 }, false);
}

static bool
is_repeated (const struct probe_sizes *sizes, guint i)
{
  for (guint k = 0; k < i; k++)
    if (sizes[k].file.st_dev == sizes[i].file.st_dev &&
        sizes[k].file.st_ino == sizes[i].file.st_ino)
      return true;
  return false;
}

GPtrArray *
file_systems_count (const GPtrArray *mirrors, const GPtrArray *others)
{
  g_autoptr (GPtrArray) legs = g_ptr_array_new_with_free_func (g_free);
  GPtrArray *all = g_ptr_array_new_with_free_func (free_file_system);

  for (guint i = 0; mirrors != NULL && i < mirrors->len; i++)
    places_add_legs (mirrors->pdata[i], legs);
  for (guint i = 0; others != NULL && i < others->len; i++)
    g_ptr_array_add (legs, g_strdup (others->pdata[i]));

  g_autofree struct probe_sizes *sizes =
    probe_measure ((const char *const *)legs->pdata, legs->len);
  for (guint i = 0; i < legs->len; i++)
    if (sizes[i].file_system.f_blocks != 0 && !is_repeated (sizes, i))
      add_leg (all, legs->pdata[i], &sizes[i]);
  return all;
}

/* A backup has no log.  A member that is still to come has a reservation. */
static bool
has_members (const struct survey *s)
{
  for (guint i = 0; i < s->replicas->len; i++)
    if (((const struct survey_replica *)s->replicas->pdata[i])->log.size > 0)
      return true;
  return room_of_survey (s).reserved > 0;
}

static bool
machine_has_members (const char *text, unsigned int timeout)
{
  g_autofree char *address = machine_address_of (text, REPLICA_LEG);
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_autoptr (Survey) s = address != NULL ? survey_take (address, timeout, &why) : NULL;

  return s != NULL && has_members (s);
}

/* This host may be one of its machines. */
static bool
has_replicas (dev_t device)
{
  g_autofree char *boot = NULL, *error = NULL;
  g_autoptr (Inventory) all = host_inventory (this_host (), NULL, LOCAL_TIMEOUT, &error);

  if (all == NULL || !g_file_get_contents (BOOT_ID, &boot, NULL, NULL))
    return false;
  g_strchomp (boot);
  for (guint i = 0; i < all->surveys->len; i++) {
    const struct survey *s = all->surveys->pdata[i];

    if (s->device == device && g_strcmp0 (s->boot, boot) == 0 && has_members (s))
      return true;
  }
  return false;
}

bool
file_systems_have_legs_at (const char *text, const GPtrArray *others, unsigned int timeout)
{
  AUTO_SPEC *spec = spec_parse_region (text, NULL);
  struct stat st;

  if (spec == NULL || spec->is_uri)
    return machine_has_members (text, timeout);

  g_autofree char *directory = g_path_get_dirname (spec->absolute), *error = NULL;
  if (stat (spec->absolute, &st) == -1 && stat (directory, &st) == -1)
    return false;

  g_autoptr (GPtrArray) mirrors = mirrors_try_to_list (&error);
  g_autoptr (GPtrArray) all = file_systems_count (mirrors, others);
  return find_device (all, st.st_dev) != NULL || has_replicas (st.st_dev);
}
