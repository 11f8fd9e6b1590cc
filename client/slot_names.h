/* slot_names.h - the scopes of slots. They must equal those of
 * relay/hub/hub_slot.c, so that pages and programs can share a pool. */
#ifndef CLIENT_SLOT_NAMES_H
#define CLIENT_SLOT_NAMES_H

#include "client/baton.h"

#define SLOT_DEVICE "slot"

/* Returns what is wrong with the pool's names, as a sentence; NULL: nothing. */
const char *slot_names_fault(const struct baton_pool *pool);
bool slot_names_is_group(const char *group);

#endif
