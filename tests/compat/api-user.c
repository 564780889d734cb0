/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A user of all of dm-io.h as the first release had it, for test-releases.sh.  It prints what it
 * was compiled with and what each call returns, and fails if data does not come back.  It needs the
 * files "one", "two" and "read-only", of 1 MiB each.
 */

#include <assert.h>
#include <inttypes.h>
#include <semaphore.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <dm-io.h>

#define SHOW(value) printf ("%s = %jd\n", #value, (intmax_t)(value))
#define FIELD(type, field)                                                                         \
  printf ("%s.%s: %zu bytes at %zu of %zu\n", #type, #field, sizeof ((struct type *)NULL)->field,  \
          offsetof (struct type, field), sizeof (struct type))

#define SECTORS (2 * DM_IO_PAGE_SIZE / DM_IO_SECTOR_SIZE)

static struct page out[2], in[2];
static unsigned long error_bits;
static sem_t ended;

static void
show_layouts (void)
{
  SHOW (_Alignof (struct page));
  FIELD (page, data);
  FIELD (page_list, next);
  FIELD (page_list, page);
  FIELD (bio_vec, bv_page);
  FIELD (bio_vec, bv_len);
  FIELD (bio_vec, bv_offset);
  FIELD (dm_bdev_options, flags);
  FIELD (dm_bdev_options, timeout);
  FIELD (io_region, bdev);
  FIELD (io_region, sector);
  FIELD (io_region, count);
  FIELD (dm_io_memory, type);
  FIELD (dm_io_memory, offset);
  FIELD (dm_io_memory, length);
  FIELD (dm_io_memory, ptr);
  FIELD (dm_io_result, error);
  FIELD (dm_io_result, nsec);
  FIELD (dm_io_request, op);
  FIELD (dm_io_request, flags);
  FIELD (dm_io_request, mem);
  FIELD (dm_io_request, fn);
  FIELD (dm_io_request, context);
  FIELD (dm_io_request, results);
}

static void
show_constants (void)
{
  SHOW (DM_IO_VERSION_MAJOR);
  SHOW (DM_IO_SECTOR_SIZE);
  SHOW (DM_IO_PAGE_SIZE);
  SHOW (DM_IO_MAX_REGIONS);
  SHOW (DM_IO_UNCHECKED);
  SHOW (READ);
  SHOW (WRITE);
  SHOW (DM_BDEV_READ_ONLY);
  SHOW (DM_BDEV_DIRECT);
  SHOW (DM_BDEV_BUFFERED);
  SHOW (DM_BDEV_TIMEOUT);
  SHOW (DM_IO_READ);
  SHOW (DM_IO_WRITE);
  SHOW (DM_IO_FLUSH);
  SHOW (DM_IO_DISCARD);
  SHOW (DM_IO_WRITE_ZEROES);
  SHOW (DM_IO_FUA);
  SHOW (DM_IO_PREFLUSH);
  SHOW (DM_IO_NO_UNMAP);
  SHOW (DM_IO_PAGE_LIST);
  SHOW (DM_IO_BVEC);
  SHOW (DM_IO_VM);
}

static void
notify (unsigned long error, void *context)
{
  error_bits = error;
  sem_post (context);
}

/* R is the result of an asynchronous call.  The test bounds the time of the whole program. */
static int
awaited (int r)
{
  if (r == 0)
    sem_wait (&ended);
  return r;
}

/* Check the last read, and choose other data for the next write. */
static void
came_back (void)
{
  static uint8_t byte;

  assert (memcmp (in, out, sizeof in) == 0);
  memset (&out[0], ++byte, sizeof out[0]);
  memset (&out[1], ++byte, sizeof out[1]);
}

/* Of the three regions the last is read-only. */
static void
use_kernel_calls (struct io_region where[3])
{
  struct page_list out_tail = { NULL, &out[1] }, out_list = { &out_tail, &out[0] };
  struct page_list in_tail = { NULL, &in[1] }, in_list = { &in_tail, &in[0] };
  struct bio_vec out_vec[] = { { &out[0], DM_IO_PAGE_SIZE, 0 }, { &out[1], DM_IO_PAGE_SIZE, 0 } };
  struct bio_vec in_vec[] = { { &in[0], DM_IO_PAGE_SIZE, 0 }, { &in[1], DM_IO_PAGE_SIZE, 0 } };
  struct io_region beyond = { where[0].bdev, dm_bdev_sectors (where[0].bdev), SECTORS };

  came_back ();
  SHOW (dm_io_sync (3, where, WRITE, &out_list, 0, &error_bits));
  SHOW (error_bits);
  SHOW (awaited (dm_io_async_vm (1, &where[1], READ, in, notify, &ended)));
  came_back ();
  SHOW (awaited (dm_io_async_bvec (3, where, WRITE, out_vec, notify, &ended)));
  SHOW (error_bits);
  SHOW (dm_io_sync_bvec (1, where, READ, in_vec, NULL));
  came_back ();
  SHOW (dm_io_sync_vm (2, where, WRITE, out, &error_bits));
  SHOW (awaited (dm_io_async (1, &where[1], READ, &in_list, 0, notify, &ended)));
  came_back ();
  SHOW (dm_io_sync_vm (2, where, READ, in, &error_bits));
  SHOW (dm_io_sync_vm (1, &beyond, READ, in, &error_bits));
  SHOW (error_bits);
}

static void
use_requests (struct io_region where[3])
{
  static const enum dm_io_op ops[] = { DM_IO_WRITE, DM_IO_FLUSH, DM_IO_DISCARD,
                                       DM_IO_WRITE_ZEROES };

  for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++) {
    struct dm_io_result results[3];
    const struct dm_io_request request = {
      .op = ops[i],
      .flags = ops[i] == DM_IO_WRITE ? DM_IO_FUA | DM_IO_PREFLUSH : 0,
      .mem = { .type = DM_IO_VM, .length = sizeof out, .ptr.vm = out },
      .results = results,
    };

    SHOW (dm_io (&request, 3, where, &error_bits));
    printf ("bits %lx, errors %d %d %d\n", error_bits, results[0].error, results[1].error,
            results[2].error);
    SHOW (dm_io_sync_vm (1, where, READ, in, NULL));
    SHOW (in[1].data[0]);
  }
}

int
main (void)
{
  const struct dm_bdev_options buffered = { .flags = DM_BDEV_BUFFERED, .timeout = 10 };
  const struct dm_bdev_options read_only = { .flags = DM_BDEV_READ_ONLY };
  struct io_region where[] = {
    { dm_bdev_open ("one", NULL, NULL), 24, SECTORS },
    { dm_bdev_open ("two", &buffered, NULL), 0, SECTORS },
    { dm_bdev_open ("read-only", &read_only, NULL), 0, SECTORS },
  };
  char *error = NULL;

  show_layouts ();
  show_constants ();
  for (size_t i = 0; i < 3; i++) {
    assert (where[i].bdev != NULL);
    printf ("%s: %" PRIu64 " sectors, blocks of %u, read-only %d\n", dm_bdev_name (where[i].bdev),
            dm_bdev_sectors (where[i].bdev), dm_bdev_block_size (where[i].bdev),
            dm_bdev_read_only (where[i].bdev));
  }
  SHOW (dm_bdev_open ("one", NULL, NULL) == NULL);
  SHOW (dm_bdev_open ("missing", NULL, &error) == NULL && error != NULL);
  free (error);
  sem_init (&ended, 0, 0);
  SHOW (dm_io_get (4));
  use_kernel_calls (where);
  use_requests (where);
  dm_io_put (4);
  for (size_t i = 0; i < 3; i++)
    dm_bdev_close (where[i].bdev);
  dm_bdev_close (NULL);
  return EXIT_SUCCESS;
}
