/* core.h - the core's internal state and functions, shared by the files of
 * raft/ alone.
 *
 *   raft.c        init, message dispatch, roles, getters
 *   election.c    timeouts, pre-votes, votes
 *   transfer.c    leadership transfer
 *   replicate.c   the leader's side: appends, acks, commit
 *   follow.c      the follower's side: entries, conflicts, heartbeats
 *   read.c        rounds, linearizable reads, the quorum lease
 *   member.c      configurations and the table of peers
 *   out.c         messages, notes, alarms
 *   terms, config, progress, durable: parts with headers of their own
 *
 * Every function here runs inside one step. The caller of an on_* function has
 * checked the message's type, sender and term. */
#ifndef RAFT_CORE_H
#define RAFT_CORE_H

#include "raft/config.h"
#include "raft/durable.h"
#include "raft/progress.h"
#include "raft/raft.h"
#include "raft/terms.h"

/* Send times of the latest rounds. READ_ROUNDS_FLYING and the heartbeat
 * interval keep a quorum's answer within them. */
#define ROUNDS_MAX 128
/* Rounds in flight for reads: enough to cover the network's latency without
 * flooding it. */
#define READ_ROUNDS_FLYING 4
/* Entries that the leader may propose ahead of the commit index. */
#define UNCOMMITTED_MAX 1048576
/* A node campaigns only while `terms` has space for this many more runs. */
#define TERMS_ROOM_MIN 64
/* With room for fewer runs than this, the log should be trimmed. Hundreds of
 * elections still fit. */
#define TERMS_ROOM_LOW 512

struct read_round {
    uint64_t round;
    uint64_t ticket;
    raft_index index;
};

struct transfer {
    raft_id to; /* 0: no transfer runs */
    uint64_t deadline_ms;
    bool sent; /* TIMEOUT_NOW was sent */
    /* After a failed transfer, TIMEOUT_NOW may still be in flight. The election
     * that it starts ignores our quorum lease. So the lease stays void until
     * `void_target` answers `void_round`; after that, the target ignores the
     * earlier TIMEOUT_NOW. */
    raft_id void_target;
    uint64_t void_round;
};

/* A node that still acts as leader of a term that is over. */
struct stale_leader {
    raft_id from;
    raft_term term;
    uint64_t told_ms;
};

struct raft {
    struct raft_options options;
    uint64_t rng;
    bool booted;
    bool muted;
    bool installing; /* a snapshot is being written to our disk */
    bool founding_held;

    raft_term term;
    raft_id vote;
    raft_id leader;
    /* leader of this term, kept after we lose contact: a term has only one */
    raft_id term_leader;
    enum raft_role role;

    struct terms terms;
    struct configs configs;
    struct durable durable;
    raft_index commit;
    raft_index applied;

    /* when we campaign, unless a leader is heard before */
    uint64_t election_ms;
    uint32_t campaigns_n; /* since we last heard a leader */
    uint64_t contact_ms;  /* last contact with the leader, or with a quorum */
    bool contacted; /* since the start; if false, contact_ms is the start */
    /* A leader's quorum lease may rely on us until this time. */
    uint64_t bound_ms;
    /* We grant no vote before this time, which is never before bound_ms. */
    uint64_t promised_ms;
    raft_id cut_from;  /* our stream to this leader is broken; 0: to none */
    uint64_t early_ms; /* when we ask for pre-votes because of that; 0: never */
    uint64_t campaign; /* number of our latest campaign, echoed in pre-votes */
    /* highest index that the leader expects on our disk and we lack, as last
     * logged */
    raft_index lost_noted;
    uint64_t heard_round; /* highest round received from this term's leader */
    struct stale_leader stale;
    raft_term stale_alarm; /* our term when we last raised STALE_LEADER */

    uint64_t heartbeat_ms; /* leader: when the next round is due */
    uint64_t round;
    uint64_t round_sent_ms[ROUNDS_MAX];
    uint64_t ticket;
    bool reads_open; /* a read holds `ticket`, and no round carries it yet */
    struct read_round reads[RAFT_READS_MAX];
    uint32_t reads_n;
    bool flush_pending; /* the last flush ran out of space in `out` */
    struct transfer transfer;

    struct progress peers[RAFT_PEERS_MAX];
    uint32_t peers_n;
};

/* --- out.c */
void raft_note(struct raft_out *out, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* True if one more message fits. raft_send() drops a message that doesn't, as
 * the network might. */
bool raft_out_room(const struct raft_out *out);
/* Sends `m` from this node, in our term unless `m` names one. The message waits
 * until our term, our vote and the log up to `promise` are on disk. */
void raft_send(const struct raft *r, struct raft_out *out,
               struct raft_message m, raft_index promise);
void raft_raise(struct raft_out *out, enum raft_alarm alarm, raft_id node,
                struct raft_pos at);

/* --- raft.c */
/* Turns any role into follower. `term` is not below ours; `leader` is 0 if
 * unknown. The vote is cleared only when the term rises. */
void raft_become_follower(struct raft *r, const struct raft_in *in,
                          struct raft_out *out, raft_term term, raft_id leader);
void raft_set_term(struct raft *r, const struct raft_in *in,
                   struct raft_out *out, raft_term term, raft_id vote);

/* --- election.c */
void raft_election_reset(struct raft *r, uint64_t now_ms);
/* Our leader's message `m` has arrived. */
void raft_election_heard(struct raft *r, const struct raft_message *m,
                         uint64_t now_ms);
/* Our stream to the leader broke. */
void raft_election_cut(struct raft *r);
/* Returns when a node that doesn't lead needs raft_election_tick(). */
uint64_t raft_election_due_ms(const struct raft *r);
void raft_election_tick(struct raft *r, const struct raft_in *in,
                        struct raft_out *out);
/* Starts a campaign that voters accept although they hear a leader. */
void raft_campaign_forced(struct raft *r, const struct raft_in *in,
                          struct raft_out *out);
void raft_election_stored(struct raft *r, const struct raft_in *in,
                          struct raft_out *out);
void raft_on_vote(struct raft *r, const struct raft_in *in,
                  const struct raft_message *m, struct raft_out *out);
void raft_on_vote_reply(struct raft *r, const struct raft_in *in,
                        const struct raft_message *m, struct raft_out *out);

/* --- transfer.c */
void raft_transfer_tick(struct raft *r, const struct raft_in *in,
                        struct raft_out *out);
void raft_transfer_flush(struct raft *r, const struct raft_in *in,
                         struct raft_out *out);
/* Ends a running transfer: `leader` shows whether it succeeded. */
void raft_transfer_ended(struct raft *r, struct raft_out *out, raft_id leader);
void raft_on_timeout_now(struct raft *r, const struct raft_in *in,
                         const struct raft_message *m, struct raft_out *out);

/* --- replicate.c */
void raft_lead(struct raft *r, const struct raft_in *in, struct raft_out *out);
void raft_lead_tick(struct raft *r, const struct raft_in *in,
                    struct raft_out *out);
void raft_commit_advance(struct raft *r, const struct raft_in *in,
                         struct raft_out *out);
void raft_on_append_reply(struct raft *r, const struct raft_in *in,
                          const struct raft_message *m, struct raft_out *out);
void raft_on_snapshot_reply(struct raft *r, const struct raft_in *in,
                            const struct raft_message *m, struct raft_out *out);
/* Appends to our log the `n` entries that the shell stores in this batch. */
void raft_append_own(struct raft *r, const struct raft_in *in, uint32_t n,
                     struct raft_out *out);

/* --- follow.c */
void raft_on_append(struct raft *r, const struct raft_in *in,
                    const struct raft_message *m, struct raft_out *out);
void raft_on_heartbeat(struct raft *r, const struct raft_in *in,
                       const struct raft_message *m, struct raft_out *out);

/* --- read.c */
void raft_round_start(struct raft *r, const struct raft_in *in,
                      struct raft_out *out);
void raft_reads_flush(struct raft *r, const struct raft_in *in,
                      struct raft_out *out);
void raft_reads_fail(struct raft *r, struct raft_out *out);
void raft_on_heartbeat_reply(struct raft *r, const struct raft_in *in,
                             const struct raft_message *m,
                             struct raft_out *out);

/* --- member.c */
struct progress *raft_peer(struct raft *r, raft_id id); /* NULL: not a member */
/* Makes the table of peers match the latest configuration. */
void raft_peers_sync(struct raft *r, uint64_t now_ms);
void raft_config_append(struct raft *r, const struct raft_config *config,
                        raft_index index);
bool raft_we_vote(const struct raft *r);
/* True if this node votes, or did before a change that may not be committed. */
bool raft_may_campaign(const struct raft *r);

enum raft_measure {
    RAFT_MEASURE_MATCH,
    RAFT_MEASURE_ROUND,
    RAFT_MEASURE_SENT_MS,
    RAFT_MEASURE_HEARD_MS,
    RAFT_MEASURE_GRANTED,
    RAFT_MEASURE_NOT_REJECTED,
};
/* The highest value that a quorum reaches, with `own` as this node's.
 * Quarantined nodes count as 0. */
uint64_t raft_quorum(const struct raft *r, enum raft_measure measure,
                     uint64_t own);

#endif
