/* hub_state.h - the hub and its connections, for the files in relay/hub/. hub.h
 * has a map of these files. Each arrow here is a pointer:
 *
 *   namespace <- group <- device <- tab -> connection -> outbox
 *                                    '---> session of the cluster
 *
 * A tab (sessions/hub_tab.h) outlives its connection. Its client may reconnect
 * within a few seconds, here or at another relay, and keeps session, roles and
 * epochs. A tab that left stays until its session is closed for certain. A
 * device lives while it has tabs or connections, and a group counts its
 * references (hub_group.h).
 *
 * All sessions of a relay depend on one *lease*, which libbaton renews at the
 * cluster. No tab gets a right to lead that lasts beyond that lease, or beyond
 * the time when the relay would close the tab's session.
 *
 * A feature's header defines the feature's part of these structs. Times are on
 * the clock of `now_ms`. A field named `timer` is the object's position in
 * hub.timers, or 0 while no timer runs. */
#ifndef RELAY_HUB_HUB_STATE_H
#define RELAY_HUB_HUB_STATE_H

#include "domain/feature.h"
#include "relay/common/resource.h"
#include "relay/hub/hub_call.h"
#include "relay/hub/hub_queue.h"
#include "relay/hub/messages/hub_messages.h"
#include "relay/hub/presence/group_cache.h"
#include "relay/hub/presence/hub_presence.h"
#include "relay/hub/rooms/hub_member.h"
#include "relay/hub/sessions/hub_lead.h"
#include "relay/hub/sessions/hub_owner.h"
#include "relay/hub/sessions/hub_sessions.h"
#include "relay/hub/state/hub_shared.h"
#include "util/backoff.h"
#include "util/growing.h"
#include "util/list.h"
#include "util/rate.h"

/* A connection remembers when it sent this many pings, since several are under
 * way on a slow link. */
#define HUB_PINGS 16
/* An id for clients has at most the bits that a JavaScript number holds
 * exactly. */
#define HUB_ID_BITS 53
/* The precision of hub_right(): smaller changes come from rounding. */
#define RIGHT_STEP_MS 10

/* Says which type of object contains the `timer` of an item in hub.timers. */
enum hub_timer {
    HUB_TIMER_CONN,
    HUB_TIMER_TAB,
    HUB_TIMER_CALL,
    HUB_TIMER_RESERVATION,
    HUB_TIMER_GROUP,
    HUB_TIMER_DEVICE
};

/* The connection of one device, which carries the frames of its tabs. A
 * membership in a room is a further, *inner* connection
 * (rooms/hub_member.h). */
struct browser_conn {
    /* The connection has a reference to its group. Both `group` and `device`
     * are NULL until the hello is accepted. */
    struct hub_group *group;
    struct browser_conn *group_next;
    /* Points to the link that leads to this connection in the group's list, so
     * that leaving needs no search. */
    struct browser_conn **group_at;
    struct hub_device *device;
    /* The device's name as the client wrote it, if that isn't the canonical
     * form; else NULL. Frames to this client use this spelling. Owned. */
    char *spelling;
    struct tab *tabs;
    /* The frames that wait for the edge; NULL while there are none. */
    struct outbox *out;
    /* Counts the queued direct messages against the user's share of
     * hub.direct_bytes. */
    struct share_hold direct_bytes;
    /* Runs until the next deadline (hub_conn_due), unless the connection is
     * closing. */
    uint32_t timer;
    /* When the last TabEcho came, or the connection began. */
    uint64_t heard_ms;
    /* The low bits of the times of the last pings; see hub_ping_sent_ms(). */
    uint32_t ping_times[HUB_PINGS];
    struct latency latency;
    uint64_t next_ping_ms;
    /* The hub closes the connection at this time, unless a new token comes.
     * UINT64_MAX: never. */
    uint64_t token_until_ms;
    /* Identifies the key that signed the token; 0 after that key was
     * withdrawn. */
    uint64_t signing_key;
    /* `stream` and `revision` (a cluster's id, and a position in its log) are
     * the client's *cursor*, from which it would resume, once it has received
     * all Views that are queued for it. */
    uint64_t stream;
    uint64_t revision;
    /* The revision of the newest View that the edge has taken. The cursor falls
     * back to it when queued Views are dropped. */
    uint64_t written_revision;
    /* The client knows the group's holders (its leading tabs) up to this
     * revision, perhaps from a relay that is ahead of this relay. The client
     * must not get those holders twice. */
    uint64_t holders_seen_to;
    /* The state of the connection's rate limit, messages_per_second. */
    rate_mark rate;
    /* The sentence that goes with `closing`; owned. */
    char *close_reason;
    /* Messages that can't be routed yet, oldest first (hub_deferred.c). */
    struct deferred_message *deferred;
    /* The next six fields belong to the features that define their types. */
    struct conn_owner owner;
    struct conn_activity activity;
    struct conn_order order;
    struct kept_cursor kept;
    struct map_cursor *map;     /* NULL: not subscribed to shared state */
    struct write_queue *writes; /* NULL: no write waits */
    union {
        /* An outer connection's memberships; NULL if it has needed none. */
        struct memberships *rooms;
        /* The membership that an inner connection serves, if `is_member`. */
        struct membership *member;
    };
    /* The hub_conn by which the edge names the connection. Ids are reused. */
    uint32_t id;
    /* Tells the connection from earlier users of its id, so that a late answer
     * can't reach the wrong client. */
    uint32_t serial;
    /* These two count the Pings sent and the TabEchoes received. */
    uint32_t pings;
    uint32_t echoes;
    uint32_t echoed; /* the newest ping that any tab has answered */
    /* The TOKEN_SCOPE_* bits, which say what the client may do. */
    uint32_t scopes;
    /* The Pb__Feature bits that both the client and this relay know. */
    uint16_t features;
    uint16_t tabs_n;
    /* This many of the tabs_n tabs are *contenders*: extra sessions by which a
     * page competes for a named slot (TabOpen.slot). */
    uint16_t contenders_n;
    /* A Pb__CloseCode once the hub has decided to close the connection. From
     * then on, it neither handles nor queues frames. */
    uint16_t closing;
    /* True while the connection is in hub.ready, or in hub.can_wait. */
    bool ready : 1;
    bool can_wait : 1;
    /* True for an inner connection. */
    bool is_member : 1;
    /* True if the connection only carries a goodbye (hub_only_leaves). */
    bool only_leaves : 1;
    /* True if the client has caught up with its group, so that Views with mere
     * changes make sense to it. hub_view_catch_up() sets this. */
    bool has_view : 1;
    /* True once `written_revision` is from this relay, not from the hello. */
    bool has_own_cursor : 1;
    /* A Pb__EndReason, where `closing` doesn't tell it (hub_end_reason.h). */
    uint8_t end_reason;
    uint8_t transport; /* a Pb__Transport */
};

/* Counts the tabs that aren't contenders. Only these get messages, and appear
 * in the group's presence. */
static inline uint32_t conn_ordinary_tabs(const struct browser_conn *c)
{
    return (uint32_t)c->tabs_n - c->contenders_n;
}

/* True if the client and this relay both know that part of the protocol. */
static inline bool conn_has_feature(const struct browser_conn *c,
                                    Pb__Feature feature)
{
    return (c->features & feature) != 0;
}

static inline bool conn_is_closing(const struct browser_conn *c)
{
    return c->closing != PB__CLOSE_CODE__CLOSE_NONE;
}

struct hub {
    /* The options, with their defaults filled in. */
    struct hub_options o;
    char *label;
    /* A safety margin between the end of a tab's right to lead and the moment
     * when the hub lets another tab take over. */
    uint64_t grace_ms;
    struct group_cache *cache;
    /* The time that came with the latest input. */
    uint64_t now_ms;
    /* Added to now_ms, this gives Unix time, once `wall_known` is true. */
    int64_t wall_offset_ms;
    bool wall_known;

    /* The connections by id. Ids up to connections_max are for the edge, and
     * higher ids for inner connections. */
    struct browser_conn **conns;
    /* A stack of the free_n ids that hub_connect() can still give out. */
    uint32_t *free_ids;
    uint32_t free_n;
    /* Counts the edge's connections, without inner connections. */
    uint32_t conns_n;
    /* No connection has a higher id. */
    hub_conn ids_n;
    /* The serial of the newest connection. */
    uint32_t serial;
    /* hub_next_ready() serves these two in this order (hub_queue.h). */
    struct conn_queue ready;
    struct conn_queue can_wait;
    /* Divides the memory for queued direct messages among the users. */
    struct resource direct_bytes;
    /* The size of the kept messages in all queues. */
    uint64_t queued_kept_bytes;

    /* When the cluster's id arrives, all connections may need Views. That work
     * is spread over ticks, and continues at this id; 0: it is done. */
    hub_conn catch_up_next;

    struct hub_namespace *namespaces;
    /* Counts the groups without references, which stay for a while. */
    uint32_t idle_groups_n;
    /* Finds a hub_device by its `hash`. */
    struct map devices;
    /* Finds a hub_namespace by the tag of its watch. */
    struct map watches;
    /* Finds the thumbprint of a device's key by its connection's id; owned.
     * Most connections have no key, so a field in each would waste memory. */
    struct map device_keys;
    /* The id of the cluster's log (bootstrap_stream()); 0: unknown. Revisions
     * of different clusters can't be compared. */
    uint64_t cluster;
    /* The tag of the call that asks for that id; 0: none. Views wait for it. */
    uint64_t cluster_call;
    /* The two parts of that id, for mail. Older relays know only the first. */
    uint64_t cluster_id;
    uint64_t bootstrap_id;
    struct heap timers;

    /* The calls that wait for their answers, by tag (hub_call.h). */
    struct map calls;
    struct class_calls classes[CALL_CLASSES];
    /* The one queue of all urgent calls. Other calls wait in their groups. */
    struct user_calls urgent;
    /* The next result of hub_wants_turn(). */
    bool wants_turn;
    /* The tag of the newest call. */
    uint64_t tag;
    /* Counts the calls in a row that failed with a temporary status, without
     * reads and writes. While it isn't 0, calls for sessions start one at a
     * time, and not before probe_ms. */
    uint32_t failures;
    uint64_t probe_ms;

    /* Until this time, the lease lets this relay's sessions lead. */
    uint64_t right_until_ms;
    /* When a majority of the cluster last gave a sign of life. */
    uint64_t answered_ms;
    /* When a call or probe last failed to get an answer. */
    uint64_t failed_ms;
    /* How far the watches lag, as hub_watch_age() has reported. */
    uint64_t watch_age_ms;
    /* The end of the time in which clients should leave; 0 before
     * hub_drain(). */
    uint64_t drain_ms;
    /* True while the relay has lost the cluster (hub_stale.c). */
    bool stale;
    /* The first and the last time in a series of late renewals, when the lease
     * left tabs too short a right; 0: none. A long series makes the hub
     * slow. */
    uint64_t short_first_ms;
    uint64_t short_last_ms;
    /* A stale or slow hub sends its next GoAway no earlier than this. */
    uint64_t elsewhere_ms;
    uint64_t next_tick_ms; /* the last result of hub_tick() */
    /* After a stall of the relay itself, echoes may wait in the sockets. No
     * client counts as silent before this time. */
    uint64_t caught_up_ms;
    /* The last time that the relay was paused or overloaded. */
    struct {
        uint64_t from_ms;
        uint64_t to_ms;
    } stall;

    /* The id of the relay's lease, which is also its address for mail; 0:
     * none. */
    uint64_t lease;

    /* Each feature's folder owns one of these five. */
    struct hub_sessions sessions;
    struct hub_messages messages;
    struct hub_shared shared;
    struct hub_presence presence;
    struct hub_rooms rooms;

    /* The correlation id (for the logs) of the frame or answer that the hub is
     * handling. New calls inherit it. */
    struct correlation correlation;
    /* The last result of hub_next_call(), if that call gets no answer, and the
     * last result of hub_next_bytes(). The caller still points into both, so
     * each is freed only when the next is fetched. */
    struct pending_call *one_way_call;
    struct packet *packet;
    /* Holds the message that hub_unpack() decoded last. */
    struct arena arena;
    uint8_t *arena_memory;
    /* The hub draws a random id by hashing this counter with its seed. */
    uint64_t random;
    /* A buffer for the sentence of a refusal, valid until the next refusal. */
    char text[256];
    struct hub_counts counts;
};

#endif
