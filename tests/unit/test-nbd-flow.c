/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* P1: what is in flight to a leg does not hold up the log behind the same link until it times out.
 */

#include <config.h>

#include <glib.h>

#include "base/clock.h"
#include "block-device/nbd/nbd-flow.h"

#define TIMEOUT (5 * NSEC_PER_SEC)
#define WRITE 4096
#define DEPTH 32
#define ANSWERS 4000

struct command {
  uint64_t sent_at, ends_at, ticket;
};

/* The link carries one write after the other.  Returns the longest wait, once the limit has
 * settled. */
static uint64_t
longest_wait (uint64_t bytes_per_second)
{
  const uint64_t each = WRITE * NSEC_PER_SEC / bytes_per_second;
  struct command commands[DEPTH];
  struct nbdev_flow flow = { 0 };
  uint64_t now = 0, free_at = 0, longest = 0;

  nbdev_flow_restart (&flow, TIMEOUT);
  for (unsigned int sent = 0, ended = 0; ended < ANSWERS; ended++) {
    for (; sent - ended < DEPTH && !nbdev_flow_is_full (&flow); sent++) {
      free_at = MAX (free_at, now) + each;
      commands[sent % DEPTH] = (struct command){ now, free_at, nbdev_flow_sent (&flow, WRITE) };
    }

    const struct command *c = &commands[ended % DEPTH];

    now = c->ends_at;
    nbdev_flow_ended (&flow, WRITE, c->ticket, now - c->sent_at);
    if (ended >= ANSWERS / 2)
      longest = MAX (longest, now - c->sent_at);
  }
  return longest;
}

static void
test_slow_links (void)
{
  for (uint64_t rate = 15000; rate < 15000000; rate *= 2)
    g_assert_cmpuint (longest_wait (rate), <, TIMEOUT / 3);
}

static void
test_quick_link (void)
{
  g_assert_cmpuint (longest_wait (WRITE * UINT64_C (1000)), ==, DEPTH * NSEC_PER_SEC / 1000);
}

/* The link takes any amount of data.  Returns how many writes one round trip carries. */
static unsigned int
round_trip (struct nbdev_flow *flow, uint64_t latency)
{
  uint64_t ticket = 0;
  unsigned int n = 0;

  for (; n < DEPTH && !nbdev_flow_is_full (flow); n++)
    ticket = nbdev_flow_sent (flow, WRITE);
  for (unsigned int i = 0; i < n; i++)
    nbdev_flow_ended (flow, WRITE, ticket, latency);
  return n;
}

static void
test_longer_route (void)
{
  const uint64_t far = NSEC_PER_SEC * 6 / 10;
  struct nbdev_flow flow = { 0 };

  nbdev_flow_restart (&flow, TIMEOUT);
  round_trip (&flow, NSEC_PER_SEC / 1000);
  for (unsigned int i = 0; i < 12; i++)
    round_trip (&flow, far);
  g_assert_cmpuint (round_trip (&flow, far), ==, DEPTH);
}

int
main (int argc, char **argv)
{
  g_test_init (&argc, &argv, NULL);
  g_test_add_func ("/nbd-flow/slow-links-have-short-queues", test_slow_links);
  g_test_add_func ("/nbd-flow/quick-link-takes-all-writes", test_quick_link);
  g_test_add_func ("/nbd-flow/longer-route-takes-all-writes", test_longer_route);
  return g_test_run ();
}
