/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A snapshot of a rule is known by its name, such as 20270102-150000-60a3f1: the local time, two
 * digits for its offset from UTC, and four that check the rest.  So it needs no more room in the
 * log than any other, and any release can keep it.  No user gets such a name.
 */

#include <config.h>

#include <string.h>

#include "backup/retention.h"
#include "base/clock.h"
#include "control/message.h"
#include "tool/backup/backup.h"
#include "tool/backup/snapshot-rule.h"
#include "tool/backup/tell.h"
#include "tool/confirm.h"
#include "tool/die.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-value.h"
#include "tool/options.h"

#define DATE_LENGTH 8
#define TIME_LENGTH 15
#define NAME_LENGTH 22
#define OFFSET_STEP 900
#define OFFSET_ZERO 0x60

/* The log has room for about so many of these, if it has little else. */
#define MOST_SNAPSHOTS 48
/* The clocks of two hosts may differ by so many seconds. */
#define TOLERANCE 300

struct timed {
  char name[NAME_LENGTH + 1];
  struct retention_point point;
  enum { INCOMPLETE, DAMAGED, WHOLE } state;
  bool is_kept;
};

#define TIMED(list, i) (&g_array_index (list, struct timed, i))

/*----------------------------------------------------------------------
 * Names
 */

static char *
name_of (struct retention_point p)
{
  const int steps = p.utc_offset / OFFSET_STEP;
  g_autoptr (GDateTime) local =
    g_date_time_new_from_unix_utc (p.time + (int64_t)steps * OFFSET_STEP);
  g_autofree char *time = g_date_time_format (local, "%Y%m%d-%H%M%S");
  g_autofree char *stem = g_strdup_printf ("%s-%02x", time, (unsigned int)(OFFSET_ZERO + steps));
  g_autofree char *check = g_compute_checksum_for_string (G_CHECKSUM_SHA256, stem, -1);

  check[0] = (char)('a' + check[0] % 6); /* a user's name may end in microseconds */
  return g_strdup_printf ("%s%.4s", stem, check);
}

static bool
parse_name (const char *name, struct retention_point *p)
{
  if (!g_regex_match_simple ("^\\d{8}-\\d{6}-[0-9a-f]{6}$", name, G_REGEX_RAW, 0))
    return false;

  g_autofree char *text = g_strdup_printf ("%.8sT%.6sZ", name, name + DATE_LENGTH + 1);
  g_autoptr (GDateTime) local = g_date_time_new_from_iso8601 (text, NULL);
  const int offset =
    ((int)(g_ascii_strtoull (name + TIME_LENGTH + 1, NULL, 16) >> 16) - OFFSET_ZERO) * OFFSET_STEP;
  if (local == NULL)
    return false;
  *p = (struct retention_point){ g_date_time_to_unix (local) - offset, .utc_offset = offset };

  g_autofree char *right = name_of (*p);
  return strcmp (name, right) == 0;
}

char *
snapshot_rule_complete (const char *argument, const char *fallback)
{
  const char *text = argument ?: "", *at = strchr (text, '@'), *name = at != NULL ? at + 1 : text;
  struct retention_point point;

  if (options.keep != NULL && *name != '\0')
    die ("%s: with --keep a snapshot is named by its time; name only the mirror, with -m", text);
  if (options.keep == NULL && options.dry_run)
    die ("--dry-run shows what a rule would delete; say --keep RULE");
  if (parse_name (name, &point))
    die ("%s: --keep would prune a snapshot of that name; choose another", text);
  return g_strconcat (text, argument == NULL || options.keep != NULL ? fallback : "", NULL);
}

/*----------------------------------------------------------------------
 * The choice
 */

static int
by_time (const void *a, const void *b)
{
  const int64_t x = ((const struct timed *)a)->point.time,
                y = ((const struct timed *)b)->point.time;

  return (x > y) - (x < y);
}

/* Nothing shows when a snapshot that is dated after NOW was taken, so that is left alone. */
static GArray *
list_timed (snapshot_ask *ask, const struct server *s, int64_t now, unsigned int *ahead)
{
  g_autofree char *why = NULL;
  g_autoptr (GVariant) status = ask (s, "status", no_params (), &why);

  if (status == NULL)
    die ("%s", why);

  g_autoptr (GVariant) snapshots = value_get_object (status, "snapshots");
  g_autoptr (GPtrArray) all = value_get_list (snapshots, "list");
  GArray *list = g_array_new (FALSE, FALSE, sizeof (struct timed));

  *ahead = 0;
  for (guint i = 0; i < all->len; i++) {
    const char *name = value_get_string (all->pdata[i], "name") ?: "",
               *state = value_get_string (all->pdata[i], "state") ?: "";
    struct timed t = { .state = strcmp (state, "whole") == 0      ? WHOLE :
                                strcmp (state, "incomplete") == 0 ? INCOMPLETE :
                                                                    DAMAGED };

    g_strlcpy (t.name, name, sizeof t.name);
    if (!parse_name (name, &t.point) || strcmp (state, "making") == 0)
      continue;
    if (t.point.time > now)
      ++*ahead;
    else
      g_array_append_val (list, t);
  }
  g_array_sort (list, by_time);
  return list;
}

/* A snapshot gives way only to those in a state as good as its own. */
static void
choose (GArray *list, const struct backup_keep *keep)
{
  for (unsigned int state = DAMAGED; state <= WHOLE; state++) {
    g_autoptr (GArray) points = g_array_new (FALSE, FALSE, sizeof (struct retention_point));

    for (guint i = 0; i < list->len; i++)
      if (TIMED (list, i)->state >= state)
        g_array_append_val (points, TIMED (list, i)->point);

    g_autofree bool *is_kept = retention_choose (points, keep);
    for (guint i = 0, k = 0; i < list->len; i++)
      if (TIMED (list, i)->state >= state)
        TIMED (list, i)->is_kept = is_kept[k++];
  }
}

/* Move those that the rule does not keep from LIST to UNWANTED. */
static void
apply_rule (GArray *list, GArray *unwanted)
{
  g_autofree struct backup_keep *keep = backup_parse_keep ();

  choose (list, keep);
  for (guint i = 0; i < list->len;)
    if (TIMED (list, i)->is_kept)
      i++;
    else {
      g_array_append_val (unwanted, *TIMED (list, i));
      g_array_remove_index (list, i);
    }
}

/*----------------------------------------------------------------------
 * The command
 */

static void
preview (GArray *list, struct retention_point next)
{
  g_autoptr (GArray) unwanted = g_array_new (FALSE, FALSE, sizeof (struct timed));
  g_auto (GVariantBuilder) json = MESSAGE_LIST;

  apply_rule (list, unwanted);
  g_array_append_vals (list, &(struct timed){ .point = next, .state = WHOLE }, 1);
  apply_rule (list, unwanted);
  for (guint i = 0; i < unwanted->len; i++)
    if (options.as_json)
      g_variant_builder_add_parsed (&json, "{'name': <%s>}", TIMED (unwanted, i)->name);
    else
      printf ("would remove snapshot %s\n", TIMED (unwanted, i)->name);
  if (options.as_json)
    value_print (g_variant_new_parsed ("{'would_remove': %v}", g_variant_builder_end (&json)));
  else if (unwanted->len == 0)
    printf ("no snapshot would be removed\n");
}

/* The server makes an event of each deletion, and knows the readers. */
static void
prune (snapshot_ask *ask, const struct server *s, GArray *list)
{
  g_autoptr (GArray) unwanted = g_array_new (FALSE, FALSE, sizeof (struct timed));

  apply_rule (list, unwanted);
  for (guint i = 0; i < unwanted->len; i++) {
    const struct timed *t = TIMED (unwanted, i);
    g_autofree char *why = NULL;
    g_autoptr (GVariant) status =
      ask (s, "snapshot_delete", g_variant_new_parsed ("{'name': <%s>}", t->name), &why);

    if (status != NULL) {
      note ("removed snapshot %s%s", t->name,
            t->state == INCOMPLETE ? ", which was incomplete" : "");
      confirm_print_remarks (status);
    }
    else if (strstr (why, "is being read") != NULL)
      note ("snapshot %s stays while it is read", t->name);
    else
      die ("snapshot '%s' cannot be pruned: %s", t->name, why);
  }
}

static void
report_death (void *unused)
{
  tell_reason (socket_path, "snapshot_failed", die_reason ());
}

static void
warn_of_trouble (unsigned int ahead)
{
  g_autofree struct backup_keep *keep = backup_parse_keep ();
  const char *control = options.dry_run ? NULL : socket_path;

  if (retention_total (keep) > MOST_SNAPSHOTS)
    tell_warning (control,
                  "the rule %s keeps up to %u snapshots, but the log has room for about %d; narrow "
                  "it, or use 'dmioctl backup --keep'",
                  options.keep, retention_total (keep), MOST_SNAPSHOTS);
  if (ahead > 0)
    tell_warning (control, "some snapshots have a time in the future, and are not pruned; set the "
                           "clock, or delete them");
}

char *
snapshot_rule_begin (snapshot_ask *ask, const struct server *s)
{
  struct retention_point next = retention_local ((int64_t)(clock_date () / NSEC_PER_SEC));
  unsigned int ahead;

  if (!options.dry_run)
    die_add_undo (report_death, NULL);

  g_autoptr (GArray) list = list_timed (ask, s, next.time + TOLERANCE, &ahead);
  warn_of_trouble (ahead);
  if (list->len > 0) /* the new one has to come last */
    next.time = MAX (next.time, TIMED (list, list->len - 1)->point.time + 1);
  if (options.dry_run)
    preview (list, next);
  else
    prune (ask, s, list);
  return name_of (next);
}

void
snapshot_rule_end (snapshot_ask *ask, const struct server *s, const char *name)
{
  struct retention_point made = { .time = 0 };
  unsigned int ahead;

  die_add_undo (report_death, NULL);
  parse_name (name, &made);

  g_autoptr (GArray) list = list_timed (ask, s, made.time, &ahead);
  prune (ask, s, list);
}
