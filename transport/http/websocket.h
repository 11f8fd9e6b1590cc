/* websocket.h - WebSockets (RFC 6455) with permessage-deflate (RFC 7692). wslay
 * reads the frames.
 *
 * The server joins fragments, answers pings, and closes a connection whose
 * frames break the protocol. It sends no pings, and doesn't limit
 * silence. An idle connection has no buffer. */
#ifndef TRANSPORT_HTTP_WEBSOCKET_H
#define TRANSPORT_HTTP_WEBSOCKET_H

#include "transport/http/httpd.h"

/* Longer messages can't be received, and are sent uncompressed. */
#define WEBSOCKET_MESSAGE_MAX (320u << 10)
/* A close frame has space for a reason of 123 bytes, and there's a NUL. */
#define WEBSOCKET_REASON_BYTES 124

struct websocket_terms {
    const char *protocol; /* one that the client has offered */
    uint32_t message_max; /* for received ones, after inflating */
    bool text;            /* the kind of the messages that are sent */
};

/* True if the request asks for a WebSocket. */
bool websocket_is_asked(const struct http_request *r);
/* Call it for HTTP_ASKED. False: the request is malformed, and refused. */
MUST_USE bool websocket_accept(struct http_conn *c,
                               const struct http_request *r,
                               const struct websocket_terms *terms);

/* Gathers a message for http_flush(). Does nothing once the connection
 * closes. */
void websocket_send(struct http_conn *c, struct bytes message);
/* Closes the connection behind its waiting output. HTTP_GONE follows. */
void websocket_close(struct http_conn *c, uint16_t code, const char *reason);

/* Writes the Sec-WebSocket-Accept for a key of 24 characters. */
#define WEBSOCKET_ACCEPT_BYTES 32
void websocket_accept_value(const char *key, char out[WEBSOCKET_ACCEPT_BYTES]);

enum websocket_ending {
    WEBSOCKET_BROKEN,  /* without a close frame */
    WEBSOCKET_CLOSED,  /* by the client */
    WEBSOCKET_REFUSED, /* by the owner, or by the server for a bad frame */
};
/* Call it for HTTP_GONE. */
enum websocket_ending websocket_ending(const struct http_conn *c);

#endif
