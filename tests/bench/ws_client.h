/* ws_client.h - a WebSocket client, small enough for ten thousand connections.
 * It has no extensions, and each message is one frame.
 *
 *     ws_dial() --socket readable--> ws_receive(), ws_take() --> WS_OPENED,
 *                                                 WS_MESSAGE ..., WS_ENDED
 *
 * All clients share the memory for received bytes. Each client keeps only the
 * beginning of an incomplete message. */
#ifndef TESTS_BENCH_WS_CLIENT_H
#define TESTS_BENCH_WS_CLIENT_H

#include <netinet/in.h>
#include <openssl/types.h>

#include "util/base.h"

/* The server and its protocol. Must be valid until the connection is open. */
struct ws_target {
    struct sockaddr_in to;
    const char *path;
    const char *protocol; /* NULL: none */
    bool text;            /* messages are text instead of binary */
    bool tls;             /* the server's certificate isn't checked */
};

struct ws {
    int fd; /* -1: no socket */
    bool open;
    bool text;
    /* reason of the end: a close code, 1006, or an HTTP status below 1000 */
    uint16_t code;
    uint32_t kept_n;
    uint32_t unsent_n;
    uint8_t *kept;
    uint8_t *unsent;
    SSL *tls;                       /* NULL: plain */
    const struct ws_target *target; /* NULL: the upgrade was requested */
};

/* Keeps their addresses below 127.255.0.0. */
#define WS_CLIENTS_MAX 1000000
/* The longest message that a client sends. */
#define WS_SEND_BYTES_MAX 32768

enum ws_result {
    WS_MORE, /* no event until the socket is readable */
    WS_OPENED,
    WS_MESSAGE,
    WS_ENDED, /* `code` has the reason; call ws_close() */
};

/* Bytes from one ws_receive() that ws_take() hasn't used yet. */
struct ws_input {
    struct bytes in;
    bool ended;
};

/* Starts to connect from the client's own address in 127.0.0.0/8. So the number
 * of clients isn't limited by ports, and a server can tell them apart. Returns
 * false if no socket is available. */
MUST_USE bool ws_dial(struct ws *w, const struct ws_target *target,
                      uint32_t number);
/* Reads the available bytes into memory, which must have room for more than a
 * whole message. */
struct ws_input ws_receive(struct ws *w, uint8_t *memory, size_t memory_n);
/* Returns the next event. For WS_MESSAGE, *out has the bytes, valid as long as
 * `memory`. After WS_MORE, the input is used up. */
enum ws_result ws_take(struct ws *w, struct ws_input *input, struct bytes *out);
/* Sends one message. ws_writable() sends bytes that the kernel doesn't accept
 * at once. */
void ws_send(struct ws *w, struct bytes message);
void ws_writable(struct ws *w);
/* Sends a close frame (1000) and frees everything but w itself. */
void ws_close(struct ws *w);

#endif
