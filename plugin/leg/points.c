/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/reader-lease.h"
#include "base/clock.h"
#include "block-device/file/open-file.h"
#include "leg/points.h"

struct points {
  struct folder_message reply; /* little endian */
  uint64_t data[FOLDER_MAX_DATA / sizeof (uint64_t)];
  int pins;
  struct folder_mount mount;
  struct accounting *accounting;
  const char *export;
};

/* Atomic: clock_now of the first such connection to this process. */
static uint64_t first_asked;

struct points *
points_new (struct accounting *accounting, const char *export)
{
  struct points *p = g_new0 (struct points, 1);

  __atomic_compare_exchange_n (&first_asked, &(uint64_t){ 0 }, clock_now (), false,
                               __ATOMIC_RELAXED, __ATOMIC_RELAXED);
  memcpy (p->reply.magic, FOLDER_MAGIC, sizeof p->reply.magic);
  p->reply.serial = (uint64_t)g_random_int () << 32 | g_random_int ();
  p->pins = -1;
  p->accounting = accounting;
  p->export = export;
  return p;
}

void
points_free (struct points *p)
{
  if (p->pins != -1)
    close (p->pins);
  folder_mount_release (&p->mount);
  g_free (p);
}

/*----------------------------------------------------------------------
 * Leases (backup/reader-lease.h).  Each is an empty file .lease.EXPORT.POINT.ID in dir=.
 */

#define LEASE_PREFIX ".lease."

static char *
lease_directory (struct export *e)
{
  g_autofree char *replica = g_path_get_dirname (export_bdev (e)->name);

  return g_path_get_dirname (replica);
}

/* Nobody could renew it before this process has taken requests. */
static bool
has_run_out (const char *path)
{
  const uint64_t length = READER_LEASE_SECONDS * NSEC_PER_SEC;
  struct stat st;

  return lstat (path, &st) == -1 || clock_nsec (st.st_mtim) > clock_date () + length ||
         (clock_date () > clock_nsec (st.st_mtim) + length &&
          clock_now () > __atomic_load_n (&first_asked, __ATOMIC_RELAXED) + length);
}

/* True if a lease of the export has the name POINT.ID that PATTERN matches.  Those that have run
 * out are removed, and with ENDS also those that match.
 */
static bool
sweep_leases (const struct points *p, struct export *e, const char *pattern, bool ends)
{
  g_autofree char *directory = lease_directory (e);
  g_autofree char *wanted =
    g_strdup_printf (LEASE_PREFIX "%08x.%s", g_str_hash (p->export), pattern);
  g_autoptr (GDir) dir = g_dir_open (directory, 0, NULL);
  bool found = false;

  for (const char *name; dir != NULL && (name = g_dir_read_name (dir)) != NULL;) {
    g_autofree char *path = g_build_filename (directory, name, NULL);

    if (!g_str_has_prefix (name, LEASE_PREFIX))
      continue;
    if (has_run_out (path) || (ends && g_pattern_match_simple (wanted, name)))
      unlink (path);
    else
      found |= g_pattern_match_simple (wanted, name);
  }
  return found;
}

static void
renew_lease (const struct points *p, struct export *e, uint64_t number, uint64_t id)
{
  g_autofree char *directory = lease_directory (e);
  g_autofree char *path = g_strdup_printf ("%s/" LEASE_PREFIX "%08x.%" PRIu64 ".%" PRIu64,
                                           directory, g_str_hash (p->export), number, id);

  if (utimensat (AT_FDCWD, path, NULL, AT_SYMLINK_NOFOLLOW) == 0)
    return;

  const int fd = open (path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, S_IRUSR | S_IWUSR);
  const int err = fd == -1 || close (fd) == -1 ? errno : -open_file_sync_directory (path);
  if (err != 0)
    g_message ("%s: %s; so a point of %s stays only while its reader is connected", path,
               g_strerror (err), p->export);
}

static int
pin (struct points *p, struct export *e, uint64_t bits)
{
  const uint64_t id = bits >> READER_LEASE_BITS & READER_LEASE_MASK;
  g_autofree char *pattern = g_strdup_printf ("*.%" PRIu64, id);

  if (bits & READER_LEASE_END) {
    sweep_leases (p, e, pattern, true);
    return 0;
  }
  if (bits & READER_LEASE_RENEW)
    renew_lease (p, e, bits & READER_LEASE_MASK, id);
  return folder_files_pin (export_bdev (e)->name, bits & READER_LEASE_MASK, &p->pins);
}

static bool
is_leased (const struct points *p, struct export *e, uint64_t number)
{
  g_autofree char *pattern = g_strdup_printf ("%" PRIu64 ".*", number & READER_LEASE_MASK);

  return sweep_leases (p, e, pattern, false);
}

/*----------------------------------------------------------------------
 * Requests
 */

static bool
obeys (struct export *e, const struct folder_message *m)
{
  struct term_report report;

  export_report (e, &report);
  return report.term.number > 0 &&
         strncmp (report.term.owner, m->owner, sizeof report.term.owner) == 0;
}

/* Legs that are being filled come first (Q17). */
static void
withhold_reserved (struct points *p, const struct export *e)
{
  const uint64_t reserved = accounting_reserved_for_legs (p->accounting, p->export) +
                            accounting_kept_free (p->accounting, export_bdev (e));
  struct folder_space *space = (void *)p->data;

  space->free = GUINT64_TO_LE (room_minus (GUINT64_FROM_LE (space->free), reserved));
}

bool
points_write (struct points *p, struct export *e, const void *data, uint32_t count, uint64_t offset)
{
  struct folder_message m;

  if (offset >= sizeof m) {
    memcpy ((char *)p + offset, data, count);
    return true;
  }
  if (offset != 0 || count < sizeof m)
    return false;
  memcpy (&m, data, sizeof m);
  folder_message_swap (&m);

  const bool changes = m.request.op >= FOLDER_CREATE;
  if (m.serial != GUINT64_FROM_LE (p->reply.serial) + 1 || m.request.length > sizeof p->data)
    return false;
  memcpy (p->data, (const char *)data + sizeof m, count - sizeof m);
  if (m.request.op == FOLDER_PIN)
    m.error = pin (p, e, m.request.offset);
  else if (m.request.op == FOLDER_TEST_PIN && is_leased (p, e, m.request.offset))
    m.error = EBUSY;
  else
    m.error = changes && !obeys (e, &m) ?
                ESHUTDOWN :
                folder_files_run (export_bdev (e)->name, &p->mount, &m.request, p->data);
  if (m.request.op == FOLDER_SPACE && m.error == 0)
    withhold_reserved (p, e);
  folder_message_swap (&m);
  p->reply = m;
  return true;
}

void
points_read (const struct points *p, void *data, uint32_t count, uint64_t offset)
{
  memcpy (data, (const char *)p + offset, count);
}
