/* mesh_inner.h - the internals of a mesh, shared by mesh.c (peers, mail) and
 * mesh_conn.c (one stream).
 *
 * Dials, streams, pulses and Hellos are those of transport/. Its checks of a
 * Hello and its redials differ from the nodes' (transport/greet.c, redial.h): a
 * relay is known by its lease, and waiting mail needs a new stream at once. */
#ifndef RELAY_BACKPLANE_MESH_INNER_H
#define RELAY_BACKPLANE_MESH_INNER_H

#include "host/growing.h"
#include "proto/list.h"
#include "relay/backplane/mesh.h"
#include "transport/hello.h"
#include "transport/stream/net.h"
#include "transport/stream/pulse.h"
#include "transport/stream/stream.h"

/* limit for a dial */
#define MESH_DIAL_MS 5000
/* Limit for the greeting. It's long because the TLS handshakes of many relays
 * that start at once wait for each other. */
#define MESH_GREETING_MS 15000
/* A relay that accepts no bytes for so long is gone. */
#define MESH_STALL_MS 10000
/* Connections from relays that haven't identified themselves; the oldest one
 * makes room. */
#define MESH_STRANGERS_MAX 512
/* streams that other relays opened */
#define MESH_IN_MAX 4096

enum mesh_state {
    MESH_HELLO = 1,
    /* dialled by the other relay, whose hello has come without its proof */
    MESH_PROOF,
    MESH_OPEN,
    MESH_CLOSED, /* the stream is closed; its operations are still ending */
};

struct mesh_peer;

struct mesh_conn {
    struct stream stream;
    struct mesh *mesh;
    bool dialed; /* by this relay: only written to; else only read from */
    /* the peer that was dialled, until the stream is closed */
    struct mesh_peer *peer;
    enum mesh_state state;
    uint64_t lease;    /* the other relay's, as claimed or as dialled */
    uint64_t since_ms; /* opened; from MESH_OPEN on: greeted */
    /* the longest mail that the dialled relay takes; an older one ends the
     * stream above it */
    uint64_t mail_max;
    struct pulse pulse;           /* of a dialled stream */
    struct pulse_answers answers; /* of an accepted stream */
    uint8_t nonce[HELLO_NONCE_BYTES];
    uint8_t their_nonce[HELLO_NONCE_BYTES];
    struct list_node in_all;
    struct list_node in_ready;
};

struct mesh_peer {
    uint64_t lease;
    struct mesh_conn *conn; /* greeting or open */
    struct net_dialer *dialer;
    uint64_t up_ms; /* since when the stream is open; 0: it isn't */
    /* After a stream was open or a dial failed, the mesh redials until a stream
     * is open. After a failed dial, mail for the peer is dropped meanwhile. */
    uint64_t redial_ms;
    uint32_t failures; /* in a row */
    /* Frames that wait for the stream. */
    struct buffer waiting;
    size_t waiting_n;
    uint32_t waiting_mails;
    char address[NAME_BYTES_MAX + 1];
};

struct mesh_news {
    struct backplane_change way;
    struct mesh_news *next;
};

struct mesh {
    struct stream_env env;
    struct tls_identity *tls; /* NULL: no TLS */
    struct net_listener listener;
    struct hello_secret secret;
    struct hello_secret secret_0_1; /* as version 0.1.0 reads the same file */
    uint64_t queue_bytes;
    uint32_t answer_ms;
    uint64_t lease; /* this relay's */
    char address[NAME_BYTES_MAX + 1];
    struct list all; /* connections that aren't closed, oldest first */
    struct list ready;
    /* changes that mesh_next_change() still has to report */
    struct mesh_news *news;
    struct mesh_news *news_last;
    struct map peers; /* by lease */
    uint32_t in_n;
    uint32_t turn_n; /* mails read in a row from the first in `ready` */
    uint64_t sweep_ms;
    uint64_t refused_ms; /* when a refusal was last logged */
    struct backplane_counts counts;
    struct arena arena;
    uint8_t arena_memory[HELLO_ARENA_BYTES];
};

/* --- mesh.c --------------------------------------------------------------- */
/* The dialled peer has greeted us; its stream is closed. */
void mesh_went_up(struct mesh *m, struct mesh_peer *p);
void mesh_went_down(struct mesh *m, struct mesh_peer *p, const char *why);
/* The peer has dialled us, so it's reachable: gives up a stream on which it
 * answers nothing, and starts a delayed redial at once. */
void mesh_came_in(struct mesh *m, uint64_t lease);

/* --- mesh_conn.c ---------------------------------------------------------- */
/* Takes over nng. peer: the one that was dialled; NULL: the other relay
 * dialled. Returns NULL if memory is short, with nng freed. */
struct mesh_conn *mesh_conn_open(struct mesh *m, nng_stream *nng,
                                 struct mesh_peer *peer);
void mesh_conn_close(struct mesh_conn *c, const char *why);
void mesh_conn_took(struct mesh_conn *c, enum inbox_kind kind);
/* The next mail from the stream. False: none now, and the stream has left
 * `ready`. */
MUST_USE bool mesh_conn_next(struct mesh_conn *c, struct bytes *out);
void mesh_conn_sweep(struct mesh_conn *c, uint64_t now_ms);
/* For stream_env_reap(). */
void mesh_conn_ended(void *conn);

#endif
