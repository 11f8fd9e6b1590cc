/* timeline_keys.h - the keys of the timeline, which is the part of the history
 * that `baton why` tells (node/timeline/timeline.h).
 *
 *   key      partition:11 bits, revision:53 bits
 *
 * So a partition's records lie together, by rising revision. */
#ifndef STORE_TIMELINE_KEYS_H
#define STORE_TIMELINE_KEYS_H

#include "raft/types.h"

/* The partitions below this one have the groups. It has the time marks. */
#define TIMELINE_MARKS         256u
#define TIMELINE_REVISION_BITS 53
#define TIMELINE_REVISION_MAX  (((uint64_t)1 << TIMELINE_REVISION_BITS) - 1)

static inline uint64_t timeline_key(uint32_t partition, raft_index revision)
{
    ASSERT(revision <= TIMELINE_REVISION_MAX);
    return (uint64_t)partition << TIMELINE_REVISION_BITS | revision;
}

static inline uint32_t timeline_partition(uint64_t key)
{
    return (uint32_t)(key >> TIMELINE_REVISION_BITS);
}

static inline raft_index timeline_revision(uint64_t key)
{
    return key & TIMELINE_REVISION_MAX;
}

/* The revisions `from` to `to` of the partitions up to `last_partition`,
 * without the keys below `next`. */
struct timeline_range {
    uint64_t next;
    uint32_t last_partition;
    raft_index from;
    raft_index to;
};

/* Returns the range's lowest key that isn't below `key`; UINT64_MAX: none. */
static inline uint64_t timeline_range_seek(const struct timeline_range *r,
                                           uint64_t key)
{
    const bool is_past = timeline_revision(key) > r->to;
    const uint32_t partition = timeline_partition(key) + is_past;
    if (partition > r->last_partition || r->from > r->to) {
        return UINT64_MAX;
    }
    return max_u64(key, timeline_key(partition, r->from));
}

/* The revisions that a node's timeline covers.
 *
 *     from        gap_from       gap_to              applied
 *      |==============|.............|===================|
 *
 * A node that catches up by a snapshot has a gap until it has copied those
 * records from a peer. */
struct timeline_extent {
    raft_index from;     /* 0: the node keeps no timeline yet */
    raft_index gap_from; /* 0: there is no gap */
    raft_index gap_to;
    /* The wall clock's time at `from`, and at the gap's end; 0: unknown. */
    uint64_t from_ms;
    uint64_t gap_ms;
};

/* Returns the revision from which no record is missing. */
static inline raft_index timeline_known_from(const struct timeline_extent *e)
{
    return e->gap_from != 0 ? e->gap_to + 1 : e->from;
}

static inline uint64_t timeline_known_ms(const struct timeline_extent *e)
{
    return e->gap_from != 0 ? e->gap_ms : e->from_ms;
}

#endif
