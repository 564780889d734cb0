/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* See dmioctl-mirrors.h. */

#include <config.h>

#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "tool/dmioctl-attach.h"
#include "tool/dmioctl-commands.h"
#include "tool/dmioctl-die.h"
#include "tool/dmioctl-mirrors.h"
#include "tool/dmioctl-register.h"
#include "tool/dmioctl-service.h"
#include "tool/dmioctl-survey.h"
#include "tool/dmioctl-text.h"
#include "tool/dmioctl-value.h"

/* Another dmioctl may have destroyed it while this one waited. */
static struct mirror *
choose_and_lock (const char *argument)
{
  g_autoptr (Mirror) mirror = mirror_choose (argument);

  mirror_lock (mirror);
  return mirror_find (mirror->name);
}

static void
print_outcome (const struct mirror *mirror, const char *outcome)
{
  if (options.as_json)
    printf ("{ \"name\" : \"%s\" }\n", mirror->name);
  else
    printf ("mirror %s %s\n", mirror->name, outcome);
}

void
command_start (char **arguments)
{
  g_autoptr (Mirror) mirror = choose_and_lock (arguments[0]);

  if (!service_start (mirror))
    note ("mirror '%s' is running already", mirror->name);
  register_print_uri (mirror);
}

void
command_stop (char **arguments)
{
  g_autoptr (Mirror) mirror = choose_and_lock (arguments[0]);

  attach_suspend (mirror);
  print_outcome (mirror, service_stop (mirror) ? "is stopped" : "was not running");
}

void
command_destroy (char **arguments)
{
  g_autoptr (Mirror) mirror = NULL;

  if (arguments[0] == NULL && mirror_option == NULL)
    die ("destroy: say which mirror is to be forgotten, also if there is only one");
  mirror = choose_and_lock (arguments[0]);
  attach_detach (mirror);
  register_forget (mirror);
  if (g_file_test (mirror->log, G_FILE_TEST_EXISTS))
    note ("%s stays, too: it is the log, which 'dmioctl import' needs", mirror->log);
  print_outcome (mirror, "is forgotten; its data stays on the legs, and 'dmioctl import LEG' takes "
                         "it again");
}

void
command_uri (char **arguments)
{
  g_autoptr (Mirror) mirror = mirror_choose (arguments[0]);

  register_print_uri (mirror);
}
