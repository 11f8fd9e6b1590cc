/* election.h - elects the holder of a scope, for tabs on a device and for
 * devices in a group alike.
 *
 *   vacant --best candidate--> held --better by more than the margin--> offer
 *   offer --accept--> yielding --yield, or timeout--> held, with a new epoch
 *   offer --decline, timeout, successor gone--> held, as before
 *
 * A session is a candidate unless it is an observer, detached or cooling down.
 * A device stands in its group as its delegate does, which is its leader tab
 * unless that is idle for the group (delegate.c). A
 * holder that is detached stays until its grace is over; one that cools down
 * because of another scope stays, too. Candidates rank by: not idle, not
 * demoted, score, then the older session id. The best one besides the holder is
 * the backup, which gets a vacant baton in the same entry (scope_successor() in
 * contenders.c).
 *
 * Optional moves, to a better candidate or by rotation, respect minimum tenure,
 * cooldown and the breaker, and go through offer, accept and yield. If only
 * time prevents one, the scope waits in the due heap. An idle or demoted holder
 * loses the baton at once to a candidate of a lower tier. An idle holder does
 * no work under its epoch, so it gets a new one when it has work. The state of
 * its predecessor waits until then.
 *
 * Invariants (registry_check): S1 one session per (scope, epoch); S2 epoch =
 * index of the granting entry, so it rises; S9 holders and backups exist; a
 * group's holder_session is its holder device's delegate. */
#ifndef SESSION_ELECTION_ELECTION_H
#define SESSION_ELECTION_ELECTION_H

#include "session/apply.h"
#include "session/table/state.h"

/* The session joined, was attached or detached, or changed its capabilities or
 * its observer flag. Computes its score and settles its device's scope and its
 * group's. */
void election_session_changed(struct apply *a, pool_index session);

/* The session's rights or its score changed, and a scope may settle before
 * this session's own do: updates the trees of ranking.h. */
void election_session_rank(struct registry *r, pool_index session);

/* The session is about to close or expire. It no longer counts as a candidate,
 * and both scopes settle without it before the caller unlinks it. `state` goes
 * to its successor; it may be empty. */
void election_session_leaving(struct apply *a, pool_index session,
                              enum cause cause, struct bytes state);

/* If several sessions leave in one entry, set all their flags before the first
 * call. A scope grants at most once in an entry (S1), so it must not grant to a
 * session that leaves next.
 *
 * The same for up to SWEEP_MAX sessions: settles all devices first, and then
 * each group once, so that it chooses among the devices' new leader tabs. Emits
 * SESSION_CLOSED for each session. */
void election_sessions_leaving(struct apply *a, const pool_index *sessions,
                               uint32_t n, enum cause cause);

/* Deadlines of a session: both graces, cooldown, demotion, and slowness (its
 * rtt was at or above the policy's for too long). _schedule puts the earliest
 * into the due heap, as DUE_SESSION; the command for all of them is EndGrace.
 * Call it when FLAG_DETACHED or FLAG_HOLDER_GRACE_OVER changed, and after
 * loading rows. _due ends cooldown, demotion and slowness that are over, and
 * settles. It returns false if there were none. */
void election_session_schedule(struct registry *r, pool_index session);
bool election_session_due(struct apply *a, pool_index session);

/* Frees what an empty device, or a group (device 0), has in other pools before
 * it is removed. Emits no event: election_session_leaving() did. */
void election_scope_drop(struct apply *a, struct scope_ref ref);

/* Ranks and schedules the scope, after its contenders are loaded. */
void election_scope_loaded(struct registry *r, struct scope_ref ref);

/* The namespace has a new policy. The Raft leader proposes to rescore its
 * sessions in limited parts (Rescore) until none has a score under an older
 * policy. Scores are replicated state, so all replicas agree on them. */
void election_policy_changed(struct apply *a, pool_index namespace_);
void election_rescore(struct apply *a, const Pb__Command *command);

/* Commands. Each fills status, reason, id, epoch and detail of the reply. */
void election_handoff(struct apply *a, const Pb__Command *command);
void election_answer(struct apply *a, const Pb__Command *command);
void election_yield(struct apply *a, const Pb__Command *command);
void election_resign(struct apply *a, const Pb__Command *command);
void election_demote(struct apply *a, const Pb__Command *command);
void election_due(struct apply *a, const Pb__Command *command);
void election_record_claim(struct apply *a, const Pb__Command *command);

/* --- score.c -------------------------------------------------------------- */
/* Rounds values to steps, so that small changes don't reach the log: battery to
 * 5 %; rtt, memory and cores to powers of two. */
void score_quantise(struct capabilities *caps);
int32_t score_of(const struct policy *policy, const struct capabilities *caps);
/* Returns the further points that its priority gives for a named role. */
int32_t score_role_bonus(const struct registry *r, pool_index session);
/* Returns the sum of the points for its capabilities and its features. */
int32_t score_of_session(const struct registry *r, pool_index session);
/* Returns the points for one capability; 0 if it is unknown (see score.c for
 * the reason). */
int32_t score_part(const struct policy *policy, const struct capabilities *caps,
                   enum capability key);

/* --- policy.c ------------------------------------------------------------- */
void policy_default(struct policy *out);
bool policy_is_default(const struct policy *policy);
size_t policy_features_n(const struct policy *policy);
/* Fills in defaults and checks ranges. INVALID: reason POLICY_FIELD, with the
 * field's number in *out_detail. */
MUST_USE enum baton_status policy_from_message(const Pb__Policy *message,
                                               struct policy *out,
                                               uint32_t *out_reason,
                                               int64_t *out_detail);
void policy_to_message(const struct policy *policy, struct arena *arena,
                       Pb__Policy *out);

/* --- contenders.c --------------------------------------------------------- */
/* Returns the best candidate besides `not_this`, 0 if there is none. It walks
 * over all contenders; registry_check() compares results with it. */
pool_index election_best(const struct registry *r, struct scope_ref ref,
                         pool_index not_this);
enum role election_role(const struct registry *r, pool_index session);

/* Asserts that holder, backup and hand-off of the scope are valid (S1, S2, S9).
 * O(contenders). */
void election_check_scope(const struct registry *r, struct scope_ref ref);

/* The command SaveState. */
void election_save(struct apply *a, const Pb__Command *command);

#endif
