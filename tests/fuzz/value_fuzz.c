/* value_fuzz.c - takes any bytes as a value. Its plain form must not be longer,
 * nor must the plain form of that. */
#include "util/text/value.h"

#include <string.h>

#include "tests/unit/assert_stub.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(struct bytes in, enum value_kind kind)
{
    char out[VALUE_BYTES_MAX + 1];
    char again[VALUE_BYTES_MAX + 1];
    size_t n = 0;
    size_t again_n = 0;
    if (value_plain(in, kind, out, &n) != NULL) {
        return;
    }
    ASSERT(n <= in.n);
    ASSERT(out[n] == '\0');
    /* Inner quotes are now at the ends and may not match, so a second refusal
     * is fine. */
    if (value_plain((struct bytes){(const uint8_t *)out, n}, kind, again,
                    &again_n) == NULL) {
        ASSERT(again_n <= n);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes in = {data,
                             size < VALUE_BYTES_MAX ? size : VALUE_BYTES_MAX};
    check(in, VALUE_ONE);
    check(in, VALUE_LIST);
    ASSERT(value_before_comment(in) <= in.n);
    return 0;
}
