#include "sim/world/world.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "session/shared/layout.h"
#include "sim/history/history.h"
#include "sim/recovery/disaster.h"
#include "sim/relay/relay_world.h"
#include "sim/report/trace.h"
#include "sim/rules/cover.h"
#include "sim/rules/oracle.h"
#include "sim/shared/shared_oracle.h"
#include "sim/tenants/tenants.h"
#include "sim/world/operator.h"
#include "sim/world/visitor.h"

#define SIM_INSTANT_MAX 10000u
static_assert(SIM_HOSTS_END <= SIM_HOSTS_MAX, "the net has all hosts");

static struct sim_world *running;

struct sim_world *sim_world_now(void)
{
    return running;
}

/* --- events of the network ------------------------------------------------ */

struct sim_client *sim_world_client(const struct sim_world *w, uint32_t host)
{
    const struct sim_process *p = relay_world_at(w->relays, host);
    const uint32_t number = host - SIM_HOST_OF_CLIENT(0);
    return p != NULL               ? p->client
           : number < w->clients_n ? w->clients[number]
                                   : NULL;
}

static struct sim_client *client_at(struct sim_world *w, uint32_t host)
{
    struct sim_client *c = sim_world_client(w, host);
    ASSERT(c != NULL);
    return c;
}

static void to_process(struct sim_world *w, uint32_t side,
                       struct process_input in)
{
    process_input(client_at(w, in.stream->hosts[side])->process, &in);
}

static bool on_accept(void *arg, struct sim_stream *s)
{
    struct sim_world *w = arg;
    if (s->kind == SIM_RELAY) {
        return process_accept(client_at(w, s->hosts[1])->process, s);
    }
    return sim_node_accept(&w->nodes[s->hosts[1]], s);
}

static void on_up(void *arg, struct sim_stream *s)
{
    struct sim_world *w = arg;
    if (s->kind == SIM_PEERS) {
        sim_node_up(&w->nodes[s->hosts[0]], s);
    } else if (s->kind == SIM_RELAY) {
        to_process(w, 0, (struct process_input){PROCESS_UP, s, {NULL, 0}});
    } else if (s->hosts[0] == SIM_HOST_OF_OPERATOR) {
        sim_operator_up(w->operator, s);
    } else {
        sim_client_up(client_at(w, s->hosts[0]), s);
    }
}

static void on_frame(void *arg, struct sim_stream *s, uint32_t side,
                     struct bytes body)
{
    struct sim_world *w = arg;
    sim_world_note(w, 0xF0u + side, s->id, body.n);
    if (w->on_arrival != NULL) {
        w->on_arrival(w->arrival_arg, s, side, body);
    }
    if (s->hosts[side] <= SIM_NODES_MAX) {
        sim_node_frame(&w->nodes[s->hosts[side]], s, side, body);
    } else if (s->kind == SIM_RELAY) {
        to_process(w, side, (struct process_input){PROCESS_FRAME, s, body});
    } else if (s->hosts[side] == SIM_HOST_OF_OPERATOR) {
        sim_operator_frame(w->operator, s, body);
    } else {
        sim_client_frame(client_at(w, s->hosts[side]), s, body);
    }
}

static void on_down(void *arg, struct sim_stream *s, uint32_t side,
                    const char *why)
{
    struct sim_world *w = arg;
    sim_world_note(w, 0xD0u + side, s->id, 0);
    if (s->hosts[side] <= SIM_NODES_MAX) {
        sim_node_down(&w->nodes[s->hosts[side]], s, side, why);
    } else if (s->kind == SIM_RELAY) {
        to_process(w, side, (struct process_input){PROCESS_DOWN, s, {NULL, 0}});
    } else if (s->hosts[side] == SIM_HOST_OF_OPERATOR) {
        sim_operator_down(w->operator, s);
    } else {
        sim_client_down(client_at(w, s->hosts[side]), s, why);
    }
}

static void on_room(void *arg, struct sim_stream *s, uint32_t side)
{
    struct sim_world *w = arg;
    if (s->hosts[side] <= SIM_NODES_MAX) {
        sim_node_room(&w->nodes[s->hosts[side]], s);
    } else if (s->kind == SIM_RELAY) {
        to_process(w, side, (struct process_input){PROCESS_ROOM, s, {NULL, 0}});
    } else if (s->hosts[side] != SIM_HOST_OF_OPERATOR) {
        sim_client_room(client_at(w, s->hosts[side]), s);
    }
}

/* --- start and end -------------------------------------------------------- */

static int32_t draw_ppm(const struct sim_options *o, uint64_t host)
{
    struct sim_random r = sim_random_of(o->seed, SIM_FOR_CLOCK, host);
    if (o->drift_ppm == 0) {
        return 0;
    }
    return (int32_t)sim_below(&r, 2ull * o->drift_ppm + 1) -
           (int32_t)o->drift_ppm;
}

/* Draws a clock's start, which must not matter. Some machines have just
 * started; others run long enough that milliseconds exceed 32 bits during the
 * run. `usual_s` is the start in most seeds. */
static uint64_t draw_base_us(const struct sim_world *w, uint64_t host,
                             uint64_t usual_s)
{
    struct sim_random r =
        sim_random_of(w->options.seed, SIM_FOR_CLOCK, 1000 + host);
    const uint64_t s_to_32_bits = (1ull << 32) / 1000;
    if (!w->clocks_vary) {
        return usual_s * SIM_S;
    }
    return SIM_S * (sim_chance(&r, 500)
                        ? sim_between(&r, 1, 60)
                        : s_to_32_bits - sim_between(&r, 1, 120));
}

void sim_world_set_clock(const struct sim_world *w, struct sim_client *c)
{
    c->clock.base_us = draw_base_us(w, c->host, 500 + 3 * (uint64_t)c->number);
    c->clock.ppm = draw_ppm(&w->options, c->host);
}

static void make_node(struct sim_world *w, raft_id id)
{
    struct sim_node *n = &w->nodes[id];
    n->world = w;
    n->id = id;
    n->machine = true;
    n->ready = id <= w->options.nodes_n;
    n->told = (2u << w->options.nodes_n) - 2;
    n->random = sim_random_of(w->options.seed, SIM_FOR_NODE, id);
    n->clock.base_us = draw_base_us(w, id, 100 + 7 * (uint64_t)id);
    n->clock.ppm = draw_ppm(&w->options, id);
    n->disk = sim_disk_new(1000 + ++w->incarnations);
    n->run_us = UINT64_MAX;
    n->inputs_end = &n->inputs;
}

struct sim_world *sim_world_new(const struct sim_options *options)
{
    struct sim_world *w = calloc(1, sizeof *w);
    ASSERT(w != NULL);
    ASSERT(options->nodes_n >= 1 &&
           options->nodes_n + options->spares_n <= SIM_NODES_MAX);
    ASSERT(options->clients_n <= SIM_CLIENTS_MAX);
    running = w;
    w->options = *options;
    struct sim_random clocks =
        sim_random_of(options->seed, SIM_FOR_EXTRAS, SIM_EXTRA_CLOCKS);
    w->clocks_vary = sim_chance(&clocks, 250);
    const struct sim_net_options net = {
        .seed = options->seed,
        .delay_min_us = options->delay_min_us,
        .delay_max_us = options->delay_max_us,
        /* A late call to campaign is only dangerous to a Raft leader that
         * answers reads by its quorum lease. */
        .call_us = options->lease_reads ? options->election_ms * SIM_MS : 0,
        .queue_bytes = {[SIM_PEERS] = 8u << 20,
                        [SIM_CLIENT] = options->client_queue_bytes,
                        [SIM_RELAY] = 1u << 20},
    };
    const struct sim_net_hooks hooks = {.arg = w,
                                        .accept = on_accept,
                                        .up = on_up,
                                        .frame = on_frame,
                                        .down = on_down,
                                        .room = on_room};
    w->net = sim_net_new(&w->queue, &w->now_us, &net, &hooks);
    w->raft = raft_oracle_new();
    w->sessions = session_oracle_new(w);
    w->shared = shared_oracle_new(w);
    w->tenants = tenants_new(w);
    w->cover = cover_new();
    w->history = sim_history_new(&w->options);
    w->nodes_n = options->nodes_n + options->spares_n;
    w->operator= sim_operator_new(w);
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        make_node(w, id);
    }
    w->clients_n = options->clients_n;
    for (uint32_t i = 0; i < w->clients_n; i++) {
        w->clients[i] = sim_client_new(w, i);
        sim_world_set_clock(w, w->clients[i]);
    }
    w->relays = relay_world_new(w);
    sim_visitor_start(w);
    return w;
}

void sim_world_free(struct sim_world *w)
{
    /* The end of a client compares its beliefs with the others' once more. */
    for (uint32_t i = 0; i < w->clients_n; i++) {
        sim_client_kill(w->clients[i]);
    }
    for (uint32_t i = 0; i < w->clients_n; i++) {
        sim_client_free(w->clients[i]);
    }
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        sim_node_fini(&w->nodes[id]);
    }
    relay_world_free(w->relays);
    sim_operator_free(w->operator);
    sim_net_free(w->net);
    raft_oracle_free(w->raft);
    session_oracle_free(w->sessions);
    shared_oracle_free(w->shared);
    tenants_free(w->tenants);
    cover_free(w->cover);
    sim_history_free(w->history);
    sim_queue_fini(&w->queue);
    running = NULL;
    free(w);
}

/* --- running -------------------------------------------------------------- */

/* L10: a loop that retries without delay makes no progress. Held-back messages,
 * delivered together, are allowed. */
static void check_instant(struct sim_world *w)
{
    struct sim_net_stats net;
    if (w->instant_n <= SIM_INSTANT_MAX) {
        return;
    }
    sim_net_stats(w->net, &net);
    if (w->instant_n > SIM_INSTANT_MAX + net.released) {
        sim_world_fail(w, SIM_NOT_LIVE, "L10",
                       "%u events happened at one moment", w->instant_n);
    }
}

bool sim_world_run(struct sim_world *w, uint64_t until_us)
{
    struct sim_event e;
    while (w->failure.verdict == SIM_PASS &&
           sim_queue_take(&w->queue, until_us, &e)) {
        ASSERT(e.at_us >= w->now_us);
        w->instant_n = e.at_us == w->now_us ? w->instant_n + 1 : 0;
        w->now_us = e.at_us;
        check_instant(w);
        w->events_n++;
        e.happen(e.arg, e.a, e.b);
        if (w->trace != NULL) {
            trace_look(w);
        }
    }
    if (w->failure.verdict == SIM_PASS) {
        w->now_us = max_u64(w->now_us, until_us);
    }
    return w->failure.verdict == SIM_PASS;
}

void sim_world_later(struct sim_world *w, uint64_t in_us,
                     const struct sim_event *what)
{
    struct sim_event e = *what;
    e.at_us = w->now_us + in_us;
    sim_queue_put(&w->queue, &e);
}

/* Several rules may detect the same fault. BATON_SIM_RULES ("L2 L5") limits
 * them, to test that a certain rule detects it. */
static bool is_heeded(const char *invariant)
{
    const char *at = getenv("BATON_SIM_RULES");
    const size_t n = strlen(invariant);
    while (at != NULL && *at != 0) {
        const size_t word = strcspn(at, " ");
        if (word == n && strncmp(at, invariant, n) == 0) {
            return true;
        }
        at += word + strspn(at + word, " ");
    }
    return getenv("BATON_SIM_RULES") == NULL;
}

void sim_world_fail(struct sim_world *w, enum sim_verdict verdict,
                    const char *invariant, const char *format, ...)
{
    va_list args;
    if (w->failure.verdict != SIM_PASS || !is_heeded(invariant) ||
        (w->epilogue && !disaster_judges(invariant))) {
        return;
    }
    w->failure.verdict = verdict;
    w->failure.at_us = w->now_us;
    (void)snprintf(w->failure.invariant, sizeof w->failure.invariant, "%s",
                   invariant);
    va_start(args, format);
    (void)vsnprintf(w->failure.text, sizeof w->failure.text, format, args);
    va_end(args);
}

void sim_world_note(struct sim_world *w, uint64_t a, uint64_t b, uint64_t c)
{
    w->trace_hash = sim_mix(w->trace_hash ^ a, b ^ w->now_us, c);
}

struct sim_node *sim_world_leader(struct sim_world *w)
{
    struct sim_node *found = NULL;
    raft_term term = 0;
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        struct sim_node *n = &w->nodes[id];
        if (sim_node_leads(n) && raft_term_now(node_raft(n->real)) > term) {
            term = raft_term_now(node_raft(n->real));
            found = n;
        }
    }
    return found;
}

uint64_t sim_world_dedups_horizon(const struct sim_world *w)
{
    uint64_t horizon = 0;
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        if (w->nodes[id].real != NULL) {
            const struct registry *r = node_registry(w->nodes[id].real);
            horizon = max_u64(horizon, r->shared.dedups_horizon);
        }
    }
    return horizon;
}
