/* node_trend.h - the last hour of a node in samples, and the Raft elections
 * that it saw. Both are rings in memory, for display only.
 *
 * Owner of `struct trend`. */
#ifndef NODE_OVERVIEW_NODE_TREND_H
#define NODE_OVERVIEW_NODE_TREND_H

#include "node/node.h"
#include "proto/codec.h"

#define TREND_SAMPLE_MS 5000u
#define TREND_SAMPLES   720u
#define TREND_ELECTIONS 32u

/* Running totals. A sample has the difference of two. */
struct trend_totals {
    uint64_t at_ms;
    uint64_t leaderless_ms;
    uint64_t entries;
    uint64_t requests;
    uint64_t grants;
    uint64_t claims;
    uint64_t writes;
    uint64_t write_us;
};

/* The fields of Sample and RaftElection (client.proto), on the node's clock. */
struct trend_sample {
    uint64_t end_ms;
    uint32_t span_ms, leaderless_ms;
    uint32_t sessions, batons, leader;
    uint32_t entries, requests, grants, claims;
    uint32_t lag, disk_us;
};
struct trend_election {
    uint64_t at_ms;
    uint64_t gap_ms;
    raft_term term;
    raft_id leader;
    raft_id previous;
};

struct trend {
    /* Item i is at i modulo the size; the counts only rise. */
    struct trend_sample samples[TREND_SAMPLES];
    struct trend_election elections[TREND_ELECTIONS];
    uint32_t samples_n;
    uint32_t elections_n;
    /* The sample that is being taken. */
    struct trend_totals began;
    uint64_t measure_ms; /* when to measure the lag next; 0: before any turn */
    uint32_t lag;
    bool caught_up; /* since the node's start */
    /* The Raft leader in the last turn. */
    raft_id leader;
    raft_term term;
    uint64_t changed_ms;    /* when `leader` last changed */
    uint64_t heard_ms;      /* when we last heard any leader */
    uint64_t lost_ms;       /* since when `leader` is 0 */
    uint64_t leaderless_ms; /* in all, before that */
};

/* Call it in each turn. */
void node_trend_tick(struct node *n);
/* Returns when this node last gained, lost or changed its Raft leader. */
uint64_t node_trend_leader_since_ms(const struct node *n);
/* Adds the elections and up to `samples_max` samples. */
void node_trend_fill(const struct node *n, uint32_t samples_max,
                     struct arena *a, Pb__Overview *out);

#endif
