/* codec.h - decodes and encodes messages.
 *
 * Decoding accepts bytes from anyone. It returns NULL if they aren't a message
 * of the given type, if a string contains a NUL (the copy would end there and
 * mean something else), or if the arena is full. It never crashes, and uses no
 * memory besides the arena. The caller checks the meaning: ranges, names, UTF-8
 * and unknown enum values. Unknown fields are kept, and encoded after the
 * others.
 *
 * The result lives in the arena. Strings are NUL-terminated and never NULL; a
 * message field that wasn't sent is NULL; repeated fields are arrays. Zero
 * bytes are a valid message with all fields at their defaults. */
#ifndef PROTO_CODEC_H
#define PROTO_CODEC_H

#include <string.h>

#include <protobuf-c/protobuf-c.h>

#include "baton/v1/admin.pb-c.h"
#include "baton/v1/client.pb-c.h"
#include "baton/v1/command.pb-c.h"
#include "baton/v1/peer.pb-c.h"
#include "baton/v1/types.pb-c.h"
#include "proto/protocol.h"
#include "util/arena.h"
#include "util/base.h"

/* Limit for nested messages. A unit test compares it with the .proto files. */
#define CODEC_DEPTH_MAX 8

/* Decodes any type. The functions below call it with a fixed one. */
MUST_USE ProtobufCMessage *codec_decode(const ProtobufCMessageDescriptor *type,
                                        struct bytes in, struct arena *a);

MUST_USE Pb__PeerFrame *codec_decode_peer(struct bytes in, struct arena *a);
MUST_USE Pb__ClientRequest *codec_decode_request(struct bytes in,
                                                 struct arena *a);
MUST_USE Pb__ClientMessage *codec_decode_message(struct bytes in,
                                                 struct arena *a);
MUST_USE Pb__AdminRequest *codec_decode_admin_request(struct bytes in,
                                                      struct arena *a);
MUST_USE Pb__AdminReply *codec_decode_admin_reply(struct bytes in,
                                                  struct arena *a);

/* For log entries. */
MUST_USE Pb__Command *codec_decode_command(struct bytes in, struct arena *a);
MUST_USE Pb__ConfigData *codec_decode_config(struct bytes in, struct arena *a);

/* For rows and the history. */
MUST_USE Pb__LeaseRow *codec_decode_lease_row(struct bytes in, struct arena *a);
MUST_USE Pb__WindowRow *codec_decode_window_row(struct bytes in,
                                                struct arena *a);
MUST_USE Pb__SessionRow *codec_decode_session_row(struct bytes in,
                                                  struct arena *a);
MUST_USE Pb__ScopeRow *codec_decode_scope_row(struct bytes in, struct arena *a);
MUST_USE Pb__PolicyRow *codec_decode_policy_row(struct bytes in,
                                                struct arena *a);
MUST_USE Pb__ClusterRow *codec_decode_cluster_row(struct bytes in,
                                                  struct arena *a);
MUST_USE Pb__EventBatch *codec_decode_event_batch(struct bytes in,
                                                  struct arena *a);

/* Drops the unknown fields, at every depth. The build writes it. */
void codec_strip_command(Pb__Command *command);

/* Returns the encoded size; 0 if every field is at its default. */
size_t codec_size(const ProtobufCMessage *m);

/* Returns the bytes written. 0: it doesn't fit, and the content of `out` is
 * undefined; or every field is at its default. */
MUST_USE size_t codec_encode(const ProtobufCMessage *m, uint8_t *out,
                             size_t out_bytes);

/* Encodes the message as a frame, with its length first. Returns the bytes
 * written, including the head; 0 if it doesn't fit, or the body is empty or
 * longer than FRAME_PEER_BYTES_MAX. */
MUST_USE size_t codec_frame(const ProtobufCMessage *m, uint8_t *out,
                            size_t out_bytes);

/* Convert views without copying. Don't write to a message made with
 * codec_binary(). */
static inline struct bytes codec_bytes(ProtobufCBinaryData b)
{
    ASSERT_IMPLIES(b.len > 0, b.data != NULL);
    return (struct bytes){b.data, b.len};
}

static inline ProtobufCBinaryData codec_binary(struct bytes b)
{
    ASSERT_IMPLIES(b.n > 0, b.data != NULL);
    return (ProtobufCBinaryData){.len = b.n, .data = (uint8_t *)b.data};
}

/* Returns the bytes of a C string without its NUL; none for NULL. */
static inline struct bytes codec_text(const char *text)
{
    if (text == NULL) {
        return (struct bytes){0};
    }
    return (struct bytes){(const uint8_t *)text, strlen(text)};
}

#endif
