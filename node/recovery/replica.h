/* replica.h - a registry outside a node, loaded from a data directory or from a
 * snapshot's file.
 *
 *   rows --> registry <-- the log after the checkpoint
 *    |          | changed rows, events
 *    '-------> seed <-- stored events and timeline, without forgotten names
 *
 * Load it without a seed first: that checks everything, and finds the forgotten
 * groups. A second load copies. Rows are copied as bytes, whatever their kind.
 * The whole log counts, because a node's disk doesn't say which entries were
 * acknowledged. Owns its memory. */
#ifndef NODE_RECOVERY_REPLICA_H
#define NODE_RECOVERY_REPLICA_H

#include "node/events/erasures.h"
#include "node/recovery/seed.h"
#include "proto/frame.h"
#include "session/recovery.h"
#include "store/store_look.h"

#define REPLICA_ENCODED_BYTES ((size_t)FRAME_PEER_BYTES_MAX)

/* With neither of the two, the replica stays empty. */
struct replica_source {
    struct store_look *look;
    int file; /* a verified snapshot; -1: none */
    uint64_t file_revision;
    const struct data_keys *keys; /* for the file; may be NULL */
};

struct replica {
    /* The caller may set it before the first load, which lowers it if the
     * system refuses the memory. See registry_limits. */
    uint32_t capacity_percent;
    /* The caller may set those of the cluster's nodes; NULL: the default. */
    const struct registry_limits *limits;
    struct registry *registry;
    struct raft_config config; /* a directory's newest; else no voters */
    raft_index events_from;    /* no event is missing from this revision on */
    uint64_t events_n;
    bool history_damaged;            /* so it begins after the checkpoint */
    struct timeline_extent timeline; /* without a gap */
    bool timeline_damaged;           /* so it begins with the recovery */
    /* After a failure. Not `damaged`: the machine or this version is the
     * obstacle. */
    bool damaged;
    char error[STORE_LOOK_ERROR_BYTES];

    struct seed *seed;
    struct erasures erasures;
    uint64_t rows_hash;
    struct registry_out result;
    struct arena arena;
    uint8_t *encoded;
    void *memory;
    size_t memory_bytes;
};

/* `r` is zeroed before the first load. `seed` may be NULL. */
MUST_USE bool replica_load(struct replica *r, const struct replica_source *from,
                           struct seed *seed);
/* After a load with a seed: registry_recover(), and writes the changed rows.
 * The timeline gets the end of each term. */
void replica_recover(struct replica *r, struct registry_jump jump);
void replica_fini(struct replica *r);

#endif
