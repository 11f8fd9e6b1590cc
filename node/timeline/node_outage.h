/* node_outage.h - notices that the cluster works again after an outage, and
 * records that in the log, for `baton why`.
 *
 * Nobody can write while the cluster is down, so the next Raft leader does it
 * afterwards. That node knows when it last heard a leader or a quorum. After a
 * restart, it knows only the time of the last entry, which may be some seconds
 * before the outage began. So the record says how long it lasted at most.
 *
 * Owner of `struct outage_watch`. */
#ifndef NODE_TIMELINE_NODE_OUTAGE_H
#define NODE_TIMELINE_NODE_OUTAGE_H

#include "node/node.h"
#include "proto/codec.h"

struct outage_watch {
    uint64_t worked_ms; /* when the cluster last worked; 0: before our start */
    /* As a follower: the last contact with a leader, and the first since a long
     * gap. After a pause, we may only be reading its old messages. */
    uint64_t heard_ms;
    uint64_t heard_since_ms;
    raft_index known_commit; /* when we last weren't the Raft leader */
    /* The time of the last entry which shows that the cluster worked. */
    uint64_t former_wall_ms;
    bool doubts_last; /* the last applied entry doesn't show that */
};

/* Call it before an entry is applied. `command` is NULL if it has none. */
void node_outage_entry(struct node *n, struct raft_pos entry,
                       const Pb__Command *command);
void node_outage_tick(struct node *n);
/* Call it when the node is told to stop. */
void node_outage_stop(struct node *n);

#endif
