/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "cluster/leftovers.h"
#include "cluster/room.h"
#include "dm-log/record.h"
#include "dm-mirror/monitor/low-space.h"
#include "dm-sum/dm-sum.h"

/* With less, a machine counts as full. */
#define LEAST_ROOM (UINT64_C (16) << 20)

/* A log takes about so much without its checksums. */
#define LOG_BYTES (UINT64_C (256) << 10)
/* The journal of the checksums has about this part of the volume's size, up to its limit. */
#define JOURNAL_PART 15

/*----------------------------------------------------------------------
 * A machine
 */

static uint64_t
reserved_for (const struct survey *s, const char *name)
{
  return g_ascii_strtoull (g_hash_table_lookup (s->reserved, name) ?: "0", NULL, 10);
}

struct room
room_of_survey (const struct survey *s)
{
  g_autoptr (GList) names = g_hash_table_get_keys (s->reserved);
  struct room room = { s->capacity > 0, s->can_clone, s->capacity, .free = s->free };

  for (unsigned int i = 0; i < s->replicas->len; i++) {
    const struct survey_replica *r = s->replicas->pdata[i];

    room_add_replica (&room, &r->leg, &r->log, r->hangs);
  }
  for (const GList *name = names; name != NULL; name = name->next)
    room.reserved += reserved_for (s, name->data);
  room.promised = s->promised ?: room.promised;
  return room;
}

struct room
room_of (const struct inventory *all, const struct inventory_machine *m)
{
  g_autoptr (GArray) leftovers = leftovers_find (all, m);
  struct room room = room_of_survey (m->survey);

  room.leftovers = leftovers->len;
  return room;
}

bool
room_is_low (const struct room *room)
{
  return space_is_low (
    &(struct bdev_space){ .size = room->capacity, .free = room->free, .wanted = room->promised },
    false);
}

uint64_t
room_for_copies (const GPtrArray *machines, uint64_t copies)
{
  uint64_t most = 0;

  for (uint64_t step = UINT64_C (1) << 58; step > 0; step /= 2) {
    uint64_t sum = 0;

    for (guint i = 0; i < machines->len; i++) {
      const struct inventory_machine *m = machines->pdata[i];
      const struct room room = room_of_survey (m->survey);

      sum += MIN (room_available (&room), most + step);
    }
    most += sum / copies >= most + step ? step : 0;
  }
  return most;
}

/*----------------------------------------------------------------------
 * A replica
 */

static bool
is_thick (const struct inventory_volume *v)
{
  return record_has (v->log->record, RECORD_THICK, NULL);
}

/* The journal is allocated at once, and the table as the data is written. */
uint64_t
room_for_log (uint64_t size, uint64_t data)
{
  const sector_t journal = dm_sum_sectors (0);
  const sector_t table = dm_sum_sectors (data / DM_IO_SECTOR_SIZE) - journal;

  return LOG_BYTES + MIN (size / JOURNAL_PART, journal * DM_IO_SECTOR_SIZE) +
         table * DM_IO_SECTOR_SIZE;
}

uint64_t
room_largest_leg (const struct survey *s)
{
  const uint64_t allowed = s->max_size ?: INT64_MAX;

  if (s->capacity == 0)
    return allowed;
  return MIN (allowed, room_minus (s->capacity, room_for_log (s->capacity, s->capacity)));
}

/* A leg may have allocated zeroes, and may lack snapshots. */
static struct room_need
need_without_log (const struct inventory_volume *v)
{
  struct room_need need = { .leg = 0 };

  for (unsigned int i = 0; i < v->legs->len; i++) {
    const struct inventory_member *m = &g_array_index (v->legs, struct inventory_member, i);
    const struct survey_export *leg = m->works ? &m->place.replica->leg : NULL;

    if (leg != NULL && leg->used != 0)
      need.leg = MIN (need.leg ?: UINT64_MAX, leg->used);
    if (leg != NULL && leg->full_points > need.points) {
      need.points = leg->full_points;
      need.cloned_points = leg->points;
    }
  }
  if (is_thick (v))
    need.leg = v->log->volume * DM_IO_SECTOR_SIZE;
  return need;
}

/* Scattered data needs more of the table.  A stopped volume has given its journal back. */
uint64_t
room_for_log_of (const struct inventory_volume *v)
{
  const uint64_t size = v->log->volume * DM_IO_SECTOR_SIZE;
  uint64_t used = 0;

  for (unsigned int i = 0; i < v->voters->len; i++) {
    const struct inventory_member *m = &g_array_index (v->voters, struct inventory_member, i);

    if (m->works)
      used = MAX (used, m->place.replica->log.used);
  }
  return CLAMP (used, room_for_log (size, need_without_log (v).leg), room_for_log (size, size));
}

struct room_need
room_need_of (const struct inventory_volume *v)
{
  struct room_need need = need_without_log (v);

  need.leg += room_for_log_of (v);
  return need;
}

static bool
fits (const struct survey *s, const char *name, struct room_need need, uint64_t headroom)
{
  const struct survey_replica *r = survey_find (s, name);
  const struct survey_export none = { .size = 0 };
  struct room room = room_of_survey (s);

  room.reserved -= reserved_for (s, name);

  const struct room_need rest =
    room_rest (&room, need, r != NULL ? &r->leg : &none, r != NULL ? &r->log : &none);
  return room_holds (&room, rest) &&
         room_holds (&room, (struct room_need){ .leg = rest.leg + rest.points + headroom });
}

bool
room_fits (const struct survey *s, const char *name, struct room_need need)
{
  return fits (s, name, need, 0);
}

bool
room_fits_with_headroom (const struct survey *s, const char *name, struct room_need need)
{
  const struct survey_replica *r = survey_find (s, name);
  const uint64_t own = MAX (r != NULL ? room_promised_to (&r->leg) : 0, reserved_for (s, name));
  const uint64_t others = room_minus (room_of_survey (s).promised, own);
  const uint64_t reserve = s->capacity - room_for_points (s->capacity, s->capacity);

  return fits (s, name, need, MAX (reserve, MIN (others, LEAST_ROOM)));
}

/* A thick leg that has its size is resynced whether or not all of it is allocated. */
bool
room_can_resync (const struct inventory_volume *v, const struct inventory_member *leg)
{
  const struct survey *s = leg->place.machine != NULL ? leg->place.machine->survey : NULL;
  const struct survey_replica *r = leg->place.replica;
  const uint64_t data = need_without_log (v).leg;
  /* A log that exists makes do with the room that it finds (E10). */
  const uint64_t log = r != NULL && r->log.size > 0 ? r->log.used : room_for_log_of (v);

  if (s == NULL || (r != NULL && r->hangs))
    return true;
  if (is_thick (v) ? r != NULL && r->leg.size >= data : leg->works)
    return true;
  return room_fits (s, v->name, (struct room_need){ .leg = data + log });
}

bool
room_is_full (const struct inventory_member *leg)
{
  const struct survey *s = leg->place.machine != NULL ? leg->place.machine->survey : NULL;
  const uint64_t promised =
    leg->is_found ? room_promised_to (&leg->place.replica->leg) : LEAST_ROOM;

  return s != NULL && s->capacity != 0 && s->free < MIN (promised, LEAST_ROOM);
}

/*----------------------------------------------------------------------
 * Reservations
 */

bool
room_ask_usage (const char *text, unsigned int timeout, struct room_need *need)
{
  g_autofree char *name = machine_volume_of (text, REPLICA_LEG);
  AUTO_SPEC *spec = name != NULL ? spec_parse_region (text, NULL) : NULL;
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_autofree char *answer =
    spec != NULL ? machine_ask_uri (spec->absolute, ROOM_USAGE, timeout, &why) : NULL;
  char *rest;

  if (answer == NULL)
    return false;
  need->leg = g_ascii_strtoull (answer + strcspn (answer, " "), &rest, 10);
  need->points = g_ascii_strtoull (rest, &rest, 10);
  need->cloned_points = g_ascii_strtoull (rest, NULL, 10);
  return true;
}

/* An earlier leg server reserves nothing.  One that is away fails the caller's next step. */
bool
room_reserve (const char *address, const char *name, struct room_need need, bool is_coming,
              unsigned int timeout)
{
  g_autofree char *question =
    g_strdup_printf (ROOM_RESERVE "%" PRIu64 ".%" PRIu64 ".%" PRIu64 ".%d.%s", need.leg,
                     need.points, need.cloned_points, is_coming, name);
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_autofree char *answer = machine_ask_uri (address, question, timeout, &why);

  return answer == NULL || !g_str_has_prefix (answer, REPLICA_DONE "no");
}

void
room_release (const char *address, const char *name, unsigned int timeout)
{
  room_reserve (address, name, (struct room_need){ .leg = 0 }, false, timeout);
}

/*----------------------------------------------------------------------
 * The size of a volume
 */

struct file_system {
  uint64_t capacity; /* 0 if that is not known */
  dev_t device;      /* 0 for that of a machine */
};

static struct file_system
file_system_of_file (const char *path)
{
  struct statvfs fs;
  struct stat st;
  const bool exists = stat (path, &st) == 0;
  g_autofree char *within = exists ? g_strdup (path) : g_path_get_dirname (path);

  if ((exists ? !S_ISREG (st.st_mode) : stat (within, &st) == -1) || statvfs (within, &fs) == -1)
    return (struct file_system){ .capacity = 0 };
  return (struct file_system){ (fs.f_blocks - fs.f_bfree + fs.f_bavail) * fs.f_frsize, st.st_dev };
}

static struct file_system
file_system_of (const char *leg, unsigned int timeout)
{
  AUTO_SPEC *spec = spec_parse_region (leg, NULL);

  if (spec != NULL && !spec->is_uri)
    return file_system_of_file (spec->absolute);

  g_autofree char *address = machine_address_of (leg, REPLICA_LEG);
  AUTO_MACHINE_ERROR why = { MACHINE_OK };
  g_autoptr (Survey) s = address != NULL ? survey_take (address, timeout, &why) : NULL;
  return (struct file_system){ .capacity = s != NULL ? s->capacity : 0 };
}

static char *
describe_excess (const char *leg, uint64_t capacity, unsigned int legs, uint64_t size)
{
  g_autofree char *has = g_format_size_full (capacity, G_FORMAT_SIZE_IEC_UNITS);
  g_autofree char *each = g_format_size_full (size, G_FORMAT_SIZE_IEC_UNITS);

  return g_strdup_printf ("the file system of %s has %s in all, which is too little for %u %s of "
                          "%s with checksums; writes fail when it is full, "
                          "and a volume cannot shrink",
                          leg, has, legs, legs == 1 ? "leg" : "legs", each);
}

char *
room_check_size (const char *const *legs, unsigned int n, uint64_t size, unsigned int timeout)
{
  struct file_system all[DM_IO_MAX_REGIONS] = { { .capacity = 0 } };

  for (unsigned int i = 0; i < MIN (n, DM_IO_MAX_REGIONS); i++) {
    unsigned int sharing = 1;

    if (legs[i] != NULL)
      all[i] = file_system_of (legs[i], timeout);
    for (unsigned int other = 0; other < i; other++)
      sharing += all[i].device != 0 && all[i].device == all[other].device;
    if (all[i].capacity != 0 && size + room_for_log (size, size) > all[i].capacity / sharing)
      return describe_excess (legs[i], all[i].capacity, sharing, size);
  }
  return NULL;
}
