/* rebuild.h - the steps of `batond recover` and `batond restore` that decide
 * what the new cluster has. found.c adds the directory, the clock and the
 * operator's confirmation; the simulator has its own.
 *
 *   replica_load() --> rebuild_choose() --> rebuild_write() */
#ifndef NODE_RECOVERY_REBUILD_H
#define NODE_RECOVERY_REBUILD_H

#include "node/recovery/jump.h"
#include "node/recovery/replica.h"

struct rebuild {
    struct replica_source source;
    struct replica replica; /* loaded from `source`, without a seed */
    uint64_t above;         /* as in struct jump_from */
    uint64_t earlier;       /* likewise */
    uint64_t generation;    /* the result of rebuild_choose() */
    struct seed seed;
};

MUST_USE enum jump_result rebuild_choose(struct rebuild *b, uint64_t now_ms);

struct rebuild_target {
    const char *dir;              /* empty */
    const struct data_keys *keys; /* see struct store_options */
    uint64_t name_id;             /* the cluster's id in generation 0 */
    const struct node_member *self;
    struct seed_founders founders;
    uint64_t now_ms; /* wall clock */
};

/* Writes the directory of a founder of the new cluster. Returns NULL, or a
 * message that `b` owns. */
MUST_USE const char *rebuild_write(struct rebuild *b,
                                   const struct rebuild_target *to);

#endif
