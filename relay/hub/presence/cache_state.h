/* cache_state.h - the data of the group cache, for the cache's own files. Read
 * group_cache.h first: it says what the cache promises, and defines View,
 * holder, cursor and tombstone.
 *
 * The cache has one struct, a *row*, for each namespace, group, device and
 * session that it knows. Each row owns the rows to its right:
 *
 *   namespace --< group --< device --< session
 *                   |         '-- status: absence, freeze, activity
 *                   |-- roles: the holders of its named roles
 *                   |-- unsent: the changes for the next View
 *                   '-- past: the group's past holders, newest first
 *
 * The files share these rows. Each file calls only files below it:
 *
 *   cache_check.c     asserts the invariants
 *   cache_view.c      turns rows into Views
 *   cache_event.c     applies what the cluster's watch reports
 *   cache_presence.c  applies what relays report; ends grace periods
 *   group_cache.c     opens the cache, counts references, answers queries
 *   cache_rows.c      creates, finds, links and frees rows
 *   cache_roles.c     stores a group's named roles
 *   cache_caps.c      stores a session's capabilities and features
 */
#ifndef RELAY_HUB_PRESENCE_CACHE_STATE_H
#define RELAY_HUB_PRESENCE_CACHE_STATE_H

#include <stdlib.h>

#include "relay/hub/presence/group_cache.h"
#include "util/growing.h"
#include "util/list.h"

/* A View has at most this many devices, so that it fits a fixed buffer. */
#define VIEW_DEVICES_MAX 128
/* The same for roles. With the longest names, they take 26 KB of a frame. */
#define VIEW_ROLES_MAX 64
/* The keys of enum baton_capability_key run from 1 to this number. */
#define CAPABILITIES_N 9
/* relay.proto promises this limit for DeviceView.features. */
#define DEVICE_FEATURES_MAX 32
/* The mask of all fields, for a client that doesn't know the device yet. */
#define DEVICE_ALL                                                             \
    (PB__DEVICE_FIELD__DEVICE_PRESENCE | PB__DEVICE_FIELD__DEVICE_LEADER |     \
     PB__DEVICE_FIELD__DEVICE_TABS | PB__DEVICE_FIELD__DEVICE_ACTIVITY |       \
     PB__DEVICE_FIELD__DEVICE_CAPABILITIES)

/* A session's capabilities, packed because a relay caches many sessions. */
struct cached_caps {
    uint32_t rtt_ms;
    uint32_t memory_mb;
    uint16_t cores;
    /* Bit (1 << key) is set for each capability that the session has
     * reported. */
    uint16_t known;
    uint8_t battery;
    int8_t priority;
    uint8_t kind;
    uint8_t network : 4;
    bool charging : 1;
    bool visible : 1;
    /* True if the session is attached to a relay's lease. This is no
     * capability, but here the bit costs no memory. */
    bool attached : 1;
};

/* A tab's session in the cluster. The tab may be connected to any relay. */
struct cached_session {
    struct cached_session *next; /* in its device's list */
    struct cached_session *prev;
    struct cached_device *device;
    uint64_t id;
    /* The lease identifies the relay that serves the tab. */
    uint64_t lease;
    struct cached_caps caps;
    /* The group's generation when the watch last reported this session. */
    uint32_t generation;
    /* True if the session's relay has reported the device as gone. The session
     * is still attached, but no longer keeps the device online. */
    bool reported_gone : 1;
    bool observer : 1;
    char tab[];
};

struct cached_device {
    struct cached_device *next; /* in its group's list */
    struct cached_device *prev;
    struct cached_group *group;
    struct cached_session *sessions;
    /* NULL in the common case: the device has an attached session, and no relay
     * has reported a presence for it. */
    struct device_status *status;
    /* The tab that leads this device. */
    struct holder holder;
    /* The revision of the device's last change. A client with an older cursor
     * needs all its fields again. */
    uint64_t changed;
    uint32_t sessions_n;
    /* Counts the attached sessions, without those that are reported gone. */
    uint32_t attached_n;
    /* Counts those of the attached sessions whose tabs aren't hidden. */
    uint32_t active_n;
    /* The Pb__Presence that Views show. Clients drop an OFFLINE device. */
    uint8_t presence;
    /* The Pb__DeviceField bits that changed since the last View. While any bit
     * is set, the device is in its group's unsent.devices. */
    uint8_t mask;
    char name[];
};

/* Why the cache keeps a device that has no attached session. Each kind has its
 * own duration and its own queue. */
enum absence {
    ABSENCE_NONE = 0,
    /* The device still has sessions, so its relay may be restarting. Views show
     * the device unchanged for leave_grace_ms. */
    ABSENCE_DETACHED,
    /* The last session has closed, perhaps for a reload of the page. Views show
     * the device unchanged for close_grace_ms. */
    ABSENCE_CLOSED,
    /* The browser has frozen the last tab. Views show FROZEN for frozen_ms. */
    ABSENCE_FROZEN,
    /* The device is OFFLINE and has no session. The row stays so that clients
     * that reconnect learn of the removal. */
    ABSENCE_TOMBSTONE,
    ABSENCE_KINDS,
};

/* The reasons why group_cache_next_ending() returns a device. */
enum ending {
    ENDING_FREEZE = 1,
    ENDING_ACTIVITY = 2,
    /* Another relay has sent an outdated presence, and needs the current
     * one. */
    ENDING_CORRECTION = 4,
};

/* The facts about a device that aren't in the cluster's log: the length of its
 * absence, and the relays' reports. It is allocated on demand. */
struct device_status {
    struct cached_device *device;
    /* Links the status into the cache's `endings` while its own `endings` isn't
     * 0. */
    struct list_node in_endings;
    /* The neighbours in the queue of its kind of absence. */
    struct device_status *next;
    struct device_status *prev;
    /* When the absence ends. A tombstone stays at least until then. */
    uint64_t until_ms;
    /* The highest number of a presence for this device; 0: none has come. */
    uint64_t number;
    /* The app's text about the device; owned. NULL stands for the empty
     * text. */
    char *activity;
    struct activity_order activity_order;
    struct activity_stamp activity_stamp;
    /* An enum absence. */
    uint8_t absence;
    /* The bits of enum ending that the hub hasn't fetched yet. */
    uint8_t endings;
    /* True if a relay has reported a freeze. Views show the freeze only while
     * the device has no attached session. */
    bool frozen;
};

/* The devices with one kind of absence, in the order of until_ms. */
struct absence_queue {
    struct device_status *first;
    struct device_status *last;
    uint32_t n;
};

/* A tab that has led the group, kept for clients that missed its epoch. */
struct past_holder {
    /* The previous holder of the same group. */
    struct past_holder *older;
    /* Links the holder into the cache's list over all groups, once sent. */
    struct list_node in_past;
    struct cached_group *group;
    uint64_t session;
    uint64_t epoch;
    /* The device's name and then the tab's, each with its NUL. They are copies,
     * because the session's row may be gone. */
    char names[];
};

struct cached_role {
    struct list_node in_held;
    struct list_node in_unsent;
    Pb__RoleView view; /* its texts are in `names` */
    char names[];
};

/* Each row is in `by_name`, and in one of the lists or both. */
struct cached_roles {
    struct map by_name;
    struct list held;
    /* The roles that have changed since the last View. */
    struct list unsent;
};

/* A group's changes that no View has carried yet. Only a ready group collects
 * changes. */
struct unsent {
    /* Views have carried all holders up to this revision. An epoch is the
     * revision of its grant, so the two can be compared. */
    uint64_t holders_sent_to;
    uint32_t devices_n;
    uint32_t devices_max;
    /* True if the group's holder or backup has changed. */
    bool leader;
    /* While true, changes of devices wait for group_resume() or a new
     * holder. */
    bool paused;
    /* Links the group into its namespace's `changed` while a View is due. */
    struct list_node in_changed;
    /* The devices_n devices whose mask isn't 0, with space for devices_max. */
    struct cached_device **devices;
};

enum group_phase {
    /* The watch hasn't begun to send the group's state. Anything that it
     * reports still belongs to an earlier addition of the group, and is
     * ignored. */
    GROUP_UNKNOWN = 0,
    /* The watch is sending the group's sessions and holders. */
    GROUP_LOADING,
    /* The state is complete, and events keep it current. */
    GROUP_READY,
};

struct cached_group {
    struct cached_namespace *ns;
    struct list_node in_namespace;
    /* Linked while every cursor gets a whole View (whole_only_begin). */
    struct list_node in_whole_only;
    struct cached_device *devices;
    /* The hub's object for this group. The cache never looks into it. */
    void *context;
    struct unsent unsent;
    struct past_holder *past;
    /* NULL if the group has had no role since its state was loaded. */
    struct cached_roles *roles;
    struct holder holder;
    /* Tells this row from earlier rows of the same group. The watch repeats the
     * number in the GroupMark messages that it sends before and after the
     * group's state. */
    uint64_t number;
    /* The revision of the loaded state; 0 until the state is complete. */
    uint64_t state_at;
    /* The revision at which the holder or the backup last changed. */
    uint64_t changed;
    /* A cursor up to this revision gets a whole View, because its client may
     * show devices of which the cache has no tombstone. */
    uint64_t whole_up_to;
    /* The cache knows all holders after this revision. A client with an older
     * cursor may have missed a holder for good. */
    uint64_t recoverable_from;
    uint64_t whole_only_until_ms;
    /* Counts the references from group_hold(). */
    uint32_t refs;
    uint32_t sessions_n;
    /* Counts the devices in ABSENCE_FROZEN, which frozen_max limits. */
    uint32_t frozen_n;
    /* Rises whenever the watch begins to send the state. A session that has an
     * older generation at the end was closed while the watch was down. */
    uint32_t generation;
    /* An enum group_phase. */
    uint8_t phase;
    /* True if the devices belong to several users (domain/room.h). */
    bool is_room;
    char name[];
};

struct cached_namespace {
    struct cached_namespace *next;
    struct group_cache *cache;
    struct list groups;
    /* The groups for which a View is due, linked by unsent.in_changed. */
    struct list changed;
    /* The groups that give only whole Views, ordered by whole_only_until_ms. */
    struct list whole_only;
    /* The watch has reported all events up to this revision. */
    uint64_t revision;
    /* True while more events of one revision follow. The changes wait
     * meanwhile, so that no View shows half of a revision. */
    bool mid_revision;
    char name[NAME_BYTES_MAX + 1];
};

/* A View with the memory for everything in it. */
struct view_buffer {
    Pb__View view;
    Pb__GroupLeader leader;
    Pb__DeviceView devices[VIEW_DEVICES_MAX];
    Pb__DeviceView *device_list[VIEW_DEVICES_MAX];
    Pb__Capability capabilities[VIEW_DEVICES_MAX][CAPABILITIES_N];
    Pb__Capability *capability_lists[VIEW_DEVICES_MAX][CAPABILITIES_N];
    char *features[VIEW_DEVICES_MAX][DEVICE_FEATURES_MAX];
    /* Copies, because a vacant role's row ends when it enters a View. */
    struct shown_role {
        Pb__RoleView view;
        char name[NAME_BYTES_MAX + 1];
        char device[NAME_BYTES_MAX + 1];
        char tab[NAME_BYTES_MAX + 1];
    } roles[VIEW_ROLES_MAX];
    Pb__RoleView *role_list[VIEW_ROLES_MAX];
};

/* A map moves all its entries when it grows: for 0.1 s with a million, while no
 * tab is served. So rows are spread over many maps, which grow at different
 * times. */
#define MAPS_N 256

/* Chooses the map for a key. It mixes twice, or consecutive ids would fill all
 * maps at the same pace. */
static inline uint32_t map_for(uint64_t key)
{
    key *= 0x9E3779B97F4A7C15u;
    key = (key ^ key >> 32) * 0x9E3779B97F4A7C15u;
    return (uint32_t)(key >> 32) % MAPS_N;
}

struct group_cache {
    struct group_cache_options options;
    /* The id of the cluster whose revisions the cursors count. */
    uint64_t stream;
    /* The cached_group.number of the newest group. */
    uint64_t last_group_number;
    struct cached_namespace *namespaces;
    /* These maps find a session by its id, and a device or group by a hash of
     * its parent row and its name. */
    struct map sessions[MAPS_N];
    struct map devices[MAPS_N];
    struct map groups[MAPS_N];
    /* Finds the features of a session by its id. A value holds the names, each
     * with its NUL, and then an empty name. Few sessions have features, so a
     * field in every row would waste memory. */
    struct map features[MAPS_N];
    uint32_t features_n;
    struct absence_queue absent[ABSENCE_KINDS];
    /* The device_status structs that wait for group_cache_next_ending(). */
    struct list endings;
    /* The past holders of all groups, in the order in which past_max evicts
     * them. */
    struct list past;
    uint32_t past_n;
    /* These three counters are for group_cache_count(). */
    uint64_t changes;
    uint64_t replays;
    uint64_t wholes;
    /* Holds the View that the cache returned last. */
    struct view_buffer buffer;
};

/* Returns zeroed memory, never NULL. */
static inline void *group_cache_alloc(size_t n)
{
    void *at = calloc(1, n);
    ASSERT(at != NULL);
    return at;
}

/* --- cache_caps.c --------------------------------------------------------- */
/* Replaces all capabilities, and keeps `attached`. */
void caps_set(struct cached_caps *caps, Pb__Capability *const *all, size_t n);
/* Writes the known capabilities to `out` and pointers to them to `out_list`, as
 * protobuf-c needs them. Returns their number, at most CAPABILITIES_N. */
size_t caps_get(const struct cached_caps *caps, Pb__Capability *out,
                Pb__Capability **out_list);
/* A tab that hasn't reported its visibility counts as visible. */
bool caps_hidden(const struct cached_caps *caps);
bool caps_same(const struct cached_caps *x, const struct cached_caps *y);
/* Returns the session whose capabilities a device without a holder shows:
 * attached if possible, then visible, then the newest. The log alone decides,
 * so all relays agree. NULL: the device has no session. */
const struct cached_session *
caps_fallback_session(const struct cached_device *d);
/* Replaces the session's features. Returns true if they have changed. */
bool cached_features_set(struct cached_session *s, char *const *names,
                         size_t n);
/* Lists the features of all the device's sessions, sorted and each once. `out`
 * needs space for DEVICE_FEATURES_MAX. Returns their number. */
size_t cached_features_get(const struct cached_device *d, char **out);

/* --- cache_roles.c -------------------------------------------------------- */
/* Sets the holder of the contender's role. With epoch 0, the role is vacant. */
void roles_put(struct cached_group *g, const Pb__Contender *c, uint64_t epoch);
/* Frees all roles, without a View. */
void roles_clear(struct cached_group *g);
/* Returns the oldest change that no View has carried; NULL: none. It lasts
 * until roles_mark_sent() discards it. */
const Pb__RoleView *roles_first_unsent(const struct cached_group *g);
void roles_mark_sent(struct cached_group *g);
/* Discards all recorded changes. */
void roles_unqueue(struct cached_group *g);

/* --- cache_rows.c --------------------------------------------------------- */
uint32_t rows_in(const struct map maps[MAPS_N]);
/* For an unknown row, x_find() returns NULL, and x_ensure() creates the row. */
struct cached_namespace *namespace_find(const struct group_cache *cache,
                                        const char *name);
struct cached_namespace *namespace_ensure(struct group_cache *cache,
                                          const char *name);
struct cached_group *group_find(const struct cached_namespace *ns,
                                const char *name);
struct cached_group *group_ensure(struct cached_namespace *ns,
                                  const char *name);
/* Frees the group with all its rows. */
void group_drop(struct cached_group *g);
/* Applies the erasure of a user or room: drops the group's past holders and its
 * devices without a session, so that no later View names them. */
void group_erase(struct cached_group *g, uint64_t revision);
struct cached_device *device_find(const struct cached_group *g,
                                  const char *name);
/* A new device is OFFLINE. */
struct cached_device *device_ensure(struct cached_group *g, const char *name);
void device_drop(struct cached_device *d);
struct cached_session *session_find(const struct group_cache *cache,
                                    uint64_t id);
struct cached_session *session_make(struct cached_device *d, uint64_t id,
                                    const char *tab);
/* If the device stays, call session_tally(s, -1) first. */
void session_drop(struct cached_session *s);
/* Adds the session to its device's attached_n and active_n (`by` is 1), or
 * takes it out (-1). Surround each change of a session with both. */
void session_tally(const struct cached_session *s, int by);

/* Returns d->status, which it allocates on first use. */
struct device_status *device_status_get(struct cached_device *d);
/* Moves the device into the queue for `absence`. A device that is there already
 * keeps its deadline. */
void absence_begin(struct cached_device *d, enum absence absence,
                   uint64_t now_ms);
/* Takes the device out of its queue, if it is in any. */
void absence_end(struct cached_device *d);

/* Returns the Pb__DeviceField bits of `mask` that the group's clients may
 * see. */
uint32_t device_visible_fields(const struct cached_device *d, uint32_t mask);
/* Records changed fields for the next View. `revision` is 0 if the change isn't
 * from the log. */
void device_changed(struct cached_device *d, uint32_t mask, uint64_t revision);
/* Records a change of the group's holder or backup, which no pause delays. */
void group_changed(struct cached_group *g, uint64_t revision);
/* Like roles_put(), and makes a View due, which no pause delays. */
void role_changed(struct cached_group *g, const Pb__Contender *c,
                  uint64_t epoch);
/* Makes a View of the recorded changes due, even during a pause, unless the
 * group is a room. */
void group_flush(struct cached_group *g);
/* These two discard a row's recorded changes. */
void device_unqueue(struct cached_device *d);
void group_unqueue(struct cached_group *g);

/* Records the group's current holder as a past holder. Call it before the
 * holder is replaced or its session is dropped. */
void past_add(struct cached_group *g);
/* Returns the oldest past holder with a higher epoch; NULL: none. */
const struct past_holder *past_after(const struct cached_group *g,
                                     uint64_t epoch);
/* Lets past_max evict the holders that a View has shown. It spares the others,
 * because connected clients would miss them without notice. */
void past_release_sent(struct cached_group *g);
void past_clear(struct cached_group *g);
/* Takes the past holders that come with the end of the group's state, and sets
 * recoverable_from. */
void past_begin(struct cached_group *g, const Pb__GroupMark *mark);

/* Gives every cursor a whole View for a while. Other relays may still show a
 * device of which this cache has no row, until its grace period ends there.
 * Only a whole View removes that device from a client that comes from such a
 * relay. */
void whole_only_begin(struct cached_group *g, uint64_t now_ms);
/* Ends the period of whole_only_begin() for each group whose deadline has
 * passed. Cursors up to `revision` may date from that period, so they still get
 * whole Views. */
void whole_only_expire(struct cached_namespace *ns, uint64_t revision,
                       uint64_t now_ms);

/* --- cache_presence.c ----------------------------------------------------- */
/* Derives the device's presence and absence from its sessions and its freeze.
 * Call it after each change of these. */
void device_update_presence(struct cached_device *d, uint64_t revision,
                            uint64_t now_ms);
/* Notes that a session of the device has attached, which ends a freeze. */
void device_attached(struct cached_device *d, uint64_t now_ms);
/* Frees the oldest tombstones beyond gone_max. */
void tombstones_trim(struct group_cache *cache, uint64_t now_ms);

#endif
