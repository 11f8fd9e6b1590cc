/* json_in.h - reads a message from JSON: the inverse of util/text/json.h.
 *
 * Safe for untrusted text, like codec_decode(). 64-bit numbers may be decimal
 * strings, or numbers. Bytes are hex; enums are names or numbers. A field with
 * null counts as missing, and has its default. Any other unknown field is an
 * error, because people who write JSON by hand want to know about it. */
#ifndef RELAY_EDGE_JSON_IN_H
#define RELAY_EDGE_JSON_IN_H

#include <protobuf-c/protobuf-c.h>

#include "util/arena.h"

/* Allocates the message in the arena. NULL: failed; `error` has a sentence that
 * names the field. */
MUST_USE ProtobufCMessage *json_read(const ProtobufCMessageDescriptor *type,
                                     struct bytes text, struct arena *a,
                                     char *error, size_t error_bytes);

#endif
