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

struct packet *hub_packet(const ProtobufCMessage *m)
{
    size_t n = codec_size(m);
    struct packet *p = hub_alloc(sizeof *p + n);
    p->refs = 1;
    p->n = (uint32_t)n;
    size_t written = n == 0 ? 0 : codec_encode(m, p->data, n);
    ASSERT(written == n);
    return p;
}

static uint8_t *put_varint(uint8_t *at, uint32_t value)
{
    for (; value >= 0x80; value >>= 7) {
        *at++ = (uint8_t)(value | 0x80);
    }
    *at = (uint8_t)value;
    return at + 1;
}

/* Writes the protobuf encoding of RelayFrame{room: RoomFrame{number, frame}} by
 * hand around the bytes of `p`. Each client has its own number for the room,
 * and protobuf-c would encode the whole inner frame again for each of them. */
struct packet *hub_packet_in_room(const struct packet *p, uint32_t number)
{
    enum {
        /* A tag is the field's number, and then 3 bits of wire type. */
        NUMBER = 1 << 3 | PROTOBUF_C_WIRE_TYPE_VARINT,
        FRAME = 2 << 3 | PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED,
        ROOM = PB__RELAY_FRAME__BODY_ROOM << 3 |
               PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED,
        HEAD_BYTES = 12, /* two tags, each with a varint */
    };
    uint8_t head[HEAD_BYTES];
    uint8_t *at = put_varint(put_varint(head, NUMBER), number);
    at = put_varint(put_varint(at, FRAME), p->n);
    const uint32_t head_n = (uint32_t)(at - head);
    /* The second `head` is space for ROOM's tag and length. */
    struct packet *made = malloc(sizeof *made + 2 * sizeof head + p->n);
    ASSERT(made != NULL);
    *made = (struct packet){.refs = 1};
    at = put_varint(put_varint(made->data, ROOM), head_n + p->n);
    memcpy(at, head, head_n);
    memcpy(at + head_n, p->data, p->n);
    made->n = (uint32_t)(at - made->data) + head_n + p->n;
    return made;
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
