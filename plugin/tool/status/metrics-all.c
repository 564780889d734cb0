/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* All samples of a family have to follow its comments, and these may stand only once.  Servers of
 * different releases have different families.
 */

#include <config.h>

#include <string.h>

#include "tool/status/status-private.h"
#include "tool/rpc-client.h"
#include "tool/dmioctl-value.h"

#define TYPE_LINE "# TYPE "

struct families {
  GPtrArray *texts;    /* GString: comments and samples, in the order of their first appearance */
  GHashTable *by_name; /* the same */
};

static GString *
find_family (struct families *all, const char *type_line, bool *is_new)
{
  const char *const begin = type_line + strlen (TYPE_LINE);
  g_autofree char *name = g_strndup (begin, strcspn (begin, " "));
  GString *family = g_hash_table_lookup (all->by_name, name);

  *is_new = family == NULL;
  if (family == NULL) {
    family = g_string_new (NULL);
    g_ptr_array_add (all->texts, family);
    g_hash_table_insert (all->by_name, g_steal_pointer (&name), family);
  }
  return family;
}

static void
append_sample (GString *family, const char *line, const char *mirror)
{
  const int length = (int)strcspn (line, "{ ");
  const char *const rest = line + length;

  g_string_append_printf (family, "%.*s{mirror=\"%s\"%s%s\n", length, line, mirror,
                          rest[0] == '{' ? "," : "}", rest[0] == '{' ? rest + 1 : rest);
}

static void
add_text (struct families *all, const char *text, const char *mirror)
{
  g_auto (GStrv) lines = g_strsplit (text, "\n", 0);
  GString *family = NULL;
  bool is_new = false;

  for (char *const *line = lines; *line != NULL; line++) {
    if (g_str_has_prefix (*line, TYPE_LINE))
      family = find_family (all, *line, &is_new);
    if (family == NULL || **line == '\0' || strcmp (*line, "# EOF") == 0)
      continue;
    if (**line != '#')
      append_sample (family, *line, mirror);
    else if (is_new)
      g_string_append_printf (family, "%s\n", *line);
  }
}

static char *
merge (GPtrArray *answers)
{
  struct families all = {
    .texts = g_ptr_array_new (),
    .by_name = g_hash_table_new_full (g_str_hash, g_str_equal, g_free, NULL),
  };
  GString *merged =
    g_string_new (TYPE_LINE "dmio_up gauge\n"
                            "# HELP dmio_up 1 if the server of a known mirror runs and answers.\n");

  for (unsigned int i = 0; i < answers->len; i++) {
    const struct answer *answer = answers->pdata[i];
    const char *text = answer->result != NULL ? value_get_string (answer->result, "text") : NULL;

    append_sample (merged, text != NULL ? "dmio_up 1" : "dmio_up 0", answer->mirror->name);
    if (text != NULL)
      add_text (&all, text, answer->mirror->name);
  }
  for (unsigned int i = 0; i < all.texts->len; i++) {
    g_autoptr (GString) family = all.texts->pdata[i];

    g_string_append (merged, family->str);
  }
  g_ptr_array_unref (all.texts);
  g_hash_table_unref (all.by_name);
  return g_string_free (g_string_append (merged, "# EOF\n"), FALSE);
}

char *
merge_metrics (char **error)
{
  g_autoptr (GPtrArray) mirrors = mirrors_try_to_list (error);
  g_autoptr (GPtrArray) answers =
    mirrors != NULL ? rpc_client_ask_all (mirrors, "metrics", SURVEY_PATIENCE) : NULL;

  return answers != NULL ? merge (answers) : NULL;
}
