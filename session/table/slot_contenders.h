/* slot_contenders.h - the names behind a session that contends for a slot
 * (Contender in types.proto). Its own group and tab are hashes.
 *
 *     session --> extra --> struct slot_contender --> pool, device, tab
 *
 * In a room, the parent is the room. A user's Forget must reach such a
 * contender too, so it is also in a chain by its *member*, the user in its
 * device's name (domain/room.h). These chains are like those of parents.h. */
#ifndef SESSION_TABLE_SLOT_CONTENDERS_H
#define SESSION_TABLE_SLOT_CONTENDERS_H

#include "session/table/extras.h"

struct slot_contender {
    name_ref pool;
    name_ref device;
    name_ref tab;
    uint32_t number; /* of the slot */
    uint32_t chain;  /* 1 + its index in `members`; 0: it has no member */
    pool_index next; /* sessions in that chain */
    pool_index prev;
    bool is_role;
    bool per_device;
};

struct slot_contenders {
    struct pool pool;
    pool_index *members; /* as many heads as the parents have */
};

/* Convert without copying the names. */
struct contender_names slot_contender_of_message(const Pb__Contender *m);
Pb__Contender slot_contender_to_message(const struct contender_names *names);
/* Writes the name of the group that contains the slot. False: the names are
 * malformed. */
bool slot_contender_group(const Pb__Contender *m, const char *parent,
                          char group[NAME_BYTES_MAX + 1]);
/* True if the names are well-formed, and the path is their slot's. So no two
 * scopes claim one role. client/names/slot_names.h makes such paths. */
bool slot_contender_is_valid(const Pb__Contender *m, const Pb__Path *path,
                             const char *parent);

/* The session has its parent's name, and no names of a contender yet. */
void slot_contender_add(struct registry *r, pool_index session,
                        struct contender_names names);
/* Does nothing for a session without such names. */
void slot_contender_remove(struct registry *r, pool_index session);
/* The names end with the session. All zero: it has none. */
struct contender_names slot_contender_names(const struct registry *r,
                                            pool_index session);

/* Returns the session's member; empty: none. */
struct bytes slot_contender_member(const struct registry *r,
                                   pool_index session);
/* Returns the next session in the chain of the user with that digest_parent().
 * Other users share the chain. `after` 0: the first. 0: the end. */
pool_index slot_contender_next(const struct registry *r, uint64_t user,
                               pool_index after);

/* Asserts that a member's contender is linked in its chain. */
void slot_contender_check(const struct registry *r, pool_index session);

#endif
