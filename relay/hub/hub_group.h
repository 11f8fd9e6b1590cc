/* hub_group.h - the hub's objects for the namespaces, groups and devices that
 * it serves. A *group* is the devices of one user, or of one room.
 *
 * These objects hold what is local to this relay: connections, tabs, queues and
 * limits. The group cache (presence/group_cache.h) holds what the cluster says
 * about the same group, including its tabs at other relays.
 *
 * Each namespace has one *watch*, a stream of the cluster's events about the
 * groups that the hub has added to it. A group without references is *idle*. It
 * stays in the watch for a while, so that a page that reloads finds the group's
 * state at once. */
#ifndef RELAY_HUB_HUB_GROUP_H
#define RELAY_HUB_HUB_GROUP_H

#include "relay/hub/hub_call.h"
#include "relay/hub/messages/hub_messages.h"
#include "relay/hub/presence/group_cache.h"
#include "util/list.h"
#include "util/rate.h"

struct browser_conn;
struct tab;

struct hub_namespace {
    struct hub_namespace *next;
    /* The tag of the namespace's watch. After the watch has failed, this is 0
     * until the hub starts a new watch at retry_ms. */
    uint64_t watch;
    uint64_t retry_ms;
    /* When a group of the namespace was last freed. An empty namespace expires
     * some time later. */
    uint64_t idle_ms;
    struct list groups;
    struct pipeline_limits pipelines;
    /* True while the watch runs, so that an added group's state will come
     * soon. */
    bool synced;
    char name[];
};

struct hub_group {
    /* A reference to the same group in the cache, which also stores its
     * name. */
    struct cached_group *cached;
    struct hub_namespace *ns;
    struct list_node in_namespace;
    /* The group's conns_n connections, linked by group_next. */
    struct browser_conn *conns;
    /* The group's queues of calls, by call_class - 1: urgent calls wait in the
     * hub. */
    struct user_calls calls[CALL_CLASSES - 1];
    /* The size of the group's waiting writes, which hub_writes.c limits. */
    uint32_t writes_bytes;
    /* The size of its kept messages in flight, which hub_order.c limits. */
    uint32_t burst_bytes;
    /* The watch knows of no kept message (one that the cluster stores) after
     * this revision. It is the revision of the last reported message, or the
     * revision at which the group's state was loaded. */
    uint64_t newest_kept;
    /* With newest_kept and kept_read_to, this lets hub_copies.c judge whether
     * an early copy would overtake a kept message. An *early copy* goes
     * straight to connected tabs, before the cluster has stored the message. */
    struct recent_senders senders;
    /* The cluster's revision at the last read of the group's kept messages. */
    uint64_t kept_read_to;
    /* In an idle group, this timer ends the group. Otherwise it ends the pause
     * between two Views (hub_view.c). */
    uint32_t timer;
    /* True if the devices belong to several users (rooms/hub_member.h). */
    bool is_room;
    /* The state of the user's or room's rate limit. An idle group stays until
     * the limit has recovered, or reconnecting would reset it. */
    rate_mark rate;
    uint32_t conns_n;
    /* Counts the reserved keys (hub_reserve.c), which keep an idle group
     * watched. */
    uint32_t reservations_n;
    /* Counts the connections, devices, calls and other objects that point
     * here. */
    uint32_t refs;
    /* True while a catch-up read of that kind is pending. Such a read fetches
     * new keys or kept messages for all the group's connections. */
    bool reading[CATCHUP_KINDS];
    /* True once this relay has sent the group's other relays its presence and
     * asked for theirs. It is cleared whenever this relay may miss presence
     * reports. */
    bool presence_exchanged;
};

/* A device with tabs or connections at this relay. Its activity, `frozen` and
 * `gone` are what this relay reports about it (presence/hub_presence.h). */
struct hub_device {
    /* The key in hub.devices, computed from the group and the name. */
    uint64_t hash;
    /* The device has a reference to its group. */
    struct hub_group *group;
    struct tab *tabs;
    /* Counts the tabs that have left, and only wait for their sessions to
     * close. */
    uint32_t left_n;
    uint32_t conns_n;
    /* Starts when the last tab loses its connection. At its end, the device is
     * gone. */
    uint32_t timer;
    /* The number of the last presence that this relay published; 0: none. */
    uint64_t number;
    /* The revision of the last kept message that was confirmed to the device's
     * tabs. Early copies of later messages must not overtake that message. */
    uint64_t confirmed_revision;
    /* The app's text about the device, as last published here; owned. NULL:
     * none. */
    char *activity;
    struct activity_order activity_order;
    struct activity_stamp activity_stamp;
    /* If the group serves a slot (a named election, TabOpen.slot) or is a room,
     * this names the slot's user or room, or the member's own group. Erasing
     * that group also ends these sessions. Owned; else NULL. */
    char *parent;
    /* True if the last tab left because the browser froze it. */
    bool frozen;
    /* True if Views should hide the device, though its sessions may still wait
     * for its return. */
    bool gone;
    char name[];
};

/* Asks for the cluster's id, and stops all Views (the frames that show a group
 * to clients) until the answer comes. After a watch restarts, it may reach
 * another cluster, whose revisions don't continue the revisions that clients
 * have seen. */
void hub_ask_cluster(struct hub *h);
/* Starts the namespace's watch, and adds all its groups. */
void hub_namespace_watch(struct hub *h, struct hub_namespace *ns);
/* Frees the namespaces that have long been empty. Returns when to call
 * again. */
uint64_t hub_namespaces_trim(struct hub *h);

/* Adds a reference to a group that isn't idle. */
static inline void hub_group_hold(struct hub_group *g)
{
    ASSERT(g->refs > 0);
    g->refs++;
}

/* Finds or creates the group, and adds a reference. */
struct hub_group *hub_group_get(struct hub *h, const char *namespace_name,
                                const char *group);
/* Adds no reference. NULL: the group is unknown or idle. */
struct hub_group *hub_group_find(struct hub *h, const char *namespace_name,
                                 const char *group);
/* Releases a reference. After the last, the group is idle until its timer
 * ends. */
void hub_group_drop(struct hub *h, struct hub_group *g);
/* Handles the timer of an idle group, which usually frees the group. */
void hub_group_expire(struct hub *h, struct hub_group *g);
void hub_group_free(struct hub *h, struct hub_group *g);
/* These two link and unlink a connection. The caller handles the reference. */
void hub_group_join(struct hub_group *g, struct browser_conn *c);
void hub_group_leave(struct browser_conn *c);
struct hub_device *hub_device_find(const struct hub *h,
                                   const struct hub_group *g, const char *name);
/* Finds or creates the device. */
struct hub_device *hub_device_get(struct hub *h, struct hub_group *g,
                                  const char *name);
/* Frees the device if it has no tabs and no connections. */
void hub_device_trim(struct hub *h, struct hub_device *d);

#endif
