/* stakes.h - the namespaces in which a lease has sessions.
 *
 *     lease --> stake <-> stake <-> stake     one for each namespace
 *
 * Access control judges a lease by its stakes, so that its cost doesn't grow
 * with the sessions. Stakes follow from the sessions, and have no rows. Results
 * must not depend on their order. */
#ifndef SESSION_TABLE_STAKES_H
#define SESSION_TABLE_STAKES_H

#include "session/table/pool.h"

struct registry;

struct stake {
    pool_index hash_next;
    uint32_t hash;
    pool_index lease; /* 0: this stake is free */
    pool_index namespace_;
    pool_index next; /* of the lease */
    pool_index prev;
    uint32_t sessions_n;
    uint32_t candidates_n; /* those that aren't observers */
};

/* Count a session for its lease, or no longer. Call both around a change of its
 * lease or of FLAG_OBSERVER. */
void stakes_add(struct registry *r, pool_index session);
void stakes_remove(struct registry *r, pool_index session);

/* Asserts that the lease's stakes count its sessions. */
void stakes_check(const struct registry *r, pool_index lease);

#endif
