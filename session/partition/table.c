#include "session/check.h"
#include "session/due.h"
#include "session/election/former.h"
#include "session/election/settle.h"
#include "session/partition/partitions.h"
#include "session/table/remnants.h"

static pool_index find_partition(const struct registry *r, pool_index group,
                                 uint32_t number)
{
    char name[PARTITION_NAME_BYTES];
    return find_device(r, group, partition_name(number, name));
}

pool_index partitions_first(const struct registry *r, pool_index group)
{
    const pool_index first = find_partition(r, group, 0);
    ASSERT(scope_is_partition(r, (struct scope_ref){group, first}));
    return first;
}

struct scope_ref partitions_workers(const struct registry *r, pool_index group)
{
    const struct scope_ref ref = {
        group, find_device(r, group, check_bytes(WORKERS_DEVICE))};
    ASSERT(scope_is_workers(r, ref));
    return ref;
}

static struct reply refusal(enum baton_status status, uint32_t reason,
                            uint64_t detail)
{
    return (struct reply){
        .status = status, .reason = reason, .detail = (int64_t)detail};
}

/* True if a device has the name of one of the first `n` partitions. */
static bool has_namesake(const struct registry *r, pool_index group, uint32_t n)
{
    uint32_t i = 0;
    while (i < n && find_partition(r, group, i) == 0) {
        i++;
    }
    return i < n;
}

struct reply partitions_refusal(const struct registry *r,
                                struct scope_ref place, uint32_t n)
{
    const pool_index other =
        place.device == 0 ? 0 : device_at(r, place.device)->sessions;
    if (scope_is_partition(r, place) ||
        (other != 0 ? scope_is_workers(r, place) != (n != 0)
                    : has_namesake(r, place.group, n))) {
        return refusal(BATON_INVALID, REASON_PARTITION_NAME, 0);
    }
    if (n == 0 || other == 0) {
        return refusal(BATON_OK, REASON_NONE, 0);
    }
    const uint32_t agreed =
        session_extra(r, session_at(r, other))->worker.partitions_n;
    return n == agreed
               ? refusal(BATON_OK, REASON_NONE, 0)
               : refusal(BATON_CONFLICT, REASON_PARTITION_COUNT, agreed);
}

void partitions_join(struct registry *r, pool_index session,
                     struct worker worker)
{
    struct session *s = session_at(r, session);
    struct device *d = device_at(r, s->device);
    ASSERT(worker.partitions_n > 0);
    s->object.flags |= FLAG_WORKER;
    session_extra_need(r, s)->worker = worker;
    if ((d->object.flags & FLAG_WORKER) != 0) {
        return;
    }
    ASSERT(d->sessions_n == 1);
    d->object.flags |= FLAG_WORKER;
    pool_index last = 0;
    for (uint32_t i = 0; i < worker.partitions_n; i++) {
        const pool_index made = make_partition(r, s->device, i);
        if (last != 0) {
            device_at(r, last)->next = made;
        }
        last = made;
    }
}

/* All waits become one remnant, because thousands would displace those of other
 * groups. */
void partitions_remove(struct apply *a, struct scope_ref workers)
{
    struct registry *r = a->r;
    struct former all = {.until_ms = 0};
    pool_index next = 0;
    for (pool_index p = partitions_first(r, workers.group); p != 0; p = next) {
        struct scope *scope = &device_at(r, p)->scope;
        ASSERT(scope->holder == 0 && scope->backup == 0);
        if (former_runs(r, scope)) {
            remnants_cover(r, &all, &scope_extra(r, scope)->former);
        }
        scope_extra_drop(r, scope);
        due_set(r, DUE_DEVICE, p, UINT64_MAX);
        next = device_at(r, p)->next;
        remove_partition(r, p);
        a->out->compared_n++;
    }
    if (all.until_ms > a->time_ms) {
        remnants_add(r, workers, &all);
    }
}

/* --- invariants ----------------------------------------------------------- */

static bool is_worker_of(const struct registry *r, pool_index group,
                         pool_index session)
{
    const struct session *s = session_at(r, session);
    return session_is_worker(s) && (s->object.flags & FLAG_DELETED) == 0 &&
           device_at(r, s->device)->group == group;
}

void partition_check(const struct registry *r, struct scope_ref ref)
{
    const struct device *d = device_at(r, ref.device);
    const struct scope *scope = &d->scope;
    const struct scope_extra *e = scope_extra(r, scope);
    ASSERT(d->sessions_n == 0);
    ASSERT(find_partition(r, ref.group, d->number) == ref.device);
    ASSERT(d->born ==
           device_at(r, partitions_workers(r, ref.group).device)->born);
    ASSERT(scope->epoch <= r->applied);
    ASSERT(scope->holder_session == scope_session(r, ref, scope->holder));
    ASSERT(scope->backup == 0 || is_worker_of(r, ref.group, scope->backup));
    if (scope->holder != 0) {
        ASSERT(is_worker_of(r, ref.group, scope->holder));
        ASSERT(scope->epoch > scope->previous_epoch);
        ASSERT(scope->backup != scope->holder);
        ASSERT(scope->backup == 0 || scope->phase == PHASE_YIELDING);
    }
    if (scope->phase != PHASE_IDLE) {
        ASSERT(scope->phase == PHASE_YIELDING && scope->holder != 0);
        ASSERT(e != NULL && e->offer > scope->epoch);
        ASSERT(!former_runs(r, scope)); /* a waiting holder has no work */
    }
    if (e != NULL && e->state.blob != 0) {
        /* A worker that is about to close leaves states for the next holder. */
        ASSERT(e->state.reader_epoch == 0 ||
               (scope->holder != 0 && e->state.reader_epoch == scope->epoch));
    }
    ASSERT(heap_at(&r->scopes_due, scope->heap_at) == scope_due_ms(r, ref));
}

void partitions_check(const struct registry *r, struct scope_ref workers)
{
    const struct device *d = device_at(r, workers.device);
    uint32_t n = 0;
    for (pool_index p = partitions_first(r, workers.group); p != 0;
         p = device_at(r, p)->next) {
        ASSERT(device_at(r, p)->number == n);
        n++;
    }
    ASSERT(d->scope.epoch == 0);
    ASSERT(d->sessions_n <= WORKERS_MAX);
    for (pool_index s = d->sessions; s != 0; s = session_at(r, s)->next) {
        ASSERT(is_worker_of(r, workers.group, s));
        ASSERT(session_extra(r, session_at(r, s))->worker.partitions_n == n);
    }
}
