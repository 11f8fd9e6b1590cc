/* progress.h - what a node knows about a peer: its log while we lead, its vote
 * while we campaign.
 *
 *      PROBE --ack--> STREAM --reject, loss, reconnect--> PROBE
 *        |
 *        '-- it needs entries that we dropped --> SNAPSHOT
 *                                                    |
 *      PROBE <------- sent, installed or failed -----'
 *
 * PROBE: at most one append in flight, until we know where the logs match.
 * STREAM: `next` runs ahead of the acks, with up to `inflight_max` appends in
 * flight. SNAPSHOT: no appends, the shell sends rows.
 *
 * A lost append makes the follower reject all appends behind it, and the leader
 * sends them again. So, as in TCP, a loss halves the number of appends in
 * flight, and each acknowledged append allows one more.
 *
 * Owns its memory. Only this module changes match, next, mode and the window.
 * Invariants (progress_check): match < next; in SNAPSHOT, next == snapshot + 1;
 * the window holds ascending indexes in match+1 .. next-1. */
#ifndef RAFT_PROGRESS_H
#define RAFT_PROGRESS_H

#include "raft/types.h"

#define PROGRESS_INFLIGHT_MAX 1024
/* No append follows while so many entries are in flight. Otherwise a peer that
 * returns gets all that it missed in one turn, while clients wait. */
#define PROGRESS_ENTRIES_MAX 8192

enum progress_mode {
    PROGRESS_PROBE = 0,
    PROGRESS_STREAM = 1,
    PROGRESS_SNAPSHOT = 2,
};

enum progress_vote {
    PROGRESS_VOTE_NONE = 0,
    PROGRESS_VOTE_GRANTED = 1,
    PROGRESS_VOTE_REJECTED = 2,
};

struct progress {
    raft_id id;
    bool down; /* disconnected: only heartbeats are sent */
    /* lost entries that it acknowledged, or diverged: never counts */
    bool quarantined;
    enum progress_vote vote;

    enum progress_mode mode;
    raft_index match;    /* highest entry stored there that equals ours */
    raft_index next;     /* first entry of the next append */
    raft_index snapshot; /* SNAPSHOT: the snapshot covers at least this index */
    bool probing;        /* PROBE: an append is in flight */
    /* when the probe was sent; SNAPSHOT: when the shell was last asked */
    uint64_t probe_ms;
    /* when the oldest missing ack became due, while match + 1 < next */
    uint64_t wait_ms;
    raft_index sent_commit; /* highest commit index sent */
    uint64_t heard_ms;      /* last reply of our term */

    uint64_t acked_round;   /* highest heartbeat round it answered */
    uint64_t acked_sent_ms; /* when that round was sent */
    uint64_t sample_round;  /* a heartbeat round in flight; 0: none */
    /* `match` when sample_round was sent: the reply can't show less */
    raft_index sample_match;

    uint32_t inflight_limit; /* lowered by losses */
    uint32_t inflight_head;
    uint32_t inflight_n;
    raft_index inflight[PROGRESS_INFLIGHT_MAX]; /* last entry of each append */
};

/* Forgets everything but id, down and quarantined. `last` is the end of our
 * log. */
void progress_reset(struct progress *p, raft_index last, uint64_t now_ms);

/* Records an append of the entries next .. next+n-1. With n == 0 it only
 * probes, or carries the commit index. */
void progress_sent(struct progress *p, uint32_t n, uint64_t now_ms);

/* True if an append may be sent now. */
bool progress_ready(const struct progress *p, uint32_t inflight_max);

/* Records that the follower stored everything up to `index`. Returns true if
 * `match` moved, so that the caller recomputes the commit index. */
bool progress_ack(struct progress *p, raft_index index, uint64_t now_ms);

/* The follower rejected the append after `rejected`, and the logs can't match
 * beyond `hint`. Returns false for a late or repeated answer, which must not
 * change anything. */
bool progress_reject(struct progress *p, raft_index rejected, raft_index hint);

/* Appends in flight may be lost: restarts after the last acknowledged entry. */
void progress_probe(struct progress *p);

/* The follower needs entries up to `snapshot`, which we no longer have. */
void progress_snapshot(struct progress *p, raft_index snapshot);

/* Ends the snapshot. The log continues after `index`, or after `match` if the
 * transfer failed (index 0). */
void progress_snapshot_end(struct progress *p, raft_index index);

void progress_check(const struct progress *p);

#endif
