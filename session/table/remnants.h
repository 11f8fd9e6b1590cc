/* remnants.h - former holders of scopes that were removed, as by a Forget. A
 * new scope with the same name waits for them (session/election/former.h).
 *
 * A remnant has no name, only a range of hashes of names. When the list is
 * full, a new remnant widens the nearest one: that can make another new scope
 * wait, but never lets one begin early. A hash begins with that of the
 * namespace, then that of the group, so the nearest remnant is a related one.
 * Since version 9 a remnant also has its namespace's digest, and holds up no
 * other namespace, unless more than REMNANTS_MAX of them have remnants.
 *
 * The list is part of the cluster's row, in its order. */
#ifndef SESSION_TABLE_REMNANTS_H
#define SESSION_TABLE_REMNANTS_H

#include "session/table/extras.h"

#define REMNANTS_MAX 256u

struct remnant {
    uint64_t low;
    uint64_t high;
    struct former former;
    uint64_t namespace_; /* digest_namespace(); 0: any */
};

struct remnants {
    uint32_t n;
    struct remnant all[REMNANTS_MAX];
};

/* Keeps the former holder of a scope that is about to be removed. */
void remnants_add(struct registry *r, struct scope_ref ref,
                  const struct former *former);
/* Extends *all, a wait that only time can end, to cover `one`. */
void remnants_cover(const struct registry *r, struct former *all,
                    const struct former *one);
/* Returns the former holder that a new scope waits for; until_ms 0: none. */
struct former remnants_find(struct registry *r, struct scope_ref ref);
/* Returns how long any of their rights may last, counted from now. */
uint64_t remnants_last_ms(const struct registry *r);
/* The right of that former holder is over. The named scope needn't exist. */
void remnants_drop(struct registry *r, struct scope_ref ref,
                   const struct former *over);
void remnants_drop_named(struct registry *r, const Pb__Path *scope,
                         const struct former *over);

#endif
