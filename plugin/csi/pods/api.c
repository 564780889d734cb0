/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <sys/stat.h>

#include "csi/host.h"
#include "csi/pods/api.h"
#include "csi/process.h"

#define ACCOUNT "/var/run/secrets/kubernetes.io/serviceaccount/"

static char *
read_account (struct call *c, const char *path)
{
  g_autoptr (GError) error = NULL;
  char *text;

  if (g_file_get_contents (path, &text, NULL, &error))
    return g_strstrip (text);
  call_fail (c, CALL_FAILED_PRECONDITION, "%s; give this pod its service account", error->message);
  return NULL;
}

/* On the command line, others could see the token.  kubelet renews it. */
static bool
write_headers (struct call *c, const char *path)
{
  g_autofree char *token = read_account (c, ACCOUNT "token");
  g_autofree char *text = g_strdup_printf (
    "Authorization: Bearer %s\nContent-Type: application/merge-patch+json\n", token ?: "");
  g_autoptr (GError) error = NULL;

  return token != NULL && (g_file_set_contents_full (path, text, -1, G_FILE_SET_CONTENTS_CONSISTENT,
                                                     S_IRUSR | S_IWUSR, &error) ||
                           call_fail (c, CALL_INTERNAL, "%s", error->message));
}

GVariant *
api_request (struct call *c, const char *method, const char *path, const char *body)
{
  const char *server = g_getenv ("KUBERNETES_SERVICE_HOST"),
             *port = g_getenv ("KUBERNETES_SERVICE_PORT");
  const char *authority = ACCOUNT "ca.crt";
  g_autofree char *headers = host_path ("headers", "", ""),
                  *from_file = g_strconcat ("@", headers, NULL);

  if (server == NULL || port == NULL)
    call_fail (c, CALL_FAILED_PRECONDITION,
               "KUBERNETES_SERVICE_HOST or _PORT is not set; run this in a pod");
  if (c->code != CALL_OK || !write_headers (c, headers))
    return NULL;

  g_autofree char *base = g_uri_join (G_URI_FLAGS_NONE, "https", NULL, server,
                                      (uint16_t)g_ascii_strtoull (port, NULL, 10), "", NULL, NULL);
  g_autofree char *url = g_strconcat (base, path, NULL);
  AUTO_RESULT r =
    process_run (ARGV ("curl", "--silent", "--show-error", "--fail", "--max-time", "20",
                       "--noproxy", "*", "--cacert", authority, "--header", from_file, "--request",
                       method, url, body != NULL ? "--data" : NULL, body));
  if (r.status == 0)
    return process_parse_object (c, &r);
  call_fail (c, CALL_UNAVAILABLE, "%s: %s", url, r.err);
  return NULL;
}

GVariant *
api_request_here (struct call *c, const char *method, const char *api, const char *path,
                  const char *body)
{
  g_autofree char *namespace = read_account (c, ACCOUNT "namespace");
  g_autofree char *whole = g_strconcat ("/", api, "/namespaces/", namespace, "/", path, NULL);

  return namespace != NULL ? api_request (c, method, whole, body) : NULL;
}
