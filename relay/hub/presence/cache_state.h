/* cache_state.h - the rows behind views.h.
 *
 *   cache_rows.c   find, make and drop rows
 *   cache_event.c  events of the watch into rows
 *   cache_start.c  a new state of a group replaces its old rows
 *   cache_away.c   devices without a session: grace, frozen, gone
 *   cache_presence.c  what relays report: freezes, activities, their ends
 *   cache_view.c   rows into Views
 *   cache_features.c  features of sessions
 *   cache_past.c   former holders
 *   cache_check.c  invariants
 *   views.c        open, hold, query
 *
 *   namespace --< group --< device --< session   (all but namespaces also
 *                   |         |                   in maps, by name or id)
 *                   |         '-- away: list, frozen, activity
 *                   |-- unsent: changes to send
 *                   '-- past: former holders, newest first
 */
#ifndef RELAY_HUB_PRESENCE_CACHE_STATE_H
#define RELAY_HUB_PRESENCE_CACHE_STATE_H

#include "host/growing.h"
#include "proto/list.h"
#include "relay/hub/presence/group_cache.h"

#define PART_DEVICES        128 /* per View */
#define CAPABILITIES_N      9
#define DEVICE_FEATURES_MAX 32
#define DEVICE_ALL                                                             \
    (PB__DEVICE_FIELD__DEVICE_PRESENCE | PB__DEVICE_FIELD__DEVICE_LEADER |     \
     PB__DEVICE_FIELD__DEVICE_TABS | PB__DEVICE_FIELD__DEVICE_ACTIVITY |       \
     PB__DEVICE_FIELD__DEVICE_CAPABILITIES)

/* A session's capabilities in 14 bytes, since there are many. `known` has bit
 * (1 << key) for each known one. */
struct cached_caps {
    uint32_t rtt_ms;
    uint32_t memory_mb;
    uint16_t cores;
    uint16_t known;
    uint8_t battery;
    int8_t priority;
    uint8_t kind;
    uint8_t network : 4;
    bool charging : 1;
    bool visible : 1;
    bool attached : 1; /* to a relay; not a capability, but there's room */
};

struct cached_session {
    struct cached_session *next; /* in its device's list */
    struct cached_session *before;
    struct cached_device *device;
    uint64_t id;
    uint64_t lease;
    struct cached_caps caps;
    uint32_t load; /* the last state that had it (cache_start.c) */
    bool lost;     /* attached, but its relay has reported the device as gone */
    char tab[];
};

struct cached_device {
    struct cached_device *next; /* in its group's list */
    struct cached_device *before;
    struct cached_group *group;
    struct cached_session *sessions;
    /* NULL: it has a session on a relay, and the log has all its presence */
    struct away *away;
    struct holder holder;
    uint64_t changed; /* revision of its last change */
    uint32_t sessions_n;
    uint32_t attached_n; /* without lost ones */
    uint32_t active_n;   /* attached and not hidden */
    uint8_t presence;    /* enum Presence; OFFLINE: not shown to clients */
    uint8_t mask;        /* changes to send; if not 0, it's in unsent.devices */
    char name[];
};

enum away_list {
    AWAY_NONE = 0,
    AWAY_LEAVING, /* shown unchanged until the grace ends */
    AWAY_CLOSED,  /* the same without a session, for a shorter time */
    AWAY_FROZEN,
    AWAY_GONE, /* OFFLINE without a session; kept for clients that reconnect */
    AWAY_LISTS,
};

enum ending {
    ENDING_FREEZE = 1,
    ENDING_ACTIVITY = 2,
    ENDING_KNOWN = 4, /* another relay lacks what this one knows */
};

struct away {
    struct cached_device *device;
    struct list_node in_endings; /* linked while `endings` isn't 0 */
    struct away *next;           /* in its list, ordered by when they are due */
    struct away *before;
    uint64_t until_ms; /* GONE: keep it at least until then */
    uint64_t number;   /* of the last presence */
    char *activity;    /* NULL: none */
    struct activity_order activity_order;
    struct activity_stamp activity_stamp;
    uint8_t list;
    uint8_t endings; /* bits of enum ending */
    bool frozen;
};

struct away_queue {
    struct away *first;
    struct away *last;
    uint32_t n;
};

/* A former holder of a group. */
struct past {
    struct past *before; /* the next older one of its group */
    struct list_node in_past;
    struct cached_group *group;
    uint64_t session;
    uint64_t epoch;
    char names[]; /* of the device, then of the tab */
};

/* A group's changes to send. It has none unless it's ready. */
struct unsent {
    uint64_t led; /* holders up to this revision were sent */
    uint32_t devices_n;
    uint32_t devices_max;
    bool leader; /* the holder changed */
    bool paused; /* changes wait for group_resume() or a new holder */
    struct list_node in_changed;    /* of its namespace, while it has changes */
    struct cached_device **devices; /* those with a mask */
};

enum group_phase {
    GROUP_UNKNOWN = 0, /* the watch's rows and events aren't for this row yet */
    GROUP_LOADS,
    GROUP_READY,
};

struct cached_group {
    struct namespace_view *ns;
    struct list_node in_namespace;
    struct list_node in_doubted;
    struct cached_device *devices;
    void *user;
    struct unsent unsent;
    struct past *past;
    struct holder holder;
    uint64_t number;
    uint64_t state_at; /* revision of its state; 0: it has none */
    uint64_t changed;  /* revision of the last change of holder or backup */
    uint64_t since;    /* cursors up to here need a whole View */
    /* cursors before this may have missed a holder that was dropped */
    uint64_t lost;
    uint64_t doubted_until_ms;
    uint32_t holds;
    uint32_t sessions_n;
    uint32_t frozen_n; /* devices in AWAY_FROZEN */
    uint32_t load;     /* counts its states */
    uint8_t phase;
    bool shared; /* a room (proto/room.h) */
    char name[];
};

struct namespace_view {
    struct namespace_view *next;
    struct group_cache *views;
    struct list groups;
    struct list changed; /* of struct unsent */
    struct list doubted; /* of groups, in the order of doubted_until_ms */
    uint64_t revision;   /* the last complete revision */
    bool open;           /* more events of the same revision follow */
    char name[NAME_BYTES_MAX + 1];
};

/* A View with the memory for everything in it. */
struct view_buffer {
    Pb__View view;
    Pb__GroupLeader leader;
    Pb__DeviceView devices[PART_DEVICES];
    Pb__DeviceView *device_list[PART_DEVICES];
    Pb__Capability capabilities[PART_DEVICES][CAPABILITIES_N];
    Pb__Capability *capability_lists[PART_DEVICES][CAPABILITIES_N];
    char *features[PART_DEVICES][DEVICE_FEATURES_MAX];
};

/* A map moves all its entries when it grows: for 0.1 s with a million, while no
 * tab is served. So rows are spread over many maps, which grow at different
 * times. */
#define MAPS_N 256

/* Mixes twice, or consecutive ids would fill all maps at the same pace. */
static inline uint32_t map_for(uint64_t key)
{
    key *= 0x9E3779B97F4A7C15u;
    key = (key ^ key >> 32) * 0x9E3779B97F4A7C15u;
    return (uint32_t)(key >> 32) % MAPS_N;
}

struct group_cache {
    struct group_cache_options options;
    uint64_t stream;
    uint64_t numbers; /* of the newest group */
    struct namespace_view *namespaces;
    struct map sessions[MAPS_N]; /* by id */
    struct map devices[MAPS_N];  /* by the hash of group and name */
    struct map groups[MAPS_N];
    /* by session, for those that have any: names with their NULs, then "" */
    struct map features[MAPS_N];
    uint32_t features_n;
    struct away_queue away[AWAY_LISTS];
    struct list endings; /* for group_cache_next_ending() */
    struct list past;    /* in the order in which they stopped */
    uint32_t past_n;
    uint64_t changes;
    uint64_t replays;
    uint64_t wholes;
    struct view_buffer room;
};

/* --- cache_rows.c --------------------------------------------------------- */
/* Returns zeroed memory, never NULL. */
void *group_cache_alloc(size_t n);
uint32_t rows_in(const struct map maps[MAPS_N]);
struct namespace_view *namespace_find(const struct group_cache *v,
                                      const char *name);
struct namespace_view *namespace_need(struct group_cache *v, const char *name);
struct cached_group *group_find(const struct namespace_view *ns,
                                const char *name);
struct cached_group *group_need(struct namespace_view *ns, const char *name);
struct cached_device *device_find(const struct cached_group *g,
                                  const char *name);
/* A new device is OFFLINE. */
struct cached_device *device_need(struct cached_group *g, const char *name);
void device_drop(struct cached_device *d);
struct cached_session *session_find(const struct group_cache *v, uint64_t id);
struct cached_session *session_make(struct cached_device *d, uint64_t id,
                                    const char *tab);
/* The session must be out of its device's counts. */
void session_drop(struct cached_session *s);
/* Drops the group with all its rows. */
void group_drop(struct cached_group *g);

/* Adds the session to its device's counts (by 1), or takes it out (-1). */
void session_tally(const struct cached_session *s, int by);

/* --- cache_event.c -------------------------------------------------------- */
void session_remove(struct cached_session *s, uint64_t revision,
                    uint64_t now_ms);
/* `device` is empty for the group's scope. */
void scope_put(struct cached_group *g, const char *device, struct holder h,
               uint64_t revision);

/* --- cache_start.c -------------------------------------------------------- */
/* The watch may miss events of the group from now on. */
void state_lose(struct cached_group *g);
void state_begin(struct cached_group *g);
void state_end(struct cached_group *g, const Pb__GroupMark *mark,
               uint64_t revision, uint64_t now_ms);
/* Other relays may show a device of which this one has no row, until its grace
 * ends there. So every cursor gets a whole View until doubts_end(). */
void group_doubt(struct cached_group *g, uint64_t now_ms);
/* No relay has given a cursor above `revision` so far. */
void doubts_end(struct namespace_view *ns, uint64_t revision, uint64_t now_ms);

/* --- cache_features.c ----------------------------------------------------- */
/* Replaces the session's features. True: they have changed. */
bool cached_features_set(struct cached_session *s, char *const *names,
                         size_t n);
/* Lists those of all the device's sessions, sorted, each once. `out` has room
 * for DEVICE_FEATURES_MAX. */
size_t cached_features_get(const struct cached_device *d, char **out);

/* --- cache_away.c --------------------------------------------------------- */
struct away *device_away(struct cached_device *d); /* allocated on first use */
/* Updates presence and list after a change of its sessions or state. */
void device_place(struct cached_device *d, uint64_t revision, uint64_t now_ms);
void away_leave(struct cached_device *d); /* leaves its list */
/* A session of the device is on a relay again, which ends its absence. */
void away_wake(struct cached_device *d, uint64_t now_ms);
/* The device has no session and its grace is over: hide it. */
void device_offline(struct cached_device *d, uint64_t now_ms);
/* Ends grace periods. Returns when the next one ends; UINT64_MAX: never. */
uint64_t away_tick(struct group_cache *v, uint64_t now_ms);
/* Forgets removed devices that no client needs, and the oldest ones beyond the
 * limit. */
void away_forget(struct group_cache *v, uint64_t now_ms);
/* Drops the group's former holders, and its devices without a session. */
void group_erase(struct cached_group *g, uint64_t revision);

/* --- cache_presence.c ----------------------------------------------------- */
/* Notes that the device's freeze or activity is over, if it has one. */
void presence_end(struct cached_device *d, enum ending what);
/* The same for an activity that has waited a grace period for a session. */
void presence_expire(struct cached_device *d, uint64_t now_ms);

/* --- cache_past.c --------------------------------------------------------- */
/* Records the group's current holder. Call it before the holder or its session
 * is dropped. */
void past_add(struct cached_group *g);
/* Returns the first former holder with a higher epoch; NULL: none. */
const struct past *past_after(const struct cached_group *g, uint64_t epoch);
void past_clear(struct cached_group *g);
/* The group's state is complete. Takes its former holders, and determines from
 * which cursor on none was missed. */
void past_begin(struct cached_group *g, const Pb__GroupMark *mark);

/* --- cache_view.c --------------------------------------------------------- */
/* Record a change to send. `revision` is 0 if the change isn't from the log. */
void device_changed(struct cached_device *d, uint32_t mask, uint64_t revision);
void group_changed(struct cached_group *g, uint64_t revision);
/* Sends the changes without a pause, because a device has a new holder. */
void group_hurry(struct cached_group *g);
/* Drop a row's changes to send. */
void device_unqueue(struct cached_device *d);
void group_unqueue(struct cached_group *g);

/* --- cache_caps.c --------------------------------------------------------- */
void caps_set(struct cached_caps *caps, Pb__Capability *const *all, size_t n);
size_t caps_get(const struct cached_caps *caps, Pb__Capability *out,
                Pb__Capability **out_list);
bool caps_hidden(const struct cached_caps *caps);
/* The session whose capabilities a device without a holder shows: attached if
 * possible, then visible, then the newest. The log alone decides, so all relays
 * agree. NULL: it has none. */
const struct cached_session *caps_stand_in(const struct cached_device *d);
bool caps_same(const struct cached_caps *x, const struct cached_caps *y);

#endif
