/* relay_cluster_test.c - tests how a relay's turn takes libbaton's events. The
 * node never answers; the test puts the events into the client's queue. */
#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "client/client.h"
#include "client/system.h"
#include "relay/cluster/cluster.h"
#include "relay/hub/hub_state.h"
#include "tests/unit/relay/hub/hub_kit.h"

#define HOUR_MS    3600000u
#define ENDLESS_US (1000ull * HOUR_MS)

/* Returns the listening socket. */
static int open_silent_node(char out_address[32])
{
    struct sockaddr_in at = {.sin_family = AF_INET,
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t n = sizeof at;
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_true(fd >= 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&at, n), 0);
    assert_int_equal(listen(fd, 8), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&at, &n), 0);
    (void)snprintf(out_address, 32, "127.0.0.1:%u", ntohs(at.sin_port));
    return fd;
}

static struct baton *open_client(const char *address)
{
    const struct baton_options o = {.endpoints = address, .without_json = true};
    const struct baton_place place = {.cluster_map = "", .token_file = ""};
    struct baton *b = NULL;
    assert_int_equal(baton_open_for(&o, &place, &b, NULL, 0), BATON_OK);
    return b;
}

static void push(struct baton *b, struct event_node *n)
{
    (void)pthread_mutex_lock(&b->lock);
    event_push(b, n);
    (void)pthread_mutex_unlock(&b->lock);
}

struct rig {
    struct kit k;
    int node;
    struct cluster_options o;
    struct cluster *c;
};

/* Without a slice, a turn takes one event. */
static void turn(const struct rig *r, uint64_t slice_us)
{
    cluster_take(r->c, (struct slice){r->k.now_ms, slice_us});
}

static int set_up(void **state)
{
    struct rig *r = calloc(1, sizeof *r);
    char address[32];
    assert_non_null(r);
    r->node = open_silent_node(address);
    kit_open(&r->k, &(struct hub_options){.connections_max = 1});
    r->o = (struct cluster_options){.baton = open_client(address),
                                    .hub = r->k.hub};
    r->c = cluster_open(&r->o);
    *state = r;
    return 0;
}

static int tear_down(void **state)
{
    struct rig *r = *state;
    cluster_close(r->c);
    (void)baton_close(r->o.baton, BATON_LEAVE_ABANDON, 0);
    kit_close(&r->k);
    (void)close(r->node);
    free(r);
    return 0;
}

static void push_some(const struct rig *r, enum baton_event_type type, int n)
{
    for (int i = 0; i < n; i++) {
        push(r->o.baton, event_make(type));
    }
}

static void set_right(const struct rig *r, uint64_t ms)
{
    r->o.baton->deadline_ms = client_now_ms() + ms;
}

static uint64_t hubs_right_ms(const struct rig *r)
{
    return r->k.hub->right_until_ms - r->k.now_ms;
}

/* Tabs of the old lease would lead under the new lease's right, beside their
 * successors, until the hub gets the events that end their sessions. */
static void a_new_right_waits_for_the_events_before_it(void **state)
{
    const struct rig *r = *state;
    set_right(r, HOUR_MS);
    turn(r, 0);
    assert_true(hubs_right_ms(r) > 0);
    push_some(r, BATON_LEASE_ENDED, 1);
    push_some(r, BATON_SESSION_CLOSED, 100);
    push_some(r, BATON_LEASE_OPENED, 1);
    set_right(r, 2 * HOUR_MS);
    for (int i = 0; i < 101; i++) {
        turn(r, 0);
        assert_int_equal(hubs_right_ms(r), 0);
    }
    turn(r, 0);
    assert_true(hubs_right_ms(r) > HOUR_MS);
}

static void renewals_pass_a_queue_that_never_empties(void **state)
{
    const struct rig *r = *state;
    push_some(r, BATON_SESSION_CLOSED, 10);
    for (uint64_t hours = 1; hours < 4; hours++) {
        set_right(r, hours * HOUR_MS);
        for (int i = 0; i < 25; i++) {
            push_some(r, BATON_SESSION_CLOSED, 1);
            turn(r, 0);
        }
        assert_true(hubs_right_ms(r) > (hours - 1) * HOUR_MS);
    }
    set_right(r, 0);
    turn(r, 0);
    assert_int_equal(hubs_right_ms(r), 0);
}

int main(void)
{
#define FLOW(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        FLOW(a_new_right_waits_for_the_events_before_it),
        FLOW(renewals_pass_a_queue_that_never_empties),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
