/* lock_oracle.h - judges who gets the lock of the libraries' job: W12 and W13
 * (docs/internals/rules.md). All of its contenders are equal and wait in order,
 * and no operator moves it. */
#ifndef SIM_WORKERS_LOCK_ORACLE_H
#define SIM_WORKERS_LOCK_ORACLE_H

#include "sim/workers/worker.h"

/* begins the tab of a session that only tries */
#define LOCK_TRY_PREFIX "try-"

struct lock_oracle;

struct lock_oracle *lock_oracle_new(struct sim_world *w);
void lock_oracle_free(struct lock_oracle *o);
/* Takes all events of a committed entry. */
void lock_oracle_committed(struct lock_oracle *o, const Pb__EventBatch *batch);
/* W13: a try that began at `since_us` has got the answer "held". */
void lock_oracle_refused(struct lock_oracle *o, uint64_t since_us);

#endif
