/* group_cache.h - the relay's copy of the groups that it serves: their devices,
 * their sessions at all relays, and their *holders*, the tabs that lead. The
 * hub asks the cache for the receivers of a message, and for Views, the frames
 * that show a group to its clients (hub_presence.h).
 *
 *   the cluster's watch       +-------+ --> group_cache_next_change():
 *    group_cache_event() -->  | group |     a View for all connected clients
 *   this and other relays     | cache | --> group_cache_since():
 *    group_presence() ----->  +-------+     Views for a client that catches up
 *
 * A group is cached while the hub has a reference to it. The hub adds the group
 * to the namespace's watch (client/watches/group_set.h), which sends the
 * group's state and then its events.
 *
 * Catching up. A client's *cursor* is the revision of its last View. Revisions
 * come from the cluster's log, so a cursor works at any relay. A client that
 * reconnects learns of each holder of the group since its cursor, once and in
 * order. For that, the cache keeps up to 32 past holders per group. Of the
 * devices, the client gets only the latest state, at first of all. A
 * removed device leaves a *tombstone*, an entry that says it is offline, for
 * that purpose.
 *
 * If the cursor is older than the tombstones or the watch, the client gets a
 * *whole* View, which replaces all that it knew. The View is marked `recovered`
 * if the client has missed no holder. If the cursor is also older than the past
 * holders, the client gets only the whole View.
 *
 * Named roles have no history. A View has the latest holder of each role that
 * changed, and a client that catches up gets all held roles again.
 *
 * Presence. A device with an attached session is ACTIVE, or AWAY if all its
 * tabs are hidden. After its last session has closed, its presence stays for
 * close_grace_ms, which covers a page reload. If its sessions are only
 * detached, its presence stays for leave_grace_ms, which covers a relay's
 * restart. Then the device is OFFLINE. If its relay has reported that the
 * browser froze the page, the device is FROZEN instead. A frozen device needs
 * no session, and clients choose device names freely, so frozen_max limits such
 * devices.
 *
 * The cache owns its memory (cache_state.h), and uses no I/O and no clock. */
#ifndef RELAY_HUB_PRESENCE_GROUP_CACHE_H
#define RELAY_HUB_PRESENCE_GROUP_CACHE_H

#include "baton/v1/client.pb-c.h"
#include "baton/v1/relay.pb-c.h"
#include "client/baton.h"
#include "proto/codec.h"

struct group_cache;
struct cached_group; /* valid while it has references (group_hold) */

/* "0: N" means that a field left at 0 gets the default N. */
struct group_cache_options {
    uint32_t gone_max;       /* tombstones to keep; 0: 65,536 */
    uint32_t past_max;       /* past holders to remember; 0: 65,536 */
    uint32_t leave_grace_ms; /* 0: 12,000 */
    /* Must not exceed leave_grace_ms; 0: leave_grace_ms. */
    uint32_t close_grace_ms;
    uint32_t frozen_ms;  /* how long a device stays FROZEN; 0: 3,600,000 */
    uint32_t frozen_max; /* FROZEN devices per group; 0: 64 */
    /* A random seed for hashes, so that no client can choose names that
     * collide. */
    uint64_t seed;
};
struct group_cache *group_cache_open(const struct group_cache_options *options);
void group_cache_close(struct group_cache *cache);

/* Sets the cluster's id, which names the stream of revisions; 1 until it's
 * known. Relays of one cluster accept each other's cursors. A new id
 * invalidates all cursors. */
void group_cache_set_stream(struct group_cache *cache, uint64_t stream);

/* Takes a BATON_WATCH_* event of a namespace's watch, with its message or NULL.
 * Events of groups that aren't cached are ignored. */
void group_cache_event(struct group_cache *cache, const char *namespace_name,
                       const struct baton_event *event,
                       const ProtobufCMessage *raw, uint64_t now_ms);
/* Treats each group of the namespace as erased at that revision: drops its past
 * holders and its devices without sessions. */
void group_cache_erase(struct group_cache *cache, const char *namespace_name,
                       uint64_t revision);
/* Drops a namespace that isn't watched any more. All its groups must have been
 * released. */
void group_cache_forget(struct group_cache *cache, const char *namespace_name);

/* Finds or creates a group and adds a reference. The last group_release() frees
 * the group. */
struct cached_group *group_hold(struct group_cache *cache,
                                const char *namespace_name, const char *group);
void group_release(struct group_cache *cache, struct cached_group *g);
/* Adds no reference. NULL: the group isn't cached. */
struct cached_group *group_cache_find(const struct group_cache *cache,
                                      const char *namespace_name,
                                      const char *group);
/* The number under which the watch must add the group. */
uint64_t group_number(const struct cached_group *g);
/* True if the group's state is complete, and no event was missed since. Until
 * then it has no Views. Afterwards each client needs group_cache_since(). */
bool group_ready(const struct cached_group *g);
/* The context is the caller's own object for the group; it is NULL at first. */
void *group_context(const struct cached_group *g);
void group_set_context(struct cached_group *g, void *context);
const char *group_name(const struct cached_group *g);

/* --- queries -------------------------------------------------------------- */
/* A tab with a session, at this relay or another. */
struct group_tab {
    uint64_t session;
    uint64_t lease; /* identifies the tab's relay */
    const char *device;
    const char *tab;
    bool attached;
    bool observer;
};
/* The session that leads a device or group, its epoch, and the session that is
 * next in line (backup); 0: none. */
struct holder {
    uint64_t session;
    uint64_t epoch;
    uint64_t backup;
};
/* Returns the device's holder, or the group's if `device` is NULL. */
struct holder group_holder(const struct cached_group *g, const char *device);
struct role_name {
    const char *pool;
    const char *device; /* for a role of that device; "": of the group */
};
/* Returns the role's holder, which lasts until the cache changes. NULL: the
 * role is vacant. */
const Pb__RoleView *group_role(const struct cached_group *g,
                               struct role_name name);
struct role_hint;
/* Adds the held roles to a hint (domain/role_hint.h). */
void group_list_roles(const struct cached_group *g, struct role_hint *hint);
/* Counts the held roles, and those that became vacant since the last View. */
uint32_t group_roles_n(const struct cached_group *g);
/* True if two groups of a namespace are ready, and show the same revision. */
bool group_in_step(const struct cached_group *a, const struct cached_group *b);
/* The last revision up to which the watch has reported everything. */
uint64_t group_revision(const struct cached_group *g);
uint32_t group_tabs_n(const struct cached_group *g);
bool group_has_frozen(const struct cached_group *g);
bool group_tab_has_features(const struct cached_group *g, uint64_t session);
/* False: no such session. */
bool group_find_tab(const struct cached_group *g, uint64_t session,
                    struct group_tab *out);
/* Iterates over the sessions of a device (NULL: of all devices). Start with
 * *cursor 0; the cache must not change in between. */
bool group_next_tab(const struct cached_group *g, const char *device,
                    uint64_t *cursor, struct group_tab *out);

/* --- presence from relays, outside of the cluster's log ------------------- */
/* Orders the activities of a device: first by `since`, a revision at which the
 * device still used the connection that set the activity, then by `number`,
 * which follows the wall clock. Number 0: there is no order. */
struct activity_order {
    uint64_t since;
    uint64_t number;
};
static inline bool activity_is_before(struct activity_order a,
                                      struct activity_order b)
{
    return a.since != b.since ? a.since < b.since : a.number < b.number;
}
/* The client's own numbering of its activities. It depends on neither the
 * cluster nor a clock, so between two activities of one *writer* (the random id
 * of a running client) it overrules the order. */
struct activity_stamp {
    uint64_t writer; /* 0: none */
    uint32_t sequence;
};
/* A relay's report about a device; MailPresence is its form on the wire.
 *
 * Relays see the log at different times, and miss events while their watch
 * restarts. So they may disagree on whether a freeze or an activity is over,
 * and the log never ends either directly. A relay that sees an end turns it
 * into a presence (group_cache_next_ending), and shares that like any other. In
 * whatever order presences arrive, the result is the same: the highest number
 * wins, and among equal numbers the end wins. */
struct presence {
    const char *device;
    /* Orders the reports of `frozen` and `gone`. The activity has its own
     * order. */
    uint64_t number;
    bool frozen;
    /* The device has lost the reporting relay. It becomes OFFLINE without a
     * grace period, unless it has an attached session at another relay. */
    bool gone;
    uint64_t lease;       /* identifies the reporting relay */
    const char *activity; /* NULL: unchanged */
    struct activity_order activity_order;
    struct activity_stamp activity_stamp;
};
/* Merges a report of this or another relay into the cache, which copies the
 * texts. */
void group_presence(struct group_cache *cache, struct cached_group *g,
                    const struct presence *p, uint64_t now_ms);
/* Queues the end of the device's freeze, if it has one. Call it when a tab has
 * reconnected. Its session may have stayed attached, so the cache sees no
 * change by itself. */
void group_end_freeze(struct cached_group *g, const char *device);
/* Gets a presence that the caller must pass to group_presence() and to the
 * group's other relays. A freeze ends when a session of the device is opened or
 * attached, and an activity ends when the device is OFFLINE. The presence may
 * also correct a relay that has sent an outdated report. False: none waits. */
bool group_cache_next_ending(struct group_cache *cache,
                             struct cached_group **out_group,
                             struct presence *out);
/* The relay has had no presence from other relays for a while. A client may
 * therefore show a frozen device of which this cache knows nothing, so clients
 * that catch up soon get the whole state. */
void group_missed_presence(struct cached_group *g, uint64_t now_ms);
/* Iterates over the known presences, for a relay that may lack some. Start with
 * *cursor 0; the cache must not change in between. */
bool group_next_presence(const struct cached_group *g, uint64_t *cursor,
                         struct presence *out);
/* Returns the highest presence.number known for the device; 0: none. */
uint64_t group_presence_number(const struct cached_group *g,
                               const char *device);
struct activity_order group_activity_order(const struct cached_group *g,
                                           const char *device);
/* True if the known activity has that stamp. */
bool group_activity_has(const struct cached_group *g, const char *device,
                        struct activity_stamp stamp);

/* --- Views ---------------------------------------------------------------- */
/* Ends grace periods. Returns the latest time for the next call; UINT64_MAX:
 * never. */
uint64_t group_cache_tick(struct group_cache *cache, uint64_t now_ms);

/* Gets the next group with changes, and a View with the latest state of all
 * that changed. A View never shows part of a revision. Many changes come in
 * several Views, of which only the last has a revision. Each past holder in
 * between comes first, in a View of its own. The View stays valid until the
 * next call that isn't a query. False: no changes are due. */
bool group_cache_next_change(struct group_cache *cache,
                             struct cached_group **out_group,
                             const Pb__View **out);

/* Delays presence changes until group_resume(). A new holder is still sent at
 * once, together with the delayed changes, so that Views stay in order. */
void group_pause(struct cached_group *g);
void group_resume(struct cached_group *g);

/* The caller sets `stream` and `revision` to those of the client's last View
 * (0: none), and the two flags. It zeroes the rest, where group_cache_since()
 * keeps its progress. */
struct view_cursor {
    uint64_t stream;
    uint64_t revision;
    uint64_t next_device;
    uint64_t past; /* newest epoch of the past holders sent so far */
    struct list_node *next_role;
    bool without_roles;  /* the client gets no View.roles */
    bool may_be_foreign; /* another relay may have sent that View */
};
/* Gets the next View that a client needs after its cursor; the cache must not
 * change between the calls. First comes each missed holder, in a View of its
 * own. The current state follows in one or more Views. The first of these has
 * `whole` if the client must drop its old state, and the last has a revision.
 * If the client gets every holder since its cursor, the last View has
 * `recovered`, and so has a View with `whole`. A View stays valid until the
 * next call that isn't a query. False: the client has everything, or the group
 * isn't ready. */
bool group_cache_since(struct group_cache *cache, struct cached_group *g,
                       struct view_cursor *at, const Pb__View **out);
/* True if the View's holder dates from revision `seen` or earlier. A client
 * that has seen this revision, perhaps at a relay ahead of this one, must not
 * get the holder again. */
bool view_leader_is_old(const Pb__View *view, uint64_t seen);

struct group_cache_counts {
    /* How many of each the cache holds now. `devices` includes tombstones. */
    uint64_t groups, devices, sessions;
    /* `changes` counts the Views from group_cache_next_change(). The others
     * count clients that caught up: by changes only, or by a whole View. */
    uint64_t changes, replays, wholes;
};
struct group_cache_counts group_cache_count(const struct group_cache *cache);

/* Asserts every invariant; slow, for tests. */
void group_cache_check(const struct group_cache *cache);

#endif
