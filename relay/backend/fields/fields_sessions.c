/* The fields of /v1/sessions. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/text/digits.h"
#include "relay/backend/fields/fields.h"

#define SESSION_TTL_MIN_MS 1000
#define SESSION_TTL_MAX_MS 600000
#define PRIORITY_MAX       100

static bool is_handle(struct bytes text, struct api_request *r)
{
    static const char hex[] = "0123456789abcdef";
    const char *at = (const char *)text.data;
    const size_t id_n = at == NULL ? 0 : strspn(at, "0123456789");
    if (id_n == 0 || text.n != id_n + 1 + 2 * sizeof r->secret ||
        at[id_n] != '.' || strspn(at + id_n + 1, hex) != 2 * sizeof r->secret) {
        return false;
    }
    r->session = strtoull(at, NULL, 10);
    return r->session != 0 &&
           hex_read(r->secret, at + id_n + 1, sizeof r->secret);
}

bool fields_of_session(const struct request_reading *g, struct api_request *r)
{
    const double priority = json_number_value(g->values[F_PRIORITY]);
    const bool in_range = priority >= -PRIORITY_MAX && priority <= PRIORITY_MAX;
    r->priority = in_range ? (int32_t)priority : 0;
    if (field_given(g, F_PRIORITY) &&
        (!json_is_number(g->values[F_PRIORITY]) || r->priority != priority)) {
        return fields_wrong(
            g, "priority: expected a whole number from -100 to 100");
    }
    if (r->op == OP_OPEN && field_given(g, F_TTL_MS) &&
        (r->ttl_ms < SESSION_TTL_MIN_MS || r->ttl_ms > SESSION_TTL_MAX_MS)) {
        return fields_wrong(g, "ttl_ms: expected %d to %d", SESSION_TTL_MIN_MS,
                            SESSION_TTL_MAX_MS);
    }
    return !field_given(g, F_SESSION) ||
           is_handle(value_string(g->values[F_SESSION]), r) ||
           fields_wrong(g,
                        "session: expected the string from the answer to open");
}

void request_handle(const struct api_request *r, char out[REQUEST_HANDLE_BYTES])
{
    char *at = out + snprintf(out, REQUEST_HANDLE_BYTES, "%llu.",
                              (unsigned long long)r->session);
    hex_write(at, r->secret, sizeof r->secret);
}
