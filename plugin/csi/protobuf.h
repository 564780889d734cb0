/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Messages of protobuf-c as objects of the type a{sv}, like the JSON of the control socket.  A
 * field is a string, an int64, a boolean, a message, or a list of strings or messages.
 */

#ifndef DMIO_CSI_PROTOBUF_H
#define DMIO_CSI_PROTOBUF_H

#include <glib.h>
#include <protobuf-c/protobuf-c.h>

/* The result has all fields but the messages that are absent.  NULL if DATA is no such message. */
extern GVariant *protobuf_decode (const ProtobufCMessageDescriptor *type, const uint8_t *data,
                                  size_t length);

/* Append the message to BYTES.  OBJECT has only fields of TYPE. */
extern void protobuf_encode (const ProtobufCMessageDescriptor *type, GVariant *object,
                             GByteArray *bytes);

#endif /* DMIO_CSI_PROTOBUF_H */
