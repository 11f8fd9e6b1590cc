/* hub_room.h - the relay's part of each namespace, group and device. Its part
 * of a group is a *room*: the connections, tabs and limits of that group.
 *
 * The watch of a namespace has the groups of its rooms. An empty room stays for
 * a while, so a page that reloads finds the group's state. */
#ifndef RELAY_HUB_BASE_HUB_ROOM_H
#define RELAY_HUB_BASE_HUB_ROOM_H

#include "proto/list.h"
#include "proto/rate.h"
#include "relay/hub/base/hub_call.h"
#include "relay/views/views.h"

struct browser_conn;
struct tab;

struct hub_namespace {
    struct hub_namespace *next;
    uint64_t watch; /* its tag; 0: not watched */
    uint64_t retry_ms;
    uint64_t idle_ms; /* when its last room went */
    struct list rooms;
    bool synced; /* the watch runs, so an added group's state comes soon */
    char name[];
};

struct hub_room {
    struct view_group *group; /* a reference */
    struct hub_namespace *ns;
    struct list_node in_namespace;
    struct browser_conn *conns;
    struct user_calls calls[CALL_CLASSES - 1]; /* by class, without urgent */
    uint64_t writes_bytes;                     /* of its writers */
    /* revision of the last kept message that the watch has reported, or of the
     * group's state */
    uint64_t kept_at;
    struct recent_senders senders;
    uint64_t read_to; /* revision of the last read of kept messages */
    /* until then, presence changes are delayed, or an empty room stays */
    uint32_t timer;
    bool shared; /* its devices belong to several users (proto/room.h) */
    /* rate limit; an empty room stays until this has recovered */
    rate_mark paid;
    uint32_t conns_n;
    uint32_t reservations_n;
    uint32_t refs;
    bool reading[FEEDS]; /* a call for that feed is pending */
    bool greeted;        /* presence was exchanged with other relays */
};

struct hub_device {
    uint64_t hash;         /* of the room and the name */
    struct hub_room *room; /* a reference */
    struct tab *tabs;
    uint32_t left_n; /* of its tabs: those that aren't `wanted` */
    uint32_t conns_n;
    uint32_t timer;  /* without a connection: until it counts as gone */
    uint64_t number; /* of the last presence sent; 0: none */
    uint64_t posted; /* revision of the last message confirmed to its tabs */
    char *activity;  /* NULL: none */
    struct activity_order activity_order;
    struct activity_stamp activity_stamp;
    char *parent; /* of a slot or a member: the user's group; owned */
    bool frozen;
    bool gone; /* Views hide it, though it may still have sessions */
    char name[];
};

/* Views are numbered by the cluster's revisions. After a watch restarts, it
 * may be another cluster with other numbers. No View is sent until its id is
 * known. */
void hub_ask_cluster(struct hub *h);
void hub_namespace_watch(struct hub *h, struct hub_namespace *s);
/* Forgets the namespaces that were idle for long. Returns when the next one is
 * due. */
uint64_t hub_namespaces_trim(struct hub *h);

static inline void hub_room_hold(struct hub_room *r)
{
    ASSERT(r->refs > 0);
    r->refs++;
}

struct hub_room *hub_room_get(struct hub *h, const char *namespace_name,
                              const char *group);
/* NULL: no connection here belongs to that group. */
struct hub_room *hub_room_find(struct hub *h, const char *namespace_name,
                               const char *group);
void hub_room_drop(struct hub *h, struct hub_room *r);
/* Handles the timer of a room without references. */
void hub_room_expire(struct hub *h, struct hub_room *r);
void hub_room_free(struct hub *h, struct hub_room *r);
void hub_room_join(struct hub_room *r, struct browser_conn *c);
void hub_room_leave(struct browser_conn *c);
struct hub_device *hub_device_find(const struct hub *h,
                                   const struct hub_room *r, const char *name);
struct hub_device *hub_device_get(struct hub *h, struct hub_room *r,
                                  const char *name);
/* Frees the device if it has no tabs and no connections. */
void hub_device_trim(struct hub *h, struct hub_device *d);

#endif
