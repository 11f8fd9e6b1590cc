/* changes.h - draws changes of members from a seed: when, which, and whether
 * the Raft leader is cut off during one. It has its own random numbers, so
 * other choices of the seed don't depend on it. */
#ifndef SIM_CHAOS_CHANGES_H
#define SIM_CHAOS_CHANGES_H

#include "sim/world/world.h"

struct changes;
/* Starts a series of changes until changes_stop(); does nothing unless `on`. */
struct changes *changes_start(struct sim_world *w, bool on);
/* Stops. Unfinished requests of the operator stay unfinished. */
void changes_stop(struct changes *c);
void changes_free(struct changes *c);
/* Makes one more change that is possible now. False: none is. */
bool changes_one(struct changes *c);

#endif
