/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* An announcement that a machine is away, or is back (Q20), as hosts and leg servers exchange it:
 * "KEY.SEQUENCE.SECONDS.ESTIMATE".  Readers ignore further fields.
 */

#ifndef DMIO_CLUSTER_MACHINES_AWAY_FORMAT_H
#define DMIO_CLUSTER_MACHINES_AWAY_FORMAT_H

#include <inttypes.h>
#include <string.h>

#include <glib.h>

#define AWAY_QUESTION "@away=" /* a command like those of replica.h */
#define AWAY_KEY_LENGTH 32
#define AWAY_FOREVER UINT64_MAX

struct announcement {
  char key[AWAY_KEY_LENGTH + 1]; /* the digest of an id or an address, in hexadecimal */
  uint64_t sequence;             /* the highest counts */
  uint64_t seconds;              /* that are left; 0: it has ended */
  bool is_estimate;              /* they depend on a date, which may be wrong */
};

static inline bool
announcement_parse (const char *text, struct announcement *a)
{
  g_auto (GStrv) words = g_strsplit (text, ".", -1);

  if (g_strv_length (words) < 4 || strspn (words[0], G_CSET_DIGITS "abcdef") != AWAY_KEY_LENGTH)
    return false;
  a->is_estimate = strcmp (words[3], "0") != 0;
  return g_strlcpy (a->key, words[0], sizeof a->key) == AWAY_KEY_LENGTH &&
         g_ascii_string_to_unsigned (words[1], 10, 1, INT64_MAX, &a->sequence, NULL) &&
         g_ascii_string_to_unsigned (words[2], 10, 0, UINT64_MAX, &a->seconds, NULL);
}

/* To be freed with g_free. */
static inline char *
announcement_format (const struct announcement *a)
{
  return g_strdup_printf ("%s.%" PRIu64 ".%" PRIu64 ".%d", a->key, a->sequence, a->seconds,
                          a->is_estimate);
}

#endif /* DMIO_CLUSTER_MACHINES_AWAY_FORMAT_H */
