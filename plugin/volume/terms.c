/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The term of this server: see terms.h.  It is set at the start, and does not change. */

#include <config.h>

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include <glib.h>

#include "text/log.h"
#include "volume/terms.h"

/* T3.  The process ends as in a crash, which the log is made for.  An end in order would wait until all clients have
 * hung up, and answer their requests with errors meanwhile.  This way they lose their connections, and can send the
 * same requests to the new server.  The lock is never released, so that there is one line.
 */
G_GNUC_NORETURN static void
stop (const char *name, const struct term *other)
{
  static pthread_mutex_t once = PTHREAD_MUTEX_INITIALIZER;

  pthread_mutex_lock (&once);
  report_error ("host %s has taken over the volume, with term %" PRIu64 ", says %s: this server ends",
                term_host (other), other->number, name);
  _exit (EXIT_FAILURE);
}

static struct term_claim claim = { .superseded = stop };

static struct dm_log_rules
rules_of (const struct params *params)
{
  return (struct dm_log_rules) {
    .voters = params->log_quorum == LOG_QUORUM_MAJORITY ? params->num_logs : 0,
    .may_change = params->log_quorum != LOG_QUORUM_NOT_SAID,
    .degraded = params->degraded,
    .takeover = params->takeover,
    .is_new = params->init != INIT_NOT_SAID,
  };
}

static void
report_unfenced (unsigned int num_legs, struct block_device *const *legs)
{
  unsigned int n = 0, i;

  for (i = 0; i < num_legs; i++)
    n += legs[i]->late > 0;
  if (n > 0)
    g_message ("nothing keeps a second server away from %u of the regions, whose NBD servers do not know terms; "
               "'nbdkit dmio-leg' does", n);
}

bool
terms_take (const struct params *params, unsigned int num_copies, const struct dm_log_copy *copies,
            unsigned int num_legs, struct block_device *const *legs)
{
  const struct dm_log_rules rules = rules_of (params);
  g_autofree char *error = NULL;

  if (!dm_log_take_term (&claim, g_get_host_name (), &rules, num_copies, copies, num_legs, legs, &error)) {
    report_error ("%s", error);
    return false;
  }
  report_unfenced (num_legs, legs);
  return true;
}

bool
terms_record (const struct params *params, struct dm_log *log)
{
  const struct dm_log_rules rules = rules_of (params);
  g_autofree char *error = NULL;

  if (!dm_log_set_term (log, &claim.term, &rules, &error))
    report_error ("%s", error);
  return error == NULL;
}

const struct term *
terms_own (void)
{
  return &claim.term;
}

/* Returns why a leg server that the user is adding belongs to somebody else, or NULL. */
static char *
why_taken (const struct term_report *report)
{
  const struct term *term = &report->term;

  if (report->in_use)
    return g_strdup_printf ("a server on host %s is using it; stop that, or name another", term_host (term));
  if (term_supersedes (term, &claim.term))
    return g_strdup_printf ("it was last used on host %s, with term %" PRIu64 ", and this server has only term %" PRIu64
                            "; if what it holds may be lost, start its server again without its file of terms",
                            term_host (term), term->number, claim.term.number);
  return NULL;
}

bool
terms_claim (const struct spec *spec, struct block_device *bdev, bool is_ours, char **error)
{
  g_autofree char *why = NULL;

  if (bdev->leg_server == NULL)
    return true;
  if (!is_ours)
    why = why_taken (bdev->leg_server);
  if (why == NULL && bdev_claim (bdev, &claim, &why) == 0)
    return true;
  if (is_ours && term_supersedes (&bdev->leg_server->term, &claim.term))
    stop (bdev->name, &bdev->leg_server->term);
  *error = g_strdup_printf ("%s '%s': %s", spec->what, spec->text, why);
  return false;
}
