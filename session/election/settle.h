/* settle.h - functions that the election's files share. Read election.h first.
 *
 * A session's rights depend on state alone: a cooldown or a demotion lasts
 * until an entry ends it (EndGrace), not until a moment in time. So the
 * incremental choice and the full walk agree after every entry. */
#ifndef SESSION_ELECTION_SETTLE_H
#define SESSION_ELECTION_SETTLE_H

#include "domain/policy.h"
#include "session/apply.h"
#include "session/election/election.h"
#include "session/table/find.h"
#include "session/table/objects.h"
#include "session/table/pool.h"
#include "session/table/state.h"

/* --- contenders.c --------------------------------------------------------- */
uint32_t contenders_n(const struct registry *r, struct scope_ref ref);
pool_index contender_first(const struct registry *r, struct scope_ref ref);
pool_index contender_next(const struct registry *r, struct scope_ref ref,
                          pool_index contender);
/* True if the contender can be chosen. A session can unless it is an observer,
 * leaving, detached or cooling down; a device can if its delegate
 * can. */
bool contender_may_lead(const struct registry *r, struct scope_ref ref,
                        pool_index contender);
/* True if the holder may keep the baton. A detached one may until its grace is
 * over; a cooldown doesn't matter. */
bool contender_may_stay(const struct registry *r, struct scope_ref ref,
                        pool_index contender);
/* Returns TIER_* bits; 0 for a contender without a session. */
uint8_t contender_tier(const struct registry *r, struct scope_ref ref,
                       pool_index contender);
static inline bool session_is_idle(const struct session *s, bool in_group)
{
    return (in_group ? s->caps.idle_group : s->caps.idle_device) != 0;
}
static inline bool contender_is_idle(const struct registry *r,
                                     struct scope_ref ref, pool_index contender)
{
    const pool_index s = scope_session_index(r, ref, contender);
    return s != 0 && session_is_idle(session_at(r, s), ref.device == 0);
}
struct standing session_standing(const struct registry *r, pool_index session,
                                 bool in_group);
/* The contender must have a session. */
struct standing contender_standing(const struct registry *r,
                                   struct scope_ref ref, pool_index contender);
bool standing_before(struct standing a, struct standing b);
/* True if `x` ranks before `y`. Both are different contenders with a
 * session. */
bool contender_before(const struct registry *r, struct scope_ref ref,
                      pool_index x, pool_index y);
/* True if the challenger leads by more than the margin. */
bool contender_beats(const struct registry *r, struct scope_ref ref,
                     pool_index challenger, pool_index holder);
/* Returns what election_best() does, in O(log n). Adds the number of contenders
 * that it looked at to *compared_n. */
pool_index contender_best(const struct registry *r, struct scope_ref ref,
                          pool_index not_this, uint32_t *compared_n);
/* Returns the next candidate after the holder in the ring of session ids.
 * Higher tiers come last. 0: none. */
pool_index contender_after_holder(const struct registry *r,
                                  struct scope_ref ref);
/* Returns the session or device that gets the baton if the holder loses it now:
 * the target of an offer, else the backup, else the best candidate; 0: none. */
pool_index scope_successor(const struct registry *r, struct scope_ref ref);
/* Returns when the baton may move away from a healthy holder, UINT64_MAX:
 * never. The scope must have a holder and a backup. */
uint64_t scope_move_ms(const struct registry *r, struct scope_ref ref);
/* Returns the next deadline of its hand-off, a move or its state; UINT64_MAX:
 * none. */
uint64_t scope_own_due_ms(const struct registry *r, struct scope_ref ref);
/* The same with the wait for its former holder. */
uint64_t scope_due_ms(const struct registry *r, struct scope_ref ref);

/* --- election.c ----------------------------------------------------------- */
/* A grant or a vacancy, with its cause. */
struct grant {
    pool_index to; /* contender; unused by scope_vacate() */
    enum grant_reason reason;
    enum cause cause;
    struct bytes state; /* for the new holder; empty: none */
};
void scope_grant(struct apply *a, struct scope_ref ref, const struct grant *g);
void scope_vacate(struct apply *a, struct scope_ref ref, const struct grant *g);
/* What the event of a grant or vacancy says about the state. */
struct handover {
    uint32_t state_bytes;
    bool lost;
    bool abandoned;
};
/* Vacates the scope without an event. */
struct handover scope_release(struct apply *a, struct scope_ref ref,
                              const struct grant *g);

/* A change of one contender of a scope. */
struct change {
    pool_index contender;
    bool other_session;       /* a device: it has another delegate */
    enum grant_reason reason; /* for a grant that follows from this */
    enum cause cause;
    struct bytes state;
};
void scope_settle(struct apply *a, struct scope_ref ref,
                  const struct change *c);
/* Settles the scope of the session's device, and its group's if the device's
 * delegate is affected. */
void session_settle(struct apply *a, pool_index session,
                    const struct change *c);
/* The device's scope has a new holder: settles the group's. Does nothing for a
 * group's scope. */
void group_follow(struct apply *a, struct scope_ref ref,
                  const struct change *c);
/* Puts the scope's next deadline into the due heap. */
void scope_schedule(struct registry *r, struct scope_ref ref);
/* Makes moves whose time has come and updates the due heap. The last step of
 * every change of a scope. */
void scope_settled(struct apply *a, struct scope_ref ref);

/* --- delegate.c ----------------------------------------------------------- */
/* Chooses the device's delegate, and ranks the device by it. `changed`
 * is the only session that changed; 0: the device has another leader tab. */
void delegate_choose(struct apply *a, struct scope_ref device,
                     pool_index changed);
/* The same, and quick if the leader tab remains the delegate, as most do. */
static inline void delegate_settle(struct apply *a, struct scope_ref device,
                                   pool_index changed)
{
    const struct scope *scope = &device_at(a->r, device.device)->scope;
    if (scope->extra != 0 ||
        (scope->holder != 0 &&
         session_at(a->r, scope->holder)->caps.idle_group != 0)) {
        delegate_choose(a, device, changed);
    }
}
/* Call it before a grant of the device, so that its delegate stays. */
void delegate_keep(struct registry *r, struct scope_ref device);
/* Returns the best candidate with work for the group; 0: none. O(tabs). */
pool_index delegate_best(const struct registry *r, struct scope_ref device,
                         pool_index not_this);
void delegate_check(const struct registry *r, struct scope_ref device);

/* --- handoff.c ------------------------------------------------------------ */
void handoff_offer(struct apply *a, struct scope_ref ref, pool_index to,
                   enum grant_reason reason);
/* Ends the hand-off without a grant: the holder keeps the baton. */
void handoff_fail(struct apply *a, struct scope_ref ref, enum cause cause);
/* True if the baton can be passed to the contender on request. An idle one
 * would have to return it at once, unless the holder is idle, too. */
bool handoff_may_follow(const struct registry *r, struct scope_ref ref,
                        pool_index contender);
/* True while the successor can still take over. */
bool handoff_is_sound(const struct registry *r, struct scope_ref ref);
/* Returns the time that the scope's holder gets to yield. */
uint64_t handoff_yield_ms(const struct registry *r, struct scope_ref ref);
/* Ends the hand-off without an event. */
void handoff_clear(struct apply *a, struct scope_ref ref);

/* --- demote.c ------------------------------------------------------------- */
/* Updates slowness after the session's rtt changed. */
void demote_follow_rtt(struct apply *a, pool_index session);
void cooldown_start(struct apply *a, pool_index session);

static inline const struct policy *policy_of(const struct registry *r,
                                             pool_index group)
{
    return &group_namespace(r, group)->policy;
}

#endif
