/* ranking.h - the candidates of a large scope in a tree, so that finding the
 * best one or the next in the ring takes O(log n).
 *
 *                     id 40, best: 52
 *                    /               \
 *        id 17, best: 17          id 52, best: 52
 *
 * The tree is a treap. It is ordered by session id, and balanced by a hash of
 * the id with this node's seed. Each item knows the best candidate below it. A
 * scope gets its tree when it reaches registry.large_from contenders, and keeps
 * it. Smaller scopes are walked, and take no memory here.
 *
 * The tree is in no row, and gives the same answers as the walk. Its items hold
 * a copy of each candidate's standing. So after a change of a session's rights,
 * its score or a device's holder, update the tree before any scope settles. */
#ifndef SESSION_ELECTION_RANKING_H
#define SESSION_ELECTION_RANKING_H

#include "session/table/state.h"

/* Follows a change of the contender. `contender` 0: the scope was loaded. */
void ranking_update(struct registry *r, struct scope_ref ref,
                    pool_index contender);

/* These need a scope that is `ranked`, and return 0 if there is no candidate.
 * Adds the number of items that it looked at to *compared_n. */
pool_index ranking_best(const struct registry *r, struct scope_ref ref,
                        pool_index not_this, uint32_t *compared_n);
/* See contender_after_holder(). */
pool_index ranking_after_holder(const struct registry *r, struct scope_ref ref);
/* Puts up to `max` candidates into `out`, the best first. Returns how many. */
uint32_t ranking_top(const struct registry *r, struct scope_ref ref,
                     pool_index *out, uint32_t max);

/* Asserts that the tree has exactly the scope's candidates, in order. */
void ranking_check(const struct registry *r, struct scope_ref ref);

#endif
