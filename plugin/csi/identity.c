/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "control/message.h"
#include "csi/host.h"
#include "csi/identity.h"
#include "tool/dmioctl-value.h"

enum { CONTROLLER_SERVICE = 1, ONLINE_EXPANSION = 1 };

extern const ProtobufCServiceDescriptor csi__v1__identity__descriptor,
  pluginregistration__registration__descriptor;

bool
identity_list (struct call *c, const int64_t *types)
{
  GVariantBuilder list = MESSAGE_LIST;

  for (; *types != 0; types++)
    g_variant_builder_add_parsed (&list, "{'kind': <{'type': <%x>}>}", *types);
  return call_reply (c,
                     g_variant_new_parsed ("{'capabilities': %v}", g_variant_builder_end (&list)));
}

static bool
get_plugin_info (struct call *c)
{
  return call_reply (
    c, g_variant_new_parsed ("{'name': <%s>, 'version': <%s>}", HOST_DRIVER_NAME, PACKAGE_VERSION));
}

static bool
get_capabilities (struct call *c)
{
  return call_reply (
    c, g_variant_new_parsed (
         "{'capabilities': <[{'kind': <{'type': <%x>}>}, {'expansion': <{'type': <%x>}>}]>}",
         (int64_t)CONTROLLER_SERVICE, (int64_t)ONLINE_EXPANSION));
}

/* Leg servers are not asked: no restart of the driver would bring them back. */
static bool
probe (struct call *c)
{
  g_autofree char *directory = host_path ("etc/dmio", "", "");

  return access (directory, W_OK) == 0 ||
         call_fail (c, CALL_FAILED_PRECONDITION, "%s: %s", directory, g_strerror (errno));
}

const struct grpc_service identity_service = {
  &csi__v1__identity__descriptor,
  (const struct grpc_method[]){
    { "GetPluginInfo", get_plugin_info },
    { "GetPluginCapabilities", get_capabilities },
    { "Probe", probe },
    { NULL, NULL },
  },
};

static bool
get_info (struct call *c)
{
  return call_reply (
    c, g_variant_new_parsed (
         "{'type': <'CSIPlugin'>, 'name': <%s>, 'endpoint': <%s>, 'versions': <['1.0.0']>}",
         HOST_DRIVER_NAME, host.endpoint));
}

/* kubelet tries again when a new process makes a new socket. */
static bool
note_status (struct call *c)
{
  if (value_get_bool (c->request, "registered"))
    return true;
  g_printerr ("dmio-csi: kubelet refuses the driver: %s\n", value_get_string (c->request, "error"));
  _exit (EXIT_FAILURE);
}

const struct grpc_service registration_service = {
  &pluginregistration__registration__descriptor,
  (const struct grpc_method[]){
    { "GetInfo", get_info },
    { "NotifyRegistrationStatus", note_status },
    { NULL, NULL },
  },
};
