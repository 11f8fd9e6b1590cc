/* devices.h - finds a group's devices by the hash of their names.
 *
 * A small group's list is walked. When a group gets more devices, they enter a
 * hash table, and so do all its later ones. Most groups stay small, and a large
 * table is seldom in the processor's cache. The table is in no row. */
#ifndef SESSION_TABLE_DEVICES_H
#define SESSION_TABLE_DEVICES_H

#include "session/table/state.h"

#define DEVICES_WALKED_MAX 4u

/* Call these after the device joined its group's list, and when it leaves. */
void devices_add(struct registry *r, pool_index device);
void devices_remove(struct registry *r, pool_index device);
bool devices_are_listed(const struct registry *r, pool_index group);
/* Uses the table for the group from now on. Only the table has partitions. */
void devices_list(struct registry *r, pool_index group);

/* Returns the next device after `after` (0: the first) that may be the group's
 * and have this hash; 0: none. Compare group, hash and name. */
pool_index devices_next(const struct registry *r, pool_index group,
                        uint32_t hash, pool_index after);

#endif
