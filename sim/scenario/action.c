#include "sim/scenario/action.h"

#include "sim/relay/ending_oracle.h"
#include "sim/relay/relay_world.h"
#include "sim/rules/oracle.h"
#include "sim/world/client.h"
#include "sim/world/operator.h"
#include "sim/world/transport.h"

static bool is_node(const struct sim_world *w, uint32_t host)
{
    return host >= 1 && host <= w->nodes_n;
}

/* --- nodes ---------------------------------------------------------------- */

static void machine_on(struct sim_world *w, struct sim_node *n)
{
    if (!n->machine) {
        n->machine = true;
        if (w->clocks_vary) {
            sim_clock_restart(&n->clock, w->now_us);
        }
        sim_net_machine(w->net, n->id, true);
    }
}

static void start(struct sim_world *w, struct sim_node *n)
{
    n->power = SIM_POWER_NOW; /* no write caught the planned power loss */
    if (!n->up) {
        machine_on(w, n);
        n->faults = (struct sim_disk_faults){.stalled = false};
        (void)sim_node_start(n);
    }
}

/* Applies the new speed to the rest of the current turn as well. */
static void slow_down(struct sim_node *n, uint32_t times)
{
    const uint64_t now_us = n->world->now_us;
    const uint64_t left_us = max_u64(n->busy_us, now_us) - now_us;
    n->busy_us = now_us + left_us / max_u64(n->slow, 1) * max_u64(times, 1);
    n->slow = times;
    sim_node_wake(n, now_us);
}

static void act_on_process(struct sim_world *w, const struct sim_action *x)
{
    struct sim_node *n = &w->nodes[x->a];
    switch (x->verb) {
    case SIM_CRASH:
        sim_node_kill(n);
        break;
    case SIM_POWER:
        sim_node_power_off(n, (enum sim_power)x->v);
        break;
    case SIM_STOP:
        sim_node_stop(n);
        break;
    case SIM_START:
        start(w, n);
        break;
    case SIM_ELECTION:
        w->settings_vary = true;
        n->election_set_ms = (uint64_t)x->v;
        break;
    case SIM_UPGRADE:
        n->upgraded = x->v != 0;
        break;
    case SIM_WIPE:
        sim_node_wipe(n);
        break;
    case SIM_IMAGE:
        sim_node_image(n);
        break;
    case SIM_RESTORE:
        sim_node_restore(n);
        break;
    case SIM_SUSPEND:
        sim_node_suspend(n);
        break;
    case SIM_SLOW_NODE:
        n->world->coverage.slow_nodes += x->v > 1;
        slow_down(n, (uint32_t)x->v);
        break;
    default:
        ASSERT(x->verb == SIM_PAUSE || x->verb == SIM_RESUME);
        sim_node_pause(n, x->verb == SIM_PAUSE);
        break;
    }
}

static void act_on_client(struct sim_world *w, const struct sim_action *x)
{
    struct sim_client *c = sim_world_client(w, x->a);
    switch (x->verb) {
    case SIM_CRASH:
    case SIM_POWER:
        sim_client_kill(c);
        break;
    case SIM_STOP:
        sim_client_stop(c, x->v != 0);
        break;
    case SIM_START:
        (void)sim_client_start(c);
        break;
    case SIM_PAUSE:
        sim_client_pause(c, true);
        break;
    case SIM_SUSPEND:
        sim_client_suspend(c);
        break;
    case SIM_RESUME:
        sim_client_pause(c, false);
        break;
    default:
        break;
    }
}

static void act_on_host(struct sim_world *w, const struct sim_action *x)
{
    w->coverage.pauses += x->verb == SIM_PAUSE;
    w->coverage.suspends += x->verb == SIM_SUSPEND;
    if (is_node(w, x->a)) {
        act_on_process(w, x);
    } else if (relay_world_at(w->relays, x->a) != NULL) {
        process_act(relay_world_at(w->relays, x->a), x->verb);
    } else if (sim_world_client(w, x->a) != NULL) {
        act_on_client(w, x);
    }
}

/* Delayed timers fire now, or when the machine's sleep ends. */
static void throttle(struct sim_world *w, struct sim_client *c, uint32_t ms)
{
    c->throttle_ms = ms;
    c->rest_us = min_u64(c->rest_us, 1);
    oracle_prompt(c);
    sim_client_wake(c, w->now_us);
}

/* --- network -------------------------------------------------------------- */

static void act_on_net(struct sim_world *w, const struct sim_action *x)
{
    const struct sim_hostility rates = sim_action_rates(x);
    switch (x->verb) {
    case SIM_CUT:
    case SIM_MEND:
        sim_net_cut(w->net, x->a, x->b, x->verb == SIM_CUT);
        break;
    case SIM_RESET:
        if (is_node(w, x->a) && is_node(w, x->b)) {
            sim_transport_reset(&w->nodes[x->a], x->b);
        } else {
            sim_net_reset(w->net, x->a, x->b);
        }
        break;
    case SIM_CLOG:
        w->coverage.clogs += x->v > 0;
        sim_net_slow(w->net, x->a, x->b, (uint64_t)x->v);
        break;
    case SIM_NARROW:
        w->coverage.narrow_links += x->v > 0;
        sim_net_narrow(w->net, x->a, x->b, (uint64_t)x->v);
        break;
    case SIM_FLAKY:
        w->coverage.hostile_times += x->v > 0;
        sim_net_flaky(w->net, x->a, x->b, &rates);
        break;
    default:
        ASSERT(x->verb == SIM_HOSTILE);
        w->coverage.hostile_times += x->a > 0 || x->b > 0 || x->v > 0;
        sim_net_hostile(w->net, &rates);
        break;
    }
}

/* --- disks and clocks ----------------------------------------------------- */

static void act_on_disk(struct sim_world *w, const struct sim_action *x)
{
    struct sim_node *n = &w->nodes[x->a];
    switch (x->verb) {
    case SIM_STALL:
        w->coverage.disk_stalls++;
        n->faults.stalled = true;
        break;
    case SIM_SLOW_DISK:
        n->faults.slow = (uint32_t)x->v;
        break;
    case SIM_EIO:
        w->coverage.disk_failures++;
        n->faults.failure = STORE_FAILURE_IO;
        n->faults.eio = (enum sim_eio)x->v;
        break;
    case SIM_FULL:
        w->coverage.disk_full++;
        n->faults.failure = STORE_FAILURE_DISK_FULL;
        break;
    case SIM_ROT:
        sim_node_rot(n, (uint32_t)x->v);
        break;
    default:
        ASSERT(x->verb == SIM_DISK_OK);
        n->faults = (struct sim_disk_faults){.stalled = false};
        sim_node_disk(n);
        break;
    }
}

static void act_on_clock(struct sim_world *w, const struct sim_action *x)
{
    struct sim_client *c = sim_world_client(w, x->a);
    struct sim_clock *clock = c != NULL ? &c->clock : &w->nodes[x->a].clock;
    if (x->verb == SIM_JUMP) {
        /* libbaton doesn't use wall clocks */
        w->coverage.wall_jumps += c == NULL;
        clock->wall_offset_ms += x->v;
        return;
    }
    w->coverage.clock_changes++;
    w->drift_ppm =
        (uint32_t)max_u64(w->drift_ppm, (uint64_t)(x->v < 0 ? -x->v : x->v));
    /* A timer runs by its host's clock, so a faster clock fires it sooner. */
    const uint64_t run_us = c != NULL ? c->run_us : w->nodes[x->a].run_us;
    const uint64_t due_ms =
        run_us == UINT64_MAX ? 0 : sim_clock_ms(clock, run_us);
    const bool timed = due_ms > sim_clock_ms(clock, w->now_us) + 1;
    sim_clock_rate(clock, w->now_us, (int32_t)x->v);
    if (timed && c != NULL) {
        sim_client_wake(c, sim_clock_when_us(clock, due_ms));
    } else if (timed) {
        sim_node_wake(&w->nodes[x->a], sim_clock_when_us(clock, due_ms));
    }
}

static void transfer(struct sim_world *w, const struct sim_action *x)
{
    struct sim_client *c = sim_world_client(w, x->a);
    if (c != NULL && c->up && !c->paused) {
        const struct baton_call call = {.tag = UINT64_MAX - 1};
        w->coverage.transfers++;
        sim_system_of(c);
        (void)baton_transfer(c->baton, &call, x->b, NULL);
    }
}

/* --- members -------------------------------------------------------------- */

/* Sets up a new node as docs/operate/nodes.md says: it starts empty, with the
 * members' addresses, and is added afterwards. */
static void set_up(struct sim_world *w, struct sim_node *n)
{
    const struct sim_members now = oracle_members(w);
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        n->upgraded = n->upgraded || w->nodes[id].upgraded;
    }
    if (n->up && n->upgraded != (n->commands > w->options.commands)) {
        /* The removed node still runs the old version; restart it with the new
         * one. Watches there must restart at another node. */
        sim_node_kill(n);
        w->whole_us = max_u64(w->whole_us, w->now_us);
    }
    n->join = true;
    n->ready = true;
    n->told = sim_members_all(&now) | 1u << n->id;
    start(w, n);
}

static void ask_operator(struct sim_world *w, const struct sim_action *x)
{
    if (!is_node(w, x->a) || (x->b != 0 && !is_node(w, x->b))) {
        return;
    }
    if (x->verb == SIM_ADD) {
        set_up(w, &w->nodes[x->a]);
    }
    sim_operator_ask(w->operator, x->verb, x->a, x->b);
}

/* --- repairs -------------------------------------------------------------- */

static void heal_node(struct sim_world *w, struct sim_node *n)
{
    n->power = SIM_POWER_NOW;
    /* A crawling write may take minutes, so sim_node_disk() plans it again. */
    if (w->options.lasting && n->faults.slow > 0) {
        n->write_planned = false;
    }
    n->faults = (struct sim_disk_faults){.stalled = false};
    if (n->slow > 0) {
        slow_down(n, 0);
    }
    machine_on(w, n);
    sim_node_pause(n, false);
    (void)sim_node_start(n);
    sim_node_disk(n);
}

static const struct sim_hostility calm = {.loss = 0};

bool sim_stays_broken(const struct sim_world *w, uint32_t host)
{
    if (is_node(w, host)) {
        return w->faults_last && (w->healed & SIM_SET(host)) == 0;
    }
    return w->faults_last && host >= SIM_HOST_OF_RELAY(0) &&
           host + 1 < SIM_HOST_OF_RELAY(w->options.relays_n);
}

static void heal_links(struct sim_world *w, uint32_t a, uint32_t b)
{
    if (sim_stays_broken(w, a) || sim_stays_broken(w, b)) {
        return;
    }
    sim_net_cut(w->net, a, b, false);
    sim_net_cut(w->net, b, a, false);
    sim_net_slow(w->net, a, b, 0);
    sim_net_slow(w->net, b, a, 0);
    sim_net_narrow(w->net, a, b, 0);
    sim_net_narrow(w->net, b, a, 0);
    sim_net_flaky(w->net, a, b, &calm);
    sim_net_flaky(w->net, b, a, &calm);
    sim_net_spare(w->net, a, b);
    sim_net_spare(w->net, b, a);
}

/* True if all nodes are repaired, except those that lost their data and must be
 * added again. */
static bool all_healed(const struct sim_world *w)
{
    bool all = true;
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        all = all && (sim_node_keeps_out(&w->nodes[id]) ||
                      (w->healed & SIM_SET(id)) != 0);
    }
    return all;
}

/* Repairs all links of the client, because it must reach any node that may
 * become the Raft leader. */
static void heal_client(struct sim_world *w, struct sim_client *c)
{
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        heal_links(w, id, c->host);
    }
    throttle(w, c, 0);
    sim_client_pause(c, false);
    (void)sim_client_start(c);
}

/* Repairs all links of relays, pages, servers and workers, and starts them. */
static void heal_relays(struct sim_world *w)
{
    for (uint32_t a = SIM_HOST_OF_RELAY(0); a < SIM_HOSTS_END; a++) {
        for (uint32_t b = 1; relay_world_at(w->relays, a) != NULL && b < a;
             b++) {
            heal_links(w, a, b);
        }
    }
    relay_world_start(w->relays);
}

static void heal(struct sim_world *w)
{
    if (all_healed(w)) {
        sim_net_hostile(w->net, &calm);
    }
    for (raft_id a = 1; a <= w->nodes_n; a++) {
        if ((w->healed & SIM_SET(a)) == 0) {
            continue;
        }
        for (raft_id b = 1; b <= w->nodes_n; b++) {
            if ((w->healed & SIM_SET(b)) != 0) {
                heal_links(w, a, b);
            }
        }
        heal_node(w, &w->nodes[a]);
    }
    for (uint32_t i = 0; i < w->clients_n; i++) {
        heal_client(w, w->clients[i]);
    }
    heal_relays(w);
}

static void heal_set(struct sim_world *w, int64_t set)
{
    w->healed = set;
    heal(w);
    w->whole_us = all_healed(w) && !w->faults_last ? w->now_us : UINT64_MAX;
}

void sim_tend(struct sim_world *w)
{
    const uint32_t more = oracle_lacking(w, (uint32_t)w->healed);
    if (more != 0) {
        w->healed |= more;
        heal(w);
    }
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        if ((w->healed & SIM_SET(id)) != 0 && !w->nodes[id].up) {
            heal_node(w, &w->nodes[id]);
        }
    }
    if (w->faults_last) {
        relay_world_start(w->relays); /* some may have been stopping */
    }
}

/* --- all actions ---------------------------------------------------------- */

static void record(struct sim_world *w, const struct sim_action *x)
{
    struct sim_record *r = w->record;
    if (r == NULL || r->n == SIM_RECORD_MAX) {
        return;
    }
    r->at[r->n] = *x;
    r->at[r->n].at_us = w->now_us;
    r->n++;
}

static void say(struct sim_world *w, const struct sim_action *x)
{
    char text[80];
    if (w->log != NULL) {
        sim_action_text(x, text, sizeof text);
        w->log(w, 0, text);
    }
}

static bool breaks(const struct sim_action *x)
{
    switch (x->verb) {
    case SIM_START:
    case SIM_ELECTION:
    case SIM_UPGRADE:
    case SIM_IMAGE:
    case SIM_RESUME:
    case SIM_MEND:
    case SIM_DISK_OK:
    case SIM_JUMP:
    case SIM_TRANSFER:
    case SIM_ADD:
    case SIM_PROMOTE:
    case SIM_REMOVE:
    case SIM_DROP_LOG:
    case SIM_HEAL:
    case SIM_LOGIN:
    case SIM_OPERATE:
    case SIM_VERBS_N:
        return false;
    case SIM_CLOG:
    case SIM_FLAKY:
    case SIM_THROTTLE:
    case SIM_NARROW:
        return x->v != 0;
    case SIM_SLOW_NODE:
        return x->v > 1;
    case SIM_HOSTILE:
        return x->a + x->b > 0 || x->v != 0;
    default:
        return true;
    }
}

static void tell_oracles(struct sim_world *w, const struct sim_action *x)
{
    w->whole_us = breaks(x) ? UINT64_MAX : w->whole_us;
    if (w->relays != NULL &&
        (breaks(x) || x->verb == SIM_OPERATE || x->verb == SIM_LOGIN)) {
        ending_oracle_action(w->relays->endings, x);
    }
}

void sim_act(struct sim_world *w, const struct sim_action *x)
{
    record(w, x);
    say(w, x);
    tell_oracles(w, x);
    switch (x->verb) {
    case SIM_CRASH:
    case SIM_POWER:
    case SIM_STOP:
    case SIM_START:
    case SIM_ELECTION:
    case SIM_UPGRADE:
    case SIM_WIPE:
    case SIM_IMAGE:
    case SIM_RESTORE:
    case SIM_PAUSE:
    case SIM_SUSPEND:
    case SIM_RESUME:
    case SIM_SLOW_NODE:
        act_on_host(w, x);
        break;
    case SIM_CUT:
    case SIM_MEND:
    case SIM_CLOG:
    case SIM_HOSTILE:
    case SIM_FLAKY:
    case SIM_NARROW:
    case SIM_RESET:
        act_on_net(w, x);
        break;
    case SIM_STALL:
    case SIM_SLOW_DISK:
    case SIM_EIO:
    case SIM_FULL:
    case SIM_DISK_OK:
    case SIM_ROT:
        if (is_node(w, x->a)) {
            act_on_disk(w, x);
        }
        break;
    case SIM_DRIFT:
    case SIM_JUMP:
        if (is_node(w, x->a) || sim_world_client(w, x->a) != NULL) {
            act_on_clock(w, x);
        }
        break;
    case SIM_THROTTLE:
        if (sim_world_client(w, x->a) != NULL) {
            throttle(w, sim_world_client(w, x->a), (uint32_t)x->v);
        }
        break;
    case SIM_TRANSFER:
        transfer(w, x);
        break;
    case SIM_ADD:
    case SIM_PROMOTE:
    case SIM_REMOVE:
    case SIM_DROP_LOG:
        ask_operator(w, x);
        break;
    case SIM_HEAL:
        heal_set(w, x->v);
        break;
    case SIM_LOGIN:
    case SIM_OPERATE:
        relay_world_act(w->relays, x);
        break;
    case SIM_VERBS_N:
        break;
    }
}
