/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The lock owns the label, and is taken before that of the fence.  A new term is durable before the
 * label that comes with it: else a mirror would find its label with the term of another.
 */

#include <config.h>

#include <pthread.h>

#include <glib.h>

#include "leg/admission.h"
#include "leg/label-file.h"

static struct {
  pthread_mutex_t lock;
  struct label_file *file;
  struct replica label;
} admission = { .lock = PTHREAD_MUTEX_INITIALIZER };

bool
admission_open (const char *terms, const char *served, struct block_device *bdev)
{
  struct term_report report;

  if (!fence_open (terms))
    return false;
  fence_report (&report);
  admission.file = label_file_open (terms, report.term.number > 0, served, bdev, &admission.label);
  return admission.file != NULL;
}

void
admission_seal (struct block_device *bdev)
{
  label_file_seal (admission.file, &admission.label, bdev);
}

void
admission_close (void)
{
  g_clear_pointer (&admission.file, label_file_free);
  fence_close ();
}

static bool
relabel (const struct replica *label)
{
  if (!label_file_set (admission.file, label))
    return false;
  g_autofree char *what = replica_describe (label->id != 0 ? label : &admission.label);
  if (label->id != 0)
    g_message ("this is %s now", what);
  else
    g_message ("this no longer passes for %s, as a client that names no mirror may write it", what);
  admission.label = *label;
  return true;
}

bool
admission_connect (const struct replica_wish *wish, const struct term *term, fence_pass *pass)
{
  struct term_report report;
  bool ok = true;

  *pass = FENCE_NO_PASS;
  pthread_mutex_lock (&admission.lock);
  fence_report (&report);
  const enum replica_verdict verdict = replica_judge (wish, &admission.label, report.in_use);
  if (verdict == REPLICA_HAND_OVER)
    ok = fence_hand_over (term);
  if (ok && verdict != REPLICA_REFUSE)
    ok = fence_connect (term, pass);
  if (*pass != FENCE_NO_PASS && verdict != REPLICA_SERVE && !relabel (&wish->replica)) {
    fence_disconnect (*pass);
    ok = false;
  }
  pthread_mutex_unlock (&admission.lock);
  return ok;
}

void
admission_report (struct term_report *report)
{
  pthread_mutex_lock (&admission.lock);
  fence_report (report);
  report->replica = admission.label;
  pthread_mutex_unlock (&admission.lock);
}
