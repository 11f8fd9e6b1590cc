/* Checks the rules of sessions and leadership against the history of events,
 * which all nodes must report alike. session_seen.h names the files that check
 * clients. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/codec.h"
#include "session/registry.h"
#include "sim/relay/relay_world.h"
#include "sim/report/trace.h"
#include "sim/rules/oracle.h"
#include "sim/rules/session_seen.h"

#define EVENT_ARENA_BYTES (4u << 20)

struct session_oracle *session_oracle_new(struct sim_world *w)
{
    struct session_oracle *o = calloc(1, sizeof *o);
    ASSERT(o != NULL);
    o->world = w;
    o->memory = malloc(EVENT_ARENA_BYTES);
    ASSERT(o->memory != NULL);
    arena_init(&o->arena, o->memory, EVENT_ARENA_BYTES);
    o->model = model_oracle_new();
    return o;
}

void session_oracle_free(struct session_oracle *o)
{
    for (uint32_t g = 0; g < GROUPS_MAX; g++) {
        for (uint32_t d = 0; d <= DEVICES_MAX; d++) {
            free(o->scopes[g][d].reigns);
        }
    }
    for (uint32_t i = 0; i < SIM_CLIENTS_MAX; i++) {
        free(o->watch_scopes[i]);
    }
    model_oracle_free(o->model);
    free(o->sessions);
    free(o->told);
    sim_items_clear(&o->batches);
    free(o->unknown);
    free(o->leases);
    map_fini(&o->numbers);
    map_fini(&o->refused);
    free(o->memory);
    free(o);
}

struct scope_seen *scope_seen_at(struct session_oracle *o, uint32_t group,
                                 uint32_t device, bool group_scope)
{
    ASSERT(group < GROUPS_MAX && device < DEVICES_MAX);
    return &o->scopes[group][group_scope ? DEVICES_MAX : device];
}

/* --- history -------------------------------------------------------------- */

struct session_seen *session_seen_of(struct session_oracle *o, uint64_t id)
{
    uint32_t low = 0;
    uint32_t high = o->sessions_n;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (o->sessions[middle].id < id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < o->sessions_n && o->sessions[low].id == id ? &o->sessions[low]
                                                            : NULL;
}

bool session_seen_there(const struct session_seen *s, uint64_t revision)
{
    return s != NULL && s->opened <= revision &&
           (s->live || s->closed > revision);
}

struct reign scope_seen_then(const struct scope_seen *s, uint64_t revision)
{
    uint32_t i = s->n;
    while (i > 0 && s->reigns[i - 1].revision > revision) {
        i--;
    }
    return i > 0 ? s->reigns[i - 1] : (struct reign){0, 0, 0, 0};
}

bool scope_seen_granted(const struct scope_seen *s, uint64_t session,
                        uint64_t epoch)
{
    uint32_t i = s->n;
    while (i > 0 && (s->reigns[i - 1].session != session ||
                     s->reigns[i - 1].epoch != epoch)) {
        i--;
    }
    return i > 0;
}

uint64_t session_seen_led(struct session_oracle *o,
                          const struct session_seen *s, bool group,
                          uint64_t revision)
{
    struct reign r =
        scope_seen_then(scope_seen_at(o, s->group, s->device, group), revision);
    return r.session == s->id ? r.epoch : 0;
}

static void put_told(struct session_oracle *o, const Pb__Event *e)
{
    if (o->told_n == o->told_capacity) {
        o->told_capacity = o->told_capacity == 0 ? 1024 : o->told_capacity * 2;
        o->told = realloc(o->told, o->told_capacity * sizeof *o->told);
        ASSERT(o->told != NULL);
    }
    const struct sim_filter about = sim_filter_named(e->namespace_, e->group);
    o->told[o->told_n++] =
        (struct told){e->revision,      e->session,   e->epoch,
                      o->world->now_us, (int)e->kind, about};
}

static void put_reign(struct scope_seen *s, const struct reign *r)
{
    if (s->n == s->capacity) {
        s->capacity = s->capacity == 0 ? 16 : s->capacity * 2;
        s->reigns = realloc(s->reigns, s->capacity * sizeof *s->reigns);
        ASSERT(s->reigns != NULL);
    }
    s->reigns[s->n++] = *r;
}

/* S16, S19: if the answer said that nothing was done, the session must never
 * open. */
static void check_refused(const struct session_oracle *o,
                          const struct session_seen *s)
{
    uint64_t why = 0;
    if (facts_get(&o->refused, session_seen_tab(s->client, s->serial), &why)) {
        sim_world_fail(o->world, SIM_UNSAFE, why == BATON_LIMIT ? "S19" : "S16",
                       "session %llu is opened, but client %u got the answer "
                       "(%s) that nothing was done",
                       (unsigned long long)s->id, s->client,
                       status_name((enum baton_status)why));
    }
}

static void on_opened(struct session_oracle *o, const Pb__Event *e)
{
    struct sim_world *w = o->world;
    struct session_seen s = {.id = e->session,
                             .opened = e->revision,
                             .lease = e->lease,
                             .live = true,
                             .observer = e->role == PB__ROLE__ROLE_OBSERVER};
    s.group = sim_group_named(e->namespace_, e->group);
    (void)sim_device_number(e->device, &s.device);
    char *behind = NULL;
    s.client = (uint32_t)strtoul(e->tab + 1, &behind, 10);
    s.serial = behind[0] == '-' ? (uint32_t)strtoul(behind + 1, NULL, 10) : 0;
    /* S7: ids aren't reused. */
    if (o->sessions_n > 0 && o->sessions[o->sessions_n - 1].id >= s.id) {
        sim_world_fail(w, SIM_UNSAFE, "S7", "session %llu is opened after %llu",
                       (unsigned long long)s.id,
                       (unsigned long long)o->sessions[o->sessions_n - 1].id);
    }
    check_refused(o, &s);
    /* S13: a repeated command takes effect once. */
    for (uint32_t i = 0; i < o->sessions_n; i++) {
        if (o->sessions[i].client == s.client &&
            o->sessions[i].serial == s.serial) {
            sim_world_fail(w, SIM_UNSAFE, "S13",
                           "tab %s was opened twice: as session %llu and %llu",
                           e->tab, (unsigned long long)o->sessions[i].id,
                           (unsigned long long)s.id);
        }
    }
    if (o->sessions_n == o->sessions_capacity) {
        o->sessions_capacity =
            o->sessions_capacity == 0 ? 256 : o->sessions_capacity * 2;
        o->sessions =
            realloc(o->sessions, o->sessions_capacity * sizeof *o->sessions);
        ASSERT(o->sessions != NULL);
    }
    o->sessions[o->sessions_n++] = s;
    /* S19: limits apply to the whole cluster. */
    if (++o->live_n > w->options.sessions_max) {
        sim_world_fail(w, SIM_UNSAFE, "S19",
                       "session %llu is opened, the %u., and %u is the limit",
                       (unsigned long long)s.id, o->live_n,
                       w->options.sessions_max);
    }
}

static void on_closed(struct session_oracle *o, const Pb__Event *e)
{
    struct session_seen *s = session_seen_of(o, e->session);
    if (s == NULL || !s->live) {
        sim_world_fail(o->world, SIM_UNSAFE, "S7",
                       "session %llu ends, but isn't there",
                       (unsigned long long)e->session);
        return;
    }
    s->live = false;
    s->closed = e->revision;
    o->live_n--;
}

static void orphan(const struct session_oracle *o, struct session_seen *s,
                   const Pb__Event *e)
{
    s->orphan = true;
    s->orphan_us = o->world->now_us;
    s->unserved_us = o->served.us;
    s->expired = e->cause == PB__CAUSE__CAUSE_EXPIRED;
}

/* The lease has ended. With more than SWEEP_MAX sessions, each stays attached
 * until an entry detaches it. */
static void orphan_all(struct session_oracle *o, const Pb__Event *e)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < o->sessions_n; i++) {
        n += o->sessions[i].live && o->sessions[i].lease == e->lease;
    }
    for (uint32_t i = 0; n <= SWEEP_MAX && i < o->sessions_n; i++) {
        struct session_seen *s = &o->sessions[i];
        if (s->lease == e->lease && !s->orphan) {
            orphan(o, s, e);
        }
    }
}

static void on_detached(struct session_oracle *o, const Pb__Event *e)
{
    struct session_seen *s = session_seen_of(o, e->session);
    if (s != NULL && !s->orphan) {
        orphan(o, s, e);
    }
}

static void on_attached(struct session_oracle *o, const Pb__Event *e)
{
    struct session_seen *s = session_seen_of(o, e->session);
    if (s != NULL) {
        s->lease = e->lease;
        s->orphan = false;
        s->moved = true;
    }
}

/* S1: an epoch belongs to one session. */
static void check_epoch(struct sim_world *w, const Pb__Event *e,
                        const struct scope_seen *scope)
{
    uint32_t i = e->epoch > scope->epoch ? 0 : scope->n;
    while (i > 0 && (scope->reigns[i - 1].epoch != e->epoch ||
                     scope->reigns[i - 1].session == 0)) {
        i--;
    }
    if (i > 0 && scope->reigns[i - 1].session != e->session) {
        sim_world_fail(w, SIM_UNSAFE, "S1",
                       "epoch %llu is granted to session %llu, but it's "
                       "session %llu's",
                       (unsigned long long)e->epoch,
                       (unsigned long long)e->session,
                       (unsigned long long)scope->reigns[i - 1].session);
    }
}

static void on_granted(struct session_oracle *o, const Pb__Event *e,
                       struct scope_seen *scope)
{
    struct sim_world *w = o->world;
    struct session_seen *s = session_seen_of(o, e->session);
    w->coverage.grants++;
    w->coverage.handoffs += e->reason == PB__GRANT_REASON__GRANT_HANDOFF;
    w->coverage.idle_grants += e->idle != 0;
    w->coverage.idle_gave_way += e->reason == PB__GRANT_REASON__GRANT_IDLE &&
                                 e->session != e->previous_session;
    w->coverage.idle_delegates +=
        e->group_scope && s != NULL &&
        session_seen_led(o, s, false, e->revision) == 0;
    check_epoch(w, e, scope);
    /* S2: each epoch is higher than all before. */
    if (e->epoch <= scope->epoch) {
        sim_world_fail(w, SIM_UNSAFE, "S2",
                       "%s/%s%s%s is granted under epoch %llu after %llu",
                       e->namespace_, e->group, e->group_scope ? "" : "/",
                       e->group_scope ? "" : e->device,
                       (unsigned long long)e->epoch,
                       (unsigned long long)scope->epoch);
    }
    /* S9: a holder exists and has a live lease. */
    if (s == NULL || !s->live || s->orphan) {
        sim_world_fail(
            w, SIM_UNSAFE, "S9", "epoch %llu is granted to session %llu, %s",
            (unsigned long long)e->epoch, (unsigned long long)e->session,
            s == NULL || !s->live ? "which isn't there"
                                  : "whose lease has ended");
    }
    const struct session_seen *before = session_seen_of(o, e->previous_session);
    scope->expired = before != NULL && before->orphan && before->expired
                         ? e->previous_session
                         : 0;
    scope->epoch = e->epoch;
    scope->waits = e->waits;
    scope->since_us = w->now_us;
    w->coverage.epoch_gt_10 += ++scope->grants_n == 11;
    put_reign(scope,
              &(struct reign){e->revision, e->session, e->epoch, w->now_us});
}

/* S5, S4: a lease doesn't expire while its client may lead by its own clock. */
static void on_lease_ended(struct session_oracle *o, const Pb__Event *e)
{
    struct sim_world *w = o->world;
    lease_seen_ended(o, e->lease);
    orphan_all(o, e);
    if (e->cause != PB__CAUSE__CAUSE_EXPIRED) {
        w->coverage.leases_closed++;
        return;
    }
    w->coverage.leases_expired++;
    for (uint32_t i = 0; i < w->clients_n; i++) {
        struct sim_client *c = w->clients[i];
        if (c->up && c->baton->lease.id == e->lease && sim_client_may_lead(c)) {
            sim_world_fail(w, SIM_UNSAFE, "S5",
                           "lease %llu of client %u expired, but by its own "
                           "clock it may lead for another %llu ms",
                           (unsigned long long)e->lease, i,
                           (unsigned long long)baton_right_ms(c->baton));
        }
        lease_seen_expired(c, e->lease);
    }
}

static bool is_ours(const Pb__Event *e)
{
    return sim_space_named(e->namespace_) < SIM_SPACES_MAX;
}

bool scope_seen_named(const Pb__Event *e, struct scope_place *out)
{
    *out =
        (struct scope_place){.group = sim_group_named(e->namespace_, e->group),
                             .of_group = e->group_scope};
    bool has_device = sim_device_number(e->device, &out->device);
    return out->group < GROUPS_MAX && (has_device || e->group_scope);
}

static void on_event(struct session_oracle *o, const Pb__Event *e)
{
    struct scope_place at;
    if (is_ours(e)) {
        put_told(o, e);
    }
    if (e->kind == PB__EVENT_KIND__LEASE_ENDED) {
        on_lease_ended(o, e);
    } else if (e->kind == PB__EVENT_KIND__LEASE_OPENED) {
        lease_seen_opened(o, e);
    }
    if (!scope_seen_named(e, &at)) {
        return;
    }
    struct scope_seen *scope =
        scope_seen_at(o, at.group, at.device, at.of_group);
    trace_history(o->world, e, TRACE_SCOPE(at.group, at.device, at.of_group));
    election_seen(o, e, scope);
    switch (e->kind) {
    case PB__EVENT_KIND__SESSION_OPENED:
        on_opened(o, e);
        break;
    case PB__EVENT_KIND__SESSION_CLOSED:
        on_closed(o, e);
        break;
    case PB__EVENT_KIND__SESSION_DETACHED:
        on_detached(o, e);
        break;
    case PB__EVENT_KIND__SESSION_ATTACHED:
        on_attached(o, e);
        break;
    case PB__EVENT_KIND__GRANTED:
        on_granted(o, e, scope);
        break;
    case PB__EVENT_KIND__FORMER_STOPPED:
        scope->waits = false;
        break;
    case PB__EVENT_KIND__VACATED:
        scope->waits = false;
        scope->since_us = o->world->now_us;
        put_reign(scope, &(struct reign){e->revision, 0, scope->epoch,
                                         o->world->now_us});
        break;
    case PB__EVENT_KIND__HANDOFF_FAILED:
        o->world->coverage.handoff_dead_target +=
            e->cause == PB__CAUSE__CAUSE_GONE;
        o->world->coverage.offers_declined +=
            e->cause == PB__CAUSE__CAUSE_DECLINED;
        break;
    case PB__EVENT_KIND__CLAIM_REJECTED:
        o->world->coverage.claims_rejected++;
        break;
    default:
        break;
    }
}

/* An entry can close several sessions at once; none of them can be a
 * successor. */
static void note_closing(struct session_oracle *o, const Pb__EventBatch *b)
{
    for (size_t i = 0; i < b->n_events; i++) {
        struct session_seen *s =
            b->events[i]->kind == PB__EVENT_KIND__SESSION_CLOSED
                ? session_seen_of(o, b->events[i]->session)
                : NULL;
        if (s != NULL) {
            s->closing = b->revision;
        }
    }
}

void oracle_events(struct sim_node *n, raft_index revision, struct bytes batch)
{
    struct session_oracle *o = n->world->sessions;
    arena_reset(&o->arena);
    Pb__EventBatch *b = codec_decode_event_batch(batch, &o->arena);
    if (b == NULL) {
        sim_world_fail(n->world, SIM_UNSAFE, "R19",
                       "node %u keeps events that can't be decoded", n->id);
        return;
    }
    relay_world_take_events(n->world->relays, b);
    note_closing(o, b);
    /* S15: an older revision that appears now was missing in an earlier
     * report. */
    if (revision <= o->revision) {
        sim_world_fail(
            n->world, SIM_UNSAFE, "S15", "revision %llu is reported after %llu",
            (unsigned long long)revision, (unsigned long long)o->revision);
        return;
    }
    o->revision = revision;
    *sim_items_add(&o->batches) =
        (struct sim_item){.index = revision, .value = sim_copy(batch)};
    o->batches_bytes += batch.n;
    for (size_t i = 0; i < b->n_events; i++) {
        on_event(o, b->events[i]);
    }
    oracle_model_events(n, b);
}

uint32_t oracle_holder(const struct sim_world *w, uint32_t group,
                       uint32_t device)
{
    struct session_oracle *o = w->sessions;
    ASSERT(group < GROUPS_MAX && device <= DEVICES_MAX);
    const struct reign now = scope_seen_now(&o->scopes[group][device]);
    const struct session_seen *s = session_seen_of(o, now.session);
    return s == NULL ? 0 : SIM_HOST_OF_CLIENT(s->client);
}
