#include "session/capacity/offer.h"

#include "session/access/records.h"
#include "session/access/revoked.h"
#include "session/shared/layout.h"
#include "session/shared/usage.h"
#include "session/table/extras.h"
#include "session/table/state.h"

#define PARTS_MAX 17
/* Divisors of a node's bytes. */
#define SPARE_SHARE 8u
#define KEPT_SHARE  16u
/* Each part has this much for itself, whatever the others have touched. */
#define FLOOR_SHARE 512u
/* The most that waits for dedup records and revocations, which no offer
 * limits. */
#define UNLIMITED_SHARE 16u
/* Hand-offs keep their states on the fullest node. These few fit its margin. */
#define STATES_MIN 64u
/* An object's entries in a hash table and a heap. */
#define INDEX_BYTES (2 * sizeof(pool_index) + sizeof(struct heap_item))
/* A lease in the node's table of deadlines. */
#define DEADLINE_BYTES 64u
/* The least step of a limit, in units of its kind. */
#define STEP_OBJECTS 8u
#define STEP_BYTES   (64u << 10)

/* A pool, with all that its objects may need later: an election can't be
 * refused an extra. */
struct offer_part {
    enum capacity_kind kind;
    uint64_t item_bytes;
    uint64_t live;
    uint64_t high;
    /* So many units of the kind take so many items. */
    uint32_t units_n;
    uint32_t items_n;
    bool either; /* a unit takes only one of its kind's parts with this mark */
};

struct offer_parts {
    struct offer_part all[PARTS_MAX];
    uint32_t n;
};

/* A way to count the parts against a budget. */
struct offer_tally {
    const struct offer_parts *parts;
    uint64_t floor_bytes;
    bool touched; /* items count up to `high` */
};

static struct offer_part *add_part(struct offer_parts *parts,
                                   enum capacity_kind kind,
                                   const struct pool *pool, size_t more_bytes)
{
    ASSERT(parts->n < PARTS_MAX);
    struct offer_part *p = &parts->all[parts->n++];
    *p = (struct offer_part){.kind = kind,
                             .item_bytes = pool->item_bytes + more_bytes,
                             .live = pool->live,
                             .high = pool->high,
                             .units_n = 1,
                             .items_n = 1};
    return p;
}

/* Deleted objects don't count as live: the next checkpoint frees them. */
static struct offer_part *
add_objects(struct offer_parts *parts, const struct registry *r,
            enum capacity_kind kind, enum object_kind object, size_t more_bytes)
{
    struct offer_part *p =
        add_part(parts, kind, &r->pools[object], INDEX_BYTES + more_bytes);
    p->live = r->objects_n[object];
    return p;
}

/* Its items are bytes. A cost covers both parts together. */
static void add_shared(struct offer_parts *parts, const struct registry *r)
{
    const struct shared_memory m = registry_shared_memory(r);
    struct offer_part part = {.kind = CAPACITY_SHARED,
                              .item_bytes = 1,
                              .live = m.records_max,
                              .high = m.records_touched,
                              .units_n = 1,
                              .items_n = 1,
                              .either = true};
    ASSERT(parts->n + 2 <= PARTS_MAX);
    parts->all[parts->n++] = part;
    part.live = m.indexes;
    part.high = m.indexes_touched;
    part.units_n = SHARED_COST_PER_INDEX_BYTE;
    parts->all[parts->n++] = part;
}

static void list_parts(const struct registry *r, struct offer_parts *out)
{
    const size_t scope_bytes = sizeof(struct scope_extra) + sizeof(struct rank);
    const size_t name_bytes =
        r->names.classes[countof(r->names.classes) - 1].item_bytes;
    out->n = 0;
    (void)add_objects(out, r, CAPACITY_SESSIONS, OBJECT_SESSION,
                      sizeof(struct session_extra) +
                          sizeof(struct feature_list) + sizeof(struct rank) +
                          sizeof(struct tab_link) + sizeof(struct stake));
    (void)add_objects(out, r, CAPACITY_SESSIONS, OBJECT_DEVICE, scope_bytes);
    (void)add_objects(out, r, CAPACITY_SESSIONS, OBJECT_GROUP, scope_bytes);
    const bool has_contenders = r->contenders.pool.high > 0;
    if (has_contenders) {
        (void)add_part(out, CAPACITY_SESSIONS, &r->contenders.pool, 0);
    }
    for (size_t i = 0; i < countof(r->names.classes); i++) {
        struct offer_part *p =
            add_part(out, CAPACITY_SESSIONS, &r->names.classes[i], 0);
        /* Tab, device and group. A slot's contender has four more names, but
         * its device and group together are shorter than one. */
        p->items_n = has_contenders ? 6 : 3;
        p->either = true;
    }
    (void)add_objects(out, r, CAPACITY_LEASES, OBJECT_LEASE,
                      name_bytes + DEADLINE_BYTES +
                          CAPACITY_BLOCKS_A_LEASE * sizeof(struct window));
    (void)add_objects(out, r, CAPACITY_NAMESPACES, OBJECT_NAMESPACE,
                      name_bytes);
    (void)add_objects(out, r, CAPACITY_REPLIES, OBJECT_WINDOW, 0);
    struct offer_part *states = add_part(out, CAPACITY_STATES, &r->states, 0);
    states->live -= min_u64(states->live, STATES_MIN);
    states->high -= min_u64(states->high, STATES_MIN);
    add_shared(out, r);
}

/* Returns the memory of revocations, identities and roles, and of the dedup
 * records that may still come. */
static uint64_t unlimited_bytes(const struct registry *r, uint64_t budget)
{
    static const enum object_kind kinds[] = {OBJECT_REVOKED, OBJECT_ACCESS};
    uint64_t taken = 0;
    uint64_t coming =
        (uint64_t)(dedups_max(r->limits.shared_bytes) - r->shared.dedups.n) *
        (DEDUP_BYTES + sizeof(pool_index));
    for (size_t i = 0; i < countof(kinds); i++) {
        const struct pool *p = &r->pools[kinds[i]];
        const uint64_t item_bytes = p->item_bytes + INDEX_BYTES;
        taken += p->high * item_bytes;
        coming += (max_u64(p->capacity / 2, p->high) - p->high) * item_bytes;
    }
    return taken + min_u64(coming, budget / UNLIMITED_SHARE);
}

/* --- counting ------------------------------------------------------------- */

static uint64_t part_bytes(const struct offer_tally *t,
                           const struct offer_part *p, uint64_t more_units)
{
    const uint64_t items =
        p->live + (more_units * p->items_n + p->units_n - 1) / p->units_n;
    return max_u64(max_u64(items, t->touched ? p->high : 0) * p->item_bytes,
                   t->floor_bytes);
}

static uint64_t tally_bytes(const struct offer_tally *t)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < t->parts->n; i++) {
        bytes += part_bytes(t, &t->parts->all[i], 0);
    }
    return bytes;
}

/* Returns the most memory that so many more units can take. */
static uint64_t growth_bytes(const struct offer_tally *t,
                             enum capacity_kind kind, uint64_t units)
{
    uint64_t all = 0;
    uint64_t either = 0;
    for (uint32_t i = 0; i < t->parts->n; i++) {
        const struct offer_part *p = &t->parts->all[i];
        if (p->kind == kind) {
            const uint64_t more = part_bytes(t, p, units) - part_bytes(t, p, 0);
            all += p->either ? 0 : more;
            either = max_u64(either, p->either ? more : 0);
        }
    }
    return all + either;
}

/* Returns how many more units, up to `most`, keep the tally within the budget
 * or don't raise it. */
static uint64_t units_within(const struct offer_tally *t,
                             enum capacity_kind kind, uint64_t budget,
                             uint64_t most)
{
    const uint64_t free_bytes = budget - min_u64(budget, tally_bytes(t));
    uint64_t fits = growth_bytes(t, kind, most) <= free_bytes ? most : 0;
    while (fits < most) {
        const uint64_t middle = most - (most - fits) / 2;
        if (growth_bytes(t, kind, middle) <= free_bytes) {
            fits = middle;
        } else {
            most = middle - 1;
        }
    }
    return fits;
}

/* --- the two ends of a node's capacity ------------------------------------ */

/* Returns the limit that pools of this share hold; with 0, the highest one. */
static uint64_t pools_max(const struct registry *r, enum capacity_kind kind,
                          uint32_t percent)
{
    struct registry_limits limits = r->limits;
    limits.capacity_percent = percent;
    const struct registry_limits l = registry_pool_sizes(&limits);
    const uint64_t for_leases = l.window_blocks_n == limits.window_blocks_n
                                    ? 0
                                    : l.leases_n / 2 * CAPACITY_BLOCKS_A_LEASE;
    const uint64_t all[CAPACITY_KINDS] = {
        [CAPACITY_SESSIONS] =
            min_u64(l.sessions_n, min_u64(l.devices_n, l.groups_n)) / 2,
        [CAPACITY_LEASES] = l.leases_n / 2,
        [CAPACITY_NAMESPACES] = l.namespaces_n / 2,
        [CAPACITY_SHARED] = l.shared_bytes,
        [CAPACITY_REPLIES] = l.window_blocks_n / 2 - for_leases,
        [CAPACITY_STATES] = l.states_n,
    };
    return all[kind];
}

/* Returns the end of the kept part that a kind can't take. */
static uint64_t denied_bytes(enum capacity_kind kind, uint64_t bytes)
{
    static const uint64_t quarters[CAPACITY_KINDS] = {
        [CAPACITY_SHARED] = 4,     [CAPACITY_STATES] = 2,
        [CAPACITY_REPLIES] = 2,    [CAPACITY_SESSIONS] = 1,
        [CAPACITY_NAMESPACES] = 1, [CAPACITY_LEASES] = 0};
    return bytes / KEPT_SHARE / 4 * quarters[kind];
}

/* Returns the limit that a node's memory holds, up to the highest one. */
static uint64_t memory_max(const struct registry *r,
                           const struct offer_tally *t, enum capacity_kind kind,
                           uint64_t bytes)
{
    const uint64_t used = capacity_used(r, kind);
    const uint64_t highest = max_u64(pools_max(r, kind, 0), used);
    const uint64_t budget =
        bytes - min_u64(bytes - bytes / SPARE_SHARE,
                        unlimited_bytes(r, bytes) + denied_bytes(kind, bytes));
    const struct offer_tally live = {t->parts, t->floor_bytes, false};
    const uint64_t more =
        units_within(t, kind, budget,
                     units_within(&live, kind, budget - bytes / SPARE_SHARE,
                                  highest - used));
    /* Even at a steady count, new objects may need other pools than the old
     * ones freed. So some must go before any comes. */
    const bool overdrawn =
        tally_bytes(t) > budget && growth_bytes(t, kind, 1) > 0;
    const uint64_t max =
        t->touched && overdrawn ? used - used / KEPT_SHARE : used + more;
    return kind == CAPACITY_STATES ? max_u64(max, STATES_MIN) : max;
}

bool offer_lower(const struct registry *r, struct capacity_size size,
                 enum offer_for whom,
                 struct capacity_limit limits[CAPACITY_KINDS])
{
    struct offer_parts parts;
    const struct offer_tally t = {&parts, size.bytes / FLOOR_SHARE,
                                  whom == OFFER_FOR_THIS};
    bool lacks = false;
    ASSERT(size.node != 0);
    list_parts(r, &parts);
    for (enum capacity_kind kind = 0; kind < CAPACITY_KINDS; kind++) {
        const uint64_t by_pools = pools_max(r, kind, size.percent);
        const uint64_t max =
            size.bytes == 0
                ? by_pools
                : min_u64(by_pools, memory_max(r, &t, kind, size.bytes));
        if (max == pools_max(r, kind, 0)) {
            continue;
        }
        lacks = true;
        if (limits[kind].node == 0 || max < limits[kind].max) {
            limits[kind] =
                (struct capacity_limit){max, size.node, max < by_pools};
        }
    }
    return lacks;
}

bool offer_holds_data(const struct registry *r, struct capacity_size size)
{
    struct offer_parts parts;
    const struct offer_tally live = {&parts, 0, false};
    list_parts(r, &parts);
    /* Pools of the full size hold all that the limits allow. */
    for (enum capacity_kind kind = 0;
         size.percent != 0 && kind < CAPACITY_REPLIES; kind++) {
        const uint64_t max = pools_max(r, kind, size.percent);
        if (capacity_used(r, kind) >
            (kind == CAPACITY_SHARED ? cost_max((uint32_t)max) : max)) {
            return false;
        }
    }
    return size.bytes == 0 || tally_bytes(&live) <= size.bytes;
}

bool offer_has_moved(const struct registry *r, enum capacity_kind kind,
                     uint64_t max)
{
    const uint64_t old = capacity_of(r)->limits[kind].max;
    const uint64_t low = min_u64(old, max);
    const uint64_t high = max_u64(old, max);
    const uint64_t left = high - min_u64(high, capacity_used(r, kind));
    const uint64_t least = kind == CAPACITY_SHARED ? STEP_BYTES : STEP_OBJECTS;
    return high - low >= max_u64(least, left / KEPT_SHARE);
}
