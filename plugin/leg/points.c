/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "leg/points.h"

struct points {
  struct folder_message reply; /* little endian */
  uint64_t data[FOLDER_MAX_DATA / sizeof (uint64_t)];
  int pins;
  struct folder_mount mount;
  struct accounting *accounting;
  const char *export;
};

struct points *
points_new (struct accounting *accounting, const char *export)
{
  struct points *p = g_new0 (struct points, 1);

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
withhold_reserved (struct points *p)
{
  const uint64_t reserved = accounting_reserved_for_legs (p->accounting, p->export);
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
    m.error = folder_files_pin (export_bdev (e)->name, m.request.offset, &p->pins);
  else
    m.error = changes && !obeys (e, &m) ?
                ESHUTDOWN :
                folder_files_run (export_bdev (e)->name, &p->mount, &m.request, p->data);
  if (m.request.op == FOLDER_SPACE && m.error == 0)
    withhold_reserved (p);
  folder_message_swap (&m);
  p->reply = m;
  return true;
}

void
points_read (const struct points *p, void *data, uint32_t count, uint64_t offset)
{
  memcpy (data, (const char *)p + offset, count);
}
