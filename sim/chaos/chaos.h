/* chaos.h - draws the timed faults of nodes, their links and their clients.
 *
 * A small world has a few kinds of fault and repeats them often, so that one
 * kind can't hide the effect of another (swarm testing, Groce 2012). A large
 * world has about half of all kinds. Many faults are aimed at the leader.
 *
 * A minority of nodes may be wiped, get an older image, or find a damaged
 * row (amnesia.h). Such a node must stay out, and is removed before all are
 * healed. An image from within the current run returns only at the end, when
 * all nodes are equal and idle. */
#ifndef SIM_CHAOS_CHAOS_H
#define SIM_CHAOS_CHAOS_H

#include "sim/world/world.h"

struct chaos;
/* Causes faults until chaos_stop(); does nothing unless `on`. */
struct chaos *chaos_start(struct sim_world *w, bool on);
void chaos_stop(struct chaos *c);
void chaos_free(struct chaos *c);
/* Returns the set of nodes that are healed first: a random majority. */
int64_t chaos_draw_core(struct chaos *c);

/* Sometimes copies a follower's disk, and restores that copy when all nodes are
 * equal and idle. Then only acknowledgements of that node can be lost. False:
 * the run has failed. */
void chaos_image(struct chaos *c);
bool chaos_roll_back(struct chaos *c);

#endif
