/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* 'kubectl drain' leaves the pods of a DaemonSet alone, so the guards are a ReplicaSet. */

#include <config.h>

#include <inttypes.h>

#include "config/dictionary.h"
#include "csi/host.h"
#include "csi/pods/api.h"
#include "csi/pods/guard.h"

#define ROUND_SECONDS 5
#define LEGS "daemonsets/dmio-leg"
#define GUARDS "replicasets/dmio-guard/scale"

/* The pending guard of a deleted node uses up the budget until its copies are rebuilt. */
static bool
may_shrink (void)
{
  g_autoptr (Volumes) seen = volumes_take ();
  g_autofree char *reason = guard_judge (seen, NULL);

  return reason == NULL;
}

/* A leg server on a node that has got a taint counts as misscheduled. */
static void
scale (struct call *c)
{
  g_autoptr (GVariant) legs = api_request_apps (c, LEGS, NULL),
                       guards = api_request_apps (c, GUARDS, NULL);
  g_autoptr (GVariant) status = value_get_object (legs, "status"),
                       spec = value_get_object (guards, "spec");
  const uint64_t nodes = value_get_number (status, "desiredNumberScheduled") +
                         value_get_number (status, "numberMisscheduled");
  const uint64_t replicas = value_get_number (spec, "replicas");

  if (c->code != CALL_OK || nodes == replicas || (nodes < replicas && !may_shrink ()))
    return;

  g_autofree char *patch = g_strdup_printf ("{\"spec\": {\"replicas\": %" PRIu64 "}}", nodes);
  g_autoptr (GVariant) scaled = api_request_apps (c, GUARDS, patch);
  if (scaled != NULL)
    g_printerr ("dmio-csi: there are %" PRIu64 " guards now\n", nodes);
}

void *
guard_scale (void *unused)
{
  for (char *said = NULL;; g_usleep (ROUND_SECONDS * G_USEC_PER_SEC)) {
    AUTO_CALL c = { .code = CALL_OK };

    scale (&c);

    g_autofree char *text =
      c.code != CALL_OK ? g_strconcat ("new storage nodes get no guard: ", c.message, NULL) : NULL;
    host_report (&said, text);
  }
  return NULL;
}
