/* capacity.h - keeps the cluster's limits within what every node can hold.
 *
 * Each node has the whole registry in memory, but nodes can differ in size. A
 * small node can't refuse an entry that the others apply, because its state
 * would diverge. So all nodes must refuse the request before any node is full.
 *
 *   SetLimits (the operator) ----.
 *                                +--> the lower limit: capacity_max()
 *   SetRoom (the Raft leader) ---'
 *
 * For example, the operator allows a million sessions, but node 3 only has
 * memory for 200,000. That number is its *offer*. The Raft leader logs the
 * lowest offer (node/leader/node_capacity.h), and every replica then refuses
 * sessions beyond it. Despite its name, SetRoom has nothing to do with rooms of
 * users.
 *
 * - Applying a command uses only the logged limits, never the node's own offer,
 *   which differs between replicas.
 * - Both limits are stored, so the operator's limit applies again once the
 *   small node has been replaced.
 * - All kinds of data share a node's memory. The offer for sessions therefore
 *   falls as shared data grows.
 * - A limit can fall below the current usage. That closes no session or lease,
 *   so callers must not assume that capacity_used() <= capacity_max().
 *
 *   capacity.c  stores the logged limits, and returns the limit in force
 *   offer.c     computes the offers of a node from its size
 *
 * Owns no memory. Only capacity.c changes the registry's `members_capacity`. */
#ifndef SESSION_CAPACITY_CAPACITY_H
#define SESSION_CAPACITY_CAPACITY_H

#include "session/registry.h"

struct apply;

/* The numbers are those of RoomKind in command.proto. */
enum capacity_kind {
    CAPACITY_SESSIONS, /* with partitions; covers their devices and groups */
    CAPACITY_LEASES,
    CAPACITY_NAMESPACES,
    CAPACITY_SHARED,  /* bytes */
    CAPACITY_REPLIES, /* blocks of WINDOW_BLOCK */
    CAPACITY_STATES,  /* for successors */
    CAPACITY_KINDS,
};

#define CAPACITY_SIZES_MAX 32 /* members, also while they change */
/* A lease always has capacity for this many blocks of replies, which hold a
 * window of WINDOW_BLOCK. */
#define CAPACITY_BLOCKS_A_LEASE 2u

/* The size of a node. */
struct capacity_size {
    uint32_t node;
    uint32_t percent; /* registry_limits.capacity_percent; 0: all */
    uint64_t bytes;   /* of memory for its registry; 0: no end */
};

struct capacity_limit {
    uint64_t max;
    uint32_t node;  /* whose capacity ends there; 0: there is no such limit */
    bool by_memory; /* else by its `percent` */
};

struct capacity {
    struct capacity_limit limits[CAPACITY_KINDS];
    /* The members that lack capacity for some highest limit. A later leader
     * needs their sizes while they are down. */
    struct capacity_size sizes[CAPACITY_SIZES_MAX];
    uint32_t sizes_n;
};

/* Returns the limit in force. It may be below capacity_used(). */
uint64_t capacity_max(const struct registry *r, enum capacity_kind kind);
uint64_t capacity_used(const struct registry *r, enum capacity_kind kind);
/* Returns the limit as the operator set it, or its default. */
uint64_t capacity_configured(const struct registry *r, enum capacity_kind kind);
/* Returns the last SetRoom. */
const struct capacity *capacity_of(const struct registry *r);
/* Returns the member's limit if it is the one in force; else NULL. */
const struct capacity_limit *capacity_binding(const struct registry *r,
                                              enum capacity_kind kind);
/* Returns the bytes of shared data that the pools of all members hold. */
uint64_t capacity_shared_pools_bytes(const struct registry *r);

/* The memory of a message. */
struct capacity_message {
    Pb__Room message;
    Pb__RoomLimit limits[CAPACITY_KINDS];
    Pb__RoomLimit *limit_pointers[CAPACITY_KINDS];
    Pb__RoomSize sizes[CAPACITY_SIZES_MAX];
    Pb__RoomSize *size_pointers[CAPACITY_SIZES_MAX];
};
/* Returns the message, in `memory`. */
Pb__Room *capacity_encode(const struct capacity *capacity,
                          struct capacity_message *memory);
/* Accepts NULL, and skips the parts that make no sense. */
void capacity_decode(const Pb__Room *m, struct capacity *out);

/* --- for session/ --------------------------------------------------------- */
void capacity_apply(struct apply *a, const Pb__Command *command);
/* Takes the capacity of a row. NULL: none. */
void capacity_load(struct registry *r, const Pb__Room *m);
/* Returns the message for the row; NULL: no member lacks capacity. */
Pb__Room *capacity_row(const struct registry *r,
                       struct capacity_message *memory);

#endif
