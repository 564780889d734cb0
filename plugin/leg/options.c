/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "base/path.h"
#include "base/value.h"
#include "leg/leg-private.h"
#include "request/listener.h"
#include "request/request.h"
#include "text/log.h"

#define MOST_REPLICAS 1000000
#define LONGEST_ZONE 63

#define CLOSED                                                                                     \
  "with dir=, whoever reaches the port could read and overwrite all volumes; make a key with "     \
  "'dmioctl keygen' and give nbdkit --tls=require --tls-psk=FILE, or say trusted-network=yes"

static bool
set_path (const char *key, const char *value, char **path)
{
  if (*path != NULL) {
    report_error ("%s= is given twice; each file needs a server of its own, or use one dir=", key);
    return false;
  }
  *path = path_absolute (value, NULL);
  return true;
}

static bool
set_terms (struct options *o, const char *value)
{
  if (!value_is_setting (value))
    return set_path ("terms", value, &o->terms);
  report_error ("terms=%s: this looks like a setting, but the term is always kept; name a file "
                "(./%s is one of that name), or leave out terms= to keep it beside the file that "
                "is served",
                value, value);
  return false;
}

/* The next functions return what is wrong with VALUE, or NULL. */
static const char *
set_direct (struct options *o, const char *value)
{
  bool on = false;
  const char *why = value_parse_bool (value, &on);

  o->dir.direct = on ? DM_BDEV_DIRECT : DM_BDEV_BUFFERED;
  return why;
}

static const char *
set_max_replicas (struct options *o, const char *value)
{
  guint64 n;

  if (!g_ascii_string_to_unsigned (value, 10, 1, MOST_REPLICAS, &n, NULL))
    return "give a number from 1 to " G_STRINGIFY (MOST_REPLICAS);
  o->dir.max_replicas = n;
  return NULL;
}

static const char *
set_max_size (struct options *o, const char *value)
{
  const char *why = value_parse_size (value, &o->dir.max_size);

  return why == NULL && o->dir.max_size == 0 ? "give a size such as 500G" : why;
}

static const char *
set_keep_free (struct options *o, const char *value)
{
  if (!g_regex_match_simple ("^[0-9]{1,2}%\\z", value, G_REGEX_RAW, 0))
    return "give a part of the file system from 0% to 99%";
  o->dir.keep_free = g_ascii_strtoull (value, NULL, 10);
  return NULL;
}

static const char *
set_key_file (struct options *o, const char *value)
{
  g_autofree char *used = listener_key_file ();
  struct stat named, st;

  g_free (o->key_file);
  o->key_file = path_absolute (value, NULL);
  if (used == NULL || !listener_authenticates () || stat (used, &st) == -1 ||
      stat (o->key_file, &named) == -1 || st.st_dev != named.st_dev || st.st_ino != named.st_ino)
    return "give nbdkit --tls=require, and the same existing file with --tls-psk";
  return NULL;
}

static const char *
set_metrics (struct options *o, const char *value)
{
  if (o->metrics != NULL)
    return "give only one address";
  o->metrics = g_strdup (value);
  return NULL;
}

static const char *
set_zone (struct options *o, const char *value)
{
  const size_t n = strspn (value, G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS ".-_");

  if (o->dir.zone != NULL)
    return "give only one zone";
  if (n == 0 || n > LONGEST_ZONE || value[n] != '\0')
    return "give a name of up to " G_STRINGIFY (LONGEST_ZONE) " letters, digits, '.', '-' and '_'";
  o->dir.zone = g_strdup (value);
  return NULL;
}

bool
options_set (struct options *o, const char *key, const char *value)
{
  const char *why;

  if (value_is (key, "file"))
    return set_path ("file", value, &o->file);
  if (value_is (key, "dir"))
    return set_path ("dir", value, &o->dir.path);
  if (value_is (key, "terms"))
    return set_terms (o, value);

  if (value_is (key, "direct"))
    why = set_direct (o, value);
  else if (value_is (key, "trusted-network"))
    why = value_parse_bool (value, &o->is_trusted);
  else if (value_is (key, "key-file"))
    why = set_key_file (o, value);
  else if (value_is (key, "metrics"))
    why = set_metrics (o, value);
  else if (value_is (key, "zone"))
    why = set_zone (o, value);
  else if (value_is (key, "max-replicas"))
    why = set_max_replicas (o, value);
  else if (value_is (key, "keep-free"))
    why = set_keep_free (o, value);
  else if (value_is (key, "max-size"))
    why = set_max_size (o, value);
  else {
    report_error ("unknown parameter '%s'; known are file=PATH, direct=on|off and terms=FILE; and "
                  "dir=DIRECTORY, key-file=FILE, trusted-network=yes, metrics=[IP:]PORT, "
                  "zone=NAME, keep-free=N%%, max-replicas=N and max-size=SIZE",
                  key);
    return false;
  }
  if (o->only_for_dir == NULL && !value_is (key, "direct"))
    o->only_for_dir = g_strdup (key);
  if (why != NULL)
    report_error ("%s=%s: %s", key, value, why);
  return why == NULL;
}

bool
options_complete (struct options *o)
{
  const bool has_dir = o->dir.path != NULL;

  if (o->dir.max_replicas == 0)
    o->dir.max_replicas = DIRECTORY_MAX_REPLICAS;
  if (o->dir.max_size == 0)
    o->dir.max_size = DIRECTORY_MAX_SIZE;

  if (!has_dir && o->file == NULL)
    report_error ("no file was given; name a file or block device, for example: nbdkit dmio-leg "
                  "a.img; or dir=DIRECTORY");
  else if (has_dir && (o->file != NULL || o->terms != NULL))
    report_error ("%s= has no meaning with dir=; leave out one of them",
                  o->file != NULL ? "file" : "terms");
  else if (!has_dir && o->only_for_dir != NULL)
    report_error ("%s= has no meaning without dir=; leave it out", o->only_for_dir);
  else if (has_dir && !o->is_trusted && listener_is_tcp () && !listener_authenticates ())
    report_error (CLOSED);
  else
    return true;
  return false;
}

void
options_clear (struct options *o)
{
  g_free (o->file);
  g_free (o->terms);
  g_free (o->metrics);
  g_free (o->key_file);
  g_free (o->dir.path);
  g_free (o->dir.zone);
  g_free (o->only_for_dir);
}

/* The command line does not show what kind of socket nbdkit was handed. */
bool
options_admit (const struct options *o)
{
  struct sockaddr_storage peer = { .ss_family = AF_UNSPEC };
  socklen_t length = sizeof peer;

  if (o->dir.path == NULL || o->is_trusted || (nbdkit_is_tls () == 1 && listener_authenticates ()))
    return true;
  if (nbdkit_peer_name ((struct sockaddr *)&peer, &length) == 0 && peer.ss_family == AF_UNIX)
    return true;
  report_error ("a client is refused: " CLOSED);
  return false;
}
