#include "sim/relay/relay_chaos.h"

#include "sim/relay/relay_admin.h"
#include "sim/relay/relay_world.h"
#include "sim/relay/server.h"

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
    const uint64_t ways = sim_below(&c->in.random, 6);
    struct sim_action x = {.verb = delay_us == 0 ? SIM_CUT : SIM_CLOG,
                           .v = (int64_t)delay_us};
    for (uint32_t i = 0; i < 2 * f.n; i++) {
        const uint32_t other = f.first + i / 2;
        x.a = i % 2 == 0 ? f.host : other;
        x.b = i % 2 == 0 ? other : f.host;
        if (other != f.host && ways != i % 2) {
            injector_hold(&c->in, x, us);
        }
    }
}

static uint32_t draw_below(struct relay_chaos *c, uint32_t n)
{
    return (uint32_t)sim_below(&c->in.random, n);
}

static uint32_t draw_room(struct relay_chaos *c)
{
    return RELAY_ROOM(draw_below(c, c->in.world->options.rooms_n));
}

/* Returns a user or a room. */
static uint32_t draw_group(struct relay_chaos *c)
{
    const struct sim_options *o = &c->in.world->options;
    return o->rooms_n > 0 && sim_chance(&c->in.random, 600)
               ? draw_room(c)
               : draw_below(c, o->users_n);
}

static void operate(struct relay_chaos *c, uint32_t page)
{
    const struct sim_options *o = &c->in.world->options;
    const uint32_t user = draw_group(c);
    const bool of_device = sim_chance(&c->in.random, 300);
    int64_t order =
        ADMIN_ORDER(draw_below(c, ADMIN_FORGET), of_device ? page : user);
    if (sim_chance(&c->in.random, 100)) {
        order = ADMIN_ORDER(ADMIN_FORGET, user);
    } else if (o->shared_tight && sim_chance(&c->in.random, 300)) {
        order = ADMIN_ORDER(ADMIN_FILL, 0);
    } else if (o->rooms_n > 0 && sim_chance(&c->in.random, 500)) {
        const uint32_t verb = ADMIN_ADMIT + draw_below(c, 2);
        const uint32_t room = draw_room(c);
        order = ADMIN_ORDER(verb, ADMIN_SEAT(draw_below(c, o->users_n), room));
    }
    injector_act(&c->in, 0,
                 (struct sim_action){
                     .verb = SIM_OPERATE, .a = SIM_HOST_OF_ADMIN, .v = order});
}

static void operate_on_library(struct relay_chaos *c)
{
    const uint32_t server =
        SIM_HOST_OF_SERVER(draw_below(c, c->in.world->options.servers_n));
    const uint32_t verb = sim_chance(&c->in.random, 150)
                              ? ADMIN_FORGET
                              : draw_below(c, ADMIN_FORGET);
    injector_act(&c->in, 0,
                 (struct sim_action){.verb = SIM_OPERATE,
                                     .a = SIM_HOST_OF_ADMIN,
                                     .v = ADMIN_ORDER(verb, server)});
}

/* A caller is a page or a server. */
static void hit(struct relay_chaos *c, enum relay_fault fault)
{
    const struct sim_options *o = &c->in.world->options;
    const uint32_t relay = SIM_HOST_OF_RELAY(draw_below(c, o->relays_n));
    const uint32_t page = SIM_HOST_OF_PAGE(draw_below(c, o->pages_n));
    const bool servers_only =
        o->subject == SIM_SUBJECT_WORKERS && o->servers_n > 0;
    const uint32_t which =
        draw_below(c, o->servers_n + (servers_only ? 0 : o->pages_n));
    const uint32_t caller =
        which < o->servers_n ? SIM_HOST_OF_SERVER(which) : page;
    const uint64_t us = 10 * SIM_MS + sim_seldom(&c->in.random, c->hold_us);
    const uint64_t delay_us =
        sim_magnitude(&c->in.random, 10 * SIM_MS, 2 * SIM_S);
    const bool heads = sim_chance(&c->in.random, 500);
    const struct fan to_nodes = {relay, 1, c->in.world->nodes_n};
    const struct fan to_relays = {caller, heads ? relay : SIM_HOST_OF_RELAY(0),
                                  heads ? 1 : o->relays_n};
    switch (fault) {
    case RELAY_FAULT_PAUSE:
    case RELAY_FAULT_CALLER_PAUSE:
        injector_hold(&c->in,
                      (struct sim_action){
                          .verb = SIM_PAUSE,
                          .a = fault == RELAY_FAULT_PAUSE ? relay : caller},
                      us);
        break;
    case RELAY_FAULT_KILL:
        injector_hold(&c->in,
                      (struct sim_action){.verb = SIM_CRASH, .a = relay}, us);
        break;
    case RELAY_FAULT_DRAIN:
        injector_hold(&c->in, (struct sim_action){.verb = SIM_STOP, .a = relay},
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
        injector_hold(&c->in,
                      (struct sim_action){.verb = heads ? SIM_CRASH : SIM_STOP,
                                          .a = caller},
                      us);
        break;
    case RELAY_FAULT_LOGIN:
        injector_act(&c->in, 0,
                     (struct sim_action){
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
        SIM_HOST_OF_WORKER(draw_below(c, c->in.world->options.workers_n));
    const uint64_t us = 10 * SIM_MS + sim_seldom(&c->in.random, c->hold_us);
    const struct fan to_nodes = {worker, 1, c->in.world->nodes_n};
    if (fault == RELAY_FAULT_PAUSE) {
        injector_hold(&c->in,
                      (struct sim_action){.verb = SIM_PAUSE, .a = worker}, us);
    } else if (fault == RELAY_FAULT_KILL) {
        injector_hold(&c->in,
                      (struct sim_action){.verb = SIM_CRASH, .a = worker}, us);
    } else if (fault == RELAY_FAULT_DRAIN) {
        injector_hold(&c->in,
                      (struct sim_action){.verb = SIM_STOP, .a = worker}, us);
    } else if (fault == RELAY_FAULT_CLUSTER) {
        hit_links(c, to_nodes, 0, us);
    } else if (fault == RELAY_FAULT_CLOG) {
        hit_links(c, to_nodes,
                  sim_magnitude(&c->in.random, 10 * SIM_MS, 2 * SIM_S), us);
    } else if (fault == RELAY_FAULT_OPERATOR) {
        const uint32_t verb =
            sim_chance(&c->in.random, 300) ? ADMIN_FORGET : ADMIN_DEMOTE;
        injector_act(&c->in, 0,
                     (struct sim_action){.verb = SIM_OPERATE,
                                         .a = SIM_HOST_OF_ADMIN,
                                         .v = ADMIN_ORDER(verb, worker)});
    }
}

static void strike(struct relay_chaos *c, enum relay_fault fault)
{
    hit(c, fault);
    if (c->in.world->options.workers_n > 0) {
        hit_worker(c, fault);
    }
    if (fault == RELAY_FAULT_OPERATOR && server_libraries_n(c->in.world) > 0) {
        operate_on_library(c);
    }
}

static void next(void *arg, uint64_t a, uint64_t b)
{
    struct relay_chaos *c = arg;
    (void)a;
    (void)b;
    if (!c->in.on) {
        return;
    }
    strike(c, (enum relay_fault)sim_member(&c->in.random, c->used));
    /* Moving a baton is most dangerous while its holder can't hear of it. */
    if ((c->used >> RELAY_FAULT_OPERATOR & 1) != 0 &&
        sim_chance(&c->in.random, 400)) {
        strike(c, RELAY_FAULT_OPERATOR);
    }
    sim_world_later(c->in.world, 1 + sim_seldom(&c->in.random, c->mean_us),
                    &(struct sim_event){.happen = next, .arg = c});
}

/* As in chaos.c, a small world has only a few kinds of fault. */
void relay_chaos_start(struct relay_chaos *c, struct sim_world *w, bool on)
{
    const struct sim_options *o = &w->options;
    *c = (struct relay_chaos){
        .in = {w, sim_random_of(o->seed, SIM_FOR_FAULTS, SIM_HOST_OF_RELAY(0)),
               on && w->relays != NULL}};
    struct sim_random *r = &c->in.random;
    const uint64_t kinds_n =
        o->subject == SIM_SUBJECT_LARGE ? RELAY_FAULTS_N : sim_between(r, 2, 4);
    for (uint64_t i = 0; i < kinds_n; i++) {
        c->used |= 1u << sim_below(r, RELAY_FAULTS_N);
    }
    c->used |= (uint32_t)sim_chance(r, 500) << RELAY_FAULT_OPERATOR;
    c->mean_us = sim_magnitude(r, 600 * SIM_MS, 4 * SIM_S);
    c->hold_us = sim_magnitude(r, c->mean_us / 2, 4 * c->mean_us);
    if (c->in.on) {
        sim_world_later(w, sim_below(r, 2 * c->mean_us),
                        &(struct sim_event){.happen = next, .arg = c});
    }
}
