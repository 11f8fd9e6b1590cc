#include "proto/decode.h"

#include "proto/codec.h"
#include "proto/frame.h"

/* Initial room of a repeated field. It doubles when it is full, so the length
 * alone tells the room. */
#define ELEMENTS_MIN 4

struct varint decode_long_varint(struct reader r, size_t bytes_max)
{
    const size_t n = min_u64(bytes_max, (size_t)(r.end - r.at));
    uint64_t value = 0;
    for (size_t i = 0; i < n; i++) {
        const uint8_t byte = r.at[i];
        value |= (uint64_t)(byte & 0x7F) << (7 * i);
        if (byte < 0x80) {
            return (struct varint){i < 9 || byte <= 1 ? r.at + i + 1 : NULL,
                                   value};
        }
    }
    return (struct varint){NULL, 0};
}

/* Copies a word. Returns 0 unless it has a zero byte: only that one borrows. */
static inline uint64_t copy_word(uint8_t *to, const uint8_t *from)
{
    uint64_t word = 0;
    memcpy(&word, from, sizeof word);
    memcpy(to, &word, sizeof word);
    return (word - 0x0101010101010101u) & ~word & 0x8080808080808080u;
}

/* Returns false if the text has a NUL. */
static bool copy_text(uint8_t *to, struct bytes b)
{
    uint64_t zeros = 0;
    if (b.n < sizeof zeros) {
        for (size_t i = 0; i < b.n; i++) {
            to[i] = b.data[i];
            zeros |= b.data[i] == 0;
        }
        return zeros == 0;
    }
    const size_t last = b.n - sizeof zeros;
    for (size_t i = 0; i < last; i += sizeof zeros) {
        zeros |= copy_word(to + i, b.data + i);
    }
    return (zeros | copy_word(to + last, b.data + last)) == 0;
}

bool decode_string(struct bytes b, char **out, struct arena *a)
{
    if (b.n == 0) {
        *out = (char *)(uintptr_t)protobuf_c_empty_string;
        return true;
    }
    uint8_t *text = arena_alloc(a, b.n + 1);
    if (text == NULL || !copy_text(text, b)) {
        return false;
    }
    text[b.n] = 0;
    *out = (char *)text;
    return true;
}

bool decode_bytes(struct bytes b, ProtobufCBinaryData *out, struct arena *a)
{
    if (b.n == 0) {
        *out = (ProtobufCBinaryData){0, NULL};
        return true;
    }
    uint8_t *data = arena_alloc(a, b.n);
    if (data == NULL) {
        return false;
    }
    memcpy(data, b.data, b.n);
    *out = (ProtobufCBinaryData){b.n, data};
    return true;
}

void *decode_room(void *elements, size_t n, size_t element_bytes,
                  struct arena *a)
{
    bool is_full = n == 0 || (n >= ELEMENTS_MIN && (n & (n - 1)) == 0);
    if (!is_full) {
        return elements;
    }
    size_t room = n == 0 ? ELEMENTS_MIN : 2 * n;
    void *more = arena_alloc(a, room * element_bytes);
    if (more != NULL && n > 0) {
        memcpy(more, elements, n * element_bytes);
    }
    return more;
}

static bool skip_value(struct reader *r, ProtobufCWireType wire)
{
    uint64_t bits = 0;
    struct bytes part;
    switch (wire) {
    case PROTOBUF_C_WIRE_TYPE_VARINT:
        return decode_varint(r, &bits);
    case PROTOBUF_C_WIRE_TYPE_64BIT:
        return decode_fixed(r, &bits);
    case PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED:
        return decode_long(r, &part);
    case PROTOBUF_C_WIRE_TYPE_32BIT:
        if ((size_t)(r->end - r->at) < sizeof(uint32_t)) {
            return false;
        }
        r->at += sizeof(uint32_t);
        return true;
    }
    return false; /* groups and undefined types */
}

const uint8_t *decode_unknown(struct reader r, uint32_t tag,
                              ProtobufCMessage *m, struct arena *a)
{
    const uint8_t *from = r.at;
    const ProtobufCWireType wire = (ProtobufCWireType)(tag & 7);
    if (tag >> 3 == 0 || !skip_value(&r, wire)) {
        return NULL;
    }
    ASSERT(r.at > from);
    ProtobufCBinaryData raw;
    ProtobufCMessageUnknownField *fields = decode_room(
        m->unknown_fields, m->n_unknown_fields, sizeof *m->unknown_fields, a);
    if (fields == NULL ||
        !decode_bytes((struct bytes){from, (size_t)(r.at - from)}, &raw, a)) {
        return NULL;
    }
    fields[m->n_unknown_fields++] = (ProtobufCMessageUnknownField){
        .tag = tag >> 3, .wire_type = wire, .len = raw.len, .data = raw.data};
    m->unknown_fields = fields;
    return r.at;
}

ProtobufCMessage *codec_decode(const ProtobufCMessageDescriptor *type,
                               struct bytes in, struct arena *a)
{
    ASSERT(type != NULL);
    ASSERT_IMPLIES(in.n > 0, in.data != NULL);
    return in.n > FRAME_PEER_BYTES_MAX ? NULL : decode_message(type, in, a);
}
