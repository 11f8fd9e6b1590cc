/* handover.h - the rules for the state that a holder passes to its successors.
 * They are the same for batons, named roles, slots, partitions and jobs.
 *
 * A new leader should continue where its predecessor stopped. During a
 * deployment, though, the baton can pass through several holders that never
 * begin to work. The state must survive those terms, but must not reappear
 * after another holder has worked past it.
 *
 * For example, A closes with "row 7", and B gets the baton. B is shutting down
 * too, and its close says that it never began, so C receives "row 7". If B had
 * crashed instead, it might have reached row 9, and C would receive nothing.
 *
 * A scope has one record (record.h). Grants and vacancies leave its bytes
 * alone, so a new way to move a baton needs no code to preserve them. Only
 * three things change the record:
 *
 *  1. A write replaces it: a yield, resignation or close with a state, or a
 *     save.
 *  2. A term that may have worked, and ends without a write, outdates it.
 *     Programs assume that they receive their predecessor's last state, so an
 *     older state must not return after a crash. Saved progress stays, because
 *     its purpose is to survive crashes. Without any, the event that ends the
 *     term reports `states_abandoned`.
 *  3. The cluster runs out of space or time for it, which an event reports in
 *     `states_lost`. Or its scope ends with the last session, which causes a
 *     STATE_DISCARDED. A close also reports both in Reply.detail.
 *
 * A state from a term that is over never enters the record. A close that brings
 * one is reported like the end of a scope.
 *
 * session/election/election.h decides when the baton moves. This folder only
 * decides what happens to the state:
 *
 *   handover.c      these rules; tests/model/handover.pml is their model
 *   record.c        where the bytes are stored, and what a holder receives
 *   closing.c       what a close says about the terms that it ends
 *   discards.c      reports the states that a session's end discards
 *   released.c      the rules for entries up to command version 11 */
#ifndef SESSION_HANDOVER_HANDOVER_H
#define SESSION_HANDOVER_HANDOVER_H

#include "session/election/settle.h"

/* Call this before a held scope is granted or vacated, and before former_note()
 * replaces its wait. Returns what the event must report. */
struct handover handover_end_term(struct apply *a, struct scope_ref ref,
                                  const struct grant *g);
/* Call this after each grant or vacancy. */
struct handover handover_deliver(struct apply *a, struct scope_ref ref,
                                 const struct grant *g);
/* The holder has stopped working, but keeps the baton. */
void handover_end_work(struct apply *a, struct scope_ref ref);
/* A partition's worker has stopped with this state, and is about to close. */
void handover_leave(struct apply *a, struct scope_ref ref, struct bytes state);

/* Call this before a client's close changes anything. Returns the state that
 * the close writes; empty: none. */
struct bytes handover_session_closes(struct apply *a, pool_index session,
                                     const Pb__CloseSession *c);
/* The close has only detached the worker, so its terms end in a later entry.
 * Only the close says where work began, so this outdates those keys now. Here,
 * unseen_partitions counts even without unseen_from. */
void handover_worker_detached(struct apply *a, pool_index worker,
                              const Pb__CloseSession *c);
/* Call this after a session's SESSION_CLOSED, before its removal. Scopes end
 * with their last session, so this reports the states that no key has
 * preserved. It also reports a state that the close brought too late. */
void handover_session_ends(struct apply *a, pool_index session);

#endif
