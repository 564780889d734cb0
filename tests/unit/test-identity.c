/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* What a region is, wherever it is: files that are moved, deleted and made anew; loop devices
 * whose names are swapped; disks, whatever the kernel and udev know of them; exports.
 *
 * Linked with --wrap for each function __wrap_ below.
 */

#include <config.h>

#include <fcntl.h>
#include <libudev.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>

#include "loop-device.h"
#include "test-files.h"
#include "inspect/inspect.h"

/* The birth of a file is known to one tick of the clock, 10 milliseconds at most. */
#define TICK_US 20000

/*----------------------------------------------------------------------
 * Disks that are not there
 */

struct disk {
  const char *attributes[3][2];
  const char *properties[3][2];
  const struct disk *whole;     /* of a partition */
};

/* Instead of the real devices; NULL: those. */
static const struct disk *disk;
static const struct statfs *file_system; /* of all files; NULL: the real one */
static bool no_birth;           /* the file system knows of none */

static const char *
look_up (const char *const table[3][2], const char *name)
{
  unsigned int i;

  for (i = 0; i < 3 && table[i][0] != NULL; i++)
    if (strcmp (table[i][0], name) == 0)
      return table[i][1];
  return NULL;
}

/* TYPE NAME PARAMETERS ARGUMENTS INSTEAD */
#define WRAP(TYPE, NAME, PARAMETERS, ARGUMENTS, INSTEAD)                \
  extern TYPE __real_##NAME PARAMETERS;                                 \
  extern TYPE __wrap_##NAME PARAMETERS;                                 \
  TYPE                                                                  \
  __wrap_##NAME PARAMETERS                                              \
  {                                                                     \
    return disk == NULL ? __real_##NAME ARGUMENTS : (INSTEAD);          \
  }

#define DISK(DEVICE) ((const struct disk *) (const void *) (DEVICE))
#define DEVICE(DISK) ((struct udev_device *) (void *) (DISK))

WRAP (struct udev_device *, udev_device_new_from_devnum,
      (struct udev *udev, char type, dev_t number), (udev, type, number),
      DEVICE (disk))
WRAP (struct udev_device *, udev_device_unref, (struct udev_device *device),
      (device), NULL)
WRAP (const char *, udev_device_get_devtype, (struct udev_device *device),
      (device), DISK (device)->whole != NULL ? "partition" : "disk")
WRAP (const char *, udev_device_get_sysattr_value,
      (struct udev_device *device, const char *name), (device, name),
      look_up (DISK (device)->attributes, name))
WRAP (const char *, udev_device_get_property_value,
      (struct udev_device *device, const char *name), (device, name),
      look_up (DISK (device)->properties, name))
WRAP (struct udev_device *, udev_device_get_parent_with_subsystem_devtype,
      (struct udev_device *device, const char *subsystem, const char *type),
      (device, subsystem, type), DEVICE (DISK (device)->whole))

extern int __real_statx (int dirfd, const char *path, int flags,
                         unsigned int mask, struct statx *stx);
extern int __wrap_statx (int dirfd, const char *path, int flags,
                         unsigned int mask, struct statx *stx);
int
__wrap_statx (int dirfd, const char *path, int flags, unsigned int mask,
              struct statx *stx)
{
  int r = __real_statx (dirfd, path, flags, mask, stx);

  if (no_birth)
    stx->stx_mask &= ~STATX_BTIME;
  return r;
}

extern int __real_stat (const char *path, struct stat *st);
extern int __wrap_stat (const char *path, struct stat *st);
int
__wrap_stat (const char *path, struct stat *st)
{
  int r = __real_stat (path, st);

  if (disk != NULL && file_system == NULL)
    st->st_mode = S_IFBLK;
  return r;
}

extern int __real_statfs (const char *path, struct statfs *st);
extern int __wrap_statfs (const char *path, struct statfs *st);
int
__wrap_statfs (const char *path, struct statfs *st)
{
  if (file_system == NULL)
    return __real_statfs (path, st);
  *st = *file_system;
  return 0;
}

/*----------------------------------------------------------------------*/

static bool
same_identity (const char *a, const char *b)
{
  const struct identity one = identity_parse (a), other = identity_parse (b);

  return identity_is_same (&one, &other);
}

static bool
other_identity (const char *a, const char *b)
{
  const struct identity one = identity_parse (a), other = identity_parse (b);

  return identity_differs (&one, &other);
}

/* TEXT is a SPEC. */
static char *
identity_at (const char *text)
{
  g_autofree char *error = NULL;
  struct spec *spec = spec_parse_region (text, &error);
  g_autoptr (Inspections) all = inspections_new ();
  char *identity;

  g_assert_nonnull (spec);
  identity = g_strdup (identity_text (&inspect (all, spec)->identity));
  spec_unref (spec);
  g_test_message ("%s: %s", text, identity);
  g_assert_true (identity == NULL || strlen (identity) <= IDENTITY_MAX);
  return identity;
}

static void
test_file (struct files *f, gconstpointer unused)
{
  g_autofree char *moved = path_in (f, "moved");
  g_autofree char *was = identity_at (f->path[0]);
  g_autofree char *other = identity_at (f->path[1]);
  g_autofree char *is = NULL, *anew = NULL;

  if (was == NULL) {
    g_test_skip ("this file system does not know when a file was born");
    return;
  }
  g_assert_true (g_str_has_prefix (was, "file:"));
  g_assert_cmpstr (was, !=, other);
  g_assert_cmpint (g_rename (f->path[0], moved), ==, 0);
  g_assert_cmpint (truncate (moved, 2 * SIZE), ==, 0);
  is = identity_at (moved);
  g_assert_cmpstr (is, ==, was);

  /* Most file systems give the inode to the next file. */
  g_assert_cmpint (g_remove (moved), ==, 0);
  g_usleep (TICK_US);
  g_assert_true (g_file_set_contents (f->path[0], "", 0, NULL));
  g_assert_cmpint (truncate (f->path[0], SIZE), ==, 0);
  anew = identity_at (f->path[0]);
  g_assert_cmpstr (anew, !=, was);
}

static void
test_no_birth (struct files *f, gconstpointer unused)
{
  no_birth = true;
  g_assert_null (identity_at (f->path[0]));
  no_birth = false;
}

static void
test_part (struct files *f, gconstpointer unused)
{
  g_autofree char *text = g_strconcat (f->path[0], ",sector=8", NULL);
  g_autofree char *whole = identity_at (f->path[0]);
  g_autofree char *part = identity_at (text);

  if (whole != NULL)
    g_assert_true (other_identity (part, whole) && strstr (part, ",sector=8") != NULL);
}

/* The identity of one inode on a file system of this type.  UUID is what udev says, or NULL. */
static char *
identity_on (const char *path, long type, int fsid, const char *uuid)
{
  const struct disk below = { .properties = { { "ID_FS_UUID", uuid } } };
  struct statfs fs = { .f_type = type };
  char *identity;

  memcpy (&fs.f_fsid, &fsid, sizeof fsid);
  disk = &below;
  file_system = &fs;
  identity = identity_at (path);
  disk = NULL;
  file_system = NULL;
  return identity;
}

static void
test_file_systems (struct files *f, gconstpointer unused)
{
  g_autofree char *ext4 = identity_on (f->path[0], EXT4_SUPER_MAGIC, 1, NULL);
  g_autofree char *other_ext4 = identity_on (f->path[0], EXT4_SUPER_MAGIC, 2, NULL);
  g_autofree char *f2fs = identity_on (f->path[0], F2FS_SUPER_MAGIC, 1, "a");
  g_autofree char *renumbered_f2fs = identity_on (f->path[0], F2FS_SUPER_MAGIC, 2, "a");
  g_autofree char *other_f2fs = identity_on (f->path[0], F2FS_SUPER_MAGIC, 1, "b");
  g_autofree char *without_udev = identity_on (f->path[0], F2FS_SUPER_MAGIC, 1, NULL);

  if (ext4 == NULL) {
    g_test_skip ("this file system does not know when a file was born");
    return;
  }
  g_assert_true (other_identity (ext4, other_ext4));
  g_assert_true (other_identity (f2fs, other_f2fs));
  g_assert_cmpstr (f2fs, ==, renumbered_f2fs);
  g_assert_true (same_identity (f2fs, without_udev) && same_identity (without_udev, f2fs));
}

/* Identities follow the files, whatever name the kernel gives the devices; also for a process
 * that has lost its privileges.
 */
static void
test_loop (struct files *f, gconstpointer unused)
{
  struct loop_device loops[2];
  unsigned int round, i;
  char *first[2];

  for (round = 0; round < 2; round++) {
    for (i = 0; i < 2; i++)
      if (!loop_attach (&loops[i], f->path[(i + round) % 2], SECTOR)) {
        g_assert_cmpint (round + i, ==, 0);
        g_test_skip ("no loop devices here");
        return;
      }
    for (i = 0; i < 2; i++) {
      char *identity;

      g_assert_cmpint (seteuid (65534), ==, 0);
      identity = identity_at (loops[i].path);
      g_assert_cmpint (seteuid (0), ==, 0);
      g_assert_nonnull (strstr (identity, f->path[(i + round) % 2]));
      if (round == 0)
        first[i] = identity;
      else {
        g_assert_cmpstr (identity, ==, first[1 - i]);
        g_free (identity);
        g_free (first[1 - i]);
      }
    }
    for (i = 0; i < 2; i++)
      loop_detach (&loops[i]);
  }
}

/*----------------------------------------------------------------------*/

#define LONG "/0123456789012345678901234567890123456789012345678901234567890"

static const struct disk sata = {
  .attributes = { { "device/wwid", "naa.5000c500a1b2c3d4" } },
  .properties = { { "ID_SERIAL", "ST4000_ZDH1" }, { "ID_SERIAL_SHORT", "ZDH1" } },
};
static const struct disk unknown = { 0 };

/* Devices, and what they are.  Only what begins with "udev:" or "partition:" is not known without
 * udev's database.
 */
static const struct {
  struct disk disk;
  const char *identity;
} disks[] = {
  { { .attributes = { { "device/wwid", "naa.5000c500a1b2c3d4" } },
      .properties = { { "ID_SERIAL", "x" }, { "ID_SERIAL_SHORT", "x" } } },
    "wwid:naa.5000c500a1b2c3d4" },
  { { .attributes = { { "wwid", "eui.0025" }, { "device/serial", "S3X" } } },
    "wwid:eui.0025" },
  { { .attributes = { { "serial", "disk, one" } } }, "serial:disk,, one" },
  { { .attributes = { { "device/serial", "0x1f" } } }, "serial:0x1f" },
  { { .attributes = { { "serial", "" } } }, NULL },
  { { .attributes = { { "device/serial", "   " }, { "dm/uuid", "" } } }, NULL },
  { { .attributes = { { "dm/uuid", "LVM-abc" } } }, "dm:LVM-abc" },
  { { .attributes = { { "loop/backing_file", "/a.img" }, { "loop/offset", "0" } } },
    "loop:/a.img" },
  { { .attributes = { { "loop/backing_file", "/a.img" }, { "loop/offset", "512" } } },
    "loop:/a.img,offset=512" },
  { { .attributes = { { "loop/backing_file", "/a\n,offset=512" } } },
    "loop:/a\\n,,offset=512" },
  { { .attributes = { { "loop/backing_file", LONG LONG LONG "a" } } },
    "loop:8aa739c53e4e0e1e725e0c0c9511e692f23e988ebc05ce17f63135b6cc8b5952" },
  { { .properties = { { "ID_SERIAL", "USB_Stick_7" }, { "ID_SERIAL_SHORT", "7" } } },
    "udev:USB_Stick_7" },
  { { .properties = { { "ID_SERIAL", "USB_Stick" }, { "ID_WWN", "0x5000" } } }, NULL },
  { { .attributes = { { "start", "2048" } }, .whole = &sata,
      .properties = { { "ID_PART_ENTRY_UUID", "x" } } },
    "wwid:naa.5000c500a1b2c3d4,start=2048" },
  { { .attributes = { { "start", "2048" } }, .whole = &unknown,
      .properties = { { "ID_PART_ENTRY_UUID", "0fc6-01" } } },
    "partition:0fc6-01" },
  { { .attributes = { { "start", "2048" } }, .whole = &unknown }, NULL },
};

static void
test_disks (void)
{
  struct disk bare;
  size_t i;

  for (i = 0; i < G_N_ELEMENTS (disks); i++) {
    g_autofree char *identity = NULL, *without = NULL;

    disk = &disks[i].disk;
    identity = identity_at ("/dev/null");
    bare = disks[i].disk;
    memset (bare.properties, 0, sizeof bare.properties);
    disk = &bare;
    without = identity_at ("/dev/null");
    disk = NULL;
    g_assert_cmpstr (identity, ==, disks[i].identity);
    if (identity != NULL && (g_str_has_prefix (identity, "udev:") ||
                             g_str_has_prefix (identity, "partition:")))
      g_assert_null (without);
    else
      g_assert_cmpstr (without, ==, identity);
  }
}

static const struct {
  const char *a, *b;
  bool same;
} exports[] = {
  { "nbd://north", "nbd://north:10809/", true },
  { "nbd://north", "nbd://south", false },
  { "nbd://north/a", "nbd://north/b", false },
  { "nbd://north", "nbd://north:10810", false },
  { "nbds://secret@h/x?tls-psk-file=/secret", "nbds://h/x?tls-certificates=/secret", true },
  { "nbd+unix:///?socket=/a", "nbd+unix:///?socket=/b", false },
};

static void
test_exports (void)
{
  size_t i;

  for (i = 0; i < G_N_ELEMENTS (exports); i++) {
    g_autofree char *a = identity_at (exports[i].a);
    g_autofree char *b = identity_at (exports[i].b);

    g_assert_true (g_str_has_prefix (a, "nbd:"));
    g_assert_cmpint (strcmp (a, b) == 0, ==, exports[i].same);
    g_assert_null (strstr (a, "secret"));
  }
  g_assert_null (identity_at ("nbd://secret@north/%"));
}

int
main (int argc, char *argv[])
{
  test_init (&argc, &argv);
  add_files_test ("/identity/file", test_file);
  add_files_test ("/identity/no-birth", test_no_birth);
  add_files_test ("/identity/part", test_part);
  add_files_test ("/identity/file-systems", test_file_systems);
  add_files_test ("/identity/loop", test_loop);
  g_test_add_func ("/identity/disks", test_disks);
  g_test_add_func ("/identity/exports", test_exports);
  return g_test_run ();
}
