/* parents.h - finds the sessions that belong to a group outside their own: a
 * user's contenders for slots, and reservations. That group is their parent,
 * and they end with its Forget. A parent needn't exist, and is known only by
 * its digest (digest_short()).
 *
 *     heads  [ 0 | 1 | 2 | 3 ]     by the digest's low bits
 *              '-> session <-> session <-> session
 *
 * A pool's workers can have thousands of sessions with one parent, so the
 * chains have links both ways, unlike those of table.h. The links are in the
 * sessions' extras. Results must not depend on the order of a chain. */
#ifndef SESSION_TABLE_PARENTS_H
#define SESSION_TABLE_PARENTS_H

#include "session/table/extras.h"

#define SESSIONS_PER_PARENT_HEAD 64u

struct parents {
    pool_index *heads;
    uint32_t heads_n; /* a power of two */
};

/* Returns the session's parent; all zero: none. */
static inline struct parent parents_of(const struct registry *r,
                                       const struct session *s)
{
    return s->extra == 0 ? (struct parent){0} : session_extra(r, s)->parent;
}

/* The session has no parent yet. `parent.head` isn't 0. */
void parents_add(struct registry *r, pool_index session, struct parent parent);
/* The session has a parent. */
void parents_remove(struct registry *r, pool_index session);
/* Returns the next session whose parent has that head; `after` 0: the first. 0:
 * the end. */
pool_index parents_next(const struct registry *r, uint64_t parent,
                        pool_index after);

/* Asserts that the session is linked in its parent's chain, or in none. */
void parents_check(const struct registry *r, pool_index session);

#endif
