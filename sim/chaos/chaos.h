/* chaos.h - draws a run from a seed: the cluster, its load and the faults; and
 * repairs it at the end.
 *
 * A run has 1 to 7 nodes and 2 to 24 clients. Each seed leaves out half of
 * the kinds of faults, so that one kind can't hide another. Half of the
 * seeds have narrow links, and half slow nodes. After a calm start come 20
 * to 90 s of faults, often aimed at the leader. Then a random majority is
 * healed and must serve. At last all nodes are healed, and must become
 * equal. Runs without faults continue for up to an hour after their clients
 * have left.
 *
 * Members change in three seeds of ten, several at a time, often just as the
 * leader is cut off. Removed nodes return with their data, or a new node
 * gets an old number once no log and checkpoint has it. Versions differ in
 * one seed of five.
 *
 * A minority of nodes may be wiped, get an older image, or find a damaged
 * row (amnesia.h). Such a node must stay out, and is removed before all are
 * healed. An image from within the current run returns only at the end, when
 * all nodes are equal and idle. */
#ifndef SIM_CHAOS_CHAOS_H
#define SIM_CHAOS_CHAOS_H

#include "sim/world/world.h"

/* Draws the options of a run. */
void chaos_options(uint64_t seed, struct sim_options *out);

/* a client's queue in seeds with heavy traffic, where a few seconds of sleep
 * fill it */
#define QUEUE_SOON_FULL (64u << 10)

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
