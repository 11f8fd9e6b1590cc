/* recent_events.h - the latest events of sessions and batons, and the latest
 * false claims, for display.
 *
 * For events it keeps only revisions, and reads them from the history in
 * memory. False claims are rare and must outlast a busy history, so it copies
 * them. Neither shows the names of a forgotten group.
 *
 * Owner of `struct recent_events`. */
#ifndef NODE_OVERVIEW_RECENT_EVENTS_H
#define NODE_OVERVIEW_RECENT_EVENTS_H

#include "node/node.h"
#include "proto/codec.h"

#define RECENT_EVENTS_MAX 40u
#define RECENT_CLAIMS_MAX 12u

#define RECENT_KIND(kind) (UINT64_C(1) << ((uint32_t)(kind) & 63))
/* The kinds that erasures_is_record() may accept. */
#define RECENT_RECORDS                                                         \
    (RECENT_KIND(EVENT_GROUP_FORGOTTEN) |                                      \
     RECENT_KIND(EVENT_NAMESPACE_FORGOTTEN))

struct recent_claim {
    size_t n; /* 0: none */
    uint8_t encoded[2048];
};

struct recent_events {
    /* Item i is at i modulo the size; the counts only rise. */
    raft_index revisions[RECENT_EVENTS_MAX];
    struct recent_claim claims[RECENT_CLAIMS_MAX];
    uint64_t revisions_n;
    uint64_t claims_n;
};

/* Takes the events of the entry that was just applied. `kinds` has the
 * RECENT_KIND() of each, so that most entries need no second pass. */
void recent_events_put(struct node *n, const Pb__EventBatch *batch,
                       uint64_t kinds);
/* Empties it after a snapshot, which may have skipped a Forget. */
void recent_events_reset(struct node *n);
/* Adds the events and the claims. */
void recent_events_fill(struct node *n, struct arena *a, Pb__Overview *out);

#endif
