/* worker_oracle.h - judges what workers do, by true time: W1 to W4
 * (docs/internals/rules.md). It never reads the cluster's state. */
#ifndef SIM_WORKERS_WORKER_ORACLE_H
#define SIM_WORKERS_WORKER_ORACLE_H

#include "proto/codec.h"
#include "sim/workers/worker.h"

/* A holder of a partition. It's also the state that the holder hands over. */
struct worker_state {
    uint64_t partition;
    uint64_t epoch;
};

struct worker_oracle;

struct worker_oracle *worker_oracle_new(struct sim_world *w);
void worker_oracle_free(struct worker_oracle *o);

/* W1, W2: the worker has asked for its right to the partition. */
void worker_oracle_works(struct worker_oracle *o, const struct sim_worker *k,
                         uint32_t partition);
/* W3: `taker` has got this state. */
void worker_oracle_state(struct worker_oracle *o, struct worker_state taker,
                         struct bytes state);
/* True if the shares are as W4 promises. With `last`, others fail the run. */
bool worker_oracle_converged(struct worker_oracle *o, bool last);

#endif
