/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The short run has clang-tidy read this before each file.  GLib defines five cleanup functions for
 * each of its types, and every check would go through all of them in every file, only for its
 * findings there to be dropped.  So they are merely declared.  The analyser never enters them.
 */

#ifndef DMIO_TESTS_LINT_CLEANUPS_H
#define DMIO_TESTS_LINT_CLEANUPS_H

#include <config.h>

#define GLIB_COMPILATION
#include <glib/gmacros.h>
#undef GLIB_COMPILATION

#undef G_DEFINE_AUTOPTR_CLEANUP_FUNC
/* NOLINTBEGIN(bugprone-macro-parentheses): these are types */
#define G_DEFINE_AUTOPTR_CLEANUP_FUNC(type, function)                                              \
  typedef type *type##_autoptr;                                                                    \
  typedef GList *type##_listautoptr;                                                               \
  extern void glib_autoptr_clear_##type (type *);                                                  \
  extern void glib_autoptr_cleanup_##type (type **);                                               \
  extern void glib_listautoptr_cleanup_##type (GList **);
/* NOLINTEND(bugprone-macro-parentheses) */

#endif /* DMIO_TESTS_LINT_CLEANUPS_H */
