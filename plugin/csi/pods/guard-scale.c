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
#define REVIEW_ROUNDS 6
#define CORE "api/v1"
#define APPS "apis/apps/v1"
#define LEGS "daemonsets/dmio-leg"
#define GUARDS "replicasets/dmio-guard"
#define PODS "pods?labelSelector=app%3D"
/* The annotation with a digest of the values of the chart. */
#define VALUES "csi.dmio/values"

/* The pending guard of a deleted node uses up the budget until its copies are rebuilt.  A leg
 * server that is ending still answers. */
static bool
may_shrink (uint64_t nodes)
{
  g_autoptr (Volumes) seen = volumes_take ();
  g_autofree char *reason = guard_judge (seen, NULL);
  uint64_t answering = 0;

  for (guint i = 0; i < seen->all->machines->len; i++) {
    const struct inventory_machine *m = seen->all->machines->pdata[i];

    answering += m->survey != NULL && m->same == NULL;
  }
  return reason == NULL && answering <= nodes;
}

/* A leg server on a node that has got a taint counts as misscheduled. */
static void
scale (struct call *c)
{
  g_autoptr (GVariant) legs = api_request_here (c, "GET", APPS, LEGS, NULL),
                       guards = api_request_here (c, "GET", APPS, GUARDS "/scale", NULL);
  g_autoptr (GVariant) status = value_get_object (legs, "status"),
                       spec = value_get_object (guards, "spec");
  const uint64_t nodes = value_get_number (status, "desiredNumberScheduled") +
                         value_get_number (status, "numberMisscheduled");
  const uint64_t replicas = value_get_number (spec, "replicas");

  if (c->code != CALL_OK || nodes == replicas || (nodes < replicas && !may_shrink (nodes)))
    return;

  g_autofree char *patch = g_strdup_printf ("{\"spec\": {\"replicas\": %" PRIu64 "}}", nodes);
  g_autoptr (GVariant) scaled = api_request_here (c, "PATCH", APPS, GUARDS "/scale", patch);
  if (scaled != NULL)
    g_printerr ("dmio-csi: there are %" PRIu64 " guards now\n", nodes);
}

/* The string KEY in the member PART of OBJECT, to be freed with g_free; or NULL. */
static char *
get_field (GVariant *object, const char *part, const char *key)
{
  g_autoptr (GVariant) inner = value_get_object (object, part);

  return g_strdup (value_get_string (inner, key));
}

static char *
values_of (GVariant *pod)
{
  g_autoptr (GVariant) metadata = value_get_object (pod, "metadata");

  return get_field (metadata, "annotations", VALUES);
}

static GPtrArray *
list_pods (struct call *c, const char *path)
{
  g_autoptr (GVariant) list = api_request_here (c, "GET", CORE, path, NULL);

  return value_get_list (list, "items");
}

/* True if its node has no leg server any more, or if it has not started, and has outdated settings.
 */
static bool
is_misplaced (GVariant *guard, GVariant *template, const GPtrArray *legs)
{
  g_autofree char *node = get_field (guard, "spec", "nodeName"), *has = values_of (guard),
                  *wanted = values_of (template);
  g_autofree char *phase = get_field (guard, "status", "phase");

  if (g_strcmp0 (phase, "Pending") == 0 && g_strcmp0 (has, wanted) != 0)
    return true;
  for (guint i = 0; i < legs->len; i++) {
    g_autofree char *other = get_field (legs->pdata[i], "spec", "nodeName");

    if (g_strcmp0 (node, other) == 0)
      return false;
  }
  return node != NULL;
}

static void
delete_guard (struct call *c, const char *name)
{
  g_autofree char *path = g_strconcat ("pods/", name, NULL);
  g_autoptr (GVariant) deleted = api_request_here (c, "DELETE", CORE, path, NULL);

  if (deleted != NULL)
    g_printerr ("dmio-csi: %s guards no storage node, and is replaced\n", name);
}

/* A leg server may just be restarting, so a guard is deleted only if it is among the *SUSPECTS of
 * the last review. */
static void
review (struct call *c, char ***suspects)
{
  g_autoptr (GVariant) set = api_request_here (c, "GET", APPS, GUARDS, NULL),
                       spec = value_get_object (set, "spec"),
                       template = value_get_object (spec, "template");
  g_autoptr (GPtrArray) guards = list_pods (c, PODS "dmio-guard"),
                        legs = list_pods (c, PODS "dmio-leg");
  g_autoptr (GStrvBuilder) names = g_strv_builder_new ();
  g_auto (GStrv) before = *suspects;

  for (guint i = 0; i < guards->len && c->code == CALL_OK; i++) {
    g_autofree char *name = get_field (guards->pdata[i], "metadata", "name"),
                    *ending = get_field (guards->pdata[i], "metadata", "deletionTimestamp");

    if (name == NULL || ending != NULL || !is_misplaced (guards->pdata[i], template, legs))
      continue;
    g_strv_builder_add (names, name);
    if (before != NULL && g_strv_contains ((const char *const *)before, name))
      delete_guard (c, name);
  }
  *suspects = g_strv_builder_end (names);
}

void *
guard_scale (void *unused)
{
  char *said = NULL, **suspects = NULL;

  for (unsigned int round = 0;; g_usleep (ROUND_SECONDS * G_USEC_PER_SEC)) {
    AUTO_CALL c = { .code = CALL_OK };

    scale (&c);
    if (round++ % REVIEW_ROUNDS == 0)
      review (&c, &suspects);

    g_autofree char *text =
      c.code != CALL_OK ? g_strconcat ("new storage nodes get no guard: ", c.message, NULL) : NULL;
    host_report (&said, text);
  }
  return NULL;
}
