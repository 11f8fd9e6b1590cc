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
#include "relay/hub/base/hub_call.h"
#include "relay/hub/hub_lead.h"
#include "relay/hub/hub_mail.h"
#include "relay/hub/hub_owner.h"
#include "relay/hub/members/hub_member.h"
#include "relay/hub/shared/hub_shared.h"
#include "relay/resource.h"
#include "relay/views/views.h"

#define HUB_CAPABILITIES 9
/* the bit behind the capabilities': whether the tab may lead */
#define HUB_OBSERVER (1u << HUB_CAPABILITIES)
/* and the one for the scopes that it has no work for */
#define HUB_IDLE  (HUB_OBSERVER << 1)
#define HUB_PINGS 2
/* JavaScript's numbers have this many bits */
#define HUB_ID_BITS 53
/* of a session that has never moved */
#define HUB_FIRST_ATTACHMENT 1
/* the precision of hub_right(): smaller changes are rounding */
#define RIGHT_STEP_MS 10

enum hub_timer { /* the type of object that has the timer */
    HUB_TIMER_CONN,
    HUB_TIMER_TAB,
    HUB_TIMER_CALL,
    HUB_TIMER_RESERVATION,
    HUB_TIMER_ROOM,
    HUB_TIMER_DEVICE
};

struct tab {
    struct hub_device *device;
    struct tab *device_next;
    /* a reference; the device's room, unless the tab is a contender */
    struct hub_room *user;
    struct browser_conn *conn; /* NULL: disconnected, or left */
    struct tab *conn_next;
    uint32_t timer;     /* runs while disconnected: the end of the wait */
    uint64_t parked_ms; /* when it lost its connection */
    uint64_t session;   /* ours if `held`, else the one to attach; 0: none */
    /* revision of the open or attach that was made for its connection; 0: none
     * yet (hub_session.c) */
    uint64_t since;
    /* `since` of an earlier connection, if no other relay has confirmed its
     * messages in between; else 0 */
    uint64_t here_since;
    uint32_t attachment; /* the session's, as far as we know */
    uint32_t serial;     /* of its connection, or of its last one */
    uint64_t doubt_ms;   /* as the hub's, for this tab alone */
    uint64_t call;       /* tag of its pending call; 0: none */
    uint64_t heard_ms;   /* time of its last echo or TabOpen */
    /* when the newest answered ping was sent, or TabOpen came; 0: already used
     * as a sign of life */
    uint64_t alive_ms;
    /* when the oldest unanswered ping was sent; 0: none */
    uint64_t unanswered_ms;
    /* The tab may believe until then that it leads: the latest end of a right
     * that this relay has sent it in a Grant or Ping. */
    uint64_t right_until_ms;
    /* The same for a right that the tab got over an earlier connection, to this
     * relay or another. */
    uint64_t brought_until_ms;
    uint64_t deposited_ms; /* when TabUpdate set `state` */
    /* until then, an event about its device may follow one about its group */
    uint64_t settling_ms;
    char *features; /* each with a blank after it; owned; NULL: none */
    struct lead lead[HUB_LEVELS];
    uint8_t secret[BATON_SECRET_BYTES];
    int32_t capabilities[HUB_CAPABILITIES]; /* by key - 1 */
    uint16_t known;   /* bit key - 1 for each known capability; HUB_OBSERVER */
    uint16_t changed; /* the same bits, not sent to the cluster yet */
    uint32_t number;  /* the client's number for it */
    uint32_t re;      /* the request that opened it, until it's answered */
    uint32_t rtt_ms;  /* smoothed */
    struct correlation correlation; /* for its next call */
    struct bytes state;             /* for its successor; owned */
    bool observer;
    bool idle[HUB_LEVELS];   /* it has no work for that scope */
    bool paused[HUB_LEVELS]; /* it was idle, and the cluster may not know */
    bool features_changed;
    bool plain;     /* the cluster has refused its idle scopes or features */
    bool slot;      /* a contender; its device isn't the connection's */
    bool throttled; /* its refused update waits for its next echo */
    bool late;      /* its browser's timers run late */
    /* its token doesn't let it lead, so it takes over no existing session,
     * which might lead */
    bool restricted;
    /* false: the client left; the tab only waits for its session's end */
    bool wanted;
    /* the client said goodbye: close the session wherever it is; after a mere
     * disconnect it may continue at another relay */
    bool goodbye;
    bool held; /* the session is on our lease */
    /* an open or attach may have succeeded though its answer was lost */
    bool unsure;
    bool conflict; /* `session` belongs to a tab with our name */
    /* `session` may be another user's (hub_owner.h) */
    bool unchecked;
    bool resumed;
    /* The next three are about late goodbyes (hub_session.c). */
    bool reopened;  /* the cluster has marked its session */
    bool reopening; /* the cluster is still to mark it; grants wait for that */
    /* it came from another connection, and its goodbye needs an echo first */
    bool awaits_echo;
    bool meant;  /* a receiver of the current message */
    bool queued; /* its next call waits for its turn */
    char name[];
};

/* An activity that waits for its place in the order (hub_presence.c). */
struct conn_activity {
    char *text;     /* owned; NULL: none */
    uint64_t since; /* the connection was in use at this revision; 0: unknown */
    uint64_t cursor;             /* the highest revision in its hello */
    uint64_t writer;             /* of its hello */
    uint32_t frame_id;           /* that set `text` */
    uint64_t used_ms;            /* it was still in use at this time */
    struct activity_order rival; /* it may replace this after the echo */
    uint32_t ping;               /* whose echo that is; 0: it has come */
    bool withholds;              /* viewers here haven't seen the rival */
};

struct browser_conn {
    struct hub_room *room; /* NULL before the hello */
    struct browser_conn *room_next;
    /* the pointer to this connection in the room's list */
    struct browser_conn **room_at;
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
    struct early_message *early; /* oldest first */
    struct conn_owner owner;
    struct conn_activity activity;
    struct conn_order order;
    struct kept_place kept;
    struct map_place *map; /* NULL: not subscribed */
    struct writer *writer; /* NULL: no write waits */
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
    bool is_member;   /* an inner connection (members/hub_member.h) */
    bool only_leaves; /* see hub_only_leaves() */
    bool viewed;      /* it has had a full View, so changes may follow */
};

struct step_queue { /* a queue in [at .. n) */
    struct hub_step *list;
    uint32_t at;
    uint32_t n;
    uint32_t size;
};

struct hub {
    struct hub_options o;
    char *label;
    /* a margin between the end of a right and the next holder's start */
    uint64_t grace_ms;
    struct views *views;
    uint64_t now_ms;
    int64_t wall_offset_ms; /* wall clock in Unix ms, minus now_ms */
    bool wall_known;

    struct browser_conn **conns; /* by id */
    uint32_t *free_ids;
    uint32_t free_n;
    uint32_t conns_n; /* without the inner ones */
    hub_conn ids_n;   /* no connection has a higher id */
    /* the free ones above connections_max, up to ids_n */
    uint32_t *member_ids;
    uint32_t members_n;
    struct resource memberships;
    uint32_t serial;
    /* queue of ids in [ready_at .. ready_n); skip those that aren't `ready` any
     * more */
    hub_conn *ready;
    uint32_t ready_at;
    uint32_t ready_n;
    uint32_t ready_size;
    struct resource direct_bytes; /* of the direct messages in all queues */

    hub_conn unshown; /* the next id that show_more() visits; 0: none */

    struct hub_namespace *namespaces;
    uint32_t idle_rooms_n; /* those without references */
    struct map devices;    /* by hash */
    struct map sessions;   /* those we hold or are about to hold */
    struct map watches;    /* namespaces by tag */
    /* thumbprints by connection, since most connections have none; owned */
    struct map device_keys;
    /* id of the cluster that numbers the Views' revisions; 0: unknown */
    uint64_t cluster;
    uint64_t cluster_call; /* tag of the call that asks for it; 0: none */
    struct heap timers;

    /* start of the second in which views_n counts Views */
    uint64_t views_since_ms;
    uint32_t views_n;
    uint32_t views_before;

    struct map calls; /* pending ones, by tag */
    struct class_calls classes[CALL_CLASSES];
    struct user_calls urgent;
    struct writer *writers;
    struct resource writes_bytes; /* of all writers */
    /* until then, calls leave out what an older cluster refuses */
    uint64_t plain_until_ms;
    bool hurries;
    uint64_t tag;
    uint32_t failures; /* in a row */
    /* after failures: earliest time of the next call for a session */
    uint64_t probe_ms;

    uint64_t unsure_until_ms; /* an answer about a session was lost lately */
    /* when we last lost sessions with the lease; clients not heard of since may
     * have moved to another relay */
    uint64_t doubt_ms;

    uint64_t right_until_ms; /* of the lease */
    uint64_t proof_ms;       /* last sign that the cluster answers */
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
    struct mails mails;
    /* mails without their packets, until the link to their relay opens */
    struct mails waiting;
    struct mail *tried; /* the mail given out last, until hub_mailed() */
    struct receiver *receivers; /* scratch: the receivers of a message */
    uint32_t receivers_n;
    uint32_t receivers_size;
    struct map visits;       /* by number */
    struct map reservations; /* reserved keys, by the hash of group and key */
    struct reservation *reservations_first;
    struct posted *posted_first; /* for hub_next_posted() */
    struct posted *posted_last;
    struct step_queue steps;
    struct {                   /* upcalls/hub_upcall.c */
        struct map users;      /* by the address of their room */
        struct resource turns; /* of users */
        struct list waiting;   /* oldest first */
        struct list running;
        struct resource places; /* of those that run */
        struct resource waiting_bytes;
    } upcalls;

    struct correlation correlation; /* of the current frame or answer */
    /* backs the pointers in the last call or frame given out */
    struct pending_call *shown;
    struct packet *packet;
    struct baton_capability shown_capabilities[HUB_CAPABILITIES + HUB_LEVELS];
    const char *shown_features[FEATURES_MAX];
    struct shared_op op;
    struct arena arena;
    uint8_t *arena_memory;
    uint64_t random; /* counts the ids drawn */
    char text[256];  /* scratch: the message of a refusal */
    struct hub_counts counts;
};

#endif
