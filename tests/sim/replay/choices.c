/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See choices.h. */

#include <config.h>

#include <inttypes.h>
#include <string.h>

#include "choices.h"

static const struct unit {
  const char *name;
  uint64_t nsec;
} units[] = { { "s", SECOND }, { "ms", MSEC }, { "us", USEC } };

bool *
act_mark (void)
{
  static bool of_no_act;

  return act_current () != NULL ? &act_current ()->has_struck : &of_no_act;
}

void
act_is_unfit (void)
{
  if (act_current () != NULL)
    act_current ()->is_unfit = true;
}

const char *
choice_key (char *buffer, const char *key, unsigned int number)
{
  g_snprintf (buffer, MAX_NAME, "%s-%u", key, number);
  return buffer;
}

/* The linker defines these. */
extern const char *const first_key[] __asm__ ("__start_sim_keys");
extern const char *const end_of_keys[] __asm__ ("__stop_sim_keys");

bool
choice_exists (const char *key)
{
  /* These reach CHOOSE only in a variable. */
  static const char *const passed_on[] = { "asked-on", "for", "on", "other", NULL };
  const char *dash = strrchr (key, '-');
  const bool is_numbered =
    dash != NULL && g_ascii_string_to_unsigned (dash + 1, 10, 0, UINT_MAX, NULL, NULL);
  g_autofree char *stem = is_numbered ? g_strndup (key, dash - key) : g_strdup (key);
  g_autofree char *quoted = g_strdup_printf ("\"%s\"", stem),
                  *whole = g_strdup_printf ("\"%s\"", key);

  for (const char *const *text = first_key; text < end_of_keys; text++)
    if (strstr (*text, quoted) != NULL || strstr (*text, whole) != NULL)
      return true;
  return g_strv_contains (passed_on, stem);
}

bool
choice_is_open (const struct choice *c)
{
  const struct act *a = act_current ();

  return a == NULL || ((a->is_new || c->fallback == ANY) && act_find (a, c->key) == NULL);
}

enum sim_stream
choice_stream (void)
{
  return act_current () != NULL && act_current ()->is_new ? STREAM_FAULTS : STREAM_DEVICES;
}

/*----------------------------------------------------------------------
 * From a value to a word
 */

static uint64_t
round_time (uint64_t nsec)
{
  uint64_t step = USEC;

  while (nsec / step >= 1000)
    step *= 10;
  return nsec / step * step;
}

static void
format (const struct choice *c, uint64_t value, char *text)
{
  const struct unit *unit = units;

  switch (c->type) {
  case CHOICE_FLAG:
    g_strlcpy (text, value != 0 ? "" : "no", MAX_NAME);
    break;
  case CHOICE_NUMBER:
    g_snprintf (text, MAX_NAME, "%" PRIu64, value);
    break;
  case CHOICE_TIME:
    while (value % unit->nsec != 0)
      unit++;
    g_snprintf (text, MAX_NAME, "%" PRIu64 "%s", value / unit->nsec, unit->name);
    break;
  case CHOICE_NAME:
    g_strlcpy (text, c->names[value], MAX_NAME);
    break;
  }
}

uint64_t
choice_record (const struct choice *c, uint64_t value)
{
  struct act *a = act_current ();
  char text[MAX_NAME];

  if (a == NULL || !a->is_new)
    return value;
  format (c, c->type == CHOICE_TIME ? round_time (value) : value, text);
  if (act_append (a, c->key, text) == NULL)
    sim_fail ("the act %s has too many choices", a->name);
  return choice_read (c);
}

/*----------------------------------------------------------------------
 * From a word to a value
 */

/* Returns ANY if TEXT is no value. */
static uint64_t
parse (const struct choice *c, const char *text)
{
  char *end;
  const uint64_t number = g_ascii_strtoull (text, &end, 10);

  if (c->type == CHOICE_FLAG)
    return text[0] == '\0' ? 1 : strcmp (text, "no") == 0 ? 0 : ANY;
  for (uint64_t i = 0; c->type == CHOICE_NAME && i <= c->most; i++)
    if (strcmp (text, c->names[i]) == 0)
      return i;
  if (end == text || number > UINT32_MAX)
    return ANY;
  for (size_t i = 0; c->type == CHOICE_TIME && i < G_N_ELEMENTS (units); i++)
    if (strcmp (end, units[i].name) == 0)
      return number * units[i].nsec;
  return c->type == CHOICE_NUMBER && *end == '\0' ? number : ANY;
}

static void
refuse (const struct choice *c, const struct word *w)
{
  static const char *const wanted[] = { "no value", "a number", "a time such as 5s, 20ms or 300us",
                                        "one of:" };
  GString *text = g_string_new (wanted[c->type]);

  for (uint64_t i = 0; c->type == CHOICE_NAME && i <= c->most; i++)
    g_string_append_printf (text, " %s", c->names[i]);
  usage_error ("%s %s=%s: this word takes %s", act_current ()->name, w->key, w->value, text->str);
}

uint64_t
choice_read (const struct choice *c)
{
  struct word *w = act_find (act_current (), c->key);

  if (w == NULL)
    return c->fallback;

  const uint64_t value = parse (c, w->value);

  if (value == ANY)
    refuse (c, w);
  w->is_default = act_current ()->is_new && value == c->fallback && (!w->is_used || w->is_default);
  w->is_used = true;
  if (value < c->least || value > c->most)
    act_is_unfit ();
  return CLAMP (value, c->least, c->most);
}
