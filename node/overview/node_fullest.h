/* node_fullest.h - the namespaces that are nearest to one of their limits, for
 * the metrics, the node's page and the alarm.
 *
 * A survey passes over all namespaces, a part at each look, and keeps only the
 * names of the fullest. So no reader's cost grows with their number.
 *
 * Owner of `struct survey`.
 *
 * The alarm, for a namespace above 80% of a limit, is logged but doesn't count
 * in the metric baton_alarms. */
#ifndef NODE_OVERVIEW_NODE_FULLEST_H
#define NODE_OVERVIEW_NODE_FULLEST_H

#include "node/node.h"
#include "session/usage.h"

#define FULLEST_N 16u

struct fullest {
    uint32_t n;
    struct full_namespace {
        uint64_t fullness;
        char name[NAME_BYTES_MAX + 1];
    } all[FULLEST_N]; /* the fullest first */
};

struct survey {
    struct fullest found; /* by the last whole pass */
    struct fullest finding;
    uint32_t after; /* the last slot of this pass so far */
    uint64_t look_ms;
};

void node_fullest_tick(struct node *n);
/* Writes their present use. Returns how many they are. */
uint32_t node_fullest(const struct node *n, struct usage out[FULLEST_N]);
/* True if one of the node's alarms is that about quotas. */
bool node_fullest_alarms(const struct node *n);

#endif
