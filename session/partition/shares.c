#include "session/partition/shares.h"

#include "util/heap.h"

/* Dealing can move half of a group at a join, which only a small one affords.
 */
#define SMALL_GROUP_MAX 16u

static bool is_demoted(const struct registry *r, pool_index worker)
{
    return session_extra(r, session_at(r, worker))->demoted_until_ms != 0;
}

bool shares_is_fit(const struct registry *r, pool_index worker)
{
    const struct session *s = session_at(r, worker);
    return (s->object.flags & FLAG_DETACHED) == 0 && !is_demoted(r, worker) &&
           session_extra(r, s)->worker.weight > 0;
}

static bool takes(const struct share *s)
{
    return s->attached && s->weight > 0;
}

bool share_lacks(const struct share *s)
{
    return takes(s) && s->n < s->target;
}

struct share *shares_of(const struct registry *r, struct shares *shares,
                        pool_index worker)
{
    const uint32_t at = session_extra(r, session_at(r, worker))->share_at;
    ASSERT(at < shares->n && shares->all[at].worker == worker);
    return &shares->all[at];
}

pool_index shares_owner(const struct scope *partition)
{
    return partition->holder != 0 && partition->phase == PHASE_IDLE
               ? partition->holder
               : partition->backup;
}

/* Returns the sum of the weights. */
static uint64_t list_workers(struct registry *r, pool_index first,
                             struct shares *out)
{
    bool any_fit = false;
    uint64_t weights = 0;
    for (pool_index w = first; w != 0 && !any_fit; w = session_at(r, w)->next) {
        any_fit = shares_is_fit(r, w);
    }
    for (pool_index w = first; w != 0; w = session_at(r, w)->next) {
        struct session *s = session_at(r, w);
        struct session_extra *extra = session_extra_need(r, s);
        const bool keeps = (s->object.flags & FLAG_HOLDER_GRACE_OVER) == 0 &&
                           !(any_fit && is_demoted(r, w));
        ASSERT(out->n < WORKERS_MAX);
        extra->share_at = (uint16_t)out->n;
        struct share *share = &out->all[out->n++];
        *share =
            (struct share){.id = s->id,
                           .worker = w,
                           .weight = keeps ? extra->worker.weight : 0,
                           .keeps = keeps,
                           .attached = (s->object.flags & FLAG_DETACHED) == 0};
        weights += share->weight;
        out->takers_n += takes(share);
    }
    return weights;
}

static void set_targets(const struct registry *r, struct shares *shares,
                        uint64_t weights)
{
    struct heap_item items[WORKERS_MAX + 1];
    struct heap order = {.items = items, .size = countof(items)};
    uint32_t left = shares->partitions_n;
    for (struct share *s = shares->all; s < shares->all + shares->n; s++) {
        const uint64_t exact = (uint64_t)shares->partitions_n * s->weight;
        const uint64_t fraction = exact % weights;
        s->target = (uint32_t)(exact / weights);
        left -= s->target;
        if (fraction != 0) {
            const uint64_t rank = (s->n > s->target ? 1 : 2) * weights;
            heap_set(&order, (struct heap_item){rank - fraction, s->id, NULL});
        }
    }
    for (; left > 0; left--) {
        struct heap_item first;
        const bool taken = heap_take(&order, UINT64_MAX, &first);
        ASSERT(taken); /* the fractions add up to `left` */
        shares_of(r, shares, find_session(r, first.id))->target++;
    }
}

static const struct session_extra *extra_of(const struct registry *r,
                                            const struct share *s)
{
    return session_extra(r, session_at(r, s->worker));
}

/* Deals a small group's partitions out (shares.h). Returns false, and sets no
 * target, for any other group. */
static bool deal_targets(const struct registry *r, struct shares *shares)
{
    struct heap_item items[WORKERS_MAX + 1];
    struct heap order = {.items = items, .size = countof(items)};
    const uint32_t n = shares->partitions_n;
    uint32_t weight = 0;
    for (const struct share *s = shares->all; s < shares->all + shares->n;
         s++) {
        const uint32_t process = extra_of(r, s)->process;
        if (s->weight == 0) {
            continue;
        }
        if (n > SMALL_GROUP_MAX || process == 0 ||
            (weight != 0 && s->weight != weight)) {
            return false;
        }
        weight = s->weight;
        heap_set(&order, (struct heap_item){process, s->id, NULL});
    }
    const uint32_t workers_n = order.n;
    if (n >= 2 * workers_n) {
        return false;
    }
    struct heap_item next;
    for (uint32_t i = 0; heap_take(&order, UINT64_MAX, &next); i++) {
        struct share *s = shares_of(r, shares, find_session(r, next.id));
        const uint32_t first = extra_of(r, s)->rotation % workers_n;
        const uint32_t turn = (i + workers_n - first) % workers_n;
        s->target = n / workers_n + (turn < n % workers_n);
    }
    return true;
}

void shares_compute(struct registry *r, struct scope_ref workers,
                    struct shares *out)
{
    out->n = 0;
    out->takers_n = 0;
    out->partitions_n = 0;
    out->moving_n = 0;
    const uint64_t weights =
        list_workers(r, device_at(r, workers.device)->sessions, out);
    for (pool_index p = partitions_first(r, workers.group); p != 0;
         p = device_at(r, p)->next) {
        const struct scope *scope = &device_at(r, p)->scope;
        out->partitions_n++;
        out->moving_n += scope->phase != PHASE_IDLE;
        if (shares_owner(scope) != 0) {
            shares_of(r, out, shares_owner(scope))->n++;
        }
    }
    if (weights > 0 && !deal_targets(r, out)) {
        set_targets(r, out, weights);
    }
}

static bool comes_before(const struct share *x, const struct share *y)
{
    if (share_lacks(x) != share_lacks(y)) {
        return share_lacks(x);
    }
    /* Compares (n + 1) / weight. */
    const uint32_t load_x = (x->n + 1) * y->weight;
    const uint32_t load_y = (y->n + 1) * x->weight;
    return load_x != load_y ? load_x < load_y : x->id < y->id;
}

struct share *shares_next(struct shares *shares)
{
    struct share *best = NULL;
    for (uint32_t i = 0; shares->takers_n > 0 && i < shares->n; i++) {
        struct share *s = &shares->all[i];
        if (takes(s) && (best == NULL || comes_before(s, best))) {
            best = s;
        }
    }
    return best;
}
