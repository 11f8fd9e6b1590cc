#include "sim/chaos/chaos.h"

#include <stdlib.h>
#include <string.h>

#include "sim/chaos/amnesia.h"
#include "sim/chaos/feature.h"
#include "sim/chaos/lasting.h"
#include "sim/chaos/leader_faults.h"
#include "sim/chaos/long_cut.h"
#include "sim/chaos/subject.h"
#include "sim/rules/oracle.h"
#include "sim/scenario/action.h"
#include "sim/scenario/scenario.h"
#include "sim/world/client.h"

enum fault {
    FAULT_KILL,
    FAULT_POWER,
    FAULT_PAUSE,
    FAULT_STOP,
    FAULT_ISOLATE,
    FAULT_SPLIT,
    FAULT_ONE_WAY,
    FAULT_BRIDGE,
    FAULT_CLIENT_CUT,
    FAULT_CLOG,
    FAULT_HOSTILE,
    FAULT_DISK_STALL,
    FAULT_DISK_SLOW,
    FAULT_DISK_ERROR,
    FAULT_DISK_FULL,
    FAULT_CLOCK,
    FAULT_WALL,
    FAULT_CLIENT_KILL,
    FAULT_CLIENT_PAUSE,
    FAULT_THROTTLE,
    FAULT_TRANSFER,
    FAULT_SHAPE,
    FAULT_CLIENT_CLOG,
    FAULT_WIPE,
    FAULT_IMAGE,
    FAULT_ROT,
    FAULT_NARROW,
    FAULT_SLOW_NODE,
    FAULT_AFTERSHOCK,
    FAULT_DETOUR,
    FAULT_RESET,
    FAULT_STRAND,
    FAULTS_N,
};

#define BIT(fault) (1ull << (fault))
#define ALL_FAULTS (BIT(FAULTS_N) - 1)
/* These change who leads or who holds a lease. A core world has at least one of
 * them. */
#define MAIN_FAULTS                                                            \
    (BIT(FAULT_KILL) | BIT(FAULT_POWER) | BIT(FAULT_PAUSE) |                   \
     BIT(FAULT_ISOLATE) | BIT(FAULT_HOSTILE) | BIT(FAULT_TRANSFER) |           \
     BIT(FAULT_CLIENT_KILL) | BIT(FAULT_CLIENT_PAUSE) |                        \
     BIT(FAULT_AFTERSHOCK) | BIT(FAULT_STRAND))
/* The cluster's faults that relays and workers notice. */
#define OUTAGES                                                                \
    (BIT(FAULT_KILL) | BIT(FAULT_POWER) | BIT(FAULT_PAUSE) | BIT(FAULT_STOP) | \
     BIT(FAULT_ISOLATE) | BIT(FAULT_DISK_STALL) | BIT(FAULT_DISK_SLOW) |       \
     BIT(FAULT_TRANSFER))

struct chaos {
    struct injector in;
    struct long_cut long_cut;
    bool rolls;          /* restarted nodes get other election timeouts */
    bool upgrades_on;    /* restarted nodes may get a newer version */
    bool each_way;       /* the way in which a disk fails is drawn, too */
    bool leaves;         /* some clients stop gracefully */
    uint64_t used;       /* the faults of this seed: a set */
    uint64_t mean_us;    /* mean time between two faults */
    uint64_t hold_us;    /* mean duration of a fault */
    uint32_t aim;        /* permille of the faults that hit the leader */
    raft_id rolled_back; /* the node whose disk will be rolled back; 0: none */
    uint32_t down_max;   /* nodes that chaos may keep down at once */
};

/* --- targets -------------------------------------------------------------- */

static struct sim_node *draw_node(struct chaos *c)
{
    struct sim_world *w = c->in.world;
    struct sim_node *leader = sim_world_leader(w);
    if (leader != NULL && sim_chance(&c->in.random, c->aim)) {
        return leader;
    }
    return &w->nodes[sim_between(&c->in.random, 1, w->nodes_n)];
}

static struct sim_client *draw_client(struct chaos *c)
{
    if (feature_is_on(&c->in.world->options, FEATURE_CROWD) &&
        sim_chance(&c->in.random, 300)) {
        return c->in.world->clients[0];
    }
    return c->in.world
        ->clients[sim_below(&c->in.random, c->in.world->clients_n)];
}

static uint32_t down_n(const struct chaos *c)
{
    uint32_t n = 0;
    for (raft_id id = 1; id <= c->in.world->nodes_n; id++) {
        n += c->in.world->nodes[id].ready && !c->in.world->nodes[id].up;
    }
    return n;
}

static uint64_t lasts_us(struct chaos *c)
{
    return 10 * SIM_MS + sim_seldom(&c->in.random, c->hold_us);
}

/* Each event that ends a fault checks `on` first: after the chaos phase, only
 * the healing phase repairs anything. */
static void later(struct chaos *c, uint64_t us,
                  void (*happen)(void *arg, uint64_t a, uint64_t b), uint64_t a,
                  uint64_t b)
{
    sim_world_later(
        c->in.world, us,
        &(struct sim_event){.happen = happen, .arg = c, .a = a, .b = b});
}

/* --- processes and machines ----------------------------------------------- */

static void act(struct chaos *c, enum sim_verb verb, uint32_t a, uint32_t b,
                int64_t v)
{
    telling_draws(c->in.world,
                  &(struct sim_action){.verb = verb, .a = a, .b = b, .v = v});
}

static void hold(struct chaos *c, struct sim_action fault)
{
    injector_hold(&c->in, fault, lasts_us(c));
}

/* Simulates an operator who changes the setting on one node after the other. */
static void change_settings(struct chaos *c, raft_id id)
{
    const struct sim_options *o = &c->in.world->options;
    const uint64_t least_ms =
        max_u64(RAFT_ELECTION_MIN_MS, RAFT_HEARTBEATS_MIN * o->heartbeat_ms);
    if (c->rolls && least_ms < o->election_ms) {
        act(c, SIM_ELECTION, id, 0,
            (int64_t)sim_between(&c->in.random, least_ms, o->election_ms));
    }
}

/* A node that isn't a member yet must be able to read the members' entries. */
static void upgrade_outsiders(struct chaos *c)
{
    const struct sim_members members = oracle_members(c->in.world);
    for (raft_id id = 1; id <= c->in.world->nodes_n; id++) {
        const struct sim_node *n = &c->in.world->nodes[id];
        if (n->up && !n->upgraded &&
            (sim_members_all(&members) & 1u << id) == 0) {
            act(c, SIM_CRASH, id, 0, 0);
            act(c, SIM_UPGRADE, id, 0, 1);
            act(c, SIM_START, id, 0, 0);
        }
    }
}

/* Simulates an operator who installs the next version on one node after the
 * other. */
static void upgrade(struct chaos *c, raft_id id)
{
    if (c->upgrades_on && !c->in.world->nodes[id].upgraded &&
        sim_chance(&c->in.random, 700)) {
        upgrade_outsiders(c);
        act(c, SIM_UPGRADE, id, 0, 1);
    }
}

static void restart(void *arg, uint64_t id, uint64_t b)
{
    struct chaos *c = arg;
    (void)b;
    if (c->in.on && !c->in.world->nodes[id].up) {
        change_settings(c, (raft_id)id);
        upgrade(c, (raft_id)id);
        act(c, SIM_START, (uint32_t)id, 0, 0);
    }
}

/* SIM_RESUME ends both. */
static enum sim_verb stand_still(struct chaos *c)
{
    return sim_chance(&c->in.random, 500) ? SIM_SUSPEND : SIM_PAUSE;
}

static void hit_process(struct chaos *c, enum fault fault)
{
    struct sim_node *n = draw_node(c);
    if (fault == FAULT_PAUSE) {
        hold(c, ON_HOST(stand_still(c), n->id, 0));
        return;
    }
    if (!n->up || down_n(c) >= c->down_max) {
        return;
    }
    act(c,
        fault == FAULT_KILL    ? SIM_CRASH
        : fault == FAULT_POWER ? SIM_POWER
                               : SIM_STOP,
        n->id, 0, 0);
    later(c, lasts_us(c), restart, n->id, 0);
}

/* A turn takes about 30 us, so the slowest exceeds some election timeouts. */
static void slow_node(struct chaos *c)
{
    const raft_id id = draw_node(c)->id;
    hold(c, ON_HOST(SIM_SLOW_NODE, id, sim_magnitude(&c->in.random, 2, 5000)));
}

static void hit_leader(struct chaos *c, enum fault fault)
{
    static void (*const faults[FAULTS_N])(struct injector *, raft_id) = {
        [FAULT_AFTERSHOCK] = leader_faults_aftershock,
        [FAULT_DETOUR] = leader_faults_detour,
        [FAULT_RESET] = leader_faults_reset,
        [FAULT_STRAND] = leader_faults_strand,
    };
    const struct sim_node *leader = sim_world_leader(c->in.world);
    if (leader != NULL && c->in.world->nodes_n >= 2) {
        faults[fault](&c->in, leader->id);
    }
}

/* --- the network ---------------------------------------------------------- */

static void cut(struct chaos *c, uint32_t a, uint32_t b, bool on)
{
    if (sim_net_is_cut(c->in.world->net, a, b) != on &&
        (on || !long_cut_holds(&c->long_cut, a, b))) {
        act(c, on ? SIM_CUT : SIM_MEND, a, b, 0);
    }
}

static void cut_both(struct chaos *c, uint32_t a, uint32_t b, bool on)
{
    cut(c, a, b, on);
    cut(c, b, a, on);
}

static void mend_net(void *arg, uint64_t a, uint64_t b)
{
    struct chaos *c = arg;
    (void)a;
    (void)b;
    if (!c->in.on) {
        return;
    }
    for (raft_id x = 1; x <= SIM_NODES_MAX; x++) {
        for (raft_id y = 1; y <= SIM_NODES_MAX; y++) {
            cut(c, x, y, false);
        }
    }
}

/* The bits of `sides` put each node on one of two sides. The bridge, if any,
 * reaches both. */
static void split(struct chaos *c, uint64_t sides, raft_id bridge)
{
    struct sim_world *w = c->in.world;
    for (raft_id a = 1; a <= w->nodes_n; a++) {
        for (raft_id b = a + 1; b <= w->nodes_n; b++) {
            bool apart = (sides >> a & 1) != (sides >> b & 1) && a != bridge &&
                         b != bridge;
            if (apart) {
                cut_both(c, a, b, true);
            }
        }
    }
}

/* Keeps only the links of a ring, a chain or a star. */
static void shape(struct chaos *c, raft_id center)
{
    uint32_t n = c->in.world->nodes_n;
    uint64_t which = sim_below(&c->in.random, 3);
    for (raft_id a = 1; a <= n; a++) {
        for (raft_id b = a + 1; b <= n; b++) {
            bool chained = b == a + 1;
            bool ringed = chained || (a == 1 && b == n);
            bool stays = which == 0   ? ringed
                         : which == 1 ? chained
                                      : a == center || b == center;
            if (!stays) {
                cut_both(c, a, b, true);
            }
        }
    }
}

static void hit_net(struct chaos *c, enum fault fault)
{
    struct sim_world *w = c->in.world;
    struct sim_node *n = draw_node(c);
    w->coverage.cuts++;
    switch (fault) {
    case FAULT_ISOLATE:
        split(c, 1ull << n->id, 0);
        break;
    case FAULT_SPLIT:
        w->coverage.partitions++;
        split(c, sim_random(&c->in.random), 0);
        break;
    case FAULT_BRIDGE:
        w->coverage.partitions++;
        split(c, sim_random(&c->in.random), n->id);
        break;
    case FAULT_SHAPE:
        w->coverage.partitions++;
        shape(c, n->id);
        break;
    default:
        w->coverage.one_way_cuts++;
        for (raft_id other = 1; other <= w->nodes_n; other++) {
            if (other == n->id) {
                continue;
            }
            if (sim_chance(&c->in.random, 500)) {
                cut(c, n->id, other, true);
            } else if (sim_chance(&c->in.random, 300)) {
                cut(c, other, n->id, true);
            }
        }
        break;
    }
    later(c, lasts_us(c), mend_net, 0, 0);
}

static void mend_client(void *arg, uint64_t host, uint64_t b)
{
    struct chaos *c = arg;
    (void)b;
    for (raft_id id = 1; c->in.on && id <= SIM_NODES_MAX; id++) {
        cut_both(c, (uint32_t)host, id, false);
    }
}

static void hit_client_net(struct chaos *c)
{
    const struct sim_client *client = draw_client(c);
    bool all = sim_chance(&c->in.random, 500);
    c->in.world->coverage.cuts++;
    for (raft_id id = 1; id <= c->in.world->nodes_n; id++) {
        if (all || sim_chance(&c->in.random, 500)) {
            cut(c, client->host, id, true);
            cut(c, id, client->host, sim_chance(&c->in.random, 700));
        }
    }
    later(c, lasts_us(c), mend_client, client->host, 0);
}

static void hit_link(struct chaos *c)
{
    struct sim_world *w = c->in.world;
    raft_id a = draw_node(c)->id;
    raft_id b = (raft_id)sim_between(&c->in.random, 1, w->nodes_n);
    if (a != b) {
        hold(c, ON_LINK(SIM_CLOG, a, b,
                        sim_magnitude(&c->in.random, 1000, SIM_S)));
    }
}

/* Mostly slows one direction only: a late answer shortens the right to lead. */
static void hit_client_link(struct chaos *c)
{
    uint32_t a = draw_client(c)->host;
    uint32_t b = draw_node(c)->id;
    bool out = sim_chance(&c->in.random, 500);
    uint32_t from = out ? a : b;
    uint32_t to = out ? b : a;
    hold(c, ON_LINK(SIM_CLOG, from, to,
                    sim_magnitude(&c->in.random, 1000, SIM_S)));
}

/* The bandwidth ranges from less than heartbeats need to what only snapshots
 * fill. */
static void narrow(struct chaos *c)
{
    const uint32_t a = draw_node(c)->id;
    const uint32_t b = sim_chance(&c->in.random, 300) ? draw_client(c)->host
                                                      : draw_node(c)->id;
    const bool out = sim_chance(&c->in.random, 500);
    const uint64_t rate = sim_magnitude(&c->in.random, 2000, 1000000);
    if (a != b) {
        hold(c, ON_LINK(SIM_NARROW, out ? a : b, out ? b : a, rate));
    }
}

static void calm_net(void *arg, uint64_t a, uint64_t b)
{
    struct chaos *c = arg;
    (void)a;
    (void)b;
    if (c->in.on) {
        act(c, SIM_HOSTILE, 0, 0, 0);
    }
}

static void hostile(struct chaos *c)
{
    uint32_t loss = (uint32_t)sim_below(&c->in.random, 100);
    uint32_t twice = (uint32_t)sim_below(&c->in.random, 300);
    uint32_t overtaken = (uint32_t)sim_below(&c->in.random, 500);
    uint32_t damaged = sim_chance(&c->in.random, 500)
                           ? 0
                           : (uint32_t)sim_below(&c->in.random, 100);
    act(c, SIM_HOSTILE, loss, twice, SIM_RATES(0, 0, overtaken, damaged));
    later(c, lasts_us(c), calm_net, 0, 0);
}

/* --- disks ---------------------------------------------------------------- */

static void mend_disk(void *arg, uint64_t id, uint64_t b)
{
    struct chaos *c = arg;
    (void)b;
    if (c->in.on) {
        act(c, SIM_DISK_OK, (uint32_t)id, 0, 0);
        restart(c, id, 0);
    }
}

static void hit_disk(struct chaos *c, enum fault fault)
{
    const struct sim_node *n = draw_node(c);
    if (fault == FAULT_DISK_STALL) {
        act(c, SIM_STALL, n->id, 0, 0);
    } else if (fault == FAULT_DISK_SLOW) {
        act(c, SIM_SLOW_DISK, n->id, 0,
            (int64_t)sim_magnitude(&c->in.random, 2, 500));
    } else if (down_n(c) < c->down_max) {
        const bool named = fault == FAULT_DISK_ERROR && c->each_way;
        act(c, fault == FAULT_DISK_FULL ? SIM_FULL : SIM_EIO, n->id, 0,
            named ? (int64_t)sim_below(&c->in.random, SIM_EIOS_N)
                  : SIM_EIO_ANY);
    }
    later(c, lasts_us(c), mend_disk, n->id, 0);
}

/* --- memory --------------------------------------------------------------- */

/* The node must be down, and not within a transaction. */
static void lose_memory(struct chaos *c, struct sim_node *n, enum sim_verb verb)
{
    if (n->up) {
        act(c, sim_chance(&c->in.random, 500) ? SIM_CRASH : SIM_POWER, n->id, 0,
            0);
    }
    act(c, verb, n->id, 0, (int64_t)sim_below(&c->in.random, 1000));
    later(c, lasts_us(c), restart, n->id, 0);
}

static void hit_memory(struct chaos *c, enum fault fault)
{
    const struct sim_world *w = c->in.world;
    struct sim_node *n = draw_node(c);
    if (fault == FAULT_WIPE && amnesia_may_wipe(w, n)) {
        lose_memory(c, n, SIM_WIPE);
    } else if (fault == FAULT_ROT && amnesia_may_rot(w, n)) {
        lose_memory(c, n, SIM_ROT);
    } else if (fault == FAULT_IMAGE && amnesia_may_restore(w, n)) {
        lose_memory(c, n, SIM_RESTORE);
    } else if (fault == FAULT_IMAGE && n->image == NULL) {
        act(c, SIM_IMAGE, n->id, 0, 0);
    }
}

/* --- clocks and clients --------------------------------------------------- */

static void hit_clock(struct chaos *c, enum fault fault)
{
    uint32_t ppm = c->in.world->options.drift_ppm;
    bool client = sim_chance(&c->in.random, 500);
    uint32_t host = client ? draw_client(c)->host : draw_node(c)->id;
    if (fault == FAULT_WALL) {
        act(c, SIM_JUMP, host, 0,
            (int64_t)sim_below(&c->in.random, 7200000) - 3600000);
        return;
    }
    act(c, SIM_DRIFT, host, 0,
        (int64_t)sim_below(&c->in.random, 2ull * ppm + 1) - (int64_t)ppm);
}

/* The client wakes at about the time at which its lease ends. */
static uint64_t until_expiry_us(struct chaos *c,
                                const struct sim_client *client)
{
    uint64_t ttl_us = c->in.world->options.ttl_ms * SIM_MS;
    uint64_t heard_us = c->in.world->now_us;
    if (client->up && client->baton->lease.phase == LEASE_LIVE) {
        heard_us =
            sim_clock_when_us(&client->clock, client->baton->lease.proven_ms);
    }
    uint64_t since_us =
        c->in.world->now_us - min_u64(heard_us, c->in.world->now_us);
    return sim_between(&c->in.random, 0, SIM_S / 4) +
           (ttl_us > since_us ? ttl_us - since_us : 0);
}

static void end_client(struct chaos *c, uint32_t host)
{
    const uint64_t how = c->leaves ? sim_below(&c->in.random, 3) : 0;
    act(c, how == 0 ? SIM_CRASH : SIM_STOP, host, 0, how == 2);
}

static void hit_client(struct chaos *c, enum fault fault)
{
    const struct sim_client *client = draw_client(c);
    uint32_t host = client->host;
    uint64_t us = lasts_us(c);
    enum sim_verb over = SIM_THROTTLE;
    if (fault == FAULT_CLIENT_KILL) {
        end_client(c, host);
        over = SIM_START;
    } else if (fault == FAULT_CLIENT_PAUSE) {
        act(c, stand_still(c), host, 0, 0);
        over = SIM_RESUME;
        us = sim_chance(&c->in.random, 300) ? until_expiry_us(c, client) : us;
        if (c->in.world->options.client_queue_bytes == QUEUE_SOON_FULL) {
            us = sim_between(&c->in.random, 4, 16) * SIM_S;
        }
    } else {
        act(c, SIM_THROTTLE, host, 0,
            sim_chance(&c->in.random, 500) ? 1000 : 60000);
    }
    injector_act(&c->in, us, ON_HOST(over, host, 0));
}

/* Delays the call to campaign beyond the leader's patience, which is dangerous
 * only with lease reads. */
static void delay_campaign(struct chaos *c, raft_id to)
{
    const struct sim_options *o = &c->in.world->options;
    const struct sim_node *leader = sim_world_leader(c->in.world);
    if (o->lease_reads && leader != NULL && to != 0 && to != leader->id) {
        injector_hold(
            &c->in, ON_LINK(SIM_FLAKY, leader->id, to, SIM_RATES(0, 0, 500, 0)),
            4 * o->election_ms * SIM_MS);
    }
}

static void transfer(struct chaos *c)
{
    const struct sim_client *client = draw_client(c);
    if (client->up && !client->paused) {
        const raft_id to =
            (raft_id)sim_below(&c->in.random, c->in.world->nodes_n + 1);
        delay_campaign(c, to);
        act(c, SIM_TRANSFER, client->host, to, 0);
    }
}

/* --- the schedule --------------------------------------------------------- */

static void hit(struct chaos *c, enum fault fault)
{
    switch (fault) {
    case FAULT_KILL:
    case FAULT_POWER:
    case FAULT_PAUSE:
    case FAULT_STOP:
        hit_process(c, fault);
        break;
    case FAULT_ISOLATE:
    case FAULT_SPLIT:
    case FAULT_ONE_WAY:
    case FAULT_BRIDGE:
    case FAULT_SHAPE:
        hit_net(c, fault);
        break;
    case FAULT_CLIENT_CLOG:
        hit_client_link(c);
        break;
    case FAULT_WIPE:
    case FAULT_IMAGE:
    case FAULT_ROT:
        hit_memory(c, fault);
        break;
    case FAULT_CLIENT_CUT:
        hit_client_net(c);
        break;
    case FAULT_CLOG:
        hit_link(c);
        break;
    case FAULT_HOSTILE:
        hostile(c);
        break;
    case FAULT_DISK_STALL:
    case FAULT_DISK_SLOW:
    case FAULT_DISK_ERROR:
    case FAULT_DISK_FULL:
        hit_disk(c, fault);
        break;
    case FAULT_CLOCK:
    case FAULT_WALL:
        hit_clock(c, fault);
        break;
    case FAULT_CLIENT_KILL:
    case FAULT_CLIENT_PAUSE:
    case FAULT_THROTTLE:
        hit_client(c, fault);
        break;
    case FAULT_TRANSFER:
        transfer(c);
        break;
    case FAULT_NARROW:
        narrow(c);
        break;
    case FAULT_SLOW_NODE:
        slow_node(c);
        break;
    case FAULT_AFTERSHOCK:
    case FAULT_DETOUR:
    case FAULT_RESET:
    case FAULT_STRAND:
        hit_leader(c, fault);
        break;
    case FAULTS_N:
        break;
    }
}

static void next(void *arg, uint64_t a, uint64_t b)
{
    struct chaos *c = arg;
    (void)a;
    (void)b;
    if (!c->in.on) {
        return;
    }
    hit(c, (enum fault)sim_member(&c->in.random, c->used));
    later(c, 1 + sim_seldom(&c->in.random, c->mean_us), next, 0, 0);
}

/* Adds up to `n` of these kinds. */
static void use_some(struct chaos *c, uint64_t kinds, uint64_t n)
{
    for (; n > 0; n--) {
        c->used |= BIT(sim_member(&c->in.random, kinds));
    }
}

/* Draws the kinds of fault, their frequency and their duration. */
static void draw_schedule(struct chaos *c)
{
    const struct sim_options *o = &c->in.world->options;
    struct sim_random *r = &c->in.random;
    const uint64_t election_us = o->election_ms * SIM_MS;
    if (o->subject == SIM_SUBJECT_LARGE) {
        c->used = sim_chance(r, 100) ? ALL_FAULTS : sim_random(r) & ALL_FAULTS;
        c->mean_us = sim_magnitude(r, 60 * SIM_MS, 4 * SIM_S);
        c->hold_us = sim_magnitude(r, 50 * SIM_MS, 8 * SIM_S);
    } else if (o->subject == SIM_SUBJECT_CORE) {
        /* Timed faults would often disturb what a trigger has set up. */
        if (!feature_is_on(o, FEATURE_TRIGGERS) || sim_chance(r, 500)) {
            use_some(c, MAIN_FAULTS, sim_between(r, 1, 2));
            use_some(c, ALL_FAULTS, sim_between(r, 1, 3));
        }
        use_some(c, BIT(FAULT_DETOUR), sim_chance(r, c->used == 0 ? 700 : 200));
        c->mean_us = sim_magnitude(r, election_us / 3, 2 * election_us);
        c->hold_us = sim_magnitude(r, c->mean_us / 4, 4 * c->mean_us);
    } else {
        use_some(c, OUTAGES, sim_below(r, 3));
        c->mean_us = sim_magnitude(r, 2 * SIM_S, 15 * SIM_S);
        c->hold_us = sim_magnitude(r, 50 * SIM_MS, c->mean_us / 2);
    }
    /* The lease of client 0's crowd ends in several parts. */
    use_some(c, BIT(FAULT_CLIENT_KILL), feature_is_on(o, FEATURE_CROWD));
    /* Nodes are upgraded when they restart. */
    use_some(c, BIT(FAULT_KILL), feature_is_on(o, FEATURE_OLDER_COMMANDS));
    use_some(c, BIT(FAULT_CLIENT_PAUSE),
             o->client_queue_bytes == QUEUE_SOON_FULL);
}

struct chaos *chaos_start(struct sim_world *w, bool on)
{
    const struct sim_options *o = &w->options;
    struct chaos *c = calloc(1, sizeof *c);
    ASSERT(c != NULL);
    c->in = (struct injector){w, sim_random_of(o->seed, SIM_FOR_FAULTS, 2),
                              on && !o->calm};
    c->rolls = sim_chance(&c->in.random, 150);
    c->upgrades_on =
        sim_chance(&c->in.random, 200) || o->commands < COMMAND_VERSION;
    c->each_way = sim_chance(&c->in.random, 250);
    c->leaves = sim_chance(&c->in.random, 500);
    c->aim = sim_chance(&c->in.random, 600) ? 500 : 0;
    c->down_max = (uint32_t)sim_between(&c->in.random, 1, w->nodes_n);
    draw_schedule(c);
    long_cut_start(&c->long_cut, w,
                   c->in.on && o->subject == SIM_SUBJECT_LARGE);
    if (c->used != 0) {
        later(c, sim_below(&c->in.random, c->mean_us), next, 0, 0);
    }
    return c;
}

void chaos_stop(struct chaos *c)
{
    c->in.on = false;
    long_cut_stop(&c->long_cut);
}

void chaos_free(struct chaos *c)
{
    free(c);
}

/* --- rolling back a disk -------------------------------------------------- */

void chaos_image(struct chaos *c)
{
    struct sim_world *w = c->in.world;
    struct sim_node *n = &w->nodes[sim_between(&c->in.random, 1, w->nodes_n)];
    if (sim_chance(&c->in.random, 300) && !w->options.calm &&
        !w->options.changes && n->up && !n->forgot &&
        amnesia_n(w) < (w->nodes_n - 1) / 2) {
        act(c, SIM_IMAGE, n->id, 0, 0);
        c->rolled_back = n->id;
    }
}

bool chaos_roll_back(struct chaos *c)
{
    struct sim_node *n = &c->in.world->nodes[c->rolled_back];
    if (c->rolled_back != 0 && n->up && !sim_node_leads(n)) {
        act(c, SIM_POWER, n->id, 0, 0);
        act(c, SIM_RESTORE, n->id, 0, 0);
        act(c, SIM_START, n->id, 0, 0);
    }
    return c->in.world->failure.verdict == SIM_PASS;
}

/* --- healing -------------------------------------------------------------- */

static void skip(struct sim_random *r, uint32_t n)
{
    for (; n > 0; n--) {
        (void)sim_random(r);
    }
}

/* Scenarios depend on the majority that each seed heals, and so on this
 * position in the stream. */
int64_t chaos_draw_core(struct chaos *c)
{
    struct sim_random r =
        sim_random_of(c->in.world->options.seed, SIM_FOR_FAULTS, 0);
    skip(&r, 27);
    skip(&r, sim_chance(&r, 100) ? 8 : 7);
    return lasting_core(c->in.world, &r);
}
