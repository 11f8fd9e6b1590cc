/* edge_socket.c - connects a page's WebSocket or HTTP link (struct socket) to a
 * hub. It admits and frees the socket, passes its messages to the backlog, and
 * writes the hub's frames. edge.h tells the story. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/system.h"
#include "proto/codec.h"
#include "relay/edge/edge_inner.h"
#include "relay/edge/edge_link.h"
#include "util/text/json.h"

/* A connection gets about this much output in one turn, so that it doesn't
 * delay the others. */
#define BATCH_BYTES 32768
/* A connection is silent until its hello. The edge allows this many silent
 * connections, plus half of connections_max. */
#define SILENT_MIN 16

#define PROTOCOL_BINARY "baton.v1"
#define PROTOCOL_JSON   "baton.v1.json"
/* @baton/socket.io also offers this one, only to name itself. */
#define PROTOCOL_SOCKET_IO "baton.socket.io"

/* --- open and end --------------------------------------------------------- */

static uint32_t message_max(bool json)
{
    return json ? EDGE_JSON_FRAME_MAX : EDGE_FRAME_MAX;
}

/* Takes the client's first subprotocol that is ours. False: there is none. */
static bool choose_subprotocol(const struct http_request *r,
                               struct websocket_terms *out)
{
    struct bytes offers = codec_text(r->headers[HEADER_WEBSOCKET_PROTOCOL]);
    while (offers.n > 0) {
        const struct bytes offer = http_take_item(&offers, ',');
        const bool json = http_is_word(offer, PROTOCOL_JSON);
        if (json || http_is_word(offer, PROTOCOL_BINARY)) {
            *out =
                (struct websocket_terms){json ? PROTOCOL_JSON : PROTOCOL_BINARY,
                                         message_max(json), json};
            return true;
        }
    }
    return false;
}

/* Connects the socket to the hub, or returns the code to close it with. This
 * runs after the WebSocket's upgrade, because browsers hide HTTP errors from
 * the page. */
static Pb__CloseCode admit(struct edge *e, struct socket *s,
                           const struct http_request *r, const char **out_why)
{
    if (!edge_admit_address(e, s->address)) {
        e->counts.refused_rate++;
        *out_why = "too many connections from this address";
        return PB__CLOSE_CODE__CLOSE_RATE;
    }
    if (!edge_admit_origin(e, r, &s->origin)) {
        *out_why = "pages of this Origin may not connect: it isn't in the "
                   "relay's setting origin";
        return PB__CLOSE_CODE__CLOSE_FORBIDDEN;
    }
    /* Silent connections must not crowd out clients with a token. */
    const bool has_capacity =
        e->connections < share_capacity(e->shares.connections.limits) &&
        e->silent < e->connections_max / 2 + SILENT_MIN;
    s->conn = has_capacity ? hub_connect(edge_hub(e, s), client_now_ms()) : 0;
    if (s->conn == 0) {
        e->counts.refused_busy++;
        *out_why = EDGE_FULL_TEXT;
        return PB__CLOSE_CODE__CLOSE_BUSY;
    }
    return PB__CLOSE_CODE__CLOSE_NONE;
}

struct socket *edge_socket_admit(struct edge *e,
                                 const struct http_event *incoming,
                                 struct edge_close *out)
{
    struct socket *s = malloc(sizeof *s);
    ASSERT(s != NULL);
    *s = (struct socket){.kind = EDGE_SOCKET,
                         .uplink = CLUSTER_MAP_DEFAULT,
                         .address = edge_address(e, incoming)};
    s->access = edge_access_record(
        e, incoming,
        edge_is_link_request(incoming->request) ? "http" : "websocket");
    out->code = admit(e, s, incoming->request, &out->why);
    e->counts.accepted++;
    if (out->code != PB__CLOSE_CODE__CLOSE_NONE) {
        access_log_blame(s->access,
                         end_reason_name(hub_end_reason_of_close(out->code)));
        access_log_end(s->access, (uint32_t)out->code, out->why);
        free(s->access);
        free(s->origin);
        free(s);
        return NULL;
    }
    ASSERT(*edge_socket_entry(e, s->uplink, s->conn) == NULL);
    *edge_socket_entry(e, s->uplink, s->conn) = s;
    e->connections++;
    e->silent++;
    return s;
}

static void attach_websocket(struct edge *e, const struct http_event *incoming,
                             bool json)
{
    struct edge_close refusal;
    struct socket *s = edge_socket_admit(e, incoming, &refusal);
    if (s == NULL) {
        websocket_close(incoming->conn, (uint16_t)refusal.code, refusal.why);
        return;
    }
    s->transport = incoming->conn;
    s->json = json;
    s->by_socket_io =
        http_lists(incoming->request->headers[HEADER_WEBSOCKET_PROTOCOL],
                   PROTOCOL_SOCKET_IO);
    http_set_user(s->transport, s);
}

static void refuse_upgrade(struct edge *e, const struct http_event *incoming,
                           uint32_t status, const char *why)
{
    struct access_client *access = edge_access_record(e, incoming, "websocket");
    access_log_end(access, status, why);
    free(access);
    http_refuse(incoming->conn, status, why);
}

void edge_socket_open(struct edge *e, const struct http_event *incoming)
{
    struct websocket_terms terms;
    if (e->draining) {
        refuse_upgrade(e, incoming, 503,
                       "this relay is stopping: try another one");
    } else if (!choose_subprotocol(incoming->request, &terms)) {
        refuse_upgrade(e, incoming, 400,
                       "expected the subprotocol baton.v1 or baton.v1.json");
    } else if (websocket_accept(incoming->conn, incoming->request, &terms)) {
        attach_websocket(e, incoming, terms.text);
    }
}

bool edge_socket_take_share(struct edge *e, struct socket *s,
                            const struct token_grant *grant)
{
    const struct share_owner owner = edge_namespace_owner(grant);
    if (resource_allows(&e->shares.descriptors, owner, 1) &&
        resource_take(&e->shares.connections, owner, 1, &s->connection_share)) {
        resource_hold(&e->shares.descriptors, owner, 1, &s->descriptor);
        return true;
    }
    e->counts.refused_busy++;
    hub_close_connection(edge_hub(e, s), s->conn, PB__CLOSE_CODE__CLOSE_BUSY,
                         EDGE_FULL_TEXT);
    return false;
}

void edge_socket_move(struct edge *e, struct socket *s, uint32_t uplink)
{
    if (uplink == s->uplink) {
        return;
    }
    const uint64_t now_ms = client_now_ms();
    *edge_socket_entry(e, s->uplink, s->conn) = NULL;
    hub_disconnect(edge_hub(e, s), s->conn, now_ms);
    s->uplink = (uint8_t)uplink;
    s->conn = hub_connect(edge_hub(e, s), now_ms);
    ASSERT(s->conn != 0); /* each hub has capacity for all connections */
    ASSERT(*edge_socket_entry(e, uplink, s->conn) == NULL);
    *edge_socket_entry(e, uplink, s->conn) = s;
}

void edge_socket_end(struct edge *e, struct socket *s)
{
    ASSERT(s->transport == NULL);
    ASSERT(s->backlog == NULL);
    edge_message_drop(e, s);
    *edge_socket_entry(e, s->uplink, s->conn) = NULL;
    e->connections--;
    resource_release(&s->connection_share);
    resource_release(&s->descriptor);
    /* token_s is 0 until the hello's token has been checked. */
    e->silent -= s->token_s == 0;
    hub_disconnect(edge_hub(e, s), s->conn, client_now_ms());
    free(s->window);
    free(s->access);
    free(s->origin);
    free(s);
}

/* Returns why the hub closes the connection; CLOSE_NONE: it doesn't. */
static struct edge_close closing_of(const struct edge *e,
                                    const struct socket *s)
{
    struct edge_close how;
    how.code = hub_closing(edge_hub(e, s), s->conn, &how.why);
    /* The hello did arrive, but waits in the edge for the check of its token.
     * The hub's reason, that no hello came, would mislead. */
    if (how.code == PB__CLOSE_CODE__CLOSE_NO_HELLO && s->token_wait != NULL) {
        how.why = edge_message_wait_reason(s);
    }
    return how;
}

static void log_end(const struct edge *e, const struct socket *s,
                    enum websocket_ending how)
{
    const struct edge_close closing = closing_of(e, s);
    Pb__EndReason reason = hub_end_reason(edge_hub(e, s), s->conn);
    if (reason == END_REASON(DISCONNECTED) && how != WEBSOCKET_BROKEN) {
        reason =
            how == WEBSOCKET_CLOSED ? END_REASON(CLOSED) : END_REASON(REFUSED);
    }
    access_log_blame(s->access, end_reason_name(reason));
    access_log_end(s->access, (uint32_t)closing.code, closing.why);
}

void edge_socket_disconnected(struct edge *e, struct socket *s,
                              enum websocket_ending how)
{
    s->transport = NULL;
    /* A queued hello is handled now. Otherwise the device could reconnect and
     * send a new hello first; the old hello would then move the device's tabs
     * back to this dead connection. */
    if (s->token_s == 0) {
        edge_backlog_finish(e, s);
    }
    log_end(e, s, how);
    edge_message_drop(e, s);
    if (s->backlog == NULL) {
        edge_socket_end(e, s);
    }
}

/* --- input ---------------------------------------------------------------- */

void edge_socket_pause(const struct socket *s, bool pause)
{
    if (s->by_http) {
        edge_link_pause(s->http, pause);
    } else {
        http_pause(s->transport, pause);
    }
}

void edge_socket_trust(const struct socket *s)
{
    if (s->by_http) {
        s->http->trusted = true;
    } else {
        http_trust(s->transport);
    }
}

/* Closes the connection by way of its backlog, so that the messages before the
 * refused one still take effect. */
static void refuse(struct edge *e, struct socket *s, Pb__CloseCode code,
                   const char *why)
{
    edge_backlog_put(
        e, s, (struct bytes){(const uint8_t *)why, strlen(why) + 1}, code);
}

void edge_socket_event(struct edge *e, const struct http_event *event)
{
    struct socket *s = event->user;
    char why[64];
    switch (event->type) {
    case HTTP_MESSAGE:
        if (event->text == s->json) {
            edge_backlog_put(e, s, event->data, PB__CLOSE_CODE__CLOSE_NONE);
            break;
        }
        refuse(e, s, PB__CLOSE_CODE__CLOSE_PROTOCOL,
               s->json ? "expected JSON in text frames"
                       : "expected binary frames");
        break;
    case HTTP_TOO_LONG:
        (void)snprintf(why, sizeof why, "a message has at most %u bytes",
                       message_max(s->json));
        refuse(e, s, PB__CLOSE_CODE__CLOSE_LARGE, why);
        break;
    case HTTP_NO_MEMORY:
        refuse(e, s, PB__CLOSE_CODE__CLOSE_BUSY,
               "too many messages are on their way at once");
        break;
    case HTTP_NOT_INFLATED:
        e->counts.malformed++;
        refuse(e, s, PB__CLOSE_CODE__CLOSE_PROTOCOL,
               "expected a message that is compressed by itself "
               "(client_no_context_takeover)");
        break;
    case HTTP_NOT_UTF8:
        e->counts.malformed++;
        refuse(e, s, PB__CLOSE_CODE__CLOSE_PROTOCOL, "the text isn't UTF-8");
        break;
    /* The connection can take more output. */
    case HTTP_ROOM:
        edge_socket_flush(e, s);
        break;
    case HTTP_GONE:
        edge_socket_disconnected(e, s, websocket_ending(event->conn));
        break;
    case HTTP_ASKED:
    case HTTP_BODY:
        ASSERT(false);
    }
}

/* --- output --------------------------------------------------------------- */

/* Encodes a frame as JSON. The result is valid until the next call. */
static struct bytes json_of(struct edge *e, const ProtobufCMessage *m)
{
    for (size_t bytes = 1024 + codec_size(m) * 4;; bytes *= 2) {
        if (e->json_bytes < bytes) {
            free(e->json);
            e->json = malloc(bytes);
            ASSERT(e->json != NULL);
            e->json_bytes = bytes;
        }
        const size_t n = json_write(m, JSON_SKIP_DEFAULTS, e->json, bytes);
        if (n > 0) {
            return (struct bytes){(const uint8_t *)e->json, n};
        }
    }
}

/* Takes the hub's next frame, in the socket's encoding. Returns false if the
 * hub has none. */
static bool take_message(struct edge *e, const struct socket *s,
                         struct bytes *out)
{
    const Pb__RelayFrame *frame = NULL;
    if (!s->json) {
        return hub_next_bytes(edge_hub(e, s), s->conn, out);
    }
    if (!hub_next_frame(edge_hub(e, s), s->conn, &frame)) {
        return false;
    }
    *out = json_of(e, &frame->base);
    return true;
}

void edge_socket_send(const struct socket *s, struct bytes message)
{
    if (s->by_http) {
        edge_link_send(s->http, message);
    } else {
        websocket_send(s->transport, message);
    }
}

/* True: messages may be left for the next turn. */
static bool send_messages(struct edge *e, struct socket *s)
{
    struct bytes message;
    /* A slow reader's messages wait in the hub, which limits them. */
    if (!s->by_http && http_is_blocked(s->transport)) {
        return true;
    }
    if (s->by_http && edge_link_is_blocked(s->http)) {
        /* Between two reads, a link has no socket buffer to take its frames, so
         * the hub must allow them more space. */
        (void)hub_hold_back(edge_hub(e, s), s->conn);
        return true;
    }
    for (size_t n = 0; n < BATCH_BYTES; n += message.n) {
        if (!edge_pace_admits(e, s) || !take_message(e, s, &message)) {
            return false;
        }
        edge_pace_send(e, s, message);
    }
    return true;
}

/* Sends the hub's remaining frames, and then the close code. */
static void close_transport(struct edge *e, const struct socket *s,
                            struct edge_close how)
{
    struct bytes message;
    while (take_message(e, s, &message)) {
        edge_socket_send(s, message);
    }
    if (s->by_http) {
        edge_link_close(e, s->http, how);
    } else {
        websocket_close(s->transport, (uint16_t)how.code, how.why);
    }
}

void edge_socket_flush(struct edge *e, struct socket *s)
{
    if (s->transport == NULL) {
        return;
    }
    const bool more = send_messages(e, s);
    const struct edge_close how = closing_of(e, s);
    if (how.code != PB__CLOSE_CODE__CLOSE_NONE) {
        close_transport(e, s, how);
    } else if (s->by_http) {
        edge_link_flush(s->http, more);
    } else {
        http_flush(s->transport);
        if (more) {
            http_want_room(s->transport);
        }
    }
}
