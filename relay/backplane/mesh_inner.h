/* mesh_inner.h - the state of the mesh backplane (mesh.h), shared by mesh.c
 * (peers, mail) and mesh_conn.c (one stream).
 *
 * The mesh uses the dials, streams, pulses and Hellos of transport/. But it
 * checks a Hello and redials differently from the nodes: a relay is known by
 * its lease, and waiting mail needs a new stream at once.
 *
 * A pulse is a small frame by which the receiver acknowledges bytes; without
 * pulses, the sender gives the stream up. A proof is an HMAC in a Hello, which
 * shows that its sender has the mesh's secret. */
#ifndef RELAY_BACKPLANE_MESH_INNER_H
#define RELAY_BACKPLANE_MESH_INNER_H

#include "proto/protocol.h"
#include "relay/backplane/mesh.h"
#include "transport/hello.h"
#include "transport/stream/net.h"
#include "transport/stream/pulse.h"
#include "transport/stream/stream.h"
#include "util/growing.h"
#include "util/list.h"

/* limit for a dial */
#define MESH_DIAL_MS 5000
/* Limit for the greeting. It's long because the TLS handshakes of many relays
 * that start at once wait for each other. */
#define MESH_GREETING_MS 15000
/* A relay that accepts no bytes for so long is gone. */
#define MESH_STALL_MS 10000
/* The most accepted connections that haven't finished their handshake. */
#define MESH_STRANGERS_MAX 512
/* streams that other relays opened */
#define MESH_IN_MAX 4096

enum mesh_state {
    MESH_HELLO = 1, /* waits for the other relay's first hello */
    /* dialled by the other relay, whose hello has come without its proof */
    MESH_PROOF,
    MESH_OPEN,
    MESH_CLOSED, /* the stream is closed; its operations are still ending */
};

struct mesh_peer;

/* One stream to or from another relay. */
struct mesh_conn {
    struct stream stream;
    struct mesh *mesh;
    /* True if this relay has dialled, and sends mail on the stream. Otherwise
     * it receives mail on it. */
    bool dialed;
    /* the peer that was dialled, until the stream is closed */
    struct mesh_peer *peer;
    enum mesh_state state;
    uint64_t lease;    /* the other relay's, as claimed or as dialled */
    uint64_t since_ms; /* when the stream connected, or reached MESH_OPEN */
    /* The longest mail that the dialled relay accepts. An older relay would
     * close the stream after a longer one. */
    uint64_t mail_max;
    struct pulse pulse; /* of a dialled stream */
    /* When an accepted stream sends pulses. On both kinds of stream, every_ms
     * is 0 if the other relay is too old to know them. */
    struct pulse_answers answers;
    uint8_t nonce[HELLO_NONCE_BYTES];
    uint8_t their_nonce[HELLO_NONCE_BYTES];
    struct list_node in_all;
    struct list_node in_ready;
};

/* Another relay in the registry, with the stream that carries mail to it. */
struct mesh_peer {
    uint64_t lease;
    struct mesh_conn *conn; /* greeting or open */
    struct net_dialer *dialer;
    uint64_t up_ms; /* since when the stream is open; 0: it isn't */
    /* After a stream was open or a dial failed, the mesh redials until a stream
     * is open. After a failed dial, mail for the peer is dropped meanwhile. */
    uint64_t redial_ms;
    uint32_t failures;   /* in a row */
    uint64_t failing_ms; /* when the first of those happened */
    char why[128];       /* the last one happened */
    uint64_t added_ms;
    /* The mail that waits for the stream to open, as frames; then its size in
     * bytes, and its count. */
    struct buffer waiting;
    size_t waiting_n;
    uint32_t waiting_mails;
    char address[NAME_BYTES_MAX + 1];
};

struct mesh_change {
    struct backplane_change change;
    struct mesh_change *next;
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
    struct list all;   /* connections that aren't closed, oldest first */
    struct list ready; /* connections that may have input */
    /* changes that mesh_next_change() still has to report */
    struct mesh_change *changes;
    struct mesh_change *changes_last;
    struct map peers;    /* by lease */
    uint32_t accepted_n; /* accepted connections */
    uint32_t turn_n;     /* mails read in a row from the first in `ready` */
    uint64_t sweep_ms;
    uint64_t refused_ms; /* when a refusal was last logged */
    struct backplane_counts counts;
    struct arena arena;
    uint8_t arena_memory[HELLO_ARENA_BYTES];
};

/* --- mesh.c --------------------------------------------------------------- */
/* mesh_conn.c calls these when the stream to a peer has finished its handshake,
 * and when it has closed. */
void mesh_went_up(struct mesh *m, struct mesh_peer *p);
void mesh_went_down(struct mesh *m, struct mesh_peer *p, const char *why);
/* The peer has dialled us, so it is reachable. Closes our stream to it if that
 * gets no pulses, and makes a pending redial due at once. */
void mesh_came_in(struct mesh *m, uint64_t lease);

/* --- mesh_conn.c ---------------------------------------------------------- */
/* Takes over nng. peer: the one that was dialled; NULL: the other relay
 * dialled. Returns NULL if memory is short, with nng freed. */
struct mesh_conn *mesh_conn_open(struct mesh *m, nng_stream *nng,
                                 struct mesh_peer *peer);
void mesh_conn_close(struct mesh_conn *c, const char *why);
/* Handles a read or write that NNG has completed. */
void mesh_conn_io_done(struct mesh_conn *c, enum inbox_kind kind);
/* The next mail from the stream. False: none now, and the stream has left
 * `ready`. */
MUST_USE bool mesh_conn_next(struct mesh_conn *c, struct bytes *out);
/* Sends a pulse if one is due, and closes a stream that has timed out. */
void mesh_conn_sweep(struct mesh_conn *c, uint64_t now_ms);
/* For stream_env_reap(). */
void mesh_conn_ended(void *conn);

#endif
