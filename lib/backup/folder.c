/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/folder.h"
#include "base/clock.h"
#include "base/io-thread.h"
#include "base/memory.h"
#include "block-device/block-device.h"
#include "block-device/file/timeout/closer.h"
#include "block-device/nbd/nbd-uri.h"

#define LIST_BYTES (128 << 10)

struct folder {
  char *location;
  struct folder_options o;
  int pins;        /* see folder_files_pin */
  bool is_late;    /* atomic, as are the next two: a request here has timed out */
  bool is_written; /* a change was requested here */
  uint64_t identity;
  unsigned int refs; /* atomic: its user, and calls that have not ended */
  struct folder_mount mount;

  pthread_mutex_t lock;      /* owns the rest; held over a request to a leg server; a leaf */
  struct block_device *bdev; /* the connection, or NULL */
  uint64_t serial;
  bool is_changed;
};

struct folder *
folder_new (const char *location, struct folder_options options)
{
  struct folder *f = g_new (struct folder, 1);

  *f = (struct folder){ g_strdup (location), options, .pins = -1, .refs = 1 };
  pthread_mutex_init (&f->lock, NULL);
  return f;
}

static void
unref_folder (struct folder *f)
{
  if (__atomic_sub_fetch (&f->refs, 1, __ATOMIC_ACQ_REL) > 0)
    return;
  folder_mount_release (&f->mount);
  g_free (f->location);
  g_free (f);
}

void
folder_free (struct folder *f)
{
  dm_bdev_close (f->bdev);
  if (f->pins != -1)
    close (f->pins);
  pthread_mutex_destroy (&f->lock);
  unref_folder (f);
}

const char *
folder_location (const struct folder *f)
{
  return f->location;
}

const char *
folder_strerror (int err)
{
  return err == EPROTONOSUPPORT ?
           "its leg server is too old for restore points, and needs an upgrade" :
         err == ESHUTDOWN ? "its leg server obeys another host" :
         err == EHOSTDOWN ? "it is damaged, and another copy does not answer" :
         err == ESTALE    ? "its file system was away meanwhile" :
         err == ENOMEDIUM ? "its file system is not mounted" :
         err == EBADMSG   ? "it is damaged" :
                            g_strerror (err);
}

/*----------------------------------------------------------------------
 * On this machine, in a thread that may hang (P2)
 */

/* A sandbox binds directories to themselves, also bare mount points, which must not count.  The
 * entry in the parent still has the inode that the mount covers.
 */
static bool
is_bound_from_elsewhere (const char *directory)
{
  g_autofree char *parent = g_path_get_dirname (directory), *name = g_path_get_basename (directory);
  bool is_other = false;
  struct statx st;

  if (statx (AT_FDCWD, directory, 0, STATX_INO, &st) == -1 ||
      !(st.stx_attributes & STATX_ATTR_MOUNT_ROOT))
    return false;

  DIR *dir = opendir (parent);
  if (dir == NULL)
    return false;
  for (const struct dirent *entry; (entry = readdir (dir)) != NULL;)
    is_other |= strcmp (entry->d_name, name) == 0 && entry->d_ino != st.stx_ino;
  closedir (dir);
  return is_other;
}

unsigned int
folder_mount_depth (const char *location)
{
  unsigned int depth = 0, found = 0;
  dev_t device = 0;
  struct stat st;

  for (const char *end = strchr (location, '/'); end != NULL;
       end = strchr (end + 1, '/'), depth++) {
    g_autofree char *directory = g_strndup (location, MAX (end - location, 1));

    if (stat (directory, &st) == 0 &&
        (st.st_dev != device || is_bound_from_elsewhere (directory))) {
      device = st.st_dev;
      found = depth;
    }
  }
  return found;
}

static bool
is_unmounted (const struct folder *f)
{
  return f->o.mount_depth > 0 && folder_mount_depth (f->location) < f->o.mount_depth;
}

struct local_request {
  struct work work;
  unsigned int refs; /* atomic */
  sem_t done;
  struct folder *folder;
  int error;
  struct folder_request request;
  uint64_t data[];
};

static void
unref_request (struct local_request *c)
{
  if (__atomic_sub_fetch (&c->refs, 1, __ATOMIC_ACQ_REL) > 0)
    return;
  sem_destroy (&c->done);
  unref_folder (c->folder);
  g_free (c);
}

static void
run_request (struct work *work)
{
  struct local_request *c = (struct local_request *)work;
  struct blocking_call *blocking = closer_call_begin (0);
  const int err = c->request.op == FOLDER_LIST && is_unmounted (c->folder) ?
                    ENOMEDIUM :
                    folder_files_run (c->folder->location, &c->folder->mount, &c->request, c->data);

  if (c->request.op == FOLDER_LIST && err == 0)
    __atomic_store_n (&c->folder->identity, folder_files_identity (c->folder->location),
                      __ATOMIC_RELAXED);
  closer_call_end (blocking);
  __atomic_store_n (&c->error, err, __ATOMIC_RELEASE);
  sem_post (&c->done);
  unref_request (c);
}

/* A reader goes on once its late request has ended.  A writer does not know what became of it. */
static bool
is_held_up (struct folder *f)
{
  if (__atomic_load_n (&f->refs, __ATOMIC_ACQUIRE) == 1 &&
      !__atomic_load_n (&f->is_written, __ATOMIC_RELAXED))
    __atomic_store_n (&f->is_late, false, __ATOMIC_RELAXED);
  return __atomic_load_n (&f->is_late, __ATOMIC_RELAXED);
}

static int
run_here (struct folder *f, const struct folder_request *r, void *data)
{
  struct local_request *c = g_malloc (sizeof *c + r->length);
  int err = ETIMEDOUT;

  *c = (struct local_request){ .work.run = run_request, .refs = 2, .folder = f, .request = *r };
  __atomic_add_fetch (&f->refs, 1, __ATOMIC_RELAXED);
  sem_init (&c->done, 0, 0);
  if (r->op >= FOLDER_CREATE)
    __atomic_store_n (&f->is_written, true, __ATOMIC_RELAXED);
  if (r->op >= FOLDER_CREATE && data != NULL)
    memcpy (c->data, data, r->length);
  if (!io_thread_start (&c->work)) {
    c->refs = 1;
    err = EAGAIN;
  }
  else if (!semaphore_wait (&c->done, clock_now () + f->o.timeout * NSEC_PER_SEC))
    __atomic_store_n (&f->is_late, true, __ATOMIC_RELAXED);
  else if ((err = __atomic_load_n (&c->error, __ATOMIC_ACQUIRE)) == 0 && r->op < FOLDER_CREATE &&
           data != NULL)
    memcpy (data, c->data, r->length);
  unref_request (c);
  return err;
}

/*----------------------------------------------------------------------
 * On a leg server
 */

/* M is followed by LENGTH bytes, in whole sectors.  A long write may arrive in parts, in any order;
 * so its first sector is sent last.
 */
static bool
transfer (const struct folder *f, int direction, struct folder_message *m, uint64_t length)
{
  struct io_region where = { f->bdev, 0, 1 + (length + DM_IO_SECTOR_SIZE - 1) / DM_IO_SECTOR_SIZE };

  if (direction == WRITE && length >= DM_IO_PAGE_SIZE) {
    if (dm_io_sync_vm (1, &(struct io_region){ f->bdev, 1, where.count - 1 }, WRITE, m + 1, NULL) !=
        0)
      return false;
    where.count = 1;
  }
  folder_message_swap (m);
  const bool ok = dm_io_sync_vm (1, &where, direction, m, NULL) == 0;
  folder_message_swap (m);
  return ok;
}

/* An older leg server ignores the suffix, and serves the export. */
static int
connect_to_server (struct folder *f)
{
  g_autofree char *suffix = g_strdup_printf (FOLDER_EXPORT "%08x", g_random_int ());
  g_autofree char *uri = nbdev_uri_with_suffix (f->location, suffix);
  struct folder_message m = { .serial = 0 };

  f->bdev = dm_bdev_open (uri, &(struct dm_bdev_options){ .timeout = f->o.timeout }, NULL);
  if (f->bdev == NULL)
    return ENOTCONN;
  if (f->bdev->leg_server != NULL || f->bdev->read_only)
    return EPROTONOSUPPORT;
  if (!transfer (f, READ, &m, 0))
    return ENOTCONN;
  f->serial = m.serial;
  return memcmp (m.magic, FOLDER_MAGIC, sizeof m.magic) == 0 ? 0 : EPROTONOSUPPORT;
}

/* The serial number shows if the device has connected again. */
static int
run_there (struct folder *f, const struct folder_request *r, void *data)
{
  g_autofree struct folder_message *m = g_malloc0 (2 * sizeof *m + r->length);
  const bool changes = r->op >= FOLDER_CREATE;

  memcpy (m->magic, FOLDER_MAGIC, sizeof m->magic);
  m->request = *r;
  g_strlcpy (m->owner, f->o.owner ?: "", sizeof m->owner);
  if (changes && data != NULL)
    memcpy (m + 1, data, r->length);

  pthread_mutex_lock (&f->lock);
  int err = f->bdev != NULL ? 0 : f->is_changed ? ENOTCONN : connect_to_server (f);
  f->is_changed |= changes;
  m->serial = ++f->serial;
  if (err == 0 && !(transfer (f, WRITE, m, changes ? r->length : 0) &&
                    transfer (f, READ, m, changes ? 0 : r->length) && m->serial == f->serial))
    err = ENOTCONN;
  if (err != 0)
    g_clear_pointer (&f->bdev, dm_bdev_close);
  pthread_mutex_unlock (&f->lock);

  if (err == 0 && m->error == 0 && !changes && data != NULL)
    memcpy (data, m + 1, r->length);
  return err ?: (int)MIN (m->error, INT_MAX);
}

/*----------------------------------------------------------------------
 * Requests
 */

static int
run (struct folder *f, struct folder_request r, const char *name, const char *other, void *data)
{
  r.keeps_reserve = f->o.keeps_reserve;
  if (g_strlcpy (r.name, name, sizeof r.name) >= sizeof r.name ||
      g_strlcpy (r.other, other, sizeof r.other) >= sizeof r.other)
    return ENAMETOOLONG;
  if (f->o.run != NULL)
    return f->o.run (f->o.context, &r, data);
  if (nbdev_is_uri (f->location))
    return run_there (f, &r, data);
  if (f->o.timeout == 0)
    return folder_files_run (f->location, &f->mount, &r, data);
  return is_held_up (f) ? ETIMEDOUT : run_here (f, &r, data);
}

void
folder_keep_reserve (struct folder *f, bool keeps)
{
  f->o.keeps_reserve = keeps;
}

static int
by_name (const void *a, const void *b)
{
  return strcmp (*(char *const *)a, *(char *const *)b);
}

int
folder_list (struct folder *f, char ***names)
{
  g_autofree char *text = memory_new (LIST_BYTES + 1);
  const int err =
    run (f, (struct folder_request){ FOLDER_LIST, .length = LIST_BYTES }, "", "", text);

  *names = g_strsplit (err == 0 ? g_strchomp (text) : "", "\n", -1);
  qsort (*names, g_strv_length (*names), sizeof **names, by_name);
  return err;
}

uint64_t
folder_identity (const struct folder *f)
{
  return __atomic_load_n (&f->identity, __ATOMIC_RELAXED);
}

static int
ask_space (struct folder *f, bool with_reserve, struct folder_space *space)
{
  *space = (struct folder_space){ .free = 0 };

  const int err =
    run (f, (struct folder_request){ FOLDER_SPACE, with_reserve, .length = sizeof *space }, "", "",
         space);
  space->free = GUINT64_FROM_LE (space->free);
  return err;
}

int
folder_space (struct folder *f, struct folder_space *space)
{
  return ask_space (f, false, space);
}

int
folder_space_with_reserve (struct folder *f, struct folder_space *space)
{
  return ask_space (f, true, space);
}

int
folder_room (struct folder *f, const char *name, uint64_t length, uint64_t offset, uint64_t *bytes)
{
  uint64_t room = 0;
  const int err =
    run (f, (struct folder_request){ FOLDER_ROOM, offset, sizeof room, .unit = length }, name, "",
         &room);

  *bytes = GUINT64_FROM_LE (room);
  return err;
}

static int
run_in_parts (struct folder *f, enum folder_op op, const char *name, char *data, uint64_t length,
              uint64_t offset)
{
  int err = 0;

  for (uint64_t done = 0; done < length && err == 0; done += FOLDER_MAX_DATA)
    err = run (
      f,
      (struct folder_request){ op, offset + done, .length = MIN (FOLDER_MAX_DATA, length - done) },
      name, "", data + done);
  return err;
}

int
folder_read (struct folder *f, const char *name, void *data, uint64_t length, uint64_t offset)
{
  return run_in_parts (f, FOLDER_READ, name, data, length, offset);
}

int
folder_write (struct folder *f, const char *name, const void *data, uint64_t length,
              uint64_t offset)
{
  return run_in_parts (f, FOLDER_WRITE, name, (char *)data, length, offset);
}

int
folder_digests (struct folder *f, const char *name, uint64_t unit, uint64_t first, uint64_t n,
                uint64_t *digests)
{
  return run (
    f, (struct folder_request){ FOLDER_DIGESTS, first * unit, n * sizeof *digests, .unit = unit },
    name, "", digests);
}

int
folder_pin (struct folder *f, uint64_t number)
{
  if (f->o.run == NULL && !nbdev_is_uri (f->location))
    return folder_files_pin (f->location, number, &f->pins);
  return run (f, (struct folder_request){ FOLDER_PIN, .offset = number }, "", "", NULL);
}

bool
folder_is_pinned (struct folder *f, uint64_t number)
{
  return run (f, (struct folder_request){ FOLDER_TEST_PIN, .offset = number }, "", "", NULL) ==
         EBUSY;
}

int
folder_create (struct folder *f, const char *name, uint64_t size)
{
  return run (f, (struct folder_request){ FOLDER_CREATE, .offset = size }, name, "", NULL);
}

int
folder_copy (struct folder *f, const char *name, const char *source, const GArray *ranges)
{
  struct folder_range part[256];
  int err = 0;

  for (guint i = 0; i < ranges->len && err == 0;) {
    size_t n = 0;

    for (uint64_t work = 0;
         i < ranges->len && n < G_N_ELEMENTS (part) && work + FOLDER_MAX_DATA <= FOLDER_MAX_WORK;
         i++) {
      const struct folder_range r = g_array_index (ranges, struct folder_range, i);

      part[n++] = folder_range_swap (r);
      work += r.length;
    }
    err = run (f, (struct folder_request){ FOLDER_COPY, .length = n * sizeof *part }, name, source,
               part);
  }
  return err;
}

/* How many fit into one request; at least one. */
static guint
count_fitting (const struct folder_range *ranges, guint n)
{
  uint64_t bytes = 0;
  guint i = 0;

  while (i < n && (bytes += sizeof *ranges + ranges[i].length) <= FOLDER_MAX_DATA)
    i++;
  return MAX (i, 1);
}

static int
scatter_at_once (struct folder *f, const char *name, const char *data,
                 const struct folder_range *ranges, guint n)
{
  g_autoptr (GByteArray) all = g_byte_array_new ();
  uint64_t from = 0;

  for (guint i = 0; i < n; from += ranges[i++].length) {
    const struct folder_range range =
      folder_range_swap ((struct folder_range){ from, ranges[i].to, ranges[i].length });

    g_byte_array_append (all, (const guint8 *)&range, sizeof range);
  }
  for (guint i = 0; i < n; i++)
    g_byte_array_append (all, (const guint8 *)data + ranges[i].from, ranges[i].length);
  return run (f, (struct folder_request){ FOLDER_SCATTER, .length = all->len, .unit = n }, name, "",
              all->data);
}

int
folder_scatter (struct folder *f, const char *name, const char *data, const GArray *ranges)
{
  bool is_supported = true;

  for (guint i = 0; i < ranges->len;) {
    const struct folder_range *next = &g_array_index (ranges, struct folder_range, i);
    const guint n = is_supported ? count_fitting (next, ranges->len - i) : 1;
    const int err = n > 1 ? scatter_at_once (f, name, data, next, n) :
                            folder_write (f, name, data + next->from, next->length, next->to);

    if (err == ENOTSUP && n > 1)
      is_supported = false;
    else if (err != 0)
      return err;
    else
      i += n;
  }
  return 0;
}

int
folder_sync (struct folder *f, const char *name)
{
  return run (f, (struct folder_request){ .op = FOLDER_SYNC }, name, "", NULL);
}

int
folder_rename (struct folder *f, const char *name, const char *to)
{
  return run (f, (struct folder_request){ .op = FOLDER_RENAME }, name, to, NULL);
}

int
folder_remove (struct folder *f, const char *name)
{
  return run (f, (struct folder_request){ .op = FOLDER_REMOVE }, name, "", NULL);
}

GArray *
folder_ranges_new (void)
{
  return g_array_new (FALSE, FALSE, sizeof (struct folder_range));
}

void
folder_ranges_add (GArray *ranges, struct folder_range range)
{
  struct folder_range *last =
    ranges->len > 0 ? &g_array_index (ranges, struct folder_range, ranges->len - 1) : NULL;

  if (last != NULL && last->from + last->length == range.from &&
      last->to + last->length == range.to && last->length + range.length <= FOLDER_MAX_DATA)
    last->length += range.length;
  else
    g_array_append_val (ranges, range);
}
