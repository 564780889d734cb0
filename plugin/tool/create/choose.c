/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "cluster/leftovers.h"
#include "cluster/placement.h"
#include "cluster/room.h"
#include "dm-log/record.h"
#include "tool/create/choose.h"
#include "tool/create/reserve.h"
#include "tool/machines/known.h"
#include "tool/options.h"
#include "tool/task.h"

static unsigned int
parse_copies (void)
{
  guint64 n;

  if (!g_ascii_string_to_unsigned (options.copies, 10, 1, DM_IO_MAX_REGIONS / 2, &n, NULL))
    die ("--copies %s: give a number from 1 to %d", options.copies, (int)DM_IO_MAX_REGIONS / 2);
  return n;
}

static void
check_name_is_free (const struct inventory *all, const char *name)
{
  for (unsigned int i = 0; i < all->volumes->len; i++) {
    const struct inventory_volume *v = all->volumes->pdata[i];

    if (strcmp (v->name, name) == 0 && !record_has (v->log->record, RECORD_CREATE, NULL))
      die_as (
        REFUSAL_EXISTS,
        "the machines have a volume '%s' already; choose another name, or take it with 'dmioctl "
        "import ADDRESS %s'",
        name, name);
  }
}

/* True if a create that was killed may have left R.  The creation checks again what it holds. */
static bool
is_unfinished (const struct inventory *all, const struct inventory_machine *m,
               const struct survey_replica *r)
{
  if (r == NULL || r->hangs ||
      (leftover_kind (all, (struct inventory_place){ m, r }) != LEFTOVER_NONE &&
       !inventory_is_remnant (all, r)))
    return false;
  return r->description != NULL ? record_has (r->description->record, RECORD_CREATE, NULL) :
                                  g_hash_table_size (r->notes) == 0;
}

static void
add_unwanted (const struct inventory *all, GPtrArray *machines)
{
  for (char **address = options.not_on; address != NULL && *address != NULL; address++) {
    const struct inventory_machine *m = inventory_machine (all, *address);

    if (m == NULL)
      die ("--not-on %s: is no known machine; see 'dmioctl machine list'", *address);
    g_ptr_array_add (machines, (void *)m);
  }
}

/* Add N machines to TAKEN and to the ARGUMENTS: first those that an earlier create has chosen. */
static void
choose (const struct inventory *all, struct placement_wish wish, unsigned int n, GPtrArray *taken,
        GStrvBuilder *arguments)
{
  const unsigned int first = taken->len;

  for (unsigned int i = 0; i < all->machines->len && taken->len < first + n; i++) {
    const struct inventory_machine *m = all->machines->pdata[i];
    const struct survey_replica *r = m->survey != NULL ? survey_find (m->survey, wish.name) : NULL;

    if (is_unfinished (all, m, r) && (r->leg.size == 0) == (wish.size == 0))
      g_ptr_array_add (taken, (void *)m);
  }

  g_autoptr (GPtrArray) without = g_ptr_array_copy (taken, NULL, NULL);
  if (wish.size != 0)
    add_unwanted (all, without);
  wish.without = without;
  wish.legs = wish.voters = taken;
  g_ptr_array_extend_and_steal (taken, placement_choose (all, &wish, first + n - taken->len));
  if (taken->len < first + n)
    die_as (
      all->surveys->len == all->machines->len ? REFUSAL_NO_ROOM : REFUSAL_NONE,
      "too few machines can take %s: %u more %s needed; 'dmioctl machine add ADDRESS' adds one%s",
      wish.size != 0 ? "a leg" : "a witness", first + n - taken->len,
      first + n - taken->len == 1 ? "is" : "are", placement_explain (all, &wish));
  for (unsigned int i = first; i < taken->len; i++) {
    g_autofree char *text =
      g_strconcat (((const struct inventory_machine *)taken->pdata[i])->address,
                   wish.size == 0 ? MACHINE_WITNESS : "", NULL);

    g_strv_builder_add (arguments, text);
  }
}

char **
choose_machines (const char *name, uint64_t size, const struct source_image *image)
{
  const unsigned int copies = parse_copies ();
  const uint64_t data = reserve_data_of (image); /* only a restore point tells it exactly */
  const uint64_t needed = options.thick ? size : image->point != NULL ? data : 0;

  if (size == 0)
    die ("say how large the volume is to be, such as --size 10G, or give an image with --from");

  g_autoptr (Inventory) all = known_inventory (NULL, SHARED_TIMEOUT);
  g_autoptr (GPtrArray) taken = g_ptr_array_new ();
  g_autoptr (GStrvBuilder) arguments = g_strv_builder_new ();

  check_name_is_free (all, name);
  choose (all,
          (struct placement_wish){ name, size, .needed = needed, .is_thick = options.thick,
                                   .expected = data },
          copies, taken, arguments);
  choose (all, (struct placement_wish){ .name = name, .log = room_for_log (size, needed) },
          DM_LOG_LEAST_VOTERS - MIN (copies, DM_LOG_LEAST_VOTERS), taken, arguments);
  return g_strv_builder_end (arguments);
}
