/* relay_cluster_test.c - tests how a relay's turn takes libbaton's events. The
 * node never answers; the test puts the events into the clients' queues. */
#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "client/client.h"
#include "relay/cluster.h"
#include "tests/unit/hub_kit.h"

#define ROWS 20000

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

static void push_rows(struct baton *b)
{
    const Pb__SessionInfo row = PB__SESSION_INFO__INIT;
    for (int i = 0; i < ROWS; i++) {
        struct event_node *n = event_make(BATON_WATCH_SESSION);
        event_set_raw(n, RAW_SESSION, &row.base);
        push(b, n);
    }
}

static uint32_t events_n(struct baton *b)
{
    (void)pthread_mutex_lock(&b->lock);
    const uint32_t n = b->events.n;
    (void)pthread_mutex_unlock(&b->lock);
    return n;
}

/* Answers, grants and news of the lease share a queue. */
static void a_namespaces_state_delays_no_answer(void **state)
{
    (void)state;
    static struct kit k;
    char address[32];
    const int node = open_silent_node(address);
    kit_open(&k, &(struct hub_options){.connections_max = 1});
    const struct cluster_options o = {.baton = open_client(address),
                                      .watcher = open_client(address),
                                      .hub = k.hub};
    struct cluster *c = cluster_open(&o);
    (void)kit_hello(&k, &(struct kit_hello){"alice", "laptop", NULL, 0});
    cluster_turn(c, k.now_ms);
    assert_int_equal(o.baton->watchers_n + o.watcher->watchers_n, 1);
    struct baton *watching = o.baton->watchers_n > 0 ? o.baton : o.watcher;
    push_rows(watching);
    struct event_node *lease = event_make(BATON_LEASE_OPENED);
    lease->event.session = 7;
    push(o.baton, lease);
    cluster_turn(c, k.now_ms);
    assert_int_equal(cluster_lease(c), 7);
    assert_in_range(events_n(watching), ROWS * 9 / 10, ROWS - 1);
    for (int i = 0; i < ROWS / 100; i++) {
        cluster_turn(c, k.now_ms);
    }
    assert_int_equal(events_n(watching), 0);
    cluster_close(c);
    (void)baton_close(o.baton, BATON_LEAVE_ABANDON, 0);
    (void)baton_close(o.watcher, BATON_LEAVE_ABANDON, 0);
    kit_close(&k);
    (void)close(node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_namespaces_state_delays_no_answer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
