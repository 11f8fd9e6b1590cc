/* cli_replace.h - `baton member replace`, and the steps of `baton setup join`.
 *
 *    other addresses:  add --> catch up --> promote and remove, in one change
 *    same addresses:   remove --> add --> catch up --> promote
 *    same number:      remove --> free the number --> add --> ... promote
 *
 * Each step follows from a new status of the cluster, and names the
 * configuration that it has seen. So the command keeps nothing that an
 * interruption could lose. A node that is up is removed only as its successor
 * gets the vote.
 *
 * With the same addresses or number, the command proceeds only if the Raft
 * leader can't reach the old node and the new node is ready. The new node has
 * three election timeouts to answer. Reusing a number needs all other nodes,
 * because each must discard the log entries that refer to the old node. The new
 * node then starts from a snapshot, so it lacks older events. The command also
 * waits until the new node has copied the timeline. */
#ifndef CLI_ADMIN_CLI_REPLACE_H
#define CLI_ADMIN_CLI_REPLACE_H

#include "cli/cli.h"

#define REPLACE_WAIT_MS 1800000u

enum replace_goal {
    REPLACE_NODE,
    /* These add the node itself, and never remove a voter. */
    REPLACE_ADD_LEARNER, /* until it has caught up */
    REPLACE_ADD_VOTER,
};

struct replace_order {
    uint32_t node;
    const char *client; /* of the new node; NULL: it has the old number */
    const char *peer;   /* NULL: the new node tells it */
    uint32_t wait_ms;
    enum replace_goal goal;
};

/* Needs c->b. Returns an exit code. */
int cli_replace(struct cli *c, const struct replace_order *order);

#endif
