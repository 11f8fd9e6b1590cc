/* probe_socket.h - a client's WebSocket, whose phases the probe can tell apart.
 *
 *    DIALING --> SHAKING (TLS) --> UPGRADING --> OPEN
 *
 * A socket that fails keeps its phase, and has the facts for probe_cause.h.
 * It uses the streams of transport/ rather than libcurl, whose many libraries
 * would slow the start of each `baton` command. */
#ifndef CLI_PROBE_PROBE_SOCKET_H
#define CLI_PROBE_PROBE_SOCKET_H

#include "cli/probe/probe_url.h"
#include "transport/stream/names.h"
#include "transport/stream/net.h"
#include "transport/stream/stream.h"

#define PROBE_MESSAGE_BYTES (1u << 20)

enum probe_phase {
    PROBE_UNUSED,
    PROBE_DIALING,
    PROBE_SHAKING,
    PROBE_UPGRADING,
    PROBE_OPEN,
};

/* All of it must outlive the socket. */
struct probe_peer {
    const struct probe_url *url;
    const char *origin;
    struct tls_identity *tls; /* NULL: none */
    void (*on_message)(void *user, struct bytes message);
    void *user;
};

/* Starts zeroed. Only this module changes the fields. */
struct probe_socket {
    enum probe_phase phase;
    char error[512]; /* why it has failed; empty: it hasn't */
    bool unresolved; /* the host's name has no address */
    bool timed_out;  /* the dial got no answer */
    uint64_t dialed_ms;
    uint64_t resolved_ms; /* 0: the URL has an address, or the dial goes on */
    char silent_host[NAMES_HOST_BYTES]; /* that the dial has passed over */
    bool tls_refused;
    uint32_t status;     /* of the answer to the upgrade; 0: none */
    uint32_t close_code; /* 0: no close frame has come */
    uint64_t opened_ms;
    uint64_t heard_ms;
    char answer[16384]; /* its head and the start of its body, with a NUL */
    size_t answer_n;

    struct probe_peer peer;
    struct net_dialer *dialer;
    struct stream stream;
    bool has_stream;
    char key[25];
    struct wslay_event_context *wslay;
    struct bytes unread; /* by wslay */
};

void probe_socket_dial(struct probe_socket *s, struct stream_env *env,
                       const struct probe_peer *peer);
/* Waits for input on all sockets of `env`, and calls their on_message. */
void probe_sockets_turn(struct stream_env *env, uint32_t timeout_ms);
/* NNG may report a connection before the server has answered, and doesn't tell
 * when it does. Returns true while that is so: call it again soon. */
bool probe_socket_awaits_server(struct probe_socket *s);
/* Does nothing unless the socket is open. */
void probe_socket_send(struct probe_socket *s, struct bytes message);
/* Sends the close frame. The answer sets `close_code`. */
void probe_socket_say_close(struct probe_socket *s);
/* `s` must stay valid until probe_sockets_end(). */
void probe_socket_close(struct probe_socket *s);
/* Ends `env`, whose sockets are all closed. False: NNG still uses them, so
 * neither they nor `env` may be freed. */
MUST_USE bool probe_sockets_end(struct stream_env *env);

#endif
