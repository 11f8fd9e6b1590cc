/* overload.h - makes nodes act overloaded under a small load, like BUGGIFY in
 * FoundationDB. With the limits of production, a short run never reaches the
 * code that handles a full queue, in the nodes or in their clients. */
#ifndef SIM_WORLD_OVERLOAD_H
#define SIM_WORLD_OVERLOAD_H

#include "sim/world/world.h"

/* Shrinks a node's queues and caches if the run has `buffers_n`. */
void overload_shrink(const struct sim_options *o, struct node_options *out);
/* Until the first healing, the leader refuses `refusals_ppm` of the commands as
 * if its queue were full, including retries of commands that took effect. Call
 * it within a turn. True: the input was answered, and must be dropped. */
bool overload_refuses(struct sim_node *n, const struct transport_input *input);
/* True if the leader holds back commands because a store lags, while no fault
 * is active. A simulated slow writer must then catch up, as it is a fault. */
bool overload_awaits_store(struct sim_world *w);

#endif
