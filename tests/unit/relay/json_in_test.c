/* json_in_test.c - tests relay/edge/json_in.h: it must read everything that
 * util/text/json.h writes, and each refusal must have a reason. */
#include "relay/edge/json_in.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "baton/v1/relay.pb-c.h"
#include "proto/codec.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/proto/fill.h"
#include "util/text/json.h"
#include "util/text/utf8.h"

static char text[256u << 10];
static char error[160];
static uint8_t before[64u << 10];
static uint8_t after[64u << 10];
static alignas(ARENA_ALIGN) uint8_t memory[2][256u << 10];

static ProtobufCMessage *read_text(const ProtobufCMessageDescriptor *type,
                                   const char *json, size_t arena_bytes)
{
    static struct arena a;
    arena_init(&a, memory[1], arena_bytes);
    error[0] = 0;
    return json_read(type, codec_text(json), &a, error, sizeof error);
}

static void check_round(const ProtobufCMessageDescriptor *type,
                        uint32_t variant, uint32_t flags)
{
    struct arena a;
    arena_init(&a, memory[0], sizeof memory[0]);
    const ProtobufCMessage *m = fill_message(type, variant, &a);
    const Pb__TabFrame *frame = (const Pb__TabFrame *)m;
    if (frame->op_case == PB__TAB_FRAME__OP_PUT) {
        frame->put->ttl_ms &= INT64_MAX; /* times are JSON numbers */
    }
    size_t n = codec_encode(m, before, sizeof before);
    assert_true(n > 0);
    assert_true(json_write(m, flags, text, sizeof text) > 0);
    const ProtobufCMessage *same = read_text(type, text, sizeof memory[1]);
    if (same == NULL) {
        fail_msg("%s: %s in %s", type->name, error, text);
    }
    assert_int_equal(codec_encode(same, after, sizeof after), n);
    assert_memory_equal(before, after, n);
}

static void test_round(void **state)
{
    (void)state;
    const ProtobufCMessageDescriptor *type = &pb__tab_frame__descriptor;
    for (uint32_t v = 0; v < fill_variants(type); v++) {
        check_round(type, v, 0);
        check_round(type, v, JSON_SKIP_DEFAULTS);
    }
}

static void test_takes(void **state)
{
    (void)state;
    const Pb__TabFrame *f = (const Pb__TabFrame *)read_text(
        &pb__tab_frame__descriptor,
        "{\"id\":7,\"hello\":{\"version\":1,\"device\":\"K\\u00fcche\","
        "\"stream\":12,\"revision\":\"18446744073709551615\",\"token\":null,"
        "\"tabs\":[{\"tab\":1,\"secret\":\"00fF\",\"capabilities\":"
        "[{\"key\":\"BATTERY\",\"value\":-1},{\"key\":2}]}]}}",
        sizeof memory[1]);
    assert_non_null(f);
    assert_int_equal(f->id, 7);
    assert_int_equal(f->op_case, PB__TAB_FRAME__OP_HELLO);
    assert_string_equal(f->hello->device, "K\xC3\xBC"
                                          "che");
    assert_string_equal(f->hello->token, "");
    assert_int_equal(f->hello->stream, 12);
    assert_true(f->hello->revision == UINT64_MAX);
    assert_int_equal(f->hello->n_tabs, 1);
    const Pb__TabOpen *tab = f->hello->tabs[0];
    assert_int_equal(tab->secret.len, 2);
    assert_int_equal(tab->secret.data[1], 0xFF);
    assert_int_equal(tab->n_capabilities, 2);
    assert_int_equal(tab->capabilities[0]->value, -1);
    assert_int_equal(tab->capabilities[1]->key, PB__CAPABILITY_KEY__CHARGING);
}

/* 47 characters */
#define LONG "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"

static void test_refuses(void **state)
{
    (void)state;
    static const struct {
        const char *json;
        const char *want; /* part of the reason */
    } cases[] = {
        {"", "line 1"},
        {"{", "line 1"},
        {"[]", "message: expected an object"},
        {"{\"mood\":1}", "mood: TabFrame has no such field"},
        {"{\"hello\":{\"x\":1}}", "x: TabHello has no such field"},
        {"{\"id\":-1}", "id: expected an integer of 32 bits"},
        {"{\"id\":4294967296}", "id: "},
        {"{\"id\":\"7\"}", "id: "},
        {"{\"id\":1.5}", "id: "},
        {"{\"id\":true}", "id: "},
        {"{\"open\":{\"session\":\"18446744073709551616\"}}", "session: "},
        {"{\"open\":{\"session\":\"-1\"}}", "session: "},
        {"{\"open\":{\"session\":\"\"}}", "session: "},
        {"{\"open\":{\"session\":\"1 \"}}", "session: "},
        {"{\"open\":{\"secret\":\"0\"}}", "secret: expected bytes in hex"},
        {"{\"open\":{\"secret\":\"0g\"}}", "secret: expected bytes in hex"},
        {"{\"open\":{\"secret\":[0]}}", "secret: expected bytes in hex"},
        {"{\"open\":{\"name\":1}}", "name: expected a string"},
        {"{\"open\":{\"name\":\"a\\u0000b\"}}", "line 1"},
        {"{\"open\":{\"observer\":1}}", "observer: expected true or false"},
        {"{\"open\":{\"capabilities\":{}}}", "capabilities: expected an array"},
        {"{\"open\":{\"capabilities\":[1]}}", "capabilities: expected an obj"},
        {"{\"send\":{\"target\":\"MOON\"}}", "target: isn't a name"},
        {"{\"send\":{\"target\":-1}}", "target: isn't a name"},
        {"{\"echo\":{},\"claim\":{}}", "claim: only one such field"},
        {"{\"id\":1,\"id\":2}", "line 1"},
        {"{\"open\":{\"capabilities\":[{\"value\":2147483648}]}}", "value: "},
        {"{\"" LONG "\xC3\xA9\":1}", "TabFrame has no such field"},
        {"{\"" LONG LONG "\xC3\xA9" LONG "\":1}", "TabFrame has no such field"},
    };
    for (size_t i = 0; i < countof(cases); i++) {
        const ProtobufCMessage *m = read_text(&pb__tab_frame__descriptor,
                                              cases[i].json, sizeof memory[1]);
        if (m != NULL || strstr(error, cases[i].want) == NULL) {
            fail_msg("%s: \"%s\", not \"%s\"", cases[i].json, error,
                     cases[i].want);
        }
        /* The reason goes into a close frame, which must be UTF-8 (RFC 6455,
         * 5.5.1). */
        assert_true(utf8_is_text(codec_text(error), sizeof error));
    }
}

static void test_as_programs_write(void **state)
{
    (void)state;
    const Pb__TabFrame *frame = (const Pb__TabFrame *)read_text(
        &pb__tab_frame__descriptor,
        "\xEF\xBB\xBF{\"id\":7.0,\"mood\":null,\"open\":{\"name\":\"a\\ud83d\","
        "\"session\":18446744073709551615}}",
        sizeof memory[1]);
    assert_non_null(frame);
    assert_int_equal(frame->id, 7);
    assert_string_equal(frame->open->name, "a\xEF\xBF\xBD");
    assert_int_equal(frame->open->session, UINT64_MAX);
}

/* With any amount of memory, the message is either complete or refused. */
static void test_little_memory(void **state)
{
    (void)state;
    static const char json[] =
        "{\"hello\":{\"device\":\"laptop\",\"tabs\":[{\"secret\":\"00112233\","
        "\"capabilities\":[{\"key\":1},{\"key\":2}]},{},{}]}}";
    size_t bytes = 0;
    while (read_text(&pb__tab_frame__descriptor, json, bytes) == NULL) {
        assert_true(error[0] != 0);
        bytes += 8;
        assert_true(bytes < sizeof memory[1]);
    }
    assert_true(bytes > 256);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_round),
        cmocka_unit_test(test_takes),
        cmocka_unit_test(test_refuses),
        cmocka_unit_test(test_as_programs_write),
        cmocka_unit_test(test_little_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
