#include "proto/encode.h"

#include "proto/codec.h"

static size_t varint_bytes(uint64_t value)
{
    return (size_t)(63 - __builtin_clzll(value | 1)) / 7 + 1;
}

struct space encode_long_varint(struct space s, uint64_t value)
{
    const size_t room = (size_t)(s.end - s.at);
    if (room < VARINT_BYTES_MAX && room < varint_bytes(value)) {
        return NO_SPACE;
    }
    ASSERT(s.at != NULL);
    for (; value >= 0x80; value >>= 7) {
        *s.at++ = (uint8_t)(value | 0x80);
    }
    *s.at++ = (uint8_t)value;
    return s;
}

static inline struct space encode_raw(struct space s, const void *data,
                                      size_t n)
{
    if (n == 0) {
        return s;
    }
    if ((size_t)(s.end - s.at) < n) {
        return NO_SPACE;
    }
    ASSERT(s.at != NULL);
    ASSERT(data != NULL);
    memcpy(s.at, data, n);
    return (struct space){s.at + n, s.end};
}

struct space encode_string(struct space s, const char *text)
{
    return encode_name(s, codec_text(text));
}

/* Not inlined, so that encode_string() saves few registers. */
__attribute__((noinline)) struct space encode_bytes(struct space s,
                                                    ProtobufCBinaryData data)
{
    return encode_raw(encode_varint(s, data.len), data.data, data.len);
}

struct space encode_long_length(struct space s, uint8_t *body)
{
    if (s.at == NULL) {
        return NO_SPACE;
    }
    ASSERT(body != NULL);
    ASSERT(body <= s.at);
    const size_t n = (size_t)(s.at - body);
    const size_t more = varint_bytes(n) - 1;
    if ((size_t)(s.end - s.at) < more) {
        return NO_SPACE;
    }
    memmove(body + more, body, n);
    (void)encode_long_varint((struct space){body - 1, body + more}, n);
    return (struct space){s.at + more, s.end};
}

struct space encode_unknown_fields(struct space s, const ProtobufCMessage *m)
{
    for (unsigned i = 0; i < m->n_unknown_fields; i++) {
        const ProtobufCMessageUnknownField *u = &m->unknown_fields[i];
        s = encode_varint(s, (uint64_t)u->tag << 3 | u->wire_type);
        s = encode_raw(s, u->data, u->len);
    }
    return s;
}

size_t codec_encode(const ProtobufCMessage *m, uint8_t *out, size_t out_bytes)
{
    ASSERT(m != NULL);
    ASSERT(out != NULL);
    const struct space s =
        encode_message((struct space){out, out + out_bytes}, m);
    ASSERT_IMPLIES(s.at != NULL, s.at <= s.end);
    return s.at == NULL ? 0 : (size_t)(s.at - out);
}
