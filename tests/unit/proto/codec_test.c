/* codec_test.c - tests proto/codec.h: encoding and decoding every message type,
 * and malformed input. */
#include "proto/codec.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "proto/frame.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/proto/fill.h"
#include "util/text/json.h"

#define ROOM (256u << 10)

static alignas(ARENA_ALIGN) uint8_t filled_memory[ROOM];
static alignas(ARENA_ALIGN) uint8_t decoded_memory[ROOM];
static uint8_t first[ROOM];
static uint8_t second[ROOM];
static char text[2 * ROOM];

struct arenas {
    struct arena filled;
    struct arena decoded;
};

static struct arenas fresh_arenas(void)
{
    struct arenas a;
    arena_init(&a.filled, filled_memory, sizeof filled_memory);
    arena_init(&a.decoded, decoded_memory, sizeof decoded_memory);
    return a;
}

/* splitmix64, seeded so that failures can be reproduced. */
static uint64_t next_random(uint64_t *seed)
{
    uint64_t z = *seed += UINT64_C(0x9E3779B97F4A7C15);
    z = (z ^ z >> 30) * UINT64_C(0xBF58476D1CE4E5B9);
    z = (z ^ z >> 27) * UINT64_C(0x94D049BB133111EB);
    return z ^ z >> 31;
}

/* Compares all fields of two messages by their descriptors. */
static void assert_same(const ProtobufCMessage *a, const ProtobufCMessage *b);

static void assert_same_value(const ProtobufCFieldDescriptor *f,
                              const uint8_t *a, const uint8_t *b, size_t i)
{
    switch (f->type) {
    case PROTOBUF_C_TYPE_STRING:
        assert_string_equal(((char *const *)a)[i], ((char *const *)b)[i]);
        break;
    case PROTOBUF_C_TYPE_BYTES: {
        ProtobufCBinaryData one = ((const ProtobufCBinaryData *)a)[i];
        ProtobufCBinaryData two = ((const ProtobufCBinaryData *)b)[i];
        assert_int_equal(one.len, two.len);
        assert_memory_equal(one.data, two.data, one.len);
        break;
    }
    case PROTOBUF_C_TYPE_MESSAGE:
        assert_same(((ProtobufCMessage *const *)a)[i],
                    ((ProtobufCMessage *const *)b)[i]);
        break;
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
    case PROTOBUF_C_TYPE_SINT64:
        assert_memory_equal(a + 8 * i, b + 8 * i, 8);
        break;
    default:
        assert_memory_equal(a + 4 * i, b + 4 * i, 4);
        break;
    }
}

static void assert_same(const ProtobufCMessage *a, const ProtobufCMessage *b)
{
    assert_ptr_equal(a->descriptor, b->descriptor);
    for (unsigned i = 0; i < a->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *f = &a->descriptor->fields[i];
        const uint8_t *one = (const uint8_t *)a;
        const uint8_t *two = (const uint8_t *)b;
        if (f->label == PROTOBUF_C_LABEL_REPEATED) {
            size_t n = 0;
            memcpy(&n, one + f->quantifier_offset, sizeof n);
            assert_memory_equal(&n, two + f->quantifier_offset, sizeof n);
            const uint8_t *const *ones = (const void *)(one + f->offset);
            const uint8_t *const *twos = (const void *)(two + f->offset);
            for (size_t k = 0; k < n; k++) {
                assert_same_value(f, *ones, *twos, k);
            }
            continue;
        }
        if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
            assert_memory_equal(one + f->quantifier_offset,
                                two + f->quantifier_offset, 4);
            uint32_t set = 0;
            memcpy(&set, one + f->quantifier_offset, sizeof set);
            if (set != f->id) {
                continue;
            }
        }
        assert_same_value(f, one + f->offset, two + f->offset, 0);
    }
}

static void round_trip(const ProtobufCMessageDescriptor *type, uint32_t variant)
{
    struct arenas a = fresh_arenas();
    ProtobufCMessage *m = fill_message(type, variant, &a.filled);
    size_t n = codec_encode(m, first, sizeof first);
    assert_int_equal(n == 0, type->n_fields == 0);
    assert_int_equal(n, codec_size(m));
    assert_int_equal(protobuf_c_message_pack(m, second), n);
    assert_memory_equal(first, second, n);
    ProtobufCMessage *back =
        codec_decode(type, (struct bytes){first, n}, &a.decoded);
    assert_non_null(back);
    assert_int_equal(back->n_unknown_fields, 0);
    assert_same(m, back);
    assert_int_equal(codec_encode(back, second, sizeof second), n);
    assert_memory_equal(first, second, n);
}

static void test_every_type_there_and_back(void **state)
{
    (void)state;
    struct fill_types all = fill_types_all();
    for (size_t i = 0; i < all.n; i++) {
        uint32_t variants = fill_variants(all.types[i]);
        for (uint32_t v = 0; v < variants; v++) {
            round_trip(all.types[i], v);
        }
    }
}

/* The walk must reach every type that the .proto files declare, or some would
 * go untested. */
static void test_walk_knows_every_type(void **state)
{
    (void)state;
    static const char *const files[] = {"types", "peer", "command", "client",
                                        "admin"};
    struct fill_types all = fill_types_all();
    size_t declared = 0;
    for (size_t i = 0; i < countof(files); i++) {
        char path[64];
        (void)snprintf(path, sizeof path, "proto/baton/v1/%s.proto", files[i]);
        FILE *file = fopen(path, "r");
        if (file == NULL) {
            fail_msg("%s: run the tests from the root of the tree", path);
        }
        char line[512];
        while (fgets(line, sizeof line, file) != NULL) {
            declared += strncmp(line, "message ", 8) == 0;
        }
        (void)fclose(file);
    }
    assert_int_equal(all.n, declared);
}

static void test_types_respect_the_maximum_depth(void **state)
{
    (void)state;
    struct fill_types all = fill_types_all();
    unsigned deepest = 0;
    for (size_t i = 0; i < all.n; i++) {
        unsigned n = fill_depth(all.types[i]);
        deepest = n > deepest ? n : deepest;
    }
    assert_in_range(deepest, 2, CODEC_DEPTH_MAX);
}

static void test_no_bytes_are_all_defaults(void **state)
{
    (void)state;
    struct arenas a = fresh_arenas();
    Pb__Command *m = codec_decode_command((struct bytes){0}, &a.decoded);
    assert_non_null(m);
    assert_int_equal(m->op_case, PB__COMMAND__OP__NOT_SET);
    assert_int_equal(codec_size(&m->base), 0);
    assert_int_equal(codec_encode(&m->base, first, sizeof first), 0);
    assert_int_equal(codec_frame(&m->base, first, sizeof first), 0);
    Pb__Path *path = (Pb__Path *)codec_decode(&pb__path__descriptor,
                                              (struct bytes){0}, &a.decoded);
    assert_non_null(path);
    assert_string_equal(path->device, "");
}

static void test_unknown_fields_are_carried(void **state)
{
    (void)state;
    /* Fields 5000 to 5003: a varint, 8 bytes, 2 bytes with a NUL, 4 bytes. */
    static const uint8_t unknown[] = {
        0xC0, 0xB8, 0x02, 0xAC, 0x02, 0xC9, 0xB8, 0x02, 1,    2, 3, 4, 5, 6, 7,
        8,    0xD2, 0xB8, 2,    2,    'x',  0,    0xDD, 0xB8, 2, 9, 8, 7, 6};
    struct fill_types all = fill_types_all();
    for (size_t i = 0; i < all.n; i++) {
        struct arenas a = fresh_arenas();
        ProtobufCMessage *m = fill_message(all.types[i], 0, &a.filled);
        size_t n = codec_encode(m, first, sizeof first);
        memcpy(first + n, unknown, sizeof unknown);
        n += sizeof unknown;
        ProtobufCMessage *back =
            codec_decode(all.types[i], (struct bytes){first, n}, &a.decoded);
        assert_non_null(back);
        assert_int_equal(back->n_unknown_fields, 4);
        assert_int_equal(codec_encode(back, second, sizeof second), n);
        assert_memory_equal(first, second, n);
    }
}

/* Encodes into memory of exactly this size, so that the sanitizer detects an
 * overflow. */
static size_t encode_into(const ProtobufCMessage *m, size_t room)
{
    uint8_t *out = malloc(room + 1);
    assert_non_null(out);
    size_t n = codec_encode(m, out + 1, room);
    assert_in_range(n, 0, room);
    free(out);
    return n;
}

/* codec_bounds_test.c tries all smaller sizes. */
static void test_encodes_only_if_it_fits(void **state)
{
    (void)state;
    struct fill_types all = fill_types_all();
    for (size_t i = 0; i < all.n; i++) {
        struct arenas a = fresh_arenas();
        ProtobufCMessage *m = fill_message(all.types[i], 0, &a.filled);
        size_t n = codec_size(m);
        assert_int_equal(encode_into(m, n / 2), 0);
        assert_int_equal(encode_into(m, n == 0 ? 0 : n - 1), 0);
        assert_int_equal(encode_into(m, n), n);
    }
}

static void test_frames_only_if_it_fits(void **state)
{
    (void)state;
    struct arenas a = fresh_arenas();
    ProtobufCMessage *m =
        fill_message(&pb__event_batch__descriptor, 0, &a.filled);
    size_t n = codec_size(m);
    uint8_t *out = malloc(n + FRAME_HEAD_BYTES);
    assert_non_null(out);
    for (size_t room = 0; room < n + FRAME_HEAD_BYTES; room++) {
        assert_int_equal(codec_frame(m, out, room), 0);
    }
    assert_int_equal(codec_frame(m, out, n + FRAME_HEAD_BYTES),
                     n + FRAME_HEAD_BYTES);
    struct bytes body = {0};
    size_t consumed = 0;
    assert_int_equal(frame_next((struct bytes){out, n + FRAME_HEAD_BYTES},
                                FRAME_CLIENT_BYTES_MAX, &body, &consumed),
                     FRAME_OK);
    assert_int_equal(body.n, n);
    assert_non_null(codec_decode_event_batch(body, &a.decoded));
    free(out);
}

/* The length of a nested message takes one, two or three bytes. The encoder
 * then moves the bytes that follow. */
static void test_lengths_of_any_size(void **state)
{
    (void)state;
    static uint8_t data[20000];
    for (size_t i = 0; i < sizeof data; i++) {
        data[i] = (uint8_t)(i * 7);
    }
    static const size_t sizes[] = {
        0,   1,     100,   123,   124,   125,   126,   127,   128,  129,
        200, 16370, 16377, 16378, 16379, 16380, 16381, 16384, 20000};
    for (size_t i = 0; i < countof(sizes); i++) {
        Pb__LogEntry entry = PB__LOG_ENTRY__INIT;
        entry.data = codec_binary((struct bytes){data, sizes[i]});
        Pb__LogEntry *entries[] = {&entry, &entry, &entry};
        Pb__PeerFrame frame = PB__PEER_FRAME__INIT;
        frame.term = 7;
        frame.n_entries = countof(entries);
        frame.entries = entries;
        frame.hint_index = 9;
        size_t n = codec_encode(&frame.base, first, sizeof first);
        assert_int_equal(protobuf_c_message_pack(&frame.base, second), n);
        assert_memory_equal(first, second, n);
        assert_int_equal(encode_into(&frame.base, n), n);
        assert_int_equal(encode_into(&frame.base, n - 1), 0);
    }
}

static void test_arena_limits_decoded_size(void **state)
{
    (void)state;
    /* Empty sessions take 2 bytes each and become 40 or more. */
    struct arenas a = fresh_arenas();
    for (size_t i = 0; i + 1 < sizeof first; i += 2) {
        first[i] = 1 << 3 | 2;
        first[i + 1] = 0;
    }
    struct bytes in = {first, sizeof first};
    assert_null(codec_decode(&pb__sessions_result__descriptor, in, &a.decoded));
    assert_true(a.decoded.full);
    arena_reset(&a.decoded);
    in.n = 200;
    assert_non_null(
        codec_decode(&pb__sessions_result__descriptor, in, &a.decoded));
    assert_false(a.decoded.full);
    /* Tries every arena that is too small for one message. */
    ProtobufCMessage *m =
        fill_message(&pb__session_row__descriptor, 0, &a.filled);
    size_t n = codec_encode(m, first, sizeof first);
    size_t enough = 0;
    for (size_t room = ARENA_ALIGN; enough == 0; room += ARENA_ALIGN) {
        struct arena small;
        arena_init(&small, decoded_memory, room);
        Pb__SessionRow *row =
            codec_decode_session_row((struct bytes){first, n}, &small);
        assert_int_equal(row == NULL, small.full);
        enough = row != NULL ? room : 0;
    }
    assert_in_range(enough, sizeof(Pb__SessionRow), 4096);
}

static void test_refuses_malformed_messages(void **state)
{
    (void)state;
    static const struct {
        uint8_t in[24];
        size_t n;
        bool good;
    } rows[] = {
        /* As a Path, with strings in fields 1 to 3. */
        {{0x0A, 1, 'n'}, 3, true},
        {{0x0A, 2, 'n'}, 3, false},         /* truncated */
        {{0x0A}, 1, false},                 /* no length */
        {{0x8A}, 1, false},                 /* truncated tag */
        {{0x0A, 0}, 2, true},               /* empty string */
        {{0x0A, 1, 0}, 3, false},           /* NUL */
        {{0x0A, 3, 'a', 0, 'b'}, 5, false}, /* NUL inside */
        {{0x0A, 9, '1', '2', '3', '4', '5', '6', '7', 0, '9'}, 11, false},
        {{0x0A, 9, '1', '2', '3', '4', '5', '6', '7', '8', 0}, 11, false},
        {{0x0A, 9, 1, 1, 1, 1, 1, 1, 1, 0x80, 0x80}, 11, true},
        {{0x8A, 0x80, 0x80, 0x80, 0x00, 1, 'n'}, 7, true}, /* long tag */
        {{0x8A, 0x80, 0x80, 0x80, 0x80, 0, 1, 'n'}, 8, false},
        {{0x8A, 0x80, 0x80, 0x80, 0x10, 1, 'n'}, 7, false}, /* tag of 33 bits */
        {{0x0A, 0x81, 0x80, 0, 'n'}, 5, true},              /* long length */
        {{0x0A, 0xFF, 0xFF, 0xFF, 0xFF, 0x0F}, 6, false},
        {{0x0A, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 1}, 7, false},
        {{0x08, 1}, 2, false},      /* number in place of a string */
        {{0x0B}, 1, false},         /* start of a group */
        {{0x0C}, 1, false},         /* end of a group */
        {{0x0E, 1}, 2, false},      /* unknown wire type */
        {{0x0F, 1}, 2, false},      /* unknown wire type */
        {{0x02, 1, 'n'}, 3, false}, /* field 0 */
        {{0x00, 0}, 2, false},      /* field 0, only zeros */
        {{0x20, 1}, 2, true},       /* unknown field 4 */
        {{0x20}, 1, false},         /* without its value */
        {{0x20, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 1},
         11,
         true}, /* varint of 10 bytes */
        {{0x20, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 1},
         12,
         false},
        {{0x21, 1, 2, 3, 4, 5, 6, 7, 8}, 9, true},
        {{0x21, 1, 2, 3, 4, 5, 6, 7}, 8, false},
        {{0x25, 1, 2, 3, 4}, 5, true},
        {{0x25, 1, 2, 3}, 4, false},
        {{0x22, 2, 0, 0}, 4, true}, /* unknown bytes may contain anything */
        {{0x0A, 1, 'a', 0x0A, 1, 'b'}, 6, true}, /* the last one wins */
    };
    for (size_t i = 0; i < countof(rows); i++) {
        struct arenas a = fresh_arenas();
        uint8_t *in = malloc(rows[i].n); /* exact size, for the sanitizer */
        assert_non_null(in);
        memcpy(in, rows[i].in, rows[i].n);
        ProtobufCMessage *m = codec_decode(
            &pb__path__descriptor, (struct bytes){in, rows[i].n}, &a.decoded);
        if ((m != NULL) != rows[i].good) {
            fail_msg("row %zu: %s", i, m != NULL ? "taken" : "refused");
        }
        free(in);
    }
}

/* protobuf-c accepts field 0 if its tag takes two bytes, but can't decode its
 * own encoding of it. */
static void test_refuses_field_zero_at_any_depth(void **state)
{
    (void)state;
    struct arenas a = fresh_arenas();
    static const uint8_t top[] = {0x80, 0x00, 1};
    static const uint8_t below[] = {0xCA, 2, 5, 8, 1, 0x80, 0x00, 1};
    static const uint8_t good[] = {0xCA, 2, 5, 8, 1, 0xA0, 0x00, 1};
    assert_null(
        codec_decode_command((struct bytes){top, sizeof top}, &a.decoded));
    assert_null(
        codec_decode_command((struct bytes){below, sizeof below}, &a.decoded));
    assert_non_null(
        codec_decode_command((struct bytes){good, sizeof good}, &a.decoded));
}

/* A name with a NUL, deep inside a request. As a C string, it would be another,
 * shorter name. */
static void test_finds_a_nul_at_any_depth(void **state)
{
    (void)state;
    struct arenas a = fresh_arenas();
    char group[] = "alice!x";
    uint8_t secret[16] = {0};
    Pb__Path path = PB__PATH__INIT;
    path.namespace_ = (char *)"acme";
    path.group = group;
    Pb__OpenSession open = PB__OPEN_SESSION__INIT;
    open.path = &path;
    open.secret = codec_binary((struct bytes){secret, sizeof secret});
    Pb__Command command = PB__COMMAND__INIT;
    command.op_case = PB__COMMAND__OP_OPEN_SESSION;
    command.open_session = &open;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    request.version = PROTOCOL_VERSION;
    request.op_case = PB__CLIENT_REQUEST__OP_COMMAND;
    request.command = &command;
    size_t n = codec_encode(&request.base, first, sizeof first);
    struct bytes in = {first, n};
    Pb__ClientRequest *back = codec_decode_request(in, &a.decoded);
    assert_non_null(back);
    assert_string_equal(back->command->open_session->path->group, "alice!x");
    uint8_t *bang = memchr(first, '!', n);
    assert_non_null(bang);
    *bang = 0;
    assert_null(codec_decode_request(in, &a.decoded));
    assert_false(a.decoded.full);
}

/* A decoded message must have a JSON view and an encoding. */
static void use(const ProtobufCMessage *m)
{
    if (m != NULL) {
        assert_int_equal(codec_encode(m, second, sizeof second), codec_size(m));
        assert_in_range(json_write(m, 0, text, sizeof text), 2, sizeof text);
    }
}

static void decode_exact(const ProtobufCMessageDescriptor *type,
                         const uint8_t *data, size_t n)
{
    struct arena a;
    arena_init(&a, decoded_memory, sizeof decoded_memory);
    uint8_t *in = malloc(n > 0 ? n : 1);
    assert_non_null(in);
    memcpy(in, data, n);
    ProtobufCMessage *m = codec_decode(type, (struct bytes){in, n}, &a);
    free(in); /* the message must not point into its input */
    use(m);
}

static const ProtobufCMessageDescriptor *const attacked[] = {
    &pb__client_request__descriptor, &pb__client_message__descriptor,
    &pb__peer_frame__descriptor,     &pb__command__descriptor,
    &pb__event_batch__descriptor,
};

static void test_survives_every_truncation(void **state)
{
    (void)state;
    for (size_t i = 0; i < countof(attacked); i++) {
        for (uint32_t v = 0; v < 4; v++) {
            struct arenas a = fresh_arenas();
            ProtobufCMessage *m = fill_message(attacked[i], v, &a.filled);
            size_t n = codec_encode(m, first, sizeof first);
            for (size_t cut = 0; cut <= n; cut++) {
                decode_exact(attacked[i], first, cut);
            }
        }
    }
}

/* Flips, overwrites, removes or doubles a few bytes. Returns the new length. */
static size_t mutate(uint8_t *out, size_t n, uint64_t *seed)
{
    uint64_t edits = 1 + next_random(seed) % 4;
    for (uint64_t e = 0; e < edits && n > 1; e++) {
        size_t at = (size_t)(next_random(seed) % n);
        uint64_t how = next_random(seed);
        switch (how % 4) {
        case 0:
            out[at] ^= (uint8_t)(1u << (how >> 8 & 7));
            break;
        case 1:
            out[at] = (uint8_t)(how >> 8);
            break;
        case 2:
            memmove(out + at, out + at + 1, n - at - 1);
            n--;
            break;
        default:
            memmove(out + at + 1, out + at, n - at);
            n++;
            break;
        }
    }
    return n;
}

static void test_survives_mutations(void **state)
{
    (void)state;
    uint64_t seed = 2026;
    for (size_t i = 0; i < countof(attacked); i++) {
        for (unsigned round = 0; round < 2000; round++) {
            struct arenas a = fresh_arenas();
            ProtobufCMessage *m = fill_message(attacked[i], round, &a.filled);
            size_t n = codec_encode(m, first, sizeof first - 4);
            n = mutate(first, n, &seed);
            decode_exact(attacked[i], first, n);
        }
    }
}

static void test_views(void **state)
{
    (void)state;
    uint8_t data[3] = {1, 2, 3};
    ProtobufCBinaryData b = codec_binary((struct bytes){data, 3});
    assert_ptr_equal(b.data, data);
    assert_int_equal(b.len, 3);
    struct bytes back = codec_bytes(b);
    assert_ptr_equal(back.data, data);
    assert_int_equal(back.n, 3);
    assert_int_equal(codec_text(NULL).n, 0);
    assert_int_equal(codec_text("").n, 0);
    assert_int_equal(codec_text("acme").n, 4);
    assert_memory_equal(codec_text("acme").data, "acme", 4);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_type_there_and_back),
        cmocka_unit_test(test_walk_knows_every_type),
        cmocka_unit_test(test_types_respect_the_maximum_depth),
        cmocka_unit_test(test_no_bytes_are_all_defaults),
        cmocka_unit_test(test_unknown_fields_are_carried),
        cmocka_unit_test(test_encodes_only_if_it_fits),
        cmocka_unit_test(test_frames_only_if_it_fits),
        cmocka_unit_test(test_lengths_of_any_size),
        cmocka_unit_test(test_arena_limits_decoded_size),
        cmocka_unit_test(test_refuses_malformed_messages),
        cmocka_unit_test(test_refuses_field_zero_at_any_depth),
        cmocka_unit_test(test_finds_a_nul_at_any_depth),
        cmocka_unit_test(test_survives_every_truncation),
        cmocka_unit_test(test_survives_mutations),
        cmocka_unit_test(test_views),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
