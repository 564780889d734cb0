/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* dmioctl(1): the command line.  dmioctl-commands.c does what it says. */

#include <config.h>

#include <errno.h>
#include <locale.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <glib.h>

#include "base/path.h"
#include "base/value.h"
#include "tool/attach/attach.h"
#include "tool/tool-private.h"
#include "tool/dmioctl-commands.h"
#include "tool/create/create.h"
#include "tool/create/machines.h"
#include "tool/help.h"
#include "tool/machines/keys.h"
#include "tool/names.h"
#include "tool/dmioctl-server.h"
#include "tool/terminal.h"

/* GLib is not built with ThreadSanitizer, which therefore reports races where GLib passes data
 * between threads.  Each of its libraries is named: one may release a lock that another has taken.
 */
#ifdef __SANITIZE_THREAD__
const char *__tsan_default_suppressions (void);

const char *
__tsan_default_suppressions (void)
{
  return "called_from_lib:libgio-2.0.so\n"
    "called_from_lib:libglib-2.0.so\n"
    "called_from_lib:libgobject-2.0.so\n";
}

/* Nor is there a race to wait for at the end, for 1 s: dmioctl itself has one thread. */
const char *__tsan_default_options (void);

const char *
__tsan_default_options (void)
{
  return "atexit_sleep_ms=0";
}
#endif

static gboolean show_version;

/* Seconds as strtod reads them, such as 1e-3, or a time with units. */
static gboolean
set_timeout (const char *name, const char *text, void *unused, GError **error)
{
  uint64_t usec;
  const char *why = value_parse_duration (text, &usec);
  char *end;
  double seconds = g_strtod (text, &end);

  if (end != text && *end == '\0' && errno != ERANGE && seconds >= 0)
    options.timeout = seconds < INT32_MAX ? seconds : FOREVER; /* json-glib writes 1e20 wrongly */
  else if (why == NULL)
    options.timeout = (double) usec / G_USEC_PER_SEC;
  else {
    g_set_error (error, G_OPTION_ERROR, G_OPTION_ERROR_BAD_VALUE,
                 "--timeout=%s: %s; give a number of seconds, or a time such as 500ms, 30s or 5m",
                 text, why);
    return FALSE;
  }
  return TRUE;
}

/* Before and after the command. */
static const GOptionEntry common_options[] = {
  { "mirror", 'm', 0, G_OPTION_ARG_FILENAME, &mirror_option,
    "The mirror that is meant, if there are several", "NAME" },
  { "socket", 's', 0, G_OPTION_ARG_FILENAME, &socket_path,
    "Or the socket that was given to nbdkit as control=SOCKET", "SOCKET" },
  { "json", 0, 0, G_OPTION_ARG_NONE, &options.as_json,
    "Print what the server answers", NULL },
  G_OPTION_ENTRY_NULL
};

/* Only before it. */
static const GOptionEntry main_options[] = {
  { "version", 'V', 0, G_OPTION_ARG_NONE, &show_version,
    "Print the version", NULL },
  G_OPTION_ENTRY_NULL
};

static void command_help (char **arguments);

/*----------------------------------------------------------------------
 * The table of commands.  --help, 'help', messages and the completion of bash are made from it.
 */

#define YES_OPTION \
  { "yes", 0, 0, G_OPTION_ARG_NONE, &options.yes, "Do not ask", NULL }
#define TIMEOUT_OPTION \
  { "timeout", 0, 0, G_OPTION_ARG_CALLBACK, set_timeout, "Wait no longer than that", "SECONDS" }
#define NEW_FILE_OPTIONS \
  { "create", 0, 0, G_OPTION_ARG_NONE, &options.create, "Make the file if it is missing, as large as the volume", NULL }, \
  { "size", 0, 0, G_OPTION_ARG_STRING, &options.size, "The same, with this size", "SIZE" }

static const GOptionEntry create_options[] = {
  { "size", 0, 0, G_OPTION_ARG_STRING, &options.size,
    "The size of the volume; without it, that of the smallest leg, or of the image", "SIZE" },
  { "copies", 0, 0, G_OPTION_ARG_STRING, &options.copies,
    "Choose so many of the known machines for its legs", "N" },
  { "not-on", 0, 0, G_OPTION_ARG_STRING_ARRAY, &options.not_on,
    "But not this one; can be repeated", "ADDRESS" },
  { "rebuild-after", 0, 0, G_OPTION_ARG_STRING, &options.rebuild_after,
    "Replace a machine that is away so long, or off (with --copies: 30m)", "TIME" },
  { "thick", 0, 0, G_OPTION_ARG_NONE, &options.thick,
    "Allocate the room of the legs now", NULL },
  { "from", 0, 0, G_OPTION_ARG_FILENAME, &options.from,
    "Copy this raw image, leg, backup, TARGET@POINT or MIRROR@SNAPSHOT to the volume", "IMAGE" },
  { "salvage", 0, 0, G_OPTION_ARG_NONE, &options.salvage,
    "Copy it also if it is a backup or a leg that is not whole", NULL },
  { "log", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &options.logs,
    "Keep a copy of the log there, and not beside the files; can be repeated", "SPEC" },
  { "no-integrity", 0, 0, G_OPTION_ARG_NONE, &options.no_integrity,
    "Keep no checksums", NULL },
  { "overwrite", 0, 0, G_OPTION_ARG_NONE, &options.overwrite,
    "Take legs that are not empty; what they hold is lost", NULL },
  { "owner", 0, 0, G_OPTION_ARG_STRING, &options.owner,
    "Give the socket to this user, such as that of qemu", "USER[:GROUP]" },
  YES_OPTION,
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry start_options[] = {
  { "takeover", 0, 0, G_OPTION_ARG_NONE, &options.takeover,
    "Also if another host may be serving it; that server ends", NULL },
  { "takeover-if-dead", 0, 0, G_OPTION_ARG_NONE, &options.takeover_if_dead,
    "Only if its last server is dead; else the exit status is 2", NULL },
  { "all", 0, 0, G_OPTION_ARG_NONE, &options.start_all,
    "Start every mirror that is known here, and report each", NULL },
  { "import", 0, 0, G_OPTION_ARG_NONE, &options.import,
    "With these two, first import all volumes of the machines", NULL },
  { "dry-run", 0, 0, G_OPTION_ARG_NONE, &options.dry_run,
    "Only say what would be done with each leg", NULL },
  { "ignore-rescue", 0, 0, G_OPTION_ARG_NONE, &options.ignore_rescue,
    "Also if 'create --from' has made another volume in its place", NULL },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry restart_options[] = {
  { "announce", 0, 0, G_OPTION_ARG_NONE, &options.announce,
    "Only tell the server that its next end is a restart", NULL },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry destroy_options[] = {
  { "data", 0, 0, G_OPTION_ARG_NONE, &options.data,
    "Also delete its files, or its replicas on machines", NULL },
  YES_OPTION,
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry grow_options[] = {
  { "size", 0, 0, G_OPTION_ARG_STRING, &options.size,
    "First give this size to its files, or its legs on machines; +SIZE adds", "SIZE" },
  YES_OPTION,
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry import_options[] = {
  { "dry-run", 0, 0, G_OPTION_ARG_NONE, &options.dry_run,
    "Only say what would be done with each leg", NULL },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry label_options[] = {
  { "overwrite", 0, 0, G_OPTION_ARG_NONE, &options.overwrite,
    "Also if something else has been put over the label", NULL },
  YES_OPTION,
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry status_options[] = {
  { "check", 0, 0, G_OPTION_ARG_NONE, &options.check,
    "Print one line; the exit status says how bad it is", NULL },
  { "watch", 0, 0, G_OPTION_ARG_NONE, &options.watch,
    "Show it again every second", NULL },
  { "verbose", 'v', 0, G_OPTION_ARG_NONE, &options.verbose,
    "On a terminal, also show all that a pipe gets", NULL },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry events_options[] = {
  { "exec", 0, 0, G_OPTION_ARG_FILENAME, &options.exec,
    "Run this for each event, with DMIO_EVENT, DMIO_LEG, ... set", "PROGRAM" },
  { "since", 0, 0, G_OPTION_ARG_INT64, &options.since,
    "Begin after this number; 0: with all that the server has kept", "N" },
  { "timeout", 0, 0, G_OPTION_ARG_CALLBACK, set_timeout,
    "End after that time; 0: when all that has happened is told", "SECONDS" },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry metrics_options[] = {
  { "listen", 0, 0, G_OPTION_ARG_STRING, &options.listen,
    "Serve them at http://ADDRESS:PORT/metrics", "[ADDRESS:]PORT" },
  { "classic", 0, 0, G_OPTION_ARG_NONE, &options.classic,
    "Print them in the classic text format of Prometheus", NULL },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry wait_options[] = {
  TIMEOUT_OPTION,
  { "legs", 0, 0, G_OPTION_ARG_NONE, &options.legs,
    "Only until the legs are in sync", NULL },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry add_options[] = {
  { "full", 0, 0, G_OPTION_ARG_NONE, &options.full,
    "Copy everything, not only what the log says that it lacks", NULL },
  { "overwrite", 0, 0, G_OPTION_ARG_NONE, &options.overwrite,
    "The same, also if it has changes that the mirror has not", NULL },
  NEW_FILE_OPTIONS,
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry replace_options[] = {
  { "cancel", 0, 0, G_OPTION_ARG_NONE, &options.cancel,
    "Give up the new leg, and keep the old one", NULL },
  { "overwrite", 0, 0, G_OPTION_ARG_NONE, &options.overwrite,
    "Take the new place although it may be part of another mirror", NULL },
  NEW_FILE_OPTIONS,
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry log_options[] = {
  { "overwrite", 0, 0, G_OPTION_ARG_NONE, &options.overwrite,
    "Take the place although it holds data, even of another mirror", NULL },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry scrub_options[] = {
  { "rate", 0, 0, G_OPTION_ARG_STRING, &options.rate,
    "Read at most so many bytes per second of each leg", "SIZE" },
  { "repair", 0, 0, G_OPTION_ARG_NONE, &options.repair,
    "Write again to legs that the checksums, or most legs, show to be wrong", NULL },
  { "repair-from", 0, 0, G_OPTION_ARG_FILENAME, &options.repair_from,
    "The same; where no leg has the checksum, this one is right", "LEG" },
  { "wait", 0, 0, G_OPTION_ARG_NONE, &options.wait,
    "Wait for its end; the exit status is 2 if damage is left", NULL },
  TIMEOUT_OPTION,
  G_OPTION_ENTRY_NULL
};

#define HOOK_OPTIONS \
  { "exec", 0, 0, G_OPTION_ARG_FILENAME, &options.exec, \
    "Run this before and after the instant, with freeze or thaw as $1", "COMMAND" }, \
  { "exec-timeout", 0, 0, G_OPTION_ARG_STRING, &options.exec_timeout, \
    "Time limit for that, and for writing back a cache (default 2m)", "SECONDS" }
#define KEEP_OPTION \
  { "keep", 0, 0, G_OPTION_ARG_STRING, &options.keep, \
    "From now on keep these older points, such as 24h,7d,4w; or none", "RULE" }
#define PREVIEW_OPTION \
  { "dry-run", 0, 0, G_OPTION_ARG_NONE, &options.dry_run, "Only say which points would be removed", NULL }

static const GOptionEntry prune_options[] = { KEEP_OPTION, PREVIEW_OPTION, G_OPTION_ENTRY_NULL };

static const GOptionEntry backup_delete_options[] = {
  { "force", 0, 0, G_OPTION_ARG_NONE, &options.force, "Also if it was changed, or is damaged", NULL },
  PREVIEW_OPTION,
  YES_OPTION,
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry scheduled_options[] = {
  PREVIEW_OPTION,
  { "result", 0, 0, G_OPTION_ARG_STRING, &options.result, "Only report that the unit has ended so", "RESULT" },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry backup_options[] = {
  KEEP_OPTION,
  PREVIEW_OPTION,
  YES_OPTION,
  HOOK_OPTIONS,
  { "full", 0, 0, G_OPTION_ARG_NONE, &options.full,
    "First read all of the last image, to find damage", NULL },
  { "overwrite", 0, 0, G_OPTION_ARG_NONE, &options.overwrite,
    "Take the place although it holds something else, or was changed", NULL },
  { "timeout", 0, 0, G_OPTION_ARG_CALLBACK, set_timeout,
    "Give up a target that does not answer for so long", "SECONDS" },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry snapshot_options[] = {
  { "keep", 0, 0, G_OPTION_ARG_STRING, &options.keep,
    "Name it by its time, and keep only these of such snapshots, such as 24h,7d", "RULE" },
  PREVIEW_OPTION,
  YES_OPTION,
  HOOK_OPTIONS,
  { "dir", 0, 0, G_OPTION_ARG_FILENAME, &options.directory,
    "From now on keep a copy of each snapshot there, as a mirror of disks needs", "DIRECTORY" },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry snapshot_delete_options[] = {
  { "force", 0, 0, G_OPTION_ARG_NONE, &options.force, "Even if it is being read, or a rollback to it cannot end", NULL },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry snapshot_forget_options[] = {
  { "force", 0, 0, G_OPTION_ARG_NONE, &options.force, "Even if it has the only copy of a snapshot", NULL },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry upgrade_options[] = {
  { "dry-run", 0, 0, G_OPTION_ARG_NONE, &options.dry_run,
    "Only say what it would bring", NULL },
  YES_OPTION,
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry drain_options[] = {
  { "to", 0, 0, G_OPTION_ARG_STRING_ARRAY, &options.to,
    "Move them only to this machine; can be repeated", "ADDRESS" },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry attach_options[] = {
  { "foreground", 0, 0, G_OPTION_ARG_NONE, &options.foreground,
    "Stay until SIGTERM, as dmio-attach@.service does", NULL },
  { "guest", 0, 0, G_OPTION_ARG_NONE, &options.guest,
    "For a guest that starts here, and may move to another host", NULL },
  { "incoming", 0, 0, G_OPTION_ARG_NONE, &options.incoming,
    "The same, for one that is about to move here", NULL },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry list_options[] = {
  TIMEOUT_OPTION,
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry machine_check_options[] = {
  { "wait", 0, 0, G_OPTION_ARG_NONE, &options.wait,
    "Wait until the answer is yes", NULL },
  TIMEOUT_OPTION,
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry machine_away_options[] = {
  { "for", 0, 0, G_OPTION_ARG_STRING, &options.away_for,
    "End that by itself after this time, such as 2h", "TIME" },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry machine_remove_options[] = {
  { "force", 0, 0, G_OPTION_ARG_NONE, &options.force,
    "Also if volumes have members on it", NULL },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry heal_options[] = {
  { "scheduled", 0, 0, G_OPTION_ARG_NONE, &options.scheduled,
    "Only what is due for stopped volumes with rebuild-after=", NULL },
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry spare_options[] = {
  { "overwrite", 0, 0, G_OPTION_ARG_NONE, &options.overwrite,
    "Take the place although it holds data, even of another mirror", NULL },
  NEW_FILE_OPTIONS,
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry stop_options[] = {
  YES_OPTION,
  G_OPTION_ENTRY_NULL
};

static const GOptionEntry detach_options[] = {
  { "force", 0, 0, G_OPTION_ARG_NONE, &options.force,
    "Also if it is in use: all its requests fail from now on", NULL },
  { "if-dead", 0, 0, G_OPTION_ARG_NONE, &options.if_dead,
    "Only if its process was killed; it returns at the next boot", NULL },
  YES_OPTION,
  G_OPTION_ENTRY_NULL
};

static const struct command commands[] = {
  { "create", "NAME [SPEC...]", command_create, create_options,
    "make a mirror of files, disks or servers",
    "Make a mirror with a leg on each SPEC: a file, which is made if it is missing; a whole disk;\n"
    "or an NBD export.  All must be empty.  Start it, enable it for the next boot, and print its URI.\n"
    "Or name three or more machines, each by the address of its 'nbdkit dmio-leg dir=', such as nbds://HOST;\n"
    "one with ,witness after it gets a vote and no data.  --copies chooses the machines." },
  { "keygen", "[FILE]", command_keygen, NULL,
    "make the key for nbds:// and leg servers",
    "Make a key for TLS.  Without FILE it is put where nbds:// and dmio-leg.service look for it." },
  { "key rotate", "[FILE]", command_key_rotate, NULL,
    "give all machines a new key beside the old",
    "Give all machines that this host knows a new key beside the old one, and use it on this host.\n"
    "Then run 'key fetch' on each other host, and at last 'key retire'.  FILE is as for 'keygen'." },
  { "key fetch", "[FILE]", command_key_fetch, NULL,
    "use the machines' newest key on this host",
    "Get the newest key from the machines, and use it on this host from now on." },
  { "key retire", "[FILE]", command_key_retire, stop_options,
    "make the machines forget older keys",
    "Remove all keys but the newest from the machines and from this host.  A host that has not fetched\n"
    "it is locked out.  This asks, or wants --yes." },
  { "list", "[ADDRESS]", command_list, list_options,
    "the mirrors that have a name",
    "Print a line for each mirror that has a name, whether it runs or not, and for each volume on\n"
    "the machines that this host knows; or for each replica that the machine at ADDRESS has." },
  { "start", "[MIRROR]", command_start, start_options,
    "start the server of a mirror",
    "Start the server of a mirror and print its URI, or say why the start is refused." },
  { "stop", "[MIRROR]", command_stop, stop_options,
    "stop it",
    "Stop the server of a mirror, until 'start' or the next boot.  Clients that are still connected\n"
    "after 10 seconds are cut off." },
  { "restart", "[MIRROR]", command_restart, restart_options,
    "give it a new server; its device stays",
    "End the server of a mirror, also one that hangs, and start another.  Requests to the device\n"
    "wait meanwhile.  Other clients are cut off, and can connect again." },
  { "uri", "[MIRROR]", command_uri, NULL,
    "where NBD clients connect",
    "Print the URI of a mirror, or of MIRROR@SNAPSHOT, for qemu, nbdcopy and other clients." },
  { "attach", "[MIRROR]", command_attach, attach_options,
    "make the block device /dev/dmio/NAME",
    "Make the block device /dev/dmio/NAME, with systemd also at each boot.  While the server is\n"
    "away its requests wait.  A user who is not root gets a file instead.\n"
    "MIRROR@SNAPSHOT gives a read-only device of that snapshot, until 'stop' or a reboot." },
  { "detach", "[MIRROR]", command_detach, detach_options,
    "take that device away",
    "Take the device of a mirror or of MIRROR@SNAPSHOT away, and make it no more at boot.\n"
    "It must not be in use." },
  { "libvirt-hook", "WORD...", command_libvirt_hook, NULL,
    "attach and detach the disks of a guest",
    "Attach the disks of a guest when it starts or arrives, and stop them when it has gone.  libvirt\n"
    "runs this with the arguments of a hook for QEMU, and with the guest's XML on standard input." },
  { "destroy", "[MIRROR]", command_destroy, destroy_options,
    "forget a mirror; --data deletes it, too",
    "Stop a mirror, and remove its configuration.  Without --data the legs stay as they are, and 'import'\n"
    "takes them again.  The mirror has to be named, here or with -m." },
  { "import", "FILE [NAME]", command_import, import_options,
    "take a mirror that exists, by one of its legs",
    "Make the mirror known to which a file or disk belongs, start it, and enable it for the next boot.\n"
    "Without NAME it keeps its name.  For legs without a label, name a copy of the log.\n"
    "A backup is verified, and becomes the only leg of a new mirror.\n"
    "With the address of a machine for FILE, make its volume NAME known, or all of them, and start none." },
  { "machine add", "ADDRESS...", command_machine_add, NULL,
    "make machines known to this host",
    "Put each machine on this host's list, by the address of its 'nbdkit dmio-leg dir=', such as\n"
    "nbds://HOST.  If one has a new address, the configurations of this host get that." },
  { "machine drain", "MACHINE", command_machine_drain, drain_options,
    "move all its replicas to other machines",
    "Move the legs and votes of all volumes, served or stopped, off a machine, even a dead one.  They go\n"
    "one at a time to the known machines with the most room.  If it is interrupted, run it again." },
  { "heal", "[NAME]", command_heal, heal_options,
    "give stopped volumes their copies back",
    "Resync each stopped volume on the known machines that lacks a copy, or only NAME, and wait until\n"
    "they and the served ones are whole.  Replace machines that have been away for rebuild-after=." },
  { "machine list", "", command_machine_list, list_options,
    "their versions, room and replicas",
    "Print a line for each machine that this host or one of its volumes knows.  PROMISED is what\n"
    "writes to its replicas can still take." },
  { "machine prune", "[MACHINE]", command_machine_prune, stop_options,
    "delete replicas that no volume needs",
    "Delete the replicas that have left their volumes, or whose volumes are destroyed; on all known\n"
    "machines, or on this one.  Backups, halves of a split brain and unknown replicas stay." },
  { "machine check", "MACHINE...", command_machine_check, machine_check_options,
    "whether they can be switched off now",
    "Exit with 0 if every volume, served or stopped, can do without these machines now.  Otherwise say\n"
    "why not, and exit with 2.  MACHINE is an address or an id." },
  { "machine away", "MACHINE", command_machine_away, machine_away_options,
    "announce its maintenance to all hosts",
    "Announce that a machine is away for maintenance; it may be off already.  Its replicas are not\n"
    "rebuilt elsewhere, and it is not chosen for new ones, until 'machine back' or the end of --for." },
  { "machine back", "MACHINE", command_machine_back, NULL,
    "end what 'machine away' has announced",
    "End the announcement of 'machine away', for all hosts.  The machine need not answer." },
  { "machine remove", "MACHINE", command_machine_remove, machine_remove_options,
    "forget a machine",
    "Take a machine off this host's list, by its address or id.  Nothing on it is changed." },
  { "examine", "FILE", command_examine, NULL,
    "whose leg a file or disk is (needs no server)",
    "Show to which mirror a file or disk belongs, whether it is in sync, how old it is, where its data\n"
    "begins and where the other legs are.  Nothing is written." },
  { "label repair", "DISK", command_label_repair, label_options,
    "write a damaged label again (needs no server)",
    "Write again what is damaged of the two copies of a disk's label, and of its partition table.\n"
    "While the mirror runs, a scrub does that." },
  { "label clear", "DISK", command_label_clear, label_options,
    "make a disk no member of any mirror",
    "Erase the label, the partition table and the log of a disk.  It is no leg any more, and what it\n"
    "holds cannot be imported.  This asks, or wants --yes." },
  { "status", "[MIRROR]", command_status, status_options,
    "what state the mirror and its legs are in",
    "Show the state of the mirror and of each of its legs, how fast they are, and where the\n"
    "copies of the log are.  --check exits with 0 if all is well, 1 for a warning, 2 if writes\n"
    "are refused, data is damaged or a leg needs you, 3 without an answer.\n"
    "Without -m and -s it covers all mirrors that have a name; one that no host serves is critical.\n"
    "--check then also covers the machines that this host knows, and all their volumes." },
  { "events", "[MIRROR]", command_events, events_options,
    "what happens, as it happens",
    "Print a line of JSON for everything that happens to the mirror, or run a program.  A terminal\n"
    "gets a table." },
  { "metrics", "[MIRROR]", command_metrics, metrics_options,
    "numbers for Prometheus",
    "Print the metrics of the mirror in the text format of OpenMetrics, or serve them.\n"
    "Without -m and -s they cover all mirrors that have a name, with the label \"mirror\"." },
  { "wait", "[MIRROR]", command_wait, wait_options,
    "until all legs are in sync",
    "Wait until every leg, and every copy of the log and of the checksums, is complete and in\n"
    "use, and a replace has ended.  Damage and other warnings do not hold it." },
  { "fail", "LEG", command_change_leg, NULL,
    "use a leg no more",
    "Stop using a leg, until 'add'.  The log records what is written meanwhile.\n"
    "LEG is the number of a leg, or its SPEC, as 'status' shows them." },
  { "add", "LEG|SPEC", command_change_leg, add_options,
    "use a leg again, or a new one, and recover it",
    "Use a leg again that has failed or was missing: where it may differ it is compared,\n"
    "and the blocks that differ are written.\n"
    "Or take another place as a new leg: all that it holds is overwritten.\n"
    "SPEC is a file, a disk, an NBD export or a machine." },
  { "remove", "LEG", command_remove, NULL,
    "forget a leg",
    "Forget a leg: it is closed, and needs not be there at the next start.  The last one in\n"
    "sync cannot be removed." },
  { "replace", "LEG [SPEC]", command_replace, replace_options,
    "put a new leg in the place of an old one",
    "Copy the volume to another place, while the leg is still used.  When that is in sync\n"
    "it gets the number of the leg, which is removed.  This goes on after a restart." },
  { "move", "LEG SPEC", command_change_leg, NULL,
    "a leg is at another place now",
    "The data of a leg is at another place now: its file was moved, or its disk copied.  That is\n"
    "checked, and only what the leg has missed is resynced." },
  { "spare add", "SPEC", command_change_spare, spare_options,
    "keep a place ready to replace a leg that fails",
    "Record a spare.  A leg that stays failed for spare-after= is replaced by one, which is overwritten.\n"
    "SPEC can be the address of a machine, which then takes the vote, too." },
  { "spare remove", "SPARE", command_change_spare, NULL,
    "forget a spare",
    "Forget a spare, named as 'status' shows it or by another SPEC.  It is not changed." },
  { "set", "KEY=VALUE", command_set, NULL,
    "record a parameter in the log, for later starts",
    "Record a parameter of nbdkit-dmio-plugin(1) in the log, such as quorum=2 or spare-after=1h.\n"
    "KEY= alone forgets it." },
  { "rename", "LEG NAME", command_rename, NULL,
    "give a leg a name",
    "Give a leg a name, by which commands know it.  At the start ,name=NAME after a SPEC\n"
    "does the same." },
  { "grow", "[MIRROR]", command_grow, grow_options,
    "make the volume larger",
    "Give the volume --size, or else the size that its smallest leg has now.  Its device grows with it;\n"
    "NBD clients see the new size when they connect again." },
  { "upgrade", "[MIRROR]", command_upgrade, upgrade_options,
    "give an older volume the new features",
    "Give the volume of a running mirror the features that it lacks, and say what they bring.  There is\n"
    "no way back: earlier releases cannot start it afterwards.  This can be repeated." },
  { "rate", "SIZE|none", command_rate, NULL,
    "limit the speed of recovery",
    "Change how many bytes per second are compared at most between legs, from now on until\n"
    "the server ends.  SIZE is such as 50M, 50MiB/s or 50MB/s.  'none' or 0 is no limit." },
  { "pause", "[MIRROR]", command_control_resync, NULL,
    "stop recovery for now",
    "Compare and copy nothing for recovery until 'resume', or until the server ends, except\n"
    "what requests of clients need." },
  { "resume", "[MIRROR]", command_control_resync, NULL,
    "go on after 'pause'",
    "Let recovery go on after 'pause'." },
  { "log", "FILE", command_log, NULL,
    "what is in a copy of the log (needs no server)",
    "Show the contents of a copy of the log, or of the one that belongs to a leg, and whether it is\n"
    "damaged.  This needs no server." },
  { "log list", "[MIRROR]", command_log_list, NULL,
    "where the copies of the log are",
    "List the copies of the log, with their numbers and places." },
  { "log add", "SPEC", command_change_log, log_options,
    "keep another copy of the log there",
    "Keep another copy of the log in a file, on a device or on an NBD server." },
  { "log remove", "COPY", command_change_log, NULL,
    "keep a copy of the log no more",
    "Stop keeping a copy of the log, and erase it.  COPY is its number or place, as 'log list' shows\n"
    "them.  The last one cannot be removed." },
  { "log move", "COPY SPEC", command_change_log, log_options,
    "keep a copy of the log there instead",
    "Make a copy of the log at another place, and then remove the one that is named." },
  { "integrity on", "[MIRROR]", command_integrity, NULL,
    "keep checksums, and verify all that is read",
    "Keep a checksum of each block of 4 KiB, also after a restart.  They are taken from the legs\n"
    "in the background.  A leg that returns wrong data is repaired from another." },
  { "integrity off", "[MIRROR]", command_integrity, NULL,
    "keep checksums no more",
    "Verify nothing any more, and remove the checksums." },
  { "scrub", "[MIRROR]", command_scrub, scrub_options,
    "read all legs of the named mirror, and repair them",
    "The same as 'scrub start --repair', for a mirror that is named, here or with -m." },
  { "scrub start", "[MIRROR]", command_scrub_start, scrub_options,
    "read and compare all legs",
    "Read all legs in sync, and compare them with each other and with the checksums, to find\n"
    "what a disk has changed by itself.  Without --repair nothing is written where they differ.\n"
    "This goes on after a restart." },
  { "scrub pause", "[MIRROR]", command_control_scrub, NULL,
    "compare nothing until 'scrub resume'",
    "Compare nothing until 'scrub resume', also after a restart." },
  { "scrub resume", "[MIRROR]", command_control_scrub, NULL,
    "go on after 'scrub pause'",
    "Let the scrub go on after 'scrub pause'." },
  { "scrub stop", "[MIRROR]", command_control_scrub, NULL,
    "end the scrub",
    "End the scrub.  What it has found is kept." },
  { "scrub status", "[MIRROR]", command_scrub_status, NULL,
    "how far the scrub is, and what it has found",
    "Show how far the scrub is, what the last one has found, and where legs differ." },
  { "snapshot create", "[SNAP]", command_snapshot_create, snapshot_options,
    "keep the volume as it is now",
    "Keep the volume as it is at this instant, beside each leg, while clients go on.  SNAP is a name, or\n"
    "MIRROR@NAME; without it, the time.  'uri MIRROR@NAME' and 'create --from MIRROR@NAME' read it." },
  { "snapshot scheduled", "NAME", command_snapshot_scheduled, scheduled_options,
    "take one as NAME.snapshot says",
    "Take the snapshot that the file NAME.snapshot beside the configuration asks for, as the timer does." },
  { "snapshot list", "[MIRROR]", command_snapshot_list, NULL,
    "the snapshots, and their room",
    "Print the time, state and copies of each snapshot, and the room that deleting a copy would free." },
  { "snapshot delete", "SNAP", command_snapshot_delete, snapshot_delete_options,
    "delete a snapshot",
    "Delete a snapshot.  No other depends on it." },
  { "snapshot use", "DIRECTORY", command_snapshot_use, NULL,
    "name a directory for snapshots",
    "Find the snapshots in a directory, and keep a copy of each there from now on." },
  { "snapshot forget", "DIRECTORY", command_snapshot_forget, snapshot_forget_options,
    "give up a directory for snapshots",
    "Keep no more snapshots in a directory.  Its files stay." },
  { "snapshot rollback", "SNAP", command_snapshot_rollback, stop_options,
    "set the volume back to a snapshot",
    "Verify what differs in a snapshot, and write that to the volume, which must have no client and no\n"
    "device.  All snapshots stay.  This asks, or wants --yes, and goes on after a crash." },
  { "backup", "SPEC", command_backup, backup_options,
    "bring an image of the volume up to date",
    "Make SPEC a raw image of the volume at one instant, while clients go on.  Only what has changed\n"
    "since the last time is sent.  SPEC is a file, which is made if it is missing; a disk; an NBD\n"
    "export; or a machine, as ADDRESS or ADDRESS/NAME.  'import' serves the image." },
  { "backup list", "TARGET", command_backup_list, NULL,
    "the points of a backup",
    "Print the number, time, room and file of each point.  'create --from TARGET@POINT' restores one." },
  { "backup verify", "TARGET", command_backup_verify, NULL,
    "read all points of a backup",
    "Compare each point with its digests.  The exit status is 2 if one is damaged." },
  { "backup prune", "TARGET", command_backup_prune, prune_options,
    "remove the points that are not to be kept",
    "Remove the older points that the target's rule, or --keep, does not ask for.  Each backup does so." },
  { "backup serve", "TARGET", command_backup_serve, NULL,
    "give a point a read-only URI",
    "Print a URI for TARGET@POINT, or for the newest point, and serve it until this command is ended." },
  { "backup scheduled", "NAME", command_backup_scheduled, scheduled_options,
    "make the backup that NAME.backup asks for",
    "Make the backup that the file NAME.backup beside the configuration asks for, as the timer does." },
  { "backup forget", "TARGET", command_backup_forget, NULL,
    "show a backup no more",
    "Take a backup out of the status and the metrics.  Its image is not changed." },
  { "backup delete", "TARGET", command_backup_delete, backup_delete_options,
    "delete a backup with all its points",
    "Delete a backup from a file system, a machine, a disk or an export.  This asks, or wants --yes." },
  { "backup probe", "DISK", command_backup_probe, NULL,
    "whether a disk is a backup, for udev",
    "Exit with 0 if DISK has a backup whose start is unchanged, and else with 2." },
  { "help", "[COMMAND] [WORD]", command_help, NULL,
    "what a command does, and its options",
    "Print a text about a command, like this one." },
  { .name = NULL },
};

/* Returns the names of all commands, to be freed with g_free. */
static char *
list_names (void)
{
  GString *names = g_string_new (NULL);
  size_t i;

  for (i = 0; commands[i].name != NULL; i++)
    g_string_append_printf (names, "%s%s", i > 0 ? ", " : "", commands[i].name);
  return g_string_free (names, FALSE);
}

/* The command called NAME in any letter case, or NULL. */
static const struct command *
look_up (const char *name)
{
  size_t i;

  for (i = 0; commands[i].name != NULL; i++)
    if (value_is (name, commands[i].name))
      return &commands[i];
  return NULL;
}

static bool
is_help (const char *word)
{
  return strcmp (word, "--help") == 0 || strcmp (word, "-h") == 0;
}

/* WORDS begin with a group, but with none of its commands. */
static void __attribute__ ((__noreturn__))
end_with_group (char **words)
{
  g_autoptr (GString) members = g_string_new (NULL);
  g_autofree char *prefix = g_ascii_strdown (words[0], -1);
  const bool wants_help = words[1] != NULL && is_help (words[1]);

  if (wants_help || (terminal_is_there () && !is_check))
    help_print_group (commands, prefix);
  if (wants_help)
    exit (EXIT_SUCCESS);
  for (const struct command *c = commands; c->name != NULL; c++)
    if (g_str_has_prefix (c->name, prefix) && c->name[strlen (prefix)] == ' ')
      g_string_append_printf (members, "%s%s", members->len > 0 ? ", " : "", c->name + strlen (prefix) + 1);
  die ("%s: say one of %s", prefix, members->str);
}

/* The command that WORDS begin with, which end with NULL.  Some have two words, of which "on" and
 * "off" can be any boolean.
 */
static const struct command *
find_command (char **words)
{
  g_autofree char *names = list_names ();
  bool on, is_bool = words[1] != NULL && value_parse_bool (words[1], &on) == NULL;
  g_autofree char *two = g_strjoin (" ", words[0], !is_bool ? words[1] : on ? "on" : "off", NULL);
  const struct command *of_one = look_up (words[0]), *of_two = look_up (two);

  /* 'log LIST' shows the file LIST, if there is one. */
  if (of_one != NULL && of_two != NULL && words[1] != NULL && strcmp (two, of_two->name) != 0 &&
      g_file_test (words[1], G_FILE_TEST_EXISTS))
    return of_one;
  if (of_one == NULL && of_two == NULL && help_is_group (commands, words[0]))
    end_with_group (words);
  if (of_one == NULL && of_two == NULL && isatty (STDERR_FILENO))
    die ("unknown command '%s'; 'dmioctl help' lists all", words[0]);
  if (of_one == NULL && of_two == NULL)
    die ("unknown command '%s'; there are %s", words[0], names);
  return of_two != NULL ? of_two : of_one;
}

/*----------------------------------------------------------------------
 * The command line
 */

/* COMMAND, here and below, is NULL for what comes before the command. */
static GOptionContext *
new_context (const struct command *command)
{
  GOptionContext *context =
    g_option_context_new (command != NULL ? command->arguments :
                          "COMMAND - look after a mirror of nbdkit dmio");
  g_autofree char *description = help_list_commands (commands);
  g_autofree char *program = command == NULL ? g_strdup ("dmioctl") :
    g_strdup_printf ("dmioctl %s", command->name);

  g_set_prgname (program);
  g_option_context_set_strict_posix (context, command == NULL);
  if (command == NULL) {
    g_option_context_add_main_entries (context, main_options, NULL);
    g_option_context_set_description (context, description);
  }
  else {
    if (command->options != NULL)
      g_option_context_add_main_entries (context, command->options, NULL);
    g_option_context_set_summary (context, command->help);
  }
  g_option_context_add_main_entries (context, common_options, NULL);
  return context;
}

static void
print_help (const struct command *command)
{
  const GOptionEntry *own = command != NULL ? command->options : main_options;
  const GOptionEntry *const lists[] = { own, common_options, NULL };
  g_autoptr (GOptionContext) context = new_context (command);
  g_autofree char *help = g_option_context_get_help (context, TRUE, NULL);

  if (terminal_is_there ())
    help_print (commands, command, own != NULL ? lists : lists + 1);
  else
    g_print ("%s", help);
}

static void
command_help (char **arguments)
{
  if (arguments[0] != NULL && arguments[1] == NULL && look_up (arguments[0]) == NULL &&
      help_is_group (commands, arguments[0]))
    help_print_group (commands, arguments[0]);
  else
    print_help (arguments[0] != NULL ? find_command (arguments) : NULL);
}

static void
parse_options (const struct command *command, int *argc, char ***argv)
{
  g_autoptr (GOptionContext) context = new_context (command);
  g_autoptr (GError) error = NULL;
  gboolean wants_help = FALSE;
  const GOptionEntry help_options[] = {
    { "help", 'h', 0, G_OPTION_ARG_NONE, &wants_help, NULL, NULL }, G_OPTION_ENTRY_NULL
  };

  if (terminal_is_there ()) {   /* GLib's help does not fit it */
    g_option_context_set_help_enabled (context, FALSE);
    g_option_context_add_main_entries (context, help_options, NULL);
  }
  if (!g_option_context_parse (context, argc, argv, &error))
    die ("%s; see '%s --help'", error->message, g_get_prgname ());
  if (wants_help) {
    print_help (command);
    exit (EXIT_SUCCESS);
  }
}

/* Parse what follows a command: ARGV[0] is its last word.  Returns its arguments.  A single word that is needed
 * is an argument and no option, and so are all after "--", since a name can begin with a dash.
 */
static char **
parse_arguments (const struct command *command, int argc, char **argv)
{
  g_auto (GStrv) words = g_strsplit (command->arguments, " ", 0);
  int most = g_strv_length (words), least = 0, i;

  for (i = 0; i < most; i++)
    least += words[i][0] != '[';
  if (strstr (command->arguments, "...") != NULL)
    most = G_MAXINT;
  if (most != 1 || least != 1 || argc != 2 || is_help (argv[1])) {
    parse_options (command, &argc, &argv);
    for (i = 1; i < argc && strcmp (argv[i], "--") != 0; i++)
      continue;
    if (i < argc) {
      memmove (argv + 2, argv + 1, (i - 1) * sizeof *argv);
      argv++;
      argc--;
    }
  }
  if (argc - 1 < least || argc - 1 > most)
    die ("%s: use it with %s; see 'dmioctl help %s'", command->name,
         most > 0 ? command->arguments : "no argument", command->name);
  return argv + 1;
}

/* The shell leaves "~/" alone after "--option=".  Other paths stay as short as they are: that of a
 * socket has to be.
 */
static void
expand_home (char **path)
{
  char *given = *path;

  if (given != NULL && g_str_has_prefix (given, "~/")) {
    *path = path_absolute (given, NULL);
    g_free (given);
  }
}

static bool
is_about_name (const struct command *command)
{
  static const char *const names[] = {
    "create", "heal", "list", "start", "stop", "restart", "uri", "attach", "detach", "destroy", "import", NULL,
  };

  return g_strv_contains (names, command->name) || g_str_has_prefix (command->name, "machine ");
}

/* The name of a mirror after a command for its server stands for -m. */
static void
take_mirror (const struct command *command, const char *name)
{
  if (socket_path != NULL)
    die ("%s: use it with no argument, or without -s: say either MIRROR or -s SOCKET", command->name);
  if (mirror_option != NULL && strcmp (name, mirror_option) != 0)
    die ("'%s' or -m %s?  Name one mirror", name, mirror_option);
  g_free (mirror_option);
  mirror_option = g_strdup (name);
}

static void
run_command (int argc, char **argv)
{
  g_autofree char *names = list_names ();
  const struct command *command;

  if (argc < 1 && terminal_is_there ()) {
    help_print_overview (commands);
    options.exit_status = EXIT_FAILURE;
    return;
  }
  if (argc < 1)
    die ("say what to do: %s; see --help", names);
  command = find_command (argv);
  if (strchr (command->name, ' ') != NULL) {
    argc--;
    argv++;
  }
  argv = parse_arguments (command, argc, argv);
  is_check = options.check;
  if (socket_path != NULL && mirror_option != NULL)
    die ("say either -m NAME or -s SOCKET");
  if (socket_path != NULL && is_about_name (command))
    die ("%s: this is for mirrors that have a name, and takes no -s SOCKET", command->name);
  if (strcmp (command->arguments, "[MIRROR]") == 0 && !is_about_name (command) && argv[0] != NULL)
    take_mirror (command, argv[0]);
  expand_home (&socket_path);
  expand_home (&options.exec);
  options.method = g_strdelimit (g_strdup (command->name), " ", '_');
  command->run (argv);
}

/* Looked for before the arguments are parsed, since the first of them may be wrong. */
static bool
mentions_check (char **words)
{
  for (; *words != NULL; words++)
    if (strcmp (*words, "--check") == 0 || g_str_has_prefix (*words, "--check="))
      return true;
  return false;
}

int
main (int argc, char *argv[])
{
  setlocale (LC_ALL, "");
  note_library_messages ();
  is_check = mentions_check (argv);
  parse_options (NULL, &argc, &argv);
  if (show_version)
    printf ("dmioctl %s\n", PACKAGE_VERSION);
  else
    run_command (argc - 1, argv + 1);
  return fflush (stdout) == 0 ? options.exit_status : EXIT_FAILURE;
}
