/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/io-thread.h"
#include "cluster/survey-format.h"
#include "leg/announcements.h"
#include "leg/notes.h"
#include "leg/surveyor.h"

/* A replica hangs if a look at it has taken so long, and no other look has ended meanwhile. */
#define HANG_NSEC NSEC_PER_SEC
/* So many looks of one caller run at a time. */
#define WIDTH 8

/* A test write that has hung answers the surveys for so long after its end. */
#define LATE_NSEC (5 * NSEC_PER_SEC)
#define TEST_FILE ".write-test"

struct surveyor {
  struct directory *directory;
  struct accounting *accounting;
  char *process;          /* see SURVEY_PROCESS */
  const char *host;       /* fetched before any thread, as TSan cannot see how GLib shares it */
  pthread_mutex_t naming; /* held while the machine's id is read or made */
  pthread_mutex_t lock;   /* owns the queue, and what struct look and struct batch say; a leaf */
  pthread_cond_t ended;
  GQueue running;

  /* Under the lock: the result of the last test write that its caller has given up. */
  int late_error;
  uint64_t late_until;
};

/* The looks of one caller.  Both counts are under the lock. */
struct batch {
  unsigned int running, ended;
};

struct look {
  struct work work;
  GList link; /* in running */
  struct surveyor *surveyor;
  void (*run) (struct look *l);
  char *name;

  /* Under the lock.  A look that has lost its batch while it runs frees itself. */
  struct batch *batch;
  bool has_ended;

  GKeyFile *keys; /* the result of look_at_replica */

  void *data; /* for read_log */
  uint32_t count;
  uint64_t offset;
  int error;
};

struct surveyor *
surveyor_new (struct directory *d)
{
  struct surveyor *s = g_new0 (struct surveyor, 1);

  s->directory = d;
  s->accounting = accounting_new (directory_options (d));
  s->host = g_get_host_name ();
  s->process = g_uuid_string_random ();
  pthread_mutex_init (&s->naming, NULL);
  pthread_mutex_init (&s->lock, NULL);
  pthread_cond_init (&s->ended, NULL);
  return s;
}

void
surveyor_free (struct surveyor *s)
{
  if (s == NULL)
    return;
  pthread_mutex_lock (&s->lock);
  while (s->running.length > 0)
    pthread_cond_wait (&s->ended, &s->lock);
  pthread_mutex_unlock (&s->lock);
  accounting_free (s->accounting);
  io_threads_quiesce (HANG_NSEC);
  pthread_cond_destroy (&s->ended);
  pthread_mutex_destroy (&s->lock);
  pthread_mutex_destroy (&s->naming);
  g_free (s->process);
  g_free (s);
}

struct accounting *
surveyor_accounting (const struct surveyor *s)
{
  return s->accounting;
}

/*----------------------------------------------------------------------
 * Looks that may hang
 */

/* L may be NULL. */
static void
free_look (struct look *l)
{
  if (l == NULL)
    return;
  g_clear_pointer (&l->keys, g_key_file_unref);
  g_free (l->data);
  g_free (l->name);
  g_free (l);
}

/* Called with the lock. */
static void
end_look (struct look *l)
{
  g_queue_unlink (&l->surveyor->running, &l->link);
  l->has_ended = true;
  if (l->batch != NULL) {
    l->batch->running--;
    l->batch->ended++;
  }
  pthread_cond_broadcast (&l->surveyor->ended);
}

static void
run_look (struct work *work)
{
  struct look *l = (struct look *)work;
  struct surveyor *s = l->surveyor;

  l->run (l);
  pthread_mutex_lock (&s->lock);
  end_look (l);
  if (l->batch == NULL)
    free_look (l);
  pthread_mutex_unlock (&s->lock);
}

static struct look *
new_look (struct surveyor *s, const char *name, void (*run) (struct look *l))
{
  struct look *l = g_new (struct look, 1);

  *l = (struct look){
    .work.run = run_look, .link.data = l, .surveyor = s, .run = run, .name = g_strdup (name)
  };
  return l;
}

/* Called with the lock.  No second thread is lost on a replica that is known to hang. */
static void
begin_look (struct look *l, struct batch *batch)
{
  struct surveyor *s = l->surveyor;

  for (const GList *link = s->running.head; link != NULL; link = link->next) {
    const struct look *other = link->data;

    if (other->batch == NULL && strcmp (other->name, l->name) == 0)
      return;
  }
  l->batch = batch;
  batch->running++;
  g_queue_push_tail_link (&s->running, &l->link);
  pthread_mutex_unlock (&s->lock);

  const bool has_thread = io_thread_start (&l->work);
  if (!has_thread)
    l->run (l);
  pthread_mutex_lock (&s->lock);
  if (!has_thread)
    end_look (l);
}

/* Called with the lock.  False if no look of the batch ends in time. */
static bool
await_one (struct surveyor *s, const struct batch *batch)
{
  const struct timespec until = clock_timespec (clock_now () + HANG_NSEC);
  const unsigned int ended = batch->ended;

  while (batch->ended == ended &&
         pthread_cond_clockwait (&s->ended, &s->lock, CLOCK_MONOTONIC, &until) == 0)
    continue;
  return batch->ended != ended;
}

/* Run N LOOKS.  Those that have not ended are set to NULL. */
static void
run_looks (struct surveyor *s, struct look **looks, unsigned int n)
{
  struct batch batch = { 0 };
  unsigned int begun = 0;

  pthread_mutex_lock (&s->lock);
  do
    while (begun < n && batch.running < WIDTH)
      begin_look (looks[begun++], &batch);
  while (batch.running > 0 && await_one (s, &batch));
  for (unsigned int i = 0; i < n; i++)
    if (!looks[i]->has_ended) {
      if (g_steal_pointer (&looks[i]->batch) == NULL)
        free_look (looks[i]);
      looks[i] = NULL;
    }
  pthread_mutex_unlock (&s->lock);
}

/*----------------------------------------------------------------------
 * The survey
 */

static void
set_number (struct look *l, const char *role, const char *suffix, uint64_t value)
{
  g_autofree char *key = g_strconcat (role, suffix, NULL);

  g_key_file_set_uint64 (l->keys, l->name, key, value);
}

/* ROLE is a key of the survey.  False if there is no such export. */
static bool
look_at_export (struct look *l, struct held *h, const char *role)
{
  g_autofree char *name = g_strconcat (l->name, "/", role, NULL);
  g_autofree char *path = directory_path (l->surveyor->directory, name);
  struct term_report report;
  struct stat st;

  if (path == NULL || stat (path, &st) == -1 || st.st_size == 0)
    return false;

  struct export *export = directory_report (h, name, &report);
  if (export == NULL)
    export_report_closed (path, &st, &report);

  g_autofree char *text = term_describe (&report);
  g_key_file_set_string (l->keys, l->name, role, text);
  set_number (l, role, SURVEY_SIZE, st.st_size);
  set_number (l, role, SURVEY_USED, (uint64_t)st.st_blocks * DM_IO_SECTOR_SIZE);
  if (export != NULL)
    set_number (l, role, SURVEY_SILENCE,
                fence_silence (export_fence (export)) / (NSEC_PER_SEC / 1000));
  return true;
}

static void
look_at_replica (struct look *l)
{
  struct directory *d = l->surveyor->directory;
  g_autofree char *path = g_build_filename (directory_options (d)->path, l->name, NULL);
  g_autoptr (Held) h = directory_hold (d, l->name);

  l->keys = g_key_file_new ();

  const bool has_leg = look_at_export (l, h, SURVEY_LEG);
  if (look_at_export (l, h, SURVEY_LOG) || has_leg)
    notes_list (path, l->keys, l->name);
}

static void
copy_group (GKeyFile *to, GKeyFile *from, const char *group)
{
  g_auto (GStrv) keys = g_key_file_get_keys (from, group, NULL, NULL);

  for (char **key = keys; key != NULL && *key != NULL; key++) {
    g_autofree char *value = g_key_file_get_value (from, group, *key, NULL);

    g_key_file_set_value (to, group, *key, value);
  }
}

GKeyFile *
surveyor_look (struct surveyor *s, const char *except)
{
  g_autoptr (GPtrArray) names = directory_names (s->directory);
  g_autofree char *left_out =
    except != NULL ? g_strndup (except, replica_name_length (except)) : NULL;
  GKeyFile *keys = g_key_file_new ();
  guint at;

  if (left_out != NULL && g_ptr_array_find_with_equal_func (names, left_out, g_str_equal, &at))
    g_ptr_array_remove_index (names, at);

  const unsigned int n = names->len;
  struct look **looks = g_new (struct look *, n + 1);
  for (unsigned int i = 0; i < n; i++)
    looks[i] = new_look (s, names->pdata[i], look_at_replica);
  run_looks (s, looks, n);
  for (unsigned int i = 0; i < n; i++) {
    if (looks[i] != NULL)
      copy_group (keys, looks[i]->keys, names->pdata[i]);
    else
      g_key_file_set_boolean (keys, names->pdata[i], SURVEY_HANGS, true);
    free_look (looks[i]);
  }
  g_free ((void *)looks);
  return keys;
}

GKeyFile *
surveyor_survey (struct surveyor *s)
{
  const struct directory_options *o = directory_options (s->directory);
  GKeyFile *keys = surveyor_look (s, NULL);
  g_autofree char *boot = NULL;

  pthread_mutex_lock (&s->naming);
  g_autofree char *id = notes_machine_id (o->path);
  pthread_mutex_unlock (&s->naming);
  if (id != NULL)
    g_key_file_set_string (keys, SURVEY_MACHINE, SURVEY_ID, id);
  g_key_file_set_string (keys, SURVEY_MACHINE, SURVEY_VERSION, PACKAGE_VERSION);
  g_key_file_set_string (keys, SURVEY_MACHINE, SURVEY_PROCESS, s->process);
  g_key_file_set_boolean (keys, SURVEY_MACHINE, SURVEY_DRAINED, notes_is_drained (o->path));
  g_key_file_set_string (keys, SURVEY_MACHINE, SURVEY_HOST, s->host);
  if (g_file_get_contents (BOOT_ID, &boot, NULL, NULL))
    g_key_file_set_string (keys, SURVEY_MACHINE, SURVEY_BOOT, g_strchomp (boot));
  g_key_file_set_uint64 (keys, SURVEY_MACHINE, SURVEY_MAX_REPLICAS, o->max_replicas);
  g_key_file_set_uint64 (keys, SURVEY_MACHINE, SURVEY_MAX_SIZE, o->max_size);
  if (o->zone != NULL)
    g_key_file_set_string (keys, SURVEY_MACHINE, SURVEY_ZONE, o->zone);
  announcements_list (s->directory, keys);
  notes_list_tombstones (o->path, keys);
  accounting_complete (s->accounting, keys);
  return keys;
}

/* What lies beyond the end of the file reads as zeroes. */
static void
read_log (struct look *l)
{
  g_autofree char *name = g_strconcat (l->name, REPLICA_LOG, NULL);
  g_autofree char *path = directory_path (l->surveyor->directory, name);
  const int fd = path != NULL ? open (path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC) : -1;

  l->data = g_try_malloc0 (l->count);
  if (l->data == NULL)
    l->error = ENOMEM;
  else if (fd == -1 || pread (fd, l->data, l->count, (off_t)l->offset) == -1)
    l->error = EIO;
  if (fd != -1)
    close (fd);
}

int
surveyor_read_log (struct surveyor *s, const char *name, void *data, uint32_t count,
                   uint64_t offset)
{
  struct look *l = new_look (s, name, read_log);

  l->count = count;
  l->offset = offset;
  run_looks (s, &l, 1);

  const int error = l != NULL ? l->error : EIO;
  if (error == 0)
    memcpy (data, l->data, count);
  free_look (l);
  return error;
}

/*----------------------------------------------------------------------
 * Test writes
 */

/* Some file systems have no files without a name. */
static int
open_test_file (const char *directory)
{
  g_autofree char *path = g_build_filename (directory, TEST_FILE, NULL);
  int fd = open (directory, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);

  if (fd == -1 && errno == EOPNOTSUPP) {
    fd = open (path, O_CREAT | O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
    if (fd != -1)
      unlink (path);
  }
  return fd;
}

/* Returns 0 or an errno.  A full file system still stores votes (E10), and tells its room. */
static int
test_write (const char *directory, bool with_flush)
{
  const int fd = open_test_file (directory);
  const int err =
    fd == -1 || pwrite (fd, "\n", 1, 0) == -1 || (with_flush && fsync (fd) == -1) ? errno : 0;

  if (fd != -1)
    close (fd);
  return err == ENOSPC || err == EDQUOT ? 0 : err;
}

static void
test_directory (struct look *l)
{
  struct surveyor *s = l->surveyor;

  l->error = test_write (directory_options (s->directory)->path, true);
  if (l->error == 0)
    announcements_expire (s->directory);
  pthread_mutex_lock (&s->lock);
  if (l->batch == NULL) {
    s->late_error = l->error;
    s->late_until = clock_now () + LATE_NSEC;
  }
  pthread_mutex_unlock (&s->lock);
}

/* Returns 0 or an errno; EINPROGRESS if the write has not ended. */
static int
test_machine (struct surveyor *s)
{
  pthread_mutex_lock (&s->lock);
  int error = clock_now () < s->late_until ? s->late_error : EINPROGRESS;
  pthread_mutex_unlock (&s->lock);

  if (error == EINPROGRESS) {
    struct look *l = new_look (s, SURVEY_MACHINE, test_directory);

    run_looks (s, &l, 1);
    error = l != NULL ? l->error : EINPROGRESS;
    free_look (l);
  }
  return error;
}

/* A replica may have a disk of its own.  A flush would make a busy one seem to hang. */
static void
test_replica (struct look *l)
{
  const char *directory = directory_options (l->surveyor->directory)->path;
  g_autofree char *path = g_build_filename (directory, l->name, NULL);
  struct stat own, st;

  if (stat (directory, &st) == 0 && lstat (path, &own) == 0 && own.st_dev != st.st_dev)
    l->error = test_write (path, false);
}

static void
test_replicas (struct surveyor *s, GKeyFile *keys)
{
  g_auto (GStrv) groups = g_key_file_get_groups (keys, NULL);
  g_autoptr (GPtrArray) looks = g_ptr_array_new (), names = g_ptr_array_new ();

  for (char **name = groups; *name != NULL; name++)
    if (strcmp (*name, SURVEY_MACHINE) != 0 &&
        !g_key_file_has_key (keys, *name, SURVEY_HANGS, NULL)) {
      g_ptr_array_add (looks, new_look (s, *name, test_replica));
      g_ptr_array_add (names, *name);
    }
  run_looks (s, (struct look **)looks->pdata, looks->len);
  for (unsigned int i = 0; i < looks->len; i++) {
    struct look *l = looks->pdata[i];

    if (l == NULL || l->error != 0)
      g_key_file_set_string (keys, names->pdata[i], SURVEY_WRITE_ERROR,
                             g_strerror (l != NULL ? l->error : ETIMEDOUT));
    free_look (l);
  }
}

void
surveyor_test_writes (struct surveyor *s, GKeyFile *keys)
{
  const int error = test_machine (s);

  if (error == EINPROGRESS)
    g_key_file_set_boolean (keys, SURVEY_MACHINE, SURVEY_WRITE_PENDING, true);
  else if (error != 0)
    g_key_file_set_string (keys, SURVEY_MACHINE, SURVEY_WRITE_ERROR, g_strerror (error));
  else
    test_replicas (s, keys);
}
