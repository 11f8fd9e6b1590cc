/* views.h - what the registry shows: scopes, sessions and leases as structs of
 * values. Views change nothing. Their names are valid until the next apply. */
#ifndef SESSION_VIEWS_H
#define SESSION_VIEWS_H

#include "baton/v1/client.pb-c.h"
#include "baton/v1/command.pb-c.h"
#include "domain/status.h"
#include "session/event.h"
#include "session/registry.h"
#include "util/arena.h"

/* --- one object ----------------------------------------------------------- */

struct scope_view {
    struct bytes namespace_name;
    struct bytes group;
    struct bytes device; /* empty for a group's scope */
    bool group_scope;
    uint64_t epoch;   /* 0: never granted */
    uint64_t session; /* 0: vacant */
    uint64_t lease;
    struct bytes holder_device;
    struct bytes holder_tab;
    struct bytes relay; /* the lease's label */
    uint64_t backup;    /* session that comes next; 0: none */
    uint64_t granted_ms;
    uint64_t previous_session;
    uint64_t previous_epoch;
    enum grant_reason reason;
    bool handing_over;
    uint64_t offer;    /* during a hand-off: index of the offer */
    uint64_t offer_to; /* the successor's session */
    bool accepted;
    uint64_t deadline_ms;
};

struct session_view {
    uint64_t id;
    uint64_t lease;
    struct bytes namespace_name;
    struct bytes group;
    struct bytes device;
    struct bytes tab;
    struct bytes features; /* see domain/feature.h */
    struct capabilities caps;
    int32_t score;
    uint32_t attachment;
    uint32_t namespace_index;
    uint32_t group_index;
    enum role role; /* on its device */
    bool group_leader;
    bool group_backup;
    bool observer;
    bool detached;
    uint64_t opened_ms;
    uint64_t device_epoch; /* epoch under which it leads; 0: it doesn't */
    uint64_t group_epoch;
    uint64_t device_yield_ms; /* deadline for its yield; 0: none */
    uint64_t group_yield_ms;
    /* size of the state that the last holder left for it; 0: none */
    uint32_t device_state_bytes;
    uint32_t group_state_bytes;
    bool device_waits; /* for the former holder */
    bool group_waits;
    struct worker worker;
    uint32_t stop_ms;
    struct bytes parent; /* only of a contender for a slot */
    struct contender_names contender;
};

/* A partition, for its holder. The fields are as in struct session_view. */
struct held_view {
    uint32_t partition;
    uint32_t state_bytes;
    uint64_t epoch;
    uint64_t yield_ms;
    bool waits;
};

/* A session that claims to lead a scope under an epoch. */
struct scope_holder {
    const Pb__Path *scope;
    uint64_t session;
    uint64_t epoch;
};

struct lease_view {
    uint64_t id;
    uint32_t index;
    uint32_t ttl_ms;
    uint32_t sessions_n;
    /* number of logged proofs of life; ExpireLease names it */
    uint64_t renewals;
    uint64_t touched_ms; /* stamp of the last one */
    uint64_t owner;      /* see session/access/access.h */
    bool ended;
    struct bytes label;
};

/* An empty device names the group's scope. INVALID: malformed path. NOT_FOUND:
 * no such scope, or it is vacant; *out_reason says which. For a vacant scope,
 * *out is filled in with session 0. */
MUST_USE enum baton_status registry_scope(const struct registry *r,
                                          const Pb__Path *path,
                                          struct scope_view *out,
                                          uint32_t *out_reason);
/* Finds the indexes of groups, and brings their holders into the processor's
 * cache. 0: there is no such group, or in rare cases only registry_scope()
 * finds it. */
#define REGISTRY_FIND_MAX 32u
void registry_find_groups(const struct registry *r, struct bytes namespace_name,
                          const struct bytes *groups, uint32_t n,
                          uint32_t *out_indexes);
/* Like registry_scope(), for such a group or its device. False: it has no such
 * device, or the scope is vacant. */
MUST_USE bool registry_scope_in(const struct registry *r, uint32_t group,
                                struct bytes device, struct scope_view *out);
MUST_USE enum baton_status registry_session(const struct registry *r,
                                            uint64_t id,
                                            struct session_view *out);
MUST_USE enum baton_status registry_lease(const struct registry *r, uint64_t id,
                                          struct lease_view *out);
/* Explains the scores of up to `max` candidates, best first; left_out counts
 * the others. The result's strings and arrays are in `arena`. Contenders that
 * can't lead follow, of the first EXPLAIN_LOOKS_MAX in a large scope. */
#define EXPLAIN_LOOKS_MAX 4096u
MUST_USE enum baton_status registry_explain(const struct registry *r,
                                            const Pb__Path *path, uint32_t max,
                                            struct arena *arena,
                                            Pb__ExplainResult *out,
                                            uint32_t *out_reason);
/* Returns the policy with defaults filled in, for a missing namespace too. */
MUST_USE enum baton_status registry_policy(const struct registry *r,
                                           struct bytes namespace_name,
                                           struct arena *arena,
                                           Pb__Policy *out);
/* Returns the state that was handed over to this holder, else a copy of the
 * saved progress. */
MUST_USE enum baton_status
registry_state(const struct registry *r, struct scope_holder holder,
               struct arena *arena, struct bytes *out, uint32_t *out_reason);
/* Judges a claim: CAUSE_NONE (true), STALE or FORGED. out_scope as in
 * registry_scope(). */
enum cause registry_claim(const struct registry *r, const Pb__Path *path,
                          uint64_t session, uint64_t epoch,
                          struct scope_view *out_scope);
/* True if this claim is already on record. */
bool registry_claim_audited(const struct registry *r, const Pb__Path *path,
                            uint64_t session, uint64_t epoch);
/* Finds the detached session whose name `c` asks for; false: there is none. */
bool registry_name_left(const struct registry *r, const Pb__OpenSession *c,
                        struct session_view *out);

/* --- walks ---------------------------------------------------------------- */

/* Walks over indexes 1 to registry_*_index_max(); an unused index returns
 * false. An index is reused only after the object's last event. */
uint32_t registry_group_index_max(const struct registry *r);
uint32_t registry_session_index_max(const struct registry *r);
uint32_t registry_lease_index_max(const struct registry *r);
/* Returns the namespace's index; 0: the group's index is unused. */
uint32_t registry_group_namespace(const struct registry *r, uint32_t group);
bool registry_group_scope(const struct registry *r, uint32_t group,
                          struct scope_view *out);
/* Walk over the scopes of a group's devices, and over its sessions. *cursor is
 * first 0; false at the end. Don't continue after an apply unless
 * registry_group_resumes() allows it. */
bool registry_group_device(const struct registry *r, uint32_t group,
                           uint32_t *cursor, struct scope_view *out);
bool registry_group_session(const struct registry *r, uint32_t group,
                            uint64_t *cursor, struct session_view *out);
/* Moves a cursor of 0 past up to `n` sessions, by whole devices. Returns how
 * many that are. */
uint32_t registry_group_skip(const struct registry *r, uint32_t group,
                             uint32_t n, uint64_t *cursor);
/* A session, and with the first session of a device that device's scope. */
struct group_row {
    struct session_view session;
    bool first; /* first session of `device` */
    struct scope_view device;
};
bool registry_group_row(const struct registry *r, uint32_t group,
                        uint64_t *cursor, struct group_row *out);
/* True if the session at this cursor is still in the group, so that the walk
 * can continue after it. The walk misses sessions that joined since it
 * began. */
bool registry_group_resumes(const struct registry *r, uint32_t group,
                            uint64_t cursor, uint64_t session);
bool registry_session_at(const struct registry *r, uint32_t index,
                         struct session_view *out);
/* Walks a lease's sessions. Returns the index after `after`, at which the
 * caller found the session `told`; 0: the end. `after` 0 starts the walk. It
 * starts again if `told` has left the lease. The walk misses sessions that
 * joined since it began. Once the lease has ended, it may miss others, too. */
uint32_t registry_lease_next(const struct registry *r, uint64_t lease,
                             uint32_t after, uint64_t told);
/* A walk over the contenders for a group's slots, in no order. It may continue
 * after an apply. Then it misses those that opened since it began, and starts
 * again if the last one has closed. */
struct contender_walk {
    uint64_t parent;  /* its digest */
    uint64_t session; /* the last one found */
};
/* The walk is first all zero; false at the end. */
bool registry_contender(const struct registry *r, const Pb__Path *group,
                        struct contender_walk *walk, struct session_view *out);
/* False: no session has the names of a contender, so no role is held. */
bool registry_may_have_roles(const struct registry *r);
static inline bool session_view_holds_role(const struct session_view *s)
{
    return s->contender.pool.n > 0 && s->contender.number == 0 &&
           s->device_epoch != 0;
}
/* Returns the scope that the session leads, its group's or its device's; false:
 * it doesn't. */
bool registry_session_leads(const struct registry *r, uint32_t index,
                            bool group, struct scope_view *out);
/* Walks over the partitions that a worker holds, by their numbers. *cursor is
 * first 0; false at the end. The whole walk looks at all of the group's. */
bool registry_worker_holds(const struct registry *r,
                           const struct session_view *worker, uint32_t *cursor,
                           struct held_view *out);
bool registry_lease_at(const struct registry *r, uint32_t index,
                       struct lease_view *out);

/* True if idle groups keep their keys unless a policy has shared_keep_ms. */
bool registry_keeps_state(const struct registry *r);

#endif
