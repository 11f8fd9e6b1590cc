/* The last client, who is the admin, keeps changing the namespaces' quotas, and
 * removes them after the faults. S19: sessions stay within their quota. The
 * other rules show whether a throttled call has a true result. */
#include "client/system.h"
#include "sim/relay/relay_admin.h"
#include "sim/rules/session_seen.h"
#include "sim/tenants/tenants_inner.h"

#define CALM_STEP_US (50 * SIM_MS)
/* Stands for RELAY_NAMESPACE, whose quota the admin of sim/relay/ sets. */
#define SPACE_OF_RELAYS SIM_SPACES_MAX

/* --- the load ------------------------------------------------------------- */

static void set_quota(struct sim_client *c, uint32_t space,
                      const struct quota *quota, uint32_t fields)
{
    Pb__Quota message = quota_to_message(quota);
    Pb__SetQuota op = PB__SET_QUOTA__INIT;
    op.quota = &message;
    op.fields = fields;
    if (space == SPACE_OF_RELAYS) {
        op.namespace_ = (char *)RELAY_NAMESPACE;
        relay_admin_command(c->world, &op.base);
        return;
    }
    op.namespace_ = (char *)(uintptr_t)sim_space_name(space);
    sim_system_of(c);
    const enum baton_status status =
        ops_command(c->baton, &(struct baton_call){.tag = TENANT_QUOTA_TAG},
                    &op.base, NULL);
    ASSERT(status == BATON_OK);
    sim_client_wake(c, c->world->now_us);
}

static void change(struct tenants *t, struct sim_client *c)
{
    struct sim_random *r = &t->quotas.random;
    struct quota quota = {{0}};
    if (sim_chance(r, 800)) {
        quota.of[QUOTA_SESSIONS] = sim_magnitude(r, 1, 30);
        quota.of[QUOTA_SHARED_BYTES] = sim_magnitude(r, 1000, 20000);
        quota.of[QUOTA_WRITES] = sim_magnitude(r, 2, 40);
    }
    const uint32_t fields =
        (uint32_t)sim_between(r, 1, (1u << QUOTA_KINDS) - 1);
    const uint32_t space =
        t->world->relays != NULL && sim_chance(r, 600)
            ? SPACE_OF_RELAYS
            : (uint32_t)sim_below(r, t->world->options.spaces_n);
    set_quota(c, space, &quota, fields);
}

static void step(void *arg, uint64_t a, uint64_t b)
{
    static const struct quota none;
    struct tenants *t = arg;
    struct sim_world *w = t->world;
    struct sim_client *c = w->clients[w->clients_n - 1];
    const bool acts = c->up && !c->paused && !c->leaves;
    (void)a;
    (void)b;
    if (acts && !t->admin.calm && !w->load_off) {
        change(t, c);
    }
    for (uint32_t i = 0; acts && t->admin.calm && i < SIM_SPACES_MAX; i++) {
        if (quota_is_set(&t->quotas.committed[i])) {
            set_quota(c, i, &none, (1u << QUOTA_KINDS) - 1);
        }
    }
    if (t->admin.calm && quota_is_set(&t->quotas.of_relays)) {
        set_quota(c, SPACE_OF_RELAYS, &none, (1u << QUOTA_KINDS) - 1);
    }
    if (!w->quiet) {
        const uint64_t us =
            t->admin.calm
                ? CALM_STEP_US
                : 1 + sim_seldom(&t->quotas.random, w->options.quotas_us);
        sim_world_later(w, us, &(struct sim_event){.happen = step, .arg = t});
    }
}

void quotas_start(struct tenants *t)
{
    const struct sim_options *o = &t->world->options;
    if (o->quotas_us > 0 && o->clients_n > 0) {
        t->quotas.random = sim_random_of(o->seed, SIM_FOR_TENANTS, 2);
        sim_world_later(t->world, o->quotas_us,
                        &(struct sim_event){.happen = step, .arg = t});
    }
}

/* --- the rule ------------------------------------------------------------- */

/* Counts those that were open before the entry. */
static uint64_t sessions_in(const struct tenants *t, uint32_t space,
                            uint64_t revision)
{
    const struct session_oracle *o = t->world->sessions;
    uint64_t n = 0;
    for (uint32_t i = 0; i < o->sessions_n; i++) {
        n += sim_space_of(o->sessions[i].group) == space &&
             session_seen_there(&o->sessions[i], revision - 1);
    }
    return n;
}

/* A forgotten namespace loses its quota if an admin asked for the erasure. */
static void follow_erasures(struct tenant_quotas *q,
                            const struct model_entry *e, bool counts)
{
    const Pb__Command *c = e->command;
    if (counts && c->op_case == PB__COMMAND__OP_FORGET_NAMESPACE) {
        const uint32_t space = sim_space_named(c->forget_namespace->namespace_);
        q->erasing[space] = true;
        q->ends[space] |= !c->forget_namespace->keep_quota;
    }
    for (size_t i = 0; i < e->events_n; i++) {
        if (e->events[i]->kind != PB__EVENT_KIND__NAMESPACE_FORGOTTEN) {
            continue;
        }
        const uint32_t space = sim_space_named(e->events[i]->namespace_);
        q->erasing[space] = false;
        if (q->ends[space]) {
            q->committed[space] = (struct quota){{0}};
            q->ends[space] = false;
        }
    }
}

static void follow_change(struct quota *quota, const Pb__SetQuota *c)
{
    const struct quota asked = quota_from_message(c->quota);
    for (uint32_t kind = 0; kind < QUOTA_KINDS; kind++) {
        if ((c->fields & 1u << kind) != 0) {
            quota->of[kind] = asked.of[kind];
        }
    }
}

static void check_opening(struct tenants *t, const struct model_entry *e,
                          const struct quota *quota, uint64_t sessions_n)
{
    const uint64_t max = quota->of[QUOTA_SESSIONS];
    if (max != 0 && sessions_n >= max) {
        sim_world_fail(t->world, SIM_UNSAFE, "S19",
                       "session %llu is opened beyond its quota of %llu",
                       (unsigned long long)e->revision,
                       (unsigned long long)max);
    }
}

void quotas_entry(struct tenants *t, const struct model_entry *e, bool counts)
{
    const Pb__Command *c = e->command;
    follow_erasures(&t->quotas, e, counts);
    if (counts && c->op_case == PB__COMMAND__OP_SET_QUOTA &&
        !t->quotas.erasing[sim_space_named(c->set_quota->namespace_)]) {
        follow_change(
            &t->quotas.committed[sim_space_named(c->set_quota->namespace_)],
            c->set_quota);
    }
    if (c->op_case != PB__COMMAND__OP_OPEN_SESSION || e->events_n == 0) {
        return;
    }
    const uint32_t space = sim_space_named(c->open_session->path->namespace_);
    if (quota_is_set(&t->quotas.committed[space])) {
        check_opening(t, e, &t->quotas.committed[space],
                      sessions_in(t, space, e->revision));
    }
}

void quotas_relay_entry(struct tenants *t, const struct model_entry *e)
{
    struct tenant_quotas *q = &t->quotas;
    const uint64_t before_n = q->relay_sessions_n;
    if (e->command != NULL &&
        e->command->op_case == PB__COMMAND__OP_SET_QUOTA) {
        follow_change(&q->of_relays, e->command->set_quota);
    }
    for (size_t i = 0; i < e->events_n; i++) {
        const Pb__Event *x = e->events[i];
        if (relay_space_named(x->namespace_) == RELAY_SPACE_APP) {
            q->relay_sessions_n += x->kind == PB__EVENT_KIND__SESSION_OPENED;
            q->relay_sessions_n -= x->kind == PB__EVENT_KIND__SESSION_CLOSED;
        }
    }
    /* A session that replaces a detached session needs no further place. */
    if (q->relay_sessions_n > before_n) {
        check_opening(t, e, &q->of_relays, before_n);
    }
}

void quotas_answer(struct tenants *t, const struct tenant_answer *a)
{
    struct sim_coverage *coverage = &t->world->coverage;
    const uint32_t reason = a->message->reason;
    const bool refused =
        reason == REASON_SESSIONS_QUOTA || reason == REASON_SHARED_QUOTA;
    coverage->quota_refused += refused;
    if (tenant_is_relay_host(a->request->host)) {
        coverage->relay_quota_refused += refused;
        coverage->relay_throttled += reason_is_throttle(reason);
    }
}
