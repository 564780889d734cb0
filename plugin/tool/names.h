/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The names of mirrors, and where the files of a named mirror are.
 *
 *             configuration            state                   runtime
 *   root      /etc/dmio                /var/lib/dmio           /run/dmio
 *   others    $XDG_CONFIG_HOME/dmio    $XDG_STATE_HOME/dmio    $XDG_RUNTIME_DIR/dmio
 *
 * With DMIO_ROOT=DIR in the environment every user has root's directories, but below DIR, and
 * systemd is not used.
 */

#ifndef DMIO_TOOL_NAMES_H
#define DMIO_TOOL_NAMES_H

#include <stdbool.h>

#include <glib.h>

#define MIRROR_NAME_MAX 63

/* All paths are absolute.  None need exist. */
struct mirror {
  char *name;
  char *config;   /* CONFIGURATION/NAME.conf: the mirror is known if this exists */
  char *places;   /* CONFIGURATION/NAME.places: see service/boot-mounts.h */
  char *state;    /* STATE/NAME.state, which the server writes */
  char *voters;   /* STATE/NAME.voters, likewise */
  char *log;      /* STATE/NAME.dmlog: the mirror's log, if no leg has room for it */
  char *messages; /* STATE/NAME.messages: what the server says, without systemd */
  char *socket;   /* RUNTIME/NAME.sock, for NBD clients */
  char *runtime;  /* RUNTIME/NAME, a directory */
  char *control;  /* RUNTIME/NAME/control */
  char *journal;  /* RUNTIME/NAME@journal, since systemd removes RUNTIME/NAME after a crash */
  char *pid;      /* RUNTIME/NAME/pid */
  char *device;   /* /dev/dmio/NAME, while it is attached */
};

/* Returns NULL if a mirror can be called NAME, or else why not, as a constant.  A good name needs
 * no escaping in a path, in the name of a unit, in a URI or in a label of a metric.
 */
extern const char *mirror_check_name (const char *name);

/* Both exit with a message if NAME is bad; mirror_find also if there is no such mirror. */
extern struct mirror *mirror_new (const char *name);
extern struct mirror *mirror_find (const char *name);
extern void mirror_free (struct mirror *mirror);

typedef struct mirror Mirror;
G_DEFINE_AUTOPTR_CLEANUP_FUNC (Mirror, mirror_free)

/* For commands that only read: from now on another user also finds the mirrors of root. */
extern void mirrors_show_roots (void);

/* The argument of -m, or NULL. */
extern char *mirror_option;

/* Returns the mirror that the user means: the one called ARGUMENT, which may be NULL; or that of
 * -m; or the only one.  Exits with a message if there is none, or several.
 */
extern struct mirror *mirror_choose (const char *argument);

/* Return all known mirrors, sorted by name, in an array that frees them.  If their directory is
 * there but cannot be read, the first returns NULL with a message in *ERROR, and the second exits.
 * mirrors_list_some also exits if there is none.
 */
extern GPtrArray *mirrors_try_to_list (char **error);
extern GPtrArray *mirrors_list (void);
extern GPtrArray *mirrors_list_some (void);

/* Make the directory of PATH, one of the above, or exit with a message; and replace that file,
 * durably.  Any user can read what root makes, whatever the umask.
 */
extern void mirror_make_directory_of (const char *path);
extern bool mirror_write_file (const char *path, const char *text, GError **error);

/* Wait until no other dmioctl creates, starts or stops the mirror, and keep others from that until
 * this process ends.  For one mirror only.
 */
extern void mirror_lock (const struct mirror *mirror);

/* True if its configuration has log-quorum=majority: other hosts can serve it, too. */
extern bool mirror_is_shared (const struct mirror *mirror);

/* Returns the URI for NBD clients, to be freed with g_free. */
extern char *mirror_uri (const struct mirror *mirror);

/* Returns the directory of the configurations, to be freed with g_free. */
extern char *mirrors_directory (void);

/* Whether systemd runs the mirrors: this is root, the machine was booted with systemd, the
 * units are installed, and DMIO_ROOT is not set.  Otherwise dmioctl runs nbdkit itself.
 */
extern bool mirrors_use_systemd (void);

#endif /* DMIO_TOOL_NAMES_H */
