/* timeline_copy.h - fills the gap that a snapshot leaves in a node's timeline,
 * with pages from the other members.
 *
 * The node is a full member meanwhile, so the copy delays neither its catch-up
 * nor an election. One page is under way at a time. Any member can send the
 * next one, because all have the same records for a revision. A member may have
 * only the newer part of the gap; the rest is then asked of the others.
 *
 * The gap may hide a Forget. Its record comes with the pages, and starts a pass
 * over the records that this node had before (node/log/node_erase.h).
 *
 * Owner of `struct timeline_copies`. */
#ifndef NODE_TIMELINE_TIMELINE_COPY_H
#define NODE_TIMELINE_TIMELINE_COPY_H

#include "node/node.h"
#include "proto/codec.h"
#include "store/timeline_keys.h"

/* Our own copy of one gap. */
struct timeline_copy {
    raft_index from;
    raft_index to; /* 0: there is no gap */
    uint64_t next; /* as in TimelinePage */
    /* All pages so far were complete from this revision and time on. */
    raft_index complete_from;
    uint64_t complete_from_ms;
    raft_id peer; /* the last one that was asked */
    bool waits;   /* for its answer */
    uint64_t ask_ms;
    uint64_t progress_ms;
    /* The members that will never have the gap. */
    raft_id lacking[2 * RAFT_NODES_MAX];
    uint32_t lacking_n;
};

/* A peer's question that waits for our disk. */
struct timeline_question {
    raft_id peer; /* 0: none */
    uint64_t ticket;
    raft_index to;
    /* Our extent when the disk was asked. */
    struct timeline_extent extent;
};

struct timeline_copies {
    struct timeline_copy own;
    uint64_t ticket; /* of our last question */
    struct timeline_question questions[RAFT_NODES_MAX];
};

void timeline_copy_tick(struct node *n);
/* True while there is a gap, unless no member that is up can help. */
bool timeline_copy_goes_on(struct node *n);
/* Begins again, because the pages so far were deleted. */
void timeline_copy_restart(struct node *n);
/* `m` may be NULL. */
void timeline_copy_heard(struct node *n, raft_id from,
                         const Pb__TimelineCopy *m);
void timeline_copy_read(struct node *n, const struct store_event *event);

#endif
