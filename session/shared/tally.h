/* tally.h - the sums of each namespace's group data, and its limit. A tally
 * exists while its namespace has group data. It follows from that data, so it
 * has no row, and its first group's name has the namespace. For the files of
 * session/ alone. */
#ifndef SESSION_SHARED_TALLY_H
#define SESSION_SHARED_TALLY_H

#include "domain/share.h"
#include "session/shared/group_data.h"

static inline struct shared_tally *tally_at(const struct registry *r,
                                            pool_index s)
{
    return pool_at(&r->shared.tallies, s);
}

/* Returns an empty tally if the namespace has no group data. */
const struct shared_tally *tally_of(const struct registry *r,
                                    struct bytes namespace_name);
/* Returns the most bytes to which a write may bring the namespace's tally. */
uint64_t tally_bytes_max(const struct registry *r, struct bytes namespace_name);

/* --- members of rooms ----------------------------------------------------- */
/* A pattern in a token lets one user write into any number of rooms. So a user
 * has a share of its namespace (domain/share.h), and an account
 * (session/table/accounts.h). That counts the user's kept messages in rooms,
 * and the keys there that the user wrote or deleted last. Each of them can keep
 * a room's data alive, so each counts with GROUP_DATA_COST. */

/* Returns 0 for an empty user. */
uint32_t tally_account(struct bytes namespace_name, struct bytes user);
/* Returns 0 unless a member has written the item in a room. */
uint32_t tally_account_of_item(const struct registry *r, pool_index item);
/* Call it with 1 when an item begins to count, and with -1 when it ends. */
void tally_count_member(struct registry *r, pool_index item, int sign);
/* Returns the user's part of its namespace's tally. */
struct share_use tally_member_use(const struct registry *r,
                                  struct bytes namespace_name,
                                  struct bytes user);

/* --- for group_data.c ----------------------------------------------------- */
/* Finds or makes a tally. A new one must get group data before the next
 * search. */
pool_index tally_need(struct registry *r, struct bytes namespace_name);
/* Removes the tally if it has no group data left. */
void tally_trim(struct registry *r, pool_index tally);
/* Counts more or fewer bytes that can't give way. */
void tally_count(struct registry *r, pool_index tally, int64_t bytes);

#endif
