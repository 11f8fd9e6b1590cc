/* node_lookup_test.c - the shortcut for look-ups against the general codec. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "domain/canon.h"
#include "node/clients/node_answer.h"
#include "node/reads/node_lookup.h"
#include "tests/unit/assert_stub.h"

#define BODY_BYTES 1024u

static uint64_t random_state;

static uint64_t draw(void)
{
    random_state = random_state * 6364136223846793005u + 1442695040888963407u;
    return random_state >> 16;
}

/* Numbers of any length, and often 0. */
static uint64_t draw_number(void)
{
    return draw() % 4 == 0 ? 0 : draw() << 16 >> draw() % 64;
}

static struct bytes draw_name(char out[NAME_BYTES_MAX + 1], size_t least)
{
    const size_t most = draw() % 2 == 0 ? NAME_BYTES_MAX : 34;
    const size_t n = draw() % 8 == 0 ? most : least + draw() % (most - least);
    for (size_t i = 0; i < n; i++) {
        out[i] = (char)('a' + draw() % 26);
    }
    out[n] = '\0';
    return codec_text(out);
}

static size_t draw_request(uint8_t out[BODY_BYTES])
{
    static const uint8_t correlation[CORRELATION_BYTES] = {1};
    char names[3][NAME_BYTES_MAX + 1] = {""};
    Pb__Path path = PB__PATH__INIT;
    Pb__GetLeader op = PB__GET_LEADER__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    path.namespace_ = answer_text(draw_name(names[0], 1));
    path.group = answer_text(draw_name(names[1], 1));
    path.device =
        draw() % 2 == 0 ? names[2] : answer_text(draw_name(names[2], 1));
    op.scope = &path;
    request.version = PROTOCOL_VERSION;
    request.id = draw() | 1;
    request.correlation_id =
        codec_binary((struct bytes){correlation, sizeof correlation});
    request.timeout_ms = (uint32_t)draw_number();
    request.op_case = PB__CLIENT_REQUEST__OP_GET_LEADER;
    request.get_leader = &op;
    return codec_encode(&request.base, out, BODY_BYTES);
}

static void assert_name(struct bytes ours, const char *theirs)
{
    assert_int_equal(ours.n, strlen(theirs));
    if (ours.n > 0) {
        assert_memory_equal(ours.data, theirs, ours.n);
        assert_true(canon_is_plain(ours));
    }
}

static void assert_means_the_same(struct bytes body,
                                  const struct lookup_request *l)
{
    static uint8_t memory[8192];
    struct arena arena;
    arena_init(&arena, memory, sizeof memory);
    const Pb__ClientRequest *r = codec_decode_request(body, &arena);
    assert_non_null(r);
    assert_int_equal(r->version, PROTOCOL_VERSION);
    assert_int_equal(r->id, l->id);
    assert_int_equal(r->correlation_id.len, CORRELATION_BYTES);
    assert_int_equal(r->timeout_ms, l->timeout_ms);
    assert_false(r->pass_on);
    assert_int_equal(r->op_case, PB__CLIENT_REQUEST__OP_GET_LEADER);
    assert_int_equal(r->get_leader->consistency, PB__CONSISTENCY__LINEARIZABLE);
    assert_name(l->names[ASKED_NAMESPACE], r->get_leader->scope->namespace_);
    assert_name(l->names[ASKED_GROUP], r->get_leader->scope->group);
    assert_name(l->names[ASKED_DEVICE], r->get_leader->scope->device);
}

static void usual_requests_take_the_shortcut(void **state)
{
    (void)state;
    for (int i = 0; i < 10000; i++) {
        uint8_t bytes[BODY_BYTES];
        const struct bytes body = {bytes, draw_request(bytes)};
        struct lookup_request l;
        assert_true(lookup_parse(body, &l));
        assert_means_the_same(body, &l);
    }
}

/* The copy has the exact size, so that the sanitizer sees a read beyond it. */
static void damaged_requests_are_left_or_mean_the_same(void **state)
{
    (void)state;
    uint32_t taken_n = 0;
    for (int i = 0; i < 200000; i++) {
        uint8_t bytes[BODY_BYTES] = {0};
        size_t n = draw_request(bytes);
        n = draw() % 4 == 0 ? 1 + draw() % (n + 4) : n;
        bytes[draw() % min_u64(n, 64)] = (uint8_t)draw();
        uint8_t *copy = malloc(n);
        const struct bytes body = {memcpy(copy, bytes, n), n};
        struct lookup_request l;
        if (lookup_parse(body, &l)) {
            assert_means_the_same(body, &l);
            taken_n++;
        }
        free(copy);
    }
    assert_in_range(taken_n, 1000, 150000);
}

static void answers_have_the_same_bytes(void **state)
{
    (void)state;
    for (int i = 0; i < 20000; i++) {
        char names[6][NAME_BYTES_MAX + 1];
        struct scope_view scope = {.group_scope = draw() % 2 == 0};
        scope.namespace_name = draw_name(names[0], 1);
        scope.group = draw_name(names[1], 1);
        scope.device =
            scope.group_scope ? scope.device : draw_name(names[2], 1);
        scope.holder_device = draw_name(names[3], 1);
        scope.holder_tab = draw_name(names[4], 1);
        scope.relay = draw_name(names[5], 0);
        scope.session = draw() | 1;
        scope.epoch = draw_number();
        scope.lease = draw_number();
        scope.backup = draw_number();
        scope.reason = (enum grant_reason)(draw() % 4);
        scope.handing_over = draw() % 2 == 0;
        struct lookup_answer answer = {.id = draw_number(), .scope = &scope};
        answer.revision = draw_number();
        answer.since_ms = draw_number();

        Pb__Path path;
        Pb__LeaderResult result;
        Pb__ClientMessage m = PB__CLIENT_MESSAGE__INIT;
        answer_scope(&scope, answer.since_ms, &result, &path);
        m.version = PROTOCOL_VERSION;
        m.id = answer.id;
        m.revision = answer.revision;
        m.result_case = PB__CLIENT_MESSAGE__RESULT_LEADER_RESULT;
        m.leader_result = &result;
        uint8_t general[BODY_BYTES];
        uint8_t ours[LOOKUP_ANSWER_BYTES];
        const size_t n = codec_encode(&m.base, general, sizeof general);
        assert_int_equal(lookup_encode(&answer, ours), n);
        assert_memory_equal(ours, general, n);
    }
}

/* A new field of the answer needs a line in lookup_encode(). */
static void the_shortcut_knows_all_fields(void **state)
{
    (void)state;
    assert_int_equal(pb__leader_result__descriptor.n_fields, 14);
    assert_int_equal(pb__path__descriptor.n_fields, 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(usual_requests_take_the_shortcut),
        cmocka_unit_test(damaged_requests_are_left_or_mean_the_same),
        cmocka_unit_test(answers_have_the_same_bytes),
        cmocka_unit_test(the_shortcut_knows_all_fields),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
