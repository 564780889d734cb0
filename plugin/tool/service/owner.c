/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/account.h"
#include "tool/die.h"
#include "tool/service/owner.h"
#include "tool/dmioctl-server.h"
#include "tool/rpc-client.h"
#include "tool/dmioctl-value.h"

void
owner_check (const char *owner)
{
  g_autofree char *error = NULL;
  struct account account;

  if (!account_parse (owner, &account, &error))
    die ("--owner %s: %s", owner, error);
  if (geteuid () != 0 && account.user != (uid_t)-1 && account.user != geteuid ())
    die ("--owner %s: only root can give a socket to another user; use sudo", owner);
}

char *
owner_of_socket (const struct mirror *mirror)
{
  struct stat st;

  if (lstat (mirror->socket, &st) == -1)
    return NULL;

  const bool has_group = st.st_mode & S_IWGRP && st.st_gid != getegid ();
  const struct passwd *user = getpwuid (st.st_uid);
  const struct group *group = has_group ? getgrgid (st.st_gid) : NULL;
  g_autofree char *uid = g_strdup_printf ("%u", st.st_uid),
                  *gid = g_strdup_printf ("%u", st.st_gid);

  if (st.st_uid == geteuid () && !has_group)
    return NULL;
  return g_strjoin (":", user != NULL ? user->pw_name : uid,
                    group != NULL ? group->gr_name :
                    has_group     ? gid :
                                    NULL,
                    NULL);
}

static bool
is_same (const char *one, const char *other)
{
  g_autofree char *error = NULL;
  struct account a, b;

  return account_parse (one, &a, &error) && account_parse (other, &b, &error) &&
         (a.user != (uid_t)-1 ? a.user : geteuid ()) == b.user && a.group == b.group;
}

void
owner_keep (const struct mirror *mirror, const char *owner)
{
  g_autoptr (GVariant) status = owner != NULL ? survey_status (mirror, 1) : NULL;
  g_autoptr (GVariant) settings =
    status != NULL ? g_variant_lookup_value (status, "settings", G_VARIANT_TYPE_VARDICT) : NULL;
  g_autofree char *setting = g_strconcat ("owner=", owner, NULL), *error = NULL;

  if (settings == NULL || is_same (value_get_string (settings, "owner") ?: "", owner))
    return;

  g_autoptr (GVariant) result =
    try_to_call_mirror (mirror, "set", g_variant_new_parsed ("{'setting': <%s>}", setting), &error);

  if (result != NULL)
    note ("the socket had been given to %s, which is recorded now: %s", owner, setting);
  else
    note ("the socket had been given to %s, but that cannot be recorded: %s", owner, error);
}
