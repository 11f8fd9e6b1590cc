/* views.h - what a relay knows about the groups that it serves: sessions,
 * devices, holders; and the Views that clients get of them.
 *
 *   watch of a set of groups --> group_cache_event() --> struct group_cache
 *                                                |-->
 * group_cache_next_change(): |    new changes of a group
 *                                                '--> group_cache_since():
 * changes since a client's cursor
 *
 * A group has rows while it is held, and its holder adds it to the namespace's
 * watch (client/watches/group_set.h). Cursors are revisions of the cluster's
 * log, so they work at any relay.
 *
 * After a reconnect, a client learns of each holder since its cursor, once and
 * in order. For that, up to 32 former holders are kept per group, past_max in
 * all. For everything else it gets only the latest state: each device and each
 * group's holder has the revision of its last change. Removed devices are kept
 * too, up to gone_max.
 *
 * If the cursor is older than the kept devices or our watch, the client gets a
 * whole View. That is `recovered` if no holder was missed. If the cursor is
 * older than the kept holders, the client gets only the whole View.
 *
 * A cursor from before our watch can be `recovered` too. The node sends the
 * group's latest holders with its state. Or the state proves that no holder was
 * elected in between: epochs only rise, and a group keeps its newest one while
 * it has sessions. A session that was open before the cursor and still is
 * proves that the group always had one.
 *
 * Presence: a device with a session on some relay is ACTIVE, or AWAY if all its
 * tabs are hidden. Without such a session its presence stays for
 * close_grace_ms, which covers a page reload; if its sessions are only
 * detached, for leave_grace_ms, which covers a relay restart. Then it's
 * OFFLINE, and Views leave it out. If its relay reported a freeze
 * (group_presence), it's FROZEN instead. A freeze needs no session and device
 * names are free, so a group has at most frozen_max frozen devices; others
 * become OFFLINE.
 *
 * Memory: owned here; one row per session, device and group, with names of
 * their actual length. No I/O, no clock. */
#ifndef RELAY_HUB_PRESENCE_GROUP_CACHE_H
#define RELAY_HUB_PRESENCE_GROUP_CACHE_H

#include "baton/v1/client.pb-c.h"
#include "baton/v1/relay.pb-c.h"
#include "client/baton.h"
#include "proto/codec.h"

struct group_cache;
struct cached_group; /* valid while it is held (group_hold) */

struct group_cache_options {
    uint32_t gone_max;       /* removed devices to remember; 0: 65,536 */
    uint32_t past_max;       /* former holders to remember; 0: 65,536 */
    uint32_t leave_grace_ms; /* 0: 12,000 */
    uint32_t close_grace_ms; /* at most that; 0: the same */
    uint32_t frozen_ms;      /* how long a device stays FROZEN; 0: 3,600,000 */
    uint32_t frozen_max;     /* per group; 0: 64 */
    /* random, so that nobody can choose names that slow down lookups */
    uint64_t seed;
};
struct group_cache *group_cache_open(const struct group_cache_options *options);
void group_cache_close(struct group_cache *v);

/* Sets the cluster's id, which names the stream of revisions; 1 until it's
 * known. Relays of one cluster accept each other's cursors. A new id
 * invalidates all cursors. */
void group_cache_set_stream(struct group_cache *v, uint64_t stream);

/* Takes a BATON_WATCH_* event of a namespace's set, with its message or NULL.
 * It ignores those of groups that aren't held. */
void group_cache_event(struct group_cache *v, const char *namespace_name,
                       const struct baton_event *event,
                       const ProtobufCMessage *raw, uint64_t now_ms);
/* Treats each group of the namespace as forgotten at that revision. */
void group_cache_erase(struct group_cache *v, const char *namespace_name,
                       uint64_t revision);
/* Drops a namespace that isn't watched any more. None of its groups may be
 * held. */
void group_cache_forget(struct group_cache *v, const char *namespace_name);

/* Finds or creates a group and adds a reference; release each one. The last
 * release frees the group's rows. */
struct cached_group *group_hold(struct group_cache *v,
                                const char *namespace_name, const char *group);
void group_release(struct group_cache *v, struct cached_group *g);
/* NULL: the group isn't held. */
struct cached_group *group_cache_find(const struct group_cache *v,
                                      const char *namespace_name,
                                      const char *group);
/* The number under which the watch must add the group. */
uint64_t group_number(const struct cached_group *g);
/* True if the group's state is complete, and no event was missed since. Until
 * then it has no Views. Afterwards each client needs group_cache_since(). */
bool group_ready(const struct cached_group *g);
/* `user` belongs to the hub and is NULL at first. */
void *group_context(const struct cached_group *g);
void group_set_context(struct cached_group *g, void *user);
const char *group_name(const struct cached_group *g);

/* --- queries -------------------------------------------------------------- */
struct group_tab { /* a session in the view */
    uint64_t session;
    uint64_t lease; /* of its relay */
    const char *device;
    const char *tab;
    bool attached;
};
/* A scope's holder, epoch and next holder (backup); 0: none. `device` is NULL
 * for the group's scope. */
struct holder {
    uint64_t session;
    uint64_t epoch;
    uint64_t backup;
};
struct holder group_holder(const struct cached_group *g, const char *device);
/* The last revision up to which the watch has reported everything. */
uint64_t group_revision(const struct cached_group *g);
uint32_t group_tabs_n(const struct cached_group *g);
bool group_has_frozen(const struct cached_group *g);
bool group_tab_has_features(const struct cached_group *g, uint64_t session);
/* False: no such session. */
bool group_find_tab(const struct cached_group *g, uint64_t session,
                    struct group_tab *out);
/* Iterates over the sessions of a device (NULL: of all devices). Start with
 * *cursor 0; the views must not change in between. */
bool group_next_tab(const struct cached_group *g, const char *device,
                    uint64_t *cursor, struct group_tab *out);

/* --- presence from relays, outside of the cluster's log ------------------- */
/* Relays see the log at different times, and miss events while their watch
 * restarts. So they may disagree on whether a freeze or an activity is over,
 * and the log never changes either directly. A relay that sees an end makes it
 * a presence (group_cache_next_ending), and shares that like any other. In
 * whatever order presences arrive, the result is the same: the highest number
 * counts, and among equal numbers the end. */
struct activity_order { /* as in MailPresence; number 0: none */
    uint64_t since;
    uint64_t number;
};
static inline bool activity_is_before(struct activity_order a,
                                      struct activity_order b)
{
    return a.since != b.since ? a.since < b.since : a.number < b.number;
}
/* An activity's place among those of its client. The cluster and the clocks
 * play no part in it, so it overrules the order. */
struct activity_stamp {
    uint64_t writer; /* 0: none */
    uint32_t sequence;
};
struct presence {
    const char *device;
    uint64_t number; /* older numbers than the known one are ignored */
    bool frozen;
    /* skip the grace: OFFLINE unless it has a session outside of `lease` */
    bool gone;
    uint64_t lease;       /* of the reporting relay */
    const char *activity; /* NULL: unchanged */
    struct activity_order activity_order;
    struct activity_stamp activity_stamp;
};
void group_presence(struct group_cache *v, struct cached_group *g,
                    const struct presence *p, uint64_t now_ms);
/* Gets a presence that the caller must pass to group_presence() and to the
 * group's other relays. A freeze ends when a session of the device is opened or
 * attached, and an activity when the device is OFFLINE. It also corrects a
 * relay that has told an outdated presence. False: none. */
bool group_cache_next_ending(struct group_cache *v,
                             struct cached_group **out_group,
                             struct presence *out);
/* Iterates over the known presences, for a relay that may lack some. Start with
 * *cursor 0; the views must not change in between. */
bool group_next_presence(const struct cached_group *g, uint64_t *cursor,
                         struct presence *out);
/* Returns the newest known number; 0: none. */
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
uint64_t group_cache_tick(struct group_cache *v, uint64_t now_ms);

/* Gets the next held group with changes, as one View with the latest state
 * since the previous one. It never shows part of a revision (baton_event.more).
 * Many changes come in several Views, of which only the last has a revision.
 * Each former holder in between comes first, in a View of its own. The View
 * stays valid until the next call that isn't a query. False: no changes. */
bool group_cache_next_change(struct group_cache *v,
                             struct cached_group **out_group,
                             const Pb__View **out);

/* Delays presence changes until group_resume(). A new holder is still sent at
 * once, together with the delayed changes, so that Views stay in order. */
void group_pause(struct cached_group *g);
void group_resume(struct cached_group *g);

/* A client's position: its last View (0 and 0: none), and the progress of
 * group_cache_since(), which starts at 0. */
struct view_cursor {
    uint64_t stream;
    uint64_t revision;
    uint64_t told;
    uint64_t past; /* newest epoch of the former holders sent so far */
};
/* Gets the next View that a client needs after its cursor; the views must not
 * change in between. First comes each missed former holder, in a View of its
 * own. The current state follows in one or more Views. The first has `whole` if
 * the client must drop its old state. The last has a revision. Both have
 * `recovered` if no holder was missed. Views last as above. False: complete, or
 * the group isn't ready. */
bool group_cache_since(struct group_cache *v, struct cached_group *g,
                       struct view_cursor *at, const Pb__View **out);
/* True if the View's only news is a holder of revision `seen` or older. A
 * client that already knows it, perhaps from a relay ahead of this one, doesn't
 * get it again. */
bool view_leader_is_old(const Pb__View *view, uint64_t seen);

struct group_cache_counts {
    uint64_t groups, devices, sessions; /* current rows, with removed devices */
    uint64_t changes, replays, wholes;  /* Views made so far */
};
struct group_cache_counts group_cache_count(const struct group_cache *v);

/* Asserts every invariant; slow, for tests. */
void group_cache_check(const struct group_cache *v);

#endif
