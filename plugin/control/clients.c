/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "control/clients.h"
#include "control/message.h"

struct connection {
  void *handle;
  GDestroyNotify end;
  struct client client;
  uint64_t since; /* clock_date */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* owns the queue; a leaf */
static GQueue connections = G_QUEUE_INIT;                /* the oldest first */

static void
free_connection (void *data)
{
  struct connection *c = data;

  c->end (c->handle);
  g_free (c);
}

void
clients_add (void *handle, GDestroyNotify end, const struct client *client)
{
  const struct connection new = { handle, end, *client, clock_date () };

  pthread_mutex_lock (&lock);
  g_queue_push_tail (&connections, g_memdup2 (&new, sizeof new));
  pthread_mutex_unlock (&lock);
}

void
clients_remove (void *handle)
{
  struct connection *found = NULL;

  pthread_mutex_lock (&lock);
  for (GList *l = connections.head; l != NULL; l = l->next)
    if (((const struct connection *)l->data)->handle == handle) {
      found = l->data;
      g_queue_delete_link (&connections, l);
      break;
    }
  pthread_mutex_unlock (&lock);
  g_clear_pointer (&found, free_connection); /* that may wait */
}

void
clients_remove_all (void)
{
  pthread_mutex_lock (&lock);
  g_queue_clear_full (&connections, free_connection);
  pthread_mutex_unlock (&lock);
}

/* Returns 0 unless FIRST is the oldest connection of its client. */
static unsigned int
count_connections (const struct connection *first)
{
  unsigned int n = 0;

  for (const GList *l = connections.head; l != NULL; l = l->next) {
    const struct connection *c = l->data;

    if (c->client.pid != first->client.pid || c->client.uid != first->client.uid ||
        strcmp (c->client.address, first->client.address) != 0)
      continue;
    if (n++ == 0 && c != first)
      return 0;
  }
  return n;
}

static GVariant *
text_or_null (const char *text)
{
  return *text != '\0' ? message_string (text) : message_null ();
}

GVariant *
clients_as_variant (pid_t except)
{
  GVariantBuilder list = MESSAGE_LIST;

  pthread_mutex_lock (&lock);
  for (const GList *l = connections.head; l != NULL; l = l->next) {
    const struct connection *c = l->data;
    const struct client *who = &c->client;
    const unsigned int n = count_connections (c);

    if (n == 0 || (who->pid != 0 && who->pid == except))
      continue;
    GVariantBuilder object = MESSAGE_OBJECT;

    message_put (&object, "program", text_or_null (who->program));
    message_put (&object, "pid", who->pid != 0 ? g_variant_new_int64 (who->pid) : message_null ());
    message_put (&object, "uid", who->uid >= 0 ? g_variant_new_int64 (who->uid) : message_null ());
    message_put (&object, "address", text_or_null (who->address));
    message_put (&object, "connections", g_variant_new_uint32 (n));
    message_put (&object, "since", message_time (c->since));
    g_variant_builder_add_value (&list, g_variant_builder_end (&object));
  }
  pthread_mutex_unlock (&lock);
  return g_variant_builder_end (&list);
}
