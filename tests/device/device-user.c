/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A user of a block device, for what no common program does.
 *
 *   write FILE NOTE ROUNDS  Under a stream of signals, check FILE, and then write all of it again
 * in each round, flush it and check it.  NOTE has the last flushed round. claim DEVICE COMMAND Run
 * the command while DEVICE is open exclusively. events COMMAND          Run the command, and print
 * the kernel's events of that time. holder FILE             Print the process that has a record
 * lock on FILE.
 */

#include <config.h>

#include <err.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/netlink.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#define WORDS (4 << 20 >> 3) /* more than fits into the device's socket */
#define SECTOR_WORDS 64
#define SIGNAL_USEC 4000

static alignas (4096) uint64_t data[WORDS];

static int
open_or_die (const char *path, int flags)
{
  const int fd = open (path, flags | O_CLOEXEC, 0600);

  if (fd == -1)
    err (EXIT_FAILURE, "%s", path);
  return fd;
}

static uint64_t
word (const char *path, uint64_t round, size_t i)
{
  return round << 32 | (uint64_t)(unsigned char)path[strlen (path) - 1] << 24 | i;
}

/* Each sector is of ROUND; or, if MAY_BE_LATER, of the next. */
static void
check (const char *path, int direct, uint64_t round, bool may_be_later)
{
  memset (data, 0, sizeof data);
  if (pread (direct, data, sizeof data, 0) != sizeof data)
    err (EXIT_FAILURE, "%s: read", path);
  for (size_t i = 0; i < WORDS; i++) {
    const bool is_later = may_be_later && data[i - i % SECTOR_WORDS] >> 32 == round + 1;

    if (data[i] != word (path, round + is_later, i))
      errx (EXIT_FAILURE, "%s: word %zu is %" PRIx64 " in round %" PRIu64, path, i, data[i], round);
  }
}

static void
ignore (int number)
{
}

static void
write_rounds (const char *path, const char *note_path, uint64_t rounds)
{
  const int cached = open_or_die (path, O_RDWR | O_CREAT);
  const int direct = open_or_die (path, O_RDWR | O_DIRECT);
  const int note = open_or_die (note_path, O_RDWR | O_CREAT);
  uint64_t round = 0;

  signal (SIGALRM, ignore);
  setitimer (ITIMER_REAL, &(struct itimerval){ { 0, SIGNAL_USEC }, { 0, SIGNAL_USEC } }, NULL);
  if (pread (note, &round, sizeof round, 0) > 0)
    check (path, direct, round, true);
  for (; rounds > 0; rounds--) {
    const int fd = ++round % 3 == 0 ? direct : cached;

    for (size_t i = 0; i < WORDS; i++)
      data[i] = word (path, round, i);
    if (pwrite (fd, data, sizeof data, 0) != sizeof data || fdatasync (fd) == -1 ||
        pwrite (note, &round, sizeof round, 0) != sizeof round)
      err (EXIT_FAILURE, "%s: write", path);
    check (path, direct, round, false);
  }
}

static void
run (char **command)
{
  int status = -1;

  if (fork () == 0) {
    execvp (command[0], command);
    err (EXIT_FAILURE, "%s", command[0]);
  }
  if (wait (&status) == -1 || status != 0)
    exit (EXIT_FAILURE);
}

static void
print_events (char **command)
{
  const int fd = socket (AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_KOBJECT_UEVENT);
  const struct sockaddr_nl kernel = { .nl_family = AF_NETLINK, .nl_groups = 1 };
  const int room = 16 << 20;
  char event[4096] = "";

  if (bind (fd, (const struct sockaddr *)&kernel, sizeof kernel) == -1 ||
      setsockopt (fd, SOL_SOCKET, SO_RCVBUFFORCE, &room, sizeof room) == -1)
    err (EXIT_FAILURE, "netlink");
  run (command);
  while (recv (fd, event, sizeof event - 1, MSG_DONTWAIT) > 0)
    puts (event);
}

static void
print_holder (const char *path)
{
  struct flock lock = { .l_type = F_WRLCK };

  if (fcntl (open_or_die (path, O_RDONLY), F_GETLK, &lock) == -1 || lock.l_pid <= 0)
    errx (EXIT_FAILURE, "%s: is not locked", path);
  printf ("%d\n", lock.l_pid);
}

int
main (int argc, char **argv)
{
  if (argc == 5 && strcmp (argv[1], "write") == 0)
    write_rounds (argv[2], argv[3], strtoull (argv[4], NULL, 10));
  else if (argc > 3 && strcmp (argv[1], "claim") == 0) {
    open_or_die (argv[2], O_RDONLY | O_EXCL);
    run (argv + 3);
  }
  else if (argc > 2 && strcmp (argv[1], "events") == 0)
    print_events (argv + 2);
  else if (argc == 3 && strcmp (argv[1], "holder") == 0)
    print_holder (argv[2]);
  else
    errx (2, "the top of device-user.c has the usage");
  return EXIT_SUCCESS;
}
