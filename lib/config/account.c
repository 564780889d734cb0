/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <grp.h>
#include <pwd.h>
#include <stdint.h>
#include <string.h>

#include "config/account.h"
#include "config/owner.h"

/* For the entry of a group, with all its members. */
#define ENTRY_BYTES (1 << 20)

/* The analyser does not know g_autofree.  NOLINTBEGIN(clang-analyzer-unix.Malloc) */
static bool
find_id (const char *name, bool is_group, id_t *id, char **error)
{
  g_autofree char *buffer = g_malloc (ENTRY_BYTES);
  struct passwd user, *found_user = NULL;
  struct group group, *found_group = NULL;
  guint64 number;

  if (is_group && getgrnam_r (name, &group, buffer, ENTRY_BYTES, &found_group) == 0 &&
      found_group != NULL)
    *id = group.gr_gid;
  else if (!is_group && getpwnam_r (name, &user, buffer, ENTRY_BYTES, &found_user) == 0 &&
           found_user != NULL)
    *id = user.pw_uid;
  else if (g_ascii_string_to_unsigned (name, 10, 0, UINT32_MAX - 1, &number, NULL))
    *id = number;
  else
    return refuse (error, "there is no %s '%s' on this host; give USER, USER:GROUP or :GROUP",
                   is_group ? "group" : "user", name);
  return true;
}
/* NOLINTEND(clang-analyzer-unix.Malloc) */

bool
account_parse (const char *text, struct account *account, char **error)
{
  const char *colon = strchr (text, ':');
  g_autofree char *user = g_strndup (text, strcspn (text, ":"));

  *account = (struct account){ (uid_t)-1, (gid_t)-1 };
  return (colon == text || find_id (user, false, &account->user, error)) &&
         (colon == NULL || find_id (colon + 1, true, &account->group, error));
}
