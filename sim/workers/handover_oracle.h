/* handover_oracle.h - judges how the libraries' sessions part with a scope: W7
 * to W10 (docs/internals/rules.md). It compares the committed events with what
 * the libraries asked for and got. It judges only runs with `jobs`. */
#ifndef SIM_WORKERS_HANDOVER_ORACLE_H
#define SIM_WORKERS_HANDOVER_ORACLE_H

#include "sim/workers/state_oracle.h"

struct handover_oracle;

struct handover_oracle *handover_oracle_new(struct sim_world *w);
void handover_oracle_free(struct handover_oracle *o);
/* Returns its part that judges W8. */
struct state_oracle *handover_oracle_states(struct handover_oracle *o);
/* W7, W8, W10: takes any committed event of the relays' part. */
void handover_oracle_committed(struct handover_oracle *o, const Pb__Event *e);
/* An entry has a Forget of the workers' group. */
void handover_oracle_forgotten(struct handover_oracle *o, uint64_t revision);
/* True if such an entry follows the one that opened this session. */
bool handover_oracle_was_erased(const struct handover_oracle *o,
                                uint64_t session);

/* A library's view of its session. Times are true ones. */
struct handover_session {
    uint64_t stop_ms;
    uint64_t hung_up_us; /* on a waiting renewal, for good; 0: never */
};
/* Returns the record for the library to update. It lasts until the next call.
 */
struct handover_session *handover_oracle_session(struct handover_oracle *o,
                                                 uint64_t session);

/* W9: work begins from `state`; 0: from none. */
void handover_oracle_begins(struct handover_oracle *o, struct worker_term term,
                            uint64_t state);
/* The cluster has acknowledged the term's progress up to `step`. */
void handover_oracle_saved(struct handover_oracle *o, struct worker_term term,
                           uint32_t step);
/* True if the log has a later grant of the term's scope. */
bool handover_oracle_is_over(const struct handover_oracle *o,
                             struct worker_term term);

#endif
