/* placement.h - the cluster map, and the namespaces that this cluster serves.
 *
 *      current: shop|team-*=B1,B2,games=C1      own: 1
 *      next:    team-*=B1,B2,games|shop=C1      own: 1    (during a change)
 *               '--entry 1-' '---entry 2--'
 *
 * A cluster serves a namespace if both maps give it to that cluster. `baton
 * clusters set` gives all clusters the next map before any makes it the current
 * one, so two never serve the same namespace
 * (docs/internals/design/operations.md). The relays' own namespaces belong to
 * every cluster.
 *
 * A map is text in the form of client/names/cluster_map.h, with one entry for
 * each cluster. Entries count from 1. Number 0 is the default cluster: it has
 * all other namespaces, and those of an entry with its endpoints. Any text is
 * safe to store. Owns no memory. */
#ifndef SESSION_PLACEMENT_H
#define SESSION_PLACEMENT_H

#include "domain/placement.h"
#include "session/registry.h"

struct apply;

/* True if the cluster is part of a map, or is becoming one. */
bool placement_is_stored(const struct registry *r);
/* The index of the last change; 0: none. */
uint64_t placement_revision(const struct registry *r);

/* Returns REASON_NONE if this cluster serves the namespace, in any spelling, or
 * if the name is empty. Otherwise REASON_MOVING, or REASON_OTHER_CLUSTER with
 * that cluster's number in *out_detail. */
uint32_t placement_judge(const struct registry *r, struct bytes namespace_name,
                         int64_t *out_detail);
/* Returns the number of the namespace's cluster in the current map. */
uint32_t placement_owner(const struct registry *r, struct bytes namespace_name);
/* Returns the endpoints of that cluster, without a NUL; empty: no such one. */
struct bytes placement_endpoints(const struct registry *r, uint32_t cluster);

/* --- the command, as in session/ops.h ------------------------------------- */
MUST_USE enum baton_status placement_check(const Pb__Command *command,
                                           uint32_t *out_reason,
                                           int64_t *out_detail);
void placement_set(struct apply *a, const Pb__Command *command);
/* For a checked command without `force`: true if it would be refused, because
 * of the sessions or data of the namespace in `out`. */
bool placement_obstacle(const struct registry *r, const Pb__SetClusterMap *c,
                        char out[NAME_BYTES_MAX + 1]);
/* For the Raft leader, before it logs a checked command with `force`. Returns
 * how many sessions it wrote for SetClusterMap.sessions. */
uint32_t placement_evictees(const struct registry *r,
                            const Pb__SetClusterMap *c,
                            uint64_t out[SWEEP_MAX]);

/* --- rows and answers ----------------------------------------------------- */
struct placement_message {
    Pb__Placement all;
    Pb__ClusterMap current;
    Pb__ClusterMap next;
};
/* Returns the state as a message in *memory, valid until the next apply. */
Pb__Placement *placement_describe(const struct registry *r,
                                  struct placement_message *memory);
/* `row` may be NULL. False: no node can have written it. */
MUST_USE bool placement_load(struct registry *r, const Pb__Placement *row);

#endif
