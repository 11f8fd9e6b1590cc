/* transport.h - a node's connections: peers, clients and the admin socket, as
 * framed NNG streams.
 *
 *   peers    Two streams with each peer: we send on the one that we dialled,
 *            and read the one that the peer dialled. We redial with backoff
 *            when ours breaks or the peer stops answering. Frames: PeerFrame
 *   clients  One stream each: requests in, replies and events out, in order
 *   admin    An ipc socket, mode 0600. Frames: AdminRequest, AdminReply
 *
 * NNG's callbacks only notify the loop, which parses the frames. A stream
 * counts as a peer or a client only after its Hello, which must arrive in time.
 * Version, cluster, node and proof (an HMAC with the cluster's secret, if there
 * is one) are checked here; refusals are logged and counted.
 *
 * Nothing here blocks the loop. Output is limited for each peer, for each
 * connection, and for all clients together. If a queue is full, sending returns
 * false, and the caller decides. A frame that is too long, or incomplete for
 * too long, closes its stream.
 *
 * Ownership: sends copy their data. An input's data is valid until the next
 * transport_next(). The simulator has its own implementation. */
#ifndef TRANSPORT_TRANSPORT_H
#define TRANSPORT_TRANSPORT_H

#include "domain/bootstrap.h"
#include "domain/lineage.h"
#include "util/base.h"

struct transport;

#define TRANSPORT_PEERS_MAX 32

struct transport_peer {
    uint32_t node;
    char address[128]; /* HOST:PORT */
};

enum transport_listener {
    TRANSPORT_LISTEN_PEER,
    TRANSPORT_LISTEN_CLIENT,
    TRANSPORT_LISTEN_ADMIN,
    TRANSPORT_LISTENERS,
};

struct transport_options {
    uint32_t node;
    uint64_t cluster;
    uint64_t incarnation;
    uint64_t boot;
    struct lineage lineage;
    uint32_t commands;            /* newest command version that we know */
    const char *peer_listen;      /* HOST:PORT; NULL: none (a client, a test) */
    const char *client_listen;    /* HOST:PORT */
    const char *client_advertise; /* client address sent in Hello */
    const char *http_advertise;
    const char *settings;   /* sent to peers unchanged; NULL: none */
    const char *admin_path; /* NULL: none */
    /* The setting of each address, which begins the message if listening fails.
     * NULL: no name. */
    const char *listen_names[TRANSPORT_LISTENERS];
    const char *secret; /* the cluster's; NULL: peers need no proof */
    size_t secret_bytes;
    /* the secret as version 0.1.0 reads the same file; empty: none */
    struct bytes secret_0_1;
    /* a second secret that peers may prove; empty: none */
    struct bytes other_secret;
    /* Both set: TLS for peers and clients, and both sides must show a
     * certificate of this CA. NULL: no TLS. */
    const char *tls_ca_file;
    const char *tls_cert_key_file;
    const char *tls_key_file; /* as tls_files.key */
    /* limit for clients; further ones get a message and are closed */
    uint32_t connections_max;
    uint64_t peer_queue_bytes;   /* limit for data queued for one peer */
    uint64_t client_queue_bytes; /* limit for data queued for one client */
    /* Limit for all clients together. Above it, the client with the most queued
     * data is closed. 0: none. */
    uint64_t clients_queue_bytes;
    uint32_t hello_ms; /* time for a Hello; 0: 5,000 */
    /* A peer that answers nothing for this long is closed and redialled
     * (transport/stream/pulse.h). 0: 10,000. */
    uint32_t answer_ms;
    /* If nothing can be written to a peer for this long, it is closed and
     * redialled; a client is closed after six times as long. 0: 10,000. */
    uint32_t stall_ms;
    /* Receives "event key=value ..."; level 0 error .. 3 debug; only on the
     * loop's thread. */
    void (*log)(void *arg, int level, const char *line);
    void *log_arg;
};

enum transport_input_type {
    /* our stream to `node` is open and proven; has its incarnation and boot */
    TRANSPORT_PEER_UP = 1,
    TRANSPORT_PEER_DOWN, /* that stream broke */
    /* a peer opened its stream to us; has its incarnation and boot. To refuse
     * it, call transport_peer_refuse() */
    TRANSPORT_PEER_HELLO,
    TRANSPORT_PEER_FRAME, /* body: one PeerFrame from `node` */
    /* conn, after we answered its Hello; body: its certificate's name, if any
     */
    TRANSPORT_CLIENT_OPEN,
    TRANSPORT_CLIENT_FRAME, /* conn, body: one ClientRequest */
    /* conn's queue was full and is now below half of its limit */
    TRANSPORT_CLIENT_ROOM,
    TRANSPORT_CLIENT_CLOSED, /* conn is gone */
    /* conn, body: one AdminRequest; answer with transport_send(conn) */
    TRANSPORT_ADMIN_FRAME,
    /* conn: ticket; body: path with query, without NUL; answer with
     * transport_http_reply() */
    TRANSPORT_HTTP,
    /* transport_wake() was called: for the store, or for a signal */
    TRANSPORT_WAKE,
    /* a second process claimed to be `node` while the first one still answers,
     * and was refused; body: where it is, as text */
    TRANSPORT_PEER_TWIN,
};

struct transport_input {
    enum transport_input_type type;
    uint32_t node;
    uint64_t conn;
    uint64_t incarnation;
    uint64_t boot;
    struct lineage lineage;
    uint32_t commands;
    /* a peer's settings, never NULL; valid until the next call */
    const char *settings;
    struct bytes body;
    /* A client's frame that had arrived before the last input was returned. */
    bool with_last;
};

/* Returns NULL and a message on failure. */
struct transport *transport_open(const struct transport_options *options,
                                 char *error, size_t error_bytes);
/* Closes every stream after its queue is written, or after timeout_ms. */
void transport_close(struct transport *t, uint32_t timeout_ms);

/* Returns the certificate for tls_reload() and tls_news(); NULL: no TLS. */
struct tls_identity;
struct tls_identity *transport_tls(struct transport *t);

/* Sets the peers: opens, closes and redials streams as needed. Skips
 * ourselves. */
void transport_set_peers(struct transport *t,
                         const struct transport_peer *peers, size_t peers_n);

/* Sets Hello.mapped for new clients. */
void transport_set_mapped(struct transport *t, bool mapped);
/* Sets these fields of the Hello. Clients with Hello.wants_updates learn a new
 * id at once, and other changes soon. */
void transport_set_bootstrap(struct transport *t, struct bootstrap bootstrap);
/* Sets the list for clients with Hello.wants_members. They get it after the
 * Hello, and soon after each change. */
struct member_list;
void transport_set_members(struct transport *t, const struct member_list *list);

/* Waits for an input, at most timeout_ms (-1: no limit). May return early. Call
 * it before each turn: it also takes some of the new connections. */
void transport_wait(struct transport *t, int timeout_ms);
/* Returns the next input; false: none now. Frames of a stream stay in order.
 * Peers come first; clients take turns. Those that start or end get only half
 * of the work while established ones wait, and only some of them come between
 * two calls of transport_wait(). */
bool transport_next(struct transport *t, struct transport_input *out);
/* For any thread and for signal handlers. */
void transport_wake(struct transport *t);

/* Sends a frame's body and adds its length. Returns false if the peer is
 * disconnected or its queue is full; then nothing is queued. */
bool transport_peer_send(struct transport *t, uint32_t node, struct bytes body);
/* Tells the peer the reason and closes both streams. Both sides may
 * reconnect. */
void transport_peer_refuse(struct transport *t, uint32_t node,
                           const char *reason);

/* Sends to a client or admin connection. Returns false if it is unknown,
 * closed, or its queue is full. */
bool transport_send(struct transport *t, uint64_t conn, struct bytes body);
/* Returns how much more data the connection can take: within its own limit, and
 * within that of all clients unless its queue is empty. */
uint64_t transport_room(const struct transport *t, uint64_t conn);
/* Bytes since the connection began. */
struct transport_output {
    uint64_t sent_n;
    uint64_t written_n; /* those that have left its queue */
};
struct transport_output transport_output(const struct transport *t,
                                         uint64_t conn);
/* Requests TRANSPORT_CLIENT_ROOM when the connection's queue is below half of
 * its limit. */
void transport_want_room(struct transport *t, uint64_t conn);
void transport_conn_close(struct transport *t, uint64_t conn,
                          const char *reason);
/* Stops or continues reading from clients (backpressure). Peers and admin are
 * always read. */
void transport_clients_pause(struct transport *t, bool pause);

/* Starts to write what is queued, mostly with one write for each stream. If
 * many clients have output, some wait for the next call, those that start or
 * end longest. transport_wait() then returns at once. */
void transport_flush(struct transport *t);
/* Frees up to 8 MiB of the buffers that long queues left behind, and all others
 * that are kept for reuse. Returns true if more are left. */
bool transport_shrink(struct transport *t);

/* Answers a TRANSPORT_HTTP input of transport/http/http.h. content_type must be
 * static. */
void transport_http_reply(struct transport *t, uint64_t ticket, uint32_t status,
                          const char *content_type, struct bytes body);

/* Return the port, for tests that listen on port 0. */
uint16_t transport_client_port(const struct transport *t);
uint16_t transport_peer_port(const struct transport *t);

/* A client's failed TLS handshake. */
struct transport_refusal {
    char address[46]; /* without the port */
    char why[256];
};
#define TRANSPORT_REFUSALS_N 8u

struct transport_stats {
    uint64_t peers_connected;
    uint64_t clients;
    uint64_t frames_in;
    uint64_t frames_out;
    uint64_t bytes_in;
    uint64_t bytes_out;
    uint64_t refused_version;
    uint64_t refused_cluster;
    uint64_t refused_proof;
    uint64_t refused_tls; /* failed handshakes, on either side */
    /* Those of them in which a client had no certificate. A load balancer's
     * health check does that, so they are no sign of a fault. */
    uint64_t refused_anonymous;
    /* The others of clients. The latest are at their number modulo
     * TRANSPORT_REFUSALS_N. */
    uint64_t client_refusals_n;
    const struct transport_refusal *client_refusals;
    uint64_t refused_size;
    uint64_t refused_undecodable;
    uint64_t refused_limit;
    uint64_t hello_late;
    uint64_t peers_silent; /* peer streams closed for lack of answers */
    uint64_t peer_dials;
    uint64_t queue_full;
    uint64_t queued_bytes;
    /* when our certificate expires, in seconds since 1970; 0: no TLS */
    uint64_t tls_ends_s;
    uint64_t tls_from_s; /* when it began */
    /* These four are as tls_first_end() has them. */
    uint64_t tls_first_end_s;
    uint64_t tls_first_from_s;
    const char *tls_first_end_of;
    bool tls_first_is_other;
};
void transport_stats(const struct transport *t, struct transport_stats *out);

#endif
