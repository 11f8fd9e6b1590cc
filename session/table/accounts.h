/* accounts.h - counts of the objects that belong to no namespace object, so
 * that domain/share.h can divide their limits, too.
 *
 * An identity's account has its leases and their kept replies. A namespace's
 * has its revocations. A hash that is equal on all nodes picks the account, so
 * no name is stored, and two names rarely have to divide one share. The hash 0
 * is for objects without a known owner: they have no share.
 *
 * The counts follow from the objects, and have no rows.
 *
 * About one pair of names in 1,000 has the same account. */
#ifndef SESSION_TABLE_ACCOUNTS_H
#define SESSION_TABLE_ACCOUNTS_H

#include "util/base.h"

#define ACCOUNTS_N 1024u

struct account {
    uint32_t leases_n;
    uint32_t blocks_n; /* of windows */
    uint32_t revocations_n;
};

static inline uint32_t account_of(uint64_t hash)
{
    return hash == 0 ? 0 : 1 + (uint32_t)(hash % (ACCOUNTS_N - 1));
}

#endif
