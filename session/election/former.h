/* former.h - a scope's holder waits until the former one has stopped.
 *
 * A baton can move while its holder still has a right to lead: by a demotion, a
 * yield that lapsed, a Forget, a recovery. The grant then takes effect in the
 * log as always, but says that the scope *waits*. The successor's client begins
 * only with FORMER_STOPPED.
 *
 *     moved --ScopeDue--> timed --ScopeDue, a TTL later--> over
 *       '-----------------'--- Stopped; its session or lease ends ---^
 *
 * The TTL doesn't count from the move's own stamp, because the Raft leader
 * acknowledges heartbeats until it has applied that entry. A ScopeDue that
 * names the wait was stamped after that.
 *
 * A session's long right (domain/long_right.h) adds to the TTL, and also runs
 * on after the lease's end.
 *
 * A scope has at most one former holder: a holder that waits has no right to
 * lose. The wait of a scope that is removed stays in remnants.h. */
#ifndef SESSION_ELECTION_FORMER_H
#define SESSION_ELECTION_FORMER_H

#include "session/apply.h"
#include "session/table/extras.h"

/* True if the scope's holder may not begin yet. */
static inline bool former_runs(const struct registry *r,
                               const struct scope *scope)
{
    return scope->extra != 0 && scope_extra(r, scope)->former.until_ms != 0;
}

static inline uint32_t former_long_right_ms(const struct registry *r,
                                            const struct session *s)
{
    return s->extra == 0 ? 0 : session_extra(r, s)->long_right_ms;
}

/* Replaces the long right of an attached session. An increase also lengthens
 * the waits for it: its relay may not know yet that the baton has moved. */
void former_set_long_right(struct apply *a, pool_index session,
                           uint32_t long_ms);

/* Returns how long a detached session stays. It outlasts its long right, or a
 * dead relay would leave so many remnants that other scopes had to wait. */
uint64_t former_session_grace_ms(const struct registry *r, pool_index session);

/* Call it before the baton passes to the session with id `to`; 0: to none. */
void former_note(struct apply *a, struct scope_ref ref, uint64_t to);

/* The session's own client closes it, so it has stopped in both scopes. */
void former_closes(struct apply *a, pool_index session);
/* The session's lease has ended, which bounds its rights. */
void former_outlives_lease(struct apply *a, pool_index session);
/* Those two find no partitions. This checks one scope for both cases. */
void former_shorten(struct apply *a, struct scope_ref ref);

/* Returns when the wait needs its next ScopeDue; UINT64_MAX: there is none. */
uint64_t former_due_ms(const struct registry *r, const struct scope *scope);
/* Handles a ScopeDue whose field `former` is `seen`. Returns false if nothing
 * was due. The caller schedules the scope. */
bool former_due(struct apply *a, struct scope_ref ref, uint64_t seen);

/* The command Stopped. */
void former_stopped(struct apply *a, const Pb__Command *command);

#endif
