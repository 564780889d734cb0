/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <unistd.h>

#include "backup/reader-lease.h"
#include "base/clock.h"
#include "base/io-thread.h"
#include "block-device/nbd/nbd-uri.h"

#define RENEWAL_NSEC (10 * NSEC_PER_SEC)

struct reader_lease {
  struct folder *folder;
  bool has_thread;
  pthread_t thread;
  sem_t end;
  pthread_mutex_t lock; /* owns the numbers; taken before that of the folder */
  GArray *numbers;      /* uint64_t */
};

/* After a restart of the leg server, the first request only finds that its connection is gone. */
static int
send_pin (struct folder *f, pid_t pid, uint64_t bits)
{
  const uint64_t id =
    ((uint64_t)g_str_hash (g_get_host_name ()) * 4194319 + pid) & READER_LEASE_MASK;
  const int err = folder_pin (f, bits | id << READER_LEASE_BITS);

  return err == ENOTCONN ? folder_pin (f, bits | id << READER_LEASE_BITS) : err;
}

static void *
renew (void *lease)
{
  struct reader_lease *l = lease;

  while (!semaphore_wait (&l->end, clock_now () + RENEWAL_NSEC)) {
    pthread_mutex_lock (&l->lock);
    for (guint i = 0; i < l->numbers->len; i++)
      if (send_pin (l->folder, getpid (), g_array_index (l->numbers, uint64_t, i)) != 0)
        break;
    pthread_mutex_unlock (&l->lock);
  }
  return NULL;
}

struct reader_lease *
reader_lease_new (struct folder *f)
{
  struct reader_lease *l = g_new (struct reader_lease, 1);

  *l = (struct reader_lease){ f, .numbers = g_array_new (FALSE, FALSE, sizeof (uint64_t)) };
  pthread_mutex_init (&l->lock, NULL);
  sem_init (&l->end, 0, 0);
  return l;
}

void
reader_lease_add (struct reader_lease *l, uint64_t number)
{
  number = (number & READER_LEASE_MASK) | READER_LEASE_RENEW;
  if (send_pin (l->folder, getpid (), number) == ENOTSUP ||
      !nbdev_is_uri (folder_location (l->folder)))
    return;
  pthread_mutex_lock (&l->lock);
  g_array_append_val (l->numbers, number);
  pthread_mutex_unlock (&l->lock);
  l->has_thread = l->has_thread || create_thread (&l->thread, renew, l) == 0;
}

/* If the leg server does not hear this, the lease runs out. */
void
reader_lease_end (struct folder *f, pid_t pid)
{
  send_pin (f, pid, READER_LEASE_END | READER_LEASE_MASK);
}

void
reader_lease_free (struct reader_lease *l)
{
  sem_post (&l->end);
  if (l->has_thread)
    pthread_join (l->thread, NULL);
  if (l->numbers->len > 0)
    reader_lease_end (l->folder, getpid ());
  sem_destroy (&l->end);
  pthread_mutex_destroy (&l->lock);
  g_array_unref (l->numbers);
  g_free (l);
}
