/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The command line of dmio-csi. */

#include <config.h>

#include <err.h>
#include <errno.h>
#include <glib-unix.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "block-device/nbd/nbd-uri.h"
#include "csi/agent.h"
#include "csi/controller/controller.h"
#include "csi/host.h"
#include "csi/identity.h"
#include "csi/node.h"
#include "csi/volumes.h"

#define ROLES "controller, node, agent, probe, leg-ready or leg-stop"

static gboolean shows_version;

static const GOptionEntry entries[] = {
  { "endpoint", 0, 0, G_OPTION_ARG_FILENAME, &host.endpoint, "The socket of the service", "PATH" },
  { "registration", 0, 0, G_OPTION_ARG_FILENAME, &host.registration,
    "A socket in kubelet's plugins_registry", "PATH" },
  { "node-id", 0, 0, G_OPTION_ARG_STRING, &host.node_id, "The name of this node", "NAME" },
  { "legs", 0, 0, G_OPTION_ARG_STRING, &host.legs, "A name that resolves to all leg servers",
    "HOST[:PORT]" },
  { "machine", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &host.machines, "A leg server; can be repeated",
    "ADDRESS" },
  { "key", 0, 0, G_OPTION_ARG_FILENAME, &host.key, "The key of the leg servers", "FILE" },
  { "version", 'V', 0, G_OPTION_ARG_NONE, &shows_version, "Print the version", NULL },
  G_OPTION_ENTRY_NULL,
};

static const char *
need (const char *value, const char *option)
{
  if (value == NULL || *value == '\0')
    errx (EXIT_FAILURE, "give %s; see --help", option);
  return value;
}

static GSocket *
listen_at (const char *path)
{
  g_autoptr (GError) error = NULL;
  GSocket *socket = host_listen (path, &error);

  if (socket == NULL)
    errx (EXIT_FAILURE, "%s: %s", path, error->message);
  return socket;
}

/* The root must be the driver's alone: the agent releases whatever else it finds there. */
static void
prepare_root (void)
{
  if (*need (g_getenv ("DMIO_ROOT"), "a directory for this driver alone in DMIO_ROOT") != '/')
    errx (EXIT_FAILURE, "DMIO_ROOT is no absolute path");

  g_autofree char *key = nbdev_default_key (), *directory = g_path_get_dirname (key);
  g_autofree char *wanted = host.key != NULL ? g_canonicalize_filename (host.key, NULL) : NULL,
                  *linked = g_file_read_link (key, NULL);
  if (g_mkdir_with_parents (directory, S_IRWXU) == -1)
    err (EXIT_FAILURE, "%s", directory);
  if (wanted != NULL && access (wanted, R_OK) == -1)
    err (EXIT_FAILURE, "--key %s", wanted);
  if (wanted != NULL && g_strcmp0 (wanted, linked) != 0 &&
      ((linked != NULL && unlink (key) == -1) || symlink (wanted, key) == -1))
    err (EXIT_FAILURE, "%s", key);
}

static void
prepare_machines (void)
{
  prepare_root ();
  need (host.machines != NULL ? *host.machines : host.legs, "--legs or --machine");
  for (char **text = host.machines; text != NULL && *text != NULL; text++) {
    AUTO_MACHINE m;

    if (!machine_parse (&m, *text))
      errx (EXIT_FAILURE, "--machine %s: is no address of a leg server, such as nbds://HOST",
            *text);
  }
}

/* Calls that are under way are repeated. */
static gboolean
end_now (void *unused)
{
  if (host.registration != NULL)
    unlink (host.registration);
  _exit (EXIT_SUCCESS);
}

static gboolean
end_when_unused (void *unused)
{
  g_auto (GStrv) names = host_volumes ();

  if (*names == NULL)
    end_now (NULL);
  g_timeout_add_seconds (1, end_when_unused, NULL);
  return G_SOURCE_REMOVE;
}

static gboolean
end_agent (void *unused)
{
  warnx ("the agent ends when no volume is staged on this node");
  end_when_unused (NULL);
  return G_SOURCE_CONTINUE;
}

static void
serve_until (GSourceFunc on_signal)
{
  g_unix_signal_add (SIGTERM, on_signal, NULL);
  for (;;)
    g_main_context_iteration (NULL, TRUE);
}

static void
run_controller (void)
{
  static const struct grpc_service *const services[] = { &identity_service, &controller_service,
                                                         NULL };

  prepare_machines ();
  grpc_serve (listen_at (need (host.endpoint, "--endpoint")), services);
  g_thread_unref (g_thread_new ("tend", controller_tend, NULL));
  serve_until (end_now);
}

static void
run_node (void)
{
  static const struct grpc_service *const services[] = { &identity_service, &node_service, NULL };
  static const struct grpc_service *const for_kubelet[] = { &registration_service, NULL };

  prepare_root ();
  need (host.node_id, "--node-id");
  grpc_serve (listen_at (need (host.endpoint, "--endpoint")), services);
  if (host.registration != NULL)
    grpc_serve (listen_at (host.registration), for_kubelet);
  serve_until (end_now);
}

static void
run_agent (void)
{
  prepare_machines ();

  g_autofree char *path = agent_socket ();
  agent_start (listen_at (path));
  serve_until (end_agent);
}

/* A server of gRPC speaks first, and the agent answers any line. */
static void
run_probe (void)
{
  g_autoptr (GError) error = NULL;
  g_autoptr (GSocket) socket = host_connect (need (host.endpoint, "--endpoint"), &error);
  char byte;

  if (socket != NULL)
    g_socket_set_timeout (socket, 10);
  if (socket == NULL || g_socket_send (socket, "\n", 1, NULL, &error) != 1 ||
      g_socket_receive (socket, &byte, 1, NULL, &error) != 1)
    errx (EXIT_FAILURE, "%s: %s", host.endpoint,
          error != NULL ? error->message : "does not answer");
}

/* The first --machine is the leg server of this pod. */
static const struct inventory_machine *
own_machine (const struct volumes *seen)
{
  need (host.machines != NULL ? *host.machines : NULL, "--machine");
  return seen->all->machines->pdata[0];
}

/* Once ready, the pod stays so while it answers: a rolling update would at once delete all pods
 * that are not ready because another is down.
 */
static void
run_leg_ready (void)
{
  prepare_machines ();

  g_autofree char *latch = host_path ("ready", "", "");
  if (g_file_test (latch, G_FILE_TEST_EXISTS) && host.machines != NULL) {
    AUTO_MACHINE_ERROR why = { MACHINE_OK };
    g_autofree char *answer = machine_ask_uri (*host.machines, REPLICA_LIST, 0, &why);

    if (answer == NULL)
      errx (EXIT_FAILURE, "%s", why.text);
    return;
  }

  g_autoptr (Volumes) seen = volumes_take ();
  if (own_machine (seen)->survey == NULL)
    errx (EXIT_FAILURE, "%s", own_machine (seen)->error.text);
  for (guint i = 1; i < seen->all->machines->len; i++) {
    const struct inventory_machine *m = seen->all->machines->pdata[i];
    g_autofree char *objection = m->same == NULL ? volumes_objection (seen, m) : NULL;

    if (objection != NULL)
      errx (EXIT_FAILURE, "%s cannot be restarted yet: %s", m->address, objection);
  }
  if (!g_file_set_contents (latch, "", 0, NULL))
    errx (EXIT_FAILURE, "%s cannot be made", latch);
}

/* The pod's grace period bounds this. */
static void
run_leg_stop (void)
{
  for (prepare_machines ();; g_usleep (2 * G_USEC_PER_SEC)) {
    g_autoptr (Volumes) seen = volumes_take ();
    g_autofree char *objection = volumes_objection (seen, own_machine (seen));

    if (objection == NULL)
      return;
    warnx ("waiting: %s", objection);
  }
}

int
main (int argc, char **argv)
{
  static const struct {
    const char *name;
    void (*run) (void);
  } roles[] = {
    { "controller", run_controller }, { "node", run_node },           { "agent", run_agent },
    { "probe", run_probe },           { "leg-ready", run_leg_ready }, { "leg-stop", run_leg_stop },
  };
  g_autoptr (GOptionContext) context = g_option_context_new ("ROLE");
  g_autoptr (GError) error = NULL;

  mallopt (M_ARENA_MAX, 1);
  g_option_context_set_summary (context,
                                "The storage driver of dmio for Kubernetes.\nROLE is " ROLES ".");
  g_option_context_add_main_entries (context, entries, NULL);
  if (!g_option_context_parse (context, &argc, &argv, &error))
    errx (EXIT_FAILURE, "%s; see --help", error->message);
  if (shows_version)
    return puts ("dmio-csi " PACKAGE_VERSION) == EOF;
  if (host.endpoint != NULL && g_str_has_prefix (host.endpoint, "unix://"))
    host.endpoint += strlen ("unix://");
  for (size_t i = 0; argc == 2 && i < G_N_ELEMENTS (roles); i++)
    if (strcmp (argv[1], roles[i].name) == 0) {
      roles[i].run ();
      return EXIT_SUCCESS;
    }
  errx (EXIT_FAILURE, "name one role: " ROLES);
}
