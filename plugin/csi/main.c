/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The command line of dmio-csi. */

#include <config.h>

#include <err.h>
#include <errno.h>
#include <glib-unix.h>
#include <locale.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "block-device/nbd/nbd-uri.h"
#include "config/rebuild-after.h"
#include "csi/agent.h"
#include "csi/controller/controller.h"
#include "csi/host.h"
#include "csi/identity.h"
#include "csi/inputs.h"
#include "csi/node.h"
#include "csi/pods/guard.h"
#include "csi/pods/leg-pod.h"
#include "csi/pods/moves.h"
#include "csi/pods/scrubs.h"
#include "csi/volumes.h"

#define ROLES                                                                                      \
  "controller, node, agent, probe, guard, guard-ready, guard-stop, zone, leg, leg-alive, "         \
  "leg-ready or "                                                                                  \
  "leg-stop"

static gboolean shows_version;
static char **command; /* of the role leg */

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
  { "rebuild-after", 0, 0, G_OPTION_ARG_STRING, &host.rebuild_after,
    "Give all volumes this setting", "TIME|off" },
  { "guard-port", 0, 0, G_OPTION_ARG_INT, &host.guard_port, "Where the guards listen", "PORT" },
  { "ignore", 0, 0, G_OPTION_ARG_FILENAME, &host.ignore,
    "Wait for no volume that this lists; copies=1 lists all of one copy", "FILE" },
  { "zone-label", 0, 0, G_OPTION_ARG_STRING, &host.zone_label, "The label with the zone of a node",
    "LABEL" },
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
  if (g_mkdir_with_parents (directory, S_IRWXU) == -1)
    err (EXIT_FAILURE, "%s", directory);
  if (host.key != NULL && !inputs_update_key ())
    exit (EXIT_FAILURE);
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

static void
prepare_own_machine (void)
{
  need (host.machines != NULL ? *host.machines : NULL, "--machine");
  prepare_machines ();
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
  inputs_follow ();
  if (on_signal != NULL)
    g_unix_signal_add (SIGTERM, on_signal, NULL);
  for (;;)
    g_main_context_iteration (NULL, TRUE);
}

static void
run_controller (void)
{
  static const struct grpc_service *const services[] = { &identity_service, &controller_service,
                                                         NULL };

  grpc_serve (listen_at (need (host.endpoint, "--endpoint")), services);
  g_thread_unref (g_thread_new ("tend", controller_tend, NULL));
  if (host.guard_port != 0)
    g_thread_unref (g_thread_new ("scale", guard_scale, NULL));
  serve_until (end_now);
}

static void
run_node (void)
{
  static const struct grpc_service *const services[] = { &identity_service, &node_service, NULL };
  static const struct grpc_service *const for_kubelet[] = { &registration_service, NULL };

  need (host.node_id, "--node-id");
  grpc_serve (listen_at (need (host.endpoint, "--endpoint")), services);
  if (host.registration != NULL)
    grpc_serve (listen_at (host.registration), for_kubelet);
  serve_until (end_now);
}

static void
run_agent (void)
{
  g_autofree char *path = agent_socket ();

  agent_start (listen_at (path));
  g_thread_unref (g_thread_new ("scrubs", scrubs_run, NULL));
  g_thread_unref (g_thread_new ("moves", moves_run, NULL));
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

static void
run_guard (void)
{
  if (host.guard_port == 0)
    errx (EXIT_FAILURE, "give --guard-port; see --help");
  guard_start ();
  serve_until (end_now);
}

static void
run_zone (void)
{
  need (host.node_id, "--node-id");
  need (host.zone_label, "--zone-label");
  leg_pod_print_zone ();
}

static void
run_leg (void)
{
  need (*command, "the command of the leg server after --");
  leg_pod_start (command);
  serve_until (NULL);
}

static const struct role {
  const char *name;
  void (*prepare) (void); /* or NULL */
  void (*run) (void);
} roles[] = {
  { "controller", prepare_machines, run_controller },
  { "node", prepare_root, run_node },
  { "agent", prepare_machines, run_agent },
  { "probe", NULL, run_probe },
  { "guard", prepare_own_machine, run_guard },
  { "guard-ready", prepare_root, guard_probe },
  { "guard-stop", prepare_own_machine, guard_await_stop },
  { "zone", prepare_root, run_zone },
  { "leg", prepare_root, run_leg },
  { "leg-alive", prepare_own_machine, leg_pod_check_alive },
  { "leg-ready", prepare_own_machine, leg_pod_check_ready },
  { "leg-stop", prepare_own_machine, leg_pod_await_stop },
};

static const struct role *
find_role (int argc, char *const *argv)
{
  for (const struct role *r = roles; argc >= 2 && r < roles + G_N_ELEMENTS (roles); r++)
    if (strcmp (argv[1], r->name) == 0 && (argc == 2 || r->run == run_leg))
      return r;
  errx (EXIT_FAILURE, "name one role: " ROLES);
}

static void
check_options (void)
{
  g_autofree char *why = NULL;
  uint64_t nsec;

  if (host.rebuild_after != NULL && !rebuild_after_parse (host.rebuild_after, &nsec, &why))
    errx (EXIT_FAILURE, "--rebuild-after %s: %s", host.rebuild_after, why);
  if (host.guard_port < 0 || host.guard_port > UINT16_MAX)
    errx (EXIT_FAILURE, "--guard-port: give a number from 1 to %d", UINT16_MAX);
}

int
main (int argc, char **argv)
{
  g_autoptr (GOptionContext) context = g_option_context_new ("ROLE [-- COMMAND]");
  g_autoptr (GError) error = NULL;

  setlocale (LC_CTYPE, "C.UTF-8"); /* or GLib logs question marks */
  mallopt (M_ARENA_MAX, 1);
  g_setenv ("DMIO_EXIT_CODES", "detailed", TRUE);
  g_option_context_set_summary (context,
                                "The storage driver of dmio for Kubernetes.\nROLE is " ROLES ".");
  g_option_context_add_main_entries (context, entries, NULL);
  if (!g_option_context_parse (context, &argc, &argv, &error))
    errx (EXIT_FAILURE, "%s; see --help", error->message);
  if (shows_version)
    return puts ("dmio-csi " PACKAGE_VERSION) == EOF;
  if (host.endpoint != NULL && g_str_has_prefix (host.endpoint, "unix://"))
    host.endpoint += strlen ("unix://");
  check_options ();

  const struct role *role = find_role (argc, argv);
  command = argv + 2 + (g_strcmp0 (argv[2], "--") == 0);
  if (role->prepare != NULL)
    role->prepare ();
  role->run ();
  return EXIT_SUCCESS;
}
