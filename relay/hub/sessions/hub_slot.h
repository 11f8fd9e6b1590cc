/* hub_slot.h - slots and named roles. A *slot* is a further baton of a user or
 * room, with a name that the app chooses. A tab competes for it by opening a
 * *contender*, an extra struct tab. For the cluster, the slot is the only
 * device of a group of its own, and the contenders are that device's tabs:
 *
 *   acme/alice, slot "uploads/3"  -->  acme/#slot-HASH/slot
 *   device laptop, tab inbox      -->  the tab #HASH
 *
 * So no relay shows contenders in presence. The user's or room's group is their
 * parent, so erasing that group reaches them. The policy's limits for devices
 * and tabs don't see slots. Therefore a contender gets a session only beside an
 * ordinary tab that has one, and ends without such a tab.
 *
 * The *role* NAME is the slot "NAME/0". A contender gives the cluster the names
 * behind its hashes, and the cluster reports each role's holder in the parent
 * group. So a relay without contenders can address a role, too.
 *
 * These functions translate between the two kinds of names. hub_tab.c opens and
 * ends contenders. */
#ifndef RELAY_HUB_SESSIONS_HUB_SLOT_H
#define RELAY_HUB_SESSIONS_HUB_SLOT_H

#include "relay/hub/hub.h"
#include "relay/hub/presence/group_cache.h"

struct browser_conn;
struct hub_group;
struct tab;

/* The names with which a page has opened a contender. */
struct tab_contender {
    /* For the cluster. The pool is empty if `slot` isn't "POOL/NUMBER". */
    Pb__Contender real;
    char slot[]; /* followed by the texts of `real` */
};

/* Checks the fields of a TabOpen that concern slots. Returns NULL, or the
 * refusal's message with its *status. */
const char *hub_slot_error(const struct browser_conn *c,
                           const Pb__TabOpen *open, enum baton_status *status);
/* Returns NULL, or the limit that one more contender would exceed. */
const char *hub_slot_limit(const struct browser_conn *c,
                           const Pb__TabOpen *open);
/* Finds or makes the slot's device, and writes the contender's name there. */
struct hub_device *hub_slot_device(struct hub *h, const struct browser_conn *c,
                                   const Pb__TabOpen *open,
                                   char out_tab[NAME_BYTES_MAX + 1]);
/* The caller frees the result. */
struct tab_contender *hub_contender_names(const struct browser_conn *c,
                                          const Pb__TabOpen *open);

/* Writes the name of the group that serves a slot of `parent`. */
void hub_slot_group(const struct hub_group *parent, const char *slot,
                    char out[NAME_BYTES_MAX + 1]);
/* Returns that group. NULL: this relay has had no contender for it lately. */
const struct cached_group *hub_slot_cached(const struct hub *h,
                                           const struct hub_group *parent,
                                           const char *slot);
/* Returns a connected tab's contender for the slot, or NULL. A device's role
 * doesn't count, because its epoch in the cluster is no term. */
struct tab *hub_contender_of(const struct tab *t, const char *slot);
/* Returns the session of the contender on `device` that should get the slot
 * from `holder`; 0: none can lead. */
uint64_t hub_slot_successor(const struct tab *holder, const char *device);

/* Returns the session of the tab whose contender holds the role. 0: the role is
 * vacant, or a program holds it. */
uint64_t hub_role_session(const struct hub_group *g, struct role_name name);
/* True if this relay sees a holder of the group's role that the cluster doesn't
 * report, as before command version 11. */
bool hub_role_is_unreported(const struct hub *h, const struct hub_group *g,
                            const char *pool);

#endif
