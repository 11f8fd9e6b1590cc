/* raft.h - the consensus core: a pure state machine of terms, votes and log
 * positions.
 *
 *      raft_tick / raft_receive / raft_propose / raft_stored / ...
 *                 |
 *                 v
 *          +-------------+
 *          | struct raft | --> struct raft_out, which the shell carries out:
 *          +-------------+
 *
 *   1. Add store work to this turn's batch: hard state, truncation, entries.
 *   2. Send messages with after == 0 now. Hold the others until the batch
 *      `after` is stored.
 *   3. When a batch is stored, call raft_stored(), then send what waited.
 *   4. Apply entries up to raft_commit(), which only rises.
 *
 * The core holds no payloads: an entry is (index, term, kind) here, and the
 * shell keeps its data. The core owns the memory given at init and allocates
 * nothing, so no step can fail. Time is an argument, from one monotonic clock;
 * randomness comes from the seed in the options.
 *
 * Votes, acks and the leader's own count wait until they are on disk. The shell
 * numbers its batches from 1, with one open at a time, and stores them in
 * order. `batch` in struct raft_in names the one that gets this step's store
 * work.
 *
 * Invariants (raft_check): applied <= commit <= last; match < next; terms in
 * the log never fall; at most one configuration is uncommitted. A follower may
 * see several, because its commit index lags. */
#ifndef RAFT_RAFT_H
#define RAFT_RAFT_H

#include "domain/status.h"
#include "raft/message.h"

enum raft_role {
    RAFT_FOLLOWER = 0,
    RAFT_PRECANDIDATE = 1,
    RAFT_CANDIDATE = 2,
    RAFT_LEADER = 3,
};

/* Ranges for timeouts. Programs check their users' settings against them;
 * raft_init() asserts them. */
#define RAFT_ELECTION_MIN_MS  100u
#define RAFT_ELECTION_MAX_MS  60000u
#define RAFT_HEARTBEAT_MIN_MS 10u
#define RAFT_HEARTBEATS_MIN   3u /* in an election timeout */

struct raft_options {
    raft_id id;
    /* A node that hears no leader for this long campaigns soon after: within an
     * eighth of it at first, and up to twice it later. */
    uint64_t election_ms;
    uint64_t heartbeat_ms;
    /* How long our quorum lease relies on a voter's answer: from heartbeat_ms
     * to election_ms. 0: election_ms. If our process dies, the voters wait only
     * this long for us. */
    uint32_t binds_ms;
    /* Largest difference between the rates of two nodes' clocks. Shortens the
     * quorum lease. */
    uint32_t clock_drift_ppm;
    /* append messages in flight to one follower; 1 .. 1,024 */
    uint32_t inflight_max;
    /* entries in one append message; 1 .. 65,536 */
    uint32_t append_entries_max;
    /* A leader steps down if a write takes longer than this. 0: 3 *
     * election_ms. */
    uint64_t stall_ms;
    uint64_t seed;
    bool prevote;      /* off only in tests of its absence */
    bool check_quorum; /* likewise */
    /* A node with nothing but the first configuration needs the pre-votes of
     * all voters, not of a majority: see raft_founding(). */
    bool found_together;
};

/* The disk's content at start. */
struct raft_boot {
    raft_term term;
    raft_id vote;
    /* the entry before the first in the log; 0/0 for a new one */
    struct raft_pos snapshot;
    struct raft_config snapshot_config;
    raft_index last; /* of the log; == snapshot.index if it's empty */
    /* an index that is known to be committed: the checkpoint's */
    raft_index commit;
    /* Start of the campaign numbers. Earlier starts of this node used none near
     * it. */
    uint64_t campaigns_from;
    /* Give no vote for one election timeout, because this voter may have
     * promised a lease before its restart. */
    bool withhold;
    /* The longest promise of an earlier start, if its election timeout was
     * another one; 0: none. */
    uint64_t promise_ms;
};

/* Context of a step. Read `now_ms` after taking a message, never before: a
 * follower's promise counts from it, and would be too short if the process was
 * stopped in between. */
struct raft_in {
    uint64_t now_ms;
    uint64_t batch; /* number of the open store batch; from 1, never falls */
};

#define RAFT_SENDS_MAX  256
#define RAFT_NOTES_MAX  32
#define RAFT_NOTE_BYTES 200
#define RAFT_READS_MAX  64

struct raft_send {
    struct raft_message message; /* entries == NULL: the shell adds the bytes */
    uint64_t after;              /* batch that must be stored first; 0: none */
};

/* Evidence of a fault that should be impossible, such as two leaders in a term
 * or lost acknowledged entries. */
enum raft_alarm {
    RAFT_ALARM_NONE = 0,
    RAFT_ALARM_TWO_LEADERS, /* two leaders in one term */
    /* a node's log ends before an entry that it acknowledged */
    RAFT_ALARM_ACK_REGRESSION,
    RAFT_ALARM_STALE_LEADER, /* a deposed leader is still sending */
};

/* The results of one or more steps. The shell carries them out and calls
 * raft_out_reset(). Only one range of the log fits: empty the struct between
 * two steps that change the log. If a message or note doesn't fit, it is
 * dropped; appends wait for the next flush. */
struct raft_out {
    /* Store term and vote, in the batch of the step. */
    bool hard_state;
    raft_term term;
    raft_id vote;
    /* 0: none; else drop this entry and all later ones before appending. */
    raft_index truncate_from;
    /* New entries to store. The shell got their data with the message or the
     * proposal. */
    raft_index append_first;
    uint32_t append_n;

    struct raft_send sends[RAFT_SENDS_MAX];
    uint32_t sends_n;

    /* Reads with tickets up to reads_ticket may be served once applied >=
     * reads_index. Unconfirmed ones up to reads_failed have failed. */
    uint64_t reads_ticket;
    raft_index reads_index;
    uint64_t reads_failed;

    /* 0: none; else this follower needs a snapshot. Repeated each election
     * timeout until raft_snapshot_sent() or its answer. */
    raft_id snapshot_to;
    bool role_changed;
    /* raft_config_now() changed: connect or disconnect peers. */
    bool config_changed;
    /* A transfer ended; transfer_failed: without the wanted leader. */
    bool transfer_done;
    bool transfer_failed;

    /* The latest alarm, with its node and term. ACK_REGRESSION about ourselves:
     * our disk lost acknowledged entries. */
    enum raft_alarm alarm;
    raft_id alarm_node;
    raft_term alarm_term;
    raft_index alarm_index;

    /* "2 grants vote to 1: log is as good"; NUL-terminated */
    char notes[RAFT_NOTES_MAX][RAFT_NOTE_BYTES];
    uint32_t notes_n;
};

struct raft; /* defined in raft/core.h */

/* Returns the size of a core. */
size_t raft_bytes(void);

/* Creates a follower in raft_bytes() of zeroed memory, aligned to 16. Then call
 * raft_boot_entry() for each entry snapshot.index+1 .. last, in order, and
 * raft_booted(). */
struct raft *raft_init(void *memory, const struct raft_options *options,
                       const struct raft_boot *boot);
void raft_boot_entry(struct raft *r, const struct raft_entry *entry);
void raft_booted(struct raft *r, uint64_t now_ms);

/* Handles elections, heartbeats and other deadlines. Call it at least every
 * heartbeat_ms / 2, or at raft_deadline_ms(), which is 0 if appends are left
 * from a flush that ran out of room. */
void raft_tick(struct raft *r, const struct raft_in *in, struct raft_out *out);
uint64_t raft_deadline_ms(const struct raft *r);

/* Handles a message. Nodes outside the configuration can raise our term only
 * where the protocol requires it, as for votes for a promoted learner. */
void raft_receive(struct raft *r, const struct raft_in *in,
                  const struct raft_message *message, struct raft_out *out);

/* Appends n entries of our term, of kind NORMAL or NOOP; the shell has their
 * data. OK: out_first is the index of the first. NOT_LEADER. BUSY: a transfer
 * runs, or the log has no room. A new leader's first entry comes from the
 * shell: when role_changed is set, it proposes a TermStart command at once. */
MUST_USE enum baton_status raft_propose(struct raft *r,
                                        const struct raft_in *in, uint32_t n,
                                        struct raft_out *out,
                                        raft_index *out_first);

/* Proposes the next configuration, with these voters and learners. If the
 * voters change, it is joint, and raft_config_leave() tells when to end that.
 * `expected` is the index of the configuration that the caller saw. OK: the
 * entry at *out_index must contain *out_config. CONFLICT: another index, or a
 * change is uncommitted. NOT_LEADER. BUSY: no entry of our term is committed
 * yet (Ongaro 2015). */
MUST_USE enum baton_status
raft_propose_config(struct raft *r, const struct raft_in *in,
                    raft_index expected, const struct raft_nodes *voters,
                    const struct raft_nodes *learners, struct raft_out *out,
                    struct raft_config *out_config, raft_index *out_index);

/* True if we lead and a joint configuration is committed. Then call
 * raft_propose_leave() and store its result. */
bool raft_config_leave(const struct raft *r);
MUST_USE enum baton_status raft_propose_leave(struct raft *r,
                                              const struct raft_in *in,
                                              struct raft_out *out,
                                              struct raft_config *out_config,
                                              raft_index *out_index);

/* Requests a linearizable read. OK: raft_out reports when the reads up to
 * *out_ticket may be served; reads of one turn share a ticket. NOT_LEADER. The
 * round starts at the next raft_flush(), but not before an entry of our term is
 * committed (Raft thesis 6.4). */
MUST_USE enum baton_status raft_read(struct raft *r, const struct raft_in *in,
                                     uint64_t *out_ticket);

/* True if a quorum certainly follows us until now + margin_ms. This counts from
 * when the acknowledged round was sent, minus the clocks' drift. Never true
 * during a transfer or before our term's first commit. */
bool raft_lease_valid(const struct raft *r, uint64_t now_ms,
                      uint64_t margin_ms);

/* Ends a turn: sends one append to each follower and one heartbeat round for
 * all reads. */
void raft_flush(struct raft *r, const struct raft_in *in, struct raft_out *out);

/* The shell gave `batch` to the disk. The core notices from this if the disk
 * hangs. */
void raft_writes(struct raft *r, uint64_t batch, uint64_t now_ms);

/* All batches up to `batch` are on disk. `last`: the last entry stored then. */
void raft_stored(struct raft *r, const struct raft_in *in, uint64_t batch,
                 struct raft_pos last, struct raft_out *out);

/* The shell applied entries up to this one, <= commit. */
void raft_applied(struct raft *r, raft_index applied);

/* Our stream to a peer was opened, and messages may have been lost; or it
 * broke. If it led to the leader, that has probably died: we then wait for it
 * only while its quorum lease may last (docs/internals/design/consensus.md). */
void raft_peer_up(struct raft *r, const struct raft_in *in, raft_id node,
                  struct raft_out *out);
void raft_peer_down(struct raft *r, raft_id node);

/* The leader no longer counts this node, because it lost entries or its state
 * diverged. */
void raft_quarantine(struct raft *r, raft_id node, bool on);

/* Hands over leadership: waits until `to` (0: the best voter) has all entries,
 * then sends TIMEOUT_NOW. Gives up after election_ms. NOT_LEADER; NOT_FOUND: no
 * such other voter; BUSY: a transfer runs. */
MUST_USE enum baton_status raft_transfer(struct raft *r,
                                         const struct raft_in *in, raft_id to,
                                         struct raft_out *out);
/* The node that leadership is being handed to, or 0. */
raft_id raft_transfer_to(const struct raft *r);

/* Stops voting and campaigning for good, because this node's state is wrong. */
void raft_mute(struct raft *r);

/* Gives up leadership, for example when stopping or on a full disk. */
void raft_step_down(struct raft *r, const struct raft_in *in, const char *why,
                    struct raft_out *out);

/* The log was trimmed and starts at `first` now. first - 1 <= applied. */
void raft_compacted(struct raft *r, raft_index first);
/* True if the log should be trimmed soon, because it holds too many terms.
 * Without room for another term, no node can campaign. */
bool raft_terms_crowded(const struct raft *r);

/* Leader: `node` received the snapshot at `index` and continues with the log,
 * or the snapshot failed. */
void raft_snapshot_sent(struct raft *r, const struct raft_in *in, raft_id node,
                        raft_index index, bool ok, struct raft_out *out);

/* Follower: a checkpoint after our commit index is being installed. Until
 * raft_snapshot_installed(), the core accepts no entries, commits nothing and
 * doesn't campaign: the store would drop new entries. */
void raft_snapshot_installing(struct raft *r);

/* Follower: the checkpoint at `pos` is installed and stored. Later entries stay
 * if our log matches it, else they are dropped. Returns false and changes
 * nothing unless pos.index > commit (R17). Then look at raft_config_now(). */
MUST_USE bool raft_snapshot_installed(struct raft *r, struct raft_pos pos,
                                      const struct raft_config *config);

/* True while the log has nothing but the first configuration. A node that lost
 * its disk looks the same, and a majority of such nodes would start the cluster
 * again from nothing. So a founder leads only after all others confirmed that
 * they have no data either. */
bool raft_founding(const struct raft *r);
/* While on, a founder neither campaigns nor votes, because the cluster may
 * exist already. */
void raft_founding_hold(struct raft *r, bool on);

/* Getters. */
enum raft_role raft_role_now(const struct raft *r);
raft_term raft_term_now(const struct raft *r);
/* True if the term is on disk, so that a message may contain it (R3). The
 * core's own messages wait by themselves. */
bool raft_term_stored(const struct raft *r);
raft_id raft_vote_now(const struct raft *r);
raft_id raft_leader(const struct raft *r); /* 0: unknown */
raft_index raft_commit(const struct raft *r);
raft_index raft_last(const struct raft *r);
/* of the stored log; last + 1 if empty */
raft_index raft_first(const struct raft *r);
/* 0: not in the log; the snapshot's index counts as part of it */
raft_term raft_term_at(const struct raft *r, raft_index index);
/* True if we lead and an entry of our term is committed. */
bool raft_term_committed(const struct raft *r);
/* Returns the latest configuration in the log, committed or not. */
const struct raft_config *raft_config_now(const struct raft *r);
bool raft_config_committed(const struct raft *r);
/* Returns the configuration in force at `index`; NULL if no longer kept. */
const struct raft_config *raft_config_at(const struct raft *r,
                                         raft_index index);
/* Returns when a follower last heard its leader, or a leader its quorum. If
 * never, returns the time of the start. */
uint64_t raft_last_contact_ms(const struct raft *r);
/* True if a write of term, vote or log has been pending for stall_ms. */
bool raft_disk_stalled(const struct raft *r, uint64_t now_ms);
/* True if that happened since the start. */
bool raft_contacted(const struct raft *r);
/* Returns the oldest round that reads wait for; 0: none. */
uint64_t raft_read_waits(const struct raft *r);

struct raft_peer_view {
    raft_id id;
    raft_index match;
    raft_index next;
    uint64_t heard_ms;
    bool voter;
    bool learner;
    bool snapshot;
    bool down; /* disconnected */
    bool quarantined;
};
/* Fills in a leader's view of its peers and returns their number; 0 unless we
 * lead. */
uint32_t raft_peers(const struct raft *r, struct raft_peer_view *out);

void raft_out_reset(struct raft_out *out);

/* Asserts the invariants above. O(nodes + terms in the log). */
void raft_check(const struct raft *r);

const char *raft_role_name(enum raft_role role);

#endif
