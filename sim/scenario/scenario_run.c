#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sim/report/trace.h"
#include "sim/rules/oracle.h"
#include "sim/scenario/scenario_lasts.h"
#include "sim/world/program.h"

/* --- targets -------------------------------------------------------------- */

static uint32_t follower(struct sim_world *w, uint32_t index)
{
    const struct sim_node *leader = sim_world_leader(w);
    const struct sim_members now = oracle_members(w);
    for (raft_id id = 1; id <= w->nodes_n; id++) {
        if ((leader != NULL && leader->id == id) ||
            (sim_members_voters(&now) & 1u << id) == 0) {
            continue;
        }
        if (index == 0) {
            return id;
        }
        index--;
    }
    return 0;
}

uint32_t telling_resolve(struct telling *t, const struct target *target,
                         uint32_t out[SIM_CLIENTS_MAX])
{
    struct sim_world *w = t->world;
    const struct sim_node *leader = sim_world_leader(w);
    uint32_t n = 1;
    switch (target->kind) {
    case TARGET_HOST:
        out[0] = target->index;
        break;
    case TARGET_LEADER:
        out[0] = leader == NULL ? 0 : leader->id;
        break;
    case TARGET_FOLLOWER:
        out[0] = follower(w, target->index);
        break;
    case TARGET_RANDOM:
        out[0] = (uint32_t)sim_between(&t->random, 1, w->nodes_n);
        break;
    case TARGET_NAME:
        out[0] = t->named[target->index];
        break;
    case TARGET_NODES:
        for (n = 0; n < w->nodes_n; n++) {
            out[n] = n + 1;
        }
        return n;
    case TARGET_CLIENTS:
        for (n = 0; n < w->clients_n; n++) {
            out[n] = SIM_HOST_OF_CLIENT(n);
        }
        return n;
    case TARGET_RELAYS:
        for (n = 0; n < w->options.relays_n; n++) {
            out[n] = SIM_HOST_OF_RELAY(n);
        }
        return n;
    case TARGET_PAGES:
        for (n = 0; n < w->options.pages_n; n++) {
            out[n] = SIM_HOST_OF_PAGE(n);
        }
        return n;
    }
    return out[0] == 0 ? 0 : n;
}

void telling_who(const struct telling *t, const struct target *target,
                 char *out, size_t out_bytes)
{
    static const char *const words[] = {
        [TARGET_LEADER] = "leader", [TARGET_RANDOM] = "random",
        [TARGET_NODES] = "nodes",   [TARGET_CLIENTS] = "clients",
        [TARGET_RELAYS] = "relays", [TARGET_PAGES] = "pages"};
    switch (target->kind) {
    case TARGET_HOST:
        sim_host_text(target->index, out, out_bytes);
        break;
    case TARGET_FOLLOWER:
        (void)snprintf(out, out_bytes, "follower[%u]", target->index);
        break;
    case TARGET_NAME:
        (void)snprintf(out, out_bytes, "%s", t->scenario->names[target->index]);
        break;
    default:
        (void)snprintf(out, out_bytes, "%s", words[target->kind]);
        break;
    }
}

/* Selects the hosts of a step. Returns 0 if there are none now, and notes that
 * as the reason. */
static uint32_t resolve(struct telling *t, const struct target *target,
                        uint32_t out[SIM_CLIENTS_MAX])
{
    const uint32_t n = telling_resolve(t, target, out);
    char who[SCENARIO_NAME + 8];
    if (n == 0 && t->effect.why[0] == 0) {
        telling_who(t, target, who, sizeof who);
        (void)snprintf(t->effect.why, sizeof t->effect.why,
                       "no node or client was \"%s\" at that moment", who);
    }
    return n;
}

/* --- actions -------------------------------------------------------------- */

static void note_effect(struct telling *t, const struct sim_action *x)
{
    const char *idle = sim_action_idle(t->world, x);
    char text[80];
    if (idle == NULL) {
        t->effect.any = true;
    } else if (t->effect.why[0] == 0) {
        sim_action_text(x, text, sizeof text);
        (void)snprintf(t->effect.why, sizeof t->effect.why, "%s: %s", text,
                       idle);
    }
}

void telling_act(struct telling *t, const struct sim_action *x)
{
    note_effect(t, x);
    if (x->verb == SIM_CUT && sim_net_is_cut(t->world->net, x->a, x->b)) {
        return;
    }
    sim_world_note(t->world, 0xACu + (uint64_t)x->verb, x->a, x->b);
    sim_act(t->world, x);
}

/* Applies a momentary action. */
static void act(struct telling *t, enum sim_verb verb, uint32_t a, uint32_t b,
                int64_t v)
{
    telling_act(t, &(struct sim_action){.verb = verb, .a = a, .b = b, .v = v});
}

/* Applies a lasting action, until its time is over or a step ends it. */
static void begin(struct telling *t, enum sim_verb verb, uint32_t a, uint32_t b,
                  int64_t v)
{
    lasts_begin(t, &(struct sim_action){.verb = verb, .a = a, .b = b, .v = v});
}

/* Ends a lasting action by name. */
static void end(struct telling *t, enum sim_verb verb, uint32_t a, uint32_t b)
{
    lasts_end(t, &(struct sim_action){.verb = verb, .a = a, .b = b});
}

static void cut(struct telling *t, uint32_t a, uint32_t b)
{
    if (a != b) {
        begin(t, SIM_CUT, a, b, 0);
    }
}

/* Cuts the links between two sides; the bridge node, if any, reaches all. */
static void split(struct telling *t, uint64_t sides, raft_id bridge)
{
    for (raft_id a = 1; a <= t->world->nodes_n; a++) {
        for (raft_id b = a + 1; b <= t->world->nodes_n; b++) {
            if ((sides >> a & 1) != (sides >> b & 1) && a != bridge &&
                b != bridge) {
                cut(t, a, b);
                cut(t, b, a);
            }
        }
    }
}

static bool stays(const struct telling *t, enum step_verb shape, raft_id center,
                  raft_id a, raft_id b)
{
    const bool neighbours = a == b + 1 || b == a + 1;
    const bool ends = a + b == t->world->nodes_n + 1 && (a == 1 || b == 1);
    return shape == STEP_STAR ? a == center || b == center
                              : neighbours || (shape == STEP_RING && ends);
}

/* Keeps only the links between nodes that belong to the shape. */
static void give_shape(struct telling *t, enum step_verb shape, raft_id center)
{
    uint32_t cuts[SIM_NODES_MAX + 1] = {0};
    for (raft_id a = 1; a <= t->world->nodes_n; a++) {
        for (raft_id b = 1; b <= t->world->nodes_n; b++) {
            cuts[a] |= a == b || stays(t, shape, center, a, b) ? 0 : 1u << b;
        }
    }
    lasts_shape(t, cuts);
}

/* Stops links one after the other and restores them in another order.
 * Antithesis and FoundationDB use the same name. */
static void swizzle(struct telling *t)
{
    for (raft_id a = 1; a <= t->world->nodes_n; a++) {
        raft_id b = (raft_id)sim_between(&t->random, 1, t->world->nodes_n);
        if (a != b) {
            begin(t, SIM_CLOG, a, b,
                  (int64_t)sim_between(&t->random, SIM_S / 10, 2 * SIM_S));
        }
    }
}

static void on_links(struct telling *t, const struct step *s, uint32_t a,
                     uint32_t b)
{
    for (int way = 0; way < (s->both ? 2 : 1); way++) {
        uint32_t from = way == 0 ? a : b;
        uint32_t to = way == 0 ? b : a;
        if (from == to) {
            continue;
        }
        if (s->verb == STEP_CUT) {
            cut(t, from, to);
        } else if (s->verb == STEP_MEND) {
            end(t, SIM_MEND, from, to);
        } else if (s->verb == STEP_RESET) {
            act(t, SIM_RESET, from, to, 0);
        } else {
            begin(t,
                  s->verb == STEP_FLAKY    ? SIM_FLAKY
                  : s->verb == STEP_NARROW ? SIM_NARROW
                                           : SIM_CLOG,
                  from, to, s->v);
        }
    }
}

static void on_all_links(struct telling *t, uint32_t host, bool out, bool in)
{
    for (raft_id other = 1; other <= t->world->nodes_n; other++) {
        if (out) {
            cut(t, host, other);
        }
        if (in) {
            cut(t, other, host);
        }
    }
}

static void call(struct telling *t, const struct step *s, uint32_t host)
{
    struct sim_client *c = t->world->clients[host - SIM_HOST_OF_CLIENT(0)];
    const uint64_t before = c->tags;
    program_call(c, (enum sim_op_kind)s->call);
    if (c->tags != before) {
        t->effect.any = true;
    } else {
        (void)snprintf(t->effect.why, sizeof t->effect.why,
                       "client c%u is down or has no suitable tab", c->number);
    }
}

/* The steps that have no end. */
static void once_on_host(struct telling *t, const struct step *s, uint32_t host)
{
    switch (s->verb) {
    case STEP_ELECTION:
        act(t, SIM_ELECTION, host, 0, s->v);
        break;
    case STEP_UPGRADE:
    case STEP_DOWNGRADE:
        act(t, SIM_UPGRADE, host, 0, s->verb == STEP_UPGRADE);
        break;
    case STEP_DROP_LOG:
        act(t, SIM_DROP_LOG, host, 0, 0);
        break;
    case STEP_WIPE:
        act(t, SIM_WIPE, host, 0, 0);
        break;
    case STEP_IMAGE:
        act(t, SIM_IMAGE, host, 0, 0);
        break;
    case STEP_RESTORE:
        act(t, SIM_RESTORE, host, 0, 0);
        break;
    case STEP_CALL:
        call(t, s, host);
        break;
    case STEP_LOGIN:
    case STEP_OPERATOR:
        act(t, s->verb == STEP_LOGIN ? SIM_LOGIN : SIM_OPERATE, host, 0, s->v);
        break;
    case STEP_NAME:
        t->effect.any = true;
        break;
    default:
        break;
    }
}

static void on_host(struct telling *t, const struct step *s, uint32_t host)
{
    switch (s->verb) {
    case STEP_CRASH:
        begin(t, s->power ? SIM_POWER : SIM_CRASH, host, 0, s->v);
        break;
    case STEP_STOP:
        begin(t, SIM_STOP, host, 0, s->v);
        break;
    case STEP_RESTART:
        end(t, SIM_START, host, 0);
        break;
    case STEP_PAUSE:
        begin(t, SIM_PAUSE, host, 0, 0);
        break;
    case STEP_SUSPEND:
        begin(t, SIM_SUSPEND, host, 0, 0);
        break;
    case STEP_RESUME:
        end(t, SIM_RESUME, host, 0);
        break;
    case STEP_ISOLATE:
    case STEP_MUTE:
    case STEP_DEAF:
        on_all_links(t, host, s->verb != STEP_DEAF, s->verb != STEP_MUTE);
        break;
    case STEP_BRIDGE:
        split(t, s->sides, host);
        break;
    case STEP_STAR:
        give_shape(t, STEP_STAR, host);
        break;
    case STEP_DISK:
    case STEP_CLOCK:
        if (s->act == SIM_DISK_OK) {
            end(t, SIM_DISK_OK, host, 0);
            break;
        }
        begin(t, s->act, host, 0, s->v);
        break;
    case STEP_SLOW:
        begin(t, SIM_SLOW_NODE, host, 0, s->v);
        break;
    case STEP_THROTTLE:
        begin(t, SIM_THROTTLE, host, 0, s->v);
        break;
    default:
        once_on_host(t, s, host);
        break;
    }
}

static void on_pairs(struct telling *t, const struct step *s)
{
    uint32_t a[SIM_CLIENTS_MAX];
    uint32_t b[SIM_CLIENTS_MAX];
    uint32_t a_n = resolve(t, &s->a, a);
    uint32_t b_n = resolve(t, &s->b, b);
    for (uint32_t i = 0; i < a_n; i++) {
        for (uint32_t j = 0; j < b_n; j++) {
            on_links(t, s, a[i], b[j]);
        }
    }
}

static void transfer(struct telling *t, const struct step *s)
{
    uint32_t by[SIM_CLIENTS_MAX];
    uint32_t to[SIM_CLIENTS_MAX] = {0};
    bool any = s->b.kind == TARGET_HOST && s->b.index == 0;
    if (resolve(t, &s->a, by) > 0 && (resolve(t, &s->b, to) > 0 || any)) {
        act(t, SIM_TRANSFER, by[0], to[0], 0);
    }
}

static void change_members(struct telling *t, const struct step *s)
{
    const enum sim_verb verb = s->verb == STEP_ADD       ? SIM_ADD
                               : s->verb == STEP_PROMOTE ? SIM_PROMOTE
                                                         : SIM_REMOVE;
    uint32_t nodes[SIM_CLIENTS_MAX];
    uint32_t via[SIM_CLIENTS_MAX] = {0};
    if (resolve(t, &s->a, nodes) > 0) {
        (void)resolve(t, &s->b, via);
        act(t, verb, nodes[0], via[0], 0);
        if (s->name != UINT32_MAX) {
            t->named[s->name] = nodes[0];
        }
    }
}

/* Applies steps on no host or on two. False: it's another kind. */
static bool on_world(struct telling *t, const struct step *s)
{
    switch (s->verb) {
    case STEP_CUT:
    case STEP_MEND:
    case STEP_RESET:
    case STEP_CLOG:
    case STEP_NARROW:
    case STEP_FLAKY:
        on_pairs(t, s);
        return true;
    case STEP_SPLIT:
        t->world->coverage.partitions++;
        split(t, s->sides, 0);
        return true;
    case STEP_RING:
    case STEP_CHAIN:
        give_shape(t, s->verb, 0);
        return true;
    case STEP_SWIZZLE:
        swizzle(t);
        return true;
    case STEP_HOSTILE:
        begin(t, SIM_HOSTILE, s->rates.loss, s->rates.twice,
              SIM_RATES(0, 0, s->rates.overtaken, s->rates.damaged));
        return true;
    case STEP_TRANSFER:
        transfer(t, s);
        return true;
    case STEP_ADD:
    case STEP_PROMOTE:
    case STEP_REMOVE:
        change_members(t, s);
        return true;
    case STEP_LOAD:
        lasts_load(t, s->v != 0);
        return true;
    case STEP_HEAL:
        lasts_end(
            t, &(struct sim_action){.verb = SIM_HEAL, .v = (int64_t)s->sides});
        return true;
    default:
        return false;
    }
}

static void over(void *arg, uint64_t number, uint64_t b)
{
    (void)b;
    lasts_over(arg, number);
}

/* --- steps ---------------------------------------------------------------- */

/* Records a step without effect, unless it had one at another time. */
static void note_idle(struct telling *t, const struct step *s, bool *did)
{
    uint32_t i = 0;
    while (i < t->idle_n && t->idle[i].line != s->line) {
        i++;
    }
    if (t->effect.any) {
        *did = true;
        if (i < t->idle_n) {
            t->idle[i] = t->idle[--t->idle_n];
        }
    } else if (!*did && i == t->idle_n && i < STEP_IDLE_MAX) {
        struct step_idle *idle = &t->idle[t->idle_n++];
        idle->line = s->line;
        idle->at_us = t->world->now_us;
        (void)snprintf(idle->why, sizeof idle->why, "%s",
                       t->effect.why[0] != 0 ? t->effect.why
                                             : "it had no target");
    }
}

static void trace_told(struct sim_world *w, const struct step *s,
                       enum trace_step what)
{
    trace_put(
        w, &(struct trace_event){.kind = TRACE_step,
                                 .who = s->line,
                                 .a = (int64_t)max_u64(s->for_us, s->within_us),
                                 .b = what});
}

static void step(void *arg, uint64_t index, uint64_t b)
{
    struct telling *t = arg;
    const struct step *s = &t->scenario->steps[index];
    struct sim_world *w = t->world;
    uint32_t hosts[SIM_CLIENTS_MAX];
    (void)b;
    if (s->every_us > 0 && w->now_us + s->every_us <= s->to_us) {
        sim_world_later(
            w, s->every_us,
            &(struct sim_event){.happen = step, .arg = t, .a = index});
    }
    if (s->verb == STEP_EXPECT) {
        trace_told(w, s, TRACE_STEP_EXPECTS);
        telling_expect(t, s);
        return;
    }
    t->step_n++;
    t->until_us = s->for_us == 0 ? UINT64_MAX : w->now_us + s->for_us;
    t->effect = (struct effect){.any = false};
    w->coverage.cuts += s->verb >= STEP_CUT && s->verb <= STEP_SWIZZLE;
    w->coverage.one_way_cuts += s->verb == STEP_MUTE || s->verb == STEP_DEAF ||
                                (s->verb == STEP_CUT && !s->both);
    if (!on_world(t, s)) {
        uint32_t n = resolve(t, &s->a, hosts);
        for (uint32_t i = 0; i < n; i++) {
            on_host(t, s, hosts[i]);
        }
        if (n > 0 && s->name != UINT32_MAX) {
            t->named[s->name] = hosts[0];
        }
    }
    note_idle(t, s, &t->did[index]);
    trace_told(w, s, t->effect.any ? TRACE_STEP_DONE : TRACE_STEP_IDLE);
    if (s->for_us > 0) {
        sim_world_later(
            w, s->for_us,
            &(struct sim_event){.happen = over, .arg = t, .a = t->step_n});
    }
}

struct telling *telling_new(struct sim_world *w, const struct scenario *s)
{
    struct telling *t = calloc(1, sizeof *t);
    ASSERT(t != NULL);
    t->world = w;
    w->telling = t;
    t->scenario = s;
    t->did = calloc(s->steps_n + 1, sizeof *t->did);
    ASSERT(t->did != NULL);
    t->random = sim_random_of(w->options.seed, SIM_FOR_FAULTS, 1);
    for (uint32_t i = 0; i < s->steps_n; i++) {
        if (s->steps[i].at_us != UINT64_MAX) {
            sim_world_later(
                w, s->steps[i].at_us - w->now_us,
                &(struct sim_event){.happen = step, .arg = t, .a = i});
        }
    }
    return t;
}

uint32_t telling_idle(const struct telling *t,
                      struct step_idle out[STEP_IDLE_MAX])
{
    memcpy(out, t->idle, sizeof t->idle);
    return t->idle_n;
}

void telling_free(struct telling *t)
{
    if (t == NULL) {
        return;
    }
    free(t->lasting);
    free(t->did);
    free(t);
}

uint64_t scenario_step_ends_us(const struct step *s)
{
    const uint64_t last_us =
        s->every_us > 0 ? max_u64(s->at_us, s->to_us) : s->at_us;
    return s->at_us == UINT64_MAX ? 0
                                  : last_us + max_u64(s->for_us, s->within_us);
}
