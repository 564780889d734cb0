/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <sys/stat.h>

#include "base/path.h"
#include "base/value.h"
#include "cluster/known-machines.h"
#include "config/params.h"
#include "devices/write-gate.h"
#include "tool/confirm.h"
#include "tool/create/new-file.h"
#include "tool/die.h"
#include "tool/dmioctl-server.h"
#include "tool/dmioctl-value.h"
#include "tool/machines/known.h"
#include "tool/names.h"
#include "tool/options.h"

static struct {
  char *path;
  struct stat st;
} made;

static void
remove_file (void *unused)
{
  if (write_gate_remove (made.path, &made.st) != 0)
    note ("%s is left behind", made.path);
}

static uint64_t
choose_size (GIOStream *stream)
{
  g_autoptr (GVariant) status = call (stream, "status", no_params ());
  const uint64_t least = value_get_number (status, "size");
  uint64_t size = least;
  const char *why = options.size != NULL ? value_parse_size (options.size, &size) : NULL;

  if (why != NULL)
    die ("--size %s: %s; give a size such as 10G", options.size, why);
  if (size < least)
    die ("--size %s is less than the volume, which has %" PRIu64 " bytes; --create takes that size",
         options.size, least);
  return (size + DM_IO_SECTOR_SIZE - 1) / DM_IO_SECTOR_SIZE * DM_IO_SECTOR_SIZE;
}

bool
new_file_is_wanted (void)
{
  return options.create || options.size != NULL;
}

void
new_file_refuse_setting (const char *mirror, const char *text)
{
  const char *key;

  for (unsigned int i = 0; (key = params_setting (i)) != NULL; i++)
    if (g_str_has_prefix (text, key) && text[strlen (key)] == '=' &&
        !g_file_test (text, G_FILE_TEST_EXISTS))
      die ("'%s' is a setting, not a place: run 'dmioctl%s%s set %s' afterwards, or write ./%s for "
           "a file",
           text, mirror != NULL ? " -m " : "", mirror ?: "", text, text);
}

/* True if WORD is the host of a machine on this host's list, with or without its port. */
static bool
names_machine (const char *word)
{
  g_autofree char *error = NULL, *typed = g_strconcat ("nbd://", word, NULL);
  g_autoptr (GPtrArray) machines = known_try_to_read (&error);
  g_autoptr (GUri) meant = g_uri_parse (typed, G_URI_FLAGS_NONE, NULL);

  for (guint i = 0; meant != NULL && machines != NULL && i < machines->len; i++) {
    const struct known_machine *m = machines->pdata[i];
    g_autoptr (GUri) known = g_uri_parse (m->address, G_URI_FLAGS_PARSE_RELAXED, NULL);

    if (known != NULL &&
        g_ascii_strcasecmp (g_uri_get_host (known) ?: "", g_uri_get_host (meant) ?: "/") == 0)
      return true;
  }
  return false;
}

static bool
names_mirror (const char *word)
{
  g_autofree char *name = g_strndup (word, strcspn (word, "@"));
  g_autoptr (Mirror) mirror = mirror_check_name (name) == NULL ? mirror_new (name) : NULL;

  return mirror != NULL && mirror_is_known (mirror);
}

void
new_file_confirm_word (const char *text)
{
  g_autofree char *word = g_strndup (text, strcspn (text, ",")), *warning = NULL;

  if (*word == '\0' || strchr (word, '/') != NULL || g_file_test (word, G_FILE_TEST_EXISTS))
    return;
  if (names_machine (word))
    warning = g_strdup_printf ("'%s' is taken for the new file ./%s; the machine of that name has "
                               "an address that 'dmioctl machine list' shows, such as nbds://%s",
                               word, word, word);
  else if (names_mirror (word))
    warning =
      g_strdup_printf ("'%s' is taken for the new file ./%s, and not for the %s of that name", word,
                       word, strchr (word, '@') != NULL ? "snapshot" : "mirror");
  if (warning != NULL && (options.yes || !confirm (warning, "Make that file?")))
    note ("%s", warning);
}

void
new_file_make (GIOStream *stream, const char *text)
{
  const struct stat like = { .st_mode = S_IRUSR | S_IWUSR, .st_uid = -1, .st_gid = -1 };
  g_autofree char *error = NULL;

  if (!new_file_is_wanted ())
    return;
  new_file_refuse_setting (mirror_option, text);
  new_file_confirm_word (text);

  const uint64_t size = choose_size (stream);
  AUTO_SPEC *spec = spec_parse_region (text, &error);

  if (spec == NULL)
    die ("%s", error);
  if (lstat (spec->absolute, &made.st) == 0)
    return;

  g_autofree char *path = spec_canonical_path (spec);

  if (spec->is_uri || spec->has_sector || spec->has_count || path_is_among_devices (path) ||
      text[strspn (text, "0123456789")] == '\0')
    die ("'%s': --create and --size make only whole files; name one, or leave them out", text);

  const int r = write_gate_create (spec->absolute, size, &like);

  if (r != 0 || lstat (spec->absolute, &made.st) == -1)
    die ("%s: cannot be made: %s; name another place", spec->absolute, g_strerror (r ?: errno));
  made.path = g_strdup (spec->absolute);
  die_add_undo (remove_file, NULL);
}
