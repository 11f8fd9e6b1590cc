/* member_status.h - the state of all members, for display.
 *
 * Only the Raft leader knows their lag, and it raises most alarms. So while an
 * operator looks at a follower, that follower asks for the leader's status of
 * the members (on the wire an Outlook) in the frames that it sends anyway:
 *
 *    follower --wants_outlook--> leader --status, with its next frame--> back
 *
 * Without a recent one, a node shows only its own state and its connections.
 *
 * Owner of `struct member_status`. */
#ifndef NODE_OVERVIEW_MEMBER_STATUS_H
#define NODE_OVERVIEW_MEMBER_STATUS_H

#include "node/node.h"
#include "node/status/node_alarms.h"
#include "proto/codec.h"

#define STATUS_MEMBERS_MAX (3 * RAFT_NODES_MAX)

struct member_status {
    /* As a follower. */
    uint64_t wanted_until_ms;
    uint64_t asked_ms;
    raft_id from;
    uint64_t received_ms;
    size_t received_n;
    uint8_t received[16u << 10];
    Pb__AlarmKind leader_alarm_kinds[ALARMS_MAX]; /* of the last answer */
    /* As the leader: the followers that wait for one. */
    raft_id waiting[RAFT_NODES_MAX];
    uint32_t waiting_n;
    /* This node's own status, made for each use. */
    Pb__Outlook own;
    Pb__MemberState states[STATUS_MEMBERS_MAX];
    Pb__MemberState *members[STATUS_MEMBERS_MAX];
    char *alarms[ALARMS_MAX];
    Pb__AlarmKind alarm_kinds[ALARMS_MAX];
};

/* Sets the two fields in a frame that is about to be encoded, and takes them
 * from one that arrived. */
void member_status_send(struct node *n, raft_id to, Pb__PeerFrame *frame);
void member_status_heard(struct node *n, raft_id from,
                         const Pb__PeerFrame *frame);
/* Returns the highest lag that this node knows by itself, in entries. */
uint64_t member_status_lag(struct node *n);
/* Makes a follower ask its leader for the next seconds. */
void member_status_want(struct node *n);
/* Adds the members and the leader's alarms, valid until the next input. */
void member_status_fill(struct node *n, struct arena *a, Pb__Overview *out);

#endif
