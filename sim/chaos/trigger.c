#include "sim/chaos/trigger.h"

#include "proto/codec.h"
#include "sim/chaos/feature.h"
#include "sim/world/client.h"
#include "sim/world/peek.h"

/* Field numbers in proto/baton/v1/. */
#define FIELD_PEER_TYPE      2u
#define FIELD_PEER_PRE       10u
#define FIELD_PEER_PASSED_ON 26u
#define FIELD_PASSED_REQUEST 2u

/* A message that is about to be delivered. */
struct trigger_arrival {
    const struct sim_stream *stream;
    uint32_t from;
    uint32_t to;
    bool writes;       /* it may be a request whose reply waits for a commit */
    uint64_t lasts_us; /* the duration of its fault */
};

static bool is_node(uint32_t host)
{
    return host <= SIM_NODES_MAX;
}

/* --- kinds of message ----------------------------------------------------- */

/* Returns the last field with a length, which is the `oneof` of a request or a
 * reply. */
static struct peek operation_of(struct bytes message)
{
    struct peek found = {.field = 0};
    for (struct peek p = {.rest = message}; peek_next(&p);) {
        found = p.inner.data != NULL ? p : found;
    }
    return found;
}

/* Hashes the path of a request, or the status of a reply (relay_http.h). The
 * parts of a watch are all of one kind. */
static uint64_t http_kind(struct bytes text)
{
    uint64_t hash = 1;
    for (size_t i = 0; i < text.n; i++) {
        const uint8_t c = text.data[i];
        if (c == '\n' || c == '?' || c == ':' || c == ' ') {
            break;
        }
        hash = hash * 31 + c;
    }
    return hash;
}

static uint64_t request_kind(struct trigger_arrival *a, struct bytes request)
{
    const struct peek op = operation_of(request);
    a->writes = op.field == PB__CLIENT_REQUEST__OP_COMMAND;
    return sim_mix(a->stream->kind, op.field,
                   a->writes ? operation_of(op.inner).field : 0);
}

static uint64_t peer_kind(struct trigger_arrival *a, struct bytes frame)
{
    struct bytes passed;
    struct bytes request;
    if (peek_inner(frame, FIELD_PEER_PASSED_ON, &passed) &&
        peek_inner(passed, FIELD_PASSED_REQUEST, &request)) {
        return request_kind(a, request);
    }
    return 2 * peek_value(frame, FIELD_PEER_TYPE) +
           peek_value(frame, FIELD_PEER_PRE);
}

/* Also sets a->writes. Returns 0 for messages that trigger nothing in this
 * world. */
static uint64_t kind_of(const struct sim_world *w, struct trigger_arrival *a,
                        struct bytes body)
{
    const struct sim_stream *s = a->stream;
    const uint32_t caller = s->hosts[0];
    const bool relays_only = w->options.subject == SIM_SUBJECT_PAGES ||
                             w->options.subject == SIM_SUBJECT_WORKERS;
    if (caller == SIM_HOST_OF_OPERATOR || caller == SIM_HOST_OF_ADMIN ||
        (relays_only && caller < SIM_HOST_OF_RELAY(0))) {
        return 0;
    }
    const bool asks = a->from == caller;
    if (s->kind == SIM_PEERS) {
        /* The dialling side receives only keepalives. */
        return asks ? peer_kind(a, body) : 0;
    }
    if (s->kind == SIM_CLIENT && asks) {
        return request_kind(a, body);
    }
    a->writes = asks;
    return s->kind == SIM_RELAY && caller >= SIM_HOST_OF_SERVER(0)
               ? http_kind(body)
               : sim_mix(s->kind, operation_of(body).field, 1u + asks);
}

/* --- effects -------------------------------------------------------------- */

/* Ends the process after `us`, which is never 0 because the message must still
 * be delivered. It starts again almost at once; returns when. */
static uint64_t restart(struct injector *in, uint32_t host, uint64_t us)
{
    uint64_t down_us = sim_magnitude(&in->random, 100, 20 * SIM_MS);
    enum sim_verb verb = SIM_CRASH;
    if (sim_chance(&in->random, 250)) {
        verb = is_node(host) ? SIM_POWER : SIM_STOP;
    }
    if (verb == SIM_STOP) {
        down_us += host < SIM_HOST_OF_RELAY(0) ? SIM_S / 2 : 6 * SIM_S;
    }
    injector_act(in, us, ON_HOST(verb, host, 0));
    injector_act(in, us + down_us, ON_HOST(SIM_START, host, 0));
    return us + down_us;
}

/* The request takes effect, but its sender never learns that. */
static void drop_reply(struct injector *in, const struct trigger_arrival *a)
{
    const uint32_t *hosts = a->stream->hosts;
    if (a->stream->kind == SIM_PEERS) {
        injector_hold(
            in, ON_LINK(SIM_FLAKY, a->to, a->from, SIM_RATES(1000, 0, 0, 0)),
            a->lasts_us);
        return;
    }
    injector_hold(in, ON_LINK(SIM_CUT, a->to, a->from, 0), a->lasts_us);
    injector_act(in, a->lasts_us, ON_LINK(SIM_RESET, hosts[0], hosts[1], 0));
}

/* Keeps the cluster from committing. A leader whose own disk
 * stalls would resign and fail its requests, so it is spared if possible. */
static void stall_commits(struct injector *in, uint64_t us)
{
    const struct sim_world *w = in->world;
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        if (w->options.nodes_n == 1 || !sim_node_leads(&w->nodes[id])) {
            injector_hold(in, ON_HOST(SIM_STALL, id, 0), us);
        }
    }
}

/* The sender restarts while its request waits for a commit, so the reply meets
 * the next process. */
static void hold_reply(struct injector *in, const struct trigger_arrival *a)
{
    const uint64_t us = 1 + sim_below(&in->random, a->lasts_us / 8);
    stall_commits(in, a->lasts_us);
    if (!is_node(a->from)) {
        (void)restart(in, a->from, us);
        return;
    }
    /* All followers restart, or the clients would simply move to another one.
     * A node starts with a working disk, which must stall again. */
    for (raft_id id = 1; id <= in->world->nodes_n; id++) {
        if (id != a->to) {
            injector_act(in, restart(in, id, us), ON_HOST(SIM_STALL, id, 0));
            injector_act(in, a->lasts_us, ON_HOST(SIM_DISK_OK, id, 0));
        }
    }
}

/* The sender's next frames stay in the network until well after its restart. */
static void hold_frames(struct injector *in, const struct trigger_arrival *a)
{
    const struct sim_options *o = &in->world->options;
    const uint64_t us = a->lasts_us + 2 * o->election_ms * SIM_MS;
    injector_hold(in, ON_LINK(SIM_CLOG, a->from, a->to, us), us);
    (void)restart(in, a->from,
                  sim_between(&in->random, 1, 2 * o->heartbeat_ms * SIM_MS));
}

/* The others go on without the host, which then returns with old beliefs. */
static void freeze(struct injector *in, uint32_t host, uint64_t us)
{
    if (host < SIM_HOST_OF_PAGE(0) && sim_chance(&in->random, 500)) {
        injector_isolate(in, host, us);
    } else {
        injector_act(in, 1, ON_HOST(SIM_PAUSE, host, 0));
        injector_act(in, us, ON_HOST(SIM_RESUME, host, 0));
    }
}

static void fire(struct trigger *t, const struct trigger_arrival *a)
{
    struct injector *in = &t->injector;
    struct sim_coverage *counters = &in->world->coverage;
    const uint32_t end = sim_chance(&in->random, 500) ? a->from : a->to;
    switch (t->effect) {
    case EFFECT_RESTART:
        counters->triggered_restarts++;
        (void)restart(in, end, sim_magnitude(&in->random, 1, 8 * SIM_MS));
        break;
    case EFFECT_DROP_REPLY:
        counters->triggered_lost_replies++;
        drop_reply(in, a);
        break;
    case EFFECT_HOLD_REPLY:
        counters->triggered_held_replies++;
        hold_reply(in, a);
        break;
    case EFFECT_HOLD_FRAMES:
        counters->triggered_held_frames++;
        hold_frames(in, a);
        break;
    case EFFECT_FREEZE:
        counters->triggered_freezes++;
        freeze(in, end, 3 * a->lasts_us);
        break;
    }
}

static void on_arrival(void *arg, struct sim_stream *s, uint32_t side,
                       struct bytes body)
{
    struct trigger *t = arg;
    struct injector *in = &t->injector;
    const struct sim_world *w = in->world;
    struct trigger_arrival a = {
        .stream = s, .from = s->hosts[1 - side], .to = s->hosts[side]};
    const uint64_t kind = kind_of(w, &a, body);
    if (kind == 0 ||
        sim_mix(w->options.seed, kind, 0) % 1000 >=
            t->armed_permille[s->kind] ||
        (t->effect == EFFECT_HOLD_REPLY && !a.writes)) {
        return;
    }
    /* Counting by node makes the first messages of a new leader rare again. */
    const uint64_t slot = sim_mix(kind, is_node(a.from) ? a.from : 0, 0);
    const uint32_t nth = ++t->counts[slot % TRIGGER_COUNTS_N];
    if (!in->on || w->now_us < t->rests_until_us ||
        sim_below(&in->random, nth) != 0) {
        return;
    }
    /* Faults last about as long as the timeouts that they challenge. */
    const uint64_t timeout_us = s->hosts[0] >= SIM_HOST_OF_RELAY(0) ? 2 * SIM_S
                                : a.writes                          ? SIM_S
                                           : w->options.election_ms * SIM_MS;
    a.lasts_us = sim_between(&in->random, timeout_us / 2, 2 * timeout_us);
    t->rests_until_us =
        w->now_us + sim_between(&in->random, a.lasts_us, 3 * a.lasts_us);
    fire(t, &a);
}

void trigger_init(struct trigger *t, struct sim_world *w)
{
    static const enum trigger_effect effects[] = {
        EFFECT_RESTART,    EFFECT_RESTART,     EFFECT_DROP_REPLY,
        EFFECT_DROP_REPLY, EFFECT_HOLD_REPLY,  EFFECT_HOLD_REPLY,
        EFFECT_HOLD_REPLY, EFFECT_HOLD_FRAMES, EFFECT_FREEZE,
    };
    struct sim_random r = sim_random_of(w->options.seed, SIM_FOR_FAULTS, 3);
    *t = (struct trigger){.injector.world = w};
    t->effect = effects[sim_below(&r, countof(effects))];
    /* Few kinds of message are writes. */
    const uint64_t most = t->effect == EFFECT_HOLD_REPLY ? 1000 : 400;
    t->armed_permille[SIM_PEERS] = (uint32_t)sim_between(&r, most / 2, most);
    t->armed_permille[SIM_RELAY] = (uint32_t)sim_below(&r, most / 2);
    /* The clients' many kinds would leave no faults for the other streams. */
    if (sim_chance(&r, w->options.subject == SIM_SUBJECT_CORE ? 300 : 700) ||
        w->nodes_n == 1) {
        t->armed_permille[SIM_CLIENT] = (uint32_t)sim_below(&r, most / 2);
    }
    t->injector.random = r;
    if (feature_is_on(&w->options, FEATURE_TRIGGERS)) {
        w->on_arrival = on_arrival;
        w->arrival_arg = t;
    }
}
