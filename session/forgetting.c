#include "session/forgetting.h"

#include <string.h>

#include "session/capacity/capacity.h"
#include "session/check.h"
#include "session/commands.h"
#include "session/due.h"
#include "session/election/election.h"
#include "session/emit.h"
#include "session/namespaces.h"
#include "session/shared/family.h"
#include "session/shared/order.h"
#include "session/shared/shared.h"
#include "session/shared/tally.h"
#include "session/table/find.h"
#include "session/table/spelling.h"

/* One step of the search for reservations looks at so many sessions. That
 * takes about as long as closing SWEEP_MAX. */
#define SEARCH_MAX 16384u

static struct bytes name_of(const struct registry *r, pool_index namespace_)
{
    return name_get(&r->names, namespace_at(r, namespace_)->name);
}

/* Returns the namespace if it is being erased; else 0. */
static pool_index find_forgetting(const struct registry *r, const char *name)
{
    const pool_index s =
        check_name(name) ? find_namespace(r, check_bytes(name)) : 0;
    return s != 0 && namespace_at(r, s)->forgetting.began != 0 ? s : 0;
}

/* Each step sets a new deadline, so that all older ones go first. */
static void schedule(struct registry *r, pool_index namespace_)
{
    due_set(r, DUE_FORGETTING, namespace_, r->time_ms);
}

/* --- the beginning -------------------------------------------------------- */

enum baton_status forgetting_check_command(const Pb__Command *command,
                                           uint32_t *out_reason,
                                           int64_t *out_detail)
{
    (void)out_detail;
    if (!check_name(command->forget_namespace->namespace_)) {
        *out_reason = REASON_NAMESPACE;
        return BATON_INVALID;
    }
    return BATON_OK;
}

void forgetting_loaded(struct registry *r, pool_index namespace_)
{
    ASSERT(namespace_at(r, namespace_)->forgetting.began != 0);
    r->forgetting_n++;
    schedule(r, namespace_);
}

/* Shared data and the history need no namespace object, but the erasure does. A
 * lowered namespaces_max doesn't stop it. */
void forgetting_begin(struct apply *a, const Pb__Command *command)
{
    const Pb__ForgetNamespace *c = command->forget_namespace;
    struct registry *r = a->r;
    const uint64_t max = r->limits.namespaces_n / 2;
    pool_index s = find_namespace(r, check_bytes(c->namespace_));
    if (s == 0 && r->objects_n[OBJECT_NAMESPACE] >= max) {
        apply_refuse(a, BATON_LIMIT, REASON_NAMESPACES_CLUSTER, (int64_t)max);
        return;
    }
    s = s != 0 ? s : make_namespace(r, a->index, check_bytes(c->namespace_));
    struct forgetting *f = &namespace_at(r, s)->forgetting;
    if (f->began == 0) {
        *f = (struct forgetting){.began = a->index, .keep_quota = true};
        forgetting_loaded(r, s);
    }
    f->keep_quota = f->keep_quota && c->keep_quota;
    dirty_mark(r, OBJECT_NAMESPACE, s);
    a->out->reply.id = f->began;
}

bool forgetting_refuses(struct apply *a, const Pb__Command *command)
{
    struct asked asked;
    (void)asked_of_command(command, &asked);
    const bool refused =
        (asked.makes &&
         find_forgetting(a->r, asked.parts[ASKED_NAMESPACE]) != 0) ||
        (command->op_case == PB__COMMAND__OP_OPEN_SESSION &&
         find_forgetting(a->r, command->open_session->parent_namespace) != 0);
    if (refused) {
        apply_refuse(a, BATON_LIMIT, REASON_FORGETTING, 0);
    }
    return refused;
}

/* --- reservations --------------------------------------------------------- */

/* Finds sessions whose parent is in the namespace, by a walk over the pool. */
struct reservation_search {
    uint64_t digest;
    pool_index at; /* the next one to look at */
    pool_index end;
    bool last; /* no index from `end` on is in use */
};

static struct reservation_search search_of(const struct registry *r,
                                           pool_index namespace_)
{
    const pool_index from = namespace_at(r, namespace_)->forgetting.search_from;
    const bool any = find_namespace(r, check_bytes(CLAIMS_NAMESPACE)) != 0;
    const pool_index high = any ? r->pools[OBJECT_SESSION].high : 0;
    return (struct reservation_search){
        .digest = digest_namespace(name_of(r, namespace_)),
        .at = (pool_index)max_u64(from, 1),
        .end = (pool_index)min_u64((uint64_t)from + SEARCH_MAX, high) + 1,
        .last = (uint64_t)from + SEARCH_MAX >= high};
}

/* Stops at the next such session. False: at the end. */
static bool search_on(const struct registry *r, struct reservation_search *s)
{
    while (s->at < s->end &&
           parents_of(r, session_at(r, s->at)).namespace_ != s->digest) {
        s->at++;
    }
    return s->at < s->end;
}

/* --- a step --------------------------------------------------------------- */

/* Skips sessions that ended meanwhile. */
static uint32_t sessions_named(const struct registry *r, pool_index namespace_,
                               const Pb__SweepNamespace *c,
                               pool_index out[SWEEP_MAX])
{
    uint32_t n = 0;
    for (size_t i = 0; i < c->n_sessions; i++) {
        const pool_index s = find_session(r, c->sessions[i]);
        bool meant =
            s != 0 && (session_namespace(r, s) == namespace_at(r, namespace_) ||
                       parents_of(r, session_at(r, s)).namespace_ ==
                           digest_namespace(name_of(r, namespace_)));
        for (uint32_t k = 0; k < n; k++) {
            meant = meant && out[k] != s;
        }
        if (meant) {
            out[n++] = s;
        }
    }
    return n;
}

static void end(struct apply *a, pool_index s)
{
    struct registry *r = a->r;
    struct namespace_ *ns = namespace_at(r, s);
    struct event *e = emit_session(a, EVENT_NAMESPACE_FORGOTTEN, 0);
    e->namespace_name = name_of(r, s);
    e->namespace_index = s;
    e->parent.head = digest_namespace(e->namespace_name);
    order_forget_namespace(a, e->namespace_name);
    due_set(r, DUE_FORGETTING, s, UINT64_MAX);
    due_set(r, DUE_NAMESPACE, s, UINT64_MAX);
    policy_default(&ns->policy);
    if (!ns->forgetting.keep_quota) {
        ns->quota = (struct quota){{0}};
    }
    ns->policy_version = 0;
    ns->rescoring = false;
    ns->forgetting = (struct forgetting){.began = 0};
    r->forgetting_n--;
    dirty_mark(r, OBJECT_NAMESPACE, s);
    remove_namespace_if_empty(r, s);
}

void forgetting_sweep(struct apply *a, const Pb__Command *command)
{
    const Pb__SweepNamespace *c = command->sweep_namespace;
    struct registry *r = a->r;
    pool_index sessions[SWEEP_MAX];
    const pool_index s = find_forgetting(r, c->namespace_);
    if (s == 0 || namespace_at(r, s)->forgetting.began != c->began) {
        apply_refuse(a, BATON_CONFLICT, REASON_NOT_DUE, 0);
        return;
    }
    if (c->n_sessions > SWEEP_MAX) {
        apply_refuse(a, BATON_INVALID, REASON_SESSION, SWEEP_MAX);
        return;
    }
    const uint32_t n = sessions_named(r, s, c, sessions);
    a->out->reply.detail = n;
    sessions_close(a, sessions, n, CAUSE_FORGOTTEN);
    schedule(r, s);
    if (check_name(c->group)) {
        shared_forget_part(a, name_of(r, s), check_bytes(c->group));
    } else if (c->done && namespace_at(r, s)->groups_n == 0 &&
               tally_of(r, name_of(r, s))->groups.n == 0) {
        end(a, s);
    } else {
        struct reservation_search search = search_of(r, s);
        (void)search_on(r, &search);
        namespace_at(r, s)->forgetting.search_from = search.at;
    }
}

/* --- the Raft leader's commands ------------------------------------------- */

struct sweep_batch {
    const struct registry *r;
    pool_index namespace_;
    struct due_space space;
    uint32_t n;
    uint32_t work; /* in sessions */
    uint32_t work_max;
};

/* Adds a command with space for so many sessions. NULL: the batch is full. */
static Pb__SweepNamespace *step_add(struct sweep_batch *s, const char *group,
                                    uint32_t sessions_max)
{
    if (s->n == s->space.max || s->work >= s->work_max) {
        return NULL;
    }
    const size_t group_n = strlen(group) + 1;
    Pb__SweepNamespace *m = arena_alloc(s->space.arena, sizeof *m);
    uint64_t *ids = arena_alloc(s->space.arena, sessions_max * sizeof *ids);
    char *name = arena_alloc(s->space.arena, group_n);
    if (m == NULL || ids == NULL || name == NULL) {
        return NULL;
    }
    pb__sweep_namespace__init(m);
    m->namespace_ = (char *)(uintptr_t)name_of(s->r, s->namespace_).data;
    m->began = namespace_at(s->r, s->namespace_)->forgetting.began;
    m->group = memcpy(name, group, group_n);
    m->sessions = ids;
    Pb__Command *c = &s->space.commands[s->n++];
    pb__command__init(c);
    c->version = COMMAND_VERSION;
    c->op_case = PB__COMMAND__OP_SWEEP_NAMESPACE;
    c->sweep_namespace = m;
    s->work++;
    return m;
}

/* Returns false if the batch is full. */
static bool add_group(struct sweep_batch *s, pool_index group)
{
    const struct registry *r = s->r;
    const struct bytes name = name_get(&r->names, group_at(r, group)->name);
    struct shared_place p;
    place_find(r, name_of(r, s->namespace_), name, &p);
    pool_index at = family_next_own(r, group, 0);
    while (at != 0) {
        Pb__SweepNamespace *m = step_add(s, (const char *)name.data, SWEEP_MAX);
        if (m == NULL) {
            return false;
        }
        for (; at != 0 && m->n_sessions < SWEEP_MAX;
             at = family_next_own(r, group, at)) {
            m->sessions[m->n_sessions++] = session_at(r, at)->id;
        }
        s->work += (uint32_t)m->n_sessions;
    }
    s->work += p.group_data == 0 ? 0 : shared_erase_work(r, p.group_data);
    return true;
}

/* A group whose own Forget runs is left to that. */
static void add_group_data(struct sweep_batch *s)
{
    const struct registry *r = s->r;
    char names[GROUP_DATA_NAME_BYTES_MAX + 1];
    for (pool_index at = tally_of(r, name_of(r, s->namespace_))->groups.first;
         at != 0; at = record_at(r, at)->next) {
        if (group_data_at(r, at)->forgetting != 0) {
            continue;
        }
        if (step_add(s, group_data_names(r, at, names), 1) == NULL) {
            return;
        }
        s->work += shared_erase_work(r, at);
    }
}

static void add_reservations(struct sweep_batch *s)
{
    struct reservation_search search = search_of(s->r, s->namespace_);
    Pb__SweepNamespace *m = step_add(s, "", SWEEP_MAX);
    if (m == NULL) {
        return;
    }
    while (search_on(s->r, &search) && m->n_sessions < SWEEP_MAX) {
        m->sessions[m->n_sessions++] = session_at(s->r, search.at++)->id;
    }
    /* The last step closes none, so that its event is alone. */
    m->done = search.last && m->n_sessions == 0;
    s->work += SWEEP_MAX;
}

uint32_t forgetting_due(const struct registry *r, pool_index namespace_,
                        struct due_space space, uint32_t *inout_work)
{
    struct sweep_batch s = {r, namespace_, space, 0, 0, *inout_work};
    pool_index group = namespace_at(r, namespace_)->groups;
    ASSERT(space.max > 0 && s.work_max > 0);
    if (group == 0) {
        add_group_data(&s);
    }
    while (group != 0 && add_group(&s, group)) {
        group = group_at(r, group)->next;
    }
    if (s.n == 0 && group == 0) {
        add_reservations(&s);
    }
    *inout_work = s.work;
    return s.n;
}

/* --- reading -------------------------------------------------------------- */

void registry_forgetting(const struct registry *r, const char *namespace_name,
                         Pb__PolicyRow *out)
{
    const pool_index s = find_forgetting(r, namespace_name);
    if (s != 0) {
        out->forgetting = namespace_at(r, s)->forgetting.began;
        out->groups_left = namespace_at(r, s)->groups_n;
        out->shelves_left = tally_of(r, name_of(r, s))->groups.n;
    }
}
