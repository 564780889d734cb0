/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The commands that have a file of their own.  ARGUMENTS ends with NULL. */

#ifndef DMIO_TOOL_PRIVATE_H
#define DMIO_TOOL_PRIVATE_H

#include <glib.h>

/* backup/backup.c and remove.c. */
extern void command_backup (char **arguments);
extern void command_backup_prune (char **arguments);
extern void command_backup_delete (char **arguments);
extern void command_backup_forget (char **arguments);

/* backup/points.c, serve.c and scheduled.c. */
extern void command_backup_list (char **arguments);
extern void command_backup_verify (char **arguments);
extern void command_backup_probe (char **arguments);
extern void command_backup_serve (char **arguments);
extern void command_backup_scheduled (char **arguments);
extern void command_snapshot_scheduled (char **arguments);

/* backup/snapshot.c */
extern void command_snapshot_create (char **arguments);
extern void command_snapshot_list (char **unused);
extern void command_snapshot_delete (char **arguments);
extern void command_snapshot_use (char **arguments);
extern void command_snapshot_forget (char **arguments);
extern void command_snapshot_rollback (char **arguments);

/* machines/drain.c and heal.c. */
extern void command_machine_drain (char **arguments);
extern void command_heal (char **arguments);

/* disks/examine.c: dmioctl examine FILE-OR-DEVICE: whose leg is this?  It needs no server, and
 * writes nothing. */
extern void command_examine (char **arguments);

/* disks/relabel.c: 'dmioctl label repair' and 'label clear', for disks that no server has open. */
extern void command_label_repair (char **arguments);
extern void command_label_clear (char **arguments);

/* machines/away.c */
extern void command_machine_away (char **arguments);
extern void command_machine_back (char **arguments);

/* machines/check.c: 'dmioctl machine check'. */
extern void command_machine_check (char **arguments);

/* machines/roster.c: the list of the machines that this host knows. */
extern void command_machine_add (char **arguments);
extern void command_machine_list (char **unused);
extern void command_machine_remove (char **arguments);

/* service/mirrors.c: The commands of dmioctl that start, stop, forget and import a named mirror.
 * ARGUMENTS ends with NULL.  They end the process if they fail.
 */
extern void command_start (char **arguments);
extern void command_stop (char **arguments);
extern void command_restart (char **arguments);
extern void command_destroy (char **arguments);
extern void command_import (char **arguments);
extern void command_uri (char **arguments);

/* machines/prune.c */
extern void command_machine_prune (char **arguments);

/* service/dry-run.c: --dry-run of 'dmioctl start' and 'import': assemble the volume read-only, and
 * print what a start would do. */

/* Of the mirror NAME with these PARAMETERS, to which more are added.  Sets the exit status. */
extern void plan_print (const char *name, GPtrArray *parameters);

/* The SPECs of the legs and copies of the log that such a start would open, in an array that frees
 * them. */
extern GPtrArray *plan_list_members (GPtrArray *parameters);

/* dmioctl-events.c, status/metrics.c, status/status.c. */
extern void command_events (char **unused);
extern void command_metrics (char **unused);
extern void command_status (char **unused);

/* status/list.c: dmioctl list: a line for each known mirror. */
extern void command_list (char **arguments);

/* status/wait.c: 'dmioctl wait'. */
extern void command_wait (char **unused);

/* upgrade.c: 'dmioctl upgrade' gives a volume the features of this release (U1). */
extern void command_upgrade (char **arguments);

#endif /* DMIO_TOOL_PRIVATE_H */
