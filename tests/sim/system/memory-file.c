/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* base/memory-file.h: each machine has one such file, whatever its path, until it loses its power.
 */

#include <config.h>

#include <string.h>

#include <glib.h>

#include "base/memory-file.h"
#include "fiber.h"

struct memory_file {
  struct sim_machine *machine;
  unsigned char *data;
};

struct memory_file *
memory_file_new (const char *path, const char *magic)
{
  struct memory_file *f = g_malloc0 (sizeof *f);

  f->machine = sim_process ()->machine;
  return f;
}

void
memory_file_free (struct memory_file *f, bool remove)
{
  if (remove && f->machine->memory == f->data)
    f->machine->memory = NULL;
  g_free (f);
}

bool
memory_file_read (struct memory_file *f, void *data, size_t length, size_t offset)
{
  const bool ok = f->machine->memory != NULL && f->machine->memory_size >= offset + length;

  if (ok)
    memcpy (data, f->machine->memory + offset, length);
  return ok;
}

/* The file that it replaces goes with the history. */
bool
memory_file_create (struct memory_file *f, size_t size)
{
  f->machine->memory_size = size;
  f->machine->memory = f->data = g_malloc0 (size);
  return true;
}

bool
memory_file_is_lost (const struct memory_file *f)
{
  return false;
}

bool
memory_file_write (struct memory_file *f, const void *data, size_t length, size_t offset)
{
  memcpy (f->data + offset, data, length);
  return true;
}

void
memory_file_discard (struct memory_file *f, size_t offset, size_t length)
{
  memset (f->data + offset, 0, length);
}
