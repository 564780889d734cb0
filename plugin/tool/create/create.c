/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The arguments and the steps of 'dmioctl create'.  If a step fails, die undoes those before it. */

#include <config.h>

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "backup/target/archive.h"
#include "base/value.h"
#include "cluster/machine.h"
#include "config/account.h"
#include "config/rebuild-after.h"
#include "config/tag.h"
#include "create/create.h"
#include "dm-sum/dm-sum.h"
#include "devices/write-gate.h"
#include "tool/backup/backup.h"
#include "tool/backup/resolve.h"
#include "tool/confirm.h"
#include "tool/create/choose.h"
#include "tool/create/create.h"
#include "tool/create/machines.h"
#include "tool/create/new-file.h"
#include "tool/create/rescue.h"
#include "tool/create/reserve.h"
#include "tool/options.h"
#include "tool/probe.h"
#include "tool/task.h"

#define DEFAULT_REBUILD_AFTER "30m"

uint64_t
create_parse_size (void)
{
  uint64_t size = 0;
  const char *why = options.size != NULL ? value_parse_size (options.size, &size) : NULL;

  if (options.size != NULL && (why != NULL || size == 0))
    die ("--size %s: %s; give a size such as 10G", options.size, why != NULL ? why : "it is 0");
  return size;
}

/* NULL if it is off.  Whoever names the machines may want no others. */
static const char *
choose_rebuild_after (void)
{
  g_autofree char *error = NULL;
  uint64_t nsec;

  if (options.rebuild_after == NULL)
    return options.copies != NULL ? DEFAULT_REBUILD_AFTER : NULL;
  if (!rebuild_after_parse (options.rebuild_after, &nsec, &error))
    die ("--rebuild-after %s: %s", options.rebuild_after, error);
  return nsec != 0 ? options.rebuild_after : NULL;
}

static void
check_owner (const char *owner)
{
  g_autofree char *error = NULL;
  struct account account;

  if (!account_parse (owner, &account, &error))
    die ("--owner %s: %s", owner, error);
  if (geteuid () != 0 && account.user != (uid_t)-1 && account.user != geteuid ())
    die ("--owner %s: only root can give a socket to another user; use sudo", owner);
}

static void
add_location (struct creation *c, const char *text, bool is_log)
{
  new_file_refuse_setting (c->name, text);
  new_file_confirm_word (text);
  probe_or_die (text, 0);

  struct location *l = location_new (&tool_task, text, is_log);

  must (l != NULL);
  register_check_path (l->dev.spec);
  must (creation_add (c, l, text));
}

static bool
is_zpool_word (const char *text)
{
  static const char *const words[] = { "mirror", "raidz", "raidz1", "raidz2",  "raidz3",
                                       "spare",  "log",   "cache",  "special", NULL };

  return g_strv_contains (words, text) && !g_file_test (text, G_FILE_TEST_EXISTS);
}

/* Among disks, these words are a habit from zpool, and no files that are to be made. */
static char **
skip_zpool_words (char **legs)
{
  bool has_disk = false;

  for (char **leg = legs; *leg != NULL; leg++)
    has_disk = has_disk || g_str_has_prefix (*leg, "/dev/") || tag_is_tag (*leg);
  if (has_disk && strcmp (legs[0], "mirror") == 0 && is_zpool_word (legs[0]))
    legs++;
  for (char **leg = legs; *leg != NULL && has_disk; leg++)
    if (is_zpool_word (*leg))
      die ("'%s' is a word of zpool: here all disks become one mirror, and 'dmioctl spare add' "
           "adds a spare; for a file of that name, write ./%s",
           *leg, *leg);
  return legs;
}

static void
add_locations (struct creation *c, const struct mirror *mirror, char **legs)
{
  g_autofree char *own_log = spec_quote (mirror->log, "");

  if (c->rebuild_after != NULL)
    die ("--rebuild-after is for a volume on machines; leave it out, and use 'dmioctl spare add'");
  legs = skip_zpool_words (legs);
  if (g_strv_length (legs) > DM_IO_MAX_REGIONS ||
      (options.logs != NULL && g_strv_length (options.logs) > DM_IO_MAX_REGIONS))
    die ("a mirror can have at most %d legs, and as many copies of the log",
         (int)DM_IO_MAX_REGIONS);
  for (; *legs != NULL; legs++)
    add_location (c, *legs, false);
  for (char **log = options.logs; log != NULL && *log != NULL; log++) {
    if (value_is_setting (*log))
      die ("--log %s: name a file, a device or an NBD export; write ./%s for a file", *log, *log);
    add_location (c, *log, true);
  }
  if (options.logs == NULL && creation_lacks_log (c))
    add_location (c, own_log, true);
}

/* False if ARGUMENTS are no machines. */
static bool
add_machines (struct creation *c, char **arguments)
{
  const uint64_t blocks = (MAX (c->wanted, c->image.size) + DM_SUM_BYTES - 1) / DM_SUM_BYTES;
  g_auto (Registration) exports = registration_new ();
  g_auto (GStrv) chosen =
    options.copies != NULL ? choose_machines (c->name, blocks * DM_SUM_BYTES, &c->image) : NULL;

  c->is_shared =
    machines_create (c->name, chosen != NULL ? chosen : arguments, blocks * DM_SUM_BYTES, &exports);
  if (chosen != NULL && !c->is_shared)
    die ("the machines that were chosen do not answer any more; try again");
  for (unsigned int i = 0; i < exports.legs->len; i++)
    add_location (c, exports.legs->pdata[i], false);
  for (unsigned int i = 0; i < exports.logs->len; i++)
    add_location (c, exports.logs->pdata[i], true);
  return c->is_shared;
}

static struct creation
new_creation (const struct mirror *mirror, const struct registration *r)
{
  return (struct creation){
    &tool_task,
    mirror->name,
    mirror->state,
    options.owner,
    options.size,
    .overwrite = options.overwrite,
    .no_integrity = options.no_integrity,
    .is_thick = options.thick,
    .has_named_logs = options.logs != NULL,
    .image = { &tool_task, .salvage = options.salvage },
    .legs = r->legs,
    .logs = r->logs,
    .locations = g_ptr_array_new_with_free_func ((GDestroyNotify)location_free),
  };
}

/* A thick volume is refused instead. */
static void
check_size (const struct creation *c)
{
  const char *specs[DM_IO_MAX_REGIONS] = { NULL };

  for (unsigned int i = 0; i < c->num_legs; i++)
    specs[i] = ((const struct location *)c->locations->pdata[i])->dev.spec->text;
  if (!c->is_thick)
    confirm_size (specs, c->num_legs, MAX (c->wanted, c->image.size));
}

/* Before the log records their times. */
static void
allocate_files (const struct creation *c)
{
  for (unsigned int i = 0; i < c->num_legs; i++) {
    const struct location *l = c->locations->pdata[i];
    const char *path = l->dev.spec->absolute;
    struct stat st;

    if (l->type != WHOLE_FILE)
      continue;

    const int err = stat (path, &st) == 0 ? write_gate_enlarge (path, &st, c->size, true) : errno;
    if (err != 0)
      die_as (bdev_lacks_room (err) ? REFUSAL_NO_ROOM : REFUSAL_NONE,
              "%s: cannot be allocated: %s; make room, or leave out --thick", path,
              g_strerror (err));
  }
}

static void
allocate_replicas (const struct registration *r)
{
  for (unsigned int i = 0; i < r->legs->len; i++) {
    AUTO_MACHINE_ERROR why = { MACHINE_OK };

    if (!machine_allocate (r->legs->pdata[i], r->uuid, MACHINE_ALLOCATE_SECONDS, &why))
      die_as (why.code == MACHINE_REFUSES ? REFUSAL_NO_ROOM : REFUSAL_NONE,
              "%s; make room, or leave out --thick", why.text);
    die_if_interrupted ();
  }
}

static void
make_and_start (const struct mirror *mirror, struct creation *c, struct registration *r)
{
  register_remove_state (mirror);
  r->uuid = creation_make (c);
  if (r->uuid == NULL)
    register_remove_state (mirror);
  must (r->uuid != NULL);
  if (options.thick && c->is_shared)
    allocate_replicas (r);
  reserve_end ();
  r->is_new = true;
  r->is_shared = c->is_shared;
  source_image_close (&c->image);
  register_start (mirror, r);
}

void
create_as_it_is (const struct mirror *mirror, struct registration *r, bool has_4k_sectors)
{
  struct creation c = new_creation (mirror, r);

  c.image.has_4k_sectors = has_4k_sectors;
  make_and_start (mirror, &c, r);
  g_ptr_array_unref (c.locations);
}

/* Replicas are not erased, as another host may have taken them.  Their leg servers can tell, and
 * are asked to remove them afterwards.
 */
static void
undo_locations (void *creation)
{
  struct creation *c = creation;

  for (unsigned int i = 0; i < c->locations->len && c->is_shared; i++)
    ((struct location *)c->locations->pdata[i])->is_taken = false;
  creation_undo (c);
}

static void
end_lease (void *text)
{
  backup_end_lease (text, getpid ());
}

static void
open_image (struct creation *c, char **targets)
{
  struct source_image *image = &c->image;

  if (snapshot_is_meant (options.from)) {
    c->snapshot = options.from;
    must (source_image_of_point (image, options.from, snapshot_open (options.from)));
    return;
  }

  g_autofree char *text = resolve_for_restore (options.from);
  must (source_image_open (image, text, targets));
  die_add_undo (end_lease, (char *)g_intern_string (text));
}

void
command_create (char **arguments)
{
  if ((options.copies != NULL) == (arguments[1] != NULL))
    die ("create: use it with NAME SPEC..., or with NAME --copies N; see 'dmioctl help create'");
  if (options.not_on != NULL && options.copies == NULL)
    die ("--not-on needs --copies N");

  const uint64_t wanted = create_parse_size ();
  g_autoptr (Mirror) mirror = register_reserve (arguments[0]);
  g_auto (Registration) r = registration_new ();
  struct creation c = new_creation (mirror, &r);

  c.wanted = wanted;
  c.rebuild_after = choose_rebuild_after ();
  if (options.owner != NULL)
    check_owner (options.owner);
  if (options.salvage && options.from == NULL)
    die ("--salvage needs --from BACKUP");
  if (options.from != NULL)
    open_image (&c, arguments + 1);
  if (!add_machines (&c, arguments + 1))
    add_locations (&c, mirror, arguments + 1);
  check_size (&c);
  if (c.is_shared && options.from != NULL)
    reserve_begin (&c);
  tool_task_add_undo (undo_locations, &c);
  die_set_refusal (wanted != 0 && wanted < c.image.size ? REFUSAL_OUT_OF_RANGE : REFUSAL_NONE);
  must (creation_prepare (&c));
  if (options.thick)
    allocate_files (&c);
  if (options.from != NULL && archive_find_at (options.from) == NULL)
    rescue_announce (options.from, mirror->name);
  make_and_start (mirror, &c, &r);
  rescue_complete ();
  if (c.num_legs == 1)
    note ("one leg protects nothing yet; 'dmioctl -m %s add SPEC' adds another", mirror->name);
  else if (!creation_is_in_sync (&c))
    note ("the legs are made equal in the background; 'dmioctl -m %s wait' waits for that",
          mirror->name);
  register_finish (mirror, "created");
  g_ptr_array_unref (c.locations);
}
