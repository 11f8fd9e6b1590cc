/* types.h - scalars and small structs that the core, the store and the node
 * share. */
#ifndef RAFT_TYPES_H
#define RAFT_TYPES_H

#include "util/base.h"

typedef uint64_t raft_index; /* of a log entry, from 1; 0: before the first */
typedef uint64_t raft_term;  /* from 1; 0: none yet */
typedef uint32_t raft_id;    /* of a node, from 1; 0: none */

/* Limit for each of the three sets: voters, previous voters, learners. Seven
 * voters and their replacements fit. */
#define RAFT_NODES_MAX 16

enum raft_kind {
    RAFT_NORMAL = 1, /* a Command */
    RAFT_NOOP = 2,   /* the first entry of a term, if no other is due */
    RAFT_CONFIG = 3, /* a ConfigData */
};

struct raft_pos {
    raft_index index;
    raft_term term;
};

/* A set of node ids, in ascending order and without duplicates. */
struct raft_nodes {
    raft_id ids[RAFT_NODES_MAX];
    uint32_t n;
};

/* The cluster's configuration from `index` on. It is joint while voters_old
 * isn't empty: then a decision needs a quorum of both sets (Raft paper, section
 * 6). Learners receive the log but have no vote and don't count. */
struct raft_config {
    raft_index index; /* of the entry that carries it */
    struct raft_nodes voters;
    struct raft_nodes voters_old;
    struct raft_nodes learners;
};

/* The core's view of an entry, without its payload. `config` is set only for
 * RAFT_CONFIG and borrowed for the call. */
struct raft_entry {
    raft_term term;
    enum raft_kind kind;
    const struct raft_config *config;
};

#endif
