/* internal.h - a transport's internal state, shared by its own files and
 * http.c.
 *
 *    transport.c  open, wait, next, close; passes inbox nodes to their owners
 *    conn.c       one stream with a state: its life, frames and deadlines
 *    accept.c     new streams from the listeners
 *    ready.c      which connection is read next
 *    greet.c      the Hello of each kind of connection
 *    peers.c      dialling and redialling peers; redial.h decides when
 *    note.c       log lines, at most one a second of each kind
 *
 *    conn:  HELLO --[PROOF]--> OPEN --> DRAIN --> CLOSED --> freed
 *             '-- refused, after sending the reason --^
 *
 * A conn with work is in a ready list. A CLOSED one is freed by
 * transport_next() when its operations have ended and its last input was
 * returned, so that this input's data stays valid until the next call. */
#ifndef TRANSPORT_INTERNAL_H
#define TRANSPORT_INTERNAL_H

#include "domain/member_list.h"
#include "host/log/outage.h"
#include "transport/hello.h"
#include "transport/redial.h"
#include "transport/stream/net.h"
#include "transport/stream/stream.h"
#include "transport/transport.h"
#include "util/list.h"

/* Frames taken from one stream in a row while others wait. */
#define TURN_FRAMES_MAX 64
/* How often to check the deadlines of connections. */
#define SWEEP_MS 200
/* Time for the rest of a frame after its beginning. */
#define FRAME_MS 30000
/* A client may stall this many times longer than a peer. */
#define CLIENT_STALL_FACTOR 6
/* While a client's request arrives, it gets a message this often, so that it
 * doesn't take the connection for dead. */
#define CLIENT_ANSWER_MS 500
/* Time for a last message to leave, and for the remote end to close. */
#define DRAIN_MS 1000
/* Limit for streams that peers open to us, proven or not. */
#define PEER_CONNS_MAX 128
/* Limit for clients in a handshake of TLS. Each holds about 50 KB, and a
 * malicious one 200 KB. */
#define HANDSHAKES_MAX 512
/* At that limit, a handshake this old makes way for a new client. */
#define HANDSHAKE_MS 1000
/* Limit for excess clients that are still receiving the reason. */
#define REFUSING_MAX 64
#define ADMIN_MAX    64
#define ADMIN_QUEUE  (16u << 20)
#define CONNS_MAX    1000000

enum conn_kind {
    CONN_PEER_OUT = 1, /* we dialled: after the Hello, we only write */
    CONN_PEER_IN,      /* the peer dialled: we only read */
    CONN_CLIENT,
    CONN_ADMIN,
};

enum conn_state {
    CONN_HELLO = 1,
    CONN_PROOF, /* a peer that dialled: its Hello arrived, its proof didn't */
    CONN_OPEN,
    CONN_DRAIN,  /* the last message is leaving */
    CONN_CLOSED, /* the stream is closed; its operations are ending */
};

struct peer;

struct conn {
    struct stream stream;
    struct transport *t;
    uint64_t id;
    enum conn_kind kind;
    enum conn_state state;
    char address[46]; /* the remote address; "": a unix socket */
    struct list_node in_all;
    struct list_node in_ready;
    struct list_node in_shaking;
    uint64_t accepted_ms; /* if it is in that list */
    uint64_t deadline_ms; /* of HELLO, PROOF, DRAIN */
    uint64_t part_ms;     /* when an incomplete frame began; 0: none */
    uint64_t part_n;      /* bytes received by then */
    uint32_t turn_n;      /* frames in this visit */
    uint32_t visits_n;    /* counted until it is established */
    bool read_waits;      /* its receive is posted, and is taken at its visit */
    bool is_newcomer;     /* it was last put into ready_newcomers */
    struct pulse pulse;   /* for CONN_PEER_OUT */
    struct pulse_answers answers; /* for CONN_PEER_IN */
    /* CONN_PEER_OUT: the start of the last other process that claimed the
     * peer's number, and the bytes sent when it first did */
    struct lineage_record rival;
    uint64_t rival_sent_n;
    bool twin; /* CONN_PEER_IN: refused, since the peer is another process */
    bool told_open;
    bool refusing;     /* exceeds the limit for clients */
    struct hello them; /* peers: set by their Hello */
    uint8_t nonce[HELLO_NONCE_BYTES];
    uint32_t members_version;   /* of the last list that the client got */
    struct bootstrap bootstrap; /* in the last Hello that the client got */
};

struct peer {
    uint32_t node; /* 0: free */
    char address[128];
    struct conn *out; /* in HELLO or OPEN, else NULL */
    struct net_dialer *dialing;
    struct redial redial;
    /* when to dial, if neither `out` nor `dialing` is set */
    uint64_t redial_ms;
    struct outage outage;
    /* The start (lineage.own) of a second process with this number, and until
     * when it stays refused if the peer is away. */
    uint64_t twin_own;
    uint64_t twin_until_ms;
};

/* Kinds of log lines. Each has its own limit. */
enum note_kind {
    NOTE_REFUSED,
    NOTE_TLS,
    NOTE_PEER_UP,
    NOTE_PEER_DOWN,
    NOTE_PEER_IN,
    NOTE_ACCEPT,
    NOTE_CLOSED,
    NOTE_STALLED,
    NOTE_FULLEST,
    NOTE_END,
};

struct note {
    uint64_t last_ms;
    uint32_t suppressed;
};

struct transport {
    struct transport_options o; /* with copies of its strings */
    struct stream_env env;
    struct tls_identity *tls;        /* NULL: no TLS */
    char their_name[TLS_NAME_BYTES]; /* of the last TRANSPORT_CLIENT_OPEN */
    struct hello self;               /* without nonce and proof */
    struct member_list members;
    uint32_t members_version; /* rises with each change */
    struct bytes secret;
    struct bytes secret_0_1;
    struct bytes other_secret;
    struct net_listener peer_listener;
    struct net_listener client_listener;
    struct net_listener admin_listener;
    struct net_accept *accepted[TRANSPORT_LISTENERS * NET_ACCEPTS_MAX];
    uint32_t accepted_n;
    /* accepted connections in a handshake of TLS, oldest first */
    struct list shaking_peers;
    struct list shaking_clients;
    uint32_t shaking_clients_n;
    struct peer peers[TRANSPORT_PEERS_MAX];
    struct list all; /* every conn that isn't freed */
    struct list ready_first;
    struct list ready_clients;
    struct list ready_newcomers;
    struct list dirty_clients; /* their streams with output to write */
    struct list dirty_newcomers;
    /* work for ready_clients minus that for ready_newcomers */
    int32_t newcomer_credit;
    uint32_t early_reads_n;     /* of clients, in this turn */
    uint32_t newcomer_visits_n; /* in this turn */
    bool newcomers_lag;         /* the last turn had too few visits for them */
    struct conn *current;       /* the conn being read */
    struct conn **slots;
    uint32_t *generations;
    uint32_t slots_n;
    uint32_t *free_slots;
    uint32_t free_n;
    struct conn **by_queue; /* room to sort all slots */
    uint32_t kinds_n[CONN_ADMIN + 1];
    uint32_t refusing_n;
    uint64_t clients_queued; /* bytes queued for all clients */
    uint64_t sweep_ms;
    bool paused;
    bool closing;
    struct transport_stats stats;
    struct transport_refusal client_refusals[TRANSPORT_REFUSALS_N];
    struct note notes[NOTE_END];
    char twin_place[192]; /* the body of TRANSPORT_PEER_TWIN */
    struct arena arena;
    uint8_t *arena_memory;
    /* HTTP, if it is open. */
    struct inbox_node http_node;
    bool http_ready;
    uint64_t bytes_seen; /* env.bytes_in when a connection last had an input */
    bool http_turn;
    struct http *http;
    bool (*http_next)(struct http *h, struct transport_input *out);
    void (*http_reply)(struct http *h, uint64_t ticket, uint32_t status,
                       const char *content_type, struct bytes body);
};

/* --- note.c */
void note_line(struct transport *t, enum note_kind kind, int level,
               const char *format, ...) __attribute__((format(printf, 4, 5)));
/* Logs every call: the caller limits the rate. */
void note_each(struct transport *t, int level, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* --- conn.c */
struct conn *conn_open(struct transport *t, enum conn_kind kind,
                       nng_stream *nng);
struct conn *conn_find(struct transport *t, uint64_t id);
/* Returns one input of the connection. False: it has none and left the ready
 * list. */
bool conn_serve(struct conn *c, struct transport_input *out);
/* Closes the connection after its queue is written. Returns no more inputs from
 * it but its end. */
void conn_drain(struct conn *c);
/* The same, after a message to a client or an admin: the reason, and whether to
 * retry. OK: no error. */
void conn_goodbye(struct conn *c, enum baton_status status, const char *reason,
                  bool retry);
void conn_close(struct conn *c);
/* Sends the list of members to a client that wants and lacks it. */
void conn_send_members(struct conn *c);
void conn_took(struct conn *c, enum inbox_kind kind);
/* Checks the connection's deadlines. */
void conn_sweep(struct conn *c, uint64_t now_ms);
/* Frees connections that have ended. */
void conn_reap(struct transport *t);
const char *conn_kind_name(enum conn_kind kind);

/* --- accept.c */
void accept_init(struct transport *t);
/* Keeps a finished accept for accept_all(). */
void accept_later(struct transport *t, struct net_accept *a);
void accept_all(struct transport *t);
/* True if accepts wait for nothing but a turn. */
bool accept_any(struct transport *t);
/* Call it when the connection may have ended its handshake. */
void accept_shaken(struct conn *c);

/* --- ready.c */
void ready_init(struct transport *t);
/* Puts the connection into its ready list. */
void conn_ready(struct conn *c);
/* A new turn begins. */
void ready_turn(struct transport *t);
/* Takes a node of the connection's stream from the inbox. */
void ready_posted(struct conn *c, enum inbox_kind kind);
/* True if ready_next() has a connection, or ready_flush() has left some. */
bool ready_any(struct transport *t);
/* Returns the next connection to read, or NULL. After its share of frames a
 * connection goes to the end. A client also does so when a peer has data,
 * because a few client requests can fill a turn. */
struct conn *ready_next(struct transport *t);
/* Counts an input of the connection that ready_next() returned. */
void ready_served(struct conn *c);
/* Writes to peers and admin, and to a limited number of clients, or to all. */
void ready_flush(struct transport *t, bool all);

/* --- greet.c */
/* Sends the first Hello on a stream that we dialled. */
void greet_begin(struct conn *c);
/* Handles a frame on a stream that isn't open yet. */
void greet_frame(struct conn *c, struct bytes body);
/* Refuses a peer: sends the reason and closes. */
void greet_send_away(struct conn *c, const char *reason);
/* Refuses a client because there are too many. */
void greet_full(struct conn *c);
/* Sends another Hello to a client that wants updates and lacks the latest. */
void greet_update(struct conn *c);

/* --- peers.c */
struct peer *peer_find(struct transport *t, uint32_t node);
void peer_dialed(struct transport *t, struct net_dialer *d);
/* The peer's stream to us is open. Closes an older one, or refuses the new one
 * if it's from a second process with the peer's number. */
void peer_came_in(struct transport *t, struct conn *c);
/* Fills the input for a stream that was refused so. */
void peer_tell_twin(struct conn *c, struct transport_input *out);
void peer_went_up(struct transport *t, struct conn *c);
/* The peer that we dialled refuses us. */
void peer_refused_us(struct transport *t, const struct conn *c,
                     const char *why);
/* One of the peer's streams was closed. */
void peer_lost(struct transport *t, struct conn *c);
void peers_tick(struct transport *t, uint64_t now_ms);
/* Returns when peers_tick() is next due; UINT64_MAX: never. */
uint64_t peers_due_ms(const struct transport *t);
void peers_cancel(struct transport *t);

#endif
