/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "control/message.h"
#include "csi/protobuf.h"
#include "tool/dmioctl-value.h"

static GVariant *to_object (const ProtobufCMessage *m, bool *is_valid);

static GVariant *
to_value (ProtobufCType type, const void *member, bool *is_valid)
{
  if (type == PROTOBUF_C_TYPE_INT64)
    return g_variant_new_int64 (*(const int64_t *)member);
  if (type == PROTOBUF_C_TYPE_BOOL)
    return g_variant_new_boolean (*(const protobuf_c_boolean *)member);

  const void *pointer = *(const void *const *)member;
  if (type == PROTOBUF_C_TYPE_MESSAGE)
    return pointer != NULL ? to_object (pointer, is_valid) : NULL;
  *is_valid &= g_utf8_validate (pointer, -1, NULL);
  return g_variant_new_string (*is_valid ? pointer : "");
}

static GVariant *
to_list (const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f, bool *is_valid)
{
  GVariantBuilder list = G_VARIANT_BUILDER_INIT (G_VARIANT_TYPE ("av"));

  for (size_t i = 0; i < G_STRUCT_MEMBER (size_t, m, f->quantifier_offset); i++)
    g_variant_builder_add (
      &list, "v", to_value (f->type, G_STRUCT_MEMBER (void **, m, f->offset) + i, is_valid));
  return g_variant_builder_end (&list);
}

static GVariant *
to_object (const ProtobufCMessage *m, bool *is_valid)
{
  GVariantBuilder object = MESSAGE_OBJECT;

  for (unsigned int i = 0; i < m->descriptor->n_fields; i++) {
    const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];
    GVariant *value = f->label == PROTOBUF_C_LABEL_REPEATED ?
                        to_list (m, f, is_valid) :
                        to_value (f->type, G_STRUCT_MEMBER_P (m, f->offset), is_valid);

    if (value != NULL)
      message_put (&object, f->name, value);
  }
  return g_variant_builder_end (&object);
}

GVariant *
protobuf_decode (const ProtobufCMessageDescriptor *type, const uint8_t *data, size_t length)
{
  ProtobufCMessage *m = protobuf_c_message_unpack (type, NULL, length, data);
  bool is_valid = m != NULL;
  g_autoptr (GVariant) object = is_valid ? g_variant_ref_sink (to_object (m, &is_valid)) : NULL;

  protobuf_c_message_free_unpacked (m, NULL);
  return is_valid ? g_steal_pointer (&object) : NULL;
}

static ProtobufCMessage *to_message (const ProtobufCMessageDescriptor *type, GVariant *object);

static void
set_member (const ProtobufCFieldDescriptor *f, void *member, GVariant *value)
{
  if (f->type == PROTOBUF_C_TYPE_INT64)
    *(int64_t *)member = g_variant_get_int64 (value);
  else if (f->type == PROTOBUF_C_TYPE_BOOL)
    *(protobuf_c_boolean *)member = g_variant_get_boolean (value);
  else if (f->type == PROTOBUF_C_TYPE_STRING)
    *(char **)member = g_variant_dup_string (value, NULL);
  else
    *(ProtobufCMessage **)member = to_message (f->descriptor, value);
}

static void
set_list (ProtobufCMessage *m, const ProtobufCFieldDescriptor *f, GVariant *object)
{
  g_autoptr (GPtrArray) list = value_get_list (object, f->name);
  void **members = g_new (void *, list->len);

  for (guint i = 0; i < list->len; i++)
    set_member (f, members + i, list->pdata[i]);
  G_STRUCT_MEMBER (size_t, m, f->quantifier_offset) = list->len;
  G_STRUCT_MEMBER (void **, m, f->offset) = members;
}

static ProtobufCMessage *
to_message (const ProtobufCMessageDescriptor *type, GVariant *object)
{
  ProtobufCMessage *m = g_malloc (type->sizeof_message);
  GVariantIter iter;
  GVariant *value;
  const char *key;

  protobuf_c_message_init (type, m);
  for (g_variant_iter_init (&iter, object); g_variant_iter_loop (&iter, "{&sv}", &key, &value);) {
    const ProtobufCFieldDescriptor *f = protobuf_c_message_descriptor_get_field_by_name (type, key);

    g_assert (f != NULL);
    if (f->label == PROTOBUF_C_LABEL_REPEATED)
      set_list (m, f, object);
    else
      set_member (f, G_STRUCT_MEMBER_P (m, f->offset), value);
  }
  return m;
}

void
protobuf_encode (const ProtobufCMessageDescriptor *type, GVariant *object, GByteArray *bytes)
{
  ProtobufCMessage *m = to_message (type, object);
  const guint at = bytes->len;

  g_byte_array_set_size (bytes, at + protobuf_c_message_get_packed_size (m));
  protobuf_c_message_pack (m, bytes->data + at);
  protobuf_c_message_free_unpacked (m, NULL);
}
