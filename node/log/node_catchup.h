/* node_catchup.h - sends log or a snapshot to peers that lag.
 *
 * Owner of `struct snapshots`.
 *
 * A snapshot goes in parts of about 1 MiB, each acknowledged once it's on
 * the peer's disk. The sender first asks for the peer's last stored row. A
 * new leader continues from there only if its checkpoint has the same index
 * and term.
 *
 * The sender pins the checkpoint meanwhile (node_checkpoint.h). It gives up
 * after 60 s without progress, or when it loses leadership or the stream. */
#ifndef NODE_LOG_NODE_CATCHUP_H
#define NODE_LOG_NODE_CATCHUP_H

#include "node/node.h"
#include "proto/codec.h"

struct snapshots {
    bool sending; /* pins the store's rows */
    uint64_t until_ms;
    uint64_t reads_n; /* of log or rows for peers, to number their tags */
};

/* True while one is sent to any peer, or saved by a client. */
bool node_snapshots_sent(const struct node *n);
/* True if a peer that just got a snapshot still lacks entries before `first`.
 * Without them it would need the next snapshot, and under load another. */
bool node_snapshots_need_log(const struct node *n, raft_index first);
void node_snapshots_stop(struct node *n);
void node_send_append(struct node *n, const struct raft_message *m);
void node_catchup_read(struct node *n, const struct store_event *event);
void node_snapshot_start(struct node *n, raft_id node);
void node_snapshot_rows(struct node *n, const struct store_event *event);
void node_snapshot_ack(struct node *n, raft_id from,
                       const Pb__PeerFrame *frame);
void node_snapshot_tick(struct node *n);
/* Stop sending a snapshot, or log. The core repeats what was lost. */
void node_snapshot_stop(struct node *n, raft_id node);
void node_catchup_reset(struct node *n, raft_id node);

#endif
