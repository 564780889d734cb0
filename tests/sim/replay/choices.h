/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The choices of an act.  Each has a key and a default.  In a new history it is drawn, and becomes
 * a word of the act.  In a stored history it is what the word says, or else the default; so a new
 * choice changes no stored history.  Outside of any act, as in a scripted case, it is only drawn.
 *
 * A key has one value in an act, however often it is asked for.  DRAWN is evaluated only if it is
 * needed, and must have no other effect.  The users of a server share the act that has begun them.
 */

#ifndef DMIO_SIM_CHOICES_H
#define DMIO_SIM_CHOICES_H

#include "history.h"
#include "../system/fiber.h"

/* As a default: the choice is always stored, and without its word it depends on the schedule. */
#define ANY UINT64_MAX

struct choice {
  const char *key;
  enum { CHOICE_FLAG, CHOICE_NUMBER, CHOICE_TIME, CHOICE_NAME } type;
  uint64_t fallback, least, most;
  const char *const *names;
};

extern bool choice_is_open (const struct choice *c);
extern enum sim_stream choice_stream (void);
extern uint64_t choice_record (const struct choice *c, uint64_t value);
extern uint64_t choice_read (const struct choice *c);

/* True if some act has a choice with this key.  CHOOSE collects the source text of its keys. */
extern bool choice_exists (const char *key);

#define NOTE_KEY(key, ...)                                                                         \
  static const char *const key_text __attribute__ ((__section__ ("sim_keys"), __used__)) = #key

#define CHOOSE(drawn, ...)                                                                         \
  (({ NOTE_KEY (__VA_ARGS__); }),                                                                  \
   choice_is_open (&(struct choice){ __VA_ARGS__ }) ?                                              \
     choice_record (&(struct choice){ __VA_ARGS__ }, DRAW (choice_stream (), drawn)) :             \
     choice_read (&(struct choice){ __VA_ARGS__ }))

/* The default is no. */
#define choose_flag(key, drawn) (CHOOSE (drawn, key, CHOICE_FLAG, 0, 0, 1, NULL) != 0)

#define choose_number(key, fallback, least, most, drawn)                                           \
  ((uint32_t)CHOOSE (drawn, key, CHOICE_NUMBER, fallback, least, most, NULL))

/* Nanoseconds.  What is drawn is rounded to three digits. */
#define choose_time(key, fallback, drawn)                                                          \
  CHOOSE (drawn, key, CHOICE_TIME, fallback, 0, 3600 * SECOND, NULL)

/* An index into the array NAMES.  The default is the first. */
#define choose_name(key, names, drawn)                                                             \
  ((unsigned int)CHOOSE (drawn, key, CHOICE_NAME, 0, 0, G_N_ELEMENTS (names) - 1, names))

/* The flag KEY-NUMBER, for one of several things. */
#define choose_flag_for(key, number, drawn)                                                        \
  choose_flag (choice_key ((char[MAX_NAME]){ "" }, key, number), drawn)
extern const char *choice_key (char *buffer, const char *key, unsigned int number);

/* The act of this fiber, or NULL. */
static inline struct act *
act_current (void)
{
  return sim_locals ()->act;
}

/* Where to note that the act has struck, for a fault that does so later. */
extern bool *act_mark (void);

/* It strikes now.  WHAT is for sim_count. */
#define act_strikes(what)                                                                          \
  do {                                                                                             \
    sim_count (what);                                                                              \
    *act_mark () = true;                                                                           \
  } while (0)

/* The same for an act that only written histories have, so that no search misses it. */
#define act_judges() (*act_mark () = true)

/* What a word names is not there, and the act makes do with something else. */
extern void act_is_unfit (void);

#endif /* DMIO_SIM_CHOICES_H */
