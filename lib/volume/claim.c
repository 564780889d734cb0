/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* An owner may end the process when it hears of a takeover, so that clients lose their connections
 * and send their requests to the new server.  No client must get an error before that: so whoever
 * learns of the takeover waits for the lock, which is held while the owner is told, and only then.
 */

#include <config.h>

#include <inttypes.h>
#include <pthread.h>

#include "volume/claim.h"

struct claim {
  struct term_claim claim;
  const struct volume_owner *owner;
  pthread_mutex_t lock;
  bool lost; /* atomic; set under the lock */
};

void
claim_lose (struct claim *c, const char *text)
{
  pthread_mutex_lock (&c->lock);
  if (!__atomic_exchange_n (&c->lost, true, __ATOMIC_SEQ_CST))
    c->owner->taken_over (c->owner->context, text);
  pthread_mutex_unlock (&c->lock);
}

static void
superseded (void *context, const char *name, const struct term *other)
{
  struct claim *c = context;
  g_autofree char *text = g_strdup_printf ("host %s has taken over the volume, with term %" PRIu64
                                           ", says %s: this server ends",
                                           term_host (other), other->number, name);

  claim_lose (c, text);
}

bool
claim_is_lost (struct claim *c)
{
  if (!__atomic_load_n (&c->lost, __ATOMIC_ACQUIRE))
    return false;
  pthread_mutex_lock (&c->lock);
  pthread_mutex_unlock (&c->lock);
  return true;
}

struct claim *
claim_new (const struct volume_owner *owner)
{
  struct claim *c = g_new (struct claim, 1);

  *c = (struct claim){ .claim = { .superseded = superseded, .context = c }, .owner = owner };
  pthread_mutex_init (&c->lock, NULL);
  return c;
}

void
claim_free (struct claim *c)
{
  pthread_mutex_destroy (&c->lock);
  g_free (c);
}

bool
claim_take (struct claim *c, const struct dm_log_rules *rules, unsigned int num_copies,
            const struct dm_log_copy *copies, unsigned int num_legs,
            struct block_device *const *legs, char **error)
{
  unsigned int unfenced = 0;

  if (!dm_log_take_term (&c->claim, g_get_host_name (), rules, num_copies, copies, num_legs, legs,
                         error))
    return false;
  for (unsigned int i = 0; i < num_legs; i++)
    unfenced += legs[i]->late > 0;
  if (unfenced > 0)
    owner_message (c->owner,
                   "nothing keeps a second server away from %u of the regions, whose NBD servers "
                   "do not know terms; 'nbdkit dmio-leg' does",
                   unfenced);
  return true;
}

const struct term *
claim_term (const struct claim *c)
{
  return &c->claim.term;
}

bool
claim_device (struct claim *c, const struct spec *spec, struct block_device *bdev, bool is_ours,
              char **error)
{
  const struct term_report *server = bdev->leg_server;
  const struct term *own = &c->claim.term;

  if (server == NULL)
    return true;
  if (!is_ours && server->in_use)
    refuse (error, "a server on host %s is using it; stop that, or name another",
            term_host (&server->term));
  else if (!is_ours && term_supersedes (&server->term, own))
    refuse (error,
            "it was last used on host %s, with term %" PRIu64 ", and this server has only term "
            "%" PRIu64 "; if what it holds may be lost, start its server again without its file of "
            "terms",
            term_host (&server->term), server->term.number, own->number);
  else if (bdev_claim (bdev, &c->claim, error) == 0)
    return true;
  if (is_ours && term_supersedes (&bdev->leg_server->term, own))
    superseded (c, bdev->name, &bdev->leg_server->term);
  return spec_refuse (error, spec, "%s", *error);
}
