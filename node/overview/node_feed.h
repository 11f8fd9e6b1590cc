/* node_feed.h - the latest events of sessions and batons, and the latest false
 * claims, for display.
 *
 * For events it keeps only revisions, and reads them from the history in
 * memory. False claims are rare and must outlast a busy history, so it copies
 * them. Neither shows the names of a forgotten group.
 *
 * Owner of `struct event_feed`. */
#ifndef NODE_OVERVIEW_NODE_FEED_H
#define NODE_OVERVIEW_NODE_FEED_H

#include "node/node.h"
#include "proto/codec.h"

#define FEED_EVENTS 40u
#define FEED_CLAIMS 12u

#define FEED_KIND(kind) (UINT64_C(1) << ((uint32_t)(kind) & 63))
/* The kinds that erasures_is_record() may accept. */
#define FEED_RECORDS                                                           \
    (FEED_KIND(EVENT_GROUP_FORGOTTEN) | FEED_KIND(EVENT_NAMESPACE_FORGOTTEN))

struct feed_claim {
    size_t n; /* 0: none */
    uint8_t encoded[2048];
};

struct event_feed {
    /* Item i is at i modulo the size; the counts only rise. */
    raft_index revisions[FEED_EVENTS];
    struct feed_claim claims[FEED_CLAIMS];
    uint64_t revisions_n;
    uint64_t claims_n;
};

/* Takes the events of the entry that was just applied. `kinds` has the
 * FEED_KIND() of each, so that most entries need no second pass. */
void node_feed_put(struct node *n, const Pb__EventBatch *batch, uint64_t kinds);
/* Empties it after a snapshot, which may have skipped a Forget. */
void node_feed_reset(struct node *n);
/* Adds the events and the claims. */
void node_feed_fill(struct node *n, struct arena *a, Pb__Overview *out);

#endif
