/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The lock owns the table, and is held while files are made, opened or removed; never over a
 * request.  It is taken before the locks of an export.
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "block-device/file/open-file.h"
#include "leg/leg-private.h"
#include "text/log.h"
#include "cluster/machine.h"

#define IMAGE ".img"

/* A copy of the log has room for a volume to grow, whatever its size. */
#define LOG_ALLOWANCE (UINT64_C (256) << 20)

/* The size of the backup header of a volume of 128 TiB. */
#define MAX_TAIL (UINT64_C (1) << 30)

struct entry {
  struct export *export;
  unsigned int users;
};

struct directory {
  const struct directory_options *options;
  int fd; /* has the lock that keeps a second server away */
  pthread_mutex_t lock;
  GHashTable *open; /* struct entry by the name of its export */
  GHashTable *made; /* likewise, the tokens of the exports that this process has made */
};

static void
free_entry (void *data)
{
  export_close (((struct entry *)data)->export);
  g_free (data);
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
                             g_hash_table_new_full (g_str_hash, g_str_equal, g_free, free_entry),
                             g_hash_table_new_full (g_str_hash, g_str_equal, g_free, g_free) };
    return d;
  }
  if (fd != -1)
    close (fd);
  return NULL;
}

static bool
is_in_place (const struct entry *entry)
{
  return bdev_place (export_bdev (entry->export)) == BDEV_IN_PLACE;
}

static void
seal (void *name, void *entry, void *unused)
{
  if (is_in_place (entry))
    export_seal (((struct entry *)entry)->export);
}

void
directory_seal (struct directory *d)
{
  if (d != NULL)
    g_hash_table_foreach (d->open, seal, NULL);
}

void
directory_close (struct directory *d)
{
  if (d == NULL)
    return;
  g_hash_table_destroy (d->open);
  g_hash_table_destroy (d->made);
  close (d->fd);
  g_free (d);
}

/* The file of the export NAME.  NULL if the name is invalid or could lead out of the directory. */
static char *
path_of (const struct directory *d, const char *name)
{
  const size_t n = replica_name_length (name);

  if (n == 0 || (strcmp (name + n, REPLICA_LEG) != 0 && strcmp (name + n, REPLICA_LOG) != 0))
    return NULL;

  g_autofree char *replica = g_strdup_printf ("%s/%.*s", d->options->path, (int)n, name);
  g_autofree char *path = g_strconcat (d->options->path, "/", name, IMAGE, NULL);
  if (g_file_test (replica, G_FILE_TEST_IS_SYMLINK) || g_file_test (path, G_FILE_TEST_IS_SYMLINK))
    return NULL;
  return g_steal_pointer (&path);
}

/* 0 if there is no such export. */
static uint64_t
size_of (const struct directory *d, const char *name)
{
  g_autofree char *path = path_of (d, name);
  struct stat st;

  return path != NULL && stat (path, &st) == 0 ? st.st_size : 0;
}

/* Called with the lock.  An export whose file was deleted is closed when its clients have gone. */
static struct entry *
find (struct directory *d, const char *name)
{
  struct entry *entry = g_hash_table_lookup (d->open, name);
  g_autofree char *path = path_of (d, name);

  if (entry != NULL && is_in_place (entry))
    return entry;
  if (entry != NULL && entry->users > 0)
    return NULL;
  g_hash_table_remove (d->open, name);

  struct export *export =
    size_of (d, name) > 0 ? export_open (path, NULL, d->options->direct) : NULL;
  if (export == NULL)
    return NULL;
  entry = g_new (struct entry, 1);
  *entry = (struct entry){ .export = export };
  g_hash_table_insert (d->open, g_strdup (name), entry);
  return entry;
}

struct export *
directory_get (struct directory *d, const char *name)
{
  pthread_mutex_lock (&d->lock);
  struct entry *entry = find (d, name);
  if (entry != NULL)
    entry->users++;
  pthread_mutex_unlock (&d->lock);
  return entry != NULL ? entry->export : NULL;
}

void
directory_put (struct directory *d, const char *name)
{
  pthread_mutex_lock (&d->lock);
  struct entry *entry = g_hash_table_lookup (d->open, name);
  if (--entry->users == 0 && !is_in_place (entry))
    g_hash_table_remove (d->open, name);
  pthread_mutex_unlock (&d->lock);
}

static int
by_name (const void *a, const void *b)
{
  return strcmp (*(char *const *)a, *(char *const *)b);
}

GPtrArray *
directory_names (struct directory *d)
{
  static const char *const roles[] = { REPLICA_LEG, REPLICA_LOG };
  GPtrArray *names = g_ptr_array_new_with_free_func (g_free);
  g_autoptr (GDir) dir = g_dir_open (d->options->path, 0, NULL);

  for (const char *volume; dir != NULL && (volume = g_dir_read_name (dir)) != NULL;)
    for (size_t i = 0; i < G_N_ELEMENTS (roles); i++) {
      g_autofree char *name = g_strconcat (volume, roles[i], NULL);

      if (size_of (d, name) > 0)
        g_ptr_array_add (names, g_steal_pointer (&name));
    }
  g_ptr_array_sort (names, by_name);
  return names;
}

/*----------------------------------------------------------------------
 * Questions.  Called with the lock.
 */

#define ANSWER(word, ...) g_strdup_printf (REPLICA_ANSWER word __VA_ARGS__)

static char *
list (struct directory *d)
{
  g_autoptr (GPtrArray) names = directory_names (d);
  GString *text = g_string_new (REPLICA_ANSWER);

  for (unsigned int i = 0; i < names->len; i++) {
    const char *name = names->pdata[i];
    const struct entry *entry = g_hash_table_lookup (d->open, name);
    struct term_report report = { .in_use = false };

    if (entry != NULL)
      export_report (entry->export, &report);
    g_string_append_printf (text, REPLICA_DONE "%s %" PRIu64 " %s\n", name, size_of (d, name),
                            report.in_use ? term_host (&report.term) : "");
  }
  return g_string_free (text, FALSE);
}

/* How many replicas there are besides that of the export NAME. */
static unsigned int
count_others (struct directory *d, const char *name)
{
  g_autoptr (GPtrArray) names = directory_names (d);
  const char *last = name;
  unsigned int n = 0;

  for (unsigned int i = 0; i < names->len; last = names->pdata[i++]) {
    const char *other = names->pdata[i];
    const size_t length = replica_name_length (other) + 1;

    n += strncmp (other, name, length) != 0 && strncmp (other, last, length) != 0;
  }
  return n;
}

static char *
too_large (const struct directory_options *o)
{
  return ANSWER (REPLICA_REFUSED,
                 "its leg server allows %" PRIu64 " bytes; start that with a larger max-size=\n",
                 o->max_size);
}

static char *
create (struct directory *d, const char *name, const char *path, const char *number)
{
  const struct directory_options *o = d->options;
  const uint64_t most =
    g_str_has_suffix (name, REPLICA_LOG) ? o->max_size + LOG_ALLOWANCE : o->max_size;
  const struct stat like = { .st_mode = S_IRUSR | S_IWUSR, .st_uid = -1, .st_gid = -1 };
  g_autofree char *replica = g_path_get_dirname (path);
  const uint64_t size = strtoull (number, NULL, 10);
  struct stat st;

  if (size_of (d, name) > 0)
    return ANSWER (REPLICA_EXISTS, "%" PRIu64 "\n", size_of (d, name));
  if (number[strspn (number, G_CSET_DIGITS)] != '\0' || size == 0 || size % DM_IO_SECTOR_SIZE != 0)
    return ANSWER (REPLICA_REFUSED, "a size is a positive multiple of %d\n", DM_IO_SECTOR_SIZE);
  if (size > most)
    return too_large (o);
  if (count_others (d, name) >= o->max_replicas)
    return ANSWER (REPLICA_REFUSED,
                   "its leg server has the %u replicas that it allows; remove one, or start that "
                   "with a larger max-replicas=\n",
                   o->max_replicas);

  int r =
    mkdir (replica, S_IRWXU) == 0 || errno == EEXIST ? open_file_sync_directory (replica) : -errno;
  if (r == 0 && stat (path, &st) == 0 && S_ISREG (st.st_mode) && st.st_size == 0)
    unlink (path);
  if (r == 0)
    r = open_file_create (path, size, &like);
  if (r < 0) {
    rmdir (replica);
    return ANSWER (REPLICA_REFUSED, "%s cannot be made there: %s\n", path, g_strerror (-r));
  }
  g_message ("%s: is made, with %" PRIu64 " bytes", path, size);

  char *token = g_strdup_printf ("%" PRIu32, g_random_int () | 1);
  g_hash_table_insert (d->made, g_strdup (name), token);
  return ANSWER (REPLICA_DONE, "%" PRIu64 " %s\n", size, token);
}

static char *
discard (struct directory *d, const char *name, const char *path, const char *token)
{
  static const char *const suffixes[] = { "", FENCE_SUFFIX, SIDECAR_REPLICA };
  g_autofree char *replica = g_path_get_dirname (path);
  const struct entry *entry = find (d, name);

  if (entry == NULL)
    return ANSWER (REPLICA_REFUSED, "%s\n", "there is no such replica");
  if (g_strcmp0 (g_hash_table_lookup (d->made, name), token) != 0)
    return ANSWER (REPLICA_REFUSED, "somebody else has made it; remove %s there by hand\n",
                   replica);

  g_hash_table_remove (d->made, name);
  if (entry->users == 0)
    g_hash_table_remove (d->open, name);
  for (size_t i = 0; i < G_N_ELEMENTS (suffixes); i++) {
    g_autofree char *file = g_strconcat (path, suffixes[i], NULL);

    if (unlink (file) == -1 && errno != ENOENT)
      return ANSWER (REPLICA_REFUSED, "%s cannot be removed: %s\n", file, g_strerror (errno));
  }
  rmdir (replica);
  return ANSWER (REPLICA_DONE, "%s\n", name);
}

/* Grow a file from OLD to SIZE bytes by copying its last TAIL bytes to the new end.  The write
 * itself enlarges the file, so it always ends with its tail.  Returns 0 or an errno.
 */
static int
move_tail (int fd, off_t old, off_t size, ssize_t tail)
{
  g_autofree void *data = g_try_malloc (tail + 1);

  if (data == NULL)
    return ENOMEM;

  const ssize_t got = pread (fd, data, tail, old - tail);
  const ssize_t put = got == tail ? pwrite (fd, data, tail, size - tail) : 0;
  int err = 0;
  if (got != tail)
    err = EIO;
  else if (put != tail)
    err = put == -1 ? errno : ENOSPC;
  else if (ftruncate (fd, size) == -1 || fsync (fd) == -1)
    err = errno;
  return err != 0 && ftruncate (fd, old) == -1 ? errno : err;
}

static char *
grow (struct directory *d, const char *name, const char *path, const char *numbers)
{
  const struct entry *entry =
    g_str_has_suffix (name, MACHINE_BACKUP REPLICA_LEG) ? find (d, name) : NULL;
  g_auto (GStrv) words = g_strsplit (numbers, ".", -1);
  const uint64_t old = size_of (d, name);
  struct term_report report;
  uint64_t size, tail;

  if (entry == NULL)
    return ANSWER (REPLICA_REFUSED, "%s\n", "there is no such backup");
  if (g_strv_length (words) != 2 ||
      !g_ascii_string_to_unsigned (words[1], 10, 0, MIN (old, MAX_TAIL), &tail, NULL) ||
      !g_ascii_string_to_unsigned (words[0], 10, old + tail, UINT64_MAX, &size, NULL) ||
      size % DM_IO_SECTOR_SIZE != 0)
    return ANSWER (REPLICA_REFUSED, "%s\n", "it grows by whole sectors, and by at least its tail");
  if (size > d->options->max_size)
    return too_large (d->options);
  export_report (entry->export, &report);
  if (report.in_use)
    return ANSWER (REPLICA_REFUSED, "host %s is using it; end that first\n",
                   term_host (&report.term));

  const int fd = open (path, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
  const int err = fd == -1 ? errno : move_tail (fd, (off_t)old, (off_t)size, (ssize_t)tail);
  if (fd != -1)
    close (fd);
  if (err != 0)
    return ANSWER (REPLICA_REFUSED, "%s cannot be made larger: %s\n", path, g_strerror (err));
  bdev_grown (export_bdev (entry->export));
  g_message ("%s: has grown to %" PRIu64 " bytes", path, size);
  return ANSWER (REPLICA_DONE, "%" PRIu64 "\n", size);
}

char *
directory_answer (struct directory *d, const char *name, bool may_change)
{
  const char *question = name + strcspn (name, "@");
  const bool creates = g_str_has_prefix (question, REPLICA_CREATE);
  const bool grows = g_str_has_prefix (question, REPLICA_GROW);
  g_autofree char *export = g_strndup (name, question - name), *path = path_of (d, export);

  const bool lists = strcmp (name, REPLICA_LIST) == 0;
  if (!lists && !creates && !grows && !g_str_has_prefix (question, REPLICA_DISCARD))
    return NULL;
  if (!lists && path == NULL)
    return ANSWER (REPLICA_REFUSED, "%s\n",
                   "an export is called NAME/leg or NAME/log, and is no symbolic link");
  if (!lists && !may_change)
    return ANSWER (REPLICA_REFUSED, "%s\n", "its leg server is read-only; start that without -r");

  pthread_mutex_lock (&d->lock);
  char *answer = lists   ? list (d) :
                 creates ? create (d, export, path, question + strlen (REPLICA_CREATE)) :
                 grows   ? grow (d, export, path, question + strlen (REPLICA_GROW)) :
                           discard (d, export, path, question + strlen (REPLICA_DISCARD));
  pthread_mutex_unlock (&d->lock);
  return answer;
}
