/* seed.h - writes the data directory of a new cluster's founder: a
 * checkpoint at the generation's floor, the history and its timeline, and no
 * log.
 *
 * The directory is incomplete until seed_close() has returned true. Calls wait
 * for the disk, and do nothing after a failure. */
#ifndef NODE_RECOVERY_SEED_H
#define NODE_RECOVERY_SEED_H

#include <semaphore.h>

#include "node/log/node_wire.h"

struct seed {
    struct store *store;
    sem_t woken;
    uint64_t stored_batch;
    struct store_checkpoint checkpoint;
    uint8_t config[CONFIG_BYTES_MAX];
    char error[1024]; /* empty: nothing failed */
};

/* The founders, if there are several. Each writes the same checkpoint. */
struct seed_founders {
    const struct node_member *members; /* by rising id */
    uint32_t n;                        /* 0: `self` is the only voter */
    uint64_t chain;
    struct raft_nodes learners; /* among the members */
};

struct seed_options {
    const char *dir;
    const struct data_keys *keys; /* see struct store_options */
    uint64_t cluster;
    const struct node_member *self;
    struct seed_founders founders;
    raft_index floor;
    raft_index events_from;
};

MUST_USE bool seed_open(struct seed *s, const struct seed_options *options);
/* An empty value deletes the row. */
void seed_row(struct seed *s, struct bytes key, struct bytes value);
void seed_events(struct seed *s, raft_index revision, struct bytes batch);
/* Returns the store, for some records of the timeline. NULL: it has failed. */
struct store *seed_store(struct seed *s);
/* Completes the checkpoint with the registry whose rows were written. NULL:
 * only closes the store. */
MUST_USE bool seed_close(struct seed *s, const struct registry *registry);

#endif
