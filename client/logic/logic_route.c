#include <stdio.h>
#include <string.h>

#include "client/logic/logic_route.h"
#include "util/backoff.h"
#include "util/text/address.h"
#include "util/text/digits.h"
#include "util/text/value.h"

static bool is_dormant(const struct route_endpoint *e)
{
    return e->learned && !e->up;
}

static bool is_backing_off(const struct route_endpoint *e, uint64_t now_ms)
{
    return is_dormant(e) || e->dials_slowly ||
           (!e->up && now_ms < e->not_before_ms);
}

static uint32_t find(const struct route *r, const char *address)
{
    size_t n = strlen(address) + 1;
    for (uint32_t i = 0; n <= ROUTE_ADDRESS_BYTES && i < r->endpoints_n; i++) {
        if (memcmp(r->endpoints[i].address, address, n) == 0) {
            return i;
        }
    }
    return ROUTE_NONE;
}

static bool is_port(const char *text, size_t n)
{
    const struct bytes digits = {(const uint8_t *)text, n};
    uint64_t port = 0;
    return n <= 5 && decimal_read_bytes(digits, 65535, &port) && port > 0;
}

/* Requires text on both sides of the last colon, with a port behind it. */
const char *route_fault(const char *text, size_t n)
{
    size_t colon = n;
    if (n == 0) {
        return "it is empty";
    }
    if (n >= ROUTE_ADDRESS_BYTES) {
        return "it is longer than 127 bytes";
    }
    for (size_t i = 0; i < n; i++) {
        if ((unsigned char)text[i] <= ' ' || text[i] == '/') {
            return "there is a blank, a control character or a / in it";
        }
        if (text[i] == ':') {
            colon = i;
        }
    }
    if (colon == n) {
        return "it has no port";
    }
    if (colon == 0) {
        return "it has no host";
    }
    return is_port(text + colon + 1, n - colon - 1)
               ? NULL
               : "the port must be from 1 to 65535";
}

/* Returns false if the list is full. */
static bool add(struct route *r, const char *text, size_t n)
{
    if (r->endpoints_n == ROUTE_ENDPOINTS_MAX) {
        return false;
    }
    struct route_endpoint *e = &r->endpoints[r->endpoints_n];
    *e = (struct route_endpoint){0};
    memcpy(e->address, text, n);
    r->endpoints_n++;
    return true;
}

/* Describes a wrong entry. Returns its number. */
static uint32_t complain(uint32_t entry, const char *text, const char *name,
                         char *error, size_t error_bytes)
{
    const size_t n = strlen(text);
    const int shown_n = (int)min_u64(n, ROUTE_ADDRESS_BYTES - 1);
    const char *fault = route_fault(text, n);
    if (fault == NULL) {
        (void)snprintf(error, error_bytes,
                       "%s: entry %u, \"%.*s\", is one too many: at most %d",
                       name, entry, shown_n, text, ROUTE_ENDPOINTS_MAX);
    } else {
        (void)snprintf(error, error_bytes,
                       "%s: entry %u, \"%.*s\", isn't HOST:PORT: %s", name,
                       entry, shown_n, text, fault);
    }
    return entry;
}

uint32_t route_init(struct route *r, const char *list, const char *name,
                    char *error, size_t error_bytes)
{
    ASSERT(r != NULL);
    ASSERT(list != NULL);
    struct route made = {.leader = ROUTE_NONE};
    const struct bytes written = {(const uint8_t *)list, strlen(list)};
    char text[VALUE_BYTES_MAX + 1];
    size_t left = 0;
    const char *wrong = written.n > VALUE_BYTES_MAX
                            ? "is too long for a list of addresses"
                            : value_plain(written, VALUE_LIST, text, &left);
    if (wrong != NULL) {
        (void)snprintf(error, error_bytes, "%s: %s", name, wrong);
        return 1;
    }
    uint32_t entry = 0;
    char *next = text;
    do {
        char *at = next;
        next = strchr(at, ',');
        if (next != NULL) {
            *next++ = '\0';
        }
        entry++;
        address_trim(at);
        const size_t n = strlen(at);
        const bool good = route_fault(at, n) == NULL;
        if (!good || (find(&made, at) == ROUTE_NONE && !add(&made, at, n))) {
            return complain(entry, at, name, error, error_bytes);
        }
    } while (next != NULL);
    made.configured_n = made.endpoints_n;
    *r = made;
    return 0;
}

uint32_t route_add(struct route *r, const char *address)
{
    ASSERT(address != NULL);
    size_t n = strlen(address);
    if (route_fault(address, n) != NULL) {
        return ROUTE_NONE;
    }
    uint32_t at = find(r, address);
    if (at != ROUTE_NONE) {
        r->endpoints[at].learned = false;
        return at;
    }
    return add(r, address, n) ? r->endpoints_n - 1 : ROUTE_NONE;
}

uint32_t route_learn(struct route *r, const char *address, uint32_t keep)
{
    const size_t n = strlen(address);
    uint32_t at = find(r, address);
    if (at != ROUTE_NONE || route_fault(address, n) != NULL) {
        return at;
    }
    if (r->endpoints_n < ROUTE_ENDPOINTS_MAX) {
        at = r->endpoints_n++;
    }
    for (uint32_t i = r->configured_n; i < r->endpoints_n; i++) {
        if (at == ROUTE_NONE && i != r->leader && (keep >> i & 1) == 0) {
            at = i;
        }
    }
    if (at != ROUTE_NONE) {
        r->endpoints[at] = (struct route_endpoint){.learned = true};
        memcpy(r->endpoints[at].address, address, n + 1);
    }
    return at;
}

static void pass_turn(struct route *r, uint32_t from)
{
    ASSERT(r->endpoints_n > 0);
    r->wants_others = true;
    /* The first endpoint is configured, so this ends. */
    while (is_dormant(&r->endpoints[r->turn])) {
        r->turn = (r->turn + 1) % r->endpoints_n;
    }
    if (r->turn == from) {
        r->turn = (r->turn + 1) % r->endpoints_n;
    }
}

/* The node can't be reached: it didn't answer, or the last dial failed. */
static bool is_lost(const struct route_endpoint *e, uint64_t now_ms)
{
    return now_ms < e->silent_until_ms || (!e->up && e->failures > 0);
}

/* The first node in turn that isn't backing off, or ROUTE_NONE. Without `all`,
 * only a node that may pass requests on. */
static uint32_t next_in_turn(const struct route *r, uint64_t now_ms, bool all)
{
    for (uint32_t i = 0; i < r->endpoints_n; i++) {
        uint32_t at = (r->turn + i) % r->endpoints_n;
        const struct route_endpoint *e = &r->endpoints[at];
        if (!is_backing_off(e, now_ms) &&
            (all || (at != r->leader && now_ms >= e->silent_until_ms))) {
            return at;
        }
    }
    return ROUTE_NONE;
}

uint32_t route_leader(const struct route *r, uint64_t now_ms)
{
    ASSERT(r->turn < r->endpoints_n);
    ASSERT(r->leader == ROUTE_NONE || r->leader < r->endpoints_n);
    if (r->leader != ROUTE_NONE && !is_lost(&r->endpoints[r->leader], now_ms)) {
        return r->leader;
    }
    uint32_t at = next_in_turn(r, now_ms, false);
    return at != ROUTE_NONE ? at : next_in_turn(r, now_ms, true);
}

bool route_passes_on(const struct route *r, uint32_t at)
{
    return r->leader != ROUTE_NONE && r->leader != at;
}

static bool is_wanted(const struct route *r, uint32_t at, route_set without,
                      uint64_t now_ms)
{
    return (without >> at & 1) == 0 &&
           now_ms >= r->endpoints[at].alone_until_ms;
}

uint32_t route_any(const struct route *r, route_set without, uint64_t now_ms)
{
    ASSERT(r->turn < r->endpoints_n);
    uint32_t open = ROUTE_NONE;
    uint32_t closed = ROUTE_NONE;
    uint32_t last = ROUTE_NONE;
    for (uint32_t i = 0; i <= r->endpoints_n; i++) {
        /* The leader comes first, unless the link to it is lost: then another
         * node may lead. */
        uint32_t at = i == 0 ? r->leader : (r->turn + i - 1) % r->endpoints_n;
        if (at == ROUTE_NONE ||
            (i == 0 && is_lost(&r->endpoints[at], now_ms))) {
            continue;
        }
        const struct route_endpoint *e = &r->endpoints[at];
        bool wanted = is_wanted(r, at, without, now_ms);
        if (wanted && e->up && now_ms >= e->silent_until_ms &&
            open == ROUTE_NONE) {
            open = at;
        } else if (wanted && !e->up && !is_backing_off(e, now_ms) &&
                   closed == ROUTE_NONE) {
            closed = at;
        } else if (e->up && last == ROUTE_NONE) {
            last = at;
        }
    }
    return open != ROUTE_NONE     ? open
           : closed != ROUTE_NONE ? closed
           : last != ROUTE_NONE   ? last
                                  : route_leader(r, now_ms);
}

bool route_has_other(const struct route *r, route_set without, uint64_t now_ms)
{
    for (uint32_t i = 0; i < r->endpoints_n; i++) {
        const struct route_endpoint *e = &r->endpoints[i];
        if (is_wanted(r, i, without, now_ms) && now_ms >= e->silent_until_ms &&
            !is_backing_off(e, now_ms)) {
            return true;
        }
    }
    return false;
}

void route_alone(struct route *r, uint32_t at, uint64_t now_ms)
{
    ASSERT(at < r->endpoints_n);
    r->endpoints[at].alone_until_ms = now_ms + ROUTE_ALONE_MS;
    pass_turn(r, at);
}

/* Looks for the node's number first: the address that it advertises may differ
 * from the configured one. */
static uint32_t find_node(struct route *r, uint32_t node, const char *address)
{
    ASSERT(address != NULL);
    for (uint32_t i = 0; node != 0 && i < r->endpoints_n; i++) {
        if (r->endpoints[i].node == node && r->endpoints[i].up) {
            return i;
        }
    }
    return route_add(r, address);
}

void route_hint(struct route *r, uint32_t from, uint32_t node,
                const char *address)
{
    ASSERT(from < r->endpoints_n);
    uint32_t at = find_node(r, node, address);
    /* A node that refuses a request and names itself as leader is confused: ask
     * the others. */
    if (at == ROUTE_NONE || at == from) {
        route_no_leader(r, from);
        return;
    }
    r->leader = at;
    if (is_lost(&r->endpoints[at], 0)) {
        pass_turn(r, from); /* `from` couldn't pass the request on */
    }
}

void route_passed_on(struct route *r, uint32_t from, uint32_t node,
                     const char *address)
{
    ASSERT(from < r->endpoints_n);
    uint32_t at = find_node(r, node, address);
    r->leader = at != from ? at : ROUTE_NONE;
    r->turn = from;
}

void route_no_leader(struct route *r, uint32_t from)
{
    ASSERT(from < r->endpoints_n);
    ASSERT(r->endpoints_n > 0);
    if (r->leader == from) {
        r->leader = ROUTE_NONE;
    }
    pass_turn(r, from);
}

void route_is_leader(struct route *r, uint32_t from)
{
    ASSERT(from < r->endpoints_n);
    r->leader = from;
    r->turn = from;
    r->endpoints[from].alone_until_ms = 0;
}

void route_dials_slowly(struct route *r, uint32_t at)
{
    ASSERT(at < r->endpoints_n);
    ASSERT(!r->endpoints[at].up);
    r->endpoints[at].dials_slowly = true;
}

void route_up(struct route *r, uint32_t at, uint32_t node)
{
    ASSERT(at < r->endpoints_n);
    struct route_endpoint *e = &r->endpoints[at];
    e->up = true;
    e->dials_slowly = false;
    e->silent_until_ms = 0;
    e->failures = 0;
    e->node = node;
    if (e->learned && !r->endpoints[r->turn].up) {
        r->turn = at;
    }
    /* If the client's own network was down, the other nodes are reachable
     * again, too. */
    for (uint32_t i = 0; i < r->endpoints_n; i++) {
        r->endpoints[i].not_before_ms = 0;
    }
}

void route_down(struct route *r, uint32_t at, uint64_t now_ms, uint32_t random)
{
    ASSERT(at < r->endpoints_n);
    struct route_endpoint *e = &r->endpoints[at];
    const struct backoff redial = {ROUTE_BACKOFF_MIN_MS, ROUTE_BACKOFF_MAX_MS};
    e->not_before_ms =
        now_ms + backoff_spread_ms(redial, ++e->failures, random);
    e->dials_slowly = false;
    if (is_dormant(e)) {
        return; /* a failed dial must not cause the next one */
    }
    e->up = false;
    e->silent_until_ms = 0;
    pass_turn(r, at);
}

void route_silent(struct route *r, uint32_t at, uint64_t now_ms)
{
    ASSERT(at < r->endpoints_n);
    r->endpoints[at].silent_until_ms = now_ms + ROUTE_SILENT_MS;
    pass_turn(r, at);
}

void route_heard(struct route *r, uint32_t at)
{
    ASSERT(at < r->endpoints_n);
    r->endpoints[at].silent_until_ms = 0;
}

uint64_t route_wake_ms(const struct route *r, uint64_t now_ms)
{
    ASSERT(r->endpoints_n > 0);
    uint64_t wake = UINT64_MAX;
    for (uint32_t i = 0; i < r->endpoints_n; i++) {
        const struct route_endpoint *e = &r->endpoints[i];
        if (!e->learned && !e->dials_slowly && is_backing_off(e, now_ms)) {
            wake = min_u64(wake, e->not_before_ms);
        }
    }
    return wake;
}
