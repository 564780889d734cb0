/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See fiber.h.  Time goes on a little with each step, and jumps to the next timeout when nobody can
 * run.  The fibers of a process that ends are forgotten, with all that they hold.
 */

#include <config.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#ifndef __x86_64__
#include <ucontext.h>
#endif

#include "block-device/block-device.h"
#include "fiber.h"

#if defined __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#include <sanitizer/common_interface_defs.h>
#endif
#if defined __SANITIZE_THREAD__
#include <sanitizer/tsan_interface.h>
#endif

#define MAX_FIBERS 512
#define MAX_STATICS 32
#define MAX_LOCAL_WORDS 16
#define CACHE_LINE 64
#define GUARD 4096
#if defined __SANITIZE_ADDRESS__ || defined __SANITIZE_THREAD__
#define STACK (1024 * 1024)
#else
#define STACK (512 * 1024)
#endif

/* More steps than any history takes: it does not end. */
#define MAX_STEPS 20000000

/* 2026-01-01, in nsec since 1970. */
#define EPOCH UINT64_C (1767225600000000000)

struct context {
#ifdef __x86_64__
  void *sp;
#else
  ucontext_t uc;
#endif
  char *stack;
  void *fake_stack; /* of AddressSanitizer */
  void *tsan;       /* of ThreadSanitizer */
};

struct sim_fiber {
  struct context context;
  enum { UNUSED, RUNNABLE, BLOCKED, ENDED } state;
  unsigned int position; /* in runnable or in waits */
  void *(*run) (void *);
  void *arg, *result;
  const char *name, *why;
  struct sim_process *process;
  struct sim_locals locals;
  uint32_t local_words[MAX_LOCAL_WORDS]; /* while it does not run */
  bool timed_out, detached;
};

struct wait {
  const void *address;
  uint64_t until;
  struct sim_fiber *fiber;
  bool is_parked; /* it could run, but its process is stopped */
};

uint64_t sim_now;
unsigned int sim_yield_chance;
void (*sim_before_wait) (const char *why);

static uint64_t steps;
static struct sim_fiber fibers[MAX_FIBERS], *runnable[MAX_FIBERS], *current;
static struct sim_fiber *successor; /* NULL, or the one that runs next */
static struct wait waits[MAX_FIBERS];
static unsigned int num_fibers, num_runnable, num_waits;
static uint64_t next_timeout; /* not after the first of all */
static struct context outside;
static void (*main_function) (void);

static struct {
  void *variable, *initial;
  size_t size;
  size_t memory; /* see sim_per_process_memory */
} statics[MAX_STATICS];
static unsigned int num_statics;
static size_t statics_size;
static struct sim_process *loaded; /* whose statics are in the variables */

/* The thread-local variables, in pieces that are quick to copy. */
typedef uint32_t local_word __attribute__ ((__may_alias__));
static local_word *local_words[MAX_LOCAL_WORDS];
static unsigned int num_local_words;

/*----------------------------------------------------------------------
 * Switching
 */

#ifdef __x86_64__
extern void sim_switch_stack (void **save, void *load);
__asm__ (".text\n"
         ".p2align 4\n"
         ".globl sim_switch_stack\n"
         ".type sim_switch_stack, @function\n"
         "sim_switch_stack:\n"
         "  pushq %rbp\n  pushq %rbx\n  pushq %r12\n"
         "  pushq %r13\n  pushq %r14\n  pushq %r15\n"
         "  movq %rsp, (%rdi)\n"
         "  movq %rsi, %rsp\n"
         "  popq %r15\n  popq %r14\n  popq %r13\n"
         "  popq %r12\n  popq %rbx\n  popq %rbp\n"
         "  ret\n"
         ".size sim_switch_stack, .-sim_switch_stack\n");
#endif

#if defined __SANITIZE_ADDRESS__
static size_t outside_size;

/* The first who arrives comes from the thread's own stack. */
static void
arrived (struct context *context)
{
  const void *bottom;
  size_t size;

  __sanitizer_finish_switch_fiber (context->fake_stack, &bottom, &size);
  if (outside.stack == NULL) {
    outside.stack = (char *)bottom;
    outside_size = size;
  }
}

static void
leave (struct context *from, const struct context *to)
{
  if (to == &outside)
    __sanitizer_start_switch_fiber (&from->fake_stack, to->stack, outside_size);
  else
    __sanitizer_start_switch_fiber (&from->fake_stack, to->stack + GUARD, STACK);
}
#elif defined __SANITIZE_THREAD__
#define arrived(context)
#define leave(from, to) __tsan_switch_to_fiber ((to)->tsan, 0)
#else
#define arrived(context)
#define leave(from, to)
#endif

static void fiber_main (void);

static void
make_context (struct context *context)
{
  char *low = context->stack + GUARD;

#if defined __SANITIZE_ADDRESS__
  __asan_unpoison_memory_region (low, STACK);
#endif
#ifdef __x86_64__
  /* As after a call: aligned to 16 less the return address. */
  void **sp = (void **)(low + STACK - 72);

  memset (sp, 0, 64);
  *--sp = (void *)fiber_main;
  sp -= 6;
  memset (sp, 0, 6 * sizeof *sp);
  context->sp = sp;
#else
  getcontext (&context->uc);
  context->uc.uc_stack.ss_sp = low;
  context->uc.uc_stack.ss_size = STACK;
  context->uc.uc_link = NULL;
  makecontext (&context->uc, fiber_main, 0);
#endif
#if defined __SANITIZE_THREAD__
  if (context->tsan != NULL)
    __tsan_destroy_fiber (context->tsan);
  context->tsan = __tsan_create_fiber (0);
#endif
  context->fake_stack = NULL;
}

static void
switch_context (struct context *from, struct context *to)
{
  leave (from, to);
#ifdef __x86_64__
  sim_switch_stack (&from->sp, to->sp);
#else
  swapcontext (&from->uc, &to->uc);
#endif
  arrived (from);
}

static char *
new_stack (void)
{
  char *p = mmap (NULL, GUARD + STACK, PROT_READ | PROT_WRITE,
                  MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

  if (p == MAP_FAILED || mprotect (p, GUARD, PROT_NONE) == -1) {
    perror ("no memory for the stack of a fiber");
    exit (1);
  }
  return p;
}

/*----------------------------------------------------------------------
 * Processes
 */

void
sim_per_process (void *variable, size_t size)
{
  g_assert (num_statics < MAX_STATICS);
  statics[num_statics].variable = variable;
  statics[num_statics].initial = g_memdup2 (variable, size);
  statics[num_statics++].size = size;
  statics_size += size;
}

void
sim_per_process_memory (void *pointer, size_t size)
{
  sim_per_process (pointer, sizeof (void *));
  statics[num_statics - 1].memory = size;
}

void
sim_per_fiber (void *variable, size_t size)
{
  g_assert (size % sizeof (local_word) == 0);
  for (size_t i = 0; i < size / sizeof (local_word); i++) {
    g_assert (num_local_words < MAX_LOCAL_WORDS);
    local_words[num_local_words++] = (local_word *)variable + i;
  }
}

static void *
new_aligned (size_t size)
{
  char *memory = g_malloc0 (size + CACHE_LINE);

  return memory + -(uintptr_t)memory % CACHE_LINE;
}

struct sim_process *
sim_process_new (const char *name, struct sim_machine *machine)
{
  struct sim_process *p = g_new (struct sim_process, 1);
  unsigned char *at = g_malloc (statics_size);

  *p = (struct sim_process){ name, machine, .is_alive = true, .statics = at };
  for (unsigned int i = 0; i < num_statics; at += statics[i++].size)
    if (statics[i].memory != 0)
      memcpy (at, (void *)&(void *){ new_aligned (statics[i].memory) }, sizeof (void *));
    else
      memcpy (at, statics[i].initial, statics[i].size);
  return p;
}

static void
load_statics (struct sim_process *p)
{
  if (p == NULL || p == loaded)
    return;
  for (size_t i = 0, at = 0; i < num_statics; at += statics[i++].size) {
    if (loaded != NULL)
      memcpy (loaded->statics + at, statics[i].variable, statics[i].size);
    memcpy (statics[i].variable, p->statics + at, statics[i].size);
  }
  loaded = p;
}

struct sim_process *
sim_process (void)
{
  return current != NULL ? current->process : NULL;
}

uint64_t
sim_monotonic (void)
{
  return sim_now - (sim_process () != NULL ? sim_process ()->machine->slept : 0);
}

uint64_t
sim_date (void)
{
  return EPOCH + sim_now + (sim_process () != NULL ? sim_process ()->machine->clock_error : 0);
}

/* Timers stand still, but the end of a pause is no timer of that machine. */
void
sim_suspend (struct sim_machine *machine, uint64_t nsec)
{
  machine->asleep_until = sim_now + nsec;
  machine->slept += nsec;
  for (struct wait *w = waits; w < waits + num_waits; w++)
    if (w->fiber->process != NULL && w->fiber->process->machine == machine &&
        w->until != SIM_NEVER && !w->is_parked)
      w->until += nsec;
}

/*----------------------------------------------------------------------
 * The scheduler
 */

static void
set_state (struct sim_fiber *f, unsigned int state)
{
  if (f->state == RUNNABLE) {
    runnable[f->position] = runnable[--num_runnable];
    runnable[f->position]->position = f->position;
  }
  else if (f->state == BLOCKED) {
    waits[f->position] = waits[--num_waits];
    waits[f->position].fiber->position = f->position;
  }
  f->state = state;
  if (state == RUNNABLE)
    runnable[f->position = num_runnable++] = f;
}

static void
begin_wait (struct wait wait)
{
  set_state (wait.fiber, BLOCKED);
  waits[wait.fiber->position = num_waits++] = wait;
  next_timeout = MIN (next_timeout, wait.until);
}

/* Let those run whose time has come. */
static void
expire (void)
{
  next_timeout = SIM_NEVER;
  for (struct wait *w = waits + num_waits; w-- > waits;)
    if (w->until > sim_now)
      next_timeout = MIN (next_timeout, w->until);
    else {
      w->fiber->timed_out |= !w->is_parked;
      set_state (w->fiber, RUNNABLE);
    }
}

static void
deadlock (void)
{
  GString *text = g_string_new ("deadlock:");

  for (const struct wait *w = waits; w < waits + num_waits; w++)
    g_string_append_printf (text, " %s:%s", w->fiber->name, w->fiber->why);
  sim_fail ("%s", text->str);
}

static struct sim_fiber *
choose (void)
{
  for (;;) {
    if (++steps > MAX_STEPS)
      sim_fail ("the history does not end");
    if (successor != NULL)
      return g_steal_pointer (&successor);
    if (num_runnable == 0 && next_timeout == SIM_NEVER)
      deadlock ();
    sim_now = MAX (sim_now + USEC, num_runnable == 0 ? next_timeout : 0);
    if (sim_now >= next_timeout)
      expire ();
    if (num_runnable == 0)
      continue;

    struct sim_fiber *f = runnable[sim_pick (STREAM_SCHEDULER, 0, num_runnable - 1)];
    const struct sim_process *p = f->process;
    const uint64_t until = p != NULL ? MAX (p->stopped_until, p->machine->asleep_until) : 0;

    if (until <= sim_now)
      return f;
    begin_wait ((struct wait){ NULL, until, f, .is_parked = true });
  }
}

static void
schedule (void)
{
  struct sim_fiber *from = current, *to = choose ();
  const bool examining = bdev_examining;
  const int error = errno;

  if (to == from)
    return;
  current = to;
  load_statics (to->process);
  for (size_t i = 0, n = num_local_words; i < n; i++) {
    from->local_words[i] = *local_words[i];
    *local_words[i] = to->local_words[i];
  }
  bdev_examining = false;
  switch_context (&from->context, &to->context);
  bdev_examining = examining;
  errno = error;
}

void
sim_yield (void)
{
  if (current->state != RUNNABLE || sim_pick (STREAM_SCHEDULER, 0, 99) < sim_yield_chance)
    schedule ();
}

bool
sim_block (const void *address, uint64_t until, const char *why)
{
  struct sim_fiber *self = current;

  if (sim_before_wait != NULL)
    sim_before_wait (why);
  self->timed_out = until <= sim_now;
  self->why = why;
  if (!self->timed_out && self->state == RUNNABLE)
    begin_wait ((struct wait){ address, until, self, .is_parked = false });
  schedule ();
  return !self->timed_out;
}

void
sim_wake (const void *address, bool all)
{
  struct sim_fiber *one = NULL;
  unsigned int n = 0;

  for (const struct wait *w = waits + num_waits; w-- > waits;)
    if (w->address == address && all)
      set_state (w->fiber, RUNNABLE);
    else if (w->address == address && sim_pick (STREAM_SCHEDULER, 0, n++) == 0)
      one = w->fiber;
  if (one != NULL)
    set_state (one, RUNNABLE);
}

void
sim_sleep (uint64_t nsec)
{
  sim_block (NULL, sim_now + nsec, "sleep");
}

void
sim_hand_over (struct sim_fiber *fiber)
{
  successor = fiber;
  schedule ();
}

/*----------------------------------------------------------------------
 * The lives of fibers
 */

static void
fiber_main (void)
{
  struct sim_fiber *self = current;

  arrived (&self->context);
  self->result = self->run (self->arg);
  if (self->state == RUNNABLE)
    set_state (self, ENDED);
  if (!self->detached)
    sim_wake (self, true);
  schedule ();
  abort ();
}

static struct sim_fiber *
free_fiber (void)
{
  for (struct sim_fiber *f = fibers; f < fibers + num_fibers; f++)
    if (f != current && (f->state == UNUSED || (f->state == ENDED && f->detached)))
      return f;
  if (num_fibers == MAX_FIBERS)
    sim_fail ("more than %d threads", MAX_FIBERS);
  return &fibers[num_fibers++];
}

struct sim_fiber *
sim_spawn (struct sim_process *process, void *(*run) (void *), void *arg, const char *name)
{
  struct sim_fiber *f = free_fiber ();

  *f = (struct sim_fiber){ f->context, .run = run, .arg = arg, .name = name, .process = process };
  if (f->context.stack == NULL)
    f->context.stack = new_stack ();
  make_context (&f->context);
  if (process == NULL || process->is_alive)
    set_state (f, RUNNABLE);
  return f;
}

void
sim_end_fibers (struct sim_process *process)
{
  process->is_alive = false;
  for (struct sim_fiber *f = fibers; f < fibers + num_fibers; f++)
    if (f->process == process)
      set_state (f, UNUSED);
}

void
sim_detach (struct sim_fiber *f)
{
  f->detached = true;
}

void *
sim_join (struct sim_fiber *f)
{
  if (f == current || f->state == UNUSED)
    sim_fail ("%s joins itself, or a thread that was joined", current->name);
  while (f->state != ENDED)
    sim_block (f, SIM_NEVER, "join");
  f->state = UNUSED;
  return f->result;
}

struct sim_fiber *
sim_self (void)
{
  return current;
}

unsigned int
sim_fiber_number (void)
{
  return current - fibers;
}

const char *
sim_fiber_name (void)
{
  return current != NULL ? current->name : "-";
}

struct sim_locals *
sim_locals (void)
{
  return &current->locals;
}

static void *
run_main (void *unused)
{
  main_function ();
  switch_context (&current->context, &outside);
  abort ();
}

void
sim_run (void (*main) (void), uint64_t seed)
{
  sim_memory_reset ();
  for (enum sim_stream stream = 0; stream < STREAMS; stream++)
    sim_seed (stream, seed);
  num_fibers = num_runnable = num_waits = 0;
  next_timeout = SIM_NEVER;
  steps = 0;
  sim_now = 100 * SECOND;
  loaded = NULL;
  main_function = main;
  current = sim_spawn (NULL, run_main, NULL, "history");
#if defined __SANITIZE_THREAD__
  outside.tsan = __tsan_get_current_fiber ();
#endif
  switch_context (&outside, &current->context);
  current = NULL;
}
