/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A machine is a leg server with dir=, and its address is its URI without an export name.  It has
 * the leg and the copy of the log of a volume as two exports (replica.h).  Any thread can call
 * these functions; strings that they return are to be freed with g_free. */

#ifndef DMIO_VOLUME_MACHINE_H
#define DMIO_VOLUME_MACHINE_H

#include "block-device/term.h"
#include "config/spec.h"

#define MACHINE_WITNESS ",witness"
/* After the name of a volume, in the export that holds its backup. */
#define MACHINE_BACKUP ".dmbackup"

/* More questions about an export, like those in replica.h. */
#define REPLICA_ENLARGE "@enlarge="     /* "UUID.LEAST.SIZE": see machine_enlarge */
#define REPLICA_ALLOCATE "@allocate="   /* "UUID" */
#define REPLICA_DELETE "@delete="       /* "UUID.ID.TERM.TOMBSTONE[.COUNT]": see machine_delete */
#define REPLICA_READ_NOTE "@read-note=" /* "KEY" */

#define REPLICA_DELETE_BACKUP "@delete-backup=" /* "TERM": see machine_delete_backup */
/* A question about no export.  "UUID.TOMBSTONE": see machine_set_tombstone. */
#define MACHINE_TOMBSTONE "@tombstone="

/* The refusal of a malformed REPLICA_DELETE.  Earlier leg servers answer so to a COUNT. */
#define REPLICA_DELETE_USAGE "name its volume, its id, its term and a tombstone"

/* A machine as the user names it: ADDRESS, then ",witness" or the options of a region. */
struct machine {
  char *address;
  char *options;   /* of its leg, from the first comma on */
  bool is_witness; /* it has a vote, and no leg */
};

/* False if TEXT is something else.  Asks nobody.  *M is to be cleared in any case. */
extern bool machine_parse (struct machine *m, const char *text);
extern void machine_clear (struct machine *m);

/* The one form of all spellings of ADDRESS (Q8), by which addresses are compared.  A server finds
 * a member by the spelling that its log has, so this is not for SPECs.
 */
extern char *machine_canonical (const char *address);
extern bool machine_same_address (const char *a, const char *b);

#define AUTO_MACHINE __attribute__ ((cleanup (machine_clear))) struct machine

/* The SPEC of its leg (REPLICA_LEG) or its copy of the log (REPLICA_LOG) for the volume NAME. */
extern char *machine_spec (const struct machine *m, const char *name, const char *role);

/* The name of the volume, if the SPEC TEXT is such an export with that ROLE; else NULL. */
extern char *machine_volume_of (const char *text, const char *role);

/* The name of the replica that holds the backup of the volume NAME; and whether SPEC is
 * the export of such a replica.
 */
extern char *machine_backup_name (const char *name);
extern bool machine_is_backup (const struct spec *spec);

/* The address of the machine that has the export with the SPEC TEXT and that ROLE; else NULL. */
extern char *machine_address_of (const char *text, const char *role);

/* The SPEC of the copy of the log that is on the machine of the leg TEXT; or NULL. */
extern char *machine_log_of (const char *text);

/* The size in bytes of a copy of the log for a volume of SIZE: with checksums, and room to grow. */
extern uint64_t machine_log_size (uint64_t size);

/* The rest waits for the server, for up to TIMEOUT seconds at each step; 0: the default. */

/* Why a question has got no answer.  The text is to be freed with machine_error_clear. */
struct machine_error {
  enum {
    MACHINE_OK,
    MACHINE_SILENT,      /* it does not answer in time */
    MACHINE_UNREACHABLE, /* the connection has failed otherwise */
    MACHINE_REFUSES,     /* or it is no machine */
  } code;
  char *text;
};

static inline void
machine_error_clear (struct machine_error *e)
{
  g_clear_pointer (&e->text, g_free);
}

#define AUTO_MACHINE_ERROR __attribute__ ((cleanup (machine_error_clear))) struct machine_error

/* Ask QUESTION about the export at URI.  Returns the lines of the answer, unless it is a refusal.
 */
extern char *machine_ask_uri (const char *uri, const char *question, unsigned int timeout,
                              struct machine_error *error);

/* Its exports: lines of the name, the size and, if a server is using it, the host of that, with
 * blanks between them; to be freed with g_strfreev.  NULL if it is no machine or cannot be
 * reached. */
extern char **machine_list (const struct machine *m, unsigned int timeout,
                            struct machine_error *error);

/* Create the export that the SPEC TEXT means, unless it exists.  A new export gets *SIZE bytes, and
 * *TOKEN is not 0. For an existing one, *SIZE is set.
 */
extern bool machine_create (const char *text, unsigned int timeout, uint64_t *size, uint32_t *token,
                            struct machine_error *error);

/* Remove the export that machine_create has made with this TOKEN. */
extern bool machine_discard (const char *text, uint32_t token, unsigned int timeout, char **error);

/* Give the export of a backup SIZE bytes, which is at least TAIL more than it has.  Its last TAIL
 * bytes are copied to the new end. */
extern bool machine_grow (const char *text, uint64_t size, uint64_t tail, unsigned int timeout,
                          char **error);

/* Delete the export of a backup, if it is not in use and the number of its term is still TERM. */
extern bool machine_delete_backup (const char *text, uint64_t term, unsigned int timeout,
                                   char **error);

/* Give the export, which has at least LEAST bytes, at least SIZE.  It may be in use, and must not
 * have the label of another volume than UUID.  Only new connections see the new size.
 */
extern bool machine_enlarge (const char *text, const char *uuid, uint64_t least, uint64_t size,
                             unsigned int timeout, struct machine_error *error);

/* Have the file system reserve room for all of such an export.  That can take
 * MACHINE_ALLOCATE_SECONDS; the leg server goes on with it after a shorter TIMEOUT.
 */
#define MACHINE_ALLOCATE_SECONDS 600
extern bool machine_allocate (const char *text, const char *uuid, unsigned int timeout,
                              struct machine_error *error);

/* See HEARD_CLAIM. */
struct machine_claim {
  const struct term *term;
  uint64_t silence; /* msec */
  bool has_ended;   /* the owner that was seen need not be silent */
};

/* Claim the export, if it still has the replica label that was SEEN.  False with MACHINE_OK if it
 * has heard a server.
 */
extern bool machine_claim (const char *text, const struct term_report *seen,
                           const struct machine_claim *claim, unsigned int timeout,
                           struct machine_error *error);

/* End the connections of the export by a higher term, if it still has the replica label and the
 * term that were SEEN.  *SEEN then has the new term.
 */
extern bool machine_fence (const char *text, struct term_report *seen, unsigned int timeout,
                           char **error);

/* Delete the export if it still has the replica label and the term that were SEEN, and no server
 * (L7).  Then the machine stores the TOMBSTONE for the volume of that label, unless it is empty.
 * The count of the term shows a server that has come and gone since.
 */
extern bool machine_delete (const char *text, const struct term_report *seen, const char *tombstone,
                            unsigned int timeout, char **error);

/* Replace the tombstone of the volume UUID.  Earlier leg servers cannot. */
extern bool machine_set_tombstone (const char *address, const char *uuid, const char *tombstone,
                                   unsigned int timeout, struct machine_error *error);

/* Have the machine store NOTE under KEY, beside the export that the SPEC TEXT means; an empty NOTE
 * removes it.  KEY has lower-case letters, digits and '-'; NOTE has at most 1900 bytes of UTF-8.
 * Notes outlast a change of labels, so each should name its mirror.  A survey shows them.
 */
extern bool machine_note (const char *text, const char *key, const char *note, unsigned int timeout,
                          char **error);

/* That note; NULL if there is none, or the machine does not tell. */
extern char *machine_read_note (const char *text, const char *key, unsigned int timeout);

/* The SPEC TEXT could not be opened, with the errno ERR.  If the cause is that it names a machine,
 * returns advice on what to name instead; else NULL.
 */
extern char *machine_advise (const char *text, int err);

#endif /* DMIO_VOLUME_MACHINE_H */
