/* Allocates the hub's memory, and converts between protobuf messages and
 * *packets*. A packet (hub_queue.h) is an encoded message with a count of
 * references, so that many queues can share it. hub_inner.h has the
 * contracts. */
#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"

/* No message of the hub needs this much memory; reaching it is a bug. */
#define ARENA_MAX (256u << 20)
/* The space for decoding a client's frame: a fixed part, and a part for each
 * encoded byte. It suffices even for a hello full of empty tabs and
 * messages. */
#define FRAME_ARENA_BYTES    65536
#define FRAME_ARENA_PER_BYTE 16
/* Up to this size, copying an encoded message costs less than measuring it
 * first. */
#define SHORT_BYTES 2048

void *hub_alloc(size_t n)
{
    void *memory = calloc(1, n);
    ASSERT(memory != NULL);
    return memory;
}

struct bytes hub_copy(struct bytes state)
{
    if (state.n == 0) {
        return (struct bytes){0};
    }
    uint8_t *data = hub_alloc(state.n);
    memcpy(data, state.data, state.n);
    return (struct bytes){data, state.n};
}

static struct packet *make_packet(size_t n)
{
    struct packet *p = malloc(sizeof *p + n);
    ASSERT(p != NULL);
    *p = (struct packet){.refs = 1, .n = (uint32_t)n};
    return p;
}

struct packet *hub_packet_of(struct bytes encoded)
{
    struct packet *p = make_packet(encoded.n);
    memcpy(p->data, encoded.data, encoded.n);
    return p;
}

struct packet *hub_packet(const ProtobufCMessage *m)
{
    uint8_t buffer[SHORT_BYTES];
    const size_t n = codec_encode(m, buffer, sizeof buffer);
    if (n > 0) {
        return hub_packet_of((struct bytes){buffer, n});
    }
    struct packet *p = make_packet(codec_size(m));
    const size_t written = p->n == 0 ? 0 : codec_encode(m, p->data, p->n);
    ASSERT(written == p->n);
    return p;
}

/* Writes a varint that ends before `end`, and returns its start. */
static uint8_t *prepend_varint(uint8_t *end, uint32_t value)
{
    uint8_t *start = end - 1;
    for (uint32_t rest = value >> 7; rest != 0; rest >>= 7) {
        start--;
    }
    uint8_t *at = start;
    for (; value >= 0x80; value >>= 7) {
        *at++ = (uint8_t)(value | 0x80);
    }
    *at = (uint8_t)value;
    return start;
}

/* Writes the protobuf encoding of RelayFrame{room: RoomFrame{number, frame}} by
 * hand before the bytes of `p`. Each client has its own number for the room,
 * and protobuf-c would encode the whole inner frame again for each of them. */
struct bytes hub_packet_in_room(struct packet *p, uint32_t number)
{
    enum {
        /* A tag is the field's number, and then 3 bits of wire type. */
        NUMBER = 1 << 3 | PROTOBUF_C_WIRE_TYPE_VARINT,
        FRAME = 2 << 3 | PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED,
        ROOM = PB__RELAY_FRAME__BODY_ROOM << 3 |
               PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED,
    };
    uint8_t *at = (uint8_t *)p + offsetof(struct packet, data);
    const uint8_t *end = at + p->n;
    at = prepend_varint(prepend_varint(at, p->n), FRAME);
    at = prepend_varint(prepend_varint(at, number), NUMBER);
    at = prepend_varint(prepend_varint(at, (uint32_t)(end - at)), ROOM);
    ASSERT(at >= p->room_head);
    return (struct bytes){at, (size_t)(end - at)};
}

const Pb__TabFrame *hub_unpack_buffered(const struct packet *p,
                                        void **out_memory)
{
    const size_t n = FRAME_ARENA_BYTES + FRAME_ARENA_PER_BYTE * (size_t)p->n;
    struct arena a;
    *out_memory = malloc(n);
    ASSERT(*out_memory != NULL);
    arena_init(&a, *out_memory, n);
    return (const Pb__TabFrame *)codec_decode(
        &pb__tab_frame__descriptor, (struct bytes){p->data, p->n}, &a);
}

void hub_packet_drop(struct packet *p)
{
    ASSERT(p->refs > 0);
    p->refs--;
    if (p->refs == 0) {
        free(p);
    }
}

/* The hub has encoded `in` itself, so decoding can fail only for lack of
 * space. */
const ProtobufCMessage *hub_unpack(struct hub *h,
                                   const ProtobufCMessageDescriptor *type,
                                   struct bytes in)
{
    for (;;) {
        arena_reset(&h->arena);
        const ProtobufCMessage *m = codec_decode(type, in, &h->arena);
        if (m != NULL) {
            return m;
        }
        ASSERT(h->arena.full);
        ASSERT(h->arena.n < ARENA_MAX);
        size_t n = h->arena.n * 2;
        free(h->arena_memory);
        h->arena_memory = hub_alloc(n);
        arena_init(&h->arena, h->arena_memory, n);
    }
}
