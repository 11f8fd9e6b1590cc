/* visitor.h - asks any node by HTTP who leads a group, or for its sessions, as
 * a program behind a load balancer does. Checks the answers (S16). Owns no
 * state: a request's ticket has all that the check needs. */
#ifndef SIM_WORLD_VISITOR_H
#define SIM_WORLD_VISITOR_H

#include "sim/world/world.h"

/* Does nothing in a run without `http_rate`. */
void sim_visitor_start(struct sim_world *w);
void sim_visitor_answered(const struct sim_node *n, uint64_t ticket,
                          struct bytes json);

#endif
