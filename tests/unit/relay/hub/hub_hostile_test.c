/* hub_hostile_test.c - sends random frames in any state: unknown tabs, wrong
 * levels, large numbers, invalid names. The hub must answer each frame or close
 * the connection with a code. Tabs of other users must not lose their baton. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/relay/hub/hub_kit.h"

#define FRAMES      40000
#define ARENA_BYTES (4u << 20)
#define HOSTILE     6

struct scene {
    hub_conn good;
    bool good_closed;
    uint32_t revoked;
    hub_conn bad[HOSTILE];
    uint32_t closed;
};

/* --- random messages ------------------------------------------------------ */

static char *text(struct kit *k, struct arena *a)
{
    static const char *const texts[] = {"",    "mail", "app", "laptop", "phone",
                                        "a/b", "\n",   "#",   "\xff"};
    const uint64_t i = kit_random(k, countof(texts) + 1);
    if (i < countof(texts)) {
        return (char *)texts[i];
    }
    const size_t n = 1 + kit_random(k, 2000);
    char *made = arena_alloc(a, n + 1);
    memset(made, 'x', n);
    made[n] = '\0';
    return made;
}

static uint64_t number(struct kit *k)
{
    switch (kit_random(k, 6)) {
    case 0:
        return 0;
    case 1:
        return UINT64_MAX;
    /* many ids are in this range */
    case 2:
        return k->revision - kit_random(k, 60);
    default:
        return kit_random(k, 4);
    }
}

static ProtobufCMessage *nonsense(struct kit *k, struct arena *a,
                                  const ProtobufCMessageDescriptor *type);

static void put_value(struct kit *k, struct arena *a,
                      const ProtobufCFieldDescriptor *f, void *to)
{
    const uint64_t n = number(k);
    ProtobufCBinaryData data = {0};
    switch (f->type) {
    case PROTOBUF_C_TYPE_STRING:
        *(char **)to = text(k, a);
        break;
    case PROTOBUF_C_TYPE_BYTES:
        data.len = (size_t[]){0, 16, 5000}[kit_random(k, 3)];
        data.data = arena_alloc(a, data.len + 1);
        memset(data.data, 's', data.len + 1);
        *(ProtobufCBinaryData *)to = data;
        break;
    case PROTOBUF_C_TYPE_MESSAGE:
        *(ProtobufCMessage **)to = nonsense(k, a, f->descriptor);
        break;
    case PROTOBUF_C_TYPE_BOOL:
        *(protobuf_c_boolean *)to = n % 2 == 1;
        break;
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_FIXED64:
        *(uint64_t *)to = n;
        break;
    default:
        *(uint32_t *)to = (uint32_t)n;
        break;
    }
}

static size_t size_of(const ProtobufCFieldDescriptor *f)
{
    switch (f->type) {
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_MESSAGE:
        return sizeof(void *);
    case PROTOBUF_C_TYPE_BYTES:
        return sizeof(ProtobufCBinaryData);
    default:
        return sizeof(uint64_t);
    }
}

static ProtobufCMessage *nonsense(struct kit *k, struct arena *a,
                                  const ProtobufCMessageDescriptor *type)
{
    uint8_t *m = arena_alloc(a, type->sizeof_message);
    assert_non_null(m);
    protobuf_c_message_init(type, m);
    /* Prefer operations to hello, token and echo, which mostly end the
     * connection. */
    uint64_t one = kit_random(k, type->n_fields);
    for (int i = 0; i < 3 && (one < 4 || one == 12); i++) {
        one = kit_random(k, type->n_fields);
    }
    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *f = &type->fields[i];
        const bool of_many = (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
        if (of_many && i != one) {
            continue;
        }
        if (f->label == PROTOBUF_C_LABEL_REPEATED) {
            const size_t n = kit_random(k, 20) == 0 ? 300 : kit_random(k, 3);
            /* Elements of scalars need less space than this. */
            uint8_t *list = arena_alloc(a, (n + 1) * size_of(f));
            const size_t step = f->type == PROTOBUF_C_TYPE_UINT32
                                    ? sizeof(uint32_t)
                                    : size_of(f);
            for (size_t j = 0; j < n; j++) {
                put_value(k, a, f, list + j * step);
            }
            *(size_t *)(void *)(m + f->quantifier_offset) = n;
            *(void **)(void *)(m + f->offset) = list;
            continue;
        }
        if (of_many) {
            *(uint32_t *)(void *)(m + f->quantifier_offset) = f->id;
        }
        put_value(k, a, f, m + f->offset);
    }
    return (ProtobufCMessage *)(void *)m;
}

/* --- test ----------------------------------------------------------------- */

static void on_frame(struct kit *k, hub_conn c, const Pb__RelayFrame *frame)
{
    struct scene *s = k->arg;
    s->revoked +=
        c == s->good && frame->body_case == PB__RELAY_FRAME__BODY_REVOKE;
}

static void on_close(struct kit *k, hub_conn c, Pb__CloseCode code,
                     const char *why)
{
    struct scene *s = k->arg;
    assert_true(code != PB__CLOSE_CODE__CLOSE_NONE);
    assert_true(why[0] != '\0');
    s->good_closed = s->good_closed || c == s->good;
    for (int i = 0; i < HOSTILE; i++) {
        if (s->bad[i] == c) {
            s->bad[i] = 0;
            s->closed++;
        }
    }
}

static void say_nonsense(struct kit *k, struct arena *a, hub_conn *c)
{
    struct token_grant grant = kit_grant("mallory");
    grant.scopes = (uint32_t)kit_random(k, TOKEN_SCOPE_ALL + 1);
    if (*c == 0) {
        const struct kit_hello hello = {
            "mallory", kit_random(k, 2) == 0 ? "laptop" : "phone", "mail", 0};
        *c = kit_random(k, 3) == 0 ? hub_connect(k->hub, k->now_ms)
                                   : kit_hello(k, &hello);
    }
    arena_reset(a);
    const Pb__TabFrame *f =
        (const Pb__TabFrame *)nonsense(k, a, &pb__tab_frame__descriptor);
    hub_frame(k->hub, *c, f, kit_random(k, 2) == 0 ? &grant : NULL, k->now_ms);
}

static void nonsense_affects_no_other_user(void **state)
{
    (void)state;
    struct kit *k = calloc(1, sizeof *k);
    uint8_t *memory = malloc(ARENA_BYTES);
    struct scene s = {0};
    assert_non_null(k);
    assert_non_null(memory);
    struct arena a;
    arena_init(&a, memory, ARENA_BYTES);
    const struct hub_options o = {.connections_max = 32};
    kit_open(k, &o);
    kit_answer_pings(k, true);
    k->arg = &s;
    k->on_frame = on_frame;
    k->on_close = on_close;
    const struct kit_hello hello = {"alice", "laptop", "mail", 0};
    s.good = kit_hello(k, &hello);
    kit_wait(k, 100);
    for (int i = 0; i < FRAMES && k->sessions_n < KIT_SESSIONS_MAX - 100; i++) {
        say_nonsense(k, &a, &s.bad[kit_random(k, HOSTILE)]);
        if (i % 4 == 0) {
            k->now_ms += kit_random(k, 40);
            kit_turn(k);
        }
    }
    kit_wait(k, 3000);
    assert_false(s.good_closed);
    assert_int_equal(s.revoked, 0);
    assert_true(s.closed > 1000);
    assert_true(kit_scope(k, "alice", "")->holder != 0);
    kit_close(k);
    free(memory);
    free(k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nonsense_affects_no_other_user),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
