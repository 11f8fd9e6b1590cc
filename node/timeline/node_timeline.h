/* node_timeline.h - which revisions this node's timeline has: it adds each
 * applied entry, notes what a snapshot skips, and drops what is too old or too
 * much.
 *
 * Records are sorted by partition, so their age is hard to find. A partition of
 * its own therefore has time marks, each of which says how old the records
 * before its revision are. The node always trims up to the oldest mark.
 *
 * While there is a gap, nobody may read the records before it: a Forget in the
 * gap may not have erased them yet.
 *
 * Owner of `struct node_timeline`. */
#ifndef NODE_TIMELINE_NODE_TIMELINE_H
#define NODE_TIMELINE_NODE_TIMELINE_H

#include "node/node.h"
#include "node/timeline/timeline.h"

/* The timeline may take so much of the disk for each entry of events-keep. */
#define TIMELINE_BYTES_AN_ENTRY 1024u

struct timeline_mark {
    raft_index revision; /* 0: there is none */
    uint64_t time_ms;    /* cluster time of the newest record before it */
    uint64_t wall_ms;
};

struct node_timeline {
    struct timeline_extent extent;
    /* Without an extent: the cluster may have had sessions already. */
    bool is_late;
    /* With a gap: all records up to its end are copies from peers. */
    bool has_only_copies;
    uint64_t gap_since_ms;

    /* The records that no mark covers yet. */
    uint64_t unmarked_bytes;
    uint64_t unmarked_since_ms;
    struct timeline_mark newest;

    enum {
        OLDEST_UNKNOWN,
        OLDEST_READING,
        OLDEST_OUTDATED, /* the read that is under way doesn't count */
        OLDEST_KNOWN
    } oldest_state;
    struct timeline_mark oldest;
    uint64_t look_ms; /* when the limits are checked again */

    /* Records since the last checkpoint. After a crash, replaying the log
     * makes them again. */
    struct timeline_backlog *backlog;
};

/* False: no memory. */
MUST_USE bool node_timeline_init(struct node *n);
void node_timeline_fini(struct node *n);
/* Takes the extent that the store held at the start. */
void node_timeline_start(struct node *n, const struct timeline_extent *stored);
/* Call it after the registry was loaded from a checkpoint. */
void node_timeline_loaded(struct node *n);
const struct timeline_extent *node_timeline_extent(const struct node *n);
/* For single records. It writes through n->frame. */
struct timeline_writer node_timeline_writer(struct node *n);
/* store_read_timeline(), with the records of all applied entries. */
void node_timeline_read(struct node *n, uint64_t tag,
                        const struct timeline_range *range, uint64_t bytes_max);
/* Call it before a checkpoint. */
void node_timeline_flush(struct node *n);

/* Takes the events of the entry that was just applied. Uses n->frame. */
void node_timeline_put(struct node *n, const Pb__Command *command,
                       const Pb__EventBatch *batch);
void node_timeline_tick(struct node *n);
void node_timeline_read_mark(struct node *n, const struct store_event *event);

/* --- the gap -------------------------------------------------------------- */
/* Call it in the batch that installs the snapshot at `index`. */
void node_timeline_skip(struct node *n, raft_index index);
/* Deletes the records up to `revision`, to copy them again. */
void node_timeline_drop(struct node *n, raft_index revision);
/* The gap's records from `revision` on were copied. */
void node_timeline_filled(struct node *n, raft_index revision,
                          uint64_t wall_ms);
/* No node has the rest, so the timeline begins after the gap. */
void node_timeline_give_up(struct node *n);
/* True if a Forget in the gap may concern records that the node had before. */
bool node_timeline_has_own(const struct node *n);
/* Returns for how long there has been a gap; 0: there is none. */
uint64_t node_timeline_gap_ms(const struct node *n);

#endif
