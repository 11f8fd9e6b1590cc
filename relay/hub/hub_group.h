/* hub_group.h - the relay's part of each namespace, group and device. Its part
 * of a group is a *room*: the connections, tabs and limits of that group.
 *
 * The watch of a namespace has the groups of its rooms. An empty room stays for
 * a while, so a page that reloads finds the group's state. */
#ifndef RELAY_HUB_HUB_GROUP_H
#define RELAY_HUB_HUB_GROUP_H

#include "proto/list.h"
#include "proto/rate.h"
#include "relay/hub/hub_call.h"
#include "relay/hub/messages/hub_messages.h"
#include "relay/hub/presence/group_cache.h"

struct browser_conn;
struct tab;

struct hub_namespace {
    struct hub_namespace *next;
    uint64_t watch; /* its tag; 0: not watched */
    uint64_t retry_ms;
    uint64_t idle_ms; /* when its last room went */
    struct list groups;
    bool synced; /* the watch runs, so an added group's state comes soon */
    char name[];
};

struct hub_group {
    struct cached_group *cached; /* a reference */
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
    bool is_room; /* its devices belong to several users (proto/room.h) */
    /* rate limit; an empty room stays until this has recovered */
    rate_mark paid;
    uint32_t conns_n;
    uint32_t reservations_n;
    uint32_t refs;
    bool reading[CATCHUP_KINDS]; /* a call for that feed is pending */
    bool presence_exchanged;     /* presence was exchanged with other relays */
};

struct hub_device {
    uint64_t hash;           /* of the room and the name */
    struct hub_group *group; /* a reference */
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

static inline void hub_group_hold(struct hub_group *g)
{
    ASSERT(g->refs > 0);
    g->refs++;
}

struct hub_group *hub_group_get(struct hub *h, const char *namespace_name,
                                const char *group);
/* NULL: no connection here belongs to that group. */
struct hub_group *hub_group_find(struct hub *h, const char *namespace_name,
                                 const char *group);
void hub_group_drop(struct hub *h, struct hub_group *g);
/* Handles the timer of a room without references. */
void hub_group_expire(struct hub *h, struct hub_group *g);
void hub_group_free(struct hub *h, struct hub_group *g);
void hub_group_join(struct hub_group *g, struct browser_conn *c);
void hub_group_leave(struct browser_conn *c);
struct hub_device *hub_device_find(const struct hub *h,
                                   const struct hub_group *g, const char *name);
struct hub_device *hub_device_get(struct hub *h, struct hub_group *g,
                                  const char *name);
/* Frees the device if it has no tabs and no connections. */
void hub_device_trim(struct hub *h, struct hub_device *d);

#endif
