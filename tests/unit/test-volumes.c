/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Volumes in one process, on real files: what happens to one leaves the others alone, and a command
 * that hangs on a disk holds up no request, status or 'fail'.
 */

#include <config.h>

#include <fcntl.h>
#include <sys/syscall.h>

#include <libnbd.h>

#include "block-device/file/timeout/probe.h"
#include "block-device/file/timeout/timeout-private.h"
#include "nbdkit-server.h"
#include "test-files.h"
#include "dm-log/log-format.h"
#include "volume/events.h"
#include "volume/stats.h"
#include "volume/volume.h"

#ifndef LEG_PLUGIN
#define LEG_PLUGIN "dmio-leg"
#endif

/* A volume, and what its owner has heard. */
struct owned {
  struct volume *v;
  struct dm_mirror_client client;
  unsigned int notices, errors, takeovers; /* atomic */
};

static void
on_notice (void *context, const struct notice *notice)
{
  g_atomic_int_inc (&((struct owned *)context)->notices);
}

static void
on_message (void *context, GLogLevelFlags level, const char *text)
{
  if (level == G_LOG_LEVEL_CRITICAL)
    g_atomic_int_inc (&((struct owned *)context)->errors);
}

static void
on_takeover (void *context, const char *text)
{
  g_assert_nonnull (strstr (text, "host other has taken over the volume, with term 2"));
  g_atomic_int_inc (&((struct owned *)context)->takeovers);
}

static bool
on_pause (void *context)
{
  g_usleep (10000);
  return true;
}

/* Returns why the start is refused, or NULL. */
static char *
try_start (struct owned *o, const char *const *args)
{
  const struct volume_owner owner = {
    { on_notice, o }, on_message, on_takeover, on_pause, .context = o
  };
  char *error = NULL;

  *o = (struct owned){ .v = NULL };
  o->v = volume_from_args (args, &owner, &error);
  if (o->v != NULL && volume_start_jobs (o->v, &error))
    dm_mirror_client_init (volume_mirror (o->v), &o->client);
  return error;
}

#define ARGS(...) ((const char *const[]){ __VA_ARGS__, NULL })
#define start(o, ...) g_assert_cmpstr (try_start (o, ARGS (__VA_ARGS__)), ==, NULL)

/* A file of zeroes, whose name lives as long as the test. */
static char *
new_file (const struct files *f, const char *name, off_t size)
{
  char *path = path_in (f, name);

  g_assert_true (g_file_set_contents (path, "", 0, NULL));
  g_assert_cmpint (truncate (path, size), ==, 0);
  g_test_queue_free (path);
  return path;
}

static bool
write_page (struct owned *o, int byte)
{
  struct volume_outcome outcome;
  char page[PAGE];

  memset (page, byte, sizeof page);
  return volume_io_write (o->v, DM_IO_WRITE, 0, page, 0, PAGE / SECTOR, &outcome);
}

/* The last byte of that page, or -1. */
static int
read_page (struct owned *o)
{
  struct volume_outcome outcome;
  unsigned char page[PAGE];

  return volume_io_read (o->v, page, 0, PAGE / SECTOR, &outcome) ? page[PAGE - 1] : -1;
}

static bool
flush (struct owned *o)
{
  struct volume_outcome outcome;

  return volume_io_flush (o->v, &o->client, &outcome);
}

static bool
run (struct owned *o, volume_command *command, const char *what)
{
  g_autofree char *error = NULL;

  return command (o->v, &(struct volume_change){ .what = (char *)what }, &error);
}

static unsigned int
legs_in_sync (struct owned *o)
{
  struct dm_mirror_status status;

  dm_mirror_get_status (volume_mirror (o->v), &status);
  dm_mirror_status_clear (&status);
  return status.in_sync;
}

static uint64_t
bytes_written (struct owned *o, unsigned int slot)
{
  return stats_total (volume_stats (o->v), slot, STATS_WRITES).bytes;
}

static void
test_two (struct files *f, gconstpointer unused)
{
  const char *c = new_file (f, "c", SIZE), *d = new_file (f, "d", SIZE);
  struct owned one, two;

  start (&one, f->path[0], f->path[1], "init=clean");
  start (&two, c, d, "init=clean");
  g_assert_true (write_page (&one, 1) && write_page (&two, 2));
  const uint64_t last = events_last (volume_events (two.v));
  const unsigned int notices = g_atomic_int_get (&two.notices);

  g_assert_true (run (&one, volume_leg_fail, "1") && write_page (&one, 3));
  g_assert_cmpuint (legs_in_sync (&one), ==, 1);
  g_assert_cmpuint (events_count (volume_events (one.v), NOTICE_LEG_FAILED_BY_USER), ==, 1);
  g_assert_cmpuint (bytes_written (&one, 0), ==, 2 * PAGE);
  g_assert_cmpuint (bytes_written (&one, 1), ==, PAGE);
  g_assert_cmpint (read_page (&one), ==, 3);

  g_assert_cmpuint (legs_in_sync (&two), ==, 2);
  g_assert_cmpuint (events_last (volume_events (two.v)), ==, last);
  g_assert_cmpuint (g_atomic_int_get (&two.notices), ==, notices);
  g_assert_cmpuint (bytes_written (&two, 0), ==, PAGE);
  g_assert_cmpint (read_page (&two), ==, 2);

  volume_free (one.v);
  g_assert_true (write_page (&two, 4) && flush (&two));
  g_assert_cmpint (read_page (&two), ==, 4);
  start (&one, f->path[0], f->path[1]);
  volume_free (two.v);
  g_assert_cmpint (read_page (&one), ==, 3);
  volume_free (one.v);
  g_assert_cmpuint (one.errors + two.errors, ==, 0);
}

/* The lock of a file belongs to the process, so it does not tell volumes apart. */
static void
test_same_file (struct files *f, gconstpointer unused)
{
  g_autofree char *error = NULL;
  struct owned one, two;

  start (&one, f->path[0], f->path[1], "init=clean");
  error = try_start (&two, ARGS (f->path[0], f->path[1]));
  g_assert_nonnull (g_strstr_len (error, -1, "another volume of this process uses it"));
  g_assert_cmpuint (two.errors, ==, 0); /* it was returned, not logged */

  start (&two, f->path[2], "init=clean");
  g_assert_false (two.v == NULL || run (&two, volume_leg_add, f->path[1]));
  g_assert_true (write_page (&one, 1) && flush (&one));
  g_assert_cmpuint (legs_in_sync (&one), ==, 2);
  volume_free (one.v);
  volume_free (two.v);
}

/*----------------------------------------------------------------------
 * T3
 */

#define OTHER_TERM "2.0123456789abcdef-other.1"

/* Both superblocks get the other term. */
static void
commit (struct nbd_handle *nbd)
{
  g_autoptr (GChecksum) checksum = g_checksum_new (G_CHECKSUM_SHA256);
  g_autofree struct log_super *super = g_new (struct log_super, 1);
  unsigned char block[LOG_BLOCK];

  for (uint64_t at = LOG_SUPER_AT; at < LOG_SUPER_AT + 2; at++) {
    g_assert_cmpint (nbd_pread (nbd, block, sizeof block, at * LOG_BLOCK, 0), ==, 0);
    g_assert_cmpint (log_decode_super (block, super, checksum), ==, LOG_VALID);
    g_assert_true (term_parse (OTHER_TERM, &super->term));
    log_encode_super (block, super, checksum);
    g_assert_cmpint (nbd_pwrite (nbd, block, sizeof block, at * LOG_BLOCK, 0), ==, 0);
  }
}

/* What another host does to each leg server: it connects with a higher term, and commits. */
static void
take_over (const struct nbdkit_server *server, bool is_log)
{
  struct nbd_handle *nbd = nbd_create ();

  g_assert_cmpint (nbd_set_export_name (nbd, "@" OTHER_TERM), ==, 0);
  g_assert_cmpint (nbd_connect_unix (nbd, server->socket), ==, 0);
  if (is_log)
    commit (nbd);
  nbd_shutdown (nbd, 0);
  nbd_close (nbd);
}

static void
test_takeover (struct files *f, gconstpointer unused)
{
  struct nbdkit_server servers[4] = { 0 };
  g_auto (GStrv) words = g_new0 (char *, 5);
  struct owned old, other;

  g_log_set_always_fatal (G_LOG_FATAL_MASK | G_LOG_LEVEL_CRITICAL); /* connections warn */
  for (unsigned int i = 0; i < 4; i++) {
    servers[i].plugin = LEG_PLUGIN;
    nbdkit_server_start (&servers[i], new_file (f, (char[]){ 'a' + i, '\0' }, 8 << 20), SECTOR);
    words[i] = g_strconcat (i == 0 ? "region=" : "log=", servers[i].uri, NULL);
  }
  start (&old, words[0], words[1], words[2], words[3], "log-quorum=majority", "init=clean");
  start (&other, f->path[0], f->path[1], "init=clean");
  g_assert_true (write_page (&old, 1) && flush (&old) && write_page (&other, 2));

  for (unsigned int i = 0; i < 4; i++)
    take_over (&servers[i], i > 0);
  g_assert_false (write_page (&old, 3));
  g_assert_cmpuint (g_atomic_int_get (&old.takeovers), ==, 1);
  g_assert_cmpint (read_page (&old), ==, -1);
  g_assert_false (flush (&old));
  g_assert_cmpint (volume_io_extents (old.v, 0, 8, &(struct bdev_extent){ 0 }, 1), ==, -EIO);
  g_assert_false (run (&old, volume_leg_add, f->path[2]));
  volume_free (old.v);
  g_assert_cmpuint (old.takeovers, ==, 1);

  g_assert_cmpint (read_page (&other), ==, 2);
  g_assert_true (write_page (&other, 5) && flush (&other));
  g_assert_cmpuint (legs_in_sync (&other), ==, 2);
  volume_free (other.v);
  g_assert_cmpuint (other.takeovers, ==, 0);

  start (&old, words[0], words[1], words[2], words[3], "log-quorum=majority");
  g_assert_cmpint (read_page (&old), ==, 1);
  volume_free (old.v);
  for (unsigned int i = 0; i < 4; i++)
    nbdkit_server_stop (&servers[i]);
}

/*----------------------------------------------------------------------
 * A disk that hangs
 */

/* The thread of the command waits at its call number hang_at about a file named "hung...". */
static thread_local unsigned int hang_at;
static sem_t stopped, resumed;

/* While this is set, each such call of any thread waits. */
static gint disk_is_dead;

/* The same for the calls about this one path.  It is atomic, and may be NULL. */
static const char *held_path;

static bool
is_held (const char *path)
{
  return (g_atomic_int_get (&disk_is_dead) && strstr (path, "/hung") != NULL) ||
         g_strcmp0 (g_atomic_pointer_get (&held_path), path) == 0;
}

static void
maybe_hang (const char *path)
{
  for (int i = 0; is_held (path); i++) {
    g_assert_cmpint (i, <, 100 * WAIT_SECONDS / 2);
    g_usleep (10000);
  }
  if (hang_at == 0 || strstr (path, "/hung") == NULL)
    return;
  if (--hang_at == 0) {
    sem_post (&stopped);
    test_sem_wait (&resumed);
  }
}

static void
maybe_hang_fd (int fd)
{
  g_autofree char *link = g_strdup_printf ("/proc/self/fd/%d", fd);
  const bool may_hang = hang_at > 0 || g_atomic_pointer_get (&held_path) != NULL;
  g_autofree char *path = may_hang ? g_file_read_link (link, NULL) : NULL;

  if (path != NULL)
    maybe_hang (path);
}

extern int __real_open (const char *path, int flags, ...);
extern int __wrap_open (const char *path, int flags, mode_t mode);
extern typeof (close) __real_close, __wrap_close;
extern typeof (stat) __real_stat, __wrap_stat;
extern typeof (faccessat) __real_faccessat, __wrap_faccessat;
extern typeof (realpath) __real_realpath, __wrap_realpath;

int
__wrap_open (const char *path, int flags, mode_t mode)
{
  maybe_hang (path);
  return __real_open (path, flags, mode);
}

int
__wrap_close (int fd)
{
  maybe_hang_fd (fd);
  return __real_close (fd);
}

int
__wrap_stat (const char *path, struct stat *st)
{
  maybe_hang (path);
  return __real_stat (path, st);
}

int
__wrap_faccessat (int dir, const char *path, int mode, int flags)
{
  maybe_hang (path);
  return __real_faccessat (dir, path, mode, flags);
}

char *
__wrap_realpath (const char *path, char *resolved)
{
  maybe_hang (path);
  return __real_realpath (path, resolved);
}

struct hanging {
  struct owned *o;
  volume_command *add, *remove;
  const char *path;
  unsigned int at;
  bool ended; /* it made fewer calls */
};

static void *
add_and_remove (void *arg)
{
  struct hanging *h = arg;

  hang_at = h->at;
  g_assert_true (run (h->o, h->add, h->path) && run (h->o, h->remove, h->path));
  if (hang_at > 0) {
    h->ended = true;
    sem_post (&stopped);
  }
  return NULL;
}

/* The disk hangs at each call in turn.  Whatever waits for it here makes test_sem_wait fail. */
static void
hang_everywhere (struct files *f, volume_command *add, volume_command *remove)
{
  struct owned o;
  struct hanging h = { &o, add, remove, NULL, 0, false };
  pthread_t thread;

  while (!h.ended) {
    g_autofree char *a = g_strdup_printf ("a%u", ++h.at), *b = g_strdup_printf ("b%u", h.at);
    g_autofree char *hung = g_strdup_printf ("hung%u", h.at);

    g_test_message ("call %u", h.at);
    start (&o, new_file (f, a, SIZE), new_file (f, b, SIZE), "init=clean");
    g_assert_true (volume_resync_pause (o.v, true, NULL));
    h.path = new_file (f, hung, 8 << 20);
    g_assert_cmpint (pthread_create (&thread, NULL, add_and_remove, &h), ==, 0);
    test_sem_wait (&stopped);
    g_assert_cmpuint (legs_in_sync (&o), ==, 2);
    g_assert_true (write_page (&o, 1) && flush (&o) && run (&o, volume_leg_fail, "1"));
    g_assert_cmpint (read_page (&o), ==, 1);
    if (!h.ended)
      sem_post (&resumed);
    pthread_join (thread, NULL);
    volume_free (o.v);
  }
  g_assert_cmpuint (h.at, >, 10);
}

static void
test_hanging_leg (struct files *f, gconstpointer unused)
{
  hang_everywhere (f, volume_leg_add, volume_leg_remove);
}

static void
test_hanging_log_copy (struct files *f, gconstpointer unused)
{
  hang_everywhere (f, volume_log_add, volume_log_remove);
}

/* Closing the leg has to look at its file, so that is not for the thread of the command. */
static void
test_dead_disk (struct files *f, gconstpointer unused)
{
  struct owned o;

  start (&o, new_file (f, "a", SIZE), new_file (f, "hung", SIZE), "init=clean");
  g_atomic_int_set (&disk_is_dead, true);
  g_assert_true (run (&o, volume_leg_fail, "1"));
  g_assert_cmpuint (legs_in_sync (&o), ==, 1);
  g_assert_true (write_page (&o, 1) && flush (&o));
  g_atomic_int_set (&disk_is_dead, false);
  volume_free (o.v);
}

/*----------------------------------------------------------------------
 * The timeout layer
 */

static void
end_probes (void)
{
  g_atomic_pointer_set (&held_path, NULL);
  while (probe_is_under_way ())
    g_usleep (10000);
}

/* A leg whose name only resembles a sidecar's is probed itself, also for its own sidecars. */
static void
test_sidecar_names (struct files *f, gconstpointer unused)
{
  const char *leg = new_file (f, "a.dmg", SIZE);

  probe_set_timeout (1, true);
  g_atomic_pointer_set (&held_path, leg);
  g_assert_true (probe_path_hangs (leg));
  g_assert_true (probe_path_hangs (new_file (f, "a.dmg.dmlog", SIZE)));
  g_assert_true (probe_path_hangs (new_file (f, "a.dmg.dmsum", SIZE)));
  end_probes ();
}

static void *
release_path (void *msec)
{
  g_usleep (GPOINTER_TO_UINT (msec) * 1000UL);
  g_atomic_pointer_set (&held_path, NULL);
  return NULL;
}

/* Calls about PATH wait for MSEC from now on.  The result is to be joined. */
static GThread *
hold_path (const char *path, unsigned int msec)
{
  g_atomic_pointer_set (&held_path, path);
  return g_thread_new ("release", release_path, GUINT_TO_POINTER (msec));
}

static void *
start_with_short_timeout (void *files)
{
  const struct files *f = files;
  struct owned o;

  start (&o, f->path[2], "init=clean", "timeout=1");
  volume_free (o.v);
  return NULL;
}

/* A new leg that is slow to answer gets the timeout of its own volume. */
static void
test_own_probe_timeout (struct files *f, gconstpointer unused)
{
  const char *leg = new_file (f, "slow", SIZE);
  struct owned o;

  start (&o, f->path[0], f->path[1], "init=clean", "timeout=60");
  g_thread_join (g_thread_new ("other", start_with_short_timeout, f));
  GThread *holder = hold_path (leg, 2000);
  g_assert_true (run (&o, volume_leg_add, leg));
  g_thread_join (holder);
  volume_free (o.v);
}

struct opening {
  const char *path;
  struct block_device *bdev;
};

static void
open_with_timeout (void *opening)
{
  struct opening *o = opening;

  o->bdev = open_ok (o->path, BDEV_GUARDED);
}

/* Opens a leg, and a second file from an I/O thread, as a start does with the checksums. */
static void *
start_with_watchdog (void *path)
{
  struct start_watchdog *watchdog = timeout_watchdog_begin (60);
  g_autofree char *sums = g_strconcat (path, ".1.dmsum", NULL);
  struct block_device *leg = open_ok (path, BDEV_GUARDED);
  struct opening o = { .path = sums };

  g_assert_nonnull (watchdog);
  g_assert_true (
    timeout_use_device (leg, &(struct timeout_task){ open_with_timeout, &o, .size = sizeof o }));
  g_assert_true (!bdev_is_guarded (leg) ||
                 (layer_of (leg)->watchdog == watchdog && layer_of (o.bdev)->watchdog == watchdog));
  dm_bdev_close (o.bdev);
  timeout_watchdog_end (watchdog);
  dm_bdev_close (leg);
  return NULL;
}

static void
test_own_watchdog (struct files *f, gconstpointer unused)
{
  struct start_watchdog *first = timeout_watchdog_begin (1);

  new_file (f, "leg.1.dmsum", SIZE);
  g_thread_join (g_thread_new ("other", start_with_watchdog, new_file (f, "leg", SIZE)));
  timeout_watchdog_end (first);
}

/* This thread reads a date that is so many seconds ahead of the kernel's.  For a wait it is as if
 * the date were set back by as much right after the reading.
 */
static thread_local time_t date_ahead;

int
clock_gettime (clockid_t clock_id, struct timespec *tp)
{
  const int r = (int)syscall (SYS_clock_gettime, clock_id, tp);

  tp->tv_sec += clock_id == CLOCK_REALTIME ? date_ahead : 0;
  return r;
}

static void
test_date_set_back (struct files *f, gconstpointer unused)
{
  probe_set_timeout (1, true);
  g_atomic_pointer_set (&held_path, f->path[0]);
  date_ahead = 3600;
  g_assert_true (probe_path_hangs (f->path[0]));
  date_ahead = 0;
  end_probes ();
}

/* The second device stays open, since closing the last one waits for all I/O threads. */
static void
test_date_set_forward (struct files *f, gconstpointer unused)
{
  struct block_device *slow = open_ok (f->path[0], BDEV_GUARDED);
  struct block_device *other = open_ok (f->path[1], BDEV_GUARDED);
  g_autofree char *real = realpath (f->path[0], NULL);
  GThread *holder = hold_path (real, 500);

  date_ahead = -3600;
  dm_bdev_close (slow);
  date_ahead = 0;
  g_assert_null (g_atomic_pointer_get (&held_path));
  g_thread_join (holder);
  dm_bdev_close (other);
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  sem_init (&stopped, 0, 0);
  sem_init (&resumed, 0, 0);
  add_files_test ("/volumes/two", test_two);
  add_files_test ("/volumes/same-file", test_same_file);
  add_files_test ("/volumes/hanging-log-copy", test_hanging_log_copy);
  add_files_test ("/volumes/dead-disk", test_dead_disk);
  add_files_test ("/volumes/hanging-leg", test_hanging_leg);
  add_files_test ("/volumes/sidecar-names", test_sidecar_names);
  add_files_test ("/volumes/own-probe-timeout", test_own_probe_timeout);
  add_files_test ("/volumes/own-watchdog", test_own_watchdog);
  add_files_test ("/volumes/date-set-back", test_date_set_back);
  add_files_test ("/volumes/date-set-forward", test_date_set_forward);
  if (g_strcmp0 (g_getenv ("DMIO_PRELOAD"), "") <= 0) /* nbdkit is built without sanitizers */
    add_files_test ("/volumes/takeover", test_takeover);
  return g_test_run ();
}
