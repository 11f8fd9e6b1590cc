/* named_role_oracle.h - compares each ROLE_CHANGED with the events of its slot:
 * W17 (docs/internals/rules.md). */
#ifndef SIM_RULES_NAMED_ROLE_ORACLE_H
#define SIM_RULES_NAMED_ROLE_ORACLE_H

#include "baton/v1/types.pb-c.h"
#include "util/map.h"

struct sim_world;

/* It starts zeroed. Both maps are by the hash of a slot's group. */
struct named_role_oracle {
    struct map granted;  /* the slot's session and epoch, mixed; 0: vacant */
    struct map reported; /* the same by the role's last event */
};

void named_role_oracle_fini(struct named_role_oracle *o);
/* Takes all events of a committed entry. */
void named_role_oracle_committed(struct named_role_oracle *o,
                                 struct sim_world *w,
                                 const Pb__EventBatch *batch);

#endif
