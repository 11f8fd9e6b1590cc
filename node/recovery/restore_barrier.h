/* restore_barrier.h - a two-phase commit among the commands
 * `batond restore --together` of all nodes. It has no coordinator: each command
 * sends its state to all.
 *
 *   barrier_agree()   each sends its offer. With all offers that it needs
 *         |     ^     (old_members.h), it sends their hash. With the same hash
 *         v     |     from all, the highest generation is the cluster's
 *   the caller writes the new data beside the old, and the file of pending.h
 *         |     |
 *         v     | a command was restarted, or another one has come
 *   barrier_commit()  each says that it is prepared. Once all are, the caller
 *                     replaces the old data
 *
 * They use the nodes' addresses, certificates and secret, under a cluster id
 * that no node has. So an agreement also proves that all these nodes have
 * stopped, and the last offer is from a time after their last epoch.
 *
 * Calls that wait print the nodes that they wait for, and end in ten minutes.
 *
 * Every node gets the whole history, so any majority can start without the
 * rest. */
#ifndef NODE_RECOVERY_RESTORE_BARRIER_H
#define NODE_RECOVERY_RESTORE_BARRIER_H

#include "node/daemon/config.h"
#include "node/recovery/old_members.h"

#define BARRIER_ERROR_BYTES 1024

struct restore_barrier;

struct barrier_terms {
    uint64_t generation;
    uint64_t wall_ms;
    uint64_t agreed; /* only in the result: the same for all, and never 0 */
};

struct barrier_options {
    const struct config *config;
    const char *sha256; /* of the snapshot, or empty */
    struct barrier_terms offer;
    struct old_members old;
    struct raft_nodes earlier; /* founders of an unfinished attempt */
    struct raft_nodes without; /* never waited for */
};

struct barrier_result {
    struct barrier_terms terms;
    struct raft_nodes founders;
    struct raft_nodes learners;                 /* among them */
    struct node_member members[RAFT_NODES_MAX]; /* one for each founder */
};

enum barrier_outcome {
    BARRIER_COMMITTED,
    BARRIER_REPEAT,  /* call barrier_agree() again */
    BARRIER_ABORTED, /* no node can commit this agreement */
    BARRIER_UNKNOWN, /* other nodes may have committed */
};

/* Keeps the options' pointers, and `error` for the message of any failure.
 * NNG's threads run afterwards, so end the process with _exit(). */
struct restore_barrier *barrier_open(const struct barrier_options *options,
                                     char error[BARRIER_ERROR_BYTES]);
MUST_USE bool barrier_agree(struct restore_barrier *b,
                            struct barrier_result *out);
MUST_USE enum barrier_outcome barrier_commit(struct restore_barrier *b);
/* In place of barrier_commit(): this node couldn't write its data. */
void barrier_abort(struct restore_barrier *b);
void barrier_close(struct restore_barrier *b);

#endif
