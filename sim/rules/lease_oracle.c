/* Checks that leases without renewals end in time (S6, L7), and that their
 * sessions' batons move on (L6). Only checked while a majority works, because
 * nothing can be committed otherwise. */
#include <stdlib.h>
#include <string.h>

#include "session/deadlines.h"
#include "session/registry.h"
#include "sim/rules/oracle.h"
#include "sim/rules/raft_seen.h"
#include "sim/rules/session_seen.h"
#include "sim/scenario/action.h"

/* for the tick of the wheel, the leader's turn, the entry's way, and messages
 * that waited in cut links */
#define SLACK_US (3 * SIM_S)
/* the policy's default, which clients here don't change */
#define COOLDOWN_US (30 * SIM_S)

static struct lease_seen *find(struct session_oracle *o, uint64_t id)
{
    for (uint32_t i = o->leases_n; i > 0; i--) {
        if (o->leases[i - 1].id == id) {
            return &o->leases[i - 1];
        }
    }
    return NULL;
}

void lease_seen_opened(struct session_oracle *o, const Pb__Event *e)
{
    static const char prefix[] = "client-";
    if (strncmp(e->text, prefix, sizeof prefix - 1) != 0) {
        return;
    }
    if (o->leases_n == o->leases_capacity) {
        o->leases_capacity =
            o->leases_capacity == 0 ? 64 : o->leases_capacity * 2;
        o->leases = realloc(o->leases, o->leases_capacity * sizeof *o->leases);
        ASSERT(o->leases != NULL);
    }
    o->leases[o->leases_n++] = (struct lease_seen){
        .id = e->lease,
        .opened_us = o->world->now_us,
        .heard_us = o->served.us,
        .client = (uint32_t)strtoul(e->text + sizeof prefix - 1, NULL, 10)};
}

void lease_seen_ended(struct session_oracle *o, uint64_t id)
{
    struct lease_seen *l = find(o, id);
    if (l != NULL) {
        l->ended = true;
    }
}

bool lease_seen_has_ended(struct session_oracle *o, uint64_t id)
{
    const struct lease_seen *l = find(o, id);
    return l != NULL && l->ended;
}

/* Converts a duration on any of the cluster's clocks to the longest true
 * time. */
static uint64_t at_most_us(const struct sim_world *w, uint64_t ms)
{
    return ms * (1000000u + 2 * (uint64_t)w->options.drift_ppm) / 1000u;
}

/* Returns when the current Raft leader was elected. */
static uint64_t led_us(const struct sim_world *w)
{
    const struct raft_oracle *o = w->raft;
    return o->reigns_n > 0 ? o->reigns[o->reigns_n - 1].at_us : w->now_us;
}

void lease_seen_expired(const struct sim_client *c, uint64_t id)
{
    struct sim_world *w = c->world;
    const uint64_t well_us = oracle_well_us(w);
    const uint64_t since_us = max_u64(well_us, led_us(w));
    /* S5: a running client renews its lease, and a working leader accepts
     * that. */
    if (c->up && c->baton->lease.id == id && well_us != UINT64_MAX &&
        w->now_us > since_us + at_most_us(w, w->options.ttl_ms) + SLACK_US) {
        sim_world_fail(
            w, SIM_NOT_LIVE, "S5",
            "lease %llu expired, but no fault is active for %llu ms, and "
            "client %u runs",
            (unsigned long long)id,
            (unsigned long long)((w->now_us - since_us) / SIM_MS), c->number);
    }
}

/* True if the client's process is gone, or has another lease; *out_since_us is
 * the time of that. */
static bool is_silent(const struct sim_world *w, const struct lease_seen *l,
                      uint64_t *out_since_us)
{
    const struct sim_client *c =
        l->client < w->clients_n ? w->clients[l->client] : NULL;
    if (l->ended || c == NULL ||
        (c->up && (c->baton->lease.phase != LEASE_LIVE ||
                   c->baton->lease.id == l->id))) {
        return false;
    }
    /* A running client gives up a lease whose heartbeats are refused. */
    *out_since_us = max_u64(max_u64(l->opened_us, c->changed_us),
                            c->up ? w->refused_us : 0);
    /* The kernel still retransmits earlier heartbeats, and a probe of access
     * control may renew any lease. call_oracle.c checks that the client itself
     * sends no new heartbeat. */
    *out_since_us = max_u64(*out_since_us, l->arrived_us);
    return true;
}

static void zombie(struct sim_world *w, const char *invariant,
                   const struct lease_seen *l, uint64_t since_us)
{
    sim_world_fail(w, SIM_NOT_LIVE, invariant,
                   "lease %llu of client %u still exists, although its client "
                   "ended %llu ms ago",
                   (unsigned long long)l->id, l->client,
                   (unsigned long long)((w->now_us - since_us) / SIM_MS));
}

/* L7: the longest life of a lease without renewals, even if Raft leaders keep
 * changing: its TTL, the time that renewals may go unlogged, and one more round
 * of the entries that log them (docs/reference/guarantees.md, 5). */
static uint64_t churned_us(const struct sim_world *w)
{
    return SLACK_US + at_most_us(w, w->options.ttl_ms + DEADLINES_UNLOGGED_MS +
                                        DEADLINES_TOUCH_MS);
}

void oracle_lease_heard(struct sim_world *w, uint64_t lease)
{
    struct lease_seen *l = find(w->sessions, lease);
    if (l != NULL) {
        l->heard_us = w->sessions->served.us;
        l->arrived_us = w->now_us;
    }
}

/* Checks leases that no node has heard of for too long, whatever their clients
 * do. Only time with a Raft leader counts. */
static void check_unheard(struct sim_world *w)
{
    const struct session_oracle *o = w->sessions;
    uint64_t most_us = churned_us(w);
    for (uint32_t i = 0; i < o->leases_n; i++) {
        const struct lease_seen *l = &o->leases[i];
        if (!l->ended && o->served.us > l->heard_us + most_us) {
            sim_world_fail(
                w, SIM_NOT_LIVE, "L7",
                "lease %llu of client %u still exists, although no node got a "
                "heartbeat for it in %llu ms with a leader",
                (unsigned long long)l->id, l->client,
                (unsigned long long)((o->served.us - l->heard_us) / SIM_MS));
        }
    }
}

/* S5: a session without a client ends after its grace, as soon as a Raft leader
 * has had time to end it. */
static void check_graces(struct sim_world *w, uint32_t space)
{
    struct session_oracle *o = w->sessions;
    uint64_t revision = 0;
    const uint64_t grace_ms = oracle_session_grace_ms(o, space, &revision);
    if (revision != o->graces[space]) {
        o->graces[space] = revision;
        o->graces_us[space] = o->served.us;
    }
    const uint64_t since_us = max_u64(o->graces_us[space], o->served.term_us);
    for (uint32_t i = 0; i < o->sessions_n; i++) {
        const struct session_seen *s = &o->sessions[i];
        const uint64_t due_us =
            max_u64(s->unserved_us + at_most_us(w, grace_ms), since_us);
        if (s->live && s->orphan && sim_space_of(s->group) == space &&
            served_decided_us(&o->served) > due_us + SLACK_US) {
            sim_world_fail(
                w, SIM_UNSAFE, "S5",
                "session %llu still exists, although it has had no client for "
                "%llu ms with a leader, and its grace is %llu ms",
                (unsigned long long)s->id,
                (unsigned long long)((o->served.us - s->unserved_us) / SIM_MS),
                (unsigned long long)grace_ms);
        }
    }
}

void oracle_commits(struct sim_world *w, raft_term term)
{
    struct served *s = &w->sessions->served;
    uint64_t before_us = s->us;
    /* Time between two leaders doesn't count. After a long pause, the leader
     * may have been missing too. */
    if (term == s->term) {
        s->us += min_u64(w->now_us - s->at_us, SIM_S);
    } else {
        s->term_us = s->us;
    }
    s->term = term;
    s->at_us = w->now_us;
    if (s->us / SIM_S != before_us / SIM_S) {
        check_unheard(w);
        for (uint32_t space = 0; space < w->options.spaces_n; space++) {
            check_graces(w, space);
        }
    }
}

/* Returns the time without a majority, in which cluster time doesn't advance
 * (docs/internals/design/consensus.md). */
static uint64_t stood_still_us(struct sim_world *w)
{
    const struct sim_node *leader = sim_world_leader(w);
    const uint64_t went_us =
        leader == NULL ? w->now_us
                       : registry_time_ms(node_registry(leader->real)) * SIM_MS;
    return w->now_us - min_u64(went_us, w->now_us);
}

/* With a working Raft leader, clients that ended long ago have no leases
 * left. */
static void check_churned(struct sim_world *w)
{
    uint64_t most_us = churned_us(w) + stood_still_us(w);
    const struct session_oracle *o = w->sessions;
    uint64_t since_us = 0;
    for (uint32_t i = 0; i < o->leases_n; i++) {
        if (is_silent(w, &o->leases[i], &since_us) &&
            w->now_us > since_us + most_us) {
            zombie(w, "L7", &o->leases[i], since_us);
        }
    }
}

/* S6: under one working Raft leader, no lease outlives its TTL. */
static void check_zombies(struct sim_world *w, uint64_t well_us)
{
    const struct session_oracle *o = w->sessions;
    uint64_t most_us = at_most_us(w, w->options.ttl_ms) + SLACK_US;
    uint64_t since_us = 0;
    for (uint32_t i = 0; i < o->leases_n; i++) {
        if (is_silent(w, &o->leases[i], &since_us) &&
            w->now_us > max_u64(since_us, well_us) + most_us) {
            zombie(w, "S6", &o->leases[i], since_us);
        }
    }
}

/* True if a candidate exists that has been there longer than any cooldown. */
static bool has_waiter(const struct session_oracle *o, uint32_t group,
                       uint32_t device, uint64_t well_us)
{
    for (uint32_t i = 0; i < o->sessions_n; i++) {
        const struct session_seen *s = &o->sessions[i];
        if (s->live && !s->orphan && !s->observer && s->group == group &&
            s->device == device &&
            o->world->now_us > well_us + COOLDOWN_US + SLACK_US) {
            return true;
        }
    }
    return false;
}

/* L6: an ended holder is replaced, and no scope stays vacant while it has a
 * candidate. */
static void check_scope(struct sim_world *w, uint32_t group, uint32_t device,
                        uint64_t well_us)
{
    struct session_oracle *o = w->sessions;
    const struct scope_seen *scope = &o->scopes[group][device];
    struct reign r = scope_seen_now(scope);
    const struct session_seen *holder = session_seen_of(o, r.session);
    uint64_t most_us =
        at_most_us(w, oracle_holder_grace_ms(o, sim_space_of(group))) +
        SLACK_US;
    bool kept = holder != NULL && holder->orphan &&
                w->now_us > max_u64(holder->orphan_us, well_us) + most_us;
    bool vacant =
        scope->n > 0 && r.session == 0 && device < DEVICES_MAX &&
        has_waiter(o, group, device, max_u64(scope->since_us, well_us));
    if (kept || vacant) {
        sim_world_fail(
            w, SIM_NOT_LIVE, "L6", "scope g%u/%u: %s %llu since %llu ms", group,
            device,
            kept ? "it's still held by the orphaned session"
                 : "somebody waits, but it's vacant; epoch",
            (unsigned long long)(kept ? r.session : r.epoch),
            (unsigned long long)((w->now_us - scope->since_us) / SIM_MS));
    }
}

/* L6: cooldowns end. The affected session may be the only candidate of its
 * device or group. */
static void check_cooldowns(struct sim_world *w, uint64_t well_us)
{
    const uint64_t session = oracle_overdue(w->sessions, SLACK_US / SIM_MS);
    if (session != 0 && w->now_us > well_us + SLACK_US) {
        sim_world_fail(w, SIM_NOT_LIVE, "L6",
                       "session %llu may not lead, though its cooldown has "
                       "been over for more than %u ms",
                       (unsigned long long)session,
                       (unsigned)(SLACK_US / SIM_MS));
    }
}

/* The leader can do everything that is due since its election, or since the
 * faults ended. */
static void check_left_behind(struct sim_world *w, uint64_t well_us)
{
    const uint64_t since_us = max_u64(well_us, led_us(w));
    check_zombies(w, since_us);
    check_cooldowns(w, since_us);
    for (uint32_t g = 0; g < GROUPS_MAX; g++) {
        for (uint32_t d = 0; d <= DEVICES_MAX; d++) {
            check_scope(w, g, d, since_us);
        }
    }
}

void oracle_leases_served(struct sim_world *w, uint64_t since_us)
{
    const struct sim_node *leader = sim_world_leader(w);
    check_churned(w);
    if (leader != NULL && (w->healed & SIM_SET(leader->id)) != 0) {
        check_left_behind(w, since_us);
    }
}

void oracle_leases_end(struct sim_world *w)
{
    if (w->whole_us != UINT64_MAX) {
        check_churned(w);
        check_left_behind(w, w->whole_us);
    }
}
