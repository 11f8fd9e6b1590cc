/* node_outage.h - notices that the cluster works again after an outage, and
 * records that in the log, for `baton why`.
 *
 * Nobody can write while the cluster is down, so a Raft leader does it
 * afterwards. That leader may fail before its record commits, and the next one
 * must then know that the record is still due. So all nodes share one time,
 * `worked_ms`: the cluster worked then, and the log has every earlier outage.
 *
 *   - Only a Raft leader advances it, while it hears a quorum. If the step is
 *     long enough to be an outage, the leader first commits the record.
 *   - Followers copy it from their leader's frames, and pass it on with their
 *     votes. A new leader thus learns it from a majority.
 *   - A node that has restarted can fall back on the time of the last entry
 *     whose leader owed no record. An idle cluster writes an entry only every
 *     15 s, so the record says how long the outage lasted at most.
 *
 * Frames contain the time as an age, because the nodes' clocks differ. A frame
 * may have waited in a queue, so the age doesn't count from its arrival.
 * Instead, the sender adds the earliest time at which the frame can have left,
 * by the receiver's clock, which it knows from the receiver's own frames.
 *
 * Owner of `struct outage_watch`. */
#ifndef NODE_TIMELINE_NODE_OUTAGE_H
#define NODE_TIMELINE_NODE_OUTAGE_H

#include "node/node.h"
#include "proto/codec.h"

struct outage_watch {
    bool knows; /* `worked_ms` is valid */
    /* By our clock. It is negative if the machine has booted since then. */
    int64_t worked_ms;
    struct raft_pos record; /* our record, until it is applied; else zeros */

    /* The time of the last entry which shows that the cluster worked. */
    uint64_t logged_wall_ms;
    bool ignores_last;    /* the last applied entry doesn't show that */
    bool may_owe;         /* its leader may still have owed a record */
    uint64_t recorded_ms; /* when we last applied a record; 0: never */
};

/* Call these two for each frame to or from a peer. */
void node_outage_send(struct node *n, raft_id to, Pb__PeerFrame *frame);
void node_outage_heard(struct node *n, raft_id from,
                       const Pb__PeerFrame *frame);
/* Call it before an entry is applied. `command` is NULL if it has none. */
void node_outage_entry(struct node *n, const Pb__Command *command);
/* Call it whenever the clock advances, before any input. After a pause, the
 * record then precedes the commands that have waited. */
void node_outage_tick(struct node *n);
/* Call it when the node is told to stop. */
void node_outage_stop(struct node *n);

#endif
