/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Machines, processes and threads of the simulator.  Threads are fibers: one runs at a time, and a
 * seeded scheduler chooses the next.  So nothing in the simulator has locks, and all that happens
 * follows from the seed.  Time is virtual, in nanoseconds.
 */

#ifndef DMIO_SIM_FIBER_H
#define DMIO_SIM_FIBER_H

#include <stddef.h>
#include <stdint.h>

#include "random.h"

#define SIM_NEVER UINT64_MAX
#define USEC UINT64_C (1000)
#define MSEC (1000 * USEC)
#define SECOND (1000 * MSEC)
#define SIM_MAX_MACHINES 10

/* The linker sends the calls of NAME to __wrap_NAME. */
#define WRAP(name) extern typeof (name) __wrap_##name, __real_##name

/*----------------------------------------------------------------------
 * Findings and the trace: replay/runs.c
 */

/* Something is wrong: ends the history. */
[[noreturn]] extern void sim_fail (const char *fmt, ...) G_GNUC_PRINTF (1, 2);

extern bool sim_verbose;
extern void sim_trace_line (const char *fmt, ...) G_GNUC_PRINTF (1, 2);
#define sim_trace(...) (sim_verbose ? sim_trace_line (__VA_ARGS__) : (void)0)

/* Count that WHAT, a string literal, has happened.  A long search fails if some never does. */
struct sim_counter {
  const char *what;
};
extern void sim_count_at (const struct sim_counter *counter);
#define sim_count(what)                                                                            \
  do {                                                                                             \
    static const struct sim_counter counter                                                        \
      __attribute__ ((__section__ ("sim_counters"), __used__)) = { what };                         \
    sim_count_at (&counter);                                                                       \
  } while (0)

/*----------------------------------------------------------------------
 * Machines and processes
 */

struct sim_machine {
  const char *name;
  unsigned int number;
  bool is_off;
  uint64_t asleep_until; /* it is suspended */
  uint64_t slept;        /* in all: its CLOCK_MONOTONIC lacks that */
  int64_t clock_error;   /* of its date */
  unsigned char *memory; /* NULL, or its file on a tmpfs */
  size_t memory_size;
};

struct sim_process {
  const char *name;
  struct sim_machine *machine;
  bool is_alive;
  uint64_t stopped_until;
  void *owner;                       /* for who has started it */
  const pthread_mutex_t *short_lock; /* NULL, or one that is never held during a wait */
  unsigned char *statics;            /* see sim_per_process */
};

extern struct sim_process *sim_process_new (const char *name, struct sim_machine *machine);

/* Each process has its own copy of this static variable of the product.  Before the first run. */
extern void sim_per_process (void *variable, size_t size);
#define SIM_PER_PROCESS(variable) sim_per_process ((void *)&(variable), sizeof (typeof (variable)))

/* Likewise for the variable at POINTER, which points to SIZE bytes that are zero at first. */
extern void sim_per_process_memory (void *pointer, size_t size);

/* Likewise, each fiber has its own copy of this thread-local variable, which is zero at first. */
extern void sim_per_fiber (void *variable, size_t size);
#define SIM_PER_FIBER(variable) sim_per_fiber ((void *)&(variable), sizeof (typeof (variable)))

/* End its fibers at once; the caller's at its next sim_yield.  See also sim_kill. */
extern void sim_end_fibers (struct sim_process *process);

/* No process of the machine runs for so long, and its timers stand still. */
extern void sim_suspend (struct sim_machine *machine, uint64_t nsec);

/* Those of the running fiber.  Fibers of the simulator itself have no process. */
extern struct sim_process *sim_process (void);
extern uint64_t sim_monotonic (void);
extern uint64_t sim_date (void);

/*----------------------------------------------------------------------
 * Fibers
 */

struct sim_fiber;

/* What each fiber has for itself; zero at first. */
struct sim_locals {
  struct nbdkit_call *call;
  struct sim_request *request;
  struct act *act;
};

extern uint64_t sim_now;

/* In percent: how often a point at which others may run is used for that. */
extern unsigned int sim_yield_chance;

/* Forget all memory and fibers, and run MAIN until it returns. */
extern void sim_run (void (*main) (void), uint64_t seed);

extern struct sim_fiber *sim_spawn (struct sim_process *process, void *(*run) (void *), void *arg,
                                    const char *name);
extern void *sim_join (struct sim_fiber *fiber);
extern void sim_detach (struct sim_fiber *fiber);
extern struct sim_fiber *sim_self (void);
extern unsigned int sim_fiber_number (void);
extern const char *sim_fiber_name (void);
extern struct sim_locals *sim_locals (void);

/* A point where others may run. */
extern void sim_yield (void);

/* Wait to be woken with ADDRESS, or until a time.  False: it has timed out. */
extern bool sim_block (const void *address, uint64_t until, const char *why);
extern void sim_wake (const void *address, bool all);
extern void sim_sleep (uint64_t nsec);

/* That fiber, which can run, does so now. */
extern void sim_hand_over (struct sim_fiber *fiber);

/* NULL, or called before each wait. */
extern void (*sim_before_wait) (const char *why);

/* threads.c: true if the running fiber has this lock. */
extern bool sim_holds (const pthread_mutex_t *mutex);

/* memory.c: nothing that was allocated is needed any more. */
extern void sim_memory_reset (void);

#endif /* DMIO_SIM_FIBER_H */
