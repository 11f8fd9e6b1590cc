/* Sessions of TLS without sockets, and the thread of their handshakes. */
#include "tests/unit/transport/certificates.h"

#include <openssl/err.h>
#include <semaphore.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include "transport/internal.h"
#include "transport/tls/tls_inner.h"
#include "transport/tls/tls_thread.h"

static void await(sem_t *s)
{
    const struct timespec until = {time(NULL) + DEADLINE_MS / 1000, 0};
    ASSERT(sem_timedwait(s, &until) == 0);
}

static struct tls_identity *identity_of(const char *ca, const char *own)
{
    const struct tls_files files = {.ca = in_dir(ca),
                                    .cert_key = own ? in_dir(own) : NULL,
                                    .foreign = own == NULL};
    const char *wrong = NULL;
    char why[TLS_WHY_BYTES];
    struct tls_identity *identity = tls_open(&files, &wrong, why);
    assert_non_null(identity);
    return identity;
}

/* --- two sessions --------------------------------------------------------- */

struct end {
    struct tls_session *session;
    sem_t stepped;
    size_t sent_n;
    uint8_t sent[65536];
};

static void on_send(void *user, struct bytes wire)
{
    struct end *e = user;
    assert_true(e->sent_n + wire.n <= sizeof e->sent);
    memcpy(e->sent + e->sent_n, wire.data, wire.n);
    e->sent_n += wire.n;
}

static void on_stepped(void *user)
{
    (void)sem_post(&((struct end *)user)->stepped);
}

static const struct tls_owner owner = {on_send, on_stepped};

/* The session outlives our hold on the identity. */
static void end_open(struct end *e, struct tls_side side)
{
    *e = (struct end){.session = tls_session_open(&side, &owner, e)};
    assert_non_null(e->session);
    assert_int_equal(sem_init(&e->stepped, 0, 0), 0);
    tls_close(side.identity);
}

static struct bytes take_sent(struct end *e)
{
    const struct bytes sent = {e->sent, e->sent_n};
    e->sent_n = 0;
    return sent;
}

static enum tls_state step(struct end *e, struct end *from)
{
    assert_true(tls_session_step(e->session, take_sent(from)));
    await(&e->stepped);
    return tls_session_stepped(e->session);
}

/* Returns the client's state. The server's last step is left to the caller. */
static enum tls_state shake(struct end *client, struct end *server)
{
    assert_int_equal(step(client, server), TLS_SHAKING);
    assert_int_equal(step(server, client), TLS_SHAKING);
    return step(client, server);
}

static void begin_good(struct end *client, struct end *server)
{
    end_open(client, (struct tls_side){identity_of("good-ca.pem", "good.pem"),
                                       TLS_DIALS, NULL});
    end_open(server, (struct tls_side){identity_of("good-ca.pem", "good.pem"),
                                       TLS_ACCEPTS_CLIENT, NULL});
    assert_int_equal(shake(client, server), TLS_OPEN);
}

static void free_both(struct end *client, struct end *server)
{
    tls_session_free(client->session);
    tls_session_free(server->session);
}

static void data_arrives_in_any_pieces(void **state)
{
    (void)state;
    static struct end client;
    static struct end server;
    static uint8_t plain[2 * TLS_RECORD_BYTES + 100];
    static uint8_t got[sizeof plain + 1];
    for (size_t i = 0; i < sizeof plain; i++) {
        plain[i] = (uint8_t)(i % 251);
    }
    begin_good(&client, &server);
    /* The first record comes with the end of the handshake. */
    assert_true(tls_session_write(client.session, (struct bytes){plain, 50}));
    assert_int_equal(step(&server, &client), TLS_OPEN);
    char room[TLS_NAME_BYTES];
    const struct bytes name = tls_session_their_name(server.session, room);
    assert_int_equal(name.n, 4);
    assert_memory_equal(name.data, "good", 4);

    assert_true(tls_session_write(
        client.session, (struct bytes){plain + 50, sizeof plain - 50}));
    tls_session_shut(client.session);
    /* Errors of other code on this thread don't count. */
    ERR_raise(ERR_LIB_USER, 1);
    const struct bytes wire = take_sent(&client);
    size_t got_n = 0;
    for (size_t at = 0; at < wire.n; at += 3) {
        assert_int_equal(tls_session_state(server.session), TLS_OPEN);
        struct bytes piece = {wire.data + at, min_u64(3, wire.n - at)};
        for (size_t n = 1; n == 1; got_n += n) {
            n = tls_session_read(server.session, &piece, got + got_n, 1);
        }
        assert_int_equal(piece.n, 0);
    }
    assert_int_equal(tls_session_state(server.session), TLS_CLOSED);
    assert_int_equal(got_n, sizeof plain);
    assert_memory_equal(got, plain, sizeof plain);
    free_both(&client, &server);
}

static void a_damaged_record_ends_the_session(void **state)
{
    (void)state;
    static struct end client;
    static struct end server;
    uint8_t got[8];
    char why[TLS_WHY_BYTES];
    begin_good(&client, &server);
    assert_int_equal(step(&server, &client), TLS_OPEN);
    assert_true(tls_session_write(client.session, codec_text("data")));
    client.sent[client.sent_n - 1] ^= 1;
    struct bytes wire = take_sent(&client);
    assert_int_equal(tls_session_read(server.session, &wire, got, 8), 0);
    assert_true(tls_session_refused(server.session, why));
    assert_false(tls_session_write(server.session, codec_text("data")));
    /* The alert is no orderly end. */
    wire = take_sent(&server);
    assert_int_equal(tls_session_read(client.session, &wire, got, 8), 0);
    assert_int_equal(tls_session_state(client.session), TLS_FAILED);
    free_both(&client, &server);
}

static void expect_why(const struct end *e, const char *words)
{
    char why[TLS_WHY_BYTES];
    if (!tls_session_refused(e->session, why) || strstr(why, words) == NULL) {
        fail_msg("\"%s\" lacks \"%s\"", why, words);
    }
}

static void both_sides_say_why(void **state)
{
    (void)state;
    static const struct {
        const char *ca;
        const char *own;
        const char *host;
        const char *client_says;
        const char *server_says;
    } all[] = {
        {"other-ca.pem", "other.pem", NULL, "its certificate is refused: ",
         "it refuses our certificate: tlsv1 alert unknown ca (ours: CN=good, "},
        {"good-ca.pem", NULL, "elsewhere",
         "its certificate is refused: hostname mismatch (CN=good, valid until",
         "it refuses our certificate"},
        {"good-ca.pem", NULL, "good", "certificate required (ours: none)",
         "it has no certificate"},
    };
    for (size_t i = 0; i < countof(all); i++) {
        static struct end client;
        static struct end server;
        const uint64_t before = tls_refusals();
        uint8_t got[8];
        end_open(&client, (struct tls_side){identity_of(all[i].ca, all[i].own),
                                            TLS_DIALS, all[i].host});
        end_open(&server,
                 (struct tls_side){identity_of("good-ca.pem", "good.pem"),
                                   TLS_ACCEPTS_PEER, NULL});
        (void)shake(&client, &server);
        assert_int_equal(step(&server, &client), TLS_FAILED);
        struct bytes alert = take_sent(&server);
        assert_int_equal(tls_session_read(client.session, &alert, got, 8), 0);
        expect_why(&client, all[i].client_says);
        expect_why(&server, all[i].server_says);
        assert_int_equal(tls_refusals(), before + 2);
        free_both(&client, &server);
    }
}

static void a_browser_needs_no_certificate(void **state)
{
    (void)state;
    static struct end client;
    static struct end server;
    char why[TLS_WHY_BYTES];
    uint8_t got[8];
    struct tls_public *certificate =
        tls_public_open(in_dir("good.crt"), in_dir("good.key"), why);
    assert_non_null(certificate);
    server.session = tls_session_public(certificate, &owner, &server);
    assert_int_equal(sem_init(&server.stepped, 0, 0), 0);
    tls_public_close(certificate);
    end_open(&client, (struct tls_side){identity_of("good-ca.pem", NULL),
                                        TLS_DIALS, "good"});
    assert_int_equal(shake(&client, &server), TLS_OPEN);
    assert_int_equal(step(&server, &client), TLS_OPEN);
    assert_true(tls_session_write(server.session, codec_text("page")));
    struct bytes wire = take_sent(&server);
    assert_int_equal(tls_session_read(client.session, &wire, got, 8), 4);
    free_both(&client, &server);
}

static void the_key_of_tickets_lasts_six_hours(void **state)
{
    (void)state;
    static const uint64_t times_s[] = {100, 99 + 6 * 3600, 100 + 6 * 3600};
    uint8_t keys[countof(times_s)][80];
    char why[TLS_WHY_BYTES];
    struct tls_public *p =
        tls_public_open(in_dir("good.crt"), in_dir("good.key"), why);
    assert_non_null(p);
    for (size_t i = 0; i < countof(times_s); i++) {
        SSL_free(tls_public_new(p->context, times_s[i]));
        assert_int_equal(
            SSL_CTX_get_tlsext_ticket_keys(p->context, keys[i], sizeof keys[i]),
            1);
    }
    assert_memory_equal(keys[0], keys[1], sizeof keys[0]);
    assert_memory_not_equal(keys[1], keys[2], sizeof keys[0]);
    tls_public_close(p);
}

/* --- the thread ----------------------------------------------------------- */

/* A job that runs until the test lets it end. */
struct slow_job {
    struct tls_job job;
    sem_t began;
    sem_t may_end;
    sem_t ended;
    bool dropped;
};

static void slow_run(struct tls_job *job)
{
    (void)sem_post(&((struct slow_job *)job)->began);
    await(&((struct slow_job *)job)->may_end);
}

static void slow_done(struct tls_job *job)
{
    (void)sem_post(&((struct slow_job *)job)->ended);
}

static void slow_dropped(struct tls_job *job)
{
    ((struct slow_job *)job)->dropped = true;
    slow_done(job);
}

static void slow_start(struct slow_job *j, enum tls_role role, bool continues)
{
    *j = (struct slow_job){.job = {.continues = continues,
                                   .run = slow_run,
                                   .done = slow_done,
                                   .dropped = slow_dropped}};
    assert_int_equal(sem_init(&j->began, 0, 0) | sem_init(&j->may_end, 0, 0) |
                         sem_init(&j->ended, 0, 0),
                     0);
    assert_true(tls_job_start(&j->job, role));
}

static void slow_end(struct slow_job *j)
{
    (void)sem_post(&j->may_end);
    await(&j->ended);
}

static void peers_and_later_steps_pass_a_crowd(void **state)
{
    (void)state;
    static struct slow_job crowd[4];
    static struct slow_job peer;
    static struct slow_job later;
    for (size_t i = 0; i < countof(crowd); i++) {
        slow_start(&crowd[i], TLS_ACCEPTS_CLIENT, false);
    }
    await(&crowd[0].began);
    slow_start(&peer, TLS_ACCEPTS_PEER, false);
    slow_start(&later, TLS_ACCEPTS_CLIENT, true);
    assert_int_equal(tls_session_steps_n(), 5);
    assert_int_equal(tls_job_cancel(&crowd[0].job), TLS_JOB_RUNNING);
    assert_int_equal(tls_job_cancel(&crowd[1].job), TLS_JOB_REMOVED);
    slow_end(&crowd[0]);
    assert_true(crowd[0].dropped);
    slow_end(&later);
    slow_end(&peer);
    slow_end(&crowd[2]);
    slow_end(&crowd[3]);
    assert_false(peer.dropped);
    assert_int_equal(tls_job_cancel(&peer.job), TLS_JOB_DONE);
}

static struct link *link_to(struct link_loop *loop, const struct node *n)
{
    return link_open(loop, &(struct link_options){
                               .address = local(transport_client_port(n->t))});
}

static struct link_loop *good_loop(void)
{
    return loop_open(
        &(struct link_loop_options){.tls_ca_file = in_dir("good-ca.pem"),
                                    .tls_cert_key_file = in_dir("good.pem"),
                                    .hello_ms = DEADLINE_MS});
}

static void handshakes_stall_no_connection(void **state)
{
    (void)state;
    static struct slow_job slow;
    struct node n;
    with_tls(&n, 1, "good");
    n.echo = true;
    node_open(&n);
    struct link_loop *loop = good_loop();
    struct link *established = link_to(loop, &n);
    assert_int_equal(next_event(&n, loop).type, LINK_UP);
    slow_start(&slow, TLS_DIALS, false);
    await(&slow.began);
    struct link *leaves = link_to(loop, &n);
    struct link *stays = link_to(loop, &n);
    const uint64_t until_ms = now_ms() + DEADLINE_MS;
    while (tls_session_steps_n() < 2) {
        assert_true(now_ms() < until_ms);
        assert_true(link_send(established, codec_text("ping")));
        assert_int_equal(next_event(&n, loop).type, LINK_FRAME);
    }
    link_close(leaves);
    assert_int_equal(tls_session_steps_n(), 1);
    slow_end(&slow);
    const struct link_event e = next_event(&n, loop);
    assert_int_equal(e.type, LINK_UP);
    assert_ptr_equal(e.link, stays);
    link_loop_close(loop);
    node_close(&n);
}

/* --- strangers ------------------------------------------------------------ */

/* Each begins a record, and never ends it. */
static void open_strangers(struct node *n, uint16_t port, int *fds,
                           size_t fds_n)
{
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    limit.rlim_cur = limit.rlim_max;
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
    n->t->o.hello_ms = 2 * DEADLINE_MS;
    for (size_t i = 0; i < fds_n; i++) {
        fds[i] = tcp_connect(port);
        put(n, fds[i], "\x16\x03\x01", 3);
        turn(n, 0);
    }
}

static void close_all(const int *fds, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        (void)close(fds[i]);
    }
}

static void strangers_make_way_for_a_client(void **state)
{
    (void)state;
    int fds[HANDSHAKES_MAX + 20];
    struct node n;
    struct transport_stats s;
    with_tls(&n, 1, "good");
    node_open(&n);
    open_strangers(&n, transport_client_port(n.t), fds, countof(fds));
    struct link_loop *loop = good_loop();
    (void)link_to(loop, &n);
    assert_int_equal(next_event(&n, loop).type, LINK_UP);
    WAIT_FOR(&n, (transport_stats(n.t, &s),
                  s.refused_limit >= 20 && s.clients <= HANDSHAKES_MAX + 1));
    assert_non_null(strstr(n.log, "reason=handshakes"));
    close_all(fds, countof(fds));
    link_loop_close(loop);
    node_close(&n);
}

static void strangers_make_way_for_a_peer(void **state)
{
    (void)state;
    int fds[PEER_CONNS_MAX];
    struct node a;
    struct node b;
    with_tls(&a, 1, "good");
    with_tls(&b, 2, "good");
    node_open(&a);
    node_open(&b);
    open_strangers(&a, transport_peer_port(a.t), fds, countof(fds));
    WAIT_FOR(&a, a.t->kinds_n[CONN_PEER_IN] == PEER_CONNS_MAX);
    a.also = &b;
    know(&b, &a);
    WAIT_FOR(&a, b.n[TRANSPORT_PEER_UP] == 1);
    close_all(fds, countof(fds));
    node_close(&b);
    node_close(&a);
}

/* --- exit() --------------------------------------------------------------- */

static struct slow_job last_job;
static bool last_job_left;

static void run_in_gate(struct tls_job *job)
{
    ASSERT(tls_gate_enter());
    slow_run(job);
    last_job_left = true;
    tls_gate_leave();
}

static void let_job_end(void)
{
    (void)sem_post(&last_job.may_end);
}

static void before_openssl_ends(void)
{
    _exit(last_job_left && !tls_gate_enter() ? 0 : 1);
}

/* OpenSSL frees its state at the exit if the program has used it first. This
 * runs first, because a child of a process with threads may do little. */
static void an_exit_waits_for_a_step(void **state)
{
    (void)state;
    (void)fflush(NULL);
    const pid_t child = fork();
    if (child == 0) {
        /* The handlers run in reverse order. */
        ASSERT(OPENSSL_init_crypto(OPENSSL_INIT_LOAD_CONFIG, NULL) == 1);
        ASSERT(OPENSSL_atexit(before_openssl_ends) == 1);
        tls_close(identity_of("good-ca.pem", "good.pem"));
        ASSERT(OPENSSL_atexit(let_job_end) == 1);
        last_job.job = (struct tls_job){.run = run_in_gate, .done = slow_done};
        (void)sem_init(&last_job.began, 0, 0);
        (void)sem_init(&last_job.may_end, 0, 0);
        (void)sem_init(&last_job.ended, 0, 0);
        ASSERT(tls_job_start(&last_job.job, TLS_DIALS));
        await(&last_job.began);
        exit(2);
    }
    int status = -1;
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_exit_waits_for_a_step),
        cmocka_unit_test(data_arrives_in_any_pieces),
        cmocka_unit_test(a_damaged_record_ends_the_session),
        cmocka_unit_test(both_sides_say_why),
        cmocka_unit_test(a_browser_needs_no_certificate),
        cmocka_unit_test(the_key_of_tickets_lasts_six_hours),
        cmocka_unit_test(peers_and_later_steps_pass_a_crowd),
        cmocka_unit_test(handshakes_stall_no_connection),
        cmocka_unit_test(strangers_make_way_for_a_client),
        cmocka_unit_test(strangers_make_way_for_a_peer),
    };
    return cmocka_run_group_tests(tests, make_certificates,
                                  remove_certificates);
}
