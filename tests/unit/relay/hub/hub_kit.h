/* hub_kit.h - a hub between a simulated cluster and simulated browsers. The
 * test controls time and randomness.
 *
 *   test --frames-->  hub --calls-->  cluster: sessions, leaders on two levels,
 *        <-on_frame-      <-events--  hand-offs, the hub's lease, and one lease
 *                                     for everything else
 *
 * The cluster can answer late, lose answers, and be away. It elects the oldest
 * session that may lead. It is as strict as a real one: when a lease ends,
 * another session gets its batons at once. */
#ifndef TESTS_UNIT_RELAY_HUB_HUB_KIT_H
#define TESTS_UNIT_RELAY_HUB_HUB_KIT_H

#include "client/logic/logic_role.h"
#include "relay/hub/hub_uplink.h"

#define KIT_SESSIONS_MAX 4096
#define KIT_SCOPES_MAX   256
#define KIT_NAME         40
#define KIT_STATE_BYTES  20 /* limit of a hand-off's state */
#define KIT_OTHER_LEASE  7  /* lease of all other clients; it never ends */

struct kit_session {
    uint64_t id;
    uint64_t lease;
    char group[KIT_NAME];
    char device[KIT_NAME];
    char tab[KIT_NAME];
    uint8_t secret[BATON_SECRET_BYTES];
    bool observer;
    bool open;
    bool attached; /* its lease is valid */
    bool reopened;
    uint32_t attachment;
    uint32_t long_right_ms;
    uint64_t opened_ms;
    Pb__Capability told[9];
    uint32_t told_n;
    uint64_t cooling_ms;         /* end of the cooldown after a resign */
    bool known;                  /* the hub's library knows the session */
    struct client_role roles[2]; /* as reported by the library */
};
struct kit_scope {
    char group[KIT_NAME];
    char device[KIT_NAME]; /* empty: the group's scope */
    uint64_t holder;
    uint64_t epoch;
    uint64_t offer; /* 0: no hand-off */
    uint64_t to;
    uint64_t deadline_ms;
    bool yielding;
    char state[KIT_STATE_BYTES + 1];
};

/* A group in the set of the hub's watch. */
struct kit_member {
    struct kit_member *next;
    uint64_t number;
    char group[NAME_BYTES_MAX + 1];
};

struct kit {
    struct hub *hub;
    uint64_t now_ms;
    uint64_t random;

    struct kit_session sessions[KIT_SESSIONS_MAX];
    uint32_t sessions_n;
    struct kit_scope scopes[KIT_SCOPES_MAX];
    uint32_t scopes_n;
    uint64_t revision;
    uint64_t lease;     /* the hub's lease; 0: none */
    uint64_t ttl_ms;    /* of it */
    uint64_t proven_ms; /* when the last answered renewal was sent */
    uint64_t watch;     /* tag of the watch */
    uint64_t cluster;   /* cluster id */
    bool leads;         /* the library may lead under the lease */

    struct kit_member *members;

    uint32_t delay_ms; /* maximum delay of answers and events */
    /* rate of lost answers: the call may have had an effect, its status is
     * UNKNOWN */
    uint32_t lost_permille;
    /* rate of attached sessions whose events precede the answer */
    uint32_t early_permille;
    bool long_rights; /* the cluster confirms them, but doesn't wait */
    bool away;        /* the hub can't reach the cluster */
    struct kit_news *first;
    struct kit_news *last;

    /* Gets each frame. NULL: frames are dropped. */
    void (*on_frame)(struct kit *k, hub_conn c, const Pb__RelayFrame *frame);
    /* The hub asks to close a connection. The kit calls hub_disconnect()
     * afterwards. */
    void (*on_close)(struct kit *k, hub_conn c, Pb__CloseCode code,
                     const char *why);
    /* A scope has another holder from now on. */
    void (*on_grant)(struct kit *k, const struct kit_scope *s, uint64_t before);
    /* Sees each call first. True: it has taken the call. NULL: none. */
    bool (*on_call)(struct kit *k, const struct hub_call *call);
    void *arg;
    struct shelf *shelf; /* shared data (hub_shelf.h); NULL: none */
    /* Runs between a connection's start and its hello. NULL: nothing does. */
    void (*before_hello)(struct kit *k);
    hub_conn stuck;       /* this client doesn't read; 0: all do */
    uint64_t features;    /* in hellos */
    const char *user;     /* in hellos; NULL: none */
    Pb__Cursor *kept;     /* in hellos */
    uint32_t allowed;     /* token scopes in hellos; 0: all */
    bool idle;            /* tabs in hellos can't lead */
    uint64_t key;         /* id of the key that signs the tokens */
    uint64_t seen_stream; /* last view in hellos, as the client remembers it */
    uint64_t seen_revision;
    uint64_t writer;
    Pb__TabSend **sends; /* messages that hellos contain */
    size_t sends_n;
    bool answers;  /* clients answer pings */
    uint32_t ping; /* number of the last ping */
    uint32_t calls[HUB_WATCH + 1];
    char left[KIT_STATE_BYTES + 1]; /* the last state in a HUB_CLOSE */
    /* first byte of the last call's correlation id; 0: none */
    uint8_t correlated[HUB_WATCH + 1];
};

void kit_open(struct kit *k, const struct hub_options *options);
void kit_close(struct kit *k);

/* Handles everything that is due now, in both directions, and then calls
 * hub_check(). */
void kit_turn(struct kit *k);
/* Advances the clock in steps of at most 10 ms, with kit_turn() after each. */
void kit_wait(struct kit *k, uint64_t ms);

/* Lets the stuck client read again, and waits a moment. */
void kit_read(struct kit *k, hub_conn c);

uint64_t kit_random(struct kit *k, uint64_t below);
struct kit_session *kit_session(struct kit *k, uint64_t id);
/* Returns NULL if there is no such scope. */
struct kit_scope *kit_scope(struct kit *k, const char *group,
                            const char *device);
/* Opens a session on another relay and returns its id. */
uint64_t kit_open_elsewhere(struct kit *k, const char *group,
                            const char *device, const char *tab);
void kit_close_elsewhere(struct kit *k, uint64_t id);
/* The cluster closes one of the hub's sessions, as a Forget does. */
void kit_close_unasked(struct kit *k, uint64_t id);
/* Ends the hub's lease. The library learns of it when it next reaches the
 * cluster. */
void kit_end_lease(struct kit *k);
/* Attaches the session to another relay. */
void kit_take(struct kit *k, uint64_t id);
/* Replaces the cluster by one with the same sessions and other revisions. The
 * watch starts over. */
void kit_replace(struct kit *k, uint64_t cluster);
/* Offers the baton to another candidate. Returns false if there is none. */
bool kit_offer(struct kit *k, struct kit_scope *s);

/* --- frames --------------------------------------------------------------- */
struct kit_hello {
    const char *group;
    const char *device;
    const char *tab; /* tab 1; NULL: no tab */
    uint64_t session;
};
/* Connects a client. The secret of its tab depends only on the tab's name. */
hub_conn kit_hello(struct kit *k, const struct kit_hello *hello);
/* Opens another tab of a connection, in a frame with id 50 + number. */
void kit_open_tab(struct kit *k, hub_conn c, uint32_t number, const char *name);
void kit_send(struct kit *k, hub_conn c, Pb__TabFrame *frame);
/* Switches the answers to pings on or off. They come from tab 1 of each
 * connection. */
void kit_answer_pings(struct kit *k, bool answer);
void kit_echo(struct kit *k, hub_conn c, uint32_t seq, uint32_t tab);
void kit_secret(const char *tab, uint8_t out[BATON_SECRET_BYTES]);
struct token_grant kit_grant(const char *group);

#endif
