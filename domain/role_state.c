#include "domain/role_state.h"

#include <string.h>

#define HEAD       "{\"device\":"
#define HEAD_BYTES (sizeof HEAD - 1)

static_assert(HEAD_BYTES + 1 == ROLE_STATE_ENVELOPE_BYTES, "and a brace");

struct bytes role_state_wrap(struct bytes json, uint8_t *out)
{
    ASSERT(json.n > 0);
    memcpy(out, HEAD, HEAD_BYTES);
    memcpy(out + HEAD_BYTES, json.data, json.n);
    out[HEAD_BYTES + json.n] = '}';
    return (struct bytes){out, json.n + ROLE_STATE_ENVELOPE_BYTES};
}

struct bytes role_state_content(struct bytes stored)
{
    if (stored.n < ROLE_STATE_ENVELOPE_BYTES ||
        memcmp(stored.data, HEAD, HEAD_BYTES) != 0 ||
        stored.data[stored.n - 1] != '}') {
        return (struct bytes){(const uint8_t *)"", 0};
    }
    return (struct bytes){stored.data + HEAD_BYTES,
                          stored.n - ROLE_STATE_ENVELOPE_BYTES};
}
