/* closing.h - what a client's close says about the terms that it ends.
 *
 * The log doesn't record when a holder begins to work, because that would cost
 * an entry for each grant. Instead, a close names the grants that its client
 * never acted on. */
#ifndef SESSION_HANDOVER_CLOSING_H
#define SESSION_HANDOVER_CLOSING_H

#include "session/table/find.h"

/* True if the scope is one of the close's unseen_partitions. */
bool closing_lists(const struct registry *r, struct scope_ref ref,
                   const Pb__CloseSession *c);
/* True if the close comes from the scope's holder, and says that no work began
 * under the current epoch. `c` may be NULL. */
bool closing_never_began(const struct registry *r, struct scope_ref ref,
                         const Pb__CloseSession *c);
/* True if the held scope is a partition whose worker a close has detached. */
bool closing_has_detached(const struct registry *r, struct scope_ref ref);

#endif
