/* forwarded.c - finds the client's address in X-Forwarded-For or Forwarded, for
 * the edge's rate limits. forwarded.h says which entry can be trusted. */
#include "relay/edge/forwarded.h"

#include <string.h>

#include "transport/http/http_request.h"

/* Some proxies append a port, and then put IPv6 addresses into brackets.
 * Without brackets, a second colon means an IPv6 address that has no port. */
static struct bytes without_port(struct bytes a)
{
    if (a.n > 0 && a.data[0] == '[') {
        struct bytes rest = {a.data + 1, a.n - 1};
        return http_take_item(&rest, ']');
    }
    struct bytes rest = a;
    const struct bytes host = http_take_item(&rest, ':');
    return rest.n == 0 || memchr(rest.data, ':', rest.n) == NULL ? host : a;
}

/* In Forwarded, the address is the parameter for=. X-Forwarded-For has only the
 * address. Both may be in quotes. */
static struct bytes address_in(struct bytes element)
{
    struct bytes address = element;
    while (element.n > 0) {
        struct bytes value = http_take_item(&element, ';');
        if (http_is_word(http_take_item(&value, '='), "for")) {
            address = value;
            break;
        }
    }
    /* If the address is quoted, the text before the first quote is empty. */
    const struct bytes unquoted = http_take_item(&address, '"');
    return unquoted.n > 0 ? unquoted : http_take_item(&address, '"');
}

struct bytes forwarded_client(struct bytes list, uint32_t n)
{
    struct bytes element = list;
    ASSERT(n > 0);
    for (uint32_t i = 0; i < n; i++) {
        const uint8_t *comma =
            list.n == 0 ? NULL : memrchr(list.data, ',', list.n);
        if (comma == NULL) {
            element = list;
            break;
        }
        const size_t before = (size_t)(comma - list.data);
        element = (struct bytes){comma + 1, list.n - before - 1};
        list.n = before;
    }
    return without_port(address_in(element));
}
