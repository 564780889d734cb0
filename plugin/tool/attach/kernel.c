/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Configures the kernel's NBD client over generic netlink. */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <linux/genetlink.h>
#include <linux/nbd-netlink.h>
#include <linux/nbd.h>

#include "control/program.h"
#include "tool/attach/attach-private.h"
#include "tool/die.h"

#define DEVICE "/dev/nbd"
#define SCHEDULER "queue/scheduler"
#define BACKEND "dmio/"

struct message {
  struct nlmsghdr header;
  struct genlmsghdr generic;
  char attributes[4096];
};

static void
begin (struct message *message, uint16_t family, uint8_t command)
{
  *message = (struct message){
    .header = { .nlmsg_len = offsetof (struct message, attributes),
                .nlmsg_type = family,
                .nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK },
    .generic = { .cmd = command, .version = 1 },
  };
}

static void
put (struct message *message, uint16_t type, const void *value, size_t size)
{
  const struct nlattr attribute = { .nla_len = NLA_HDRLEN + size, .nla_type = type };
  char *end = (char *)message + message->header.nlmsg_len;

  g_assert (message->header.nlmsg_len + NLA_ALIGN (attribute.nla_len) <= sizeof *message);
  memcpy (end, &attribute, sizeof attribute);
  memcpy (end + NLA_HDRLEN, value, size);
  message->header.nlmsg_len += NLA_ALIGN (attribute.nla_len);
}

static void
put_u64 (struct message *message, uint16_t type, uint64_t value)
{
  put (message, type, &value, sizeof value);
}

static void
put_string (struct message *message, uint16_t type, const char *value)
{
  put (message, type, value, strlen (value) + 1);
}

static void
put_socket (struct message *message, uint32_t fd)
{
  const struct {
    struct nlattr item, socket;
    uint32_t fd;
  } list = { { sizeof list, NBD_SOCK_ITEM | NLA_F_NESTED },
             { NLA_HDRLEN + sizeof fd, NBD_SOCK_FD },
             fd };

  put (message, NBD_ATTR_SOCKETS | NLA_F_NESTED, &list, sizeof list);
}

static bool
get (const struct message *message, uint16_t type, void *value, size_t size)
{
  struct nlattr attribute;

  for (size_t at = offsetof (struct message, attributes);
       at + NLA_HDRLEN + size <= message->header.nlmsg_len; at += NLA_ALIGN (attribute.nla_len)) {
    memcpy (&attribute, (const char *)message + at, sizeof attribute);
    if (attribute.nla_len < NLA_HDRLEN)
      break;
    if (attribute.nla_type == type) {
      memcpy (value, (const char *)message + at + NLA_HDRLEN, size);
      return true;
    }
  }
  return false;
}

static int
await_acknowledgement (int fd, struct message *reply)
{
  struct message next;

  while (recv (fd, &next, sizeof next, 0) != -1) {
    if (next.header.nlmsg_type == NLMSG_ERROR) {
      int error;

      memcpy (&error, &next.generic, sizeof error);
      return -error;
    }
    *reply = next;
  }
  return errno;
}

/* Returns 0 or an error number.  The kernel's reply, if it has one, takes the place of MESSAGE. */
static int
exchange (struct message *message)
{
  const int fd = socket (AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_GENERIC);
  int error;

  if (fd == -1)
    return errno;
  error = send (fd, message, message->header.nlmsg_len, 0) == -1 ?
            errno :
            await_acknowledgement (fd, message);
  close (fd);
  return error;
}

/* Returns 0 if the kernel has no NBD, or cannot show udev whose device one is. */
static uint16_t
find_family (void)
{
  struct message message;
  uint16_t family = 0;
  uint32_t last_attribute;

  begin (&message, GENL_ID_CTRL, CTRL_CMD_GETFAMILY);
  put_string (&message, CTRL_ATTR_FAMILY_NAME, NBD_GENL_FAMILY_NAME);
  if (exchange (&message) == 0 &&
      get (&message, CTRL_ATTR_MAXATTR, &last_attribute, sizeof last_attribute) &&
      last_attribute >= NBD_ATTR_BACKEND_IDENTIFIER)
    get (&message, CTRL_ATTR_FAMILY_ID, &family, sizeof family);
  return family;
}

bool
kernel_has_nbd (void)
{
  const char *const modprobe[] = { "modprobe", "--quiet", "--use-blacklist", "nbd", NULL };

  /* Whether that has worked shows below. */
  if (!g_file_test ("/sys/module/nbd", G_FILE_TEST_EXISTS))
    program_run (&(struct program){ modprobe, .errors = PROGRAM_DISCARD }, NULL, NULL);
  return find_family () != 0;
}

/* The backend identifier names the mirror.  udev and sysfs.c read it from sysfs. */
static void
begin_for_mirror (struct message *message, uint8_t command, const char *name)
{
  g_autofree char *backend = g_strconcat (BACKEND, name, NULL);

  begin (message, find_family (), command);
  put_string (message, NBD_ATTR_BACKEND_IDENTIFIER, backend);
}

/* Returns the number of the device.  It has no size yet, and so gets no requests. */
static uint32_t
connect_device (const char *name, int socket, const struct export_shape *shape)
{
  struct message message;
  uint32_t index;
  int error;

  begin_for_mirror (&message, NBD_CMD_CONNECT, name);
  put_u64 (&message, NBD_ATTR_SIZE_BYTES, 0);
  put_u64 (&message, NBD_ATTR_BLOCK_SIZE_BYTES, shape->sector_size);
  put_u64 (&message, NBD_ATTR_SERVER_FLAGS, shape->flags);
  put_u64 (&message, NBD_ATTR_TIMEOUT, 0); /* requests wait for as long as it takes */
  put_socket (&message, socket);
  error = exchange (&message);
  if (error != 0 || !get (&message, NBD_ATTR_INDEX, &index, sizeof index))
    die ("the kernel's NBD client does not take the volume: %s; see dmesg",
         g_strerror (error ?: EPROTO));
  return index;
}

/* Sends COMMAND with one attribute of this TYPE and VALUE.  Returns 0 or an error number. */
static int
send_to_device (const char *name, const char *path, uint8_t command, uint16_t type, uint64_t value)
{
  const uint32_t index = g_ascii_strtoull (path + strlen (DEVICE), NULL, 10);
  struct message message;

  begin_for_mirror (&message, command, name);
  put (&message, NBD_ATTR_INDEX, &index, sizeof index);
  put_u64 (&message, type, value);
  return exchange (&message);
}

static int
resize (const char *name, const char *path, uint64_t size)
{
  return send_to_device (name, path, NBD_CMD_RECONFIGURE, NBD_ATTR_SIZE_BYTES, size);
}

static bool
has_scheduler (const char *file)
{
  g_autofree char *text = NULL;

  return !g_file_get_contents (file, &text, NULL, NULL) ||
         (strchr (text, '[') != NULL && strstr (text, "[none]") == NULL);
}

/* Before Linux 6.14, a request whose sending a signal interrupts can get another tag from the
 * scheduler.  The kernel then rejects the reply, and closes the connection.  A moment with a
 * scheduler is enough, so the file becomes read-only, which in sysfs also holds for root.
 */
void
kernel_remove_scheduler (const char *path)
{
  g_autofree char *file = sysfs_path (path, SCHEDULER);
  const bool may_open = !has_scheduler (file) || chmod (file, 0644) == 0;
  const int fd = may_open ? sysfs_open (path, SCHEDULER) : -1;
  const int open_error = errno;
  const bool is_locked = chmod (file, 0444) == 0;

  if (has_scheduler (file) && (fd == -1 || write (fd, "none", strlen ("none")) == -1))
    note ("%s: %s; write 'none' there, or else a signal to a writing program can end the device",
          file, g_strerror (fd == -1 ? open_error : errno));
  else if (!is_locked)
    note ("%s: cannot be made read-only; let no rule of udev give the device a scheduler", file);
  if (fd != -1)
    close (fd);
}

static bool
has_mirror (const char *path)
{
  g_autofree char *file = sysfs_path (path, kernel_driver.attribute), *text = NULL;

  return g_file_get_contents (file, &text, NULL, NULL) && g_str_has_prefix (text, BACKEND);
}

void
kernel_allow_scheduler (const char *path, bool is_own)
{
  g_autofree char *file = sysfs_path (path, SCHEDULER);

  if (!is_own && has_mirror (path))
    return;
  chmod (file, 0644);
  if (!is_own && has_mirror (path)) /* another mirror has just taken the number */
    kernel_remove_scheduler (path);
}

char *
kernel_make_device (const struct mirror *mirror, int socket, const struct export_shape *shape)
{
  char *path = g_strdup_printf (DEVICE "%u", connect_device (mirror->name, socket, shape));

  sysfs_record (&kernel_driver, mirror, path);
  kernel_remove_scheduler (path);

  const int error = resize (mirror->name, path, shape->size - shape->size % shape->sector_size);

  if (error != 0)
    die ("%s: does not take the size of the volume: %s; see dmesg", path, g_strerror (error));
  return path;
}

static bool
is_of (const char *name, const char *backend)
{
  return g_str_has_prefix (backend, BACKEND) && strcmp (backend + strlen (BACKEND), name) == 0;
}

static int
release (const char *name, const char *path)
{
  return send_to_device (name, path, NBD_CMD_RECONFIGURE, NBD_ATTR_CLIENT_FLAGS,
                         NBD_CFLAG_DISCONNECT_ON_CLOSE);
}

/* Requests that a dead relay has not answered would wait for ever. */
static int
disconnect (const char *name, const char *path)
{
  return send_to_device (name, path, NBD_CMD_DISCONNECT, NBD_ATTR_CLIENT_FLAGS, 0);
}

const struct block_driver kernel_driver = { DEVICE, "backend", is_of, resize, release, disconnect };
