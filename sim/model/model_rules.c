/* Checks the cluster's choices against docs/reference/guarantees.md:
 * "Eligibility", "Ranking", 27, 28, 31, 34 and 37. */
#include <string.h>

#include "sim/model/model_inner.h"

bool model_surely_may_lead(const struct model_session *s)
{
    return s->live && !s->now.detached && !s->now.observer &&
           s->cooldown_ms == 0;
}

/* True also if its cooldown has passed without an entry that confirms it. */
static bool perhaps_may_lead(const struct model *m,
                             const struct model_session *s)
{
    return s->live && !s->now.detached && !s->now.observer &&
           s->cooldown_ms <= m->time_ms;
}

static bool surely_before(const struct model *m, const struct model_session *x,
                          const struct model_session *y, bool of_group)
{
    if (model_is_idle(x, of_group) != model_is_idle(y, of_group)) {
        return model_is_idle(y, of_group);
    }
    bool y_surely_demoted = y->demoted_ms > m->time_ms;
    if (x->demoted_ms == 0 && y_surely_demoted) {
        return true;
    }
    if (x->demoted_ms != 0 && !y_surely_demoted) {
        return false;
    }
    return x->now.score.low > y->now.score.high ||
           (x->now.score.low == y->now.score.high && x->id < y->id);
}

/* A scope with its holder and backup; NULL: none. */
struct chosen {
    const struct model_scope *scope;
    const struct model_session *holder;
    const struct model_session *backup;
    const struct model_session *demoted; /* the holder that was just demoted */
    bool of_group;
};

/* `chosen` may be NULL. */
static bool outranks(const struct model *m, const struct chosen *c,
                     const struct model_session *s,
                     const struct model_session *chosen)
{
    return model_surely_may_lead(s) &&
           (chosen == NULL || surely_before(m, s, chosen, c->of_group));
}

/* S12: a chosen session must not be worse than another candidate, nor missing
 * while there's one. Returns the role that `s` should have; NULL: none. */
static const char *passed_over(const struct model *m, const struct chosen *c,
                               const struct model_session *s)
{
    /* A demoted tab costs its device the group's baton, because its next tab
     * may be as slow. */
    bool stands_aside =
        c->demoted != NULL &&
        (s == c->demoted || (c->of_group && s->device == c->demoted->device));
    if ((c->holder == NULL || (c->scope->chosen && !stands_aside)) &&
        outranks(m, c, s, c->holder)) {
        return "chosen";
    }
    return c->holder != NULL && s != c->backup && outranks(m, c, s, c->backup)
               ? "next"
               : NULL;
}

static void check_member(struct model *m, const struct chosen *c,
                         const struct model_session *s)
{
    const char *as = passed_over(m, c, s);
    if (as == NULL) {
        return;
    }
    const struct model_session *chosen =
        strcmp(as, "next") == 0 ? c->backup : c->holder;
    model_wrong(m, "S12",
                "at revision %llu session %llu, with %d points, is %s, but "
                "session %llu may lead as well, and has %d",
                (unsigned long long)m->revision,
                (unsigned long long)(chosen == NULL ? 0 : chosen->id),
                chosen == NULL ? 0 : chosen->now.score.high, as,
                (unsigned long long)s->id, s->now.score.low);
}

/* True if this entry may have the bug of releases up to 0.5.0: it closed
 * sessions of the group's leading device and of `device`, and then considered
 * only the former as the backup. */
static bool may_be_overlooked(const struct model *m, const struct chosen *c,
                              const struct model_scope *device)
{
    return c->holder != NULL && c->scope->epoch < m->revision &&
           device->closed_by_older == m->revision &&
           m->scopes[c->holder->group][c->holder->device].closed_by_older ==
               m->revision;
}

/* In a group's scope, a device is represented by its delegate. It was passed
 * over if that is true of each session that can be the delegate. An idle holder
 * isn't the delegate beside a session with work. */
static void check_device(struct model *m, const struct chosen *c,
                         const struct model_scope *device)
{
    const struct model_session *holder = model_session_of(m, device->holder);
    const struct model_session *stands = holder;
    for (uint32_t i = 0; device->apart && i < device->members_n; i++) {
        const struct model_session *s = &m->sessions[device->members[i]];
        if (s == holder || !model_may_be_delegate(device, s)) {
            continue;
        }
        if (passed_over(m, c, s) == NULL) {
            return;
        }
        stands = s;
    }
    const bool was_right = m->fault->rule[0] == '\0';
    check_member(m, c, model_is_idle(holder, true) ? stands : holder);
    if (was_right && m->fault->rule[0] != '\0') {
        m->fault->released = may_be_overlooked(m, c, device);
    }
}

static void check_devices(struct model *m, const struct chosen *c)
{
    /* the group's scope follows them in the array */
    const struct model_scope *devices = c->scope - MODEL_DEVICES_MAX;
    for (uint32_t d = 0; d < MODEL_DEVICES_MAX; d++) {
        if (devices[d].holder != 0 &&
            (c->holder == NULL || c->holder->device != d)) {
            check_device(m, c, &devices[d]);
        }
    }
}

void model_check_scope(struct model *m, struct model_scope *scope)
{
    const struct chosen c = {
        .scope = scope,
        .holder = model_session_of(m, scope->holder),
        .backup = model_session_of(m, scope->backup),
        .demoted = model_session_of(m, scope->demoted),
        .of_group = (size_t)(scope - m->scopes[0]) % (MODEL_DEVICES_MAX + 1) ==
                    MODEL_DEVICES_MAX,
    };
    if (c.backup != NULL && !perhaps_may_lead(m, c.backup)) {
        model_wrong(
            m, "S12", "session %llu is next at revision %llu, and may not lead",
            (unsigned long long)c.backup->id, (unsigned long long)m->revision);
    }
    if (c.of_group) {
        check_devices(m, &c);
    }
    for (uint32_t i = 0; i < scope->members_n; i++) {
        const struct model_session *s = &m->sessions[scope->members[i]];
        if (s != c.holder) {
            check_member(m, &c, s);
        }
    }
    model_check_idle(m, scope, c.of_group);
    scope->chosen = false;
}

/* --- hand-offs ------------------------------------------------------------ */

static const struct model_policy *policy_of(const struct model *m,
                                            const Pb__Event *e)
{
    return model_policy_now(m, sim_space_named(e->namespace_));
}

/* S12: a holder may be asked to yield only for a sufficient reason, and not too
 * soon. */
static void check_offer(struct model *m, const Pb__Event *e)
{
    const struct model_policy *p = policy_of(m, e);
    const struct model_scope *scope = model_scope_of(m, e);
    const struct model_session *holder = model_session_of(m, scope->holder);
    const struct model_session *to = model_session_of(m, e->session);
    bool better = e->reason == PB__GRANT_REASON__GRANT_BETTER;
    bool rotates = e->reason == PB__GRANT_REASON__GRANT_ROTATION;
    uint64_t held_ms =
        m->time_ms - (rotates ? scope->held_since_ms : scope->granted_ms);
    bool right = holder != NULL && to != NULL && perhaps_may_lead(m, to);
    /* It would have to return the baton at once. */
    right = right && (model_is_idle(holder, e->group_scope) ||
                      !model_is_idle(to, e->group_scope));
    if (right && better) {
        right =
            held_ms >= p->min_tenure_ms && p->max_tenure_ms == 0 &&
            (holder->demoted_ms != 0 ||
             to->now.score.high > holder->now.score.low + (int32_t)p->margin);
    } else if (right && rotates) {
        /* A demoted session would have to return the baton at once. */
        bool for_nothing =
            to->demoted_ms > m->time_ms && holder->demoted_ms == 0;
        right = held_ms >= p->max_tenure_ms && p->max_tenure_ms != 0 &&
                !for_nothing;
    }
    if (!right) {
        model_wrong(
            m, "S12",
            "session %llu is offered the baton of %llu at revision %llu "
            "(reason %d) after %llu ms, with %d points to %d, which the "
            "policy doesn't allow",
            (unsigned long long)e->session, (unsigned long long)scope->holder,
            (unsigned long long)m->revision, (int)e->reason,
            (unsigned long long)held_ms, to == NULL ? 0 : to->now.score.high,
            holder == NULL ? 0 : holder->now.score.low);
    }
}

/* S11: each step of a hand-off has the time from the policy. */
static void check_deadline(struct model *m, const Pb__Event *e, uint64_t ms)
{
    if (e->deadline_ms != m->time_ms + ms) {
        model_wrong(m, "S11",
                    "a step of a hand-off at revision %llu may take %lld ms, "
                    "but the policy says %llu",
                    (unsigned long long)m->revision,
                    (long long)(e->deadline_ms - m->time_ms),
                    (unsigned long long)ms);
    }
}

/* --- sessions ------------------------------------------------------------- */

/* S13: the session has the state that commands gave it. */
static void check_session(struct model *m, const Pb__Event *e)
{
    const struct model_session *s = model_session_of(m, e->session);
    struct model_caps caps = model_caps_unknown;
    if (s == NULL) {
        return;
    }
    model_caps_named(&caps, e->capabilities, e->n_capabilities);
    const bool lists = e->kind == PB__EVENT_KIND__SESSION_UPDATED ||
                       e->kind == PB__EVENT_KIND__SESSION_ATTACHED;
    caps.features = lists ? model_features_named(e->features, e->n_features)
                          : s->now.caps.features;
    bool same = memcmp(&caps, &s->now.caps, sizeof caps) == 0;
    if (!same || e->score < s->now.score.low || e->score > s->now.score.high ||
        e->attachment != s->now.attachment || e->lease != s->now.lease) {
        model_wrong(m, "S13",
                    "session %llu is reported with %d points at revision %llu, "
                    "attachment %u and lease %llu; commands made it %d, %u and "
                    "%llu%s",
                    (unsigned long long)s->id, e->score,
                    (unsigned long long)m->revision, e->attachment,
                    (unsigned long long)e->lease, s->now.score.high,
                    s->now.attachment, (unsigned long long)s->now.lease,
                    same ? "" : ", and it has other capabilities");
    }
}

/* S5: a session without a client is kept for its grace. */
static void check_closed(struct model *m, const Pb__Event *e)
{
    const struct model_session *s = model_session_of(m, e->session);
    if (s != NULL && e->cause == PB__CAUSE__CAUSE_GRACE &&
        m->time_ms < s->detached_ms + policy_of(m, e)->session_grace_ms) {
        model_wrong(m, "S5",
                    "session %llu ends after %llu ms without a client, but the "
                    "policy gives it %llu",
                    (unsigned long long)s->id,
                    (unsigned long long)(m->time_ms - s->detached_ms),
                    (unsigned long long)policy_of(m, e)->session_grace_ms);
    }
}

void model_check_event(struct model *m, const Pb__Event *e)
{
    switch (e->kind) {
    case PB__EVENT_KIND__SESSION_OPENED:
    case PB__EVENT_KIND__SESSION_UPDATED:
    case PB__EVENT_KIND__SESSION_ATTACHED:
        check_session(m, e);
        break;
    case PB__EVENT_KIND__SESSION_CLOSED:
        check_closed(m, e);
        break;
    case PB__EVENT_KIND__OFFERED:
        check_offer(m, e);
        check_deadline(m, e, policy_of(m, e)->offer_ms);
        break;
    case PB__EVENT_KIND__ACCEPTED:
        check_deadline(m, e, policy_of(m, e)->yield_ms);
        break;
    default:
        break;
    }
}
