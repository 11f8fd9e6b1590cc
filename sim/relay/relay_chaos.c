#include "sim/relay/relay_chaos.h"

#include "sim/relay/relay_admin.h"
#include "sim/relay/relay_world.h"
#include "sim/relay/server.h"
#include "sim/scenario/scenario.h"

/* of the seeds that allow relays, which are one in three */
#define RELAYS_PERMILLE 300u
/* A relay expects no more drift than 1 %, between two clocks. */
#define DRIFT_PPM_MAX 4000u
/* The other clients matter less in these runs, and cost time. */
#define CLIENTS_MAX 3u
#define RATE_MAX    10u
/* pages and their abandoned sessions need this room */
#define SESSIONS_MIN 1000u

enum relay_fault {
    RELAY_FAULT_PAUSE,
    RELAY_FAULT_KILL,
    RELAY_FAULT_DRAIN,
    RELAY_FAULT_CLUSTER, /* a relay loses the nodes */
    RELAY_FAULT_MESH,    /* two relays lose each other */
    RELAY_FAULT_CLOG,    /* a relay's way to the nodes is slow */
    RELAY_FAULT_CALLER_CUT,
    RELAY_FAULT_CALLER_CLOG,
    RELAY_FAULT_CALLER_PAUSE,
    RELAY_FAULT_CALLER_END,
    RELAY_FAULT_LOGIN,
    RELAY_FAULT_OPERATOR,
    RELAY_FAULTS_N,
};

void relay_chaos_options(struct sim_options *o)
{
    struct sim_random r =
        sim_random_of(o->seed, SIM_FOR_EXTRAS, SIM_EXTRA_RELAYS);
    if (!sim_chance(&r, RELAYS_PERMILLE) || o->calm || o->shared_rate > 0 ||
        o->seed <= SIM_PLAIN_SEEDS || o->spaces_n > 1 || o->access_us > 0 ||
        o->sessions_max < SESSIONS_MIN) {
        return;
    }
    o->relays_n = (uint32_t)sim_between(&r, 2, 3);
    o->relays_n = sim_chance(&r, 100) ? 1 : o->relays_n;
    o->users_n = (uint32_t)sim_between(&r, 1, 3);
    o->pages_n = (uint32_t)sim_between(&r, 2 * o->users_n, 8);
    o->servers_n = (uint32_t)sim_below(&r, SIM_SERVERS_MAX + 1);
    o->shared_tight = sim_chance(&r, 300);
    o->drift_ppm = (uint32_t)min_u64(o->drift_ppm, DRIFT_PPM_MAX);
    o->clients_n = (uint32_t)min_u64(o->clients_n, CLIENTS_MAX);
    o->rate = (uint32_t)min_u64(o->rate, RATE_MAX);
    o->crowd_n = 0;
    if (o->seed > SIM_MUTANT_SEEDS && sim_chance(&r, 600)) {
        o->workers_n = (uint32_t)sim_between(&r, 2, SIM_WORKERS_MAX);
        o->partitions_n = (uint32_t)sim_magnitude(&r, 1, SIM_PARTITIONS_MAX);
    }
    if (o->seed > SIM_MUTANT_SEEDS && o->users_n > 1 && sim_chance(&r, 600)) {
        o->rooms_n = (uint32_t)sim_between(&r, 1, SIM_ROOMS_MAX);
    }
    if (o->seed > SIM_MUTANT_SEEDS && o->servers_n > 0 && sim_chance(&r, 750)) {
        o->libraries_n = (uint32_t)sim_between(&r, 1, SIM_LIBRARIES_MAX);
        o->partitions_n = (uint32_t)sim_magnitude(&r, 1, SIM_PARTITIONS_MAX);
        struct sim_random jobs =
            sim_random_of(o->seed, SIM_FOR_EXTRAS, SIM_EXTRA_JOBS);
        o->jobs = sim_chance(&jobs, 700);
    }
    o->roles_n = o->seed > SIM_MUTANT_SEEDS && sim_chance(&r, 400);
    if (o->seed > SIM_MUTANT_SEEDS && sim_chance(&r, 300)) {
        /* A longer one wouldn't fit into the times of P6 and L12. */
        o->failover_s = (uint32_t)sim_between(&r, 5, 24);
    }
}

/* --- faults --------------------------------------------------------------- */

static void act(struct relay_chaos *c, struct sim_action x)
{
    telling_draws(c->world, &x);
}

static void undo(void *arg, uint64_t verb, uint64_t hosts)
{
    struct relay_chaos *c = arg;
    if (c->on) {
        act(c, (struct sim_action){.verb = (enum sim_verb)verb,
                                   .a = (uint32_t)(hosts / SIM_HOSTS_MAX),
                                   .b = (uint32_t)(hosts % SIM_HOSTS_MAX)});
    }
}

/* Applies the fault, and `over` to the same hosts after `us`. */
static void hold(struct relay_chaos *c, struct sim_action x, enum sim_verb over,
                 uint64_t us)
{
    act(c, x);
    sim_world_later(
        c->world, us,
        &(struct sim_event){.happen = undo,
                            .arg = c,
                            .a = over,
                            .b = (uint64_t)x.a * SIM_HOSTS_MAX + x.b});
}

/* The links from one host to some others. */
struct fan {
    uint32_t host;
    uint32_t first;
    uint32_t n;
};

/* Mostly hits both directions. `delay_us` 0 cuts the links. */
static void hit_links(struct relay_chaos *c, struct fan f, uint64_t delay_us,
                      uint64_t us)
{
    const uint64_t ways = sim_below(&c->random, 6);
    struct sim_action x = {.verb = delay_us == 0 ? SIM_CUT : SIM_CLOG,
                           .v = (int64_t)delay_us};
    for (uint32_t i = 0; i < 2 * f.n; i++) {
        const uint32_t other = f.first + i / 2;
        x.a = i % 2 == 0 ? f.host : other;
        x.b = i % 2 == 0 ? other : f.host;
        if (other != f.host && ways != i % 2) {
            hold(c, x, delay_us == 0 ? SIM_MEND : SIM_CLOG, us);
        }
    }
}

static uint32_t draw_below(struct relay_chaos *c, uint32_t n)
{
    return (uint32_t)sim_below(&c->random, n);
}

static uint32_t draw_room(struct relay_chaos *c)
{
    return RELAY_ROOM(draw_below(c, c->world->options.rooms_n));
}

/* Returns a user or a room. */
static uint32_t draw_group(struct relay_chaos *c)
{
    const struct sim_options *o = &c->world->options;
    return o->rooms_n > 0 && sim_chance(&c->random, 600)
               ? draw_room(c)
               : draw_below(c, o->users_n);
}

static void operate(struct relay_chaos *c, uint32_t page)
{
    const struct sim_options *o = &c->world->options;
    const uint32_t user = draw_group(c);
    const bool of_device = sim_chance(&c->random, 300);
    int64_t order =
        ADMIN_ORDER(draw_below(c, ADMIN_FORGET), of_device ? page : user);
    if (sim_chance(&c->random, 100)) {
        order = ADMIN_ORDER(ADMIN_FORGET, user);
    } else if (o->shared_tight && sim_chance(&c->random, 300)) {
        order = ADMIN_ORDER(ADMIN_FILL, 0);
    } else if (o->rooms_n > 0 && sim_chance(&c->random, 500)) {
        const uint32_t verb = ADMIN_ADMIT + draw_below(c, 2);
        const uint32_t room = draw_room(c);
        order = ADMIN_ORDER(verb, ADMIN_SEAT(draw_below(c, o->users_n), room));
    }
    act(c, (struct sim_action){
               .verb = SIM_OPERATE, .a = SIM_HOST_OF_ADMIN, .v = order});
}

static void operate_on_library(struct relay_chaos *c)
{
    const uint32_t server =
        SIM_HOST_OF_SERVER(draw_below(c, c->world->options.servers_n));
    const uint32_t verb = sim_chance(&c->random, 150)
                              ? ADMIN_FORGET
                              : draw_below(c, ADMIN_FORGET);
    act(c, (struct sim_action){.verb = SIM_OPERATE,
                               .a = SIM_HOST_OF_ADMIN,
                               .v = ADMIN_ORDER(verb, server)});
}

/* A caller is a page or a server. */
static void hit(struct relay_chaos *c, enum relay_fault fault)
{
    const struct sim_options *o = &c->world->options;
    const uint32_t relay = SIM_HOST_OF_RELAY(draw_below(c, o->relays_n));
    const uint32_t page = SIM_HOST_OF_PAGE(draw_below(c, o->pages_n));
    const uint32_t which = draw_below(c, o->pages_n + o->servers_n);
    const uint32_t caller =
        which < o->servers_n ? SIM_HOST_OF_SERVER(which) : page;
    const uint64_t us = 10 * SIM_MS + sim_seldom(&c->random, c->hold_us);
    const uint64_t delay_us = sim_magnitude(&c->random, 10 * SIM_MS, 2 * SIM_S);
    const bool heads = sim_chance(&c->random, 500);
    const struct fan to_nodes = {relay, 1, c->world->nodes_n};
    const struct fan to_relays = {caller, heads ? relay : SIM_HOST_OF_RELAY(0),
                                  heads ? 1 : o->relays_n};
    switch (fault) {
    case RELAY_FAULT_PAUSE:
    case RELAY_FAULT_CALLER_PAUSE:
        hold(c,
             (struct sim_action){.verb = SIM_PAUSE,
                                 .a = fault == RELAY_FAULT_PAUSE ? relay
                                                                 : caller},
             SIM_RESUME, us);
        break;
    case RELAY_FAULT_KILL:
        hold(c, (struct sim_action){.verb = SIM_CRASH, .a = relay}, SIM_START,
             us);
        break;
    case RELAY_FAULT_DRAIN:
        hold(c, (struct sim_action){.verb = SIM_STOP, .a = relay}, SIM_START,
             us + 5 * SIM_S);
        break;
    case RELAY_FAULT_CLUSTER:
    case RELAY_FAULT_CLOG:
        hit_links(c, to_nodes, fault == RELAY_FAULT_CLOG ? delay_us : 0, us);
        break;
    case RELAY_FAULT_MESH:
        hit_links(c, (struct fan){relay, SIM_HOST_OF_RELAY(0), o->relays_n}, 0,
                  us);
        break;
    case RELAY_FAULT_CALLER_CUT:
    case RELAY_FAULT_CALLER_CLOG:
        hit_links(c, to_relays, fault == RELAY_FAULT_CALLER_CUT ? 0 : delay_us,
                  us);
        break;
    case RELAY_FAULT_CALLER_END:
        hold(c,
             (struct sim_action){.verb = heads ? SIM_CRASH : SIM_STOP,
                                 .a = caller},
             SIM_START, us);
        break;
    case RELAY_FAULT_LOGIN:
        act(c, (struct sim_action){
                   .verb = SIM_LOGIN, .a = page, .v = draw_group(c)});
        break;
    case RELAY_FAULT_OPERATOR:
        operate(c, page);
        break;
    case RELAY_FAULTS_N:
        break;
    }
}

/* The faults of relays, for a worker. */
static void hit_worker(struct relay_chaos *c, enum relay_fault fault)
{
    const uint32_t worker =
        SIM_HOST_OF_WORKER(draw_below(c, c->world->options.workers_n));
    const uint64_t us = 10 * SIM_MS + sim_seldom(&c->random, c->hold_us);
    const struct fan to_nodes = {worker, 1, c->world->nodes_n};
    if (fault == RELAY_FAULT_PAUSE) {
        hold(c, (struct sim_action){.verb = SIM_PAUSE, .a = worker}, SIM_RESUME,
             us);
    } else if (fault == RELAY_FAULT_KILL) {
        hold(c, (struct sim_action){.verb = SIM_CRASH, .a = worker}, SIM_START,
             us);
    } else if (fault == RELAY_FAULT_DRAIN) {
        hold(c, (struct sim_action){.verb = SIM_STOP, .a = worker}, SIM_START,
             us);
    } else if (fault == RELAY_FAULT_CLUSTER) {
        hit_links(c, to_nodes, 0, us);
    } else if (fault == RELAY_FAULT_CLOG) {
        hit_links(c, to_nodes,
                  sim_magnitude(&c->random, 10 * SIM_MS, 2 * SIM_S), us);
    } else if (fault == RELAY_FAULT_OPERATOR) {
        const uint32_t verb =
            sim_chance(&c->random, 300) ? ADMIN_FORGET : ADMIN_DEMOTE;
        act(c, (struct sim_action){.verb = SIM_OPERATE,
                                   .a = SIM_HOST_OF_ADMIN,
                                   .v = ADMIN_ORDER(verb, worker)});
    }
}

static void next(void *arg, uint64_t a, uint64_t b)
{
    struct relay_chaos *c = arg;
    (void)a;
    (void)b;
    if (!c->on) {
        return;
    }
    const uint32_t fault = draw_below(c, RELAY_FAULTS_N);
    if ((c->used >> fault & 1) != 0) {
        hit(c, (enum relay_fault)fault);
        if (c->world->options.workers_n > 0) {
            hit_worker(c, (enum relay_fault)fault);
        }
        if (fault == RELAY_FAULT_OPERATOR && server_libraries_n(c->world) > 0) {
            operate_on_library(c);
        }
    }
    sim_world_later(c->world, 1 + sim_seldom(&c->random, c->mean_us),
                    &(struct sim_event){.happen = next, .arg = c});
}

/* As in chaos.c, each seed leaves out some faults. */
void relay_chaos_start(struct relay_chaos *c, struct sim_world *w, bool on)
{
    *c = (struct relay_chaos){.world = w,
                              .random =
                                  sim_random_of(w->options.seed, SIM_FOR_FAULTS,
                                                SIM_HOST_OF_RELAY(0)),
                              .on = on && w->relays != NULL};
    for (uint32_t fault = 0; fault < RELAY_FAULTS_N; fault++) {
        c->used |= (uint32_t)sim_chance(&c->random, 650) << fault;
    }
    c->mean_us = sim_magnitude(&c->random, 300 * SIM_MS, 3 * SIM_S);
    c->hold_us = sim_magnitude(&c->random, SIM_S, 10 * SIM_S);
    next(c, 0, 0);
}
