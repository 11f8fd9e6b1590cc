/* text_fuzz.c - takes any bytes as a text file. Its plain form must be
 * well-formed, without byte order mark or carriage returns, and its own plain
 * form. */
#include "util/text/text.h"

#include <stdlib.h>
#include <string.h>

#include "tests/unit/assert_stub.h"
#include "util/text/utf8.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_plain(struct bytes text)
{
    ASSERT(text.n == 0 || text.data[text.n - 1] == '\n');
    ASSERT(memchr(text.data, '\r', text.n) == NULL);
    while (text.n > 0) {
        uint32_t point = 0;
        const size_t n = utf8_next(text, &point);
        ASSERT(n > 0);
        ASSERT(point >= 0x20 || point == '\n' || point == '\t');
        ASSERT(point != 0xFEFF);
        text = (struct bytes){text.data + n, text.n - n};
    }
}

static void check(struct bytes in, enum text_form form)
{
    struct text_wrong wrong;
    size_t n = 0;
    size_t again_n = 0;
    char *out = malloc(TEXT_ROOM(in.n));
    ASSERT(out != NULL);
    if (text_plain(in, form, out, &n, &wrong)) {
        const struct bytes text = {(const uint8_t *)out, n};
        char *again = malloc(TEXT_ROOM(n));
        ASSERT(again != NULL);
        check_plain(text);
        ASSERT(text_plain(text, TEXT_STRICT, again, &again_n, &wrong));
        ASSERT(again_n == n);
        ASSERT(memcmp(again, out, n) == 0);
        free(again);
    } else {
        ASSERT(wrong.line > 0 && wrong.column > 0 && wrong.reason[0] != '\0');
    }
    free(out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    check((struct bytes){data, size}, TEXT_STRICT);
    check((struct bytes){data, size}, TEXT_COMMENTED);
    return 0;
}
