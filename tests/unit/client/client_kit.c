#include "tests/unit/client/client_kit.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <sys/socket.h>
#include <unistd.h>

struct fake fakes[2];
struct baton *client;

static void quiet(void *arg, int level, const char *line)
{
    (void)arg;
    (void)level;
    (void)line;
}

/* The socket stays bound, so that the kernel gives its port to no other while
 * the fake node is down. SO_REUSEADDR lets that node listen there. */
static uint16_t free_port(void)
{
    const int on = 1;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_true(fd >= 0);
    struct sockaddr_in sa = {.sin_family = AF_INET};
    sa.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t n = sizeof sa;
    assert_int_equal(bind(fd, (struct sockaddr *)&sa, n), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&sa, &n), 0);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on),
                     0);
    return ntohs(sa.sin_port);
}

void fake_start(struct fake *f, uint64_t cluster)
{
    struct transport_options o = {.node = f->node,
                                  .cluster = cluster,
                                  .incarnation = f->node,
                                  .boot = 1,
                                  .client_listen = f->address,
                                  .client_advertise = f->address,
                                  .http_advertise = "",
                                  .connections_max = 100,
                                  .peer_queue_bytes = 1u << 20,
                                  .client_queue_bytes = 1u << 20,
                                  .hello_ms = 20000,
                                  .log = quiet};
    char error[256];
    f->t = transport_open(&o, error, sizeof error);
    if (f->t == NULL) {
        fail_msg("%s", error);
    }
}

static void fake_open(struct fake *f, uint32_t node)
{
    *f = (struct fake){.node = node};
    (void)snprintf(f->address, sizeof f->address, "127.0.0.1:%u", free_port());
    fake_start(f, CLUSTER);
}

void fake_close(struct fake *f)
{
    if (f->t != NULL) {
        transport_close(f->t, 100);
        f->t = NULL;
    }
}

void fake_answer(struct fake *f, uint64_t conn, Pb__ClientMessage *m)
{
    uint8_t out[4096];
    m->version = PROTOCOL_VERSION;
    size_t n = codec_encode(&m->base, out, sizeof out);
    assert_true(n > 0);
    (void)transport_send(f->t, conn, (struct bytes){out, n});
}

void fake_refuse(struct fake *f, const struct seen *s, enum baton_status status)
{
    Pb__ClientMessage m = PB__CLIENT_MESSAGE__INIT;
    m.id = s->id;
    m.status = (Pb__Status)status;
    m.message = (char *)"no";
    if (status == BATON_NOT_FOUND && s->op > 1000) {
        m.reason = REASON_NO_LEASE;
    }
    if (status == BATON_NOT_LEADER && f->leader != NULL) {
        m.leader = f->leader->node;
        m.leader_endpoint = f->leader->address;
    }
    fake_answer(f, s->conn, &m);
}

void fake_apply(struct fake *f, const struct seen *s)
{
    /* both nodes share the replicated state */
    struct fake *registry = &fakes[0];
    bool known = s->sequence != 0 && s->sequence < countof(registry->done) &&
                 registry->done[s->sequence] != 0;
    if (!known) {
        registry->applied++;
        if (s->sequence != 0 && s->sequence < countof(registry->done)) {
            registry->done[s->sequence] = registry->applied;
        }
    }
    if (f->drop_once && s->op != 1000 + PB__COMMAND__OP_OPEN_LEASE) {
        for (size_t i = 0; i < countof(fakes); i++) {
            fakes[i].drop_once = false;
            fakes[i].refuses = f->then;
        }
        transport_conn_close(f->t, s->conn, "the test wants it");
        return;
    }
    Pb__Reply reply = PB__REPLY__INIT;
    reply.id = s->op == 1000 + PB__COMMAND__OP_OPEN_LEASE ? LEASE_ID
                                                          : 600 + s->sequence;
    Pb__ClientMessage m = PB__CLIENT_MESSAGE__INIT;
    m.id = s->id;
    m.result_case = PB__CLIENT_MESSAGE__RESULT_REPLY;
    m.reply = &reply;
    fake_answer(f, s->conn, &m);
}

static void renew(struct fake *f, const struct seen *s)
{
    if (f->mute_renew) {
        return;
    }
    Pb__RenewResult r = PB__RENEW_RESULT__INIT;
    r.number = s->number;
    r.ttl_ms = 1000;
    r.next_ms = 300;
    r.behind = f->behind;
    Pb__ClientMessage m = PB__CLIENT_MESSAGE__INIT;
    m.id = s->id;
    m.revision = RENEWED_AT;
    m.result_case = PB__CLIENT_MESSAGE__RESULT_RENEW;
    m.renew = &r;
    fake_answer(f, s->conn, &m);
}

static void respond(struct fake *f, const struct seen *s)
{
    if (s->op == PB__CLIENT_REQUEST__OP_WATCH && f->no_watches != BATON_OK) {
        fake_refuse(f, s, f->no_watches);
        return;
    }
    if (s->op == PB__CLIENT_REQUEST__OP_WATCH) {
        f->watch_conn = s->conn;
        f->watch_id = s->id;
        f->watch_from = s->from;
        f->watch_seen = s->watch_seen;
        return;
    }
    if (f->silent || s->op == PB__CLIENT_REQUEST__OP_UNWATCH ||
        (f->mute_reads && s->op == PB__CLIENT_REQUEST__OP_GET_SESSIONS)) {
        return;
    }
    if (f->refuses != BATON_OK && s->op > 1000) {
        fake_refuse(f, s, f->refuses);
        if (f->refuses_n > 0 && --f->refuses_n == 0) {
            f->refuses = BATON_OK;
        }
        return;
    }
    if (f->no_quorum || f->follower) {
        fake_refuse(f, s, f->follower ? BATON_NOT_LEADER : BATON_NO_QUORUM);
        return;
    }
    if (f->holds != 0 && s->op == f->holds) {
        f->held = *s;
    } else if (s->op > 1000) {
        fake_apply(f, s);
    } else if (s->op == PB__CLIENT_REQUEST__OP_RENEW) {
        renew(f, s);
    } else {
        fake_refuse(f, s, BATON_NOT_FOUND);
    }
}

static void take(struct fake *f, const struct transport_input *in)
{
    static uint8_t memory[65536];
    struct arena arena;
    arena_init(&arena, memory, sizeof memory);
    const Pb__ClientRequest *r = codec_decode_request(in->body, &arena);
    assert_non_null(r);
    assert_int_equal(r->correlation_id.len, 16);
    struct seen s = {.op = (int)r->op_case, .conn = in->conn, .id = r->id};
    if (r->op_case == PB__CLIENT_REQUEST__OP_COMMAND) {
        s.op = 1000 + (int)r->command->op_case;
        s.lease = r->command->lease;
        s.sequence = r->command->sequence;
        s.session = s.op == 1000 + PB__COMMAND__OP_UPDATE_SESSION
                        ? r->command->update_session->session
                        : 0;
    } else if (r->op_case == PB__CLIENT_REQUEST__OP_RENEW) {
        s.number = r->renew->number;
    } else if (r->op_case == PB__CLIENT_REQUEST__OP_WATCH) {
        s.from = r->watch->from;
        s.watch_seen = r->watch->seen;
    }
    assert_true(f->seen_n < SEEN_MAX);
    f->seen[f->seen_n++] = s;
    respond(f, &s);
}

void fakes_turn(void)
{
    for (size_t i = 0; i < countof(fakes); i++) {
        struct fake *f = &fakes[i];
        if (f->t == NULL) {
            continue;
        }
        transport_wait(f->t, 1);
        struct transport_input in;
        while (transport_next(f->t, &in)) {
            if (in.type == TRANSPORT_CLIENT_FRAME) {
                take(f, &in);
            }
        }
        transport_flush(f->t);
    }
}

struct baton_event fakes_await(enum baton_event_type type, uint64_t tag)
{
    uint64_t until = client_now_ms() + PATIENCE_MS;
    struct baton_event e;
    for (;;) {
        fakes_turn();
        while (baton_poll(client, 0, &e)) {
            if (e.type == type && (tag == 0 || e.tag == tag)) {
                return e;
            }
        }
        if (client_now_ms() > until) {
            fail_msg("no event %d with tag %d", (int)type, (int)tag);
        }
    }
}

uint64_t fake_count(const struct fake *f, int op)
{
    uint64_t n = 0;
    for (size_t i = 0; i < f->seen_n; i++) {
        n += f->seen[i].op == op;
    }
    return n;
}

void fakes_open(const struct baton_options *changes)
{
    fake_open(&fakes[0], 1);
    fake_open(&fakes[1], 2);
    char endpoints[160];
    char error[256];
    (void)snprintf(endpoints, sizeof endpoints, "%s,%s", fakes[0].address,
                   fakes[1].address);
    struct baton_options o =
        changes != NULL ? *changes : (struct baton_options){0};
    o.endpoints = endpoints;
    o.ttl_ms = 1000;
    o.warn_ms = 300;
    o.timeout_ms = o.timeout_ms != 0 ? o.timeout_ms : PATIENCE_MS;
    if (baton_open(&o, &client, error, sizeof error) != BATON_OK) {
        fail_msg("%s", error);
    }
}

void fakes_close(void)
{
    assert_int_equal(baton_close(client, BATON_LEAVE_ABANDON, 100), BATON_OK);
    fake_close(&fakes[0]);
    fake_close(&fakes[1]);
}

int fakes_setup(void **state)
{
    (void)state;
    fakes_open(NULL);
    return 0;
}

int fakes_teardown(void **state)
{
    (void)state;
    fakes_close();
    return 0;
}

void fakes_open_session(uint64_t tag, uint32_t timeout_ms)
{
    struct baton_session_options o = {.scope = {"acme", "alice", "laptop"},
                                      .tab = "t"};
    struct baton_call call = {.tag = tag, .timeout_ms = timeout_ms};
    assert_int_equal(baton_session_open(client, &call, &o, NULL), BATON_OK);
}

void fake_tell(struct fake *f, Pb__WatchPart *part)
{
    Pb__ClientMessage m = PB__CLIENT_MESSAGE__INIT;
    m.id = f->watch_id;
    m.result_case = PB__CLIENT_MESSAGE__RESULT_WATCH;
    m.watch = part;
    fake_answer(f, f->watch_conn, &m);
}

/* Returns the row of session 601 on the client's lease. It leads its device
 * under `epoch`; 0: it doesn't lead. */
static Pb__SessionInfo row_of(uint64_t epoch)
{
    Pb__SessionInfo row = PB__SESSION_INFO__INIT;
    row.session = 601;
    row.lease = LEASE_ID;
    row.namespace_ = (char *)"acme";
    row.group = (char *)"alice";
    row.device = (char *)"laptop";
    row.tab = (char *)"t";
    row.role = epoch != 0 ? PB__ROLE__ROLE_LEADER : PB__ROLE__ROLE_CANDIDATE;
    row.device_epoch = epoch;
    return row;
}

void fake_tell_role(struct fake *f, uint64_t epoch)
{
    Pb__SessionInfo row = row_of(epoch);
    Pb__SessionInfo *rows[] = {&row};
    Pb__WatchPart part = PB__WATCH_PART__INIT;
    part.sessions = rows;
    part.n_sessions = 1;
    part.synced = true;
    part.revision = 700;
    fake_tell(f, &part);
}

void fake_answer_role(struct fake *f, const struct seen *s, uint64_t revision,
                      uint64_t epoch)
{
    Pb__SessionInfo row = row_of(epoch);
    Pb__SessionInfo *rows[] = {&row};
    Pb__SessionsResult sessions = PB__SESSIONS_RESULT__INIT;
    sessions.sessions = rows;
    sessions.n_sessions = 1;
    Pb__ClientMessage m = PB__CLIENT_MESSAGE__INIT;
    m.id = s->id;
    m.revision = revision;
    m.result_case = PB__CLIENT_MESSAGE__RESULT_SESSIONS;
    m.sessions = &sessions;
    fake_answer(f, s->conn, &m);
}

static void tell_event(struct fake *f, Pb__Event *event)
{
    Pb__Event *events[] = {event};
    event->namespace_ = (char *)"acme";
    event->group = (char *)"alice";
    event->device = (char *)"laptop";
    event->tab = (char *)"t";
    Pb__EventBatch batch = PB__EVENT_BATCH__INIT;
    Pb__EventBatch *batches[] = {&batch};
    batch.revision = event->revision;
    batch.events = events;
    batch.n_events = 1;
    Pb__WatchPart part = PB__WATCH_PART__INIT;
    part.batches = batches;
    part.n_batches = 1;
    part.revision = event->revision;
    fake_tell(f, &part);
}

void fake_tell_attached(struct fake *f)
{
    Pb__Event event = PB__EVENT__INIT;
    event.kind = PB__EVENT_KIND__SESSION_ATTACHED;
    event.revision = 690;
    event.session = 601;
    event.lease = LEASE_ID;
    event.attachment = 2;
    tell_event(f, &event);
}

static void tell_moved(struct fake *f, uint64_t revision, bool waits)
{
    Pb__Event event = PB__EVENT__INIT;
    event.kind = PB__EVENT_KIND__GRANTED;
    event.revision = revision;
    event.epoch = revision;
    event.session = 602;
    event.previous_session = 601;
    event.waits = waits;
    tell_event(f, &event);
}

void fake_tell_passed_on(struct fake *f, uint64_t revision)
{
    tell_moved(f, revision, false);
}

void fake_tell_taken_away(struct fake *f, uint64_t revision)
{
    tell_moved(f, revision, true);
}
