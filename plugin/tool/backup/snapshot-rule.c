/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A snapshot of a rule is known by its name, such as 20270102-150000-60a3f1: the local time, two
 * digits for its offset from UTC, and four that check the rest.  So it needs no more room in the
 * log than any other, and any release can keep it.  No user gets such a name.  Once the clock has
 * been set back, names end in -1, then in -2, and so on, which keeps the order of taking.
 */

#include <config.h>

#include <string.h>

#include "backup/retention.h"
#include "base/clock.h"
#include "control/attachment.h"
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
#define PLAIN_LENGTH 22
#define NAME_LENGTH 33
#define OFFSET_STEP 900
#define OFFSET_ZERO 0x60

/* The log has room for about so many of these, if it has little else. */
#define MOST_SNAPSHOTS 48
/* The clocks of two hosts may differ by so many seconds. */
#define TOLERANCE 300

/* One that is ABSENT was whole, but its disk may never return. */
enum rank { INCOMPLETE, DAMAGED, ABSENT, WHOLE };

struct timed {
  char name[NAME_LENGTH + 1];
  struct retention_point point;
  unsigned int setbacks; /* of the clock, before it was taken */
  enum rank state;
  bool is_kept;
};

#define TIMED(list, i) (&g_array_index (list, struct timed, i))

/*----------------------------------------------------------------------
 * Names
 */

static char *
name_of (const struct timed *t)
{
  const struct retention_point p = t->point;
  const int steps = p.utc_offset / OFFSET_STEP;
  g_autoptr (GDateTime) local =
    g_date_time_new_from_unix_utc (p.time + (int64_t)steps * OFFSET_STEP);
  g_autofree char *time = g_date_time_format (local, "%Y%m%d-%H%M%S");
  g_autofree char *stem = g_strdup_printf ("%s-%02x", time, (unsigned int)(OFFSET_ZERO + steps));
  g_autofree char *end = t->setbacks > 0 ? g_strdup_printf ("-%u", t->setbacks) : g_strdup ("");
  g_autofree char *checked = g_strconcat (stem, end, NULL);
  g_autofree char *check = g_compute_checksum_for_string (G_CHECKSUM_SHA256, checked, -1);

  check[0] = (char)('a' + check[0] % 6); /* a user's name may end in microseconds */
  return g_strdup_printf ("%s%.4s%s", stem, check, end);
}

static bool
parse_name (const char *name, struct timed *t)
{
  if (!g_regex_match_simple ("^\\d{8}-\\d{6}-[0-9a-f]{6}(-\\d{1,9})?$", name, G_REGEX_RAW, 0))
    return false;

  g_autofree char *text = g_strdup_printf ("%.8sT%.6sZ", name, name + DATE_LENGTH + 1);
  g_autoptr (GDateTime) local = g_date_time_new_from_iso8601 (text, NULL);
  const int offset =
    ((int)(g_ascii_strtoull (name + TIME_LENGTH + 1, NULL, 16) >> 16) - OFFSET_ZERO) * OFFSET_STEP;
  if (local == NULL)
    return false;
  t->setbacks =
    name[PLAIN_LENGTH] == '-' ? g_ascii_strtoull (name + PLAIN_LENGTH + 1, NULL, 10) : 0;
  t->point = (struct retention_point){ g_date_time_to_unix (local) - offset, .utc_offset = offset };

  g_autofree char *right = name_of (t);
  return strcmp (name, right) == 0;
}

char *
snapshot_rule_complete (const char *argument, const char *fallback)
{
  const char *text = argument ?: "", *at = strchr (text, '@'), *name = at != NULL ? at + 1 : text;
  struct timed timed;

  if (options.keep != NULL && *name != '\0')
    die ("%s: with --keep a snapshot is named by its time; name only the mirror, with -m", text);
  if (options.keep == NULL && options.dry_run)
    die ("--dry-run shows what a rule would delete; say --keep RULE");
  if (parse_name (name, &timed))
    die ("%s: --keep would prune a snapshot of that name; choose another", text);
  return g_strconcat (text, argument == NULL || options.keep != NULL ? fallback : "", NULL);
}

/*----------------------------------------------------------------------
 * The choice
 */

static int
by_order_of_taking (const void *a, const void *b)
{
  const struct timed *x = a, *y = b;

  if (x->setbacks != y->setbacks)
    return x->setbacks > y->setbacks ? 1 : -1;
  return (x->point.time > y->point.time) - (x->point.time < y->point.time);
}

static GVariant *
get_snapshots (snapshot_ask *ask, const struct server *s)
{
  g_autofree char *why = NULL;
  g_autoptr (GVariant) status = ask (s, "status", no_params (), &why);

  if (status == NULL)
    die ("%s", why);
  return value_get_object (status, "snapshots");
}

static enum rank
rank_of (const char *state, bool is_damaged)
{
  if (strcmp (state, "whole") == 0)
    return WHOLE;
  if (strcmp (state, "incomplete") == 0)
    return INCOMPLETE;
  return strcmp (state, "missing") == 0 && !is_damaged ? ABSENT : DAMAGED;
}

/* Those up to LAST, unless that is NULL. */
static GArray *
list_timed (snapshot_ask *ask, const struct server *s, const struct timed *last)
{
  g_autoptr (GVariant) snapshots = get_snapshots (ask, s);
  g_autoptr (GPtrArray) all = value_get_list (snapshots, "list");
  GArray *list = g_array_new (FALSE, FALSE, sizeof (struct timed));

  for (guint i = 0; i < all->len; i++) {
    const char *name = value_get_string (all->pdata[i], "name") ?: "",
               *state = value_get_string (all->pdata[i], "state") ?: "";
    struct timed t = { .state = rank_of (state, value_get_bool (all->pdata[i], "damaged")) };

    g_strlcpy (t.name, name, sizeof t.name);
    if (parse_name (name, &t) && strcmp (state, "making") != 0 &&
        (last == NULL || by_order_of_taking (&t, last) <= 0))
      g_array_append_val (list, t);
  }
  g_array_sort (list, by_order_of_taking);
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

/* Those of LIST that go before NEXT is made, and after that unless it is NULL. */
static GArray *
list_unwanted (GArray *list, const struct timed *next)
{
  g_autoptr (GArray) rest = g_array_copy (list);
  GArray *unwanted = g_array_new (FALSE, FALSE, sizeof (struct timed));

  apply_rule (rest, unwanted);
  if (next != NULL)
    apply_rule (g_array_append_vals (rest, next, 1), unwanted);
  return unwanted;
}

/* The rule keeps damaged ones besides its whole ones.  If they have filled the log and none is
 * UNWANTED, the schedule would end.  So the oldest of LIST becomes that.  The newest stays.
 */
static void
relieve_log (snapshot_ask *ask, const struct server *s, GArray *list, GArray *unwanted)
{
  g_autoptr (GVariant) snapshots = get_snapshots (ask, s);
  const struct timed *oldest = NULL;

  for (guint i = 0; unwanted->len == 0 && value_get_bool (snapshots, "full") && i < list->len; i++)
    if (TIMED (list, i)->state == DAMAGED && oldest == NULL)
      oldest = TIMED (list, i);
    else if (TIMED (list, i)->state == DAMAGED)
      g_array_append_vals (unwanted, oldest, 1);
}

static void
preview (snapshot_ask *ask, const struct server *s, GArray *list, const struct timed *next)
{
  g_autoptr (GArray) unwanted = list_unwanted (list, next);
  g_auto (GVariantBuilder) json = MESSAGE_LIST;

  relieve_log (ask, s, list, unwanted);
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

bool
snapshot_server_is_revised (snapshot_ask *ask, const struct server *s)
{
  g_autoptr (GVariant) snapshots = get_snapshots (ask, s);

  return snapshots != NULL && value_get_number (snapshots, "revision") >= 1;
}

bool
snapshot_has_device (const char *name)
{
  AUTO_ATTACHMENT a = { .device = NULL };

  if (socket_path != NULL)
    attachment_read_snapshot (socket_path, name, &a);
  return a.device != NULL && a.failure == NULL;
}

static bool
is_listed (GVariant *status, const char *name)
{
  g_autoptr (GVariant) snapshots = value_get_object (status, "snapshots");
  g_autoptr (GPtrArray) all = value_get_list (snapshots, "list");

  for (guint i = 0; i < all->len; i++)
    if (g_strcmp0 (value_get_string (all->pdata[i], "name"), name) == 0)
      return true;
  return false;
}

/* Returns the status; NULL if the snapshot is being read, which earlier servers say only in words.
 */
static GVariant *
delete_unless_read (snapshot_ask *ask, const struct server *s, const char *name)
{
  const bool is_revised = snapshot_server_is_revised (ask, s);
  GVariant *params = g_variant_new_parsed ("{'name': <%s>}", name);
  g_autofree char *why = NULL;
  g_autoptr (GVariant) status = ask (
    s, "snapshot_delete",
    is_revised ? message_with (params, "by_rule", g_variant_new_boolean (TRUE)) : params, &why);

  if (status == NULL && (is_revised || strstr (why, "is being read") == NULL))
    die ("snapshot '%s' cannot be pruned: %s", name, why);
  return status != NULL && !is_listed (status, name) ? g_steal_pointer (&status) : NULL;
}

/* The server makes an event of each deletion, and knows the readers. */
static void
prune (snapshot_ask *ask, const struct server *s, GArray *list, bool needs_room)
{
  g_autoptr (GArray) unwanted = list_unwanted (list, NULL);

  if (needs_room)
    relieve_log (ask, s, list, unwanted);
  for (guint i = 0; i < unwanted->len; i++) {
    const struct timed *t = TIMED (unwanted, i);
    g_autoptr (GVariant) status =
      snapshot_has_device (t->name) ? NULL : delete_unless_read (ask, s, t->name);

    if (status != NULL) {
      note ("removed snapshot %s%s", t->name,
            t->state == INCOMPLETE ? ", which was incomplete" : "");
      confirm_print_remarks (status);
    }
    else
      note ("snapshot %s stays while it is read", t->name);
  }
}

static void
report_death (void *unused)
{
  tell_reason (socket_path, "snapshot_failed", die_reason ());
}

/* No rule is stored, but the last one has left nothing to prune.  A refusal is no failure. */
static void
confirm_narrowing (GArray *list, const struct timed *next)
{
  g_autoptr (GArray) at_once = list_unwanted (list, NULL), all = list_unwanted (list, next);
  g_autofree char *warning = g_strdup_printf (
    "--keep %s removes %u of the snapshots; --dry-run shows which", options.keep, all->len);
  bool is_narrower = false;

  for (guint i = 0; i < at_once->len; i++)
    is_narrower |= TIMED (at_once, i)->state != INCOMPLETE;
  if (!is_narrower || options.yes)
    return;
  die_forget_undo ();
  confirm (warning, "Go on?");
  die_add_undo (report_death, NULL);
}

static void
warn_of_trouble (bool is_set_back)
{
  g_autofree struct backup_keep *keep = backup_parse_keep ();
  const char *control = options.dry_run ? NULL : socket_path;

  if (retention_total (keep) > MOST_SNAPSHOTS)
    tell_warning (control,
                  "the rule %s keeps up to %u snapshots, but the log has room for about %d; narrow "
                  "it, or use 'dmioctl backup --keep'",
                  options.keep, retention_total (keep), MOST_SNAPSHOTS);
  if (is_set_back)
    tell_warning (control, "the last snapshot has a time in the future; check the clock");
}

char *
snapshot_rule_begin (snapshot_ask *ask, const struct server *s)
{
  struct timed next = { .point = retention_local ((int64_t)(clock_date () / NSEC_PER_SEC)),
                        .state = WHOLE };

  if (!options.dry_run)
    die_add_undo (report_death, NULL);

  g_autoptr (GArray) list = list_timed (ask, s, NULL);
  const struct timed last =
    list->len > 0 ? *TIMED (list, list->len - 1) : (struct timed){ .setbacks = 0 };
  const bool is_set_back = last.point.time > next.point.time + TOLERANCE;
  warn_of_trouble (is_set_back);
  next.setbacks = last.setbacks + is_set_back;
  if (!is_set_back) /* the new one has to come last */
    next.point.time = MAX (next.point.time, last.point.time + 1);
  if (options.dry_run)
    preview (ask, s, list, &next);
  else {
    g_autoptr (GArray) unwanted = list_unwanted (list, &next);

    confirm_narrowing (list, &next);
    prune (ask, s, list, unwanted->len == 0);
  }
  return name_of (&next);
}

bool
snapshot_rule_frees_room (snapshot_ask *ask, const struct server *s, const char *name)
{
  struct timed next = { .state = WHOLE };

  parse_name (name, &next);

  g_autoptr (GArray) list = list_timed (ask, s, &next), unwanted = list_unwanted (list, &next);
  return unwanted->len > 0;
}

void
snapshot_rule_end (snapshot_ask *ask, const struct server *s, const char *name)
{
  struct timed made = { .setbacks = 0 };

  die_add_undo (report_death, NULL);
  parse_name (name, &made);

  g_autoptr (GArray) list = list_timed (ask, s, &made);
  /* A damaged one has not freed the place that the log has lent. */
  prune (ask, s, list, list->len > 0 && TIMED (list, list->len - 1)->state == DAMAGED);
}
