/* hub_state.h - the hub's objects, for its own files alone.
 *
 *   namespace <- room (group) <- device <- tab -> connection -> outbox
 *                                           '---> session of the cluster
 *
 * A tab outlives its connection. Its client may reconnect within a few seconds,
 * here or at another relay, and keeps session, roles and epochs. A tab that
 * left stays until its session is closed for certain. Rooms count references; a
 * device lives while it has tabs or connections.
 *
 * Each tab gets a session of the cluster: a new one, or the one it had before.
 * While the cluster doesn't answer, the hub tells its clients (Cluster.stale)
 * and retries with one probe at a time. A session that opens after its tab has
 * left is closed again. A tab that stops echoing pings loses its session.
 *
 * Invariants (hub_check): `sessions` has each tab whose session we hold. A tab
 * waits for at most one call. No tab gets a right to lead that lasts beyond the
 * relay's lease, or beyond the time when the relay would close its session. */
#ifndef RELAY_HUB_HUB_STATE_H
#define RELAY_HUB_HUB_STATE_H

#include "host/growing.h"
#include "proto/backoff.h"
#include "proto/feature.h"
#include "proto/list.h"
#include "proto/rate.h"
#include "relay/common/resource.h"
#include "relay/hub/hub_call.h"
#include "relay/hub/messages/hub_messages.h"
#include "relay/hub/presence/group_cache.h"
#include "relay/hub/presence/hub_presence.h"
#include "relay/hub/rooms/hub_member.h"
#include "relay/hub/sessions/hub_lead.h"
#include "relay/hub/sessions/hub_owner.h"
#include "relay/hub/sessions/hub_sessions.h"
#include "relay/hub/state/hub_shared.h"

#define HUB_PINGS 2
/* JavaScript's numbers have this many bits */
#define HUB_ID_BITS 53
/* the precision of hub_right(): smaller changes are rounding */
#define RIGHT_STEP_MS 10

enum hub_timer { /* the type of object that has the timer */
    HUB_TIMER_CONN,
    HUB_TIMER_TAB,
    HUB_TIMER_CALL,
    HUB_TIMER_RESERVATION,
    HUB_TIMER_GROUP,
    HUB_TIMER_DEVICE
};

struct browser_conn {
    struct hub_group *group; /* NULL before the hello */
    struct browser_conn *group_next;
    /* the pointer to this connection in the room's list */
    struct browser_conn **group_at;
    struct hub_device *device;
    /* the client's own form of the device's name, if it differs; else NULL */
    char *spelling;
    struct tab *tabs;
    struct outbox *out;
    struct share_hold direct_bytes; /* held from its first direct message on */
    uint32_t timer;
    uint64_t heard_ms;           /* time of the last TabEcho for any tab */
    uint64_t ping_ms[HUB_PINGS]; /* [n % HUB_PINGS]: when ping n was sent */
    uint64_t next_ping_ms;
    uint64_t token_until_ms; /* UINT64_MAX: never */
    uint64_t key;            /* key that signed the token; 0: withdrawn */
    uint64_t stream;         /* cursor of the newest View: its stream */
    uint64_t revision;
    uint64_t read; /* newest revision written to the socket */
    /* cursor in the hello; holders up to it were reported on an earlier
     * connection */
    uint64_t seen;
    rate_mark paid; /* messages */
    char *why;
    struct deferred_message *deferred; /* oldest first */
    struct conn_owner owner;
    struct conn_activity activity;
    struct conn_order order;
    struct kept_cursor kept;
    struct map_cursor *map; /* NULL: not subscribed */
    struct writer *writer;  /* NULL: no write waits */
    union {
        struct memberships *rooms; /* NULL: none */
        struct membership *member; /* if `is_member` */
    };
    uint32_t id;
    uint32_t serial; /* tells it apart from earlier users of `id` */
    uint32_t pings;
    uint32_t echoes;
    uint32_t scopes;
    uint16_t features; /* enum Feature, of its hello */
    uint16_t tabs_n;
    uint16_t slots_n; /* the contenders among its tabs */
    uint16_t closing; /* Pb__CloseCode */
    bool ready;
    bool is_member;   /* an inner connection (hub_member.h) */
    bool only_leaves; /* see hub_only_leaves() */
    bool has_view;    /* it has had a full View, so changes may follow */
};

struct hub {
    struct hub_options o;
    char *label;
    /* a margin between the end of a right and the next holder's start */
    uint64_t grace_ms;
    struct group_cache *cache;
    uint64_t now_ms;
    int64_t wall_offset_ms; /* wall clock in Unix ms, minus now_ms */
    bool wall_known;

    struct browser_conn **conns; /* by id */
    uint32_t *free_ids;
    uint32_t free_n;
    uint32_t conns_n; /* without the inner ones */
    hub_conn ids_n;   /* no connection has a higher id */
    uint32_t serial;
    /* queue of ids in [ready_at .. ready_n); skip those that aren't `ready` any
     * more */
    hub_conn *ready;
    uint32_t ready_at;
    uint32_t ready_n;
    uint32_t ready_size;
    struct resource direct_bytes; /* of the direct messages in all queues */

    hub_conn catch_up_next; /* the next id that show_more() visits; 0: none */

    struct hub_namespace *namespaces;
    uint32_t idle_groups_n; /* those without references */
    struct map devices;     /* by hash */
    struct map watches;     /* namespaces by tag */
    /* thumbprints by connection, since most connections have none; owned */
    struct map device_keys;
    /* id of the cluster that numbers the Views' revisions; 0: unknown */
    uint64_t cluster;
    uint64_t cluster_call; /* tag of the call that asks for it; 0: none */
    struct heap timers;

    struct map calls; /* pending ones, by tag */
    struct class_calls classes[CALL_CLASSES];
    struct user_calls urgent;
    bool wants_turn;
    uint64_t tag;
    uint32_t failures; /* in a row */
    /* after failures: earliest time of the next call for a session */
    uint64_t probe_ms;

    uint64_t right_until_ms; /* of the lease */
    uint64_t answered_ms;    /* last sign that the cluster answers */
    uint64_t failed_ms;      /* last call without an answer */
    uint64_t watch_age_ms;   /* see hub_watch_age() */
    uint64_t drain_ms;       /* 0: not draining */
    bool stale;
    /* The first and last time of a series in which the lease's right was too
     * short for tabs; 0: none. */
    uint64_t short_first_ms;
    uint64_t short_last_ms;
    /* while stale or slow: when to send clients to other relays */
    uint64_t elsewhere_ms;

    uint64_t lease; /* 0: none */

    struct hub_sessions sessions;
    struct hub_messages messages;
    struct hub_shared shared;
    struct hub_presence presence;
    struct hub_rooms rooms;

    struct correlation correlation; /* of the current frame or answer */
    /* backs the pointers in the last call or frame given out */
    struct pending_call *shown;
    struct packet *packet;
    struct arena arena;
    uint8_t *arena_memory;
    uint64_t random; /* counts the ids drawn */
    char text[256];  /* scratch: the message of a refusal */
    struct hub_counts counts;
};

#endif
