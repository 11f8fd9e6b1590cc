/* offer.h - the limits for which a node of some size has capacity.
 *
 * All kinds of data share one budget of memory. Each is offered the part that
 * is still free, so an offer holds only until another kind grows:
 *
 *   |-- live data --|------- offered -------|- kept -|- spare -|  size.bytes
 *
 * Shared data can't take the *kept* part, and only leases can take all of it.
 * So users who fill the node leave capacity for hand-offs, for new sessions,
 * and for the lease that a deletion needs.
 *
 * As size.bytes fills, the node refuses shared data at about 81%, states and
 * replies at 84%, sessions at 86%, and leases at 87%.
 *
 * A pool keeps the pages that it has touched, until the node restarts. The
 * *spare* eighth lets one pool grow after another has shrunk.
 *
 * Offers depend on this replica's pools and on the sizes of structs. They reach
 * results only through the log (capacity.h). Owns no memory. */
#ifndef SESSION_CAPACITY_OFFER_H
#define SESSION_CAPACITY_OFFER_H

#include "session/capacity/capacity.h"

enum offer_for {
    OFFER_FOR_THIS,   /* this replica, with the pages that its pools keep */
    OFFER_FOR_LOADED, /* a replica that has just loaded the same data */
};

/* Lowers each of `limits` to the node's capacity, if that is below the highest
 * limit of its kind. Returns true if that holds for any kind. */
bool offer_lower(const struct registry *r, struct capacity_size size,
                 enum offer_for whom,
                 struct capacity_limit limits[CAPACITY_KINDS]);
/* True if a node of this size can load the present data. */
bool offer_holds_data(const struct registry *r, struct capacity_size size);
/* True if the limit of this kind should move to `max`. A small step isn't worth
 * an entry. */
bool offer_has_moved(const struct registry *r, enum capacity_kind kind,
                     uint64_t max);

#endif
