/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "csi/call.h"
#include "tool/dmioctl-value.h"

static GMutex lock; /* owns the lists; a leaf */
static GSList *claimed, *wanted;

void
call_clear (struct call *c)
{
  call_release (c);
  g_clear_pointer (&c->request, g_variant_unref);
  g_clear_pointer (&c->reply, g_variant_unref);
  g_clear_pointer (&c->message, g_free);
}

bool
call_fail (struct call *c, enum call_code code, const char *format, ...)
{
  va_list arguments;

  if (c->code != CALL_OK)
    return false;
  va_start (arguments, format);
  c->code = code;
  c->message = g_strdup_vprintf (format, arguments);
  va_end (arguments);
  return false;
}

bool
call_reply (struct call *c, GVariant *reply)
{
  c->reply = g_variant_ref_sink (reply);
  return true;
}

const char *
call_need (struct call *c, const char *field)
{
  const char *text = value_get_string (c->request, field);

  return *text != '\0' || call_fail (c, CALL_INVALID_ARGUMENT, "the request has no %s", field) ?
           text :
           NULL;
}

bool
call_claim (struct call *c, const char *name)
{
  g_autoptr (GMutexLocker) locker = g_mutex_locker_new (&lock);

  const GSList *other = g_slist_find_custom (claimed, name, (GCompareFunc)strcmp);
  if (other != NULL && g_slist_find (wanted, other->data) == NULL)
    wanted = g_slist_prepend (wanted, other->data);
  if (other != NULL)
    return call_fail (c, CALL_ABORTED, "another call is at work on '%s'; try again", name);
  c->claims = g_slist_prepend (c->claims, g_strdup (name));
  claimed = g_slist_prepend (claimed, c->claims->data);
  return true;
}

void
call_release (struct call *c)
{
  g_autoptr (GMutexLocker) locker = g_mutex_locker_new (&lock);

  for (const GSList *each = c->claims; each != NULL; each = each->next) {
    claimed = g_slist_remove (claimed, each->data);
    wanted = g_slist_remove (wanted, each->data);
  }
  g_clear_slist (&c->claims, g_free);
}

bool
call_is_in_the_way (const struct call *c)
{
  g_autoptr (GMutexLocker) locker = g_mutex_locker_new (&lock);

  return c->claims != NULL && g_slist_find (wanted, c->claims->data) != NULL;
}
