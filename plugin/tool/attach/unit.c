/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A transient unit for a device that does not return at a boot.
 *
 * The template dmio-attach@.service cannot order a snapshot after its server, whose name is only a
 * part of the instance.  And it starts the server, which an incoming device must not (G1).
 */

#include <config.h>

#include <unistd.h>

#include "control/program.h"
#include "tool/attach/attach-private.h"
#include "tool/die.h"

/* The device outlives its main process, and at a shutdown its guest (D2). */
static const char *const guest_properties[] = {
  "-pExitType=cgroup",
  "-pIgnoreOnIsolate=yes",
  "-pRefuseManualStop=yes",
  "-pBefore=libvirtd.service virtqemud.service libvirt-guests.service virt-guest-shutdown.target",
  NULL,
};

/* Without default dependencies, the unit ends while its file system is unmounted, and not before.
 */
void
attach_start_transient_unit (const struct mirror *mirror, enum device_use use)
{
  g_autoptr (Mirror) origin = attach_origin (mirror);
  g_autofree char *self = program_self ();
  g_autofree char *unit = g_strdup_printf (
    "dmio-attach-%s-%d.service", use == DEVICE_PLAIN ? "snapshot" : "guest", (int)getpid ());
  g_autofree char *after = g_strdup_printf ("-pAfter=dmio@%s.service", origin->name);
  g_autofree char *end =
    g_strdup_printf ("-pExecStopPost=-%s detach --if-dead %s", self, mirror->name);
  g_autoptr (GStrvBuilder) line = g_strv_builder_new ();

  g_strv_builder_add_many (line, "systemd-run", "--quiet", "--collect", "--unit", unit, after, end,
                           "-pType=notify", "-pDefaultDependencies=no", "-pConflicts=umount.target",
                           "-pBefore=umount.target", "-pKillMode=mixed", NULL);
  if (use != DEVICE_PLAIN)
    g_strv_builder_addv (line, (const char **)guest_properties);
  g_strv_builder_add_many (line, self, "attach", "--foreground", mirror->name, DEVICE_FLAG (use),
                           NULL);

  g_auto (GStrv) argv = g_strv_builder_end (line);

  if (program_run (&(struct program){ .argv = (const char *const *)argv }, NULL, NULL) != 0)
    die ("%s is not attached; see 'journalctl -u %s'", mirror->name, unit);
}
