/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "control/message.h"
#include "csi/agent.h"
#include "csi/filesystem.h"
#include "csi/host.h"
#include "csi/identity.h"
#include "csi/mounts.h"
#include "csi/node.h"
#include "csi/process.h"
#include "csi/volumes.h"
#include "tool/dmioctl-value.h"

enum { STAGE = 1, STATISTICS, EXPAND, CONDITION, SEVERAL_PODS };
enum { UNIT_BYTES = 1, UNIT_INODES };

#define FAILED "its device on this node has failed, as after another node took the volume"

extern const ProtobufCServiceDescriptor csi__v1__node__descriptor;

/* What this node has of a volume. */
struct local {
  const char *name;
  char device[32];   /* empty unless it has one that works */
  bool is_block;     /* it is staged as that */
  struct mount like; /* what its mounts are like, if it has a device or is_block */
};

static dev_t
number_of (const char *device)
{
  struct stat st;

  return stat (device, &st) == 0 ? st.st_rdev : 0;
}

static struct local
look_at (const char *name)
{
  struct local l = { name, .like = mounts_of_nodes (name) };
  g_autofree char *node = mounts_node (name, false);
  AUTO_ATTACHMENT a;

  host_read_attachment (name, &a);
  l.is_block = l.like.exists;
  if (a.device != NULL && a.failure == NULL &&
      (!l.is_block || number_of (node) == number_of (a.device)))
    g_strlcpy (l.device, a.device, sizeof l.device);
  if (!l.is_block)
    l.like = (struct mount){ *l.device != '\0', .device = number_of (l.device), .root = "/" };
  return l;
}

/* A file system whose device has failed can only be told from those of the other volumes. */
static bool
owns (const struct local *l, const struct mount *m)
{
  g_auto (GStrv) names = host_volumes ();

  if (l->like.exists || !m->exists)
    return mounts_are_alike (&l->like, m);
  for (char **name = names; *name != NULL; name++) {
    const struct local other = look_at (*name);

    if (mounts_are_alike (&other.like, m))
      return false;
  }
  return true;
}

/* These three return NULL or false after a failure. */
static const char *
need_path (struct call *c, const char *field)
{
  const char *path = call_need (c, field);

  return path != NULL && (*path == '/' ||
                          call_fail (c, CALL_INVALID_ARGUMENT, "%s is no absolute path", path)) ?
           path :
           NULL;
}

static bool
need_access (struct call *c, struct access *a)
{
  g_autoptr (GVariant) object = value_get_object (c->request, "access");

  return access_parse (c, object, a);
}

static bool
need_volume (struct call *c, bool changes, struct local *l)
{
  const char *id = call_need (c, "volume_id");

  *l = (struct local){ .name = id };
  if (c->code != CALL_OK || !volumes_is_name (id))
    return call_fail (c, CALL_NOT_FOUND, "there is no such volume");
  if (changes && !call_claim (c, id))
    return false;
  *l = look_at (id);
  return true;
}

/*----------------------------------------------------------------------
 * Staging
 */

/* This file exists while kubelet takes the volume for staged. */
static char *
mark_of (const struct local *l)
{
  return host_path ("", l->name, ".staged");
}

static bool
has_stopped (const struct local *l, const char *path)
{
  const struct mount there = mounts_at (path);
  struct stat st;

  return *l->device == '\0' || (owns (l, &there) && (there.has_stopped || stat (path, &st) == -1));
}

/* The device stays open, so no last close writes back what a pod has left in its cache. */
static bool
flush_device (struct call *c, const struct local *l)
{
  return !l->is_block || *l->device == '\0' ||
         process_must (c, CALL_UNAVAILABLE, ARGV ("sync", l->device));
}

static bool
unstage (struct call *c, const struct local *l, const char *path)
{
  const struct mount staged = mounts_at (path);
  const bool is_mounted = owns (l, &staged);
  g_autofree char *other = mounts_find_other (is_mounted ? &staged : &l->like, path);

  if (other != NULL)
    return call_fail (c, CALL_FAILED_PRECONDITION,
                      "volume '%s' is still mounted at %s%s; end that pod first", l->name, other,
                      *l->device == '\0' ? ", and " FAILED : "");
  if (is_mounted)
    mounts_thaw (path);
  /* If a process of the node is in there, the agent waits for it, also if kubelet gives up. */
  if (is_mounted && !mounts_unmount_lazily (c, path))
    return false;

  const bool may_be_held = *l->device != '\0' ? mounts_have_device (l->device) : is_mounted;
  return (!may_be_held || mounts_drop_copies (c, path)) && flush_device (c, l) &&
         mounts_release_device (c, l->name) && agent_ask (c, AGENT_DETACH, l->name);
}

/* A copy can be larger than its source.  The pod gets its data also if that cannot be used. */
static void
fill_device (const struct local *l, const char *path)
{
  const struct mount staged = mounts_at (path);
  AUTO_CALL c = { .code = CALL_OK };

  if (!staged.is_read_only && !filesystem_grow (&c, staged.type, l->device, path))
    g_printerr ("dmio-csi: the file system of volume '%s' cannot grow: %s\n", l->name, c.message);
}

static bool
check_compatible (struct call *c, enum call_code code, const struct local *l, const char *path,
                  const struct access *a)
{
  const struct mount staged = mounts_at (path);
  g_autofree char *other = staged.exists || l->is_block ? NULL : mounts_find_other (&l->like, path);

  if (other != NULL)
    return call_fail (c, CALL_FAILED_PRECONDITION, "volume '%s' is staged at %s already", l->name,
                      other);
  if (staged.exists ?
        !owns (l, &staged) || a->is_block || strcmp (a->fs_type ?: staged.type, staged.type) != 0 ||
          (staged.is_read_only && !a->is_read_only) :
        l->is_block && !a->is_block)
    return call_fail (c, code, "volume '%s' is staged in another way, or something else is at %s",
                      l->name, path);
  return true;
}

/* A stage that fails leaves the volume to other nodes, or says UNAVAILABLE: kubelet then unstages.
 */
static bool
stage (struct call *c, struct local *l, const char *path, const struct access *a)
{
  if (has_stopped (l, path) && !unstage (c, l, path)) {
    c->code = CALL_UNAVAILABLE;
    return false;
  }
  *l = look_at (l->name);
  if (!check_compatible (c, CALL_ALREADY_EXISTS, l, path, a) ||
      !agent_ask (c, AGENT_ATTACH, l->name))
    return false;
  *l = look_at (l->name);
  if (*l->device == '\0')
    return call_fail (c, CALL_UNAVAILABLE, "volume '%s': " FAILED, l->name);
  if (a->is_block ?
        !mounts_hold_device (c, l->name, l->device) :
        !mounts_at (path).exists && !filesystem_mount (c, l->name, l->device, path, a)) {
    if (!unstage (c, l, path))
      c->code = CALL_UNAVAILABLE;
    return false;
  }
  if (has_stopped (l, path))
    return call_fail (
      c, CALL_UNAVAILABLE,
      "the file system of volume '%s' has shut down; end the pod with a hostPath that holds it",
      l->name);
  if (!a->is_block)
    fill_device (l, path);
  *l = look_at (l->name);
  return true;
}

static bool
stage_volume (struct call *c)
{
  const char *path = need_path (c, "staging_path");
  AUTO_ACCESS a;
  struct local l;

  if (!need_access (c, &a) || !need_volume (c, true, &l) || !stage (c, &l, path, &a))
    return false;

  g_autofree char *mark = mark_of (&l);
  return g_file_set_contents (mark, "", 0, NULL) ||
         call_fail (c, CALL_INTERNAL, "%s cannot be made", mark);
}

static bool
unstage_volume (struct call *c)
{
  const char *path = need_path (c, "path");
  struct local l;

  if (!need_volume (c, true, &l) || !unstage (c, &l, path))
    return false;

  g_autofree char *mark = mark_of (&l);
  unlink (mark);
  return true;
}

/*----------------------------------------------------------------------
 * Publishing
 */

static bool
publish (struct call *c, const struct local *l, const char *staging, const char *path,
         const struct access *a)
{
  const struct mount there = mounts_at (path);
  g_autofree char *other = mounts_find_other (&l->like, staging);
  g_autofree char *node = mounts_node (l->name, a->is_read_only);

  if (there.exists)
    return (owns (l, &there) && there.is_read_only == a->is_read_only) ||
           call_fail (c, CALL_ALREADY_EXISTS, "%s has another volume, or this one in another way",
                      path);
  if (other == NULL && !l->is_block)
    mounts_thaw (staging);
  if (other != NULL && a->is_exclusive)
    return call_fail (c, CALL_FAILED_PRECONDITION,
                      "volume '%s' is for one pod, and is published at %s", l->name, other);
  return (!l->is_block || !a->is_read_only || mounts_drop_cache (c, node)) &&
         mounts_bind (c, l->is_block ? node : staging, path, a->is_read_only);
}

/* kubelet does not stage again for a pod that comes as the last one leaves a failed device. */
static bool
publish_volume (struct call *c)
{
  const char *path = need_path (c, "path"), *staging = need_path (c, "staging_path");
  AUTO_ACCESS a;
  struct local l;

  if (!need_access (c, &a) || !need_volume (c, true, &l))
    return false;

  g_autofree char *mark = mark_of (&l);
  const bool is_staged = l.is_block || mounts_at (staging).exists;
  if (!is_staged && !g_file_test (mark, G_FILE_TEST_EXISTS))
    return call_fail (c, CALL_FAILED_PRECONDITION, "volume '%s' is not staged at %s", l.name,
                      staging);
  if ((!is_staged || has_stopped (&l, staging)) && !stage (c, &l, staging, &a))
    return false;
  a.is_read_only |= value_get_bool (c->request, "readonly");
  return check_compatible (c, CALL_FAILED_PRECONDITION, &l, staging, &a) &&
         publish (c, &l, staging, path, &a);
}

static bool
unpublish_volume (struct call *c)
{
  const char *path = need_path (c, "path");
  struct local l;
  struct stat st;

  if (!need_volume (c, true, &l))
    return false;

  const struct mount there = mounts_at (path);
  if (there.exists && !owns (&l, &there))
    return call_fail (c, CALL_FAILED_PRECONDITION,
                      "something else than volume '%s' is mounted at %s", l.name, path);
  if (!flush_device (c, &l) || !mounts_unmount (c, path))
    return false;
  if (lstat (path, &st) == -1 && errno == ENOENT)
    return true;
  return (S_ISREG (st.st_mode) && st.st_size == 0 ? unlink (path) : rmdir (path)) == 0 ||
         call_fail (c, CALL_INTERNAL, "%s cannot be removed: %s", path, g_strerror (errno));
}

/*----------------------------------------------------------------------
 * A volume in use
 */

/* kubelet names the staging path of a block volume, too, where nothing is mounted. */
static const char *
need_mounted (struct call *c, bool changes, struct local *l, struct mount *there)
{
  const char *path = call_need (c, "path");

  if (!need_volume (c, changes, l))
    return NULL;
  *there = mounts_at (path);
  if (there->exists ? owns (l, there) : l->is_block && g_file_test (path, G_FILE_TEST_EXISTS))
    return path;
  call_fail (c, CALL_NOT_FOUND, "volume '%s' is not at %s", l->name, path);
  return NULL;
}

/* By sysfs, which never waits.  0 if it has no device. */
static int64_t
size_of (const struct local *l)
{
  g_autofree char *path =
                    g_strconcat ("/sys/class/block", strrchr (l->device, '/') ?: "", "/size", NULL),
                  *text = NULL;

  return g_file_get_contents (path, &text, NULL, NULL) ?
           g_ascii_strtoll (text, NULL, 10) * DM_IO_SECTOR_SIZE :
           0;
}

static void
add_usage (GVariantBuilder *list, int64_t unit, uint64_t total, uint64_t used, uint64_t available)
{
  g_variant_builder_add_parsed (list,
                                "{'unit': <%x>, 'total': <%x>, 'used': <%x>, 'available': <%x>}",
                                unit, total, used, available);
}

static bool
get_statistics (struct call *c)
{
  struct local l;
  struct mount there;
  const char *path = need_mounted (c, false, &l, &there);
  GVariantBuilder usage = MESSAGE_LIST;
  struct statvfs fs;

  if (path == NULL)
    return false;

  AUTO_RESULT health = process_run (ARGV ("dmioctl", "-m", l.name, "status", "--check"));
  const char *fault = *l.device == '\0' ? FAILED "; delete the pod" : NULL;
  if (fault == NULL && !l.is_block && (has_stopped (&l, path) || statvfs (path, &fs) == -1))
    fault = "its file system has shut down; delete the pod";
  if (fault != NULL || l.is_block)
    add_usage (&usage, UNIT_BYTES, size_of (&l), 0, 0);
  else {
    add_usage (&usage, UNIT_BYTES, fs.f_blocks * fs.f_frsize,
               (fs.f_blocks - fs.f_bfree) * fs.f_frsize, fs.f_bavail * fs.f_frsize);
    add_usage (&usage, UNIT_INODES, fs.f_files, fs.f_files - fs.f_ffree, fs.f_ffree);
  }
  return call_reply (
    c, g_variant_new_parsed ("{'usage': %v, 'condition': <{'abnormal': <%b>, 'message': %v}>}",
                             g_variant_builder_end (&usage), fault != NULL || health.status != 0,
                             message_string (fault                 ?:
                                               *health.out != '\0' ? health.out :
                                                                     health.err)));
}

static bool
expand_volume (struct call *c)
{
  g_autoptr (GVariant) range = value_get_object (c->request, "range");
  struct local l;
  struct mount there;
  const char *path = need_mounted (c, true, &l, &there);

  if (path == NULL)
    return false;
  if (*l.device == '\0')
    return call_fail (c, CALL_FAILED_PRECONDITION, "volume '%s': " FAILED, l.name);
  if (!agent_ask (c, AGENT_ATTACH, l.name))
    return false;
  if ((uint64_t)size_of (&l) < value_get_number (range, "required_bytes"))
    return call_fail (c, CALL_OUT_OF_RANGE,
                      "volume '%s' has only %" PRId64 " bytes; have the controller expand it first",
                      l.name, size_of (&l));

  g_autofree char *staging = there.is_read_only ? mounts_find_other (&l.like, path) : NULL;
  return (l.is_block ? mounts_hold_device (c, l.name, l.device) :
                       mounts_at (staging ?: path).is_read_only ||
                         filesystem_grow (c, there.type, l.device, staging ?: path)) &&
         call_reply (c, g_variant_new_parsed ("{'capacity_bytes': <%x>}", size_of (&l)));
}

static bool
get_capabilities (struct call *c)
{
  return identity_list (c,
                        (const int64_t[]){ STAGE, STATISTICS, EXPAND, CONDITION, SEVERAL_PODS, 0 });
}

static bool
get_info (struct call *c)
{
  return call_reply (c, g_variant_new_parsed ("{'node_id': <%s>}", host.node_id));
}

const struct grpc_service node_service = {
  &csi__v1__node__descriptor,
  (const struct grpc_method[]){
    { "NodeGetCapabilities", get_capabilities },
    { "NodeGetInfo", get_info },
    { "NodeStageVolume", stage_volume },
    { "NodeUnstageVolume", unstage_volume },
    { "NodePublishVolume", publish_volume },
    { "NodeUnpublishVolume", unpublish_volume },
    { "NodeGetVolumeStats", get_statistics },
    { "NodeExpandVolume", expand_volume },
    { NULL, NULL },
  },
};
