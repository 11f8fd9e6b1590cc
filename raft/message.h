/* message.h - messages between nodes as the core sees them, without payloads
 * and addresses.
 *
 * node/ converts them from and to PeerFrame (proto/baton/v1/peer.proto). It
 * adds the bytes of entries index+1 .. index+entries_n to APPEND, and the rows
 * to SNAPSHOT.
 *
 *   VOTE             index/log_term: the candidate's last entry.
 *                    pre: a pre-vote. force: after a transfer; voters ignore
 *                    that they hear a leader. round: number of the campaign,
 *                    so that late answers to an earlier one don't count
 *   VOTE_REPLY       pre, success; echoes round. A granted pre-vote echoes
 *                    the request's term
 *   APPEND           index/log_term: the entry before the first; entries_n;
 *                    commit. quiet: no entries, only a new commit index;
 *                    the receiver answers only to reject
 *   APPEND_REPLY     success: index = last entry that matches and is stored.
 *                    Else index = the rejected previous index, and
 *                    hint_index/hint_term = where to continue
 *   HEARTBEAT        round: rises within a term; a quorum's answers confirm
 *                    it (reads, quorum lease). commit: at most the entry
 *                    up to which the receiver's log is known to match.
 *                    binds_ms: how long the quorum lease relies on the
 *                    answer; 0: for an election timeout
 *   HEARTBEAT_REPLY  round, echoed. index = the receiver's last stored
 *                    entry: shows lost entries, says nothing of matching
 *   TIMEOUT_NOW      leadership transfer: campaign at once, with force.
 *                    round: the leader's latest, which makes a late one void
 *   SNAPSHOT         chunks for the shell; the core only learns that the
 *                    leader is alive
 *   SNAPSHOT_REPLY   success: index = the installed checkpoint, or one that
 *                    the receiver had already committed. It acknowledges no
 *                    entry. Else the receiver gave up */
#ifndef RAFT_MESSAGE_H
#define RAFT_MESSAGE_H

#include "raft/types.h"

enum raft_message_type {
    RAFT_VOTE = 1,
    RAFT_VOTE_REPLY = 2,
    RAFT_APPEND = 3,
    RAFT_APPEND_REPLY = 4,
    RAFT_HEARTBEAT = 5,
    RAFT_HEARTBEAT_REPLY = 6,
    RAFT_TIMEOUT_NOW = 7,
    RAFT_SNAPSHOT = 8,
    RAFT_SNAPSHOT_REPLY = 9,
};

struct raft_message {
    enum raft_message_type type;
    raft_id from;
    raft_id to;
    raft_term term;
    raft_index index;
    raft_term log_term;
    raft_index commit;
    uint64_t round;
    raft_index hint_index;
    raft_term hint_term;
    uint32_t binds_ms;
    uint32_t entries_n;
    /* of a received APPEND; borrowed for the call */
    const struct raft_entry *entries;
    bool success;
    bool pre;
    bool force;
    bool quiet;
};

#endif
