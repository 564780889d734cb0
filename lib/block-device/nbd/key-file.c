/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/small-file.h"
#include "block-device/file/open-file.h"
#include "block-device/nbd/key-file.h"

#define SECRET_BYTES 32
#define MAX_BYTES (1 << 20)
#define BYTE_ORDER_MARK "\xef\xbb\xbf"

#define REFUSE(error, ...) (*(error) = g_strdup_printf (__VA_ARGS__), false)

/*----------------------------------------------------------------------
 * Keys
 */

char *
key_new (unsigned int generation)
{
  unsigned char secret[SECRET_BYTES];

  if (getrandom (secret, sizeof secret, 0) != sizeof secret)
    return NULL;

  GString *key = g_string_new (KEY_USER);

  if (generation > 1)
    g_string_append_printf (key, "-%u-%08x", generation, g_random_int ());
  g_string_append_c (key, ':');
  for (size_t i = 0; i < sizeof secret; i++)
    g_string_append_printf (key, "%02x", secret[i]);
  return g_string_free (key, FALSE);
}

/* NULL if LINE is no key. */
static const char *
secret_of (const char *line)
{
  const char *colon = strchr (line, ':');
  const size_t n = colon != NULL ? strspn (colon + 1, G_CSET_DIGITS "abcdefABCDEF") : 0;

  return n > 0 && n % 2 == 0 && colon[1 + n] == '\0' && colon > line && *line != '#' ? colon + 1 :
                                                                                       NULL;
}

unsigned int
key_generation (const char *line)
{
  if (secret_of (line) == NULL)
    return 0;
  if (g_str_has_prefix (line, KEY_USER ":"))
    return 1;
  if (!g_regex_match_simple ("^" KEY_USER "-[1-9][0-9]{0,8}-[0-9a-f]{8}:", line, G_REGEX_RAW, 0))
    return 0;
  return g_ascii_strtoull (line + strlen (KEY_USER "-"), NULL, 10);
}

char *
key_user (const char *key)
{
  return g_strndup (key, strcspn (key, ":"));
}

bool
key_has_same_secret (const char *key, const char *other)
{
  return g_ascii_strcasecmp (secret_of (key), secret_of (other)) == 0;
}

/*----------------------------------------------------------------------
 * Lines
 */

static char *
clean_line (char *line)
{
  g_auto (GStrv) halves = g_strsplit (g_strstrip (line), ":", 2);
  g_autofree char *key = g_strv_length (halves) == 2 ?
                           g_strconcat (g_strstrip (halves[0]), ":", g_strstrip (halves[1]), NULL) :
                           NULL;

  return key != NULL && secret_of (key) != NULL ? g_steal_pointer (&key) : g_strdup (line);
}

static GPtrArray *
split (const char *text)
{
  g_auto (GStrv) raw = g_strsplit_set (
    g_str_has_prefix (text, BYTE_ORDER_MARK) ? text + strlen (BYTE_ORDER_MARK) : text, "\r\n", -1);
  GPtrArray *lines = g_ptr_array_new_with_free_func (g_free);

  for (char **line = raw; *line != NULL; line++)
    if (*g_strstrip (*line) != '\0')
      g_ptr_array_add (lines, clean_line (*line));
  return lines;
}

static char *
join (const GPtrArray *lines)
{
  GString *text = g_string_new (NULL);

  for (unsigned int i = 0; i < lines->len; i++)
    g_string_append_printf (text, "%s\n", (const char *)lines->pdata[i]);
  return g_string_free (text, FALSE);
}

static const char *
find_user (const GPtrArray *lines, const char *user)
{
  for (unsigned int i = 0; user != NULL && i < lines->len; i++) {
    const char *line = lines->pdata[i];

    if (g_str_has_prefix (line, user) && line[strlen (user)] == ':' && secret_of (line) != NULL)
      return line;
  }
  return NULL;
}

/* Without a user, libnbd goes by the login name. */
const char *
key_file_choose (const GPtrArray *lines, const char *user)
{
  const char *first = NULL, *named = find_user (lines, user                   ?:
                                                         g_getenv ("LOGNAME") ?:
                                                                                g_get_user_name ());

  if (user != NULL ? strcmp (user, KEY_USER) != 0 : named != NULL && key_generation (named) == 0)
    return named;
  for (unsigned int i = 0; i < lines->len; i++)
    if (key_generation (lines->pdata[i]) != 0)
      return lines->pdata[i];
    else if (first == NULL && secret_of (lines->pdata[i]) != NULL)
      first = lines->pdata[i];
  return user == NULL ? first : NULL;
}

bool
key_file_append (GPtrArray *lines, const char *key, char **error)
{
  g_autofree char *user = key_user (key);
  const char *there = find_user (lines, user);

  if (key_generation (key) == 0)
    return REFUSE (error, "that is no key of dmioctl");
  if (there == NULL)
    g_ptr_array_add (lines, g_strdup (key));
  return there == NULL || key_has_same_secret (there, key) ||
         REFUSE (error, "the user '%s' has another key; correct or remove that line", user);
}

bool
key_file_prefer (GPtrArray *lines, const char *key, char **error)
{
  g_autofree char *user = key_user (key);
  unsigned int i;

  if (!key_file_append (lines, key, error))
    return false;
  g_ptr_array_find (lines, find_user (lines, user), &i);
  g_ptr_array_insert (lines, 0, g_ptr_array_steal_index (lines, i));
  return true;
}

bool
key_file_keep_only (GPtrArray *lines, const char *key, char **error)
{
  g_autofree char *user = key_user (key);
  const char *there = find_user (lines, user);

  if (key_generation (key) == 0 || there == NULL || !key_has_same_secret (there, key))
    return REFUSE (error, "it lacks the key that is to stay; run 'dmioctl key rotate' first");
  for (unsigned int i = 0; i < lines->len; i++)
    if (key_generation (lines->pdata[i]) > key_generation (key))
      return REFUSE (error, "it has a newer key; run 'dmioctl key rotate' again");
  for (unsigned int i = lines->len; i-- > 0;)
    if (key_generation (lines->pdata[i]) != 0)
      g_ptr_array_remove_index (lines, i);
  if (strcmp (user, KEY_USER) != 0)
    g_ptr_array_insert (lines, 0, g_strconcat (KEY_USER ":", secret_of (key), NULL));
  g_ptr_array_insert (lines, 0, g_strdup (key));
  return true;
}

/*----------------------------------------------------------------------
 * Files
 */

static char *
read_text (const char *path, char **error)
{
  char *text = NULL;
  size_t length;
  const int r = small_file_read (path, MAX_BYTES, &text, &length);

  if (r < 0) {
    *error = g_strdup_printf ("the key file %s cannot be read: %s", path, g_strerror (-r));
    errno = -r;
  }
  return r < 0 ? NULL : text;
}

GPtrArray *
key_file_read (const char *path, char **error)
{
  g_autofree char *text = read_text (path, error);

  return text != NULL ? split (text) : NULL;
}

/* A group that gives no other access than everybody has need not be kept. */
static bool
copy_owner (int fd, const struct stat *like)
{
  struct stat st;

  if (fstat (fd, &st) == -1)
    return false;
  return (st.st_uid == like->st_uid && st.st_gid == like->st_gid) ||
         fchown (fd, like->st_uid, like->st_gid) == 0 ||
         (st.st_uid == like->st_uid && (like->st_mode & S_IRWXG) >> 3 == (like->st_mode & S_IRWXO));
}

static bool
fill (int fd, const char *text, const struct stat *like)
{
  errno = ENOSPC;
  return write (fd, text, strlen (text)) == (ssize_t)strlen (text) &&
         fchmod (fd, like->st_mode & ACCESSPERMS) == 0 && fsync (fd) == 0;
}

/* The new file has a fixed name, so that a process that is killed leaves at most one. */
static bool
replace (const char *path, const char *text, char **error)
{
  g_autofree char *new = g_strconcat (path, ".dmnew", NULL);
  struct stat st;

  unlink (new);

  const int fd = open (new, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
  const bool is_open = fd != -1 && stat (path, &st) == 0,
             is_owned = is_open && copy_owner (fd, &st);
  const bool ok = is_owned && fill (fd, text, &st) && rename (new, path) == 0;
  const int err = ok ? -open_file_sync_directory (path) : errno;

  if (fd != -1)
    close (fd);
  if (!ok)
    unlink (new);
  if (is_open && !is_owned)
    return REFUSE (error,
                   "the key file %s cannot be written with its owner %u and group %u: %s; "
                   "'chown %u:%u' it, or give the process that group, as with SupplementaryGroups=",
                   path, st.st_uid, st.st_gid, g_strerror (err), geteuid (), getegid ());
  return err == 0 ||
         REFUSE (error, "the key file %s cannot be written: %s", path, g_strerror (err));
}

static bool
change (const char *path, key_file_edit *edit, const char *key, char **error)
{
  g_autofree char *before = read_text (path, error), *why = NULL;
  g_autoptr (GPtrArray) lines = before != NULL ? split (before) : NULL;

  if (lines == NULL)
    return false;
  if (edit != NULL && !edit (lines, key, &why))
    return REFUSE (error, "the key file %s stays as it is: %s", path, why);

  g_autofree char *after = join (lines);

  return strcmp (before, after) == 0 || replace (path, after, error);
}

bool
key_file_tidy (const char *path, char **error)
{
  g_autofree char *text = read_text (path, error);

  if (text == NULL)
    return false;

  g_autoptr (GPtrArray) lines = split (text);
  g_autofree char *tidy = join (lines);

  return lines->len == 0 || strcmp (text, tidy) == 0 || key_file_change (path, NULL, NULL, error);
}

/* The file itself is replaced, so its directory has the lock. */
bool
key_file_change (const char *path, key_file_edit *edit, const char *key, char **error)
{
  char *real = realpath (path, NULL);
  g_autofree char *directory = real != NULL ? g_path_get_dirname (real) : NULL;
  const int fd = real != NULL ? open (directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
  const bool ok = fd != -1 && flock (fd, LOCK_EX) == 0 ?
                    change (real, edit, key, error) :
                    REFUSE (error, "the key file %s cannot be read: %s", path, g_strerror (errno));

  if (fd != -1)
    close (fd);
  free (real);
  return ok;
}
