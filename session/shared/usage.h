/* usage.h - how much shared data each namespace has. Reads change nothing.
 *
 * `bytes` are the costs of the data that can't give way: group data, current
 * values and kept messages. Old versions and deletions count for no namespace,
 * because they give way to any write. */
#ifndef SESSION_SHARED_USAGE_H
#define SESSION_SHARED_USAGE_H

#include "session/registry.h"

struct shared_use {
    uint64_t bytes;
    uint64_t bytes_max; /* it may be less than `bytes` */
    uint32_t groups_n;
    uint32_t keys_n; /* present ones */
};

/* Also for a namespace without data. */
struct shared_use registry_shared_use(const struct registry *r,
                                      struct bytes namespace_name);

struct shared_namespace {
    char name[NAME_BYTES_MAX + 1];
    struct shared_use use;
};

/* Walks the namespaces with data, in an order that differs between nodes.
 * Indexes go from 1 to this number. False: the index is unused. */
uint32_t registry_shared_index_max(const struct registry *r);
bool registry_shared_at(const struct registry *r, uint32_t at,
                        struct shared_namespace *out);

struct shared_group {
    char name[NAME_BYTES_MAX + 1];
    uint64_t bytes;
    uint32_t keys_n;
};

/* Zero at first. Entries may be applied between two steps, and the registry may
 * be replaced. */
struct shared_cursor {
    uint64_t born; /* of the last group that was returned */
    uint32_t hint; /* the group data of the last step */
};

/* Walks a namespace's groups with data, oldest first, as on all nodes. False:
 * the end. Each step visits one group. If the last one has gone, the walk
 * begins again, and gives an empty *out for each group that it has returned
 * before. */
bool registry_shared_next(const struct registry *r, struct bytes namespace_name,
                          struct shared_cursor *cursor,
                          struct shared_group *out);

/* This node's memory for shared data, in bytes. Each part keeps the pages that
 * it has touched. Each bin may have one page beyond these numbers. */
struct shared_memory {
    uint64_t records_max; /* the costs allow them this much at present */
    uint64_t records_touched;
    uint64_t indexes; /* tables, heaps, ids and tallies */
    uint64_t indexes_touched;
};
/* The most of a cost that goes to indexes is one part in so many. */
#define SHARED_COST_PER_INDEX_BYTE 2u

struct shared_memory registry_shared_memory(const struct registry *r);

#endif
