/* state.h - the registry's objects in memory, and their rows in a checkpoint.
 * This header is internal to session/.
 *
 * A node holds millions of sessions. It can't fail an allocation in the middle
 * of a committed entry, or pause to write all its state to disk. So objects
 * live in *pools*, arrays that are reserved at startup, and a checkpoint writes
 * only the objects that have changed, each as one *row*.
 *
 * For example, a tab reports a new battery level three times. Each command
 * finds the session in a hash table, changes it and marks it as dirty. The next
 * checkpoint encodes the session's row once. After a restart, the node loads
 * the rows, rebuilds its lists and tables, and replays the rest of the log.
 *
 * - After changing an object, mark it with dirty_*(). Otherwise the change is
 *   missing from the checkpoint and from the *state hash*, the sum of all row
 *   hashes that reveals a diverged replica.
 * - Objects refer to each other by pool_index, which is half the size of a
 *   pointer. Loading can assign other indexes, so rows use ids and names.
 * - A deleted object is unlinked at once, but keeps its memory until a
 *   checkpoint has deleted its row. That is why the pools of sessions, devices,
 *   groups and leases are at least twice as large as their limits.
 * - A command checks the limits before it creates an object, so a full pool is
 *   a bug and fails an assertion.
 * - Data that few objects need goes into *extras*. A million sessions then take
 *   at most 700 bytes each, including devices, groups, names and tables.
 *
 * Read objects.h first. The files, by job:
 *
 *   objects   objects.h          the objects and their relations
 *             extras.h           data that few scopes and sessions need
 *             features.h         the features of sessions
 *             slot_contenders.h  the names behind a slot's hashes
 *             remnants.h         former holders of removed scopes
 *             accounts.h         counts of leases and revocations by owner
 *             stored_map.h       the cluster map
 *   lookups   find.h             objects by name or id
 *             devices.h, tabs.h  a group's devices, and a device's sessions
 *             parents.h          sessions by their parent group
 *             stakes.h           the namespaces of a lease
 *             spelling.h         the stored spelling of a name
 *   memory    pool.h, cells.h    objects of one size, and of many sizes
 *             names.h            strings
 *             table.h, hash.h    hash tables
 *   disk      dirty.c, rows.h    track and encode the changed rows
 *             load.h, census.h   load a checkpoint
 *   checks    audit.c            the invariants behind registry_check() */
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
    uint64_t relay_ran_ms; /* see registry_relay_ran_ms() */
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
