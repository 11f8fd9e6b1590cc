/* once_oracle.h - judges the answers of /v1/jobs: W14 to W16, and W18
 * (docs/internals/rules.md). It never reads the cluster's records. Answers can
 * arrive in any order, so it orders a key's runs by their epochs. */
#ifndef SIM_WORKERS_ONCE_ORACLE_H
#define SIM_WORKERS_ONCE_ORACLE_H

#include "sim/workers/worker.h"

#define ONCE_ATTEMPTS   2u
#define ONCE_BACKOFF_MS 1000u
/* After the last key, the job gets no new ones. */
#define ONCE_KEYS_MAX 1024u

/* One caller's dealings with one key. */
struct once_run {
    uint32_t key;
    uint64_t epoch; /* of the lock; 0: the caller only asks for the status */
    bool fails;
    bool backs_off;    /* unlike a library of 0.5.0 */
    uint64_t asked_us; /* for the first time */
};

struct once_oracle;

struct once_oracle *once_oracle_new(struct sim_world *w);
void once_oracle_free(struct once_oracle *o);
/* Returns the key that is due. It advances with time, while there is load. */
uint32_t once_oracle_key(struct once_oracle *o, bool advances);

/* The run's first `begin` is sent. */
void once_oracle_asks(struct once_oracle *o, const struct once_run *run);
/* That `begin` has this answer. */
void once_oracle_answered(struct once_oracle *o, const struct once_run *run,
                          const char *status, uint64_t attempt);
/* That answer tells the caller to wait. */
void once_oracle_paused(struct once_oracle *o, const struct once_run *run,
                        uint64_t retry_ms);
/* The run's work is over, and `finish` will be sent. */
void once_oracle_worked(struct once_oracle *o, const struct once_run *run);
/* That `finish` is acknowledged. */
void once_oracle_recorded(struct once_oracle *o, const struct once_run *run);
/* The run's `begin` or `finish` is refused, because the shared data are full.
 */
void once_oracle_no_space(struct once_oracle *o, const struct once_run *run,
                          bool has_begun);
/* The run's `finish` is refused for the write rate. */
void once_oracle_throttled(struct once_oracle *o, const struct once_run *run);
/* W16: true if a caller knows that the last key has finished or failed, or that
 * there is no space to begin it. With `last`, anything else fails the run. */
bool once_oracle_converged(struct once_oracle *o, bool last);

#endif
