/* client_route_test.c - tests which node libbaton asks. Time is an argument. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "client/logic/logic_route.h"
#include "tests/unit/assert_stub.h"

#define BAD_PORT "isn't HOST:PORT: the port must be from 1 to 65535"
#define BAD_BYTE                                                               \
    "isn't HOST:PORT: there is a blank, a control character or a / in it"
#define A4(host) host ":1," host ":2," host ":3," host ":4,"

static void route_lists(void **state)
{
    (void)state;
    static const struct {
        const char *list;
        uint32_t wrong; /* number of the bad item; 0: the list is valid */
        uint32_t n;
        const char *said;
    } rows[] = {
        {"127.0.0.1:7201", 0, 1, ""},
        {"a:1,b:2,c:65535", 0, 3, ""},
        {"[::1]:7201", 0, 1, ""},
        {"", 1, 0, "list: entry 1, \"\", isn't HOST:PORT: it is empty"},
        {"a:1,,b:2,", 0, 2, ""},
        {" a:1, \"b:2\"\n", 0, 2, ""},
        {"http://a:1/,tcp://b:2", 0, 2, ""},
        {"a:1,b:2,a:1", 0, 2, ""},
        {"\"a:1", 1, 0,
         "list: begins with a quote that isn't closed at the end"},
        {"a", 1, 0, "list: entry 1, \"a\", isn't HOST:PORT: it has no port"},
        {":1", 1, 0, "list: entry 1, \":1\", isn't HOST:PORT: it has no host"},
        {"a:", 1, 0, "list: entry 1, \"a:\", " BAD_PORT},
        {"a:0", 1, 0, "list: entry 1, \"a:0\", " BAD_PORT},
        {"a:65536", 1, 0, "list: entry 1, \"a:65536\", " BAD_PORT},
        {"a:1x", 1, 0, "list: entry 1, \"a:1x\", " BAD_PORT},
        {"a:4294967297", 1, 0, "list: entry 1, \"a:4294967297\", " BAD_PORT},
        {"a:1,b :2", 2, 0, "list: entry 2, \"b :2\", " BAD_BYTE},
        {"https://a:1", 1, 0, "list: entry 1, \"https://a:1\", " BAD_BYTE},
        {A4("a") A4("c") A4("d") A4("e") "b:2", 17, 0,
         "list: entry 17, \"b:2\", is one too many: at most 16"},
    };
    for (size_t i = 0; i < countof(rows); i++) {
        struct route r = {.endpoints_n = 9};
        char error[200] = "";
        assert_int_equal(
            route_init(&r, rows[i].list, "list", error, sizeof error),
            rows[i].wrong);
        assert_int_equal(r.endpoints_n, rows[i].wrong != 0 ? 9 : rows[i].n);
        assert_string_equal(error, rows[i].said);
    }
}

static struct route three(void)
{
    struct route r;
    char error[200];
    assert_int_equal(route_init(&r, "a:1,b:2,c:3", "list", error, sizeof error),
                     0);
    return r;
}

static void route_takes_turns(void **state)
{
    (void)state;
    struct route r = three();
    assert_int_equal(route_leader(&r, 0), 0);
    route_no_leader(&r, 0);
    assert_int_equal(route_leader(&r, 0), 1);
    route_no_leader(&r, 1);
    assert_int_equal(route_leader(&r, 0), 2);
    route_no_leader(&r, 2);
    assert_int_equal(route_leader(&r, 0), 0);
}

static void route_follows_hints(void **state)
{
    (void)state;
    struct route r = three();
    route_hint(&r, 0, 3, "c:3");
    assert_int_equal(route_leader(&r, 0), 2);
    /* A node that the client didn't know. */
    route_hint(&r, 2, 4, "d:4");
    assert_int_equal(r.endpoints_n, 4);
    assert_int_equal(route_leader(&r, 0), 3);
    /* Found by its number, though it gives another address. */
    route_up(&r, 1, 2);
    route_hint(&r, 3, 2, "elsewhere:9");
    assert_int_equal(route_leader(&r, 0), 1);
    assert_int_equal(r.endpoints_n, 4);
    /* An invalid hint counts as none. */
    route_hint(&r, 1, 0, "not an address");
    assert_int_equal(r.leader, ROUTE_NONE);
    /* The node names itself as the leader, but refuses. */
    route_is_leader(&r, 1);
    route_hint(&r, 1, 2, "elsewhere:9");
    assert_int_equal(r.leader, ROUTE_NONE);
    assert_int_not_equal(route_leader(&r, 0), 1);
}

static void route_backs_off(void **state)
{
    (void)state;
    struct route r = three();
    route_is_leader(&r, 0);
    route_down(&r, 0, 1000, 0);
    assert_int_equal(route_leader(&r, 1000), 1);
    route_down(&r, 1, 1000, 0);
    route_down(&r, 2, 1000, 0);
    assert_int_equal(route_leader(&r, 1000), ROUTE_NONE);
    assert_int_equal(route_wake_ms(&r, 1000), 1025);
    assert_int_not_equal(route_leader(&r, 1025), ROUTE_NONE);
    uint64_t longest = 0;
    for (uint32_t i = 0; i < 20; i++) {
        route_down(&r, 0, 2000, i * 977);
        longest = max_u64(longest, r.endpoints[0].not_before_ms - 2000);
    }
    assert_in_range(longest, ROUTE_BACKOFF_MAX_MS / 2, ROUTE_BACKOFF_MAX_MS);
    route_up(&r, 0, 1);
    assert_int_equal(route_any(&r, 0, 2000), 0);
}

/* Other nodes forward requests until the client reaches the leader. */
static void route_goes_around(void **state)
{
    (void)state;
    struct route r = three();
    for (uint32_t i = 0; i < 3; i++) {
        route_up(&r, i, i + 1);
    }
    route_is_leader(&r, 0);
    assert_false(route_passes_on(&r, 0));
    route_silent(&r, 0, 1000);
    assert_int_equal(route_leader(&r, 1000), 1);
    assert_true(route_passes_on(&r, 1));
    /* This node can't reach the leader either. */
    route_hint(&r, 1, 1, "a:1");
    assert_int_equal(route_leader(&r, 1000), 2);
    route_passed_on(&r, 2, 1, "a:1");
    assert_int_equal(route_leader(&r, 1000), 2);
    assert_true(route_passes_on(&r, 2));
    route_heard(&r, 0);
    assert_int_equal(route_leader(&r, 1000), 0);
    /* After a broken stream, the same holds until there is a new one. */
    route_down(&r, 0, 1000, 0);
    assert_int_equal(route_leader(&r, 9000), 2);
    route_up(&r, 0, 1);
    assert_int_equal(route_leader(&r, 9000), 0);
    /* A silent node is tried again after a while, or none might be left. */
    route_silent(&r, 0, 9000);
    assert_int_equal(route_leader(&r, 9000 + ROUTE_SILENT_MS), 0);
}

/* A node that passed a request on names the leader, too. */
static void route_learns_the_leader_on_the_way(void **state)
{
    (void)state;
    struct route r = three();
    for (uint32_t i = 0; i < 3; i++) {
        route_up(&r, i, i + 1);
    }
    route_passed_on(&r, 2, 2, "b:2");
    assert_int_equal(route_leader(&r, 1000), 1);
    /* While the leader doesn't answer, the way that worked is used again. */
    route_silent(&r, 1, 1000);
    assert_int_equal(route_leader(&r, 1000), 2);
}

static void route_finds_a_node_with_the_answer(void **state)
{
    (void)state;
    struct route r = three();
    route_up(&r, 0, 1);
    route_is_leader(&r, 0);
    assert_int_equal(route_any(&r, 0, 1000), 0);
    assert_int_equal(route_any(&r, 1u << 0, 1000), 1);
    assert_true(route_has_other(&r, 1u << 0, 1000));
    route_down(&r, 1, 1000, 0);
    assert_int_equal(route_any(&r, 1u << 0, 1000), 2);
    assert_false(route_has_other(&r, 1u << 0 | 1u << 2, 1000));
    /* After its backoff, it's worth another attempt. */
    const uint64_t later_ms = route_wake_ms(&r, 1000);
    assert_true(route_has_other(&r, 1u << 0 | 1u << 2, later_ms));
    assert_int_equal(route_any(&r, 1u << 0 | 1u << 2, later_ms), 1);
    /* The node has no contact to a leader. */
    route_alone(&r, 0, 1000);
    assert_int_equal(route_any(&r, 0, 1000), 2);
    route_alone(&r, 2, 1000);
    assert_false(route_has_other(&r, 0, 1000));
    assert_int_equal(route_any(&r, 0, 1000), 0);
    assert_true(route_has_other(&r, 0, 1000 + ROUTE_ALONE_MS));
    /* A node that answers as the leader is no longer alone. */
    route_is_leader(&r, 2);
    assert_int_equal(route_any(&r, 0, 1000), 2);
}

static void route_never_waits_for_a_learned_address(void **state)
{
    (void)state;
    struct route r;
    assert_int_equal(route_init(&r, "a:1", "", NULL, 0), 0);
    assert_int_equal(route_learn(&r, "a:1", 0), 0);
    assert_int_equal(route_learn(&r, "b:1", 0), 1);
    assert_int_equal(route_learn(&r, "c:1", 0), 2);
    route_down(&r, 1, 1000, 0);
    assert_false(r.wants_others);
    route_down(&r, 0, 1000, 0);
    assert_true(r.wants_others);
    assert_int_equal(route_any(&r, 0, 1000), ROUTE_NONE);
    assert_int_equal(route_leader(&r, route_wake_ms(&r, 1000)), 0);
    route_up(&r, 2, 3);
    assert_int_equal(route_leader(&r, 1000), 2);
    /* The turn passes over the address that isn't up. */
    for (int i = 0; i < 2; i++) {
        route_no_leader(&r, 2);
        assert_int_equal(route_leader(&r, 1000), 0);
        route_no_leader(&r, 0);
        assert_int_equal(route_leader(&r, 1000), 2);
    }
}

static void route_keeps_configured_endpoints(void **state)
{
    (void)state;
    struct route r;
    assert_int_equal(
        route_init(&r, A4("a") A4("b") A4("c") "d:1,d:2,d:3", "", NULL, 0), 0);
    assert_int_equal(route_learn(&r, "e:1", 0), 15);
    assert_int_equal(route_learn(&r, "f:1", 1u << 15), ROUTE_NONE);
    assert_int_equal(route_learn(&r, "no port", 0), ROUTE_NONE);
    assert_int_equal(route_learn(&r, "f:1", 0), 15);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(route_lists),
        cmocka_unit_test(route_takes_turns),
        cmocka_unit_test(route_follows_hints),
        cmocka_unit_test(route_backs_off),
        cmocka_unit_test(route_goes_around),
        cmocka_unit_test(route_learns_the_leader_on_the_way),
        cmocka_unit_test(route_finds_a_node_with_the_answer),
        cmocka_unit_test(route_never_waits_for_a_learned_address),
        cmocka_unit_test(route_keeps_configured_endpoints),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
