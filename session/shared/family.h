/* family.h - the sessions that a Forget closes: those of the group, and those
 * that have it as their parent (session/table/parents.h). A user's contenders
 * in rooms come last (session/table/slot_contenders.h). */
#ifndef SESSION_SHARED_FAMILY_H
#define SESSION_SHARED_FAMILY_H

#include "session/shared/group_data.h"

/* Valid until a session ends. */
struct family {
    pool_index group; /* 0: it has no session */
    struct short_digest parent;
    struct bytes namespace_name;
    struct bytes group_name;
};

struct family family_of(const struct shared_place *p);
bool family_has(const struct registry *r, struct family f, pool_index session);
/* Returns the next session; `after` 0: the first. 0: the end. The group's own
 * sessions come first: their end makes relays drop the user's pages, which
 * would otherwise open the other ones again. */
pool_index family_next(const struct registry *r, struct family f,
                       pool_index after);
/* The same for the group's own sessions. */
pool_index family_next_own(const struct registry *r, pool_index group,
                           pool_index after);
/* Returns the group data's `spared` session; 0: none, or it has ended. */
pool_index family_spared(const struct registry *r,
                         const struct shared_place *p);

#endif
