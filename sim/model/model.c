#include "sim/model/model_inner.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sim/world/random.h"

/* Returns the array with room for one more item. */
void *model_grown(void *array, uint32_t n, uint32_t *capacity, size_t bytes)
{
    if (n < *capacity) {
        return array;
    }
    *capacity = *capacity == 0 ? 16 : *capacity * 2;
    array = realloc(array, *capacity * bytes);
    ASSERT(array != NULL);
    return array;
}

struct model *model_new(void)
{
    struct model *m = calloc(1, sizeof *m);
    ASSERT(m != NULL);
    m->policies =
        model_grown(NULL, 0, &m->policies_capacity, sizeof *m->policies);
    m->policies[m->policies_n++] = (struct model_policy){
        .weight_of_priority = 500,
        .margin = 100,
        .min_tenure_ms = 10000,
        .offer_ms = 2000,
        .yield_ms = 3000,
        .session_grace_ms = 30000,
        .holder_grace_ms = 5000,
    };
    return m;
}

void model_free(struct model *m)
{
    for (uint32_t i = 0; i < m->sessions_n; i++) {
        free(m->sessions[i].then);
    }
    for (uint32_t g = 0; g < MODEL_GROUPS_MAX; g++) {
        for (uint32_t d = 0; d < MODEL_DEVICES_MAX; d++) {
            free(m->scopes[g][d].members);
        }
    }
    free(m->sessions);
    free(m->touched);
    free(m->leases);
    free(m->policies);
    free(m->handed);
    map_fini(&m->done);
    map_fini(&m->again);
    map_fini(&m->idle_grants);
    map_fini(&m->offers);
    free(m);
}

void model_wrong(struct model *m, const char *rule, const char *format, ...)
{
    va_list args;
    if (m->fault->rule[0] != 0) {
        return;
    }
    (void)snprintf(m->fault->rule, sizeof m->fault->rule, "%s", rule);
    va_start(args, format);
    (void)vsnprintf(m->fault->text, sizeof m->fault->text, format, args);
    va_end(args);
}

/* Returns the number in a generated name such as "d2". */
static uint32_t number_of(const char *name, uint32_t max)
{
    uint32_t n = name[0] == 0 ? max : (uint32_t)strtoul(name + 1, NULL, 10);
    ASSERT(n <= max);
    return n;
}

static uint32_t group_of(const char *space, const char *name)
{
    const uint32_t group = sim_group_named(space, name);
    ASSERT(group < MODEL_GROUPS_MAX);
    return group;
}

struct model_scope *model_scope_at(struct model *m, const Pb__Path *path)
{
    return &m->scopes[group_of(path->namespace_, path->group)]
                     [number_of(path->device, MODEL_DEVICES_MAX)];
}

struct model_scope *model_scope_of(struct model *m, const Pb__Event *e)
{
    return &m->scopes[group_of(e->namespace_, e->group)][number_of(
        e->group_scope ? "" : e->device, MODEL_DEVICES_MAX)];
}

void model_touch(struct model *m, struct model_session *s)
{
    if (!s->touched) {
        m->touched = model_grown(m->touched, m->touched_n, &m->touched_capacity,
                                 sizeof *m->touched);
        m->touched[m->touched_n++] = (uint32_t)(s - m->sessions);
        s->touched = true;
    }
}

/* --- scores --------------------------------------------------------------- */

static int32_t score_of(const struct model_caps *caps,
                        const struct model_policy *p)
{
    int32_t score = 0;
    if (caps->visible >= 0) {
        score += caps->visible != 0 ? 300 : -300;
    }
    if (caps->rtt_ms >= 0) {
        score += 200 * model_part_of_rtt(caps->rtt_ms) / 100;
    }
    if (caps->battery >= 0) {
        score += 100 * (2 * caps->battery - 100) / 100;
    }
    if (caps->priority != MODEL_NO_PRIORITY) {
        score += p->weight_of_priority * caps->priority / 100;
    }
    for (uint32_t i = 0; i < MODEL_FEATURES; i++) {
        score += (caps->features & (1 << i)) != 0 ? p->feature_weights[i] : 0;
    }
    return score;
}

void model_score(struct model *m, struct model_session *s)
{
    int32_t now =
        score_of(&s->now.caps, model_policy_now(m, sim_space_of(s->group)));
    s->now.score = (struct model_score){now, now};
    model_touch(m, s);
}

/* Until an entry computes the new score, both scores are acceptable. */
static void score_later(struct model *m, struct model_session *s)
{
    int32_t next =
        score_of(&s->now.caps, model_policy_now(m, sim_space_of(s->group)));
    struct model_score *now = &s->now.score;
    now->low = next < now->low ? next : now->low;
    now->high = next > now->high ? next : now->high;
    model_touch(m, s);
}

/* --- commands ------------------------------------------------------------- */

struct model_lease *model_lease_of(struct model *m, uint64_t id)
{
    for (uint32_t i = 0; i < m->leases_n; i++) {
        if (m->leases[i].id == id) {
            return &m->leases[i];
        }
    }
    return NULL;
}

/* True if the command counts: it's the first time, its lease is live, its
 * client hasn't confirmed the answer yet, and the rules that allowed it still
 * hold. */
static bool counts(struct model *m, const struct model_entry *e)
{
    const Pb__Command *c = e->command;
    struct model_lease *l = model_lease_of(m, c->lease);
    uint64_t key = sim_mix(c->lease, c->sequence, 16);
    uint64_t first = 0;
    if (c->lease == 0) {
        return c->proposer_term == e->term;
    }
    if (c->rules != m->rules) {
        return false;
    }
    if (facts_get(&m->done, key, &first)) {
        (void)facts_first(&m->again, first, e->revision);
        return false;
    }
    if (l == NULL || c->sequence < l->sequence_min) {
        return false;
    }
    if (c->first_outstanding > l->sequence_min) {
        l->sequence_min = c->first_outstanding;
    }
    (void)facts_first(&m->done, key, e->revision);
    return true;
}

static const Pb__Event *told(const struct model_entry *e, Pb__EventKind kind,
                             uint64_t session)
{
    for (size_t i = 0; i < e->events_n; i++) {
        if (e->events[i]->kind == kind && e->events[i]->session == session) {
            return e->events[i];
        }
    }
    return NULL;
}

/* S13: a command has exactly the effect that it asks for. */
static void check_done(struct model *m, const struct model_entry *e,
                       Pb__EventKind kind, uint64_t session, bool done)
{
    if ((told(e, kind, session) != NULL) != done) {
        model_wrong(
            m, "S13",
            "command %llu of lease %llu at revision %llu, about session "
            "%llu, %s",
            (unsigned long long)e->command->sequence,
            (unsigned long long)e->command->lease,
            (unsigned long long)e->revision, (unsigned long long)session,
            done ? "wasn't carried out"
                 : "was carried out, and shouldn't have been");
    }
}

/* Returns the session if the command's client may change it, as it's on the
 * client's lease; else NULL. */
static struct model_session *its_session(const struct model *m,
                                         const Pb__Command *c, uint64_t id,
                                         uint32_t attachment)
{
    struct model_session *s = model_session_of(m, id);
    bool its = s != NULL && s->live && s->now.lease == c->lease &&
               (attachment == 0 || attachment == s->now.attachment);
    return its ? s : NULL;
}

static void update(struct model *m, const struct model_entry *e, bool its_turn)
{
    const Pb__UpdateSession *c = e->command->update_session;
    struct model_session *s =
        its_turn && model_idle_is_known(e->command, c->capabilities,
                                        c->n_capabilities)
            ? its_session(m, e->command, c->session, c->attachment)
            : NULL;
    bool changes = false;
    if (s != NULL) {
        const struct model_session_then before = s->now;
        model_caps_named(&s->now.caps, c->capabilities, c->n_capabilities);
        if (c->set_features) {
            s->now.caps.features =
                model_features_named(c->features, c->n_features);
        }
        s->now.observer = c->set_observer ? c->observer != 0 : before.observer;
        changes = memcmp(&before.caps, &s->now.caps, sizeof before.caps) != 0 ||
                  before.observer != s->now.observer;
    }
    if (changes) {
        model_score(m, s);
    }
    check_done(m, e, PB__EVENT_KIND__SESSION_UPDATED, c->session, changes);
}

static void attach(struct model *m, const struct model_entry *e, bool its_turn)
{
    const Pb__AttachSession *c = e->command->attach_session;
    struct model_session *s = model_session_of(m, c->session);
    bool done = its_turn && s != NULL && s->live &&
                c->secret.len == sizeof s->secret &&
                memcmp(c->secret.data, s->secret, sizeof s->secret) == 0;
    if (done) {
        s->now.lease = e->command->lease;
        s->now.attachment++;
        s->now.detached = false;
    }
    check_done(m, e, PB__EVENT_KIND__SESSION_ATTACHED, c->session, done);
}

static void open_session(struct model *m, const struct model_entry *e)
{
    const Pb__OpenSession *c = e->command->open_session;
    m->sessions = model_grown(m->sessions, m->sessions_n, &m->sessions_capacity,
                              sizeof *m->sessions);
    struct model_session *s = &m->sessions[m->sessions_n++];
    *s = (struct model_session){
        .id = e->revision,
        .group = group_of(c->path->namespace_, c->path->group),
        .device = number_of(c->path->device, MODEL_DEVICES_MAX - 1),
        .live = true,
        .now = {.lease = e->command->lease,
                .caps = model_caps_unknown,
                .attachment = 1,
                .observer = c->observer != 0}};
    ASSERT(c->secret.len == sizeof s->secret);
    memcpy(s->secret, c->secret.data, sizeof s->secret);
    s->now.caps.features = 0;
    model_caps_named(&s->now.caps, c->capabilities, c->n_capabilities);
    model_score(m, s);
    struct model_scope *device = &m->scopes[s->group][s->device];
    device->members =
        model_grown(device->members, device->members_n,
                    &device->members_capacity, sizeof *device->members);
    device->members[device->members_n++] = (uint32_t)(s - m->sessions);
}

static void set_policy(struct model *m, const struct model_entry *e)
{
    const Pb__Policy *c = e->command->set_policy->policy;
    struct model_policy p = m->policies[0];
    p.revision = e->revision;
    p.space = sim_space_named(e->command->set_policy->namespace_);
    for (size_t i = 0; i < c->n_weights; i++) {
        ASSERT(c->weights[i]->key == PB__CAPABILITY_KEY__PRIORITY);
        p.weight_of_priority = c->weights[i]->weight;
    }
    for (size_t i = 0; i < c->n_feature_weights; i++) {
        const uint32_t at = model_feature_of(c->feature_weights[i]->name);
        ASSERT(at < MODEL_FEATURES);
        p.feature_weights[at] = c->feature_weights[i]->weight;
    }
    p.margin = c->margin != 0 ? c->margin : p.margin;
    p.min_tenure_ms = c->min_tenure_ms != 0 ? c->min_tenure_ms : 10000;
    p.max_tenure_ms = c->max_tenure_ms;
    p.offer_ms = c->offer_ms != 0 ? c->offer_ms : p.offer_ms;
    p.yield_ms = c->yield_ms != 0 ? c->yield_ms : p.yield_ms;
    p.session_grace_ms =
        c->session_grace_ms != 0 ? c->session_grace_ms : p.session_grace_ms;
    p.holder_grace_ms =
        c->holder_grace_ms != 0 ? c->holder_grace_ms : p.holder_grace_ms;
    m->policies = model_grown(m->policies, m->policies_n, &m->policies_capacity,
                              sizeof *m->policies);
    m->policies[m->policies_n++] = p;
    for (uint32_t i = 0; i < m->sessions_n; i++) {
        if (m->sessions[i].live &&
            sim_space_of(m->sessions[i].group) == p.space) {
            score_later(m, &m->sessions[i]);
        }
    }
}

static void rescore(struct model *m, const Pb__Rescore *c)
{
    const struct model_policy *p =
        model_policy_now(m, sim_space_named(c->namespace_));
    for (size_t i = 0; c->policy_version == p->revision && i < c->n_sessions;
         i++) {
        struct model_session *s = model_session_of(m, c->sessions[i]);
        if (s != NULL && s->live) {
            model_score(m, s);
        }
    }
}

/* An entry confirms that the session's deadlines have passed: its cooldown and
 * demotion end. */
static void end_grace(struct model *m, const Pb__EndGrace *c)
{
    struct model_session *s = model_session_of(m, c->session);
    if (s == NULL || !s->live || s->now.attachment != c->attachment) {
        return;
    }
    model_touch(m, s);
    s->cooldown_ms = s->cooldown_ms <= m->time_ms ? 0 : s->cooldown_ms;
    if (s->demoted_ms <= m->time_ms &&
        s->now.caps.rtt_ms < MODEL_CLEAR_RTT_MS) {
        s->demoted_ms = 0;
    }
}

/* S29: it ends without sessions, and with the default policy. */
static void sweep_namespace(struct model *m, const struct model_entry *e)
{
    struct model_policy p = m->policies[0];
    p.revision = e->revision;
    p.erased = true;
    p.space = sim_space_named(e->command->sweep_namespace->namespace_);
    if (told(e, PB__EVENT_KIND__NAMESPACE_FORGOTTEN, 0) == NULL) {
        return;
    }
    for (uint32_t i = 0; i < m->sessions_n; i++) {
        const struct model_session *s = &m->sessions[i];
        if (s->live && sim_space_of(s->group) == p.space) {
            model_wrong(m, "S29", "session %llu outlives its namespace",
                        (unsigned long long)s->id);
        }
    }
    m->erasing[p.space] = false;
    m->policies = model_grown(m->policies, m->policies_n, &m->policies_capacity,
                              sizeof *m->policies);
    m->policies[m->policies_n++] = p;
}

static void carry_out(struct model *m, const struct model_entry *e)
{
    const Pb__Command *c = e->command;
    bool its_turn = counts(m, e);
    m->counted = its_turn;
    switch (c->op_case) {
    case PB__COMMAND__OP_OPEN_SESSION:
        /* Only the cluster knows whether there's room and the name is free. */
        if (told(e, PB__EVENT_KIND__SESSION_OPENED, e->revision) != NULL) {
            open_session(m, e);
        }
        break;
    case PB__COMMAND__OP_UPDATE_SESSION:
        update(m, e, its_turn);
        break;
    case PB__COMMAND__OP_CLOSE_SESSION:
        check_done(m, e, PB__EVENT_KIND__SESSION_CLOSED,
                   c->close_session->session,
                   its_turn && its_session(m, c, c->close_session->session,
                                           c->close_session->attachment));
        break;
    case PB__COMMAND__OP_ATTACH_SESSION:
        attach(m, e, its_turn);
        break;
    case PB__COMMAND__OP_FORGET_NAMESPACE:
        m->erasing[sim_space_named(c->forget_namespace->namespace_)] |=
            its_turn;
        break;
    case PB__COMMAND__OP_SWEEP_NAMESPACE:
        sweep_namespace(m, e);
        break;
    case PB__COMMAND__OP_SET_POLICY:
        its_turn =
            its_turn && !m->erasing[sim_space_named(c->set_policy->namespace_)];
        check_done(m, e, PB__EVENT_KIND__POLICY_SET, 0, its_turn);
        if (its_turn) {
            set_policy(m, e);
        }
        break;
    case PB__COMMAND__OP_RESCORE:
        if (its_turn) {
            rescore(m, c->rescore);
        }
        break;
    case PB__COMMAND__OP_END_GRACE:
        if (its_turn) {
            end_grace(m, c->end_grace);
        }
        break;
    default:
        break; /* the events report the effect */
    }
}

/* --- entries -------------------------------------------------------------- */

/* Appends the changed session to its history. */
static void keep(struct model *m, struct model_session *s)
{
    s->touched = false;
    s->now.revision = m->revision;
    s->then =
        model_grown(s->then, s->then_n, &s->then_capacity, sizeof *s->then);
    s->then[s->then_n++] = s->now;
}

/* A scope, and the state that waits there, exists as long as it has
 * sessions. */
static void drop_empty(struct model *m, uint32_t group, uint32_t device)
{
    struct model_scope *devices = m->scopes[group];
    uint32_t n = 0;
    for (uint32_t d = 0; d < MODEL_DEVICES_MAX; d++) {
        n += devices[d].members_n;
    }
    if (devices[device].members_n == 0) {
        devices[device].vacant.n = 0;
    }
    if (n == 0) {
        devices[MODEL_DEVICES_MAX].vacant.n = 0;
    }
}

/* Checks the scopes of all sessions that this entry changed. */
static void settle(struct model *m)
{
    for (uint32_t i = 0; i < m->touched_n; i++) {
        const struct model_session *s = &m->sessions[m->touched[i]];
        model_note_delegate(m, &m->scopes[s->group][s->device]);
    }
    for (uint32_t i = 0; i < m->touched_n; i++) {
        struct model_session *s = &m->sessions[m->touched[i]];
        struct model_scope *device = &m->scopes[s->group][s->device];
        keep(m, s);
        drop_empty(m, s->group, s->device);
        model_check_scope(m, device);
        model_check_scope(m, &m->scopes[s->group][MODEL_DEVICES_MAX]);
    }
    m->touched_n = 0;
}

bool model_take(struct model *m, const struct model_entry *e,
                struct model_fault *out)
{
    ASSERT(e->revision == m->revision + 1);
    *out = (struct model_fault){.rule = ""};
    m->fault = out;
    m->revision = e->revision;
    m->time_ms = e->time_ms;
    m->giver = 0;
    m->counted = false;
    if (e->command != NULL) {
        model_given(m, e->command);
        carry_out(m, e);
    }
    for (size_t i = 0; i < e->events_n; i++) {
        model_told(m, e, e->events[i]);
    }
    settle(m);
    m->fault = NULL;
    return out->rule[0] == 0;
}
