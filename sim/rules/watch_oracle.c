/* Compares the reports of watches with the history: S15, and L8 at the end. */
#include <stdlib.h>
#include <string.h>

#include "client/watches/watches.h"
#include "sim/rules/oracle.h"
#include "sim/rules/raft_seen.h"
#include "sim/rules/session_seen.h"
#include "sim/world/transport.h"

/* L8: the largest delay of a watch without faults */
#define LATE_US (1 * SIM_S)
/* A dead stream is noticed after 5 s of silence and 2 s without an answer
 * (client/watches/watches.c); then a new one is opened. */
#define BACK_US (8 * SIM_S)

/* --- the initial state ---------------------------------------------------- */

static struct reign *scope_told(const struct sim_client *c,
                                const struct scope_place *at)
{
    struct watch_scopes *s = c->world->sessions->watch_scopes[c->number];
    return &s->of[at->group][at->of_group ? DEVICES_MAX : at->device];
}

static void tell_session(const struct sim_client *c, uint64_t id, bool there)
{
    struct session_seen *s = session_seen_of(c->world->sessions, id);
    uint64_t bit = 1ull << c->number;
    if (s != NULL) {
        s->watched = there ? s->watched | bit : s->watched & ~bit;
    }
}

void oracle_watch_reset(struct sim_client *c)
{
    struct session_oracle *o = c->world->sessions;
    struct watch_scopes **s = &o->watch_scopes[c->number];
    free(*s);
    *s = calloc(1, sizeof **s);
    ASSERT(*s != NULL);
    for (uint32_t i = 0; i < o->sessions_n; i++) {
        o->sessions[i].watched &= ~(1ull << c->number);
    }
    o->watch_synced[c->number] = false;
    c->world->coverage.watch_resets++;
}

/* Reads "ns/g1/d2" or "ns/g1". */
static struct scope_place place_named(const char *scope)
{
    char names[3][NAME_BYTES_MAX + 1] = {"", "", ""};
    for (size_t i = 0; i < countof(names) && scope[0] != 0; i++) {
        const size_t n = strcspn(scope, "/");
        ASSERT(n <= NAME_BYTES_MAX);
        memcpy(names[i], scope, n);
        scope += n + (scope[n] != 0);
    }
    struct scope_place at = {.group = sim_group_named(names[0], names[1])};
    at.of_group = !sim_device_number(names[2], &at.device);
    ASSERT(at.group < GROUPS_MAX && at.device < DEVICES_MAX);
    return at;
}

void oracle_watch_session(struct sim_client *c, const struct baton_event *e)
{
    struct session_oracle *o = c->world->sessions;
    const struct session_seen *s = session_seen_of(o, e->session);
    const struct scope_place at = place_named(e->scope);
    /* S15: this was the state. */
    if (!session_seen_there(s, e->revision) || s->group != at.group ||
        s->device != at.device ||
        e->epoch != session_seen_led(o, s, false, e->revision)) {
        sim_world_fail(
            c->world, SIM_UNSAFE, "S15",
            "client %u's watch reports that session %llu is in %s at revision "
            "%llu, and leads it under epoch %llu, which is wrong",
            c->number, (unsigned long long)e->session, e->scope,
            (unsigned long long)e->revision, (unsigned long long)e->epoch);
    }
    tell_session(c, e->session, true);
}

void oracle_watch_scope(struct sim_client *c, const struct baton_event *e)
{
    const struct scope_place at = place_named(e->scope);
    *scope_told(c, &at) =
        (struct reign){.session = e->session, .epoch = e->epoch};
}

/* Applies a change during the transfer to the part that was reported
 * already. */
static void tell_change(struct sim_client *c, const Pb__Event *e)
{
    struct scope_place at;
    if (!scope_seen_named(e, &at)) {
        return;
    }
    if (e->kind == PB__EVENT_KIND__SESSION_OPENED ||
        e->kind == PB__EVENT_KIND__SESSION_CLOSED) {
        tell_session(c, e->session, e->kind == PB__EVENT_KIND__SESSION_OPENED);
    } else if (e->kind == PB__EVENT_KIND__GRANTED) {
        *scope_told(c, &at) =
            (struct reign){.session = e->session, .epoch = e->epoch};
    } else if (e->kind == PB__EVENT_KIND__VACATED) {
        *scope_told(c, &at) = (struct reign){.session = 0};
    }
}

static bool is_watched(const struct sim_client *c, uint32_t group)
{
    return sim_filter_has(c->watched, sim_filter_of(group));
}

/* S15: the complete state matches the history, and has nothing that wasn't
 * asked for. */
static void check_state(struct sim_client *c, uint64_t revision)
{
    struct session_oracle *o = c->world->sessions;
    const struct sim_options *options = &c->world->options;
    uint32_t scopes_n = options->groups_n * (DEVICES_MAX + 1);
    for (uint32_t i = 0; i < o->sessions_n; i++) {
        const struct session_seen *s = &o->sessions[i];
        bool told = (s->watched & 1ull << c->number) != 0;
        if (told !=
            (is_watched(c, s->group) && session_seen_there(s, revision))) {
            sim_world_fail(c->world, SIM_UNSAFE, "S15",
                           "client %u's watch %s session %llu in its state at "
                           "revision %llu",
                           c->number, told ? "has" : "lacks",
                           (unsigned long long)s->id,
                           (unsigned long long)revision);
        }
    }
    for (uint32_t i = 0; i < scopes_n; i++) {
        uint32_t group = i / (DEVICES_MAX + 1);
        uint32_t device = i % (DEVICES_MAX + 1);
        const struct reign *told =
            &o->watch_scopes[c->number]->of[group][device];
        struct reign r = {.session = 0};
        if (is_watched(c, group)) {
            r = scope_seen_then(&o->scopes[group][device], revision);
        }
        if (told->session != r.session ||
            (r.session != 0 && told->epoch != r.epoch)) {
            sim_world_fail(
                c->world, SIM_UNSAFE, "S15",
                "client %u's watch reports that session %llu holds g%u/%u "
                "under epoch %llu at revision %llu, but it was session %llu "
                "under %llu",
                c->number, (unsigned long long)told->session, group, device,
                (unsigned long long)told->epoch, (unsigned long long)revision,
                (unsigned long long)r.session, (unsigned long long)r.epoch);
        }
    }
}

void oracle_watch_synced(struct sim_client *c, uint64_t revision)
{
    struct session_oracle *o = c->world->sessions;
    check_state(c, revision);
    uint32_t at = o->told_n;
    while (at > 0 && o->told[at - 1].revision > revision) {
        at--;
    }
    o->watch_at[c->number] = at;
    o->watch_synced[c->number] = true;
}

/* --- events --------------------------------------------------------------- */

/* Returns the node of the client's watch; 0: it's choosing one. */
static raft_id watched_at(const struct sim_client *c)
{
    for (const struct watcher *x = c->baton->watchers; x != NULL;
         x = x->after) {
        if (!x->of_lease && x->id != 0) {
            return sim_address_node(
                c->baton->route.endpoints[x->endpoint].address);
        }
    }
    return 0;
}

static bool is_member(const struct sim_client *c, raft_id node)
{
    const struct sim_members now = oracle_members(c->world);
    return node == 0 || (sim_members_all(&now) & 1u << node) != 0;
}

/* When the client's watch last left a removed node. A removed node that still
 * runs gets no more events. It tells its watches after three election timeouts,
 * or when it is added again and has missed events. Then they move to another
 * node. */
static uint64_t moved_us(const struct sim_client *c)
{
    struct session_oracle *o = c->world->sessions;
    const raft_id before = o->watch_node[c->number];
    const raft_id node = watched_at(c);
    if (before != node) {
        o->watch_moved_us[c->number] = is_member(c, before)
                                           ? c->world->nodes[before].member_us
                                           : c->world->now_us;
        o->watch_node[c->number] = node;
    }
    return o->watch_moved_us[c->number];
}

/* Returns since when events must be reported within a second: there are no
 * faults, the watch's node is a member, and there's a leader. If a leader
 * commits something and is removed, the others learn of it from the next
 * leader. */
static uint64_t well_since_us(const struct sim_client *c)
{
    const struct sim_world *w = c->world;
    const struct raft_oracle *o = w->raft;
    const uint64_t whole_us = max_u64(max_u64(w->whole_us, w->refused_us),
                                      w->nodes[watched_at(c)].member_us);
    const uint64_t led_us =
        o->reigns_n > 0 ? o->reigns[o->reigns_n - 1].at_us : w->now_us;
    return max_u64(max_u64(whole_us == 0 ? 0 : whole_us + BACK_US, led_us),
                   moved_us(c));
}

/* L8: checks the delay of an event from `at_us`. */
static void check_late(const struct sim_client *c, uint64_t at_us)
{
    struct sim_world *w = c->world;
    const uint64_t well_us = well_since_us(c);
    if (w->now_us > at_us + LATE_US && w->whole_us != UINT64_MAX &&
        w->now_us > well_us + LATE_US && is_member(c, watched_at(c))) {
        sim_world_fail(w, SIM_NOT_LIVE, "L8",
                       "no fault is active, but client %u's watch gets events "
                       "%llu ms late",
                       c->number,
                       (unsigned long long)((w->now_us - at_us) / SIM_MS));
    }
}

static bool is_for(const struct sim_client *c, const struct told *t)
{
    return sim_filter_has(c->watched, t->about) ||
           (t->kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN &&
            t->about.space == c->watched.space);
}

/* Returns the index of the next event for this watch; told_n: none yet. */
static uint32_t next_told(const struct sim_client *c)
{
    const struct session_oracle *o = c->world->sessions;
    uint32_t at = o->watch_at[c->number];
    while (at < o->told_n && !is_for(c, &o->told[at])) {
        at++;
    }
    return at;
}

static bool is_told(const struct told *t, const Pb__Event *e)
{
    return t->revision == e->revision && t->kind == (int)e->kind &&
           t->session == e->session && t->epoch == e->epoch;
}

/* Reports that the client's watch skipped or repeated an event. */
static void fail_watch(struct sim_client *c, uint32_t next, const Pb__Event *e)
{
    const struct session_oracle *o = c->world->sessions;
    uint32_t at = next;
    uint32_t missing_n = 0;
    while (at < o->told_n && !is_told(&o->told[at], e)) {
        missing_n += is_for(c, &o->told[at]);
        at++;
    }
    if (at < o->told_n) {
        sim_world_fail(c->world, SIM_UNSAFE, "S15",
                       "client %u's watch leaves out %u events, from revision "
                       "%llu on, and goes on at %llu",
                       c->number, missing_n,
                       (unsigned long long)o->told[next].revision,
                       (unsigned long long)e->revision);
        return;
    }
    sim_world_fail(c->world, SIM_UNSAFE, "S15",
                   "client %u's watch reports kind %d of revision %llu, which "
                   "isn't the next event",
                   c->number, (int)e->kind, (unsigned long long)e->revision);
}

/* S15: all events come in order, each once. */
void oracle_watch_event(struct sim_client *c, const Pb__Event *e)
{
    struct session_oracle *o = c->world->sessions;
    if (e->namespace_[0] == 0 && c->watched.space == SIM_SPACES_MAX) {
        return; /* about a lease, or the cluster */
    }
    if (!o->watch_synced[c->number]) {
        tell_change(c, e);
        return;
    }
    c->world->coverage.watch_events++;
    uint32_t at = next_told(c);
    o->watch_at[c->number] = at + 1;
    if (at >= o->told_n || !is_told(&o->told[at], e)) {
        fail_watch(c, at, e);
        return;
    }
    check_late(c, o->told[at].at_us);
}

/* True if the program knows that it leads and libbaton confirms it. A program
 * that stopped by itself, but couldn't give up the baton, knew it before. */
static bool knows(struct sim_client *c, const struct sim_tab *tab, bool group,
                  uint64_t epoch)
{
    const struct sim_belief *b = &tab->beliefs[group];
    return (b->leads || b->given_up == epoch) &&
           sim_client_leads(c, tab, group, epoch);
}

/* Returns a running client whose session holds the scope without knowing it;
 * NULL: none. */
static const struct sim_client *who_knows_not(const struct sim_world *w,
                                              const struct reign *r, bool group)
{
    for (uint32_t i = 0; r->session != 0 && i < w->clients_n; i++) {
        struct sim_client *c = w->clients[i];
        for (uint32_t t = 0; c->up && !c->paused && t < c->places_n; t++) {
            const struct sim_tab *tab = &c->tabs[t];
            if (tab->used && !tab->closing && tab->session == r->session &&
                !knows(c, tab, group, r->epoch)) {
                return c;
            }
        }
    }
    return NULL;
}

/* Returns the first such client; `out` is the reign that it doesn't know. */
static const struct sim_client *first_untold(const struct sim_world *w,
                                             struct reign *out)
{
    const struct session_oracle *o = w->sessions;
    const struct sim_client *c = NULL;
    for (uint32_t g = 0; g < GROUPS_MAX; g++) {
        for (uint32_t d = 0; c == NULL && d <= DEVICES_MAX; d++) {
            *out = scope_seen_now(&o->scopes[g][d]);
            c = who_knows_not(w, out, d == DEVICES_MAX);
        }
    }
    return c;
}

bool oracle_all_told(const struct sim_world *w)
{
    struct reign r;
    return first_untold(w, &r) == NULL;
}

bool oracle_any_waits(const struct sim_world *w)
{
    bool waits = false;
    for (uint32_t g = 0; g < GROUPS_MAX; g++) {
        for (uint32_t d = 0; d <= DEVICES_MAX; d++) {
            waits |= w->sessions->scopes[g][d].waits;
        }
    }
    return waits;
}

void oracle_told_end(struct sim_world *w)
{
    struct reign r;
    const struct sim_client *c = first_untold(w, &r);
    /* L8: otherwise the scope would be held while no client acts. */
    if (c != NULL) {
        sim_world_fail(
            w, SIM_NOT_LIVE, "L8",
            "a majority works, and client %u's session %llu holds under "
            "epoch %llu since %llu ms, but doesn't know it",
            c->number, (unsigned long long)r.session,
            (unsigned long long)r.epoch,
            (unsigned long long)((w->now_us - r.at_us) / SIM_MS));
    }
}

static uint32_t events_older_than(const struct sim_world *w, uint64_t us)
{
    const struct session_oracle *o = w->sessions;
    uint32_t n = o->told_n;
    while (n > 0 && o->told[n - 1].at_us + us > w->now_us) {
        n--;
    }
    return n;
}

static bool lacks_events(const struct sim_client *c, uint32_t due)
{
    return c->up && !c->paused && c->watching &&
           (!c->world->sessions->watch_synced[c->number] || next_told(c) < due);
}

bool oracle_watches_advance(struct sim_world *w, uint64_t late_us, bool last)
{
    const uint32_t due = events_older_than(w, late_us);
    uint32_t i = 0;
    while (i < w->clients_n && !lacks_events(w->clients[i], due)) {
        i++;
    }
    if (i < w->clients_n && last) {
        sim_world_fail(w, SIM_NOT_LIVE, "L12",
                       "a majority works, but client %u's watch at node %u got "
                       "%u of %u events",
                       i, watched_at(w->clients[i]), w->sessions->watch_at[i],
                       due);
    }
    return i == w->clients_n;
}

void oracle_end(struct sim_world *w)
{
    struct session_oracle *o = w->sessions;
    const uint32_t due = events_older_than(w, LATE_US);
    /* L8: all watches have reported all events in time. */
    for (uint32_t i = 0; i < w->clients_n; i++) {
        const struct sim_client *c = w->clients[i];
        if (lacks_events(c, due) && is_member(c, watched_at(c))) {
            sim_world_fail(w, SIM_NOT_LIVE, "L8",
                           "client %u's watch got %u of %u events%s", i,
                           o->watch_at[i], due,
                           o->watch_synced[i] ? "" : ", and isn't synced");
        }
    }
}
