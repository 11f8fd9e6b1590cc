/* encode.h - the steps of codec_encode(). The build writes a function of them
 * for each type of message (site_scons/codec_types.py).
 *
 * The length of a nested message is known only after writing it. So one byte is
 * reserved, and the content moves if the length needs more. protobuf-c's
 * encoder first measures everything, again at each level, and takes several
 * times as long. The tests expect the same bytes from both. */
#ifndef PROTO_ENCODE_H
#define PROTO_ENCODE_H

#include <string.h>

#include <protobuf-c/protobuf-c.h>

#include "util/base.h"

#define VARINT_BYTES_MAX 10

/* The free part of the buffer. Both NULL: something didn't fit, and nothing
 * more is written. */
struct space {
    uint8_t *at;
    uint8_t *end;
};
#define NO_SPACE ((struct space){NULL, NULL})

/* Writes all fields of a message of any type. */
struct space encode_message(struct space s, const ProtobufCMessage *m);

/* Each writes a length and the content. */
struct space encode_string(struct space s, const char *text);
struct space encode_bytes(struct space s, ProtobufCBinaryData data);

/* The rare cases of the functions below. */
struct space encode_long_varint(struct space s, uint64_t value);
struct space encode_long_length(struct space s, uint8_t *body);
struct space encode_unknown_fields(struct space s, const ProtobufCMessage *m);

static inline uint64_t zigzag(int64_t value)
{
    return (uint64_t)value << 1 ^ (0 - ((uint64_t)value >> 63));
}

static ALWAYS_INLINE struct space encode_varint(struct space s, uint64_t value)
{
    if (value < 0x80 && s.at != s.end) {
        *s.at++ = (uint8_t)value;
        return s;
    }
    /* Tags from field 16 on. */
    if (__builtin_constant_p(value) && value < 0x4000 && s.end - s.at >= 2) {
        *s.at++ = (uint8_t)(value | 0x80);
        *s.at++ = (uint8_t)(value >> 7);
        return s;
    }
    return encode_long_varint(s, value);
}

static ALWAYS_INLINE struct space encode_fixed(struct space s, uint64_t value)
{
    static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__,
                  "memory has the byte order of the wire");
    if ((size_t)(s.end - s.at) < sizeof value) {
        return NO_SPACE;
    }
    memcpy(s.at, &value, sizeof value);
    return (struct space){s.at + sizeof value, s.end};
}

/* Copies 1 to 32 bytes, as two parts that may overlap. */
static ALWAYS_INLINE void copy_short(uint8_t *to, const uint8_t *from, size_t n)
{
    if (n < 4) {
        to[0] = from[0];
        to[n / 2] = from[n / 2];
        to[n - 1] = from[n - 1];
    } else if (n < 8) {
        memcpy(to, from, 4);
        memcpy(to + n - 4, from + n - 4, 4);
    } else if (n < 16) {
        memcpy(to, from, 8);
        memcpy(to + n - 8, from + n - 8, 8);
    } else {
        memcpy(to, from, 16);
        memcpy(to + n - 16, from + n - 16, 16);
    }
}

/* Like encode_bytes(). Most names are so short that calling memcpy() costs more
 * than the copy. */
static ALWAYS_INLINE struct space encode_name(struct space s, struct bytes name)
{
    if (name.n > 0 && name.n <= 32 && (size_t)(s.end - s.at) > name.n) {
        s.at[0] = (uint8_t)name.n;
        copy_short(s.at + 1, name.data, name.n);
        return (struct space){s.at + 1 + name.n, s.end};
    }
    return encode_bytes(
        s, (ProtobufCBinaryData){name.n, (uint8_t *)(uintptr_t)name.data});
}

/* Begins a field whose length isn't known yet. */
static ALWAYS_INLINE struct space encode_begin(struct space s, uint32_t tag)
{
    return encode_varint(encode_varint(s, tag), 0);
}

/* Ends it. `body`: where encode_begin() stopped. */
static ALWAYS_INLINE struct space encode_end(struct space s, uint8_t *body)
{
    if (s.at == NULL || s.at - body >= 0x80) {
        return encode_long_length(s, body);
    }
    body[-1] = (uint8_t)(s.at - body);
    return s;
}

static ALWAYS_INLINE struct space encode_unknown(struct space s,
                                                 const ProtobufCMessage *m)
{
    return m->n_unknown_fields == 0 ? s : encode_unknown_fields(s, m);
}

#endif
