/* worker_oracle.h - judges what workers and the libraries' clients do, by true
 * time: W1 to W6 (docs/internals/rules.md). It never reads the cluster's state.
 */
#ifndef SIM_WORKERS_WORKER_ORACLE_H
#define SIM_WORKERS_WORKER_ORACLE_H

#include "sim/workers/worker.h"

/* Returns the state that a holder hands over. In decimal, it is JSON, too. */
static inline uint64_t worker_state(uint32_t scope, uint64_t epoch)
{
    return epoch * WORKER_SCOPES + scope;
}

/* Saved progress also has a step, from 1, above these bits. */
#define WORKER_STEP_SHIFT 32u

static inline uint64_t worker_progress(struct worker_term term, uint32_t step)
{
    return (uint64_t)step << WORKER_STEP_SHIFT |
           worker_state(term.scope, term.epoch);
}

/* 0: the state was handed over. */
static inline uint32_t worker_state_step(uint64_t state)
{
    return (uint32_t)(state >> WORKER_STEP_SHIFT);
}

static inline struct worker_term worker_state_term(uint64_t state)
{
    const uint32_t term = (uint32_t)state;
    return (struct worker_term){term % WORKER_SCOPES, term / WORKER_SCOPES};
}

/* True if the libraries save the progress of this scope. */
bool worker_scope_saves(const struct sim_world *w, uint32_t scope);

struct worker_scope_text {
    char text[24];
};
struct worker_scope_text worker_scope_name(uint32_t scope);

/* True if no fault has affected the relays since that time. */
bool worker_oracle_calm_since(const struct sim_world *w, uint64_t since_us);

struct worker_oracle;

struct worker_oracle *worker_oracle_new(struct sim_world *w);
void worker_oracle_free(struct worker_oracle *o);

/* W1, W2: the holder has got its right to the scope. */
void worker_oracle_works(struct worker_oracle *o, const struct worker_holder *h,
                         uint32_t scope);
/* W3: a holder whose own worker_state() is `taker` has got this state. */
void worker_oracle_state(struct worker_oracle *o, uint64_t taker,
                         uint64_t state);
/* W6: a right of the libraries' default TTL has run out amid the work. */
void worker_oracle_expired(struct worker_oracle *o,
                           const struct worker_holder *h, uint32_t scope);
/* True if the scopes are held as W4 and W5 promise. With `last`, anything else
 * fails the run. */
bool worker_oracle_converged(struct worker_oracle *o, bool last);

#endif
