/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Which region is which leg, when disks have other device names, files were moved, restored or
 * copied, and when several are alike.
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "assemble/plan-private.h"

#define MOST 4                  /* legs or regions in an example */

/* What is expected of a region. */
enum outcome {
  NO_LEG,                       /* and nothing to be said: it is just another region */
  IGNORED,                      /* missing; its leg is elsewhere */
  LEG,                          /* where it was; or another disk there, which judge.c tells */
  MOVED,
  ALIKE,                        /* refused: it is not known which leg it is */
};

struct expected {
  struct given_region region;   /* without text, which is its place */
  enum outcome outcome;
  int leg;
};

/* Legs have their numbers from FIRST_LEG on, in this order. */
#define FIRST_LEG 3

struct example {
  const char *name;
  struct known_leg legs[MOST];   /* without number; name NULL: as place */
  struct expected regions[MOST];
};

#define ID(TEXT) (&(const struct identity) { .text = TEXT })
#define REGION(PLACE, IDENTITY) { .place = PLACE, .identity = ID (IDENTITY) }
#define NAMED(NAME, PLACE, IDENTITY)                    \
  { .name = NAME, .place = PLACE, .identity = ID (IDENTITY) }
#define MISSING(PLACE) { .place = PLACE, .missing = true }

#define DISKS                                                           \
  { { .place = "/dev/sda", .identity = ID ("wwid:a") },                      \
    { .place = "/dev/sdb", .identity = ID ("wwid:b") } }
#define FILES                                                           \
  { { .place = "/old/a.img", .identity = ID ("file:1") },                    \
    { .place = "/old/b.img", .identity = ID ("file:2") } }

static const struct example examples[] = {
  { "disks/same", DISKS,
    { { REGION ("/dev/sda", "wwid:a"), LEG, 3 },
      { REGION ("/dev/sdb", "wwid:b"), LEG, 4 } } },
  { "disks/swapped", DISKS,
    { { REGION ("/dev/sda", "wwid:b"), MOVED, 4 },
      { REGION ("/dev/sdb", "wwid:a"), MOVED, 3 } } },
  { "disks/swapped-names-too", /* the command line has the names with the devices */
    { { .name = "left", .place = "/dev/sda", .identity = ID ("wwid:a") },
      { .name = "right", .place = "/dev/sdb", .identity = ID ("wwid:b") } },
    { { NAMED ("left", "/dev/sda", "wwid:b"), MOVED, 4 },
      { NAMED ("right", "/dev/sdb", "wwid:a"), MOVED, 3 } } },
  { "disks/replaced", DISKS,
    { { REGION ("/dev/sda", "wwid:c"), LEG, 3 },
      { REGION ("/dev/sdb", "wwid:b"), LEG, 4 } } },
  { "disks/replaced-named",
    { { .name = "left", .place = "/dev/sda", .identity = ID ("wwid:a") },
      { .place = "/dev/sdb" } },
    { { NAMED ("left", "/dev/sdb", "wwid:c"), MOVED, 3 } } },
  { "disks/other-at-old-place", DISKS, /* whose leg is found elsewhere */
    { { REGION ("/dev/sda", "wwid:c"), NO_LEG, -1 },
      { REGION ("/dev/sdc", "wwid:a"), MOVED, 3 } } },
  { "disks/one-shifted", DISKS, /* sda is dead, so sdb has its name */
    { { REGION ("/dev/sda", "wwid:b"), MOVED, 4 },
      { MISSING ("/dev/sdb"), IGNORED, -1 } } },
  { "disks/one-shifted-named",
    { { .name = "left", .place = "/dev/sda", .identity = ID ("wwid:a") },
      { .name = "right", .place = "/dev/sdb", .identity = ID ("wwid:b") } },
    { { NAMED ("left", "/dev/sda", "wwid:b"), MOVED, 4 },
      { .region = { .name = "right", .place = "/dev/sdc", .missing = true },
        IGNORED, -1 } } },
  { "disks/missing", DISKS,
    { { MISSING ("/dev/sda"), LEG, 3 },
      { REGION ("/dev/sdb", "wwid:b"), LEG, 4 } } },
  { "disks/identity-not-had", DISKS, /* for once */
    { { REGION ("/dev/sda", ""), LEG, 3 },
      { REGION ("/dev/sdb", ""), LEG, 4 } } },
  { "disks/identity-not-recorded", /* by a log of version 1 */
    { { .place = "/dev/sda" }, { .place = "/dev/sdb" } },
    { { REGION ("/dev/sda", "wwid:b"), LEG, 3 },
      { REGION ("/dev/sdb", "wwid:a"), LEG, 4 } } },
  { "disks/became-a-file", DISKS, /* dd wrote to a device that was not there */
    { { REGION ("/dev/sda", "file:9"), LEG, 3 } } },
  { "disks/parts", /* of one disk */
    { { .place = "/dev/sda", .identity = ID ("wwid:a") },
      { .place = "/dev/sda,sector=8", .identity = ID ("wwid:a,sector=8") } },
    { { REGION ("/dev/sdb,sector=8", "wwid:a,sector=8"), MOVED, 4 },
      { REGION ("/dev/sdb", "wwid:a"), MOVED, 3 } } },

  { "alike/in-place", /* disks with the same serial number */
    { { .place = "/dev/sda", .identity = ID ("serial:0") },
      { .place = "/dev/sdb", .identity = ID ("serial:0") } },
    { { REGION ("/dev/sdb", "serial:0"), LEG, 4 },
      { REGION ("/dev/sda", "serial:0"), LEG, 3 } } },
  { "alike/one-moved",
    { { .place = "/dev/sda", .identity = ID ("serial:0") },
      { .place = "/dev/sdb", .identity = ID ("serial:0") } },
    { { REGION ("/dev/sdc", "serial:0"), MOVED, 3 },
      { REGION ("/dev/sdb", "serial:0"), LEG, 4 } } },
  { "alike/both-moved",
    { { .place = "/dev/sda", .identity = ID ("serial:0") },
      { .place = "/dev/sdb", .identity = ID ("serial:0") } },
    { { REGION ("/dev/sdc", "serial:0"), ALIKE, 3 },
      { REGION ("/dev/sdd", "serial:0"), ALIKE, 3 } } },
  { "alike/both-moved-one-named",
    { { .place = "/dev/sda", .identity = ID ("serial:0") },
      { .place = "/dev/sdb", .identity = ID ("serial:0") } },
    { { NAMED ("/dev/sdb", "/dev/sdc", "serial:0"), MOVED, 4 },
      { REGION ("/dev/sdd", "serial:0"), MOVED, 3 } } },
  { "alike/copied", /* a partition, and a copy of it on another disk */
    { { .place = "/dev/sda1", .identity = ID ("partition:1") } },
    { { REGION ("/dev/sdb1", "partition:1"), ALIKE, 3 },
      { REGION ("/dev/sdc1", "partition:1"), ALIKE, 3 } } },
  { "alike/copied-old-place",
    { { .place = "/dev/sda1", .identity = ID ("partition:1") } },
    { { REGION ("/dev/sdb1", "partition:1"), NO_LEG, -1 },
      { REGION ("/dev/sda1", "partition:1"), LEG, 3 } } },

  { "files/moved", FILES, /* and somebody else's file is at an old place */
    { { REGION ("/new/a.img", "file:1"), MOVED, 3 },
      { REGION ("/new/b.img", "file:2"), MOVED, 4 },
      { REGION ("/old/a.img", "file:9"), NO_LEG, -1 } } },
  { "files/moved-missing", FILES,
    { { REGION ("/new/a.img", "file:1"), MOVED, 3 },
      { MISSING ("/old/a.img"), IGNORED, -1 },
      { MISSING ("/old/c.img"), NO_LEG, -1 },
      { MISSING ("/old/b.img"), LEG, 4 } } },
  { "files/restored", FILES,
    { { REGION ("/old/a.img", "file:9"), LEG, 3 },
      { REGION ("/old/b.img", "file:2"), LEG, 4 } } },
  { "files/swapped", FILES,
    { { REGION ("/old/a.img", "file:2"), MOVED, 4 },
      { REGION ("/old/b.img", "file:1"), MOVED, 3 } } },
  { "files/bind-mount", FILES,
    { { REGION ("/mnt/old/a.img", "file:1"), MOVED, 3 } } },
  { "files/copied", FILES, /* so only who knows can say what they are */
    { { REGION ("/new/a.img", "file:8"), NO_LEG, -1 },
      { NAMED ("/old/b.img", "/new/b.img", "file:9"), MOVED, 4 } } },
  { "files/to-disk", FILES, /* not without "dmioctl" */
    { { NAMED ("/old/a.img", "/dev/sda", "wwid:a"), MOVED, 3 } } },

  { "names/before-places",
    { { .name = "left", .place = "/a.img" },
      { .name = "right", .place = "/b.img" } },
    { { NAMED ("left", "/b.img", "file:1"), MOVED, 3 },
      { NAMED ("right", "/a.img", "file:2"), MOVED, 4 } } },
  { "names/new", /* the place is still known */
    { { .place = "/a.img" } },
    { { NAMED ("left", "/a.img", "file:1"), LEG, 3 } } },
  { "names/missing",
    { { .name = "left", .place = "/a.img", .identity = ID ("file:1") } },
    { { .region = { .name = "left", .place = "/b.img", .missing = true },
        LEG, 3 } } },
  { "names/twice", /* in a log that somebody has damaged */
    { { .name = "left", .place = "/a.img" },
      { .name = "left", .place = "/b.img" } },
    { { NAMED ("left", "/a.img", ""), LEG, 3 },
      { NAMED ("left", "/c.img", ""), NO_LEG, -1 } } },

  { "exports/other-way-to-write-it",
    { { .place = "nbd://north", .identity = ID ("nbd: north 10809 ") } },
    { { REGION ("nbd://north:10809/", "nbd: north 10809 "), LEG, 3 } } },
  { "exports/moved",
    { { .name = "north", .place = "nbd://north", .identity = ID ("nbd: north 10809 ") } },
    { { NAMED ("north", "nbd://south", "nbd: south 10809 "), MOVED, 3 } } },
  { "exports/other",
    { { .place = "nbd://north", .identity = ID ("nbd: north 10809 ") } },
    { { REGION ("nbd://south", "nbd: south 10809 "), NO_LEG, -1 } } },
  { "exports/missing",
    { { .place = "nbd://north", .identity = ID ("nbd: north 10809 ") } },
    { { MISSING ("nbd://north"), LEG, 3 } } },

  { "nothing-known", { { 0 } },
    { { REGION ("/a.img", "file:1"), NO_LEG, -1 } } },
};

/* The same text gives the same pointer. */
static const struct identity *
parsed (const char *text)
{
  static struct identity all[64];
  static unsigned int n = 1;

  for (unsigned int i = 0; i < n; i++)
    if (g_strcmp0 (all[i].text, text != NULL ? text : "") == 0)
      return &all[i];
  g_assert_cmpuint (n, <, G_N_ELEMENTS (all));
  all[n] = identity_parse (text);
  return &all[n++];
}

/* Returns how many there are, in their order or backwards. */
static unsigned int
legs_of (const struct example *e, bool backwards, struct known_leg *legs)
{
  unsigned int n, i;

  for (n = 0; n < MOST && e->legs[n].place != NULL; n++) {
  }
  for (i = 0; i < n; i++) {
    struct known_leg *leg = &legs[backwards ? n - 1 - i : i];

    *leg = e->legs[i];
    leg->identity = parsed (leg->identity != NULL ? leg->identity->text : NULL);
    leg->number = FIRST_LEG + i;
    leg->name = leg->name != NULL ? leg->name : leg->place;
  }
  return n;
}

static unsigned int
regions_of (const struct example *e, bool backwards,
            struct given_region *regions)
{
  unsigned int n, i;

  for (n = 0; n < MOST && e->regions[n].region.place != NULL; n++) {
  }
  for (i = 0; i < n; i++) {
    struct given_region *region = &regions[backwards ? n - 1 - i : i];

    *region = e->regions[i].region;
    region->identity = parsed (region->identity != NULL ? region->identity->text : NULL);
    region->text = region->place;
  }
  return n;
}

static void
check (const struct expected *expected, struct recognised *result)
{
  static const char *const says[] = {
    [MOVED] = "of the mirror, which has moved from ",
    [ALIKE] = "say which leg it is with name=",
  };
  bool is_leg = expected->outcome == LEG || expected->outcome == MOVED;
  g_autofree char *message = result->message;
  g_autofree char *leg = g_strdup_printf (" leg %d ", expected->leg);

  g_assert_cmpint (result->leg, ==, is_leg ? expected->leg : -1);
  g_assert_cmpint (result->moved, ==, expected->outcome == MOVED);
  g_assert_cmpint (result->ignored, ==, expected->outcome == IGNORED);
  if (says[expected->outcome] == NULL) {
    g_assert_null (message);
    return;
  }
  g_test_message ("%s", message);
  g_assert_nonnull (strstr (message, says[expected->outcome]));
  g_assert_nonnull (strstr (message, expected->region.place));
  if (expected->outcome != ALIKE)
    g_assert_nonnull (strstr (message, leg));
}

/* In each order of legs and regions. */
static void
test_example (gconstpointer data)
{
  const struct example *e = data;
  struct known_leg legs[MOST];
  struct given_region regions[MOST];
  struct recognised results[MOST];
  unsigned int order, num_legs, n, i;

  for (order = 0; order < 4; order++) {
    num_legs = legs_of (e, order & 1, legs);
    n = regions_of (e, order & 2, regions);
    recognise (num_legs, legs, n, regions, results);
    for (i = 0; i < n; i++)
      check (&e->regions[i], &results[order & 2 ? n - 1 - i : i]);
  }
}

/* As many as there can be, of everything: no leg is found twice, and an identity that only one
 * leg and one region have always counts.
 */
static const char *
any_of (const char *const *strings, unsigned int n)
{
  return strings[g_test_rand_int_range (0, n)];
}

static void
test_random (void)
{
  static const char *const names[] = { "a", "b", "c", "d" };
  static const char *const identities[] = {
    NULL, "wwid:a", "wwid:b", "file:1", "file:2", "nbd:n",
  };
  struct known_leg legs[64];
  struct given_region regions[64];
  struct recognised results[64];
  unsigned int round, i, k, n, m;

  for (round = 0; round < 20000; round++) {
    unsigned long found = 0;

    n = round % 100 == 0 ? 64 : g_test_rand_int_range (0, 5);
    m = round % 100 == 0 ? 64 : g_test_rand_int_range (0, 5);
    for (i = 0; i < n; i++)
      legs[i] = (struct known_leg) {
        i, any_of (names, 4), any_of (names, 4), parsed (any_of (identities, 6)),
      };
    for (i = 0; i < m; i++)
      regions[i] = (struct given_region) {
        "x", any_of (names, 4), any_of (names, 4), parsed (any_of (identities, 6)),
        .missing = false,
      };
    recognise (n, legs, m, regions, results);
    for (i = 0; i < m; i++) {
      unsigned int as_leg = 0, as_region = 0, leg = 0;

      for (k = 0; k < n && regions[i].identity != parsed (NULL); k++)
        if (legs[k].identity == regions[i].identity) {
          as_leg++;
          leg = k;
        }
      for (k = 0; k < m; k++)
        as_region += regions[k].identity == regions[i].identity;
      if (as_leg == 1 && as_region == 1)
        g_assert_cmpint (results[i].leg, ==, leg);
      if (results[i].leg != -1) {
        g_assert_false (found & 1UL << results[i].leg);
        found |= 1UL << results[i].leg;
      }
      g_free (results[i].message);
    }
  }
}

int
main (int argc, char *argv[])
{
  size_t i;

  g_test_init (&argc, &argv, NULL);
  for (i = 0; i < G_N_ELEMENTS (examples); i++) {
    g_autofree char *path = g_strconcat ("/recognise/", examples[i].name, NULL);

    g_test_add_data_func (path, &examples[i], test_example);
  }
  g_test_add_func ("/recognise/random", test_random);
  return g_test_run ();
}
