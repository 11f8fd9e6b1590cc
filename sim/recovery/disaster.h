/* disaster.h - snapshots and recovery (docs/operate/recovery.md), with the code
 * of `baton snapshot save`, `batond recover` and `batond restore`.
 *
 *   the run's phases, and their checks --> the epilogue, once or twice:
 *       faults and saves --> a majority dies --> recover, or restore -->
 *       old nodes may return --> the other nodes are added --> a last save
 *
 * Relays, pages, servers and workers keep running through all of it.
 *
 * During the whole run, copies of disks are recovered as a rehearsal. These
 * only look, and the epilogue follows all other checks. So the rest of a seed
 * is the same with and without them. disaster_state.h lists the parts. */
#ifndef SIM_RECOVERY_DISASTER_H
#define SIM_RECOVERY_DISASTER_H

#include "sim/world/world.h"

/* The words after "disaster" in a scenario. */
extern const char *const disaster_words[SIM_DISASTERS_N];

/* Returns NULL if the options have none. The next two accept that. */
struct disaster *disaster_new(struct sim_world *w);
/* Runs the epilogue, unless the run has failed. */
void disaster_run(struct disaster *d);
void disaster_free(struct disaster *d);

/* True if two revisions or epochs are of different generations, or if the
 * earlier one names two different entries. A recovery may lose entries, and old
 * nodes may keep serving, so the rules for pages and workers compare only
 * within one history. Counts each such exemption. */
bool disaster_separates(struct sim_world *w, uint64_t a, uint64_t b);
/* Returns the floor of the revision's generation; for UINT64_MAX, the newest.
 */
uint64_t disaster_floor(const struct sim_world *w, uint64_t revision);
/* False for the rules of sim/workers/ that compare with the committed log. The
 * epilogue has several logs, and those rules follow none of them. */
bool disaster_judges(const char *rule);

/* Before the epilogue: an entry is appended for the first time. Accepts NULL.
 */
void disaster_proposed(struct disaster *d, const struct store_entry *entry);
/* In any run: the node's disk has written. */
void disaster_stored(struct sim_node *n);
/* In the epilogue: the node's store is open; the node has had a turn. */
void disaster_node_started(struct sim_node *n);
void disaster_turn(struct sim_node *n);

#endif
