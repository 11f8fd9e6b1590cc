#include "cli/probe/probe_run.h"

#include <stdio.h>
#include <stdlib.h>

#include "baton/v1/relay.pb-c.h"
#include "cli/cli.h"
#include "cli/probe/probe_cause.h"
#include "client/system.h"
#include "host/clock.h"
#include "util/text/utf8.h"

#define TAB        1
#define KEY_TTL_MS 60000
#define CLOSE_MS   500
/* A relay pings each connection at least every 10 s. */
#define SILENT_MS 25000

const char *const probe_step_names[PROBE_STEPS] = {
    "connect", "upgrade", "hello", "lead", "write", "hear", "leave", "hold"};

struct probe_device {
    struct probe_state *run;
    struct probe_socket socket;
    char name[32];
    char *relay; /* in the result */
    bool welcomed;
    bool has_tab;
    bool leads;
    bool stale;
    uint32_t asked;    /* the id of the last request */
    uint32_t answered; /* and of the last answer */
    uint32_t retry_ms; /* of that answer; 0: it was OK */
    uint64_t seen;     /* the revision of its copy of the map */
    bool subscribed;
};

struct probe_state {
    const struct probe_plan *plan;
    struct probe_result *result;
    struct stream_env env;
    struct probe_device writer, reader;
    uint64_t deadline_ms;
    uint64_t written; /* the key's revision; 0: the key isn't ours to delete */
    uint8_t memory[4 * PROBE_MESSAGE_BYTES]; /* for one decoded frame */
};

/* Encoding only reads the texts of a message. */
static char *shown(const char *text)
{
    return (char *)(uintptr_t)text;
}

static uint64_t draw(void)
{
    uint64_t number = 0;
    const bool filled = client_fill_random(&number, sizeof number);
    ASSERT(filled);
    return number >> 12 | 1;
}

/* The first failure counts. */
static void fail(struct probe_state *p, const char *error, const char *cause)
{
    struct probe_result *r = p->result;
    if (r->cause == NULL) {
        r->cause = cause;
        utf8_show(codec_text(error), r->error, sizeof r->error);
    }
}

static void send_frame(struct probe_device *d, const Pb__TabFrame *frame)
{
    uint8_t bytes[PROBE_TOKEN_BYTES + 512];
    const size_t n = codec_encode(&frame->base, bytes, sizeof bytes);
    ASSERT(n > 0);
    probe_socket_send(&d->socket, (struct bytes){bytes, n});
}

/* --- the relay's frames --------------------------------------------------- */

static void take_welcome(struct probe_device *d, const Pb__Welcome *w)
{
    char error[2 * NAME_BYTES_MAX];
    d->welcomed = true;
    utf8_show(codec_text(w->relay), d->relay, NAME_BYTES_MAX + 1);
    if (strcmp(w->group, d->run->plan->user) != 0) {
        (void)snprintf(error, sizeof error, "the token is for the user %.128s",
                       w->group);
        fail(d->run, error,
             "The probe writes to its user's state. If that user exists only "
             "for probes, name it with --user.");
    } else if ((w->features & PB__FEATURE__FEATURE_STATE) == 0) {
        fail(d->run, "the relay has no shared state",
             "The relay is too old for the probe.");
    }
}

static void send_echo(struct probe_device *d, const Pb__Ping *ping)
{
    uint32_t tab = TAB;
    Pb__TabEcho echo = PB__TAB_ECHO__INIT;
    echo.seq = ping->seq;
    echo.tabs = &tab;
    echo.n_tabs = d->has_tab;
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_ECHO;
    frame.echo = &echo;
    send_frame(d, &frame);
}

static void take_status(struct probe_device *d, const Pb__RelayFrame *f)
{
    if (f->re != 0) {
        d->answered = f->re;
        d->retry_ms = f->status == PB__STATUS__OK ? 0 : f->retry_ms;
    }
    if (f->status == PB__STATUS__NOT_ALLOWED) {
        fail(d->run, f->message,
             "The token lacks a permission, or the relay's roles lack this "
             "namespace.");
    } else if (f->status == PB__STATUS__LIMIT) {
        fail(d->run, f->message,
             "A limit or a quota is reached: run baton doctor.");
    } else if (f->status != PB__STATUS__OK && f->retry_ms == 0) {
        fail(d->run, f->message, "The cluster refuses it: run baton doctor.");
    }
}

static void on_message(void *user, struct bytes message)
{
    struct probe_device *d = user;
    struct arena arena;
    arena_init(&arena, d->run->memory, sizeof d->run->memory);
    const Pb__RelayFrame *f = (Pb__RelayFrame *)codec_decode(
        &pb__relay_frame__descriptor, message, &arena);
    if (f == NULL) {
        fail(d->run, "a message isn't a relay's",
             "The proxy changes binary frames, or another server answers.");
        return;
    }
    take_status(d, f);
    switch ((int)f->body_case) {
    case PB__RELAY_FRAME__BODY_WELCOME:
        take_welcome(d, f->welcome);
        break;
    case PB__RELAY_FRAME__BODY_PING:
        send_echo(d, f->ping);
        break;
    case PB__RELAY_FRAME__BODY_GRANT:
        d->leads = true;
        break;
    case PB__RELAY_FRAME__BODY_CLUSTER:
        d->stale = f->cluster->stale;
        break;
    case PB__RELAY_FRAME__BODY_WRITTEN:
        d->run->written = f->written->revision;
        break;
    case PB__RELAY_FRAME__BODY_SHARED:
        d->subscribed = true;
        d->seen = max_u64(d->seen, f->shared->revision);
        break;
    default:
        break;
    }
}

/* --- waiting -------------------------------------------------------------- */

static void check_socket(struct probe_device *d)
{
    const struct probe_socket *s = &d->socket;
    const uint64_t now_ms = host_now_ms();
    char error[sizeof s->error + 128];
    if (s->error[0] != '\0' && s->phase == PROBE_OPEN && s->close_code == 0) {
        (void)snprintf(error, sizeof error,
                       "%s (open for %.30s, idle for %.30s)", s->error,
                       cli_span(now_ms - s->opened_ms),
                       cli_span(now_ms - s->heard_ms));
        fail(d->run, error, probe_cause(s));
    } else if (s->error[0] != '\0') {
        fail(d->run, s->error, probe_cause(s));
    } else if (d->welcomed && now_ms > s->heard_ms + SILENT_MS) {
        fail(d->run, "the relay's pings have stopped",
             "A proxy or a NAT has forgotten the connection, or the relay "
             "hangs.");
    }
}

/* Takes input, and waits for it until until_ms at most. */
static void turn(struct probe_state *p, uint64_t until_ms)
{
    const uint64_t left_ms = until_ms - min_u64(host_now_ms(), until_ms);
    const bool writer_awaits = probe_socket_awaits_server(&p->writer.socket);
    const bool reader_awaits = probe_socket_awaits_server(&p->reader.socket);
    const uint64_t most_ms = writer_awaits || reader_awaits ? 1 : 1000;
    probe_sockets_turn(&p->env, (uint32_t)min_u64(left_ms, most_ms));
}

static const char *cause_of_silence(const struct probe_device *d)
{
    const struct probe_state *p = d->run;
    if (p->result->took_us[PROBE_STEP_CONNECT] / 1000 >
        p->plan->timeout_ms / 2) {
        return "Connecting took most of the time: DNS or the network is slow.";
    }
    return d->welcomed
               ? "The relay answers, but can't reach a working cluster: run "
                 "baton doctor."
               : probe_cause(&d->socket);
}

/* Waits a little for an answer to `d`. False: the probe has failed. */
static bool waits(struct probe_device *d)
{
    struct probe_state *p = d->run;
    check_socket(&p->writer);
    check_socket(&p->reader);
    if (host_now_ms() >= p->deadline_ms) {
        fail(p,
             d->stale ? "no majority of the cluster answers the relay"
                      : "no answer within --timeout",
             cause_of_silence(d));
    }
    if (p->result->cause == NULL) {
        turn(p, p->deadline_ms);
    }
    return p->result->cause == NULL;
}

static void await_flag(struct probe_device *d, const bool *flag)
{
    while (!*flag && waits(d)) {
    }
}

/* Repeats the request while the relay asks for that, as a page does. */
static void ask(struct probe_device *d, Pb__TabFrame *frame)
{
    do {
        frame->id = ++d->asked;
        send_frame(d, frame);
        while (d->answered != d->asked && waits(d)) {
        }
        const uint64_t again_ms = host_now_ms() + d->retry_ms;
        while (host_now_ms() < again_ms && waits(d)) {
        }
    } while (d->retry_ms != 0 && d->run->result->cause == NULL);
}

/* --- the steps ------------------------------------------------------------ */

static void dial(struct probe_device *d)
{
    const struct probe_plan *plan = d->run->plan;
    const struct probe_peer peer = {&plan->url, plan->origin, plan->tls,
                                    on_message, d};
    (void)snprintf(d->name, sizeof d->name, "probe-%013llx",
                   (unsigned long long)draw());
    probe_socket_dial(&d->socket, &d->run->env, &peer);
}

static void await_phase(struct probe_device *d, enum probe_phase phase)
{
    while (d->socket.phase < phase && waits(d)) {
    }
}

static void say_hello(struct probe_device *d)
{
    Pb__TabHello hello = PB__TAB_HELLO__INIT;
    hello.version = 1;
    hello.features = PB__FEATURE__FEATURE_STATE;
    hello.token = shown(d->run->plan->token);
    hello.device = d->name;
    hello.user = shown("*");
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_HELLO;
    frame.hello = &hello;
    send_frame(d, &frame);
    await_flag(d, &d->welcomed);
}

static void lead(struct probe_device *d)
{
    uint64_t secret[2] = {draw(), draw()};
    Pb__TabOpen open = PB__TAB_OPEN__INIT;
    open.tab = TAB;
    open.name = shown(PROBE_NAME);
    open.secret = (ProtobufCBinaryData){sizeof secret, (uint8_t *)secret};
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_OPEN;
    frame.open = &open;
    d->has_tab = true;
    send_frame(d, &frame);
    await_flag(d, &d->leads);
}

static void put_key(struct probe_device *d, bool deleted)
{
    Pb__TabPut put = PB__TAB_PUT__INIT;
    put.key = shown(PROBE_NAME);
    put.id = draw();
    put.deleted = deleted;
    put.value = codec_binary(codec_text(deleted ? "" : "true"));
    put.ttl_ms = deleted ? 0 : KEY_TTL_MS;
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_PUT;
    frame.put = &put;
    ask(d, &frame);
}

/* The reader's first copy of the map is a read. So the writer writes again,
 * which only the relay's watch can bring. */
static void hear(struct probe_state *p)
{
    struct probe_device *d = &p->reader;
    Pb__TabSubscribe subscribe = PB__TAB_SUBSCRIBE__INIT;
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_SUBSCRIBE;
    frame.subscribe = &subscribe;
    dial(d);
    await_phase(d, PROBE_OPEN);
    say_hello(d);
    ask(d, &frame);
    await_flag(d, &d->subscribed);
    if (p->result->cause == NULL) {
        put_key(&p->writer, false);
    }
    while (d->seen < p->written && waits(d)) {
    }
}

/* After a failure, this sends its frames without waiting. */
static void leave(struct probe_device *d)
{
    Pb__TabLeave tab = PB__TAB_LEAVE__INIT;
    tab.tab = TAB;
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_LEAVE;
    frame.leave = &tab;
    if (d->has_tab) {
        d->has_tab = false;
        send_frame(d, &frame);
    }
    if (d->run->written != 0) {
        put_key(d, true);
        d->run->written = 0;
    }
}

static void hold(struct probe_state *p)
{
    const uint64_t until_ms = host_now_ms() + p->plan->hold_ms;
    while (host_now_ms() < until_ms && p->result->cause == NULL) {
        turn(p, until_ms);
        check_socket(&p->writer);
        check_socket(&p->reader);
    }
}

static void take_step(struct probe_state *p, enum probe_step step)
{
    switch (step) {
    case PROBE_STEP_CONNECT:
        dial(&p->writer);
        await_phase(&p->writer, PROBE_UPGRADING);
        break;
    case PROBE_STEP_UPGRADE:
        await_phase(&p->writer, PROBE_OPEN);
        break;
    case PROBE_STEP_HELLO:
        say_hello(&p->writer);
        break;
    case PROBE_STEP_LEAD:
        lead(&p->writer);
        break;
    case PROBE_STEP_WRITE:
        put_key(&p->writer, false);
        break;
    case PROBE_STEP_HEAR:
        hear(p);
        break;
    case PROBE_STEP_LEAVE:
        leave(&p->writer);
        break;
    case PROBE_STEP_HOLD:
        hold(p);
        break;
    case PROBE_STEPS:
        break;
    }
}

static void close_both(struct probe_state *p)
{
    struct probe_device *both[] = {&p->writer, &p->reader};
    const uint64_t until_ms = host_now_ms() + CLOSE_MS;
    for (size_t i = 0; i < countof(both); i++) {
        struct probe_socket *s = &both[i]->socket;
        probe_socket_say_close(s);
        while (both[i]->welcomed && s->error[0] == '\0' &&
               host_now_ms() < until_ms) {
            turn(p, until_ms);
        }
        probe_socket_close(s);
    }
}

void probe_run(const struct probe_plan *plan, struct probe_result *out)
{
    struct probe_state *p = calloc(1, sizeof *p);
    net_start();
    if (p == NULL || !stream_env_init(&p->env)) {
        *out = (struct probe_result){.steps_n = 1,
                                     .cause = "The probe's own limits are low.",
                                     .error = "out of memory or descriptors"};
        free(p);
        return;
    }
    *out = (struct probe_result){.cause = NULL};
    p->plan = plan;
    p->result = out;
    p->deadline_ms = host_now_ms() + plan->timeout_ms;
    p->writer.run = p;
    p->writer.relay = out->relays[0];
    p->reader.run = p;
    p->reader.relay = out->relays[1];
    const uint32_t end = plan->hold_ms != 0 ? PROBE_STEPS : PROBE_STEP_HOLD;
    while (out->steps_n < end && out->cause == NULL) {
        const uint64_t began_us = host_now_us();
        take_step(p, (enum probe_step)out->steps_n);
        out->took_us[out->steps_n++] = host_now_us() - began_us;
    }
    probe_warning(&p->writer.socket, out->warning, sizeof out->warning);
    leave(&p->writer);
    close_both(p);
    if (probe_sockets_end(&p->env)) {
        free(p);
    }
}
