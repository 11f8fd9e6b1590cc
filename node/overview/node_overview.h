/* node_overview.h - the data of the node's page and of `baton top`. No state.
 *
 *    member_status.h  members, their lag, the leader's alarms
 *    node_trend.h     samples of the last hour, Raft elections
 *    recent_events.h  recent events, false claims
 *    node_fullest.h   the namespaces that are nearest to a limit
 *
 * Each part has a fixed size, so the cost doesn't grow with the registry.
 *
 * A follower charts its own lag, and the Raft leader charts the highest lag.
 * Samples leave out the log that a node replays at startup. The page lists the
 * first 20 leaders, and the ten largest groups of each of the fullest
 * namespaces; `baton top` omits those groups. `baton top` takes charts,
 * elections and false claims from the Raft leader, unless another node has more
 * of the last hour. */
#ifndef NODE_OVERVIEW_NODE_OVERVIEW_H
#define NODE_OVERVIEW_NODE_OVERVIEW_H

#include "node/overview/member_status.h"
#include "node/overview/node_fullest.h"
#include "node/overview/node_trend.h"
#include "node/overview/recent_events.h"

struct overview_question {
    uint32_t samples_max;
    bool names; /* the caller may see the names of all namespaces' users */
};

/* Adds the overview to a result of status_fill(), in the same arena. */
void node_overview(struct node *n, struct overview_question question,
                   struct arena *a, Pb__StatusResult *out);
/* Likewise adds the checkup. `whole`: with the settings, which tell a stranger
 * where the node is weak. */
void node_checkup(struct node *n, bool whole, struct arena *a,
                  Pb__StatusResult *out);

#endif
