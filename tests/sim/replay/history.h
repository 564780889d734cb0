/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* A history as data, and its file: see tests/sim/README.md.  It has no pointers, so that a child
 * can record it in memory that it shares with its parent.
 */

#ifndef DMIO_SIM_HISTORY_H
#define DMIO_SIM_HISTORY_H

#include <stdint.h>

#include <glib.h>

#define MAX_ACTS 200
#define MAX_WORDS 48
#define MAX_NAME 28
#define MAX_TEXT 2048

/* KEY=VALUE; a flag has the value "". */
struct word {
  char key[MAX_NAME], value[MAX_NAME];
  bool is_default; /* it was drawn, and need not be stored */
  bool is_used;    /* in this run */
};

struct act {
  char name[MAX_NAME];
  bool is_optional; /* it need not strike */
  bool is_new;      /* the choices that it lacks are drawn and added */
  bool has_struck;  /* in this run */
  bool is_unfit;    /* in this run it names a member, machine or block that is not there */
  unsigned int num_words;
  struct word words[MAX_WORDS];
};

struct history {
  char findings[MAX_TEXT]; /* what it shows if the fault is there, a line for each symptom */
  char comments[MAX_TEXT];
  char cause[MAX_TEXT]; /* of one that is open */
  uint64_t first_schedule, schedules;
  bool is_cut_everywhere, dies_everywhere, has_one_victim;
  unsigned int num_acts;
  struct act acts[MAX_ACTS];
};

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define FOR_EACH_ACT(a, h) for (auto a = &(h)->acts[0]; a < (h)->acts + (h)->num_acts; a++)
#define FOR_EACH_WORD(w, a) for (auto w = &(a)->words[0]; w < (a)->words + (a)->num_words; w++)
/* NOLINTEND(bugprone-macro-parentheses) */

extern void history_clear (struct history *h);

/* TO is ready to be replayed: it lacks the default words, and the marks of a run. */
extern void history_copy (struct history *to, const struct history *from);

/* LINE is a name and words.  NULL if it is too long, or the history is full. */
extern struct act *history_append (struct history *h, const char *line);
extern void history_remove (struct history *h, unsigned int first, unsigned int count);

/* NULL if there is no room, or no such word. */
extern struct word *act_append (struct act *a, const char *key, const char *value);
extern struct word *act_find (const struct act *a, const char *key);
extern void act_remove (struct act *a, unsigned int word);

/* It has done all that its line says. */
extern bool act_has_struck (const struct act *a);

/* These return text to be freed with g_free. */
extern char *act_format (const struct act *a);
extern char *history_format (const struct history *h);

/* These end the program with a message if they fail. */
extern void history_read (struct history *h, const char *path);
extern void history_write (const struct history *h, const char *path);
[[noreturn]] extern void usage_error (const char *fmt, ...) G_GNUC_PRINTF (1, 2);

/* The paths of the histories in a directory, sorted.  Any other file there but README.md is an
 * error. */
extern GPtrArray *history_list (const char *directory);

/* Is FINDING among those of H, apart from numbers and names? */
extern bool history_shows (const struct history *h, const char *finding);

#endif /* DMIO_SIM_HISTORY_H */
