/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See ring-faults.h. */

#include <config.h>

#include <liburing.h>

#include "ring-faults.h"

struct ring_calls ring_calls;
struct ring_faults inject;

/* A transfer that gets another result than the kernel's. */
struct changed {
  void *data;
  int result;
  struct iovec iov[RING_IOVECS];
};
static struct changed changed[DM_IO_MAX_REGIONS];
static unsigned int num_changed;

extern int __real_io_uring_queue_init_params (unsigned int entries,
                                              struct io_uring *ring,
                                              struct io_uring_params *p);
extern int __wrap_io_uring_queue_init_params (unsigned int entries,
                                              struct io_uring *ring,
                                              struct io_uring_params *p);
int
__wrap_io_uring_queue_init_params (unsigned int entries,
                                   struct io_uring *ring,
                                   struct io_uring_params *p)
{
  int r;

  __atomic_add_fetch (&ring_calls.tried, 1, __ATOMIC_SEQ_CST);
  if (inject.init_error != 0 &&
      (inject.init_flags == 0 || inject.init_flags & p->flags))
    return -inject.init_error;
  r = __real_io_uring_queue_init_params (entries, ring, p);
  if (r == 0)
    __atomic_add_fetch (&ring_calls.made, 1, __ATOMIC_SEQ_CST);
  return r;
}

extern void __real_io_uring_queue_exit (struct io_uring *ring);
extern void __wrap_io_uring_queue_exit (struct io_uring *ring);
void
__wrap_io_uring_queue_exit (struct io_uring *ring)
{
  __atomic_add_fetch (&ring_calls.ended, 1, __ATOMIC_SEQ_CST);
  __real_io_uring_queue_exit (ring);
}

/* Let the transfer end early, or with an error that means "try again". */
static void
disturb (struct io_uring_sqe *sqe)
{
  static const int errors[] = { EINTR, EAGAIN };
  struct changed *c = &changed[num_changed];
  uint64_t i = rng_below (&inject.rng, 8);
  struct iovec *iov = (struct iovec *) (uintptr_t) sqe->addr;

  c->data = (void *) (uintptr_t) sqe->user_data;
  if (c->data == NULL)
    return;
  if (i < G_N_ELEMENTS (errors)) {
    io_uring_prep_nop (sqe);
    io_uring_sqe_set_data (sqe, c->data);
    c->result = -errors[i];
    num_changed++;
  }
  else if (i < 4 && iov->iov_len > PAGE) {
    c->iov[0] = *iov;
    c->iov[0].iov_len = PAGE * (1 + rng_below (&inject.rng,
                                               iov->iov_len / PAGE));
    sqe->addr = (uintptr_t) c->iov;
    sqe->len = 1;
    c->result = 0;
    num_changed++;
  }
}

static void
disturb_some (struct io_uring *ring)
{
  unsigned int i;

  for (i = *ring->sq.khead; i != ring->sq.sqe_tail; i++)
    disturb (&ring->sq.sqes[i & *ring->sq.kring_mask]);
}

/* A shortened transfer may have ended unseen, so there can be several entries for one result. */
static void
change_results (struct io_uring *ring)
{
  struct io_uring_cqe *cqe;
  unsigned int head, i;

  io_uring_for_each_cqe (ring, head, cqe)
    for (i = num_changed; i-- > 0;)
      if (changed[i].data == io_uring_cqe_get_data (cqe)) {
        if (changed[i].result != 0)
          cqe->res = changed[i].result;
        changed[i] = changed[--num_changed];
      }
}

extern int __real_io_uring_submit (struct io_uring *ring);
extern int __wrap_io_uring_submit (struct io_uring *ring);
int
__wrap_io_uring_submit (struct io_uring *ring)
{
  if (inject.submit_error != 0)
    return -inject.submit_error;
  if (inject.disturb)
    disturb_some (ring);
  __atomic_add_fetch (&ring_calls.submitted, 1, __ATOMIC_SEQ_CST);
  return __real_io_uring_submit (ring);
}

extern int __real_io_uring_submit_and_wait (struct io_uring *ring,
                                            unsigned int n);
extern int __wrap_io_uring_submit_and_wait (struct io_uring *ring,
                                            unsigned int n);
int
__wrap_io_uring_submit_and_wait (struct io_uring *ring, unsigned int n)
{
  unsigned int hide = MIN (inject.hide, io_uring_sq_ready (ring));
  int r;

  if (inject.submit_error != 0 && inject.after == 0 && inject.times > 0) {
    inject.times--;
    return -inject.submit_error;
  }
  if (inject.after > 0)
    inject.after--;
  if (inject.disturb)
    disturb_some (ring);
  if (hide == io_uring_sq_ready (ring))
    hide = 0;
  ring->sq.sqe_tail -= hide;
  __atomic_add_fetch (&ring_calls.submitted, 1, __ATOMIC_SEQ_CST);
  if (io_uring_sq_ready (ring) > count (&ring_calls.together))
    __atomic_store_n (&ring_calls.together, io_uring_sq_ready (ring), __ATOMIC_SEQ_CST);
  r = __real_io_uring_submit_and_wait (ring, n);
  ring->sq.sqe_tail += hide;
  change_results (ring);
  if (inject.disturb && rng_below (&inject.rng, 2) == 0) /* more may end before the caller looks */
    g_usleep (1000);
  return r;
}

/*----------------------------------------------------------------------
 * What the tests do with rings
 */

bool
have_io_uring (void)
{
  static int r = 1;

  if (r == 1)
    r = uring_probe ();
  return r == 0;
}

void
run_ring (struct ring_transfer *rt, struct bdev_io *io, unsigned int n,
          bool submit)
{
  struct ring_batch batch = { 0 };
  unsigned int i;

  for (i = 0; i < n; i++)
    ring_add (&batch, &rt[i], &io[i]);
  g_assert_true (ring_begin (&batch, submit));
  ring_end (&batch);
}

void *
write_three (void *context)
{
  struct io_region *where = context, first[3];
  unsigned char buf[SECTOR];
  unsigned int i;

  memset (buf, 1, sizeof buf);
  for (i = 0; i < 3; i++)
    first[i] = (struct io_region) { where[i].bdev, 0, 1 };
  for (i = 0; i < 20; i++)
    g_assert_cmpint (dm_io_sync_vm (3, first, WRITE, buf, NULL), ==, 0);
  return NULL;
}
