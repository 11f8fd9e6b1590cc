/* cost.h - how shared data counts against limits.
 *
 * An item's *size* counts in its group, and in a page of a read. So the ranges
 * of a policy bound the number of a group's items, and the work of an entry.
 *
 * Its *cost* counts in the cluster and in its namespace. Costs cover all memory
 * that the data takes: records, chunks, the ends of pages, and entries in the
 * table and the heaps. So the memory can't run out before the limit does.
 *
 * Before COMMAND_VERSION_TENANTS the cluster counts sizes, too, and its limits
 * are lower. All these numbers are part of the log's meaning. */
#ifndef SESSION_SHARED_COST_H
#define SESSION_SHARED_COST_H

#include "util/base.h"

/* Each besides the bytes of key, writer and value, or of a group's name. */
#define ITEM_SIZE       256u
#define GROUP_DATA_SIZE 512u /* whatever its name is */
#define ITEM_COST       112u
#define EXPIRY_COST     32u /* more for a key with a time to live */
/* It covers a tally, since each group may have its own. */
#define GROUP_DATA_COST 272u

/* The cluster's limit. registry_limits has the highest one. */
#define SHARED_BYTES_DEFAULT     (1280u << 20)
#define SHARED_BYTES_SMALL       (2u << 20) /* see registry_limits */
#define SHARED_OLD_BYTES_DEFAULT (256u << 20)
#define SHARED_OLD_BYTES_HIGHEST (1u << 30)
/* Beyond the highest limit: space for group data that only records a Forget,
 * and for a new item until old ones have given way. */
#define SHARED_FORGET_BYTES (32u << 10)
#define SHARED_SPARE_BYTES  (SHARED_FORGET_BYTES + (80u << 10))

/* The sixteenth is for the links of chunks, and the ends of pages. */
static inline uint32_t cost_of(uint32_t base, size_t bytes_n)
{
    return base + (uint32_t)(bytes_n + bytes_n / 16);
}

/* The following take the highest limit, or a node's share of it. */
static inline uint32_t old_bytes_highest(uint32_t shared_bytes)
{
    return (uint32_t)min_u64(shared_bytes, SHARED_OLD_BYTES_HIGHEST);
}

/* Returns the most that the data can cost between two entries. Long values of
 * older commands cost up to an eighth more than their sizes. */
static inline uint64_t cost_max(uint32_t shared_bytes)
{
    const uint64_t old = old_bytes_highest(shared_bytes) + SHARED_FORGET_BYTES;
    return max_u64((uint64_t)shared_bytes + SHARED_FORGET_BYTES, old + old / 8);
}

/* Returns the memory for deleted records that wait for a checkpoint. */
static inline uint32_t deleted_bytes_max(uint32_t shared_bytes)
{
    return shared_bytes / 8 + (64u << 10);
}

/* Returns how many tombstones are kept: 262,144 at a node. */
static inline uint32_t tombstones_max(uint32_t shared_bytes)
{
    return old_bytes_highest(shared_bytes) / 4096;
}

/* The same for dedup records: 131,072. The least number leaves space for those
 * of one entry. */
static inline uint32_t dedups_max(uint32_t shared_bytes)
{
    return (uint32_t)max_u64(old_bytes_highest(shared_bytes) / 8192, 4);
}

#endif
