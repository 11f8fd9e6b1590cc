/* tabs.h - finds a device's session by the name of its tab.
 *
 * A small device's list is walked. When a device reaches registry.large_from
 * sessions, they enter a hash table, and so do all its later ones. The table is
 * in no row. */
#ifndef SESSION_TABLE_TABS_H
#define SESSION_TABLE_TABS_H

#include "session/table/state.h"

/* Call these after the session joined its device's list, and before it leaves
 * it. */
void tabs_add(struct registry *r, pool_index session);
void tabs_remove(struct registry *r, pool_index session);

/* Returns the session whose tab has exactly this name; 0: none. Adds the number
 * of sessions that it looked at to *compared_n. */
pool_index tabs_find(const struct registry *r, pool_index device,
                     struct bytes name, uint32_t *compared_n);

#endif
