/* election.h - leader election: decides who holds the baton of a scope.
 *
 * A scope needs a new leader quickly when its leader is gone. But each move
 * interrupts work, so the baton shouldn't follow every small change of a score.
 * The same code elects a tab on each device, and a device in each group. A
 * device competes through its *delegate*, which is usually its leader tab.
 *
 * For example, a phone leads its group when a laptop with a much higher score
 * joins. After the phone's minimum tenure, the laptop gets an offer and accepts
 * it. The phone stops its work and yields, and the laptop gets the baton. Had
 * the phone closed its session, the laptop would have got the baton at once.
 *
 *   vacant ---a candidate appears---------------------> held
 *   held -----better candidate, rotation or request---> offered
 *   offered --declined, timed out or successor gone---> held, as before
 *   offered --accepted--------------------------------> yielding
 *   yielding -yielded or timed out--------------------> held by the successor
 *
 * Who wins: a session is a *candidate* unless it is an observer, detached,
 * leaving or cooling down. Candidates with work rank before idle candidates.
 * After that, the ranking prefers those that aren't demoted, then the higher
 * score, then the older session. The best candidate besides the holder is the
 * *backup*. After each change, the scope *settles*: it updates both choices.
 *
 * When the baton moves:
 *
 * - If the holder leaves, its successor gets the baton in the same entry. That
 *   is the target of a running hand-off, or else the backup.
 * - A detached holder stays for a grace period, because it may reconnect. A
 *   cooldown that comes from another scope doesn't remove a holder either.
 * - An idle or demoted holder loses the baton without an offer if a candidate
 *   ranks higher on those two criteria. An idle holder that stays gets a new
 *   epoch when it has work again.
 * - A better candidate must exceed the policy's margin and wait for the minimum
 *   tenure. A circuit breaker pauses moves and rotation if the baton still
 *   flaps. The offer comes first, so that an unresponsive candidate never
 *   interrupts a healthy holder.
 *
 * What prevents split brain:
 *
 * - The *epoch*, or fencing token, is the log index of the grant, so it always
 *   rises (S2). A scope grants at most once in an entry, so no two sessions
 *   share one of its epochs (S1). A second move waits for a later entry.
 * - A holder may not know yet that it has lost the baton. Its successor waits
 *   until that holder has stopped, or its right to lead has expired.
 *
 * registry_check() also asserts that holders and backups exist (S9), and that a
 * group's holder_session is the delegate of its leading device.
 *
 *   election.c    settles a scope, and grants or vacates its baton
 *   contenders.c  who may lead, in which order, and when a move is due
 *   score.c       turns capabilities into a score
 *   ranking.c     keeps the candidates of a large scope in a tree
 *   delegate.c    chooses the tab that represents a device
 *   handoff.c     offer, answer, yield, resign, save; a scope's deadlines
 *   demote.c      demotion and cooldown; a session's deadlines
 *   former.c      the wait for a former holder
 *   outcome.c     the reasons that events report
 *   explain.c     explains to a client why the holder leads
 *   settle.h      the functions that these files share */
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
/* True if the save erases the progress, leaves a partition's last state, or is
 * a repeat (session/exempt.h). */
bool election_save_is_exempt(const struct apply *a, const Pb__SaveState *c);

#endif
