/* decode.h - the steps of codec_decode(). The build writes a function of them
 * for each type of message (site_scons/codec_types.py).
 *
 * Nested messages are decoded in place, in one pass. A message field that
 * occurs twice is decoded into the same struct, which merges them as protobuf
 * requires. Steps return false or NULL if the input is malformed or the arena
 * is full.
 *
 * protobuf-c's decoder needs three passes and several times as long. The fuzz
 * tests compare both. It is also less strict. It accepts a string with a NUL,
 * at which readers would stop. It also accepts a field number 0 in two bytes,
 * which it can't read again after encoding. */
#ifndef PROTO_DECODE_H
#define PROTO_DECODE_H

#include <string.h>

#include "util/arena.h"
#include "util/base.h"

struct reader {
    const uint8_t *at;
    const uint8_t *end;
};

/* Decodes a message of any type. */
ProtobufCMessage *decode_message(const ProtobufCMessageDescriptor *type,
                                 struct bytes in, struct arena *a);

/* Each copies a field's content. Empty ones equal an unset field. */
bool decode_string(struct bytes b, char **out, struct arena *a);
bool decode_bytes(struct bytes b, ProtobufCBinaryData *out, struct arena *a);

/* Returns the n elements of a repeated field, with room for one more. */
void *decode_room(void *elements, size_t n, size_t element_bytes,
                  struct arena *a);

/* Keeps the field after this tag unchanged, for readers that know it. Returns
 * its end. */
const uint8_t *decode_unknown(struct reader r, uint32_t tag,
                              ProtobufCMessage *m, struct arena *a);

/* A varint and its end. NULL: it is incomplete, longer than bytes_max, or
 * exceeds 64 bits. */
struct varint {
    const uint8_t *end;
    uint64_t value;
};
struct varint decode_long_varint(struct reader r, size_t bytes_max);

static inline int64_t unzigzag(uint64_t bits)
{
    return (int64_t)(bits >> 1 ^ (0 - (bits & 1)));
}

static inline struct reader reader_of(struct bytes in)
{
    return (struct reader){in.data, in.n == 0 ? in.data : in.data + in.n};
}

static ALWAYS_INLINE bool decode_varint_of(struct reader *r, size_t bytes_max,
                                           uint64_t *out)
{
    /* The common case: tags, lengths and numbers of one byte. */
    if (r->at < r->end && *r->at < 0x80) {
        *out = *r->at++;
        return true;
    }
    const struct varint v = decode_long_varint(*r, bytes_max);
    r->at = v.end;
    *out = v.value;
    return v.end != NULL;
}

static ALWAYS_INLINE bool decode_varint(struct reader *r, uint64_t *out)
{
    return decode_varint_of(r, 10, out);
}

static ALWAYS_INLINE bool decode_tag(struct reader *r, uint32_t *out)
{
    uint64_t tag = 0;
    const bool whole = decode_varint_of(r, 5, &tag);
    *out = (uint32_t)tag;
    return whole && tag <= UINT32_MAX;
}

static ALWAYS_INLINE bool decode_fixed(struct reader *r, uint64_t *out)
{
    if ((size_t)(r->end - r->at) < sizeof *out) {
        return false;
    }
    memcpy(out, r->at, sizeof *out); /* little-endian, as encode.h asserts */
    r->at += sizeof *out;
    return true;
}

/* Takes a field with a length. */
static ALWAYS_INLINE bool decode_long(struct reader *r, struct bytes *out)
{
    uint64_t n = 0;
    if (!decode_varint_of(r, 5, &n) || n > (size_t)(r->end - r->at)) {
        return false;
    }
    *out = (struct bytes){r->at, (size_t)n};
    r->at += n;
    return true;
}

#endif
