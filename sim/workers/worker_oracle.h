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
