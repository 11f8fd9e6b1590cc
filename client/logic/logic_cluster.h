/* logic_cluster.h - decides whether a node belongs to the client's cluster.
 *
 * In another cluster, the ids of the client's lease and sessions, and the
 * revisions of its watches, mean something else. So the client either avoids
 * such a node or starts over. Owns no memory. */
#ifndef CLIENT_LOGIC_LOGIC_CLUSTER_H
#define CLIENT_LOGIC_LOGIC_CLUSTER_H

#include "domain/bootstrap.h"

struct cluster_meeting {
    uint64_t our_cluster; /* 0: no node has answered yet */
    uint64_t their_cluster;
    struct bootstrap ours;
    struct bootstrap theirs;
    bool connected;  /* the client is connected to another node */
    bool has_leader; /* one of those nodes knows a Raft leader */
};

enum cluster_verdict {
    CLUSTER_SAME,
    CLUSTER_REPLACED, /* the client starts over in the node's cluster */
    CLUSTER_OBSOLETE, /* the node is from before a recovery */
    CLUSTER_OTHER,    /* the endpoints mix clusters with different names */
    /* The node has our cluster id, but is empty or from another bootstrap. */
    CLUSTER_OUTSIDER,
};

enum cluster_verdict cluster_judge(const struct cluster_meeting *m);

#endif
