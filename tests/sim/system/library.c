/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Parts of the product that keep state for a whole process, or ask the kernel; and the libraries
 * that these use.  What is defined here is not linked from the product's archives.
 */

#include <config.h>

#include <errno.h>
#include <malloc.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include <blkid.h>
#include <libudev.h>

#include "base/buffer-cache.h"
#include "base/mempool.h"
#include "base/worker.h"
#include "block-device/file/storage.h"
#include "storage.h"
#include "inspect/mounted.h"

/*----------------------------------------------------------------------
 * Each piece of work gets a thread, and memory never runs out
 */

void
workers_get (void)
{
}

void
workers_put (void)
{
}

void
workers_quiesce (void)
{
}

static void *
run_work (void *work)
{
  ((struct work *)work)->run (work);
  return NULL;
}

bool
worker_push (struct work *work)
{
  sim_detach (sim_spawn (sim_process (), run_work, work, "worker"));
  return true;
}

bool
worker_cancel (struct work *work)
{
  return false;
}

bool
mempool_grow (struct mempool *pool, unsigned int n)
{
  return true;
}

bool
mempool_shrink (struct mempool *pool, unsigned int n)
{
  return true;
}

void *
mempool_alloc (struct mempool *pool)
{
  void *element = NULL;

  return posix_memalign (&element, pool->align, pool->size) == 0 ? element : NULL;
}

void *
mempool_try_alloc (struct mempool *pool)
{
  return mempool_alloc (pool);
}

void
mempool_free (struct mempool *pool, void *element)
{
  free (element);
}

void *
buffer_cache_get (size_t size)
{
  return g_malloc (size);
}

void
buffer_cache_put (void *buffer, size_t size)
{
  g_free (buffer);
}

void
buffer_cache_clear (void)
{
}

void
buffer_cache_expire (void)
{
}

/*----------------------------------------------------------------------
 * Nothing is mounted on a leg or stacked, and libblkid finds nothing
 */

char *
mounted_how (const struct spec *spec, sector_t count, char **idle)
{
  return *idle = NULL;
}

char *
mounted_how_path (const char *path, uint64_t offset, uint64_t length, char **idle)
{
  return *idle = NULL;
}

void
mounted_find_mirrors (const char *path, GPtrArray *sockets)
{
}

char *
mounted_backing_file (const struct spec *spec)
{
  return NULL;
}

WRAP (memfd_create);
WRAP (blkid_new_probe_from_filename);

int
__wrap_memfd_create (const char *name, unsigned int flags)
{
  errno = ENOSYS;
  return -1;
}

blkid_probe
__wrap_blkid_new_probe_from_filename (const char *path)
{
  return NULL;
}

/*----------------------------------------------------------------------
 * Only for speed: there are no signals, memory is kept, and each pattern is compiled once
 */

WRAP (malloc_trim);
WRAP (pthread_sigmask);
WRAP (g_regex_new);
WRAP (g_regex_match_simple);

int
__wrap_malloc_trim (size_t pad)
{
  return 0;
}

int
__wrap_pthread_sigmask (int how, const sigset_t *new, sigset_t *old)
{
  return old != NULL ? sigemptyset (old) : 0;
}

/* The product's patterns are constants. */
GRegex *
__wrap_g_regex_new (const char *pattern, GRegexCompileFlags flags, GRegexMatchFlags match,
                    GError **error)
{
  static struct compiled {
    const char *pattern;
    GRegex *regex;
  } all[8];
  struct compiled *c = all;

  for (; c->pattern != NULL && c->pattern != pattern; c++)
    g_assert (c + 1 < all + G_N_ELEMENTS (all));
  if (c->pattern == NULL)
    *c = (struct compiled){ pattern, __real_g_regex_new (pattern, flags, match, error) };
  g_assert (strcmp (g_regex_get_pattern (c->regex), pattern) == 0);
  return g_regex_ref (c->regex);
}

gboolean
__wrap_g_regex_match_simple (const char *pattern, const char *text, GRegexCompileFlags flags,
                             GRegexMatchFlags match)
{
  static struct {
    const char *pattern;
    char text[16];
    gboolean matches;
  } last;

  if (pattern != last.pattern || strcmp (text, last.text) != 0) {
    g_autoptr (GRegex) regex = __wrap_g_regex_new (pattern, flags, 0, NULL);

    last.pattern =
      g_strlcpy (last.text, text, sizeof last.text) < sizeof last.text ? pattern : NULL;
    last.matches = g_regex_match (regex, text, match, NULL);
  }
  return last.matches;
}

/*----------------------------------------------------------------------
 * libudev.  A device, and an entry of the list, is the place of its drive in sim_drives.
 */

#define DRIVE(device) (*(struct sim_drive **)(device))

static void *
next_disk (struct sim_drive **from)
{
  for (; from < sim_drives + sim_num_drives; from++)
    if ((*from)->disk != NULL && drive_is_visible (*from))
      return (void *)from;
  return NULL;
}

struct udev *
udev_new (void)
{
  return NULL;
}

struct udev *
udev_unref (struct udev *udev)
{
  return NULL;
}

struct udev_enumerate *
udev_enumerate_new (struct udev *udev)
{
  return NULL;
}

struct udev_enumerate *
udev_enumerate_unref (struct udev_enumerate *udev_enumerate)
{
  return NULL;
}

int
udev_enumerate_add_match_subsystem (struct udev_enumerate *udev_enumerate, const char *subsystem)
{
  return 0;
}

int
udev_enumerate_scan_devices (struct udev_enumerate *udev_enumerate)
{
  return 0;
}

struct udev_list_entry *
udev_enumerate_get_list_entry (struct udev_enumerate *udev_enumerate)
{
  return next_disk (sim_drives);
}

struct udev_list_entry *
udev_list_entry_get_next (struct udev_list_entry *entry)
{
  return next_disk ((struct sim_drive **)entry + 1);
}

const char *
udev_list_entry_get_name (struct udev_list_entry *entry)
{
  return DRIVE (entry)->path;
}

struct udev_device *
udev_device_new_from_syspath (struct udev *udev, const char *path)
{
  const struct sim_drive *drive = names_find (path).drive;

  return drive != NULL ? (struct udev_device *)&sim_drives[drive->number] : NULL;
}

struct udev_device *
udev_device_new_from_devnum (struct udev *udev, char type, dev_t devnum)
{
  struct sim_drive **disk = next_disk (sim_drives);

  while (disk != NULL && drive_device_number (*disk) != devnum)
    disk = next_disk (disk + 1);
  return (struct udev_device *)disk;
}

struct udev_device *
udev_device_unref (struct udev_device *device)
{
  return NULL;
}

struct udev_device *
udev_device_get_parent_with_subsystem_devtype (struct udev_device *device, const char *subsystem,
                                               const char *type)
{
  return NULL;
}

const char *
udev_device_get_devtype (struct udev_device *device)
{
  return "disk";
}

const char *
udev_device_get_devnode (struct udev_device *device)
{
  return DRIVE (device)->path;
}

const char *
udev_device_get_syspath (struct udev_device *device)
{
  return DRIVE (device)->path;
}

const char *
udev_device_get_sysname (struct udev_device *device)
{
  return strrchr (DRIVE (device)->path, '/') + 1;
}

const char *
udev_device_get_property_value (struct udev_device *device, const char *key)
{
  return NULL;
}

const char *
udev_device_get_sysattr_value (struct udev_device *udev_device, const char *sysattr)
{
  static char wwid[16];

  g_snprintf (wwid, sizeof wwid, "sim.%u", DRIVE (udev_device)->number);
  return strcmp (sysattr, "wwid") == 0 ? wwid : NULL;
}
