#include "session/election/former.h"
#include "session/election/settle.h"
#include "session/emit.h"
#include "session/handover/record.h"
#include "session/partition/partitions.h"
#include "session/partition/shares.h"

/* Grants, vacancies and new hand-offs in one entry. */
#define STEPS_MAX 64u
/* A group has so many hand-offs at a time, or one for each so many partitions.
 * A newcomer among 64 or more workers then gets its share in one round. */
#define MOVING_MIN          4u
#define PARTITIONS_PER_MOVE 64u
/* While the cluster's states are scarce, a successor has this long to fetch its
 * own. The group's further hand-offs pause for that. */
#define STATE_BRIEF_MS 3000u
#define STATE_PAUSE_MS 250u

/* 0: the shares are settled. */
static void balance_at(struct registry *r, struct scope_ref workers,
                       uint64_t at_ms)
{
    struct scope *scope = scope_at(r, workers);
    scope_extra_need(r, scope)->deadline_ms = at_ms;
    scope_extra_trim(r, scope);
    dirty_scope(r, workers);
    scope_schedule(r, workers);
}

void partitions_unsettle(struct apply *a, pool_index group)
{
    balance_at(a->r, partitions_workers(a->r, group), max_u64(a->time_ms, 1));
}

/* --- one partition -------------------------------------------------------- */

/* Grants the partition, or vacates it if `to` is 0. */
static void give(struct apply *a, struct scope_ref ref, const struct grant *g)
{
    struct registry *r = a->r;
    if (scope_at(r, ref)->phase != PHASE_IDLE) {
        handoff_clear(a, ref);
    }
    if (g->to != 0) {
        scope_grant(a, ref, g);
    } else {
        scope_vacate(a, ref, g);
    }
    scope_schedule(r, ref);
}

static void ask_to_yield(struct apply *a, struct scope_ref ref, pool_index to)
{
    struct registry *r = a->r;
    struct scope *scope = scope_at(r, ref);
    struct scope_extra *extra = scope_extra_need(r, scope);
    scope->phase = PHASE_YIELDING;
    scope->backup = to;
    extra->offer = a->index;
    extra->deadline_ms = a->time_ms + handoff_yield_ms(r, ref);
    dirty_scope(r, ref);
    scope_schedule(r, ref);
    struct event *e = emit_scope(a, EVENT_PARTITION_CHANGED, ref);
    e->deadline_ms = extra->deadline_ms;
    e->state_bytes = state_record_received(r, ref).n;
}

/* A hand-off never fails, because the holder has stopped by now. Without its
 * successor, the partition keeps the state for any other worker. */
void partition_pass(struct apply *a, struct scope_ref ref, enum cause cause,
                    struct bytes state)
{
    const pool_index to = scope_at(a->r, ref)->backup;
    const struct grant g = {.to = to != 0 && shares_is_fit(a->r, to) ? to : 0,
                            .reason = GRANT_HANDOFF,
                            .cause = cause,
                            .state = state};
    give(a, ref, &g);
    partitions_unsettle(a, ref.group);
}

/* Finds a worker for a partition that is vacant, or whose holder can't keep it.
 * Returns false if nothing changed. */
static bool fill(struct apply *a, struct shares *shares, struct scope_ref ref)
{
    const struct registry *r = a->r;
    const struct scope *scope = scope_at(r, ref);
    struct grant g = {.reason = scope->epoch == 0
                                    ? GRANT_FIRST
                                    : (enum grant_reason)scope->reason};
    if (scope->holder == 0 ? shares->takers_n == 0
                           : shares_of(r, shares, scope->holder)->keeps) {
        return false;
    }
    if (scope->holder != 0) {
        const bool gone = (session_at(r, scope->holder)->object.flags &
                           FLAG_HOLDER_GRACE_OVER) != 0;
        g.reason = gone ? GRANT_SUCCESSION : GRANT_DEMOTION;
        g.cause = gone ? CAUSE_GRACE : CAUSE_NONE;
    }
    struct share *to = NULL;
    if (shares_owner(scope) != 0) {
        to = shares_of(r, shares, shares_owner(scope));
        to->n--;
    }
    if (to == NULL || !share_lacks(to)) {
        to = shares_next(shares);
    }
    if (to != NULL) {
        to->n++;
        g.to = to->worker;
    }
    shares->moving_n -= scope->phase != PHASE_IDLE;
    give(a, ref, &g);
    return true;
}

bool partition_has_successor(const struct registry *r, struct scope_ref ref)
{
    const pool_index holder = scope_at(r, ref)->holder;
    pool_index w = device_at(r, session_at(r, holder)->device)->sessions;
    while (w != 0 && (w == holder || !shares_is_fit(r, w))) {
        w = session_at(r, w)->next;
    }
    return w != 0;
}

void partition_take(struct apply *a, struct scope_ref ref)
{
    struct shares shares;
    shares_compute(a->r, partitions_workers(a->r, ref.group), &shares);
    a->out->compared_n += shares.partitions_n + shares.n;
    const bool taken = fill(a, &shares, ref);
    ASSERT(taken);
    partitions_unsettle(a, ref.group);
}

/* --- all of them ---------------------------------------------------------- */

/* Returns the share of the partition's holder if that has too many, and can
 * hand this one over; else NULL. */
static struct share *surplus_of(const struct apply *a, struct shares *shares,
                                const struct scope *scope)
{
    if (scope->holder == 0 || scope->phase != PHASE_IDLE ||
        scope->epoch == a->index) {
        return NULL;
    }
    struct share *s = shares_of(a->r, shares, scope->holder);
    return s->attached && s->n > s->target ? s : NULL;
}

static bool states_are_scarce(const struct registry *r)
{
    const uint64_t max = capacity_max(r, CAPACITY_STATES);
    return r->states.live > max - max / 4;
}

/* One group could use up the cluster's states, so its older ones give way to
 * its next hand-offs. Returns false if those must pause. The states of other
 * groups never cause that, or a tenant could stop everybody's hand-offs. */
static bool make_space(struct apply *a, pool_index group)
{
    struct registry *r = a->r;
    bool keeps_any = false;
    for (pool_index p = partitions_first(r, group);
         p != 0 && states_are_scarce(r); p = device_at(r, p)->next) {
        const struct scope_ref ref = {group, p};
        const struct scope *scope = scope_at(r, ref);
        if (scope_state_bytes(r, scope) == 0) {
            continue;
        }
        if (scope->phase == PHASE_IDLE &&
            scope->granted_ms + STATE_BRIEF_MS <= a->time_ms) {
            state_record_evict(r, ref);
            scope_schedule(r, ref);
        } else {
            keeps_any = true;
        }
    }
    return !keeps_any || !states_are_scarce(r);
}

/* Begins hand-offs. Returns when to go on; 0: after the next change. */
static uint64_t even_out(struct apply *a, struct shares *shares,
                         pool_index group, uint32_t steps_n)
{
    const struct registry *r = a->r;
    const uint64_t moving_max =
        max_u64(MOVING_MIN, shares->partitions_n / PARTITIONS_PER_MOVE);
    bool has_space = false;
    for (pool_index p = partitions_first(r, group);
         p != 0 && shares->moving_n < moving_max; p = device_at(r, p)->next) {
        const struct scope_ref ref = {group, p};
        struct share *from = surplus_of(a, shares, scope_at(r, ref));
        if (from == NULL) {
            continue;
        }
        struct share *to = shares_next(shares);
        if (to == NULL || !share_lacks(to)) {
            break;
        }
        if (steps_n++ == STEPS_MAX) {
            return a->time_ms;
        }
        has_space = has_space || make_space(a, group);
        if (!has_space) {
            return a->time_ms + STATE_PAUSE_MS;
        }
        from->n--;
        to->n++;
        if (former_runs(r, scope_at(r, ref))) {
            /* The holder hasn't begun, so it has nothing to hand over. */
            const struct grant g = {.to = to->worker, .reason = GRANT_HANDOFF};
            give(a, ref, &g);
        } else {
            ask_to_yield(a, ref, to->worker);
            shares->moving_n++;
        }
    }
    return 0;
}

void partitions_balance(struct apply *a, struct scope_ref workers)
{
    struct registry *r = a->r;
    struct shares shares;
    uint32_t steps_n = 0;
    shares_compute(r, workers, &shares);
    pool_index p = partitions_first(r, workers.group);
    for (; p != 0 && steps_n < STEPS_MAX; p = device_at(r, p)->next) {
        const struct scope_ref ref = {workers.group, p};
        former_shorten(a, ref);
        steps_n += fill(a, &shares, ref);
    }
    balance_at(r, workers,
               p != 0 ? a->time_ms
                      : even_out(a, &shares, workers.group, steps_n));
    a->out->compared_n += shares.partitions_n + shares.n;
}

/* --- workers that end ----------------------------------------------------- */

static bool is_gone(const struct registry *r, pool_index worker, uint16_t flag)
{
    return worker != 0 && (session_at(r, worker)->object.flags & flag) != 0;
}

/* Searches from the end, where the workers of the current group are. */
static struct vacated *find_vacated(struct registry_out *out, uint64_t session)
{
    for (uint32_t i = out->vacated_n; i > 0; i--) {
        if (out->vacated[i - 1].session == session) {
            return &out->vacated[i - 1];
        }
    }
    return NULL;
}

/* A worker's partitions come in the order of their numbers. */
static struct vacated *note_vacated(struct registry_out *out, uint64_t session,
                                    uint32_t number)
{
    struct vacated *v = find_vacated(out, session);
    if (v == NULL) {
        ASSERT(out->vacated_n < SWEEP_MAX); /* an entry ends no more sessions */
        v = &out->vacated[out->vacated_n++];
        *v = (struct vacated){.session = session};
    }
    ASSERT(number < PARTITIONS_MAX);
    ASSERT(v->set_n <= number / 8 + 1);
    v->set[number / 8] |= (uint8_t)(1u << number % 8);
    v->set_n = number / 8 + 1;
    return v;
}

void partitions_describe_end(const struct apply *a, struct event *closed)
{
    const struct vacated *v = find_vacated(a->out, closed->session);
    if (v != NULL) {
        closed->vacated = (struct bytes){v->set, v->set_n};
        closed->outcome.states_abandoned = (uint16_t)v->abandoned_n;
    }
}

/* Vacates the group's partitions whose holders have the flag. */
static void release(struct apply *a, pool_index group, uint16_t flag)
{
    struct registry *r = a->r;
    const struct grant g = {.reason = GRANT_SUCCESSION};
    for (pool_index p = partitions_first(r, group); p != 0;
         p = device_at(r, p)->next) {
        const struct scope_ref ref = {group, p};
        struct scope *scope = scope_at(r, ref);
        const pool_index meant =
            is_gone(r, scope->backup, flag) ? 0 : scope->backup;
        if (is_gone(r, scope->holder, flag)) {
            struct vacated *v = note_vacated(a->out, scope->holder_session,
                                             device_at(r, p)->number);
            if (scope->phase != PHASE_IDLE) {
                handoff_clear(a, ref);
            }
            v->abandoned_n += scope_release(a, ref, &g).abandoned;
            scope_schedule(r, ref);
        }
        if (scope->backup != meant) {
            scope->backup = meant;
            dirty_scope(r, ref);
        }
        former_shorten(a, ref);
        a->out->compared_n++;
    }
    partitions_unsettle(a, group);
}

void partitions_leave(struct apply *a, const pool_index *sessions, uint32_t n)
{
    const struct registry *r = a->r;
    for (uint32_t i = 0; i < n; i++) {
        const struct session *s = session_at(r, sessions[i]);
        bool is_first = session_is_worker(s);
        for (uint32_t k = 0; is_first && k < i; k++) {
            is_first = session_at(r, sessions[k])->device != s->device;
        }
        if (is_first) {
            release(a, device_at(r, s->device)->group,
                    (s->object.flags & FLAG_DELETED) != 0
                        ? FLAG_DELETED
                        : FLAG_HOLDER_GRACE_OVER);
        }
    }
}

void partitions_bequeath(struct apply *a, pool_index old, pool_index heir)
{
    struct registry *r = a->r;
    const pool_index group = device_at(r, session_at(r, old)->device)->group;
    for (pool_index p = partitions_first(r, group); p != 0;
         p = device_at(r, p)->next) {
        struct scope *scope = &device_at(r, p)->scope;
        if (shares_owner(scope) == old) {
            scope->backup = heir;
            dirty_mark(r, OBJECT_DEVICE, p);
        }
    }
}
