/* node_peer.h - what we know about each peer, and its messages. */
#ifndef NODE_LOG_NODE_PEER_H
#define NODE_LOG_NODE_PEER_H

#include "node/node.h"
#include "proto/codec.h"
#include "session/registry.h"

#define CATCHUP_QUEUE 64

/* A node's identity, as it reported it; incarnation 0: unknown. */
struct peer_self {
    uint64_t incarnation;
    uint64_t boot;
    struct lineage lineage;
    uint32_t commands; /* newest command version that it knows */
};

/* Our knowledge about one peer. The stars name the files that write. */
struct catchup {
    raft_id node; /* 0: unused */

    /* * node_catchup.c: log that it lacks, and messages that wait for it. */
    struct raft_message queue[CATCHUP_QUEUE];
    uint32_t head;
    uint32_t n;
    /* the first message in the queue continues at this entry */
    raft_index next;
    uint64_t log_read; /* the tag of the awaited read; 0: none */
    /* A snapshot being sent to it. */
    bool snapshot;
    uint64_t rows_read; /* like `log_read` */
    /* `config` isn't kept here: see node_checkpoint_offered() */
    struct store_checkpoint checkpoint;
    uint8_t last_key[64];
    uint32_t last_key_n;
    uint64_t acked_ms;
    uint64_t loads_until_ms; /* it got the last part, and may be loading */
    uint64_t log_until_ms;   /* until then, we keep the log that it lacks */

    /* * node_peer.c: what it reported. */
    struct peer_self self; /* from its last Hello */
    bool outdated;         /* the log has a later start of this node */
    bool refused;          /* its last Hello showed that it lost data */
    bool empty;            /* its frames show that it has no data at all */
    bool spoke; /* it sent a frame on that stream while it was a member */
    /* The registry dropped `self`, and it hasn't spoken as a member since. */
    bool removed;
    /* Its settings that must be equal on all nodes; "": unknown. */
    char settings[NODE_SETTINGS_BYTES];
    raft_index applied;    /* as last reported */
    raft_index hash_index; /* its last state hash */
    uint64_t hash;
    bool store_lags;
    bool disk_stalled;
    bool quarantined;
    /* why its state is wrong, repeated in every frame to it; empty: it isn't */
    char verdict[160];

    /* * turn.c, when its stream opens or closes; then node_peer.c and
     * node_raft.c, with the first frame in each direction. */
    bool up;
    bool greeted; /* it received our address on the current stream */
    bool answers; /* it sent a frame since then */

    /* * node_raft.c sets it, node_peer.c ends it: an alarm says that it leads a
     * term that is over. */
    bool stale_leader;
    /* * node_boot.c: we found a cluster without it, but it may know an existing
     * one. */
    bool elder;

    /* * node_pass_on.c: the ticket of the last change that it passed on. */
    uint64_t passed_ticket;

    /* * node_prefer.c. */
    uint32_t priority; /* as last reported */
    uint32_t fit_n;    /* looks in a row at which it was fit to lead */

    /* * node_backup.c: the hash of its last backup that we have proposed an
     * event for, and our term then. */
    uint64_t backup_recorded;

    /* * node_outage.c: its clock in its last frame (0: unknown), and ours when
     * that frame arrived. */
    uint64_t clock_ms;
    uint64_t clock_heard_ms;
};

void node_peer_frame(struct node *n, raft_id from, struct bytes body);
/* True if the peer lost its data (R21); closes its streams. */
bool node_peer_refused(struct node *n, const struct transport_input *input);
/* Draws our start's lineage number. False: it can't be written. */
bool node_draw(struct node *n);
void node_peer_hello(struct node *n, const struct transport_input *input);
/* Excludes a peer with wrong state, and tells it so in each frame. */
void node_peer_keep_out(struct node *n, struct catchup *c, const char *why);
/* Ends the exclusion if the number has a new owner. Call it first. */
void node_peer_acquit(struct node *n, const struct transport_input *input);
/* True on a leader that needs a follower with a lagging store for its
 * majority. */
bool node_peers_lag(const struct node *n);
/* True for voters and learners of the latest configuration in the log. */
bool node_is_member(const struct node *n, raft_id node);
/* NULL: too many peers */
struct catchup *node_catchup(struct node *n, raft_id node);
void node_members_changed(struct node *n);
/* Call it before applying a NodeSeen. */
void node_peer_seen(struct node *n, const Pb__NodeSeen *seen);
void node_check_peers(struct node *n);

#endif
