/* lasting.h - faults that stay while progress is judged (L12).
 *
 * In a run with the option `lasting`, the first healing repairs only a majority
 * of the nodes, one relay, and the paths from all clients to these. Just before
 * it, everything else breaks halfway: a disk hangs or crawls, a link is silent,
 * slow or works in one direction. A host that is simply down is the easy case,
 * because its clients notice that at once. */
#ifndef SIM_CHAOS_LASTING_H
#define SIM_CHAOS_LASTING_H

#include "sim/world/world.h"

/* Draws the set of nodes whose faults end first, in any run: a majority of
 * those that have their data, and sometimes one that lost it. */
int64_t lasting_core(struct sim_world *w, struct sim_random *r);
/* Breaks the nodes outside the set `core`, and all relays but one. */
void lasting_break(struct sim_world *w, int64_t core);
/* Returns the time that promise 90 adds for further broken relays, and for
 * links that are slow but work. */
uint64_t lasting_detours_us(const struct sim_world *w);
/* A link that is too slow for sessions can still work for a watch, which leaves
 * only a silent relay. Returns the time that such a link adds for watches. */
uint64_t lasting_watch_detour_us(const struct sim_world *w);
/* True if the Raft leader is so slow that a lease expires before the next
 * command arrives, and the TTL is shorter than the manual advises. */
bool lasting_defeats_leases(struct sim_world *w);

#endif
