#include "session/registry.h"

#include <string.h>

#include "session/access/records.h"
#include "session/access/revoked.h"
#include "session/partition/partitions.h"
#include "session/shared/layout.h"
#include "session/table/extras.h"
#include "session/table/state.h"
#include "session/table/table.h"

/* A checkpoint writes all changed rows in one turn. So many new ones take 2 to
 * 5 ms. Old objects are scattered over the memory, and count several times. */
#define DIRTY_MAX       8192u
#define DIRTY_OLD_TIMES 4u
/* The same for the bytes of new versions and messages, and of states. */
#define UNWRITTEN_BYTES_MAX (1u << 20)
/* A walk over fewer contenders costs no more than keeping an index. */
#define LARGE_FROM         16u
#define WINDOW_PERCENT_MIN 5u

/* Divides the given memory into parts. The same walk measures and assigns
 * them. */
struct carve {
    uint8_t *base; /* NULL: only measure */
    size_t used;
};

static void *carve_take(struct carve *c, size_t n)
{
    size_t at = c->used;
    ASSERT(at % 64 == 0);
    c->used += (n + 63) / 64 * 64;
    return c->base == NULL ? NULL : c->base + at;
}

static void carve_pool(struct carve *c, struct pool *p, size_t item_bytes,
                       uint32_t capacity)
{
    ASSERT(item_bytes % sizeof(uint32_t) == 0);
    *p = (struct pool){
        .item_bytes = (uint32_t)item_bytes,
        .capacity = capacity,
    };
    /* Index 0 isn't used but takes space, so that an address takes one
     * multiplication. */
    p->base = carve_take(c, item_bytes * ((size_t)capacity + 1));
}

static void carve_heap(struct carve *c, struct heap *heap, uint32_t items_n)
{
    heap->size = items_n + 1;
    heap->items = carve_take(c, heap->size * sizeof *heap->items);
}

static void carve_table(struct carve *c, struct table *t, uint32_t objects,
                        size_t hash_at, size_t next_at)
{
    uint32_t capacity = table_capacity(objects);
    pool_index *heads = carve_take(c, capacity * sizeof(pool_index));
    table_init(t, heads, capacity, hash_at, next_at);
}

static void carve_tables(struct carve *c, struct registry *r)
{
    const struct registry_limits *l = &r->pool_sizes;
    const size_t hash_at = offsetof(struct object, hash);
    const size_t next_at = offsetof(struct object, hash_next);
    carve_table(c, &r->namespaces, l->namespaces_n, hash_at, next_at);
    carve_table(c, &r->groups, l->groups_n, hash_at, next_at);
    carve_table(c, &r->devices, l->devices_n, hash_at, next_at);
    carve_table(c, &r->sessions, l->sessions_n, hash_at, next_at);
    carve_table(c, &r->leases, l->leases_n, hash_at, next_at);
    carve_table(c, &r->nonces, l->leases_n, offsetof(struct lease, nonce_hash),
                offsetof(struct lease, nonce_next));
    r->parents.heads_n =
        table_capacity(l->sessions_n / SESSIONS_PER_PARENT_HEAD);
    r->parents.heads = carve_take(c, r->parents.heads_n * sizeof(pool_index));
    r->contenders.members =
        carve_take(c, r->parents.heads_n * sizeof(pool_index));
}

static void carve_indexes(struct carve *c, struct registry *r)
{
    const struct registry_limits *l = &r->pool_sizes;
    r->session_ranks =
        carve_take(c, ((size_t)l->sessions_n + 1) * sizeof(struct rank));
    r->device_ranks =
        carve_take(c, ((size_t)l->devices_n + 1) * sizeof(struct rank));
    carve_pool(c, &r->tab_links, sizeof(struct tab_link), l->sessions_n);
    /* the sessions' pool hands out indexes */
    r->tab_links.high = l->sessions_n;
    carve_table(c, &r->tabs, l->sessions_n, offsetof(struct tab_link, hash),
                offsetof(struct tab_link, next));
    carve_pool(c, &r->stakes, sizeof(struct stake), l->sessions_n);
    carve_table(c, &r->stake_table, l->sessions_n, offsetof(struct stake, hash),
                offsetof(struct stake, hash_next));
}

/* Returns the pages for the data, and for the records that cost nothing. */
static uint32_t shared_pages(const struct registry *r, uint64_t bytes)
{
    /* A new tombstone is added before the oldest one gives way. */
    const uint64_t free_bytes =
        (tombstones_max(r->limits.shared_bytes) + 1ull) * TOMBSTONE_BYTES +
        dedups_max(r->limits.shared_bytes) * (uint64_t)DEDUP_BYTES +
        deleted_bytes_max(r->pool_sizes.shared_bytes);
    return (uint32_t)((bytes + free_bytes + free_bytes / 16) / CELL_PAGE_BYTES +
                      CELL_BINS);
}

static void carve_shared(struct carve *c, struct registry *r)
{
    struct shared_data *shared = &r->shared;
    /* The last entry before registry_outgrown() may exceed a smaller
     * capacity. */
    const uint32_t spares_n =
        r->pool_sizes.shared_bytes < r->limits.shared_bytes ? 2 : 1;
    const uint64_t bytes =
        cost_max(r->pool_sizes.shared_bytes) + spares_n * SHARED_SPARE_BYTES;
    const uint32_t items_n = (uint32_t)(bytes / ITEM_COST);
    const uint32_t groups_n = (uint32_t)(bytes / GROUP_DATA_COST);
    carve_pool(c, &shared->cells.pages, CELL_PAGE_BYTES,
               shared_pages(r, bytes));
    r->pools[OBJECT_RECORD] = (struct pool){
        .base = shared->cells.pages.base,
        .item_bytes = CELL_BYTES,
        .capacity = (shared->cells.pages.capacity + 1) * CELLS_PER_PAGE,
    };
    carve_table(c, &shared->table,
                items_n + tombstones_max(r->limits.shared_bytes) +
                    dedups_max(r->limits.shared_bytes),
                offsetof(struct object, hash),
                offsetof(struct object, hash_next));
    carve_heap(c, &shared->due, (uint32_t)(bytes / (ITEM_COST + EXPIRY_COST)));
    carve_heap(c, &shared->old, groups_n);
    /* Deleted group data keeps its id. Any number may come before a
     * checkpoint. */
    carve_pool(c, &shared->group_data_ids, sizeof(struct group_data_id),
               (uint32_t)(shared->cells.pages.capacity *
                          (CELL_PAGE_BYTES / sizeof(struct group_data))));
    carve_pool(c, &shared->tallies, sizeof(struct shared_tally), groups_n);
    carve_table(c, &shared->tally_table, groups_n,
                offsetof(struct shared_tally, hash),
                offsetof(struct shared_tally, hash_next));
}

/* Its size is a limit, so it can't follow this node's capacity. */
static void carve_revoked(struct carve *c, struct registry *r)
{
    const uint32_t items_n =
        (uint32_t)min_u64(r->limits.sessions_n, REVOKED_CAPACITY);
    carve_pool(c, &r->pools[OBJECT_REVOKED], sizeof(struct revoked_record),
               items_n);
    carve_table(c, &r->revoked.table, items_n / 2,
                offsetof(struct object, hash),
                offsetof(struct object, hash_next));
    carve_heap(c, &r->revoked.expiries, items_n / 2);
}

static uint32_t share(uint32_t n, uint32_t percent)
{
    return (uint32_t)((uint64_t)n * percent / 100);
}

struct registry_limits registry_pool_sizes(const struct registry_limits *limits)
{
    struct registry_limits capacity = *limits;
    const uint32_t percent = limits->capacity_percent;
    ASSERT(percent <= 100);
    if (percent == 0) {
        return capacity;
    }
    /* No limit that an operator can lower covers states, tombstones and dedup
     * records, so they keep their size. Windows keep enough for a few thousand
     * leases with many requests under way, beside the blocks of each lease. */
    uint32_t *const scaled[] = {
        &capacity.namespaces_n,     &capacity.groups_n,
        &capacity.devices_n,        &capacity.sessions_n,
        &capacity.leases_n,         &capacity.scope_extras_n,
        &capacity.session_extras_n, &capacity.shared_bytes};
    for (size_t i = 0; i < countof(scaled); i++) {
        *scaled[i] = share(*scaled[i], percent);
    }
    /* One entry can take an extra for each of its events. */
    capacity.scope_extras_n += percent < 100 ? EVENTS_MAX : 0;
    capacity.window_blocks_n = (uint32_t)min_u64(
        capacity.window_blocks_n,
        share(capacity.window_blocks_n,
              (uint32_t)max_u64(percent, WINDOW_PERCENT_MIN)) +
            CAPACITY_BLOCKS_A_LEASE * capacity.leases_n);
    return capacity;
}

const char *registry_outgrown(const struct registry *r)
{
    static const char *const names[OBJECT_RECORD] = {
        [OBJECT_NAMESPACE] = "namespaces", [OBJECT_GROUP] = "groups",
        [OBJECT_DEVICE] = "devices",       [OBJECT_SESSION] = "sessions",
        [OBJECT_LEASE] = "leases",         [OBJECT_WINDOW] = "kept replies"};
    for (int kind = 0; kind < OBJECT_RECORD; kind++) {
        /* Half of each pool is for deleted objects, as with the limits. */
        if (r->objects_n[kind] > r->pools[kind].capacity / 2) {
            return names[kind];
        }
    }
    if (r->pool_sizes.groups_n < r->limits.groups_n &&
        r->scope_extras.live + EVENTS_MAX + r->partitions_n >
            r->scope_extras.capacity) {
        return "scopes with a past";
    }
    return r->shared.bytes > cost_max(r->pool_sizes.shared_bytes)
               ? "shared data"
               : NULL;
}

/* Each class holds the most names that open objects can have of its size. Names
 * of deleted objects use the rest, and then force a checkpoint. More would cost
 * sessions at a node with a limited address space. */
static void carve_names(struct carve *c, struct registry *r)
{
    /* A slot's contender has the most: five of any size, a short device, and a
     * hash as its group. No device or group outlasts its sessions. */
    static const struct {
        uint32_t bytes, per_session_n;
    } classes[] = {{16, 6}, {32, 5}, {64, 6}, {136, 5}};
    const struct registry_limits *l = &r->pool_sizes;
    for (size_t i = 0; i < countof(classes); i++) {
        const uint32_t partitions_n =
            i != 0 ? 0
                   : (uint32_t)min_u64(l->devices_n, PARTITIONS_CLUSTER_MAX);
        /* An entry adds fewer names than it may have events, or partitions. */
        r->names.spare_n[i] =
            EVENTS_MAX + (uint32_t)min_u64(partitions_n, PARTITIONS_MAX);
        carve_pool(c, &r->names.classes[i], classes[i].bytes,
                   l->namespaces_n + l->leases_n + partitions_n +
                       classes[i].per_session_n * (l->sessions_n / 2) +
                       r->names.spare_n[i]);
    }
}

static void carve_all(struct carve *c, struct registry *r)
{
    const struct registry_limits *l = &r->pool_sizes;
    struct pool *pools = r->pools;
    if (r->limits.shared_bytes == 0) {
        r->limits.shared_bytes = SHARED_BYTES_SMALL;
    }
    r->pool_sizes = registry_pool_sizes(&r->limits);
    carve_pool(c, &pools[OBJECT_NAMESPACE], sizeof(struct namespace_),
               l->namespaces_n);
    carve_pool(c, &pools[OBJECT_GROUP], sizeof(struct group), l->groups_n);
    carve_pool(c, &pools[OBJECT_DEVICE], sizeof(struct device), l->devices_n);
    carve_pool(c, &pools[OBJECT_SESSION], sizeof(struct session),
               l->sessions_n);
    carve_pool(c, &pools[OBJECT_LEASE], sizeof(struct lease), l->leases_n);
    carve_pool(c, &pools[OBJECT_WINDOW], sizeof(struct window),
               l->window_blocks_n);
    /* Its size is a limit, so it can't follow this node's capacity. */
    carve_pool(c, &pools[OBJECT_ACCESS], sizeof(struct access_record),
               r->limits.namespaces_n >= ACCESS_CAPACITY
                   ? ACCESS_CAPACITY
                   : ACCESS_CAPACITY_SMALL);
    carve_pool(c, &r->scope_extras, sizeof(struct scope_extra),
               l->scope_extras_n);
    carve_pool(c, &r->session_extras, sizeof(struct session_extra),
               l->session_extras_n);
    carve_pool(c, &r->feature_lists, sizeof(struct feature_list),
               l->session_extras_n);
    carve_pool(c, &r->contenders.pool, sizeof(struct slot_contender),
               l->session_extras_n);
    carve_pool(c, &r->states, sizeof(struct state_blob), l->states_n);
    carve_names(c, r);
    carve_tables(c, r);
    carve_indexes(c, r);
    carve_shared(c, r);
    carve_revoked(c, r);
    carve_heap(c, &r->due, 2 * l->namespaces_n + l->sessions_n + l->leases_n);
    carve_heap(c, &r->scopes_due, l->groups_n + l->devices_n);
}

size_t registry_bytes(const struct registry_limits *limits)
{
    struct registry r = {.limits = *limits};
    struct carve c = {.base = NULL};
    (void)carve_take(&c, sizeof(struct registry));
    carve_all(&c, &r);
    return c.used;
}

struct registry *registry_init(void *memory,
                               const struct registry_limits *limits)
{
    ASSERT(memory != NULL);
    ASSERT((uintptr_t)memory % 64 == 0);
    /* Extras for all objects within the replicated limits: an election can't
     * fail for lack of one. */
    ASSERT(limits->session_extras_n >= limits->sessions_n / 2);
    ASSERT(limits->scope_extras_n >=
           limits->groups_n / 2 + limits->devices_n / 2);
    ASSERT(limits->sessions_n >= 2 && limits->leases_n >= 2);
    ASSERT(limits->namespaces_n >= 2 && limits->window_blocks_n >= 2);
    ASSERT(limits->shared_bytes <= 1u << 31);
    struct carve c = {.base = memory};
    struct registry *r = carve_take(&c, sizeof *r);
    r->limits = *limits;
    carve_all(&c, r);
    ASSERT(c.used == registry_bytes(limits));
    r->sessions_max = limits->sessions_n / 2;
    r->leases_max = limits->leases_n / 2;
    r->namespaces_max = limits->namespaces_n / 2;
    r->large_from = limits->large_from != 0 ? limits->large_from : LARGE_FROM;
    r->cluster_dirty = true;
    return r;
}

void registry_seed(struct registry *r, uint64_t seed)
{
    for (int kind = 0; kind < OBJECT_KINDS; kind++) {
        ASSERT(r->pools[kind].high == 0);
    }
    r->hash_seed = seed;
}

uint64_t registry_applied(const struct registry *r)
{
    return r->applied;
}

uint64_t registry_time_ms(const struct registry *r)
{
    return r->time_ms;
}

uint32_t registry_command_version(const struct registry *r)
{
    return r->commands > 0 ? r->commands : 1;
}

uint64_t registry_relay_ran_ms(const struct registry *r)
{
    return r->relay_ran_ms;
}

uint64_t registry_wall_ms(const struct registry *r)
{
    return r->wall.known ? r->time_ms + (uint64_t)r->wall.offset_ms : 0;
}

void registry_counts(const struct registry *r, struct registry_counts *out)
{
    *out = (struct registry_counts){
        .namespaces = r->objects_n[OBJECT_NAMESPACE],
        .groups = r->objects_n[OBJECT_GROUP],
        .devices = r->objects_n[OBJECT_DEVICE],
        .sessions = r->sessions_live,
        .detached = r->detached_n,
        .leases = r->leases_live,
        .batons = r->batons_n,
        .sessions_max = capacity_max(r, CAPACITY_SESSIONS),
        .leases_max = capacity_max(r, CAPACITY_LEASES),
        .namespaces_max = capacity_max(r, CAPACITY_NAMESPACES),
    };
}

bool registry_needs_checkpoint(const struct registry *r)
{
    for (int kind = 0; kind < OBJECT_KINDS; kind++) {
        const struct pool *p = &r->pools[kind];
        if (p->live > p->capacity - p->capacity / 8) {
            return true;
        }
    }
    return !name_pools_have_spare(&r->names) ||
           r->shared.deleted_bytes >
               deleted_bytes_max(r->pool_sizes.shared_bytes);
}

bool registry_wants_checkpoint(const struct registry *r)
{
    return r->dirty_n + (DIRTY_OLD_TIMES - 1) * r->dirty_old_n >= DIRTY_MAX ||
           r->shared.unwritten_bytes >= UNWRITTEN_BYTES_MAX ||
           r->unwritten_state_bytes >= UNWRITTEN_BYTES_MAX ||
           registry_is_nearly_full(r);
}

bool registry_is_nearly_full(const struct registry *r)
{
    /* Half of each pool is for deleted objects that wait for a checkpoint.
     * Report when half of that is used. */
    for (int kind = 0; kind < OBJECT_KINDS; kind++) {
        const struct pool *p = &r->pools[kind];
        ASSERT(p->live >= r->objects_n[kind]);
        if (p->live - r->objects_n[kind] > p->capacity / 4) {
            return true;
        }
    }
    return !name_pools_have_spare(&r->names) ||
           r->shared.deleted_bytes >
               deleted_bytes_max(r->pool_sizes.shared_bytes) / 2;
}
