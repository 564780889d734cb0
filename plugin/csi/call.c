/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <string.h>

#include "csi/call.h"
#include "tool/dmioctl-value.h"

#define WAIT_USEC (30 * G_USEC_PER_SEC)

static GMutex lock; /* owns the lists; a leaf */
static GCond was_released;
static GSList *of_requests, *of_background; /* the names that are claimed */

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

static bool
has (GSList *names, const char *name)
{
  return g_slist_find_custom (names, name, (GCompareFunc)strcmp) != NULL;
}

static GSList **
list_of (const struct call *c)
{
  return c->is_background ? &of_background : &of_requests;
}

bool
call_claim (struct call *c, const char *name)
{
  const int64_t deadline = g_get_monotonic_time () + WAIT_USEC;
  g_autoptr (GMutexLocker) locker = g_mutex_locker_new (&lock);

  if (has (of_requests, name) || has (*list_of (c), name))
    return call_fail (c, CALL_ABORTED, "another call is at work on '%s'; try again", name);
  c->claims = g_slist_prepend (c->claims, g_strdup (name));
  *list_of (c) = g_slist_prepend (*list_of (c), c->claims->data);
  while (!c->is_background && has (of_background, name))
    if (!g_cond_wait_until (&was_released, &lock, deadline))
      return call_fail (c, CALL_ABORTED, "volume '%s' is being repaired; try again", name);
  return true;
}

void
call_release (struct call *c)
{
  g_autoptr (GMutexLocker) locker = g_mutex_locker_new (&lock);

  for (const GSList *each = c->claims; each != NULL; each = each->next)
    *list_of (c) = g_slist_remove (*list_of (c), each->data);
  g_clear_slist (&c->claims, g_free);
  g_cond_broadcast (&was_released);
}

bool
call_is_in_the_way (const struct call *c)
{
  g_autoptr (GMutexLocker) locker = g_mutex_locker_new (&lock);

  return c->claims != NULL && has (of_requests, c->claims->data);
}
