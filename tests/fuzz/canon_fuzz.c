/* canon_fuzz.c - takes any bytes as a name. The canonical form must fit the
 * limit and be its own canonical form. A refusal must have a printable
 * reason. */
#include <string.h>

#include "domain/canon.h"
#include "proto/protocol.h"
#include "tests/unit/assert_stub.h"
#include "util/text/utf8.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

typedef struct bytes (*canon)(struct bytes in, struct canon_buffer room,
                              struct canon_fault *out_fault);

static void check(canon to_form, struct bytes in, size_t least)
{
    uint8_t once[NAME_BYTES_MAX + 1];
    uint8_t twice[NAME_BYTES_MAX + 1];
    char why[CANON_FAULT_BYTES];
    struct canon_fault fault;
    const struct bytes form =
        to_form(in, (struct canon_buffer){once, sizeof once}, &fault);
    if (form.data == NULL) {
        const size_t n = canon_fault_text(fault, why, sizeof why);
        ASSERT(
            n == strlen(why) &&
            utf8_is_text((struct bytes){(const uint8_t *)why, n}, sizeof why));
        ASSERT(fault.at <= in.n);
        return;
    }
    ASSERT(form.n >= least && form.n <= NAME_BYTES_MAX);
    ASSERT(utf8_is_text(form, NAME_BYTES_MAX));
    const struct bytes again =
        to_form(form, (struct canon_buffer){twice, sizeof twice}, &fault);
    ASSERT(again.n == form.n);
    ASSERT(form.n == 0 || memcmp(again.data, form.data, form.n) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes in = {data, size};
    check(canon_name, in, 1);
    check(canon_text, in, 0);
    return 0;
}
