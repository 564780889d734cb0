/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Paths mean what the kernel makes of them, in SPECs and URIs too, and keep the names of links. */

#include <config.h>

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <glib.h>

#include "base/path.h"
#include "config/spec.h"

/* Has disk/vms, disk/a, and home with the links vms, to disk/vms, and same, to home/dir. */
static char *top;

static void
touch (const char *path)
{
  g_assert_true (g_file_set_contents (path, "", 0, NULL));
}

/* As a shell does. */
static void
enter (const char *directory)
{
  g_autofree char *path = g_build_filename (top, directory, NULL);

  g_assert_no_errno (chdir (path));
  g_setenv ("PWD", path, TRUE);
}

/* In EXPECTED, '@' stands for top. */
static void
assert_text (const char *text, const char *expected)
{
  g_autoptr (GString) full = g_string_new (expected);

  g_string_replace (full, "@", top, 0);
  g_assert_cmpstr (text, ==, full->str);
}

static void
assert_spec (const char *text, const char *expected)
{
  g_autofree char *error = NULL, *absolute = NULL;
  struct spec *spec = spec_parse_log (text, &error);

  g_assert_cmpstr (error, ==, NULL);
  absolute = spec_absolute_text (spec);
  assert_text (absolute, expected);
  spec_unref (spec);
}

static void
test_places (void)
{
  static const char *const cases[][3] = {
    { "home/vms", "x", "@/home/vms/x" },
    { "home/vms", "../a", "@/disk/a" },
    { "home/vms", "../../new", "@/new" },
    { "home", "vms/../vms/.././/a", "@/disk/a" },
    { "home", "same/../vms/x", "@/home/vms/x" },
    { "home", "vms/sub/../x", "@/home/vms/x" },
    { "home", "vms/.", "@/home/vms" },
    { "home", "missing/../x", "@/home/missing/../x" },
    { "disk", "a/../a", "@/disk/a/../a" },
    { "disk", "new/", "@/disk/new/" },
    { "disk", "/../x", "/x" },
    { "disk", "//x", "//x" },
    { "disk", "~/vms/../a,sector=1", "@/disk/a,sector=1" },
    { "disk", "~x", "@/disk/~x" },
    { "home/vms", "NBD+Unix:///Ex?socket=../s", "nbd+unix:///Ex?socket=@/disk/s" },
    { "home/vms", "nbds://h/?tls-certificates=../vms/", "nbds://h/?tls-certificates=@/disk/vms" },
    { "home/vms", "nbds://h/?tls-psk-file=~/k", "nbds://h/?tls-psk-file=@/home/k" },
    { "disk", "NBD:1.img", "@/disk/NBD:1.img" },
  };

  for (size_t i = 0; i < G_N_ELEMENTS (cases); i++) {
    enter (cases[i][0]);
    assert_spec (cases[i][1], cases[i][2]);
  }
}

/* Every path of up to four steps leads to the same file as before, or to none. */
static void
test_like_kernel (void)
{
  static const char *const steps[] = { "..", ".", "vms", "same", "a", "disk", "missing" };
  const size_t n = G_N_ELEMENTS (steps);

  enter ("home/vms");
  for (size_t i = 0; i < n * n * n * n; i++) {
    g_autofree char *path = g_strjoin ("/", steps[i % n], steps[i / n % n], steps[i / n / n % n],
                                       steps[i / n / n / n], NULL);
    g_autofree char *absolute = path_absolute (path, NULL);
    g_autofree char *real = realpath (path, NULL), *ours = realpath (absolute, NULL);

    g_assert_cmpstr (ours, ==, real);
  }
}

static void
test_removed_directory (void)
{
  g_autofree char *absolute = NULL;

  enter ("");
  g_assert_no_errno (mkdir ("gone", 0700));
  enter ("gone");
  g_assert_no_errno (rmdir ("../gone"));
  absolute = path_absolute ("etc", NULL);
  g_assert_false (g_file_test (absolute, G_FILE_TEST_EXISTS));
}

/* Earlier releases took all of these for paths. */
static void
test_files_keep_their_names (void)
{
  enter ("home/dir");
  touch ("off");
  touch ("LABEL=x");
  g_assert_no_errno (mkdir ("~", 0700));
  g_assert_no_errno (mkdir ("NBD:", 0700));
  assert_spec ("off", "@/home/dir/off");
  assert_spec ("LABEL=x", "@/home/dir/LABEL=x");
  assert_spec ("~/x", "@/home/dir/~/x");
  assert_spec ("NBD://x", "@/home/dir/NBD:/x");
}

static void
test_former_id (void)
{
  g_autofree char *error = NULL, *former = NULL;
  struct spec *spec;

  enter ("home/vms");
  spec = spec_parse_region ("../a,sector=8", &error);
  former = spec_former_id (spec);
  assert_text (former, "@/home/a,sector=8");
  enter ("home");
  touch ("a");
  enter ("home/vms");
  g_assert_null (spec_former_id (spec));
  spec_unref (spec);
}

int
main (int argc, char *argv[])
{
  g_autofree char *made = g_dir_make_tmp ("dmio.XXXXXX", NULL), *home = NULL;
  const char *remove_top[] = { "rm", "-rf", made, NULL };
  int status;

  g_test_init (&argc, &argv, NULL);
  top = realpath (made, NULL);
  home = g_build_filename (top, "home", NULL);
  g_setenv ("HOME", home, TRUE);
  enter ("");
  g_assert_no_errno (g_mkdir_with_parents ("disk/vms/sub", 0700));
  g_assert_no_errno (g_mkdir_with_parents ("home/dir", 0700));
  g_assert_no_errno (symlink ("../disk/vms", "home/vms"));
  g_assert_no_errno (symlink ("dir", "home/same"));
  touch ("disk/a");

  g_test_add_func ("/path/places", test_places);
  g_test_add_func ("/path/like-kernel", test_like_kernel);
  g_test_add_func ("/path/removed-directory", test_removed_directory);
  g_test_add_func ("/path/files-keep-their-names", test_files_keep_their_names);
  g_test_add_func ("/path/former-id", test_former_id);
  status = g_test_run ();
  g_spawn_sync ("/", (char **)remove_top, NULL, G_SPAWN_SEARCH_PATH, NULL, NULL, NULL, NULL, NULL,
                NULL);
  free (top);
  return status;
}
