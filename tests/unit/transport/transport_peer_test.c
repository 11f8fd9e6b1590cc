#include "tests/unit/transport/transport_harness.h"

/* --- two nodes ------------------------------------------------------------ */

static struct transport_peer peer_at(uint32_t node, uint16_t port)
{
    struct transport_peer p = {.node = node};
    (void)snprintf(p.address, sizeof p.address, "127.0.0.1:%u", port);
    return p;
}

static void know(struct node *n, const struct node *other)
{
    struct transport_peer p =
        peer_at(other->o.node, transport_peer_port(other->t));
    transport_set_peers(n->t, &p, 1);
}

static void two_nodes(struct node *a, struct node *b)
{
    node_options(a, 1);
    node_options(b, 2);
    a->also = b;
    node_open(a);
    node_open(b);
    know(a, b);
    know(b, a);
}

static bool say(struct node *n, uint32_t to, const char *text)
{
    bool sent = transport_peer_send(
        n->t, to, (struct bytes){(const uint8_t *)text, strlen(text)});
    transport_flush(n->t);
    return sent;
}

static void peers_find_each_other(void **state)
{
    (void)state;
    struct node a;
    struct node b;
    two_nodes(&a, &b);
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_UP] == 1 && b.n[TRANSPORT_PEER_UP] == 1 &&
                     a.n[TRANSPORT_PEER_HELLO] == 1 &&
                     b.n[TRANSPORT_PEER_HELLO] == 1);
    assert_int_equal(a.peer, 2);
    assert_int_equal(a.incarnation, 102);
    assert_int_equal(a.boot, 7);
    assert_int_equal(b.peer, 1);
    assert_true(say(&a, 2, "append"));
    WAIT_FOR(&a, b.n[TRANSPORT_PEER_FRAME] == 1);
    assert_int_equal(b.body_n, 6);
    assert_memory_equal(b.body, "append", 6);
    assert_false(say(&a, 3, "nobody"));
    assert_false(say(&a, 1, "ourselves"));
    struct transport_stats s;
    transport_stats(a.t, &s);
    assert_int_equal(s.peers_connected, 1);
    node_close(&a);
    WAIT_FOR(&b, b.n[TRANSPORT_PEER_DOWN] == 1);
    assert_false(say(&b, 1, "gone"));
    node_close(&b);
}

static void largest_frame(void **state)
{
    (void)state;
    struct node a;
    struct node b;
    two_nodes(&a, &b);
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_UP] == 1);
    uint8_t *body = malloc(FRAME_PEER_BYTES_MAX);
    assert_non_null(body);
    for (size_t i = 0; i < FRAME_PEER_BYTES_MAX; i++) {
        body[i] = (uint8_t)(i * 31 >> 5);
    }
    struct bytes whole = {body, FRAME_PEER_BYTES_MAX};
    assert_true(transport_peer_send(a.t, 2, whole));
    assert_true(transport_peer_send(a.t, 2, (struct bytes){body, 1}));
    transport_flush(a.t);
    WAIT_FOR(&a, b.n[TRANSPORT_PEER_FRAME] >= 1);
    if (b.n[TRANSPORT_PEER_FRAME] == 1) {
        assert_int_equal(b.body_n, whole.n);
        assert_memory_equal(b.body, body, whole.n);
    }
    WAIT_FOR(&a, b.n[TRANSPORT_PEER_FRAME] == 2);
    assert_int_equal(b.body_sum, whole.n + 1);
    free(body);
    node_close(&a);
    node_close(&b);
}

/* --- reconnect ------------------------------------------------------------ */

static void peer_starts_later_and_restarts(void **state)
{
    (void)state;
    struct node a;
    struct node b;
    node_options(&a, 1);
    node_options(&b, 2);
    a.also = &b;
    /* Find a free port for b. */
    node_open(&b);
    uint16_t port = transport_peer_port(b.t);
    node_close(&b);
    char listen[32];
    (void)snprintf(listen, sizeof listen, "127.0.0.1:%u", port);
    b.o.peer_listen = listen;

    node_open(&a);
    struct transport_peer p = peer_at(2, port);
    transport_set_peers(a.t, &p, 1);
    struct transport_stats s;
    WAIT_FOR(&a, (transport_stats(a.t, &s), s.peer_dials >= 3));
    assert_int_equal(a.n[TRANSPORT_PEER_UP], 0);
    assert_non_null(strstr(a.log, "peer_unreachable node=2"));
    for (uint64_t i = 1; i <= 3; i++) {
        b.o.boot = 10 + i;
        node_open(&b);
        WAIT_FOR(&a, a.n[TRANSPORT_PEER_UP] == i);
        if (i == 1) {
            assert_non_null(strstr(a.log, " away_ms="));
        }
        assert_int_equal(a.boot, 10 + i);
        assert_true(say(&a, 2, "again"));
        WAIT_FOR(&a, b.n[TRANSPORT_PEER_FRAME] == i);
        node_close(&b);
        WAIT_FOR(&a, a.n[TRANSPORT_PEER_DOWN] == i);
        assert_false(say(&a, 2, "gone"));
    }
    node_close(&a);
}

/* A restarted node sends a Hello, so that its peers dial it again without
 * delay. */
static void hello_hurries_the_redial(void **state)
{
    (void)state;
    struct node a;
    struct node b;
    two_nodes(&a, &b);
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_UP] == 1 && b.n[TRANSPORT_PEER_UP] == 1);
    char listen[32];
    (void)snprintf(listen, sizeof listen, "127.0.0.1:%u",
                   transport_peer_port(b.t));
    node_close(&b);
    struct transport_stats s;
    transport_stats(a.t, &s);
    uint64_t dials = s.peer_dials;
    WAIT_FOR(&a, (transport_stats(a.t, &s), s.peer_dials >= dials + 8));
    b.o.peer_listen = listen;
    node_open(&b);
    know(&b, &a);
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_UP] == 2 && b.n[TRANSPORT_PEER_UP] == 2);
    node_close(&a);
    node_close(&b);
}

static void set_peers_drops_and_moves(void **state)
{
    (void)state;
    struct node a;
    struct node b;
    struct node c;
    node_options(&a, 1);
    node_options(&b, 2);
    node_options(&c, 2); /* node 2 with another address */
    a.also = &b;
    b.also = &c;
    node_open(&a);
    node_open(&b);
    node_open(&c);
    know(&a, &b);
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_UP] == 1);
    know(&a, &b); /* the same address: no effect */
    know(&a, &c);
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_UP] == 2);
    assert_int_equal(a.n[TRANSPORT_PEER_DOWN], 1);
    assert_true(say(&a, 2, "moved"));
    WAIT_FOR(&a, c.n[TRANSPORT_PEER_FRAME] == 1);
    assert_int_equal(b.n[TRANSPORT_PEER_FRAME], 0);
    transport_set_peers(a.t, NULL, 0);
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_DOWN] == 2);
    assert_false(say(&a, 2, "dropped"));
    node_close(&a);
    node_close(&b);
    node_close(&c);
}

/* --- limits --------------------------------------------------------------- */

/* One peer doesn't read. Its queue grows up to the limit, and other peers
 * aren't affected. */
static void stopped_peer(void **state)
{
    (void)state;
    struct node a;
    struct node b;
    struct node c;
    node_options(&a, 1);
    node_options(&b, 2);
    node_options(&c, 3);
    a.o.peer_queue_bytes = 1u << 20;
    a.also = &b;
    b.also = &c;
    node_open(&a);
    node_open(&b);
    node_open(&c);
    struct transport_peer peers[] = {peer_at(2, transport_peer_port(b.t)),
                                     peer_at(3, transport_peer_port(c.t))};
    transport_set_peers(a.t, peers, 2);
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_UP] == 2 && b.n[TRANSPORT_PEER_HELLO] == 1);
    a.also = &c; /* b doesn't run */
    static uint8_t body[50000];
    uint64_t sent = 0;
    for (int quiet = 0; quiet < 5; quiet++) {
        while (transport_peer_send(a.t, 2, (struct bytes){body, sizeof body})) {
            transport_flush(a.t);
            sent++;
            quiet = 0;
            turn(&a, 0);
            assert_true(sent < 10000);
        }
        uint64_t heard = c.n[TRANSPORT_PEER_FRAME];
        assert_true(say(&a, 3, "others"));
        WAIT_FOR(&a, c.n[TRANSPORT_PEER_FRAME] == heard + 1);
    }
    struct transport_stats s;
    transport_stats(a.t, &s);
    assert_true(s.queued_bytes <= a.o.peer_queue_bytes);
    assert_true(s.queued_bytes + sizeof body + 4 > a.o.peer_queue_bytes);
    a.also = &b;
    WAIT_FOR(&a, b.n[TRANSPORT_PEER_FRAME] == sent);
    WAIT_FOR(&a, (transport_stats(a.t, &s), s.queued_bytes == 0));
    node_close(&a);
    node_close(&b);
    node_close(&c);
}

/* A peer that accepts no data is closed after a while, and its queue is freed.
 * It is then dialled again. The same holds for a client. */
static void stalled_streams_are_given_up(void **state)
{
    (void)state;
    struct node a;
    struct node b;
    node_options(&a, 1);
    node_options(&b, 2);
    a.o.stall_ms = 100;
    a.o.client_queue_bytes = 64u << 20;
    a.also = &b;
    node_open(&a);
    node_open(&b);
    know(&a, &b);
    int client = greeted(&a);
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_UP] == 1 &&
                     b.n[TRANSPORT_PEER_HELLO] == 1 &&
                     a.n[TRANSPORT_CLIENT_OPEN] == 1);
    a.also = NULL; /* b doesn't run */
    static uint8_t body[1000000];
    for (int i = 0; i < 40; i++) {
        struct bytes whole = {body, sizeof body};
        assert_true(transport_peer_send(a.t, 2, whole));
        assert_true(transport_send(a.t, a.conn, whole));
    }
    struct transport_stats s;
    transport_stats(a.t, &s);
    assert_true(s.queued_bytes >= 80000000);
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_DOWN] == 1 &&
                     a.n[TRANSPORT_CLIENT_CLOSED] == 1);
    assert_non_null(strstr(a.log, "what=write"));
    WAIT_FOR(&a, (transport_stats(a.t, &s), s.queued_bytes < 1000));
    a.also = &b;
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_UP] == 2);
    (void)close(client);
    node_close(&a);
    node_close(&b);
}

/* The kernel accepts data for a peer that is suspended or cut off. So only
 * missing answers show that it is gone. */
static void silent_peers_are_dialled_again(void **state)
{
    (void)state;
    struct node a;
    struct node b;
    node_options(&a, 1);
    node_options(&b, 2);
    a.o.answer_ms = 400;
    a.also = &b;
    node_open(&a);
    node_open(&b);
    know(&a, &b);
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_UP] == 1);
    a.also = NULL; /* b doesn't run, and no data is sent, so a must ask */
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_DOWN] == 1);
    assert_non_null(strstr(a.log, "what=answer"));
    a.also = &b;
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_UP] == 2);
    assert_true(say(&a, 2, "again"));
    WAIT_FOR(&a, b.n[TRANSPORT_PEER_FRAME] == 1);
    struct transport_stats s;
    transport_stats(a.t, &s);
    assert_int_equal(s.peers_silent, 1);
    node_close(&a);
    node_close(&b);
}

/* A peer that needs many times the limit for one large frame, but always makes
 * progress, is slow and not silent. */
static void slow_peers_are_kept(void **state)
{
    (void)state;
    struct node a;
    struct node b;
    node_options(&a, 1);
    node_options(&b, 2);
    a.o.answer_ms = 400;
    a.also = &b;
    node_open(&a);
    node_open(&b);
    know(&a, &b);
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_UP] == 1);
    static uint8_t body[FRAME_PEER_BYTES_MAX];
    uint64_t sent = 0;
    for (uint64_t until = now_ms() + 2000; now_ms() < until;) {
        a.also = NULL;
        turn(&a, 50);
        while (sent < b.n[TRANSPORT_PEER_FRAME] + 8 &&
               transport_peer_send(a.t, 2, (struct bytes){body, sizeof body})) {
            sent++;
        }
        transport_flush(a.t);
        transport_wait(b.t, 0); /* reads a little without handling it */
        struct transport_input in;
        if (transport_next(b.t, &in)) {
            node_take(&b, &in);
        }
        transport_flush(b.t);
    }
    a.also = &b;
    WAIT_FOR(&a, b.n[TRANSPORT_PEER_FRAME] == sent);
    assert_int_equal(a.n[TRANSPORT_PEER_DOWN], 0);
    node_close(&a);
    node_close(&b);
}

/* --- authentication ------------------------------------------------------- */

static void with_secret(void **state)
{
    (void)state;
    struct node a;
    struct node b;
    node_options(&a, 1);
    node_options(&b, 2);
    a.o.secret = "between us";
    a.o.secret_bytes = 10;
    b.o.secret = "between us";
    b.o.secret_bytes = 10;
    a.also = &b;
    node_open(&a);
    node_open(&b);
    know(&a, &b);
    know(&b, &a);
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_UP] == 1 && b.n[TRANSPORT_PEER_UP] == 1 &&
                     a.n[TRANSPORT_PEER_HELLO] == 1 &&
                     b.n[TRANSPORT_PEER_HELLO] == 1);
    assert_true(say(&a, 2, "secretly"));
    WAIT_FOR(&a, b.n[TRANSPORT_PEER_FRAME] == 1);
    node_close(&a);
    node_close(&b);
}

static void wrong_secrets(void **state)
{
    (void)state;
    static const char *const secrets[][2] = {
        {"right", "wrong"}, {"right", NULL}, {NULL, "right"}};
    for (size_t i = 0; i < countof(secrets); i++) {
        struct node a;
        struct node b;
        node_options(&a, 1);
        node_options(&b, 2);
        a.o.secret = secrets[i][0];
        a.o.secret_bytes = secrets[i][0] == NULL ? 0 : 5;
        b.o.secret = secrets[i][1];
        b.o.secret_bytes = secrets[i][1] == NULL ? 0 : 5;
        a.also = &b;
        node_open(&a);
        node_open(&b);
        know(&a, &b);
        struct transport_stats sa;
        WAIT_FOR(&a, (transport_stats(a.t, &sa), sa.refused_proof >= 2));
        assert_int_equal(a.n[TRANSPORT_PEER_UP], 0);
        assert_int_equal(b.n[TRANSPORT_PEER_FRAME], 0);
        node_close(&a);
        node_close(&b);
    }
}

static void talk_both_ways(struct node *a, struct node *b)
{
    WAIT_FOR(a, a->n[TRANSPORT_PEER_UP] == 1 && b->n[TRANSPORT_PEER_UP] == 1);
    assert_true(say(a, 2, "there"));
    assert_true(say(b, 1, "back"));
    WAIT_FOR(a, a->n[TRANSPORT_PEER_FRAME] == 1 &&
                    b->n[TRANSPORT_PEER_FRAME] == 1);
}

static void refuse_each_other(struct node *a, struct node *b)
{
    struct transport_stats sa;
    struct transport_stats sb;
    WAIT_FOR(a, (transport_stats(a->t, &sa), transport_stats(b->t, &sb),
                 sa.refused_proof >= 2 && sb.refused_proof >= 2));
    assert_int_equal(a->n[TRANSPORT_PEER_UP], 0);
    assert_int_equal(b->n[TRANSPORT_PEER_UP], 0);
}

/* Node b has only the other secret, as while a cluster gets its first one. */
static void first_secret(void **state)
{
    (void)state;
    static const struct {
        const char *secret; /* of node a */
        const char *other;
        bool connects;
    } all[] = {{NULL, NULL, true},
               {NULL, "right", true},
               {"right", NULL, true},
               {"wrong", NULL, false}};
    for (size_t i = 0; i < countof(all); i++) {
        struct node a;
        struct node b;
        node_options(&a, 1);
        node_options(&b, 2);
        a.o.secret = all[i].secret;
        a.o.secret_bytes = all[i].secret == NULL ? 0 : 5;
        a.o.other_secret = (struct bytes){(const uint8_t *)all[i].other,
                                          all[i].other == NULL ? 0 : 5};
        b.o.other_secret = (struct bytes){(const uint8_t *)"right", 5};
        a.also = &b;
        node_open(&a);
        node_open(&b);
        know(&a, &b);
        know(&b, &a);
        if (all[i].connects) {
            talk_both_ways(&a, &b);
        } else {
            refuse_each_other(&a, &b);
        }
        node_close(&a);
        node_close(&b);
    }
}

static void peer_hello_is_refused(void **state)
{
    (void)state;
    const struct {
        struct hello hello;
        const char *reason;
    } all[] = {
        {{.version = 9, .cluster = CLUSTER, .node = 2}, "version theirs=9"},
        {{.version = PROTOCOL_VERSION, .cluster = 5, .node = 2}, "cluster"},
        {{.version = PROTOCOL_VERSION, .cluster = CLUSTER}, "node_missing"},
        {{.version = PROTOCOL_VERSION, .cluster = CLUSTER, .node = 1},
         "node_is_ours"},
    };
    for (size_t i = 0; i < countof(all); i++) {
        struct node n;
        node_options(&n, 1);
        node_open(&n);
        int fd = tcp_connect(transport_peer_port(n.t));
        put_peer_hello(&n, fd, &all[i].hello);
        struct hello h;
        struct hello_frame f;
        assert_true(get_peer_hello(&n, fd, &h, &f));
        assert_int_equal(h.version, PROTOCOL_VERSION);
        assert_int_equal(f.status, BATON_NOT_ALLOWED);
        assert_true(f.why[0] != 0);
        (void)close(fd);
        assert_int_equal(n.n[TRANSPORT_PEER_HELLO], 0);
        assert_non_null(strstr(n.log, all[i].reason));
        node_close(&n);
    }
}

/* A proof is valid for one stream only. The node's own proof, sent back to it,
 * is refused as well. */
static void proofs_cannot_be_replayed(void **state)
{
    (void)state;
    struct node n;
    node_options(&n, 1);
    n.o.secret = "s";
    n.o.secret_bytes = 1;
    node_open(&n);
    struct bytes secret = {(const uint8_t *)"s", 1};
    struct hello mine = {
        .version = PROTOCOL_VERSION, .cluster = CLUSTER, .node = 2};
    struct hello theirs;
    struct hello_frame f;

    int fd = tcp_connect(transport_peer_port(n.t));
    put_peer_hello(&n, fd, &mine);
    assert_true(get_peer_hello(&n, fd, &theirs, &f));
    assert_true(hello_is_proven(&theirs, HELLO_ACCEPTS, mine.nonce, secret));
    struct hello proven = mine;
    hello_prove(&proven, HELLO_DIALS, theirs.nonce, secret);
    put_peer_hello(&n, fd, &proven);
    WAIT_FOR(&n, n.n[TRANSPORT_PEER_HELLO] == 1);

    struct transport_stats s;
    const struct {
        bool replay; /* an earlier proof */
        bool mirror; /* the node's own proof */
        uint32_t node;
    } all[] = {{.replay = true, .node = 2},
               {.mirror = true, .node = 2},
               /* the proof is for another node than the first Hello */
               {.node = 3},
               {.replay = true, .node = 3}};
    for (size_t i = 0; i < countof(all); i++) {
        int other = tcp_connect(transport_peer_port(n.t));
        put_peer_hello(&n, other, &mine);
        struct hello again;
        assert_true(get_peer_hello(&n, other, &again, &f));
        assert_memory_not_equal(again.nonce, theirs.nonce, sizeof again.nonce);
        struct hello forged = mine;
        forged.node = all[i].node;
        hello_prove(&forged, HELLO_DIALS, again.nonce, secret);
        if (all[i].replay) {
            memcpy(forged.proof, proven.proof, sizeof forged.proof);
        }
        if (all[i].mirror) {
            memcpy(forged.proof, again.proof, sizeof forged.proof);
        }
        put_peer_hello(&n, other, &forged);
        WAIT_FOR(&n, (transport_stats(n.t, &s), s.refused_proof == i + 1));
        (void)close(other);
    }
    assert_int_equal(n.n[TRANSPORT_PEER_HELLO], 1);
    (void)close(fd);
    node_close(&n);
}

/* Another node answers at the address. It must not be taken for the expected
 * one. */
static void another_node_answers(void **state)
{
    (void)state;
    struct node a;
    struct node b;
    node_options(&a, 1);
    node_options(&b, 4);
    a.also = &b;
    node_open(&a);
    node_open(&b);
    struct transport_peer p = peer_at(2, transport_peer_port(b.t));
    transport_set_peers(a.t, &p, 1);
    WAIT_FOR(&a, strstr(a.log, "node_is_another") != NULL);
    assert_int_equal(a.n[TRANSPORT_PEER_UP], 0);
    node_close(&a);
    node_close(&b);
}

/* `batond restore --together` recognises a running node by this reason. */
static void both_sides_log_that_the_cluster_differs(void **state)
{
    (void)state;
    struct node a;
    struct node b;
    node_options(&a, 1);
    node_options(&b, 2);
    b.o.cluster = CLUSTER + 1;
    a.also = &b;
    node_open(&a);
    node_open(&b);
    struct transport_peer p = peer_at(2, transport_peer_port(b.t));
    transport_set_peers(a.t, &p, 1);
    WAIT_FOR(&a, strstr(a.log, "peer_refused_us node=2") != NULL);
    assert_non_null(strstr(a.log, " reason=cluster "));
    assert_non_null(strstr(b.log, " reason=cluster "));
    node_close(&a);
    node_close(&b);
}

static void node_sends_a_peer_away(void **state)
{
    (void)state;
    struct node a;
    struct node b;
    two_nodes(&a, &b);
    WAIT_FOR(&a, a.n[TRANSPORT_PEER_UP] == 1 && b.n[TRANSPORT_PEER_UP] == 1 &&
                     b.n[TRANSPORT_PEER_HELLO] == 1);
    transport_peer_refuse(b.t, 1, "it isn't who it was");
    assert_false(say(&b, 1, "x"));
    WAIT_FOR(&a,
             a.n[TRANSPORT_PEER_DOWN] == 1 && b.n[TRANSPORT_PEER_DOWN] == 1);
    assert_non_null(strstr(a.log, "peer_refused_us node=2"));
    assert_non_null(strstr(a.log, "it isn't who it was"));
    assert_null(strstr(a.log, " reason=cluster "));
    node_close(&a);
    node_close(&b);
}

/* A peer connects again while its old stream seems open. The new one replaces
 * it. */
static void newer_stream_replaces_the_older(void **state)
{
    (void)state;
    struct node n;
    node_options(&n, 1);
    node_open(&n);
    struct hello h = {
        .version = PROTOCOL_VERSION, .cluster = CLUSTER, .node = 2, .boot = 1};
    struct hello theirs;
    struct hello_frame f;
    int old = tcp_connect(transport_peer_port(n.t));
    put_peer_hello(&n, old, &h);
    assert_true(get_peer_hello(&n, old, &theirs, &f));
    WAIT_FOR(&n, n.n[TRANSPORT_PEER_HELLO] == 1);
    h.boot = 2;
    int new = tcp_connect(transport_peer_port(n.t));
    put_peer_hello(&n, new, &h);
    WAIT_FOR(&n, n.n[TRANSPORT_PEER_HELLO] == 2);
    assert_int_equal(n.boot, 2);
    expect_end(&n, old);
    put_frame(&n, new, "x", 1);
    WAIT_FOR(&n, n.n[TRANSPORT_PEER_FRAME] == 1);
    (void)close(old);
    (void)close(new);
    node_close(&n);
}

static void wait_for_bytes(struct node *n, uint64_t bytes)
{
    uint64_t until = now_ms() + DEADLINE_MS;
    struct transport_stats s;
    transport_stats(n->t, &s);
    while (s.bytes_in < bytes) {
        assert_true(now_ms() < until);
        transport_wait(n->t, 1);
        transport_stats(n->t, &s);
    }
    assert_int_equal(s.bytes_in, bytes);
}

/* Each request of a client may take as long as a turn. Then a peer or another
 * client must not wait for 64 of them. */
static void a_busy_client_yields(void **state)
{
    (void)state;
    struct node n;
    node_options(&n, 1);
    node_open(&n);
    const struct hello h = {
        .version = PROTOCOL_VERSION, .cluster = CLUSTER, .node = 2};
    struct hello theirs;
    struct hello_frame f;
    int peer = tcp_connect(transport_peer_port(n.t));
    put_peer_hello(&n, peer, &h);
    assert_true(get_peer_hello(&n, peer, &theirs, &f));
    int busy = greeted(&n);
    int other = greeted(&n);
    WAIT_FOR(&n,
             n.n[TRANSPORT_PEER_HELLO] == 1 && n.n[TRANSPORT_CLIENT_OPEN] == 2);
    transport_clients_pause(n.t, true);
    struct transport_stats s;
    transport_stats(n.t, &s);
    put(&n, busy, "\0\0\0\1a\0\0\0\1b\0\0\0\1c\0\0\0\1d", 20);
    wait_for_bytes(&n, s.bytes_in + 20);
    put(&n, other, "\0\0\0\1x", 5);
    wait_for_bytes(&n, s.bytes_in + 25);
    transport_clients_pause(n.t, false);
    struct transport_input in;
    char order[8] = "";
    for (size_t i = 0; i < 6; i++) {
        if (i == 1) {
            put(&n, peer, "\0\0\0\1p", 5);
            wait_for_bytes(&n, s.bytes_in + 30);
        }
        assert_true(transport_next(n.t, &in));
        assert_int_equal(in.body.n, 1);
        order[i] = (char)in.body.data[0];
    }
    assert_string_equal(order, "apxbcd");
    (void)close(busy);
    (void)close(other);
    (void)close(peer);
    node_close(&n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(peers_find_each_other),
        cmocka_unit_test(largest_frame),
        cmocka_unit_test(peer_starts_later_and_restarts),
        cmocka_unit_test(hello_hurries_the_redial),
        cmocka_unit_test(set_peers_drops_and_moves),
        cmocka_unit_test(stopped_peer),
        cmocka_unit_test(stalled_streams_are_given_up),
        cmocka_unit_test(silent_peers_are_dialled_again),
        cmocka_unit_test(slow_peers_are_kept),
        cmocka_unit_test(with_secret),
        cmocka_unit_test(wrong_secrets),
        cmocka_unit_test(first_secret),
        cmocka_unit_test(peer_hello_is_refused),
        cmocka_unit_test(proofs_cannot_be_replayed),
        cmocka_unit_test(another_node_answers),
        cmocka_unit_test(both_sides_log_that_the_cluster_differs),
        cmocka_unit_test(node_sends_a_peer_away),
        cmocka_unit_test(newer_stream_replaces_the_older),
        cmocka_unit_test(a_busy_client_yields),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
