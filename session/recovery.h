/* recovery.h - turns the registry of a lost cluster into that of a new one.
 *
 * The lost cluster may have granted any baton again, so no holder can keep its
 * epoch. The nodes of the new cluster never call this: they start from the
 * rows that result. */
#ifndef SESSION_RECOVERY_H
#define SESSION_RECOVERY_H

#include "session/registry.h"

struct registry_jump {
    uint64_t index;   /* the new applied index */
    uint64_t wall_ms; /* now */
};

/* Returns how many indexes below the new one registry_recover() uses. The lost
 * cluster must not have reached them. */
uint64_t registry_recovery_span(const struct registry *r);

/* Returns the i-th member that the cluster has seen; 0 after the last. */
uint32_t registry_node_at(const struct registry *r, uint32_t i);

/* Ends all leases, detaches all sessions with a full grace, vacates all scopes,
 * and forgets all nodes. Cluster time stays. `scratch` gets no result. */
void registry_recover(struct registry *r, struct registry_jump jump,
                      struct registry_out *scratch);

/* The same in steps, for a caller that wants their events. Zero it, and set
 * `jump`. */
struct registry_recovery {
    struct registry_jump jump;
    uint64_t index; /* of the last step */
    uint32_t phase;
    uint32_t at;
};
/* Makes one step, whose events are in `out`. False: the recovery is done. */
bool registry_recover_step(struct registry *r, struct registry_recovery *state,
                           struct registry_out *out);

#endif
