/* cover.h - counts situations that must occur in some runs; otherwise they
 * aren't tested. These are the counters of SIM_COVERAGE that aren't counted by
 * the faults themselves.
 *
 *   a frame is sent ----> cover_peer_sends, cover_client_sends
 *   a frame is taken ---> cover_peer_takes, cover_client_takes
 *   a node's turn ends -> cover_turn
 *   a node goes down ---> cover_down
 *
 * Counting doesn't influence the run.
 *
 * Most names explain themselves. These don't:
 *
 * wall_jumps: counts the clocks of nodes only
 * aftershocks: a leader died soon after a follower had restarted
 * namespace_answers: answers about another namespace than the first
 * access_commands: commands that took effect under access control
 * access_overtaken: the rules changed between a command's check and its entry
 * split_vote: a term had two or more candidates, and no leader
 * prevote_reject_sticky: a node refused a pre-vote because it had just
 *     heard its leader, or leads
 * prevote_reject_term, prevote_reject_started, prevote_reject_behind: it
 *     refused because the term isn't new; it has just started; the
 *     candidate's log is behind
 * vote_asked_again, vote_of_learner: a second candidate asked a node that
 *     had voted; a node voted that doesn't know that it's a voter
 * stepdown_checkquorum: a leader heard no majority for an election timeout
 * stale_term_resp_ignored, stale_leader_ignored: an answer came from an old
 *     term; entries or a heartbeat did
 * peers_silent: a node closed a connection to a peer because nothing
 *     arrived there any more
 * stale_vote_ignored, stale_nack_ignored: an answer to an earlier campaign
 *     came; a refusal of entries that were acknowledged since
 * damage_refused: a follower refused a frame with wrong hashes
 * entries_outlived: other nodes have an entry that its author, a leader
 *     that ended, never stored
 * commit_blocked_old_term: a majority has an entry of an old term, which
 *     isn't committed yet
 * truncations, trunc_conf_entry: a follower removed entries that conflict
 *     with the leader's; one had a configuration
 * snapshot_chunk_crash, snapshot_cut_tail: a node ended between two parts
 *     of a snapshot; lost the conflicting end of its log to one
 * transfer_to_preferred: to a node with a higher leader-priority
 * transfer_late, transfer_overtaken: the call to campaign took an election
 *     timeout; with lease reads, it came after a later heartbeat
 * readindex_retry, readindex_wait_own_term, lease_read_refused: a read
 *     needed a second heartbeat; came before the leader's first commit;
 *     came after the quorum lease, and took a round
 * enospc_leader, eio_abort: a leader's disk was full; a node ended by a
 *     disk error
 * crc_reject: a node refused to start with damaged data (only without the
 *     real store)
 * torn_meta, map_full: a power loss left some pages of a write; LMDB's map
 *     grew (only with the real store)
 * data_keys_changed, data_keys_cut, data_keys_refused: a start converted a
 *     disk to another key; was killed while it had the copy; had the wrong keys
 *     (only in some seeds of the real store: sim/lmdb/keys.h)
 * ack_regression_seen, amnesia_refused: a log without acknowledged entries
 *     raised an alarm; a node without its memory was refused
 * renew_vs_expire_1tick, expire_refused_seq: a heartbeat came within 64 ms
 *     of the decision to end its lease; a lease survived by a sign of life
 * hb_refused_no_quorum, renew_before_grant: a leader without a majority got
 *     a heartbeat; a leader got one for a lease that it hadn't applied yet
 * passed_on: a node got a client's request from a follower, which passed it
 *     on
 * http_at_follower: a node that doesn't lead gave a linearizable answer by HTTP
 * dedupe_hit_after_failover: a command was in the log twice, under two
 *     leaders
 * writes_fenced, overlaps_fenced: the resource refused an old epoch; two
 *     clients believed to lead
 * watch_overflow_resync, watch_resume_compacted, watch_ahead_of_node: a
 *     full stream got the rest later; a watch restarted because its history
 *     was gone; a watch came to a node that was behind
 * unknown_outcome_applied, unknown_outcome_lost: a session with an unknown
 *     outcome exists; or doesn't
 * leases_swept: a lease had so many sessions that they ended in parts
 * mixed_version_apply, new_version_apply: a node applied a command while
 *     one of another version ran; a command was written in the newer
 *     version
 * idle_grants, idle_gave_way, idle_delegates: a session without work got a
 *     baton; lost one to a session with work; a tab got its group's baton
 *     without its device's
 * shared_counted, shared_cas_refused: a compare-and-set raised a counter; a
 *     conditional write met another revision
 * shared_repeats, shared_repeats_other_lease: a write id prevented a second
 *     effect; the first write had come under another lease
 * shared_late, shared_superseded, shared_repeats_by_mark: a write was refused
 *     for its `since`; for its sequence; only a mark showed it to be a repeat
 * shared_conflicts: a program found that its write was replaced unseen
 * shared_pages_moved, shared_pruned: two pages of a read had different
 *     revisions; a reader dropped a key whose deletion was no longer known
 * shared_history_erased: a client read an event without its group's name
 * library_batons, library_slots, library_partitions: a library's work began
 * library_waits_ended, library_losses, library_expiries: a waiting renewal
 *     brought news; an answer lacked a part; a right ran out amid the work
 * lists_renewed, lists_partly_expired: a request renewed several sessions; only
 *     some of them had ended
 * stops_slow, stops_lapsed: a hand-off waited beyond the policy's yield_ms;
 *     the holder's own limit ended it
 * states_unseen, states_left: a grant followed a holder that had a state and
 *     never began; one that left its state without a successor
 * states_abandoned: an event reported the state that an interrupted term lost
 * excused_...: a rule's exemption applied (docs/internals/rules.md)
 * progress_resumed: work began from saved progress
 * terms_fenced: a save or write was refused after its term
 * waiters_hung_up: such a waiter's session ended long before its TTL
 * lock_turns_contended: the lock was granted while others waited, too
 * once_skipped, once_failed, once_fenced: a key had finished already; had no
 *     attempt left; a request came under a stale epoch
 * feed_resumes, feed_resets, feed_silences: a stream of /v1/watch went on from
 *     its place; got another picture instead; was silent for 5 s
 * shared_before_upgrade, shared_after_upgrade: a cluster that started with
 *     an older version refused a write; accepted one */
#ifndef SIM_RULES_COVER_H
#define SIM_RULES_COVER_H

#include "proto/codec.h"
#include "sim/world/client.h"

struct cover;

/* Names of the counters, in the order of struct sim_coverage. */
#define COVER_N (sizeof(struct sim_coverage) / sizeof(uint64_t))
extern const char *const cover_names[COVER_N];

struct cover *cover_new(void);
void cover_free(struct cover *c);

void cover_started(struct sim_node *n);
void cover_turn(struct sim_node *n);
/* Call it before the node goes down, while its state exists. */
void cover_down(struct sim_node *n);
void cover_log(struct sim_node *n, const char *line);
void cover_installs(struct sim_node *n, raft_index index);
/* The node has applied a command of this version. */
void cover_applied(struct sim_node *n, uint32_t version);
/* The node leads this term. `forced`: the previous leader told it to
 * campaign. */
void cover_leads(struct sim_node *n, raft_term term, bool forced);

void cover_peer_sends(struct sim_node *n, raft_id to, const Pb__PeerFrame *f);
void cover_peer_takes(struct sim_node *n, raft_id from, struct bytes frame);
void cover_client_sends(struct sim_node *n, const struct sim_client *to,
                        uint64_t conn, struct bytes frame);
void cover_client_takes(struct sim_node *n, uint64_t conn, struct bytes frame);
/* A client's full queue has room again. */
void cover_room(struct sim_node *n);

/* A Raft leader proposes to expire this lease. */
void cover_expiry(struct sim_world *w, uint64_t lease);
/* Counts what is known only at the end of the run. */
void cover_end(struct sim_world *w);

#endif
