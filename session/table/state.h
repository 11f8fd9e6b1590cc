/* state.h - the registry's memory. For the files of session/ alone.
 *
 *   objects.h  the objects and their relations
 *   extras.h   data that few of them need
 *   find.h     finds them by name or id
 *   tabs.h     finds a device's session by its tab
 *   parents.h  finds sessions by their parent
 *   slot_contenders.h  the names behind a slot's hashes
 *   stakes.h   finds the namespaces of a lease
 *   accounts.h counts leases and revocations by their owners
 *   remnants.h former holders of removed scopes
 *   names.h    names
 *   pool.h     arrays of objects
 *   table.h    hash tables
 *
 * An object is named by its index in a pool, linked by pool indexes, and found
 * by hash. A million sessions take at most 700 bytes each, including devices,
 * groups, names and tables.
 *
 * After changing an object, mark it with dirty_*(): the next checkpoint writes
 * its row and updates the state hash. */
#ifndef SESSION_TABLE_STATE_H
#define SESSION_TABLE_STATE_H

#include "session/capacity/capacity.h"
#include "session/registry.h"
#include "session/shared/records.h"
#include "session/table/accounts.h"
#include "session/table/names.h"
#include "session/table/objects.h"
#include "session/table/parents.h"
#include "session/table/pool.h"
#include "session/table/remnants.h"
#include "session/table/slot_contenders.h"
#include "session/table/stakes.h"
#include "session/table/stored_map.h"
#include "session/table/table.h"
#include "session/wall.h"
#include "util/heap.h"

enum object_kind {
    OBJECT_NAMESPACE,
    OBJECT_GROUP,
    OBJECT_DEVICE,
    OBJECT_SESSION,
    OBJECT_LEASE,
    OBJECT_WINDOW,
    OBJECT_RECORD, /* of shared data */
    OBJECT_ACCESS, /* an identity or a role */
    OBJECT_REVOKED,
    OBJECT_KINDS,
};

#define REGISTRY_NODES_MAX 64
struct seen_node {
    uint32_t node;
    struct node_past past;
};

struct registry {
    struct registry_limits limits;     /* decide results */
    struct registry_limits pool_sizes; /* decide the sizes of the pools */
    uint64_t hash_seed; /* this node's seed for tables of names */
    /* Number of names from older versions that aren't canonical: see
     * spelling.h. While there are any, the tables hash by canonical form. */
    uint32_t odd_n;
    uint64_t applied;
    uint64_t time_ms;
    struct wall wall;
    bool cluster_dirty;
    uint64_t cluster_row_hash;
    uint64_t hash;         /* sum of row hashes */
    uint32_t commands;     /* newest command version applied; 0: the first */
    uint64_t sessions_max; /* as set; capacity_max() has those in force */
    uint64_t leases_max;
    uint64_t namespaces_max;
    struct capacity members_capacity;
    uint64_t access_rules; /* see session/access/access.h */
    bool access_on;

    struct pool pools[OBJECT_KINDS];
    /* without deleted objects that wait for a checkpoint; limits count these */
    uint32_t objects_n[OBJECT_KINDS];
    pool_index dirty[OBJECT_KINDS]; /* heads of lists */
    pool_index dirty_last[OBJECT_KINDS];
    pool_index walked_deleted; /* head of a list, within one walk of the rows */
    uint32_t dirty_n;
    uint32_t dirty_old_n;           /* those of them that have a row */
    uint64_t unwritten_state_bytes; /* of hand-offs since the last checkpoint */
    uint32_t deleted_n; /* deleted objects that wait for a checkpoint */
    struct pool scope_extras;
    struct pool session_extras;
    struct pool feature_lists;
    struct pool states;
    struct name_pools names;

    struct table namespaces;
    struct table groups;
    struct table devices;
    struct table sessions;
    struct table leases;
    struct table nonces;
    struct parents parents;
    struct slot_contenders contenders;
    struct pool stakes;
    struct table stake_table;

    /* Indexes of scopes with at least this many contenders. Their arrays have
     * an item for each session or device, and are untouched for other scopes.
     */
    uint32_t large_from;
    struct rank *session_ranks;
    struct rank *device_ranks;
    struct pool tab_links;
    struct table tabs;

    struct heap due; /* sessions, leases, namespaces */
    struct heap scopes_due;
    uint32_t sweeps_n;     /* leases in `due` */
    uint32_t forgetting_n; /* namespaces that are being erased */

    struct seen_node nodes[REGISTRY_NODES_MAX];
    uint32_t nodes_n;
    uint64_t sessions_live;
    uint64_t detached_n;
    uint64_t leases_live;
    uint64_t batons_n;
    uint64_t partitions_n; /* among the devices */
    struct remnants remnants;
    struct account accounts[ACCOUNTS_N];

    struct shared_data shared;
    struct { /* see session/access/revoked.h */
        pool_index newest;
        struct table table;
        struct heap expiries;
    } revoked;
    struct placement placement;
};

static inline struct namespace_ *namespace_at(const struct registry *r,
                                              pool_index s)
{
    return pool_at(&r->pools[OBJECT_NAMESPACE], s);
}
static inline struct group *group_at(const struct registry *r, pool_index s)
{
    return pool_at(&r->pools[OBJECT_GROUP], s);
}
static inline struct device *device_at(const struct registry *r, pool_index s)
{
    return pool_at(&r->pools[OBJECT_DEVICE], s);
}
static inline struct session *session_at(const struct registry *r, pool_index s)
{
    return pool_at(&r->pools[OBJECT_SESSION], s);
}
static inline struct lease *lease_at(const struct registry *r, pool_index s)
{
    return pool_at(&r->pools[OBJECT_LEASE], s);
}
static inline struct window *window_at(const struct registry *r, pool_index s)
{
    return pool_at(&r->pools[OBJECT_WINDOW], s);
}
static inline struct stake *stake_at(const struct registry *r, pool_index s)
{
    return pool_at(&r->stakes, s);
}

/* --- dirty.c ----------------------------------------------------------------
 */
void dirty_mark(struct registry *r, enum object_kind kind, pool_index s);
void dirty_scope(struct registry *r, struct scope_ref ref);
/* Marks the object as deleted. The next checkpoint deletes its row and frees
 * its memory. */
void dirty_delete(struct registry *r, enum object_kind kind, pool_index s);

#endif
