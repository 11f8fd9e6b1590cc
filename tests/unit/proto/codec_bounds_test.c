/* codec_bounds_test.c - encodes every message type into every buffer that is
 * too small for it. The time grows with the square of a message's size, so the
 * test detects an overflow itself, and needs no sanitizer. */
#include "proto/codec.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/assert_stub.h"
#include "tests/unit/proto/fill.h"

#define MESSAGE_BYTES_MAX (256u << 10)
#define GUARD_BYTES       256

static alignas(ARENA_ALIGN) uint8_t filled_memory[MESSAGE_BYTES_MAX];
static uint8_t buffer[GUARD_BYTES + MESSAGE_BYTES_MAX + GUARD_BYTES];

/* Fails if the encoder changes a byte on either side of its output. */
static size_t encode_between_guards(const ProtobufCMessage *m, size_t capacity)
{
    uint8_t guard[GUARD_BYTES];
    uint8_t *out = buffer + GUARD_BYTES;
    memset(guard, 0xA5, sizeof guard);
    memcpy(buffer, guard, sizeof guard);
    memcpy(out + capacity, guard, sizeof guard);
    const size_t n = codec_encode(m, out, capacity);
    assert_memory_equal(buffer, guard, sizeof guard);
    assert_memory_equal(out + capacity, guard, sizeof guard);
    return n;
}

static void test_encodes_only_if_it_fits(void **state)
{
    (void)state;
    const struct fill_types all = fill_types_all();
    for (size_t i = 0; i < all.n; i++) {
        struct arena a;
        arena_init(&a, filled_memory, sizeof filled_memory);
        const ProtobufCMessage *m = fill_message(all.types[i], 0, &a);
        const size_t n = codec_size(m);
        assert_in_range(n, 0, MESSAGE_BYTES_MAX);
        for (size_t capacity = 0; capacity < n; capacity++) {
            assert_int_equal(encode_between_guards(m, capacity), 0);
        }
        assert_int_equal(encode_between_guards(m, n), n);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_encodes_only_if_it_fits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
