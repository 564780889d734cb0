/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Each folder is measured in an I/O thread, which goes on when nobody waits for it any more. */

#include <config.h>

#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "backup/usage.h"
#include "base/clock.h"
#include "base/io-thread.h"
#include "leg/accounting.h"

/* A caller waits so long for all folders, of which so many are measured at a time. */
#define WAIT_NSEC (NSEC_PER_SEC / 2)
#define WIDTH 8

/* Clones that take longer than this to map are left alone for a multiple of that time. */
#define COSTLY_NSEC (NSEC_PER_SEC / 5)
#define PAUSE_FACTOR 20
#define MAX_PAUSE_NSEC (600 * NSEC_PER_SEC)

struct accounting {
  const struct directory_options *options;
  uint64_t allocating;  /* atomic: the bytes of the writes and allocations that are under way */
  bool is_stopping;     /* atomic */
  pthread_mutex_t lock; /* owns the rest, with what is in the tables; a leaf */
  pthread_cond_t ended;
  GHashTable *measurements, *reservations; /* by the name of the replica */
  GQueue running;                          /* of measurements */
};

struct measurement {
  struct work work;
  struct accounting *accounting;
  char *base;
  struct usage usage;
  bool is_running;
  uint64_t began, paused_until; /* clock_now */
};

struct reservation {
  struct room_need need;
  struct room_need rest; /* at the last count */
  uint64_t until;        /* clock_now */
};

static void
free_measurement (void *m)
{
  g_free (((struct measurement *)m)->base);
  g_free (m);
}

struct accounting *
accounting_new (const struct directory_options *options)
{
  struct accounting *a = g_new0 (struct accounting, 1);

  a->options = options;
  pthread_mutex_init (&a->lock, NULL);
  pthread_cond_init (&a->ended, NULL);
  a->measurements = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, free_measurement);
  a->reservations = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, g_free);
  return a;
}

void
accounting_free (struct accounting *a)
{
  __atomic_store_n (&a->is_stopping, true, __ATOMIC_RELAXED);
  pthread_mutex_lock (&a->lock);
  while (a->running.length > 0)
    pthread_cond_wait (&a->ended, &a->lock);
  pthread_mutex_unlock (&a->lock);
  g_hash_table_unref (a->measurements);
  g_hash_table_unref (a->reservations);
  pthread_cond_destroy (&a->ended);
  pthread_mutex_destroy (&a->lock);
  g_free (a);
}

/*----------------------------------------------------------------------
 * Restore points
 */

static void
measure (struct work *work)
{
  struct measurement *m = (struct measurement *)work;
  struct accounting *a = m->accounting;
  const struct usage usage = usage_measure (m->base, &a->is_stopping);

  pthread_mutex_lock (&a->lock);
  const uint64_t now = clock_now (), took = now - m->began;
  if (usage.points < usage.full_points && took > COSTLY_NSEC)
    m->paused_until = now + MIN (took * PAUSE_FACTOR, MAX_PAUSE_NSEC);
  m->usage = usage;
  m->is_running = false;
  g_queue_remove (&a->running, m);
  pthread_cond_broadcast (&a->ended);
  pthread_mutex_unlock (&a->lock);
}

/* Called with the lock, like the next three. */
static void
begin_measurement (struct accounting *a, const char *name)
{
  struct measurement *m = g_hash_table_lookup (a->measurements, name);

  if (m == NULL) {
    m = g_new0 (struct measurement, 1);
    m->accounting = a;
    m->base = g_strconcat (a->options->path, "/", name, REPLICA_LEG ".img", NULL);
    g_hash_table_insert (a->measurements, g_strdup (name), m);
  }
  if (m->is_running || clock_now () < m->paused_until)
    return;
  m->work = (struct work){ .run = measure };
  m->is_running = true;
  m->began = clock_now ();
  g_queue_push_tail (&a->running, m);
  pthread_mutex_unlock (&a->lock);
  if (!io_thread_start (&m->work))
    measure (&m->work);
  pthread_mutex_lock (&a->lock);
}

/* Nobody waits for a folder that has had its time. */
static unsigned int
count_awaited (const struct accounting *a)
{
  unsigned int n = 0;

  for (const GList *link = a->running.head; link != NULL; link = link->next)
    n += clock_now () < ((const struct measurement *)link->data)->began + WAIT_NSEC;
  return n;
}

static bool
await_fewer (struct accounting *a, unsigned int limit, const struct timespec *until)
{
  while (count_awaited (a) >= limit)
    if (pthread_cond_clockwait (&a->ended, &a->lock, CLOCK_MONOTONIC, until) != 0)
      return false;
  return true;
}

static void
put_points (const struct accounting *a, GKeyFile *keys, const char *name)
{
  const struct measurement *m = g_hash_table_lookup (a->measurements, name);

  if (m == NULL || m->usage.full_points == 0 || !g_key_file_has_key (keys, name, SURVEY_LEG, NULL))
    return;
  g_key_file_set_uint64 (keys, name, SURVEY_LEG SURVEY_POINTS, m->usage.points);
  g_key_file_set_uint64 (keys, name, SURVEY_LEG SURVEY_FULL_POINTS, m->usage.full_points);
  g_key_file_set_uint64 (keys, name, SURVEY_LEG SURVEY_SHARED, m->usage.shared);
}

void
accounting_add_points (struct accounting *a, GKeyFile *keys)
{
  const struct timespec until = clock_timespec (clock_now () + WAIT_NSEC);
  g_auto (GStrv) names = g_key_file_get_groups (keys, NULL);

  pthread_mutex_lock (&a->lock);
  for (char **name = names; *name != NULL && await_fewer (a, WIDTH, &until); name++)
    if (g_key_file_has_key (keys, *name, SURVEY_LEG, NULL))
      begin_measurement (a, *name);
  await_fewer (a, 1, &until);
  for (char **name = names; *name != NULL; name++)
    put_points (a, keys, *name);
  pthread_mutex_unlock (&a->lock);
}

/*----------------------------------------------------------------------
 * The machine
 */

static gboolean
has_lapsed (void *name, void *reservation, void *unused)
{
  return clock_now () >= ((const struct reservation *)reservation)->until;
}

static gboolean
is_deleted (void *name, void *measurement, void *keys)
{
  return !((const struct measurement *)measurement)->is_running &&
         !g_key_file_has_group (keys, name);
}

/* Called with the lock.  A leg that exists has been promised its room anyway. */
static void
add_reservations (struct accounting *a, GKeyFile *keys, struct room *room)
{
  GHashTableIter all;
  void *name, *value;

  g_hash_table_foreach_remove (a->reservations, has_lapsed, NULL);
  g_hash_table_iter_init (&all, a->reservations);
  while (g_hash_table_iter_next (&all, &name, &value)) {
    const struct survey_export leg = survey_parse_export (keys, name, SURVEY_LEG),
                               log = survey_parse_export (keys, name, SURVEY_LOG);
    g_autofree char *key = g_strconcat (SURVEY_RESERVED, name, NULL);
    struct reservation *r = value;

    r->rest = room_rest (room, r->need, &leg, &log);
    room->reserved += r->rest.leg + r->rest.points;
    room->promised += room_minus (r->rest.leg, room_promised_to (&leg)) + r->rest.points;
    g_key_file_set_uint64 (keys, SURVEY_MACHINE, key, r->rest.leg + r->rest.points);
  }
}

static struct room
count_replicas (GKeyFile *keys)
{
  g_auto (GStrv) names = g_key_file_get_groups (keys, NULL);
  struct room room = {
    .can_clone = g_key_file_get_boolean (keys, SURVEY_MACHINE, SURVEY_CLONES, NULL),
    .capacity = g_key_file_get_uint64 (keys, SURVEY_MACHINE, SURVEY_CAPACITY, NULL),
    .free = g_key_file_get_uint64 (keys, SURVEY_MACHINE, SURVEY_FREE, NULL),
  };

  room.has_sizes = room.capacity > 0;
  for (char **name = names; *name != NULL; name++) {
    const struct survey_export leg = survey_parse_export (keys, *name, SURVEY_LEG),
                               log = survey_parse_export (keys, *name, SURVEY_LOG);

    if (strcmp (*name, SURVEY_MACHINE) != 0)
      room_add_replica (&room, &leg, &log,
                        g_key_file_get_boolean (keys, *name, SURVEY_HANGS, NULL));
  }
  return room;
}

struct room
accounting_room (struct accounting *a, GKeyFile *keys)
{
  struct room room = count_replicas (keys);

  pthread_mutex_lock (&a->lock);
  g_hash_table_foreach_remove (a->measurements, is_deleted, keys);
  add_reservations (a, keys, &room);
  pthread_mutex_unlock (&a->lock);
  return room;
}

static uint64_t
kept_free (const struct accounting *a, uint64_t size)
{
  return size / 100 * a->options->keep_free;
}

/* What is free is read last, so that a byte which is just being written is not missed. */
void
accounting_complete (struct accounting *a, GKeyFile *keys)
{
  struct statfs fs;
  struct stat st;

  if (stat (a->options->path, &st) == 0)
    g_key_file_set_uint64 (keys, SURVEY_MACHINE, SURVEY_DEVICE, st.st_dev);
  accounting_add_points (a, keys);
  g_key_file_set_boolean (keys, SURVEY_MACHINE, SURVEY_CLONES, usage_can_clone (a->options->path));
  if (statfs (a->options->path, &fs) == 0) {
    const uint64_t size = (fs.f_blocks - fs.f_bfree + fs.f_bavail) * fs.f_frsize;

    g_key_file_set_uint64 (keys, SURVEY_MACHINE, SURVEY_CAPACITY, size - kept_free (a, size));
    g_key_file_set_uint64 (keys, SURVEY_MACHINE, SURVEY_FREE,
                           room_minus (fs.f_bavail * fs.f_frsize, kept_free (a, size)));
  }
  g_key_file_set_uint64 (keys, SURVEY_MACHINE, SURVEY_PROMISED, accounting_room (a, keys).promised);
}

bool
accounting_reserve (struct accounting *a, GKeyFile *keys, const char *name, struct room_need need,
                    bool is_coming)
{
  const struct survey_export leg = survey_parse_export (keys, name, SURVEY_LEG),
                             log = survey_parse_export (keys, name, SURVEY_LOG);
  struct room room = count_replicas (keys);
  struct reservation r = { need, room_rest (&room, need, &leg, &log),
                           clock_now () + ROOM_LEASE_SECONDS * NSEC_PER_SEC };

  pthread_mutex_lock (&a->lock);
  g_hash_table_remove (a->reservations, name);
  add_reservations (a, keys, &room);

  const bool fits = room_holds (&room, r.rest);
  if (!fits)
    r.need = (struct room_need){ .leg = is_coming ? need.leg : 0 };
  if (r.need.leg + r.need.points > 0)
    g_hash_table_insert (a->reservations, g_strdup (name), g_memdup2 (&r, sizeof r));
  pthread_mutex_unlock (&a->lock);
  return fits;
}

uint64_t
accounting_reserved_for_legs (struct accounting *a, const char *export)
{
  g_autofree char *own = g_strndup (export, replica_name_length (export));
  GHashTableIter all;
  void *name, *r;
  uint64_t bytes = 0;

  pthread_mutex_lock (&a->lock);
  g_hash_table_iter_init (&all, a->reservations);
  while (g_hash_table_iter_next (&all, &name, &r))
    if (strcmp (name, own) != 0 && !has_lapsed (name, r, NULL))
      bytes += ((const struct reservation *)r)->rest.leg;
  pthread_mutex_unlock (&a->lock);
  return bytes;
}

uint64_t
accounting_kept_free (const struct accounting *a, struct block_device *bdev)
{
  return a->options->keep_free != 0 ? kept_free (a, bdev_space (bdev).size) : 0;
}

struct bdev_space
accounting_space (const struct accounting *a, struct block_device *bdev)
{
  struct bdev_space space = bdev_space (bdev);
  const uint64_t kept = kept_free (a, space.size);

  space.size -= kept;
  space.free = room_minus (space.free, kept);
  return space;
}

/* The unwritten parts of a thick leg look like holes, but FIEMAP lists them. */
static bool
is_allocated (const char *path, uint64_t at, uint64_t end)
{
  struct fiemap *map = g_malloc0 (sizeof *map + sizeof map->fm_extents[0]);
  const int fd = open (path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);

  while (fd != -1 && at < end) {
    *map = (struct fiemap){ at, end - at, .fm_extent_count = 1 };
    if (ioctl (fd, FS_IOC_FIEMAP, map) == -1 || map->fm_mapped_extents == 0 ||
        map->fm_extents[0].fe_logical > at)
      break;
    at = map->fm_extents[0].fe_logical + map->fm_extents[0].fe_length;
  }
  if (fd != -1)
    close (fd);
  g_free (map);
  return at >= end;
}

bool
accounting_begin_write (struct accounting *a, struct block_device *bdev, uint32_t count,
                        uint64_t offset)
{
  if (a->options->keep_free == 0)
    return true;

  const uint64_t all = __atomic_add_fetch (&a->allocating, count, __ATOMIC_SEQ_CST);
  const struct bdev_space space = accounting_space (a, bdev);
  if (space.size == 0 || space.free >= all ||
      room_used_by_file (&space, bdev_size (bdev)) >= bdev_size (bdev))
    return true;

  struct bdev_extent extent;
  for (uint64_t done = 0;
       done < count && bdev_extents (bdev, offset + done, count - done, &extent, 1) == 1;
       done += extent.length)
    if (extent.hole)
      return is_allocated (bdev->name, offset + done, offset + count);
  return true;
}

bool
accounting_begin_allocation (struct accounting *a, struct block_device *bdev, uint64_t *bytes)
{
  const struct bdev_space space = bdev_space (bdev);

  *bytes = a->options->keep_free != 0 ?
             room_minus (bdev_size (bdev), room_used_by_file (&space, bdev_size (bdev))) :
             0;

  const uint64_t all = __atomic_add_fetch (&a->allocating, *bytes, __ATOMIC_SEQ_CST);
  return *bytes == 0 || all <= accounting_space (a, bdev).free;
}

void
accounting_end_allocation (struct accounting *a, uint64_t bytes)
{
  if (a->options->keep_free != 0)
    __atomic_sub_fetch (&a->allocating, bytes, __ATOMIC_SEQ_CST);
}
