/* node_symptoms.h - what has lately gone wrong at this node, at its peers, and
 * with the users' work, as facts for the rules of health.
 *
 * All of it is in memory, so a restart forgets it. Owner of
 * `struct node_symptoms`. */
#ifndef NODE_OVERVIEW_NODE_SYMPTOMS_H
#define NODE_OVERVIEW_NODE_SYMPTOMS_H

#include "domain/symptoms.h"
#include "node/overview/flapping.h"
#include "raft/types.h"

/* A peer keeps restarting if it has started so often within half an hour. */
#define RESTARTS_MANY 4u

struct node;

/* A node can't know when it has started before, so its peers count. */
struct peer_starts {
    raft_id node;
    uint64_t boot;
    uint64_t at_ms[RESTARTS_MANY]; /* the oldest first; 0: none */
};

struct node_symptoms {
    struct symptoms counters;
    uint32_t erasures_n;       /* the sum of the pending ones of all samples */
    uint64_t erasure_passes_n; /* at the last sample */
    struct peer_starts starts[2 * RAFT_NODES_MAX];
    struct flapping flapping;
};

void node_symptoms_tick(struct node *n);
void node_symptoms_hello(struct node *n, raft_id peer, uint64_t boot);
/* Takes the events of the entry that was just applied. */
void node_symptoms_events(struct node *n, const Pb__EventBatch *batch);
/* For an erasure, and for a snapshot, which may have skipped one. */
void node_symptoms_forget_names(struct node *n);
/* `names`: also adds the facts that name jobs and users. */
void node_symptoms_fill(struct node *n, bool names, struct arena *a,
                        Pb__Checkup *out);

#endif
