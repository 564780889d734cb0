/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Read one region or write many: the service of the Linux kernel's dm-io,
 * for ordinary programs.
 *
 * The names, types and argument order of struct io_region, struct
 * page_list, struct bio_vec, io_notify_fn and of the eight functions from
 * dm_io_get to dm_io_async_vm follow drivers/md/dm-io.h of Linux 2.6.  What
 * they do is described here, in dm_io(3) and in libdmio(3).
 *
 * All functions can be called from any thread, except where a comment says
 * otherwise.  The library starts its threads when a request first needs
 * one.  So devices can be opened before fork(2), but requests may be
 * submitted only after it, and only by one of the two processes.
 *
 * A write beyond RLIMIT_FSIZE can raise SIGXFSZ in the calling thread, as
 * write(2) does.  Ignore that signal to get EFBIG instead.
 */

#ifndef DMIO_DM_IO_H
#define DMIO_DM_IO_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define DM_IO_VERSION_MAJOR 0
#define DM_IO_VERSION_MINOR 1

/* All sector numbers and counts are in units of 512 bytes. */
typedef uint64_t sector_t;
#define DM_IO_SECTOR_SIZE 512

/* The largest num_regions: one bit of an unsigned long for each. */
#define DM_IO_MAX_REGIONS (8 * sizeof (unsigned long))

/* The values of "rw". */
#ifndef READ
#define READ 0
#endif
#ifndef WRITE
#define WRITE 1
#endif

/* One page of ordinary memory, aligned to its own size. */
#define DM_IO_PAGE_SIZE 4096
struct page {
  unsigned char data[DM_IO_PAGE_SIZE];
} __attribute__ ((__aligned__ (DM_IO_PAGE_SIZE)));

/* Pages in any order, one after another; the last has next == NULL. */
struct page_list {
  struct page_list *next;
  struct page *page;
};

/* bv_len bytes from bv_offset of one page.  Both are multiples of 512,
 * bv_len is not 0, and the vector does not leave its page.
 */
struct bio_vec {
  struct page *bv_page;
  unsigned int bv_len;
  unsigned int bv_offset;
};

/*----------------------------------------------------------------------
 * Block devices
 */

/* A regular file, a block device, a character device that behaves like
 * memory (/dev/full, /dev/zero), or an export of an NBD server.
 */
struct block_device;

/* Flags of dm_bdev_open. */
enum {
  DM_BDEV_READ_ONLY = 1 << 0,   /* never write */
  /* For files and block devices: bypass the page cache (O_DIRECT), or use
   * it.  With neither flag, block devices bypass it and files use it.  Both
   * together are refused (EINVAL), and so is either for an NBD server.
   */
  DM_BDEV_DIRECT = 1 << 1,
  DM_BDEV_BUFFERED = 1 << 2,
};

#define DM_BDEV_TIMEOUT 30      /* the default, in seconds */

/* Unused fields must be zero.
 *
 * - timeout: how many seconds an NBD server may take to connect, name
 *   resolution included, and to answer a command.  0 means DM_BDEV_TIMEOUT.
 *   Files and block devices have no timeout, as a system call cannot be
 *   given up before the kernel has ended it.
 */
struct dm_bdev_options {
  unsigned int flags;
  unsigned int timeout;
};

/* Open a file, or connect to an NBD server and wait for that.  OPTIONS may
 * be NULL.
 *
 * Returns NULL with errno set on error.  If ERROR is not NULL, *ERROR then
 * points to a message that names the device and the remedy, which the
 * caller frees with free(3).
 *
 * A file that cannot be opened for writing (EACCES, EPERM, EROFS), or a
 * read-only block device, is opened read-only: every write to it then fails
 * with EROFS.  If another program has a lease on the file (fcntl(2)), this
 * waits up to 50 seconds for its end.
 *
 * Files and block devices are locked by open file description locks
 * (fcntl(2)), which conflict with those of qemu and of other processes that
 * use this library: whoever comes second is refused.  A file that is open
 * read-only is locked against writers only.  Block devices are also opened
 * with O_EXCL, so one that is mounted is refused.  Within a process, a
 * second open of the same file, device or NBD export is refused, also by
 * another name; so is a loop device beside its file, or a partition beside
 * its disk, if the kernel shows that they have bytes in common.  Character
 * devices hold no data, and are neither locked nor refused.
 *
 * A NAME that begins with nbd://, nbds://, nbd+unix:// or nbds+unix:// is
 * an NBD URI as in the NBD project's doc/uri.md.  It may have the queries
 * socket=PATH, tls-certificates=DIRECTORY and tls-psk-file=FILE.  Any other
 * query is refused, as some turn the verification of the server off.  nbds
 * needs one of the last two, and certificates need a host name to be
 * compared with: a connection that is not authenticated is refused.
 * Relative paths in the URI are resolved now, in the current directory.
 * Nothing locks an export against other clients of its server.
 *
 * Each idle connection to an NBD server is sent a small request
 * every second, to see whether it still answers.  When a server does not
 * answer in time, answers that it is shutting down (ESHUTDOWN), or ends the
 * connection, the requests in flight fail with ETIMEDOUT or ENOTCONN.  New
 * requests fail with ENOTCONN until the library has connected again, which
 * it does in the background.
 *
 * If changes or a flush were in flight then, or changes had not been
 * flushed, changes may be lost, or the server may still do them later.  So
 * the device fails all I/O with EIO until it is opened again.  Do that only
 * after the server has ended the old connections.  (A mirror with a log
 * uses the device again without that, as it knows what may be lost.)
 */
extern struct block_device *dm_bdev_open (const char *name,
                                          const struct dm_bdev_options
                                          *options, char **error);

/* Close and unlock the device.  No request may be in flight on it.  Neither
 * open nor close may be called from an io_notify_fn.  Closing the last
 * device also ends the threads of the library.  NULL is ignored.
 *
 * After direct I/O, umount(2) of the file's file system may fail with EBUSY
 * until the threads that did the I/O have ended.
 */
extern void dm_bdev_close (struct block_device *bdev);

/* The size of the device in sectors, as it was when it was opened.  A
 * partial last sector does not count.  A character device has no end: its
 * size is INT64_MAX / 512.
 */
extern sector_t dm_bdev_sectors (const struct block_device *bdev);

/* The unit of I/O in bytes, a power of two from DM_IO_SECTOR_SIZE to
 * DM_IO_PAGE_SIZE: the logical block size with direct I/O, the minimum
 * block size of an NBD server.  A region whose sector or count is not a
 * multiple of it fails with EINVAL before any of its bytes are touched.
 */
extern unsigned int dm_bdev_block_size (const struct block_device *bdev);

/* The name that the device was opened with; valid until it is closed. */
extern const char *dm_bdev_name (const struct block_device *bdev);

/* Non-zero if writes to the device fail with EROFS. */
extern int dm_bdev_read_only (const struct block_device *bdev);

/*----------------------------------------------------------------------
 * Regions
 */

/* COUNT sectors of BDEV from SECTOR on.  The regions of a request may have
 * different counts: each is given the data from its first byte on.  A
 * region with count 0 is skipped.
 */
struct io_region {
  struct block_device *bdev;
  sector_t sector;
  sector_t count;
};

/* The end of an asynchronous request.  Bit i of ERROR is set if any
 * part of the I/O to where[i] failed; for a read it is bit 0.
 *
 * Called exactly once, usually in a thread of the library, but possibly
 * in the caller's and before the submitting call has returned.  It must
 * not block.  It may free its context and submit more requests.
 */
typedef void (*io_notify_fn) (unsigned long error, void *context);

/* Reserve, or give back, what NUM_PAGES one-page asynchronous requests need
 * while in flight: requests and page-aligned bounce pages.  Calls add up.
 *
 * When malloc fails and the reserve is used up, requests do not fail:
 * dm_io_async* then does the I/O before it returns.
 *
 * dm_io_get returns 0; or -ENOMEM, and reserves nothing, if malloc fails or
 * more than 65536 pages would be reserved in all.  dm_io_put of more than is
 * reserved is refused and logged.
 */
extern int dm_io_get (unsigned int num_pages);
extern void dm_io_put (unsigned int num_pages);

/* Read from exactly one region (rw READ) or write to 1 to DM_IO_MAX_REGIONS
 * regions (rw WRITE), and wait until all have ended.
 *
 * The memory is a page list of which the first OFFSET bytes (a multiple of
 * 512, less than a page) are skipped; or bio vectors, as many as the
 * largest count needs; or one buffer at any address.
 *
 * Returns 0; -EIO if the I/O to any region failed; or -EINVAL if the
 * arguments are wrong, before any I/O: no regions or too many, a read of
 * two, a list that is too short, a misaligned vector or offset, a range
 * that wraps.  *ERROR_BITS, if ERROR_BITS is not NULL, is set in every
 * case: bit i if any part of the I/O to where[i] failed.  A failed region
 * does not stop the I/O to the others.
 *
 * A region that ends beyond its device, or a write to a read-only device,
 * fails before any of its bytes are touched.  Short transfers and EINTR are
 * resumed, and EAGAIN for half a minute.  The end of a file that has shrunk
 * is an error.  A region is transferred in parts, of 1 MiB or as an NBD
 * server takes them.  When one part fails, the others are still tried, except
 * after half a minute of EAGAIN.  Memory that a failed read did not fill is set
 * to zero.
 *
 * Requests that are in flight at the same time may be done in any order.
 */
extern int dm_io_sync (unsigned int num_regions, struct io_region *where,
                       int rw, struct page_list *pl, unsigned int offset,
                       unsigned long *error_bits);
extern int dm_io_sync_bvec (unsigned int num_regions,
                            struct io_region *where, int rw,
                            struct bio_vec *bvec, unsigned long *error_bits);
extern int dm_io_sync_vm (unsigned int num_regions, struct io_region *where,
                          int rw, void *data, unsigned long *error_bits);

/* The same, without waiting.  Returns 0, and then FN is called exactly once
 * with CONTEXT; or -EINVAL as above, and FN is not called.
 *
 * WHERE, list nodes and vectors may be freed when the call returns; the
 * pages or the buffer must live until FN is called.
 */
extern int dm_io_async (unsigned int num_regions, struct io_region *where,
                        int rw, struct page_list *pl, unsigned int offset,
                        io_notify_fn fn, void *context);
extern int dm_io_async_bvec (unsigned int num_regions,
                             struct io_region *where, int rw,
                             struct bio_vec *bvec,
                             io_notify_fn fn, void *context);
extern int dm_io_async_vm (unsigned int num_regions,
                           struct io_region *where, int rw, void *data,
                           io_notify_fn fn, void *context);

/*----------------------------------------------------------------------
 * The request form, which does all of the above and more
 */

enum dm_io_op {
  DM_IO_READ = READ,
  DM_IO_WRITE = WRITE,
  /* Make durable what earlier, completed writes left in caches.  The sector
   * and count of the regions are ignored.  When a flush has failed, data
   * may be lost, and the kernel says so only once.  So all later flushes of
   * that device fail until it is opened again; and so does FUA where it is
   * done by a flush after the write: on files, block devices and NBD
   * servers without FUA.
   */
  DM_IO_FLUSH,
  /* The sectors are no longer needed.  Either all regions read as zero
   * afterwards, or none is changed: if one of the devices cannot punch
   * holes, or its server refuses to, the request does nothing and succeeds.
   */
  DM_IO_DISCARD,
  /* The sectors read as zero afterwards.  Devices that cannot do this by
   * themselves are sent zeroes.
   */
  DM_IO_WRITE_ZEROES,
};

/* Flags of write, discard and write zeroes (-EINVAL with the others). */
enum {
  DM_IO_FUA = 1 << 0,      /* durable before it completes */
  DM_IO_PREFLUSH = 1 << 1, /* each region is flushed before it is written,
                            * also one with count 0; write only */
  DM_IO_NO_UNMAP = 1 << 2, /* keep the space allocated; write zeroes only */
};

enum dm_io_mem_type {
  DM_IO_PAGE_LIST,
  DM_IO_BVEC,
  DM_IO_VM,
};

/* The memory of a read or write.
 *
 * - length: how many bytes there are, without those skipped by offset.  A
 *   request that needs more is refused (-EINVAL).  DM_IO_UNCHECKED: the
 *   caller guarantees that there are enough.
 * - offset: how many bytes of a DM_IO_PAGE_LIST to skip; 0 for the other
 *   types.
 */
#define DM_IO_UNCHECKED UINT64_MAX
struct dm_io_memory {
  enum dm_io_mem_type type;
  unsigned int offset;
  uint64_t length;
  union {
    struct page_list *pl;
    struct bio_vec *bvec;
    void *vm;
  } ptr;
};

/* The result of the I/O to one region. */
struct dm_io_result {
  int error;                    /* 0, or an errno, positive */
  uint64_t nsec;                /* how long its I/O took */
};

/* Unused fields must be zero.
 *
 * - mem: for read and write only.
 * - fn: NULL to wait until the request has ended.
 * - results: NULL, or an array of num_regions elements.  They are written
 *   before FN is called, or before the call returns 0 or -EIO, and must
 *   live until then.
 */
struct dm_io_request {
  enum dm_io_op op;
  unsigned int flags;
  struct dm_io_memory mem;
  io_notify_fn fn;
  void *context;
  struct dm_io_result *results;
};

/* Submit a request.  Like dm_io_sync if request->fn is NULL; else like
 * dm_io_async, and ERROR_BITS is not used.  Only reads are restricted to
 * one region.  REQUEST may be freed when the call returns.
 */
extern int dm_io (const struct dm_io_request *request,
                  unsigned int num_regions, const struct io_region *where,
                  unsigned long *error_bits);

#ifdef __cplusplus
}
#endif

#endif /* DMIO_DM_IO_H */
