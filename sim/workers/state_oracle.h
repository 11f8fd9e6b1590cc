/* state_oracle.h - judges whether a hand-off state reaches the next holder: W8
 * (docs/internals/rules.md).
 *
 * Each term of a library that worked, or that received a state, owes a state to
 * the next grant. A grant without one needs an excuse that the product itself
 * has reported about that term. If the term received a state, even a crash
 * excuses nothing until an event reports the loss. Each excuse has a counter,
 * `excused_...`. */
#ifndef SIM_WORKERS_STATE_ORACLE_H
#define SIM_WORKERS_STATE_ORACLE_H

#include "sim/workers/worker.h"

/* A scope's last term. */
struct state_term {
    uint64_t session;
    uint64_t epoch;
    bool is_over;
    bool has_state; /* it received one, or has worked */
    bool received;
    /* Its state went through the older rules, which keep no record of it. */
    bool has_older_state;
    bool worked;
    bool waits;       /* for its predecessor, ever since the grant */
    bool has_left;    /* the cluster has confirmed its last state */
    bool was_dropped; /* its library gave up on sending that state */
    bool was_silent;  /* its relay has detached it for that */
    bool has_moved;   /* to another relay */
    /* Why its session is detached now; NONE: it is attached. */
    Pb__EndReason detached_for;
    /* The counter of the reason why no state need follow; NULL: there is none.
     */
    uint64_t *excuse;
    bool is_in_report; /* `reported_n` may include its state */
};

/* All zero but `world` at the start. */
struct state_oracle {
    struct sim_world *world;
    struct state_term terms[WORKER_SCOPES];
    struct map libraries; /* the sessions that were opened over HTTP */
    uint32_t reported_n;  /* partitions' losses that no grant has shown yet */
    uint64_t forgotten;   /* the revision of the group's last Forget */
    bool is_older;        /* the log still has the rules of 0.5.0 */
};

void state_oracle_fini(struct state_oracle *o);
/* Takes a committed event about a scope, or with WORKER_SCOPES any other. */
void state_oracle_committed(struct state_oracle *o, uint32_t scope,
                            const Pb__Event *e);
/* Takes the version of each committed command. */
void state_oracle_version(struct state_oracle *o, uint32_t version);

void state_oracle_begins(struct state_oracle *o, struct worker_term term);
/* The cluster has acknowledged the state that a stopped term leaves. */
void state_oracle_left(struct state_oracle *o, struct worker_term term);
/* The library closes without that, for which the real ones log a warning. */
void state_oracle_dropped(struct state_oracle *o, struct worker_term term);

#endif
