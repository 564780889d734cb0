/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "block-device/file/open-file.h"
#include "backup/folder-files.h"
#include "base/clock.h"
#include "config/refuse.h"
#include "leg/directory.h"
#include "text/log.h"

#define IMAGE ".img"

struct slot {
  struct export *export; /* NULL: it is not open */
  unsigned int users;
  uint32_t token;
};

/* A replica is in the table while it is held or waited for, or has anything in its slots. */
struct held {
  struct directory *directory;
  char *name;
  unsigned int holders; /* under the directory's lock; also those that wait */
  pthread_mutex_t lock; /* owns the slots */
  struct slot leg, log;
  pthread_rwlock_t lending; /* is needed, too, to change a slot's export; batches hold it shared */
};

struct directory {
  const struct directory_options *options;
  int fd;               /* has the lock that keeps a second server away */
  pthread_mutex_t lock; /* owns the table; a leaf */
  GHashTable *replicas; /* struct held by name */
  uint64_t
    quiet_since; /* atomic: clock_now since which no export that is closed has had a client */
};

static void
free_held (void *data)
{
  struct held *h = data;

  export_close (h->leg.export);
  export_close (h->log.export);
  pthread_rwlock_destroy (&h->lending);
  pthread_mutex_destroy (&h->lock);
  g_free (h->name);
  g_free (h);
}

struct directory *
directory_open (const struct directory_options *options)
{
  const int fd = open (options->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

  if (fd == -1 || faccessat (fd, ".", W_OK, AT_EACCESS) == -1)
    report_error ("dir=%s: %s; make a directory that the user of this process can write",
                  options->path, g_strerror (errno));
  else if (flock (fd, LOCK_EX | LOCK_NB) == -1)
    report_error ("dir=%s: %s; name another directory", options->path,
                  errno == EWOULDBLOCK ? "another leg server is using it" : g_strerror (errno));
  else {
    struct directory *d = g_new (struct directory, 1);

    *d = (struct directory){ options, fd, PTHREAD_MUTEX_INITIALIZER,
                             g_hash_table_new_full (g_str_hash, g_str_equal, NULL, free_held),
                             clock_now () };
    return d;
  }
  if (fd != -1)
    close (fd);
  return NULL;
}

static bool
is_in_place (const struct slot *slot)
{
  return slot->export != NULL && bdev_place (export_bdev (slot->export)) == BDEV_IN_PLACE;
}

static void
seal (void *name, void *data, void *unused)
{
  const struct held *h = data;

  if (is_in_place (&h->leg))
    export_seal (h->leg.export);
  if (is_in_place (&h->log))
    export_seal (h->log.export);
}

void
directory_seal (struct directory *d)
{
  if (d != NULL)
    g_hash_table_foreach (d->replicas, seal, NULL);
}

void
directory_close (struct directory *d)
{
  if (d == NULL)
    return;
  g_hash_table_destroy (d->replicas);
  close (d->fd);
  g_free (d);
}

const struct directory_options *
directory_options (const struct directory *d)
{
  return d->options;
}

/*----------------------------------------------------------------------
 * Names
 */

static bool
is_export (const char *name)
{
  const size_t n = replica_name_length (name);

  return n > 0 && (strcmp (name + n, REPLICA_LEG) == 0 || strcmp (name + n, REPLICA_LOG) == 0);
}

char *
directory_path (const struct directory *d, const char *name)
{
  if (!is_export (name))
    return NULL;

  g_autofree char *path = g_strconcat (d->options->path, "/", name, IMAGE, NULL);
  g_autofree char *replica = g_path_get_dirname (path);
  if (g_file_test (replica, G_FILE_TEST_IS_SYMLINK) || g_file_test (path, G_FILE_TEST_IS_SYMLINK))
    return NULL;
  return g_steal_pointer (&path);
}

uint64_t
directory_size (const struct directory *d, const char *name)
{
  g_autofree char *path = directory_path (d, name);
  struct stat st;

  return path != NULL && stat (path, &st) == 0 ? st.st_size : 0;
}

static int
by_name (const void *a, const void *b)
{
  return strcmp (*(char *const *)a, *(char *const *)b);
}

GPtrArray *
directory_names (const struct directory *d)
{
  GPtrArray *names = g_ptr_array_new_with_free_func (g_free);
  g_autoptr (GDir) dir = g_dir_open (d->options->path, 0, NULL);

  for (const char *name; dir != NULL && (name = g_dir_read_name (dir)) != NULL;)
    if (replica_name_length (name) == strlen (name))
      g_ptr_array_add (names, g_strdup (name));
  g_ptr_array_sort (names, by_name);
  return names;
}

/*----------------------------------------------------------------------
 * One replica
 */

struct held *
directory_hold (struct directory *d, const char *name)
{
  g_autofree char *replica = g_strndup (name, replica_name_length (name));

  pthread_mutex_lock (&d->lock);
  struct held *h = g_hash_table_lookup (d->replicas, replica);
  if (h == NULL) {
    h = g_new (struct held, 1);
    *h = (struct held){ .directory = d,
                        .name = g_steal_pointer (&replica),
                        .lending = PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP };
    pthread_mutex_init (&h->lock, NULL);
    g_hash_table_insert (d->replicas, h->name, h);
  }
  h->holders++;
  pthread_mutex_unlock (&d->lock);
  pthread_mutex_lock (&h->lock);
  return h;
}

static bool
is_empty (const struct slot *slot)
{
  return slot->export == NULL && slot->token == 0;
}

void
directory_release (struct held *h)
{
  struct directory *d = h->directory;

  pthread_mutex_unlock (&h->lock);
  pthread_mutex_lock (&d->lock);
  if (--h->holders == 0 && is_empty (&h->leg) && is_empty (&h->log))
    g_hash_table_remove (d->replicas, h->name);
  pthread_mutex_unlock (&d->lock);
}

static struct slot *
slot_of (struct held *h, const char *name)
{
  return g_str_has_suffix (name, REPLICA_LOG) ? &h->log : &h->leg;
}

static void
set_export (struct held *h, struct slot *slot, struct export *export)
{
  pthread_rwlock_wrlock (&h->lending);
  slot->export = export;
  pthread_rwlock_unlock (&h->lending);
}

static void
close_export (struct held *h, struct slot *slot)
{
  struct export *export = slot->export;

  if (export == NULL)
    return;
  __atomic_store_n (&h->directory->quiet_since, clock_now (), __ATOMIC_RELAXED);
  set_export (h, slot, NULL);
  export_close (export);
}

struct export *
directory_peek (struct held *h, const char *name)
{
  const struct slot *slot = slot_of (h, name);

  return is_in_place (slot) ? slot->export : NULL;
}

static void
end_use (struct held *h, struct slot *slot)
{
  if (--slot->users == 0 && !is_in_place (slot))
    close_export (h, slot);
}

struct export *
directory_report (struct held *h, const char *name, struct term_report *report)
{
  struct slot *slot = slot_of (h, name);
  struct export *export;

  while ((export = directory_peek (h, name)) != NULL && !export_try_to_report (export, report)) {
    slot->users++;
    pthread_mutex_unlock (&h->lock);
    export_report (export, report);
    pthread_mutex_lock (&h->lock);
    end_use (h, slot);
  }
  return export;
}

/* An export whose file was deleted is closed when its clients have gone. */
struct export *
directory_find (struct held *h, const char *name)
{
  const struct directory *d = h->directory;
  struct slot *slot = slot_of (h, name);

  if (is_in_place (slot))
    return slot->export;
  if (slot->users > 0)
    return NULL;
  close_export (h, slot);

  g_autofree char *path = directory_path (d, name);
  if (path != NULL && directory_size (d, name) > 0)
    set_export (h, slot, export_open (path, NULL, d->options->direct));
  if (slot->export != NULL)
    fence_listen_since (export_fence (slot->export),
                        __atomic_load_n (&d->quiet_since, __ATOMIC_RELAXED));
  return slot->export;
}

uint32_t
directory_token (struct held *h, const char *name)
{
  return slot_of (h, name)->token;
}

void
directory_set_token (struct held *h, const char *name, uint32_t token)
{
  slot_of (h, name)->token = token;
}

bool
directory_remove (struct held *h, const char *name, char **error)
{
  static const char *const suffixes[] = { "", FENCE_SUFFIX, SIDECAR_REPLICA };
  g_autofree char *path = directory_path (h->directory, name);
  struct slot *slot = slot_of (h, name);

  slot->token = 0;
  if (slot->users == 0)
    close_export (h, slot);

  const int err = path != NULL ? folder_files_remove_all (path, NULL, NULL) : 0;
  if (err != 0)
    return refuse (error, "the snapshots of %s cannot be removed: %s", path, g_strerror (err));
  for (size_t i = 0; path != NULL && i < G_N_ELEMENTS (suffixes); i++) {
    g_autofree char *file = g_strconcat (path, suffixes[i], NULL);

    if (unlink (file) == -1 && errno != ENOENT)
      return refuse (error, "%s cannot be removed: %s", file, g_strerror (errno));

    /* After a power cut, nobody could delete an image that has outlived its term or label. */
    const int r = i == 0 ? open_file_sync_directory (path) : 0;
    if (r < 0 && r != -ENOENT)
      return refuse (error, "the directory of %s cannot be flushed: %s", path, g_strerror (-r));
  }
  return true;
}

struct export *
directory_get (struct directory *d, const char *name)
{
  if (!is_export (name))
    return NULL;

  g_autoptr (Held) h = directory_hold (d, name);
  struct export *export = directory_find (h, name);
  slot_of (h, name)->users += export != NULL;
  return export;
}

void
directory_put (struct directory *d, const char *name)
{
  g_autoptr (Held) h = directory_hold (d, name);

  end_use (h, slot_of (h, name));
}

struct held *
directory_replica (struct directory *d, const char *name)
{
  g_autofree char *replica = g_strndup (name, replica_name_length (name));

  pthread_mutex_lock (&d->lock);
  struct held *h = g_hash_table_lookup (d->replicas, replica);
  pthread_mutex_unlock (&d->lock);
  return h;
}

struct export *
directory_enter_log (struct held *h)
{
  pthread_rwlock_rdlock (&h->lending);
  return h->log.export;
}

void
directory_leave_log (struct held *h)
{
  pthread_rwlock_unlock (&h->lending);
}
