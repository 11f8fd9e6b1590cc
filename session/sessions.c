#include <string.h>

#include "domain/long_right.h"
#include "domain/reasons.h"
#include "domain/share.h"
#include "session/apply.h"
#include "session/check.h"
#include "session/commands.h"
#include "session/election/election.h"
#include "session/election/former.h"
#include "session/election/outcome.h"
#include "session/emit.h"
#include "session/handover/handover.h"
#include "session/named_roles.h"
#include "session/ops.h"
#include "session/partition/partitions.h"
#include "session/shared/digest.h"
#include "session/shared/progress.h"
#include "session/table/extras.h"
#include "session/table/features.h"
#include "session/table/find.h"
#include "session/table/tabs.h"
#include "session/usage.h"
#include "session/views.h"

/* Where a new session goes; 0 for objects that don't exist yet. */
struct session_place {
    pool_index namespace_;
    pool_index group;
    pool_index device;
    uint64_t tab_session; /* session that has the tab's name; 0: none */
    uint32_t compared_n;
    uint32_t partitions_n; /* of a worker; else 0 */
};

/* Only a worker's path has no device. */
static struct bytes device_of(const Pb__Path *path)
{
    return check_bytes(path->device[0] != '\0' ? path->device : WORKERS_DEVICE);
}

static void find_place(const struct registry *r, const Pb__OpenSession *c,
                       struct session_place *out)
{
    *out = (struct session_place){
        .namespace_ = find_namespace(r, check_bytes(c->path->namespace_)),
    };
    out->group = find_group(r, out->namespace_, check_bytes(c->path->group));
    out->device = find_device(r, out->group, device_of(c->path));
    const pool_index s =
        out->device == 0
            ? 0
            : tabs_find(r, out->device, check_bytes(c->tab), &out->compared_n);
    out->tab_session = s == 0 ? 0 : session_at(r, s)->id;
}

bool session_open_is_repeat(const struct registry *r, const Pb__OpenSession *c)
{
    struct session_place place;
    find_place(r, c, &place);
    if (place.tab_session == 0) {
        return false;
    }
    const struct session *s = session_at(r, find_session(r, place.tab_session));
    return (s->object.flags & FLAG_DETACHED) == 0 &&
           bytes_same(codec_bytes(c->secret),
                      (struct bytes){s->secret, sizeof s->secret});
}

/* A count and its limit. */
struct ceiling {
    uint64_t n;
    uint64_t max;
    uint32_t reason;
};

static bool is_below(struct apply *a, const struct ceiling *ceilings, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (ceilings[i].n >= ceilings[i].max) {
            apply_refuse(a, BATON_LIMIT, ceilings[i].reason,
                         (int64_t)ceilings[i].max);
            return false;
        }
    }
    return true;
}

/* `made_n`: the partitions that come with the session. */
static bool is_within_quota(struct apply *a, pool_index namespace_,
                            uint32_t made_n)
{
    const struct registry *r = a->r;
    static const struct namespace_ none;
    const struct namespace_ *ns =
        namespace_ == 0 ? &none : namespace_at(r, namespace_);
    const struct share_use partitions = {ns->partitions_n, r->partitions_n,
                                         partitions_max(r)};
    const struct ceiling ceilings[] = {
        {ns->sessions_n + ns->partitions_n + made_n,
         usage_sessions_max(r, namespace_),
         ns->quota.of[QUOTA_SESSIONS] != 0 ? REASON_SESSIONS_QUOTA
                                           : REASON_SESSIONS_SHARE},
        {partitions.own + made_n - 1, share_max(partitions),
         REASON_PARTITIONS_SHARE},
    };
    return a->version < COMMAND_VERSION_TENANTS ||
           is_below(a, ceilings, made_n == 0 ? 1 : 2);
}

/* Half of each pool is for deleted objects that wait for a checkpoint.
 * Partitions count as sessions, because operators bound a tenant and a node's
 * memory by those. */
static bool has_space(struct apply *a, const struct session_place *p)
{
    const struct registry *r = a->r;
    struct policy none;
    const struct policy *policy = &none;
    uint64_t in_namespace = 0;
    if (p->namespace_ != 0) {
        policy = &namespace_at(r, p->namespace_)->policy;
        in_namespace = namespace_at(r, p->namespace_)->sessions_n +
                       namespace_at(r, p->namespace_)->partitions_n;
    } else {
        policy_default(&none);
    }
    /* The first worker makes the partitions. */
    const uint32_t made_n = p->device == 0 ? p->partitions_n : 0;
    const struct ceiling ceilings[] = {
        {r->sessions_live + r->partitions_n + made_n,
         capacity_max(r, CAPACITY_SESSIONS), REASON_SESSIONS_CLUSTER},
        {in_namespace + made_n, policy->sessions_max,
         REASON_SESSIONS_NAMESPACE},
        {lease_at(r, a->lease)->sessions_n, policy->sessions_per_lease_max,
         REASON_SESSIONS_LEASE},
        {p->namespace_ != 0 ? 0 : r->objects_n[OBJECT_NAMESPACE],
         capacity_max(r, CAPACITY_NAMESPACES), REASON_NAMESPACES_CLUSTER},
        {p->group != 0 ? 0 : r->objects_n[OBJECT_GROUP], r->limits.groups_n / 2,
         REASON_GROUPS_CLUSTER},
        {p->device != 0 ? 0 : r->objects_n[OBJECT_DEVICE] + made_n,
         r->limits.devices_n / 2, REASON_DEVICES_CLUSTER},
        {p->group == 0 || p->device != 0 ? 0 : group_at(r, p->group)->devices_n,
         policy->devices_per_group_max, REASON_DEVICES_GROUP},
        {p->device == 0 ? 0 : device_at(r, p->device)->sessions_n,
         policy->tabs_per_device_max, REASON_TABS_DEVICE},
        {p->device == 0 || p->partitions_n == 0
             ? 0
             : device_at(r, p->device)->sessions_n,
         WORKERS_MAX, REASON_TABS_DEVICE},
        {made_n == 0 ? 0 : made_n - 1, policy->devices_per_group_max,
         REASON_DEVICES_GROUP},
        {made_n == 0 ? 0 : r->partitions_n + made_n - 1, partitions_max(r),
         REASON_PARTITIONS_CLUSTER},
    };
    return is_below(a, ceilings, countof(ceilings)) &&
           is_within_quota(a, p->namespace_, made_n);
}

static void make_place(struct apply *a, const Pb__Path *path,
                       struct session_place *p)
{
    struct registry *r = a->r;
    if (p->namespace_ == 0) {
        p->namespace_ =
            make_namespace(r, a->index, check_bytes(path->namespace_));
    }
    if (p->group == 0) {
        p->group =
            make_group(r, a->index, p->namespace_, check_bytes(path->group));
    }
    if (p->device == 0) {
        p->device = make_device(r, a->index, p->group, device_of(path));
    }
}

static void set_capabilities(struct registry *r, pool_index session,
                             struct capabilities caps)
{
    struct session *s = session_at(r, session);
    const struct namespace_ *ns = session_namespace(r, session);
    score_quantise(&caps);
    s->caps = caps;
    s->score = score_of_session(r, session);
    s->policy_version = ns->policy_version;
    dirty_mark(r, OBJECT_SESSION, session);
}

static void set_observer(struct registry *r, pool_index session, bool observer)
{
    struct session *s = session_at(r, session);
    stakes_remove(r, session);
    if (observer) {
        s->object.flags |= FLAG_OBSERVER;
    } else {
        s->object.flags &= (uint16_t)~FLAG_OBSERVER;
    }
    stakes_add(r, session);
}

static struct parent parent_asked(const Pb__OpenSession *c, uint32_t version)
{
    const bool outside = c->parent_namespace[0] != '\0';
    const struct bytes namespace_name =
        check_bytes(outside ? c->parent_namespace : c->path->namespace_);
    const struct short_digest d =
        digest_short(namespace_name, check_bytes(c->parent));
    if (version < COMMAND_VERSION_TENANTS) {
        return (struct parent){.head = d.head};
    }
    return (struct parent){d.head, d.rest,
                           outside ? digest_namespace(namespace_name) : 0};
}

/* An idle session loses its batons at once, but a worker's move in steps. */
static bool is_idle(const struct capabilities *caps)
{
    return caps->idle_device != 0 || caps->idle_group != 0;
}

/* Refuses the command, and returns true, if it only tries a baton that is held.
 */
static bool refuse_held(struct apply *a, const Pb__OpenSession *c,
                        pool_index group)
{
    if (!c->if_vacant || group == 0 || a->version < COMMAND_VERSION_WORK) {
        return false;
    }
    const struct scope *scope = &group_at(a->r, group)->scope;
    const bool held = scope->holder != 0 && !scope->idle;
    if (held) {
        apply_refuse(a, BATON_CONFLICT, REASON_HELD, (int64_t)scope->epoch);
    }
    return held;
}

/* Refuses the command unless the session can open there. */
static bool may_open(struct apply *a, const Pb__OpenSession *c,
                     const struct session_place *p)
{
    const struct registry *r = a->r;
    const struct reply refusal = partitions_refusal(
        r, (struct scope_ref){p->group, p->device}, p->partitions_n);
    if (refusal.status != BATON_OK) {
        apply_refuse(a, refusal.status, refusal.reason, refusal.detail);
        return false;
    }
    if (p->tab_session == 0) {
        return !refuse_held(a, c, p->group) && has_space(a, p);
    }
    const struct session *old = session_at(r, find_session(r, p->tab_session));
    if (p->partitions_n == 0 || !c->replace ||
        (old->object.flags & FLAG_DETACHED) == 0) {
        apply_refuse(a, BATON_CONFLICT, REASON_TAB_IN_USE,
                     (int64_t)p->tab_session);
        return false;
    }
    /* A worker that replaces another adds only to its lease. */
    const uint32_t max =
        namespace_at(r, p->namespace_)->policy.sessions_per_lease_max;
    if (lease_at(r, a->lease)->sessions_n >= max) {
        apply_refuse(a, BATON_LIMIT, REASON_SESSIONS_LEASE, max);
        return false;
    }
    return true;
}

/* Returns the rotation (shares.h) of the group that the new worker joins. */
static uint32_t rotation_of(const struct registry *r, pool_index worker)
{
    const struct session *s = session_at(r, worker);
    const pool_index first = device_at(r, s->device)->sessions;
    const pool_index other = first != worker ? first : s->next;
    return other != 0 ? session_extra(r, session_at(r, other))->rotation
                      : session_namespace(r, worker)->partitions_n;
}

static bool contends_for_slot(const Pb__OpenSession *c)
{
    return c->parent[0] != '\0' && c->parent_namespace[0] == '\0' &&
           bytes_same(check_bytes(c->path->device), check_bytes(SLOT_DEVICE));
}

/* Takes the fields that count since COMMAND_VERSION_WORK. */
static void set_work(struct registry *r, pool_index session,
                     const Pb__OpenSession *c)
{
    struct session *s = session_at(r, session);
    s->object.flags |= c->in_order ? FLAG_IN_ORDER : 0;
    if (c->stop_ms != 0) {
        session_extra_need(r, s)->stop_ms = c->stop_ms;
    }
    if (c->long_right_ms != 0 && c->partitions == 0) {
        session_extra_need(r, s)->long_right_ms = (uint16_t)c->long_right_ms;
    }
    if (c->partitions != 0) {
        session_extra_need(r, s)->process = c->process;
        session_extra_need(r, s)->rotation = rotation_of(r, session);
    } else if (contends_for_slot(c)) {
        session_extra_need(r, s)->parent_name =
            name_put(&r->names, check_bytes(c->parent));
        if (c->contender != NULL) {
            slot_contender_add(r, session,
                               slot_contender_of_message(c->contender));
        }
    }
}

/* A worker with the same name ends only now, so that the partitions stay. */
static void open_worker(struct apply *a, const Pb__OpenSession *c, pool_index s,
                        uint64_t replaced)
{
    partitions_join(
        a->r, s, (struct worker){(uint16_t)c->partitions, (uint16_t)c->weight});
    a->out->compared_n += c->partitions;
    const struct device *workers = device_at(a->r, session_at(a->r, s)->device);
    if (workers->sessions_n == 1) {
        progress_renumber(a, c->path, c->partitions);
    }
    if (replaced != 0) {
        const pool_index old = find_session(a->r, replaced);
        partitions_bequeath(a, old, s);
        sessions_close(a, &old, 1, CAUSE_REPLACED);
    }
}

/* Emits SESSION_OPENED or SESSION_ATTACHED, with the session's origin. */
static struct event *arrive(struct apply *a, enum event_kind kind,
                            pool_index session, Pb__Transport transport)
{
    struct registry *r = a->r;
    struct event *e = emit_session(a, kind, session);
    if (a->version >= COMMAND_VERSION_WORK) {
        e->origin.transport = transport;
        e->origin.via = name_get(&r->names, lease_at(r, a->lease)->label);
        session_at(r, session)->object.flags |=
            session_transport_is_relayed(transport) ? FLAG_RELAYED : 0;
    }
    return e;
}

void session_open(struct apply *a, const Pb__Command *command)
{
    const Pb__OpenSession *c = command->open_session;
    struct registry *r = a->r;
    struct capabilities caps = {.known = 0};
    uint32_t reason = REASON_NONE;
    int64_t detail = 0;
    enum baton_status status = check_capabilities(
        c->capabilities, c->n_capabilities, &caps, &reason, &detail);
    ASSERT(status == BATON_OK); /* op_check() accepted them */
    ASSERT(c->secret.len == sizeof((struct session *)NULL)->secret);
    struct session_place place;
    find_place(r, c, &place);
    a->out->compared_n += place.compared_n;
    place.partitions_n = op_opens_worker(command) ? c->partitions : 0;
    if (place.partitions_n != 0 && is_idle(&caps)) {
        apply_refuse(a, BATON_INVALID, REASON_WORKER, 0);
        return;
    }
    if (!may_open(a, c, &place)) {
        return;
    }
    make_place(a, c->path, &place);
    pool_index s = make_session(r, &(struct session_seed){
                                       .id = a->index,
                                       .device = place.device,
                                       .lease = a->lease,
                                       .tab = check_bytes(c->tab),
                                       .observer = c->observer,
                                   });
    struct session *session = session_at(r, s);
    session->opened_ms = a->time_ms;
    memcpy(session->secret, c->secret.data, sizeof session->secret);
    if (op_has_parent(command)) {
        parents_add(r, s, parent_asked(c, a->version));
    }
    if (a->version >= COMMAND_VERSION_WORK) {
        set_work(r, s, c);
    }
    if (place.partitions_n != 0) {
        open_worker(a, c, s, place.tab_session);
    }
    set_capabilities(r, s, caps);
    a->out->reply.id = session->id;
    a->out->reply.detail = session->attachment;
    a->out->reply.epoch =
        former_long_right_ms(r, session) != 0 ? SESSION_HAS_LONG_RIGHT : 0;
    (void)arrive(a, EVENT_SESSION_OPENED, s, c->transport);
    election_session_changed(a, s);
    if (c->contender != NULL) {
        named_roles_joined(a, s);
    }
}

static bool same_capabilities(const struct capabilities *x,
                              const struct capabilities *y)
{
    /* Unknown ones are 0 in both. */
    return x->known == y->known && x->battery == y->battery &&
           x->charging == y->charging && x->kind == y->kind &&
           x->network == y->network && x->rtt_ms == y->rtt_ms &&
           x->visible == y->visible && x->cores == y->cores &&
           x->memory_mb == y->memory_mb && x->priority == y->priority &&
           x->idle_device == y->idle_device && x->idle_group == y->idle_group;
}

/* `caps`: after the update, not quantised. */
static bool update_changes(const struct registry *r, const struct session *s,
                           const struct capabilities *caps,
                           const Pb__Command *command)
{
    const Pb__UpdateSession *c = command->update_session;
    struct capabilities quantised = *caps;
    score_quantise(&quantised);
    bool observer = (s->object.flags & FLAG_OBSERVER) != 0;
    return (c->set_observer && (c->observer != 0) != observer) ||
           (op_sets_features(command) &&
            !features_same(r, s, c->features, c->n_features)) ||
           (op_sets_weight(command) &&
            (!session_is_worker(s) ||
             session_worker(r, s).weight != c->weight)) ||
           !same_capabilities(&s->caps, &quantised);
}

/* Returns the reason why the update doesn't suit this kind of session. */
static uint32_t update_misfit(const struct session *s,
                              const struct capabilities *caps,
                              const Pb__Command *command)
{
    const Pb__UpdateSession *c = command->update_session;
    if (!session_is_worker(s)) {
        return op_sets_weight(command) ? REASON_WEIGHT : REASON_NONE;
    }
    return is_idle(caps) || (c->set_observer && c->observer) ||
                   op_sets_long_right(command)
               ? REASON_WORKER
               : REASON_NONE;
}

bool registry_update_is_noop(const struct registry *r,
                             const Pb__Command *command)
{
    const Pb__UpdateSession *c = command->update_session;
    if (command->op_case != PB__COMMAND__OP_UPDATE_SESSION || c == NULL ||
        op_sets_long_right(command) || op_sets_failing(command)) {
        return false;
    }
    pool_index s = find_session(r, c->session);
    if (s == 0) {
        return false;
    }
    const struct session *session = session_at(r, s);
    const struct lease *l = lease_at(r, session->lease);
    if (l->id != command->lease || (l->object.flags & FLAG_ENDED) != 0 ||
        (c->attachment != 0 && c->attachment != session->attachment)) {
        return false;
    }
    struct capabilities caps = session->caps;
    uint32_t reason = REASON_NONE;
    int64_t detail = 0;
    return check_capabilities(c->capabilities, c->n_capabilities, &caps,
                              &reason, &detail) == BATON_OK &&
           !update_changes(r, session, &caps, command);
}

void session_update(struct apply *a, const Pb__Command *command)
{
    const Pb__UpdateSession *c = command->update_session;
    struct registry *r = a->r;
    pool_index s = apply_own_session(a, c->session, c->attachment);
    if (s == 0) {
        return;
    }
    struct session *session = session_at(r, s);
    struct capabilities caps = session->caps;
    uint32_t reason = REASON_NONE;
    int64_t detail = 0;
    enum baton_status status = check_capabilities(
        c->capabilities, c->n_capabilities, &caps, &reason, &detail);
    if (status != BATON_OK) {
        apply_refuse(a, status, reason, detail);
        return;
    }
    reason = update_misfit(session, &caps, command);
    if (reason != REASON_NONE) {
        apply_refuse(a, BATON_INVALID, reason, 0);
        return;
    }
    a->out->reply.id = session->id;
    a->out->reply.detail = session->attachment;
    if (op_sets_long_right(command)) {
        former_set_long_right(a, s, c->long_right_ms);
        a->out->reply.epoch = SESSION_HAS_LONG_RIGHT;
    }
    if (op_sets_failing(command)) {
        outcome_set_failing(a, s, c->failing);
    }
    if (!update_changes(r, session, &caps, command)) {
        return;
    }
    if (c->set_observer) {
        set_observer(r, s, c->observer);
    }
    if (op_sets_weight(command)) {
        session_extra_need(r, session)->worker.weight = (uint16_t)c->weight;
    }
    if (op_sets_features(command)) {
        features_set(r, session, c->features, c->n_features);
    }
    set_capabilities(r, s, caps);
    (void)emit_session(a, EVENT_SESSION_UPDATED, s);
    election_session_changed(a, s);
}

static void remove_closed(struct apply *a, pool_index s)
{
    pool_index lease = session_at(a->r, s)->lease;
    handover_session_ends(a, s);
    remove_session(a, s);
    lease_left(a, lease);
}

/* The session is already marked as deleted. */
static void close_one(struct apply *a, pool_index s, enum cause cause,
                      struct bytes state)
{
    ASSERT((session_at(a->r, s)->object.flags & FLAG_DELETED) != 0);
    outcome_emit_end(a, EVENT_SESSION_CLOSED, s, cause);
    election_session_leaving(a, s, cause, state);
    remove_closed(a, s);
}

static void mark_deleted(struct registry *r, pool_index s)
{
    /* First dirty: the checkpoint finds deleted objects on that list. */
    dirty_mark(r, OBJECT_SESSION, s);
    session_at(r, s)->object.flags |= FLAG_DELETED;
    election_session_rank(r, s);
}

void sessions_sort(const struct registry *r, pool_index *sessions, uint32_t n)
{
    ASSERT(n <= SWEEP_MAX);
    for (uint32_t i = 1; i < n; i++) {
        pool_index s = sessions[i];
        uint32_t at = i;
        while (at > 0 &&
               session_at(r, sessions[at - 1])->id > session_at(r, s)->id) {
            sessions[at] = sessions[at - 1];
            at--;
        }
        sessions[at] = s;
    }
}

void sessions_close(struct apply *a, const pool_index *sessions, uint32_t n,
                    enum cause cause)
{
    ASSERT(n <= SWEEP_MAX);
    for (uint32_t i = 0; i < n; i++) {
        mark_deleted(a->r, sessions[i]);
    }
    a->outdates_states |= cause == CAUSE_FORGOTTEN;
    partitions_leave(a, sessions, n);
    if (n == 1 || a->version < COMMAND_VERSION_GROUPS_LAST) {
        for (uint32_t i = 0; i < n; i++) {
            close_one(a, sessions[i], cause, (struct bytes){NULL, 0});
        }
        return;
    }
    election_sessions_leaving(a, sessions, n, cause);
    for (uint32_t i = 0; i < n; i++) {
        remove_closed(a, sessions[i]);
    }
}

void sessions_detach(struct apply *a, const pool_index *sessions, uint32_t n,
                     uint64_t since_ms, enum cause cause)
{
    struct registry *r = a->r;
    ASSERT(n <= SWEEP_MAX);
    for (uint32_t i = 0; i < n; i++) {
        struct session *s = session_at(r, sessions[i]);
        ASSERT((s->object.flags & FLAG_DETACHED) == 0);
        session_extra_need(r, s)->detached_ms = since_ms;
        s->object.flags &= (uint16_t)~FLAG_HOLDER_GRACE_OVER;
        move_session(r, sessions[i], s->lease, true);
        election_session_rank(r, sessions[i]);
    }
    for (uint32_t i = 0; i < n; i++) {
        outcome_emit_end(a, EVENT_SESSION_DETACHED, sessions[i], cause);
        election_session_changed(a, sessions[i]);
        election_session_schedule(r, sessions[i]);
    }
}

void session_close(struct apply *a, const Pb__Command *command)
{
    const Pb__CloseSession *c = command->close_session;
    pool_index s = apply_own_session(a, c->session, c->attachment);
    if (s == 0) {
        return;
    }
    uint32_t max = session_namespace(a->r, s)->policy.state_bytes_max;
    if (c->state.len > max) {
        apply_refuse(a, BATON_INVALID, REASON_STATE_BYTES, max);
        return;
    }
    a->out->reply.id = c->session;
    const struct bytes state = handover_session_closes(a, s, c);
    a->end_reason = c->end_reason;
    if (c->detach && session_is_worker(session_at(a->r, s)) &&
        lease_part_with(a, s)) {
        handover_worker_detached(a, s, c);
        return;
    }
    a->gave_up_device = c->session;
    a->gave_up_group = c->session;
    a->close = c;
    former_closes(a, s);
    mark_deleted(a->r, s);
    partitions_leave(a, &s, 1);
    close_one(a, s, CAUSE_CLOSED, state);
}

/* True if the attach could undo a later one. */
static bool attach_is_late(const struct session *s, const Pb__Command *command)
{
    const Pb__AttachSession *c = command->attach_session;
    if (c->to_close && (s->object.flags & FLAG_REOPENED) != 0) {
        return true;
    }
    return command->version >= COMMAND_VERSION_WRITERS && c->attachment != 0 &&
           c->attachment != s->attachment;
}

void session_attach(struct apply *a, const Pb__Command *command)
{
    const Pb__AttachSession *c = command->attach_session;
    struct registry *r = a->r;
    pool_index s = find_session(r, c->session);
    if (s == 0) {
        apply_refuse(a, BATON_NOT_FOUND, REASON_NO_SESSION, 0);
        return;
    }
    struct session *session = session_at(r, s);
    if (c->secret.len != sizeof session->secret ||
        !check_secret(c->secret.data, session->secret)) {
        apply_refuse(a, BATON_NOT_ALLOWED, REASON_WRONG_SECRET, 0);
        return;
    }
    /* An unaware client would close the session before its right has ended. */
    const uint32_t long_ms = c->to_close ? 0 : former_long_right_ms(r, session);
    if (long_ms != 0 && c->long_right_ms != long_ms) {
        apply_refuse(a, BATON_NOT_ALLOWED, REASON_LONG_RIGHT, long_ms);
        return;
    }
    if (attach_is_late(session, command)) {
        apply_refuse(a, BATON_CONFLICT, REASON_ATTACHMENT, session->attachment);
        return;
    }
    pool_index old = session->lease;
    uint32_t max = session_namespace(r, s)->policy.sessions_per_lease_max;
    if (old != a->lease && lease_at(r, a->lease)->sessions_n >= max) {
        apply_refuse(a, BATON_LIMIT, REASON_SESSIONS_LEASE, max);
        return;
    }
    uint64_t old_id = lease_at(r, old)->id;
    session->attachment++;
    session->object.flags &= (uint16_t)~(FLAG_HOLDER_GRACE_OVER | FLAG_FAILING);
    if (c->reopens && a->version >= COMMAND_VERSION_REOPEN) {
        session->object.flags |= FLAG_REOPENED;
    }
    move_session(r, s, a->lease, false);
    if (session->extra != 0) {
        session_extra_need(r, session)->detached_ms = 0;
        session_extra_trim(r, session);
    }
    a->out->reply.id = session->id;
    a->out->reply.detail = session->attachment;
    a->out->reply.epoch =
        ((session->object.flags & FLAG_REOPENED) != 0 ? SESSION_IS_REOPENED
                                                      : 0) |
        (long_ms != 0 ? SESSION_HAS_LONG_RIGHT : 0);
    /* The previous lease receives the event, too, so that its relay stops
     * serving the session. */
    struct event *e = c->to_close
                          ? emit_session(a, EVENT_SESSION_ATTACHED, s)
                          : arrive(a, EVENT_SESSION_ATTACHED, s, c->transport);
    e->previous_lease = old_id;
    election_session_changed(a, s);
    election_session_schedule(r, s);
    lease_left(a, old);
}

bool registry_name_left(const struct registry *r, const Pb__OpenSession *c,
                        struct session_view *out)
{
    struct session_place place;
    find_place(r, c, &place);
    /* A worker replaces the other one in its own entry. */
    return place.tab_session != 0 && c->partitions == 0 &&
           registry_session(r, place.tab_session, out) == BATON_OK &&
           out->detached;
}

void session_end_grace(struct apply *a, const Pb__Command *command)
{
    const Pb__EndGrace *c = command->end_grace;
    const bool wanted = command->version >= COMMAND_VERSION_WANTED && c->wanted;
    struct registry *r = a->r;
    pool_index s = find_session(r, c->session);
    if (s == 0) {
        apply_refuse(a, BATON_NOT_FOUND, REASON_NO_SESSION, 0);
        return;
    }
    struct session *session = session_at(r, s);
    a->out->reply.id = session->id;
    if (session->attachment != c->attachment) {
        apply_refuse(a, BATON_CONFLICT, REASON_ATTACHMENT, session->attachment);
        return;
    }
    const struct policy *policy = &session_namespace(r, s)->policy;
    const struct session_extra *extra = session_extra(r, session);
    bool detached = (session->object.flags & FLAG_DETACHED) != 0;
    ASSERT_IMPLIES(detached, extra != NULL);
    uint64_t away_ms = detached ? a->time_ms - extra->detached_ms : 0;
    if (detached && (wanted || away_ms >= former_session_grace_ms(r, s))) {
        sessions_close(a, &s, 1, wanted ? CAUSE_REPLACED : CAUSE_GRACE);
        return;
    }
    bool due = false;
    if (detached && away_ms >= policy->holder_grace_ms &&
        (session->object.flags & FLAG_HOLDER_GRACE_OVER) == 0) {
        session->object.flags |= FLAG_HOLDER_GRACE_OVER;
        dirty_mark(r, OBJECT_SESSION, s);
        election_session_changed(a, s);
        due = true;
    }
    due = election_session_due(a, s) || due;
    election_session_schedule(r, s);
    if (!due) {
        apply_refuse(a, BATON_CONFLICT, REASON_NOT_DUE, 0);
    }
}
