/* Sends the requests that program.c doesn't: every kind of read and watch,
 * about any part of the cluster, to any node. They go over a client's streams,
 * so they have its credential. Only the oracles look at the answers. */
#include <stdio.h>

#include "client/calls/links.h"
#include "client/system.h"
#include "sim/rules/session_seen.h"
#include "sim/tenants/tenants_inner.h"

#define MEAN_US (40 * SIM_MS)

struct probe {
    struct tenants *tenants;
    struct sim_random *random;
    struct sim_client *client;
    uint32_t endpoint;
    struct sim_filter about;
    struct sim_scope_names names;   /* of a scope in it */
    char space[NAME_BYTES_MAX + 2]; /* its name, perhaps not canonical */
    Pb__Path path;
    Pb__Consistency consistency;
};

static char *text(const char *name)
{
    return (char *)(uintptr_t)name;
}

static char *space_of(struct probe *p)
{
    return p->about.space == SIM_SPACES_MAX ? text("") : p->space;
}

/* Returns the request's id; 0: the stream is full. */
static uint64_t send(const struct probe *p, ProtobufCMessage *op)
{
    struct baton *b = p->client->baton;
    Pb__ClientRequest request = request_of(op);
    const uint64_t id = b->next_stream_id++;
    request.pass_on = sim_chance(p->random, 800);
    return links_request(b, p->endpoint, &request, id) ? id : 0;
}

/* Returns the lease of a running client, often its own; 0: none. */
static uint64_t draw_lease(const struct probe *p)
{
    const struct sim_world *w = p->tenants->world;
    const struct sim_client *c =
        sim_chance(p->random, 500)
            ? p->client
            : w->clients[sim_below(p->random, w->clients_n)];
    return c->up && c->baton->lease.phase == LEASE_LIVE ? c->baton->lease.id
                                                        : 0;
}

static uint64_t draw_revision(const struct probe *p)
{
    const uint64_t last = oracle_committed(p->tenants->world);
    return max_u64(last - min_u64(last, sim_magnitude(p->random, 1, 2000)), 1);
}

/* --- reads ---------------------------------------------------------------- */

static void read_scope(struct probe *p)
{
    Pb__GetLeader leader = PB__GET_LEADER__INIT;
    Pb__GetExplain explain = PB__GET_EXPLAIN__INIT;
    Pb__GetShared shared = PB__GET_SHARED__INIT;
    Pb__GetPolicy policy = PB__GET_POLICY__INIT;
    ProtobufCMessage *const ops[] = {&leader.base, &explain.base, &shared.base,
                                     &policy.base};
    Pb__Path group = p->path;
    group.device = text("");
    leader.scope = &p->path;
    leader.consistency = p->consistency;
    explain.scope = &p->path;
    explain.consistency = p->consistency;
    shared.group = &group;
    shared.keys = true;
    shared.limit_bytes = 1024;
    shared.consistency = p->consistency;
    policy.namespace_ = p->path.namespace_;
    policy.consistency = p->consistency;
    (void)send(p, ops[sim_below(p->random, countof(ops))]);
}

static void read_cluster(struct probe *p)
{
    Pb__GetPolicies policies = PB__GET_POLICIES__INIT;
    Pb__GetStatus status = PB__GET_STATUS__INIT;
    Pb__GetAccess access = PB__GET_ACCESS__INIT;
    Pb__GetSnapshot snapshot = PB__GET_SNAPSHOT__INIT;
    Pb__GetRevocations revocations = PB__GET_REVOCATIONS__INIT;
    ProtobufCMessage *const ops[] = {&policies.base, &status.base, &access.base,
                                     &snapshot.base, &revocations.base};
    policies.consistency = p->consistency;
    status.overview = sim_chance(p->random, 500);
    access.all = sim_chance(p->random, 500);
    snapshot.confirm = true;
    revocations.consistency = p->consistency;
    (void)send(p, ops[sim_below(p->random, countof(ops))]);
}

static void read_sessions(struct probe *p)
{
    const struct session_oracle *o = p->tenants->world->sessions;
    Pb__GetSessions get = PB__GET_SESSIONS__INIT;
    if (o->sessions_n > 0 && sim_chance(p->random, 400)) {
        const uint64_t back = sim_magnitude(p->random, 1, o->sessions_n);
        get.session = o->sessions[o->sessions_n - back].id;
    } else {
        get.namespace_ = space_of(p);
        get.group = text(sim_filter_group(p->about));
        get.limit = 40;
    }
    (void)send(p, &get.base);
}

static void read_history(struct probe *p)
{
    Pb__GetEvents get = PB__GET_EVENTS__INIT;
    get.namespace_ = space_of(p);
    get.group = text(sim_filter_group(p->about));
    get.from = draw_revision(p);
    get.limit = 20;
    (void)send(p, &get.base);
}

/* Replaces the client's last probing watch. */
static void watch(struct probe *p)
{
    struct tenant_watch *last = &p->tenants->prober.watches[p->client->number];
    struct baton *b = p->client->baton;
    Pb__Watch op = PB__WATCH__INIT;
    if (last->id != 0 && b->links[last->endpoint].up) {
        Pb__Unwatch end = PB__UNWATCH__INIT;
        end.id = last->id;
        Pb__ClientRequest request = request_of(&end.base);
        if (!links_request(b, last->endpoint, &request, b->next_stream_id++)) {
            return;
        }
    }
    op.lease = sim_chance(p->random, 250) ? draw_lease(p) : 0;
    /* A second watch of its own lease would hold back its heartbeats. */
    op.lease = op.lease == b->lease.id ? 0 : op.lease;
    if (op.lease == 0) {
        op.namespace_ = space_of(p);
        op.group = text(sim_filter_group(p->about));
    }
    op.from = sim_chance(p->random, 500) ? draw_revision(p) : 0;
    *last = (struct tenant_watch){send(p, &op.base), p->endpoint};
}

/* --- changes -------------------------------------------------------------- */

static void renew(struct probe *p)
{
    Pb__Renew op = PB__RENEW__INIT;
    op.lease = draw_lease(p);
    op.number = TENANT_PROBE_RENEWAL;
    if (op.lease != 0) {
        (void)send(p, &op.base);
    }
}

static void command(const struct probe *p, ProtobufCMessage *op)
{
    const enum baton_status status =
        ops_command(p->client->baton,
                    &(struct baton_call){.tag = TENANT_PROBE_TAG}, op, NULL);
    ASSERT(status == BATON_OK);
}

/* Names the current epoch, as the holder itself would. */
static void hand_off(struct probe *p, const struct scope_seen *scope)
{
    Pb__Handoff op = PB__HANDOFF__INIT;
    op.scope = &p->path;
    op.epoch = scope->epoch;
    command(p, &op.base);
}

static void revoke_tokens(struct probe *p)
{
    Pb__RevokeTokens op = PB__REVOKE_TOKENS__INIT;
    op.whose = &p->path;
    command(p, &op.base);
}

/* --- the schedule --------------------------------------------------------- */

static void probe(struct probe *p)
{
    struct sim_world *w = p->tenants->world;
    const uint32_t group = (uint32_t)sim_below(p->random, w->options.groups_n);
    const uint32_t device =
        (uint32_t)sim_below(p->random, w->options.devices_n);
    const bool of_group = sim_chance(p->random, 500);
    const uint64_t width = sim_below(p->random, 10);
    sim_name_scope(&p->names, group, device, of_group);
    pb__path__init(&p->path);
    (void)snprintf(p->space, sizeof p->space, "%s%s",
                   sim_chance(p->random, 100) ? " " : "",
                   p->names.scope.namespace_name);
    p->path.namespace_ = p->space;
    p->path.group = text(p->names.scope.group);
    p->path.device = text(p->names.scope.device);
    p->about =
        (struct sim_filter){width < 9 ? sim_space_of(group) : SIM_SPACES_MAX,
                            width < 4 ? group : SIM_GROUPS_MAX};
    p->consistency = sim_chance(p->random, 500) ? PB__CONSISTENCY__STALE
                                                : PB__CONSISTENCY__LINEARIZABLE;
    const uint64_t dice = sim_below(p->random, 100);
    if (dice < 25) {
        read_scope(p);
    } else if (dice < 40) {
        read_cluster(p);
    } else if (dice < 55) {
        read_sessions(p);
    } else if (dice < 70) {
        read_history(p);
    } else if (dice < 80) {
        watch(p);
    } else if (dice < 93) {
        renew(p);
    } else if (dice < 94) {
        revoke_tokens(p);
    } else {
        hand_off(p, scope_seen_at(w->sessions, group, device, of_group));
    }
}

static void step(void *arg, uint64_t a, uint64_t b)
{
    struct tenants *t = arg;
    struct sim_world *w = t->world;
    struct sim_random *r = &t->prober.random;
    (void)a;
    (void)b;
    if (t->admin.calm || w->clients_n == 0) {
        return;
    }
    struct sim_client *c = w->clients[sim_below(r, w->clients_n)];
    if (c->up && !c->paused && !c->leaves && !w->load_off) {
        struct probe p = {.tenants = t, .random = r, .client = c};
        p.endpoint = (uint32_t)sim_below(r, c->baton->route.endpoints_n);
        sim_system_of(c);
        if (links_ready(c->baton, p.endpoint, client_now_ms())) {
            probe(&p);
        }
        sim_client_wake(c, w->now_us);
    }
    sim_world_later(w, 1 + sim_seldom(r, MEAN_US),
                    &(struct sim_event){.happen = step, .arg = t});
}

void prober_start(struct tenants *t)
{
    t->prober.random =
        sim_random_of(t->world->options.seed, SIM_FOR_TENANTS, 0);
    sim_world_later(t->world, MEAN_US,
                    &(struct sim_event){.happen = step, .arg = t});
}
