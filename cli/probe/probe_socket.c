#include "cli/probe/probe_socket.h"

#include <openssl/evp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <wslay/wslay.h>

#include "client/system.h"
#include "host/clock.h"
#include "proto/codec.h"
#include "transport/http/http_request.h"
#include "transport/http/websocket.h"
#include "util/text/digits.h"

#define SUBPROTOCOL "baton.v1"
#define HEAD_END    "\r\n\r\n"
/* The probe's own deadline usually ends a dial. */
#define DIAL_MS 5000

/* The first error counts. */
__attribute__((format(printf, 2, 3))) static void fail(struct probe_socket *s,
                                                       const char *format, ...)
{
    if (s->error[0] == '\0') {
        va_list args;
        va_start(args, format);
        (void)vsnprintf(s->error, sizeof s->error, format, args);
        va_end(args);
    }
}

/* --- frames --------------------------------------------------------------- */

static ssize_t on_receive(wslay_event_context_ptr wslay, uint8_t *out,
                          size_t space, int flags, void *user)
{
    struct probe_socket *s = user;
    const size_t n = min_u64(space, s->unread.n);
    (void)flags;
    if (n == 0) {
        wslay_event_set_error(wslay, WSLAY_ERR_WOULDBLOCK);
        return -1;
    }
    memcpy(out, s->unread.data, n);
    s->unread = (struct bytes){s->unread.data + n, s->unread.n - n};
    return (ssize_t)n;
}

static ssize_t on_send(wslay_event_context_ptr wslay, const uint8_t *data,
                       size_t n, int flags, void *user)
{
    struct probe_socket *s = user;
    (void)flags;
    if (!stream_send_bytes(&s->stream, (struct bytes){data, n})) {
        wslay_event_set_error(wslay, WSLAY_ERR_CALLBACK_FAILURE);
        return -1;
    }
    return (ssize_t)n;
}

static int on_mask(wslay_event_context_ptr wslay, uint8_t *out, size_t n,
                   void *user)
{
    (void)wslay;
    (void)user;
    return client_fill_random(out, n) ? 0 : -1;
}

static void on_frames(wslay_event_context_ptr wslay,
                      const struct wslay_event_on_msg_recv_arg *m, void *user)
{
    struct probe_socket *s = user;
    (void)wslay;
    if (m->opcode == WSLAY_CONNECTION_CLOSE) {
        const bool has_reason = m->msg_length > 2;
        s->close_code =
            m->status_code != 0 ? m->status_code : WSLAY_CODE_NO_STATUS_RCVD;
        fail(s, "the WebSocket was closed with code %u%s%.*s", s->close_code,
             has_reason ? ": " : "", has_reason ? (int)m->msg_length - 2 : 0,
             has_reason ? (const char *)m->msg + 2 : "");
    } else if (!wslay_is_ctrl_frame(m->opcode)) {
        s->heard_ms = host_now_ms();
        s->peer.on_message(s->peer.user, (struct bytes){m->msg, m->msg_length});
    }
}

/* If a write fails, the next read says why. */
static void flush(struct probe_socket *s)
{
    (void)wslay_event_send(s->wslay);
    stream_flush(&s->stream);
}

static void take_frames(struct probe_socket *s, struct bytes in)
{
    s->unread = in;
    /* wslay may return at a frame's head, though more input is there. */
    while (s->unread.n > 0 && s->error[0] == '\0') {
        if (wslay_event_recv(s->wslay) != 0 ||
            !wslay_event_want_read(s->wslay)) {
            fail(s, "a frame of the WebSocket is malformed or too long");
        }
    }
    flush(s);
}

void probe_socket_send(struct probe_socket *s, struct bytes message)
{
    const struct wslay_event_msg m = {WSLAY_BINARY_FRAME, message.data,
                                      message.n};
    if (s->wslay != NULL && wslay_event_queue_msg(s->wslay, &m) == 0) {
        flush(s);
    }
}

void probe_socket_say_close(struct probe_socket *s)
{
    if (s->wslay != NULL &&
        wslay_event_queue_close(s->wslay, WSLAY_CODE_NORMAL_CLOSURE, NULL, 0) ==
            0) {
        flush(s);
    }
}

/* --- the upgrade ---------------------------------------------------------- */

static void send_upgrade(struct probe_socket *s)
{
    uint8_t nonce[16];
    char request[4096];
    const bool filled = client_fill_random(nonce, sizeof nonce);
    ASSERT(filled);
    (void)EVP_EncodeBlock((uint8_t *)s->key, nonce, sizeof nonce);
    (void)snprintf(request, sizeof request,
                   "GET %s HTTP/1.1\r\nHost: %s\r\nOrigin: %.512s\r\n"
                   "User-Agent: baton-probe/" BATON_VERSION "\r\n"
                   "Connection: Upgrade\r\nUpgrade: websocket\r\n"
                   "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: %s\r\n"
                   "Sec-WebSocket-Protocol: " SUBPROTOCOL HEAD_END,
                   s->peer.url->target, s->peer.url->authority, s->peer.origin,
                   s->key);
    s->phase = PROBE_UPGRADING;
    if (stream_send_bytes(&s->stream, codec_text(request))) {
        stream_flush(&s->stream);
    }
}

/* Returns a header of the answer's complete head; empty: it has none. */
static struct bytes header(const struct probe_socket *s, const char *name)
{
    for (const char *at = strstr(s->answer, "\r\n");
         at != NULL && at[2] != '\r'; at = strstr(at + 2, "\r\n")) {
        struct bytes line = {(const uint8_t *)at + 2, strcspn(at + 2, "\r")};
        if (http_is_word(http_take_item(&line, ':'), name)) {
            return http_take_item(&line, '\n');
        }
    }
    return codec_text("");
}

/* Checks what a browser checks (RFC 6455, 4.1). */
static void open_frames(struct probe_socket *s)
{
    static const struct wslay_event_callbacks callbacks = {
        .recv_callback = on_receive,
        .send_callback = on_send,
        .genmask_callback = on_mask,
        .on_msg_recv_callback = on_frames};
    char accept[WEBSOCKET_ACCEPT_BYTES];
    websocket_accept_value(s->key, accept);
    const char *const needed[][2] = {{"Upgrade", "websocket"},
                                     {"Sec-WebSocket-Accept", accept},
                                     {"Sec-WebSocket-Protocol", SUBPROTOCOL}};
    for (size_t i = 0; i < countof(needed); i++) {
        if (!http_is_word(header(s, needed[i][0]), needed[i][1])) {
            fail(s, "the answer is 101, but its header %s is missing or wrong",
                 needed[i][0]);
            return;
        }
    }
    const int error = wslay_event_context_client_init(&s->wslay, &callbacks, s);
    ASSERT(error == 0);
    wslay_event_config_set_max_recv_msg_length(s->wslay, PROBE_MESSAGE_BYTES);
    s->phase = PROBE_OPEN;
    s->opened_ms = host_now_ms();
    s->heard_ms = s->opened_ms;
}

static void fail_by_status(struct probe_socket *s)
{
    const char *line = s->answer + strlen("HTTP/1.1 ");
    const struct bytes to = header(s, "Location");
    fail(s, "the answer is %.*s%s%.*s", (int)strcspn(line, "\r"), line,
         to.n > 0 ? ", to " : "", (int)to.n,
         to.n > 0 ? (const char *)to.data : "");
}

static void take_answer(struct probe_socket *s, struct bytes in)
{
    static const char http[] = "HTTP/1.";
    const size_t before_n = s->answer_n;
    const size_t n = min_u64(in.n, sizeof s->answer - 1 - before_n);
    memcpy(s->answer + before_n, in.data, n);
    s->answer_n += n;
    const char *end = strstr(s->answer, HEAD_END);
    const struct bytes digits = {(uint8_t *)s->answer + strlen("HTTP/1.1 "), 3};
    uint64_t status = 0;
    if (memcmp(s->answer, http, min_u64(s->answer_n, strlen(http))) != 0 ||
        (end == NULL ? n < in.n : !decimal_read_bytes(digits, 999, &status))) {
        fail(s, "the answer isn't HTTP, or its head is too long");
    }
    if (end == NULL || s->error[0] != '\0') {
        return;
    }
    const size_t head_n = (size_t)(end - s->answer) + strlen(HEAD_END);
    s->status = (uint32_t)status;
    if (status == 101) {
        const size_t used_n = head_n - before_n;
        open_frames(s);
        if (s->phase == PROBE_OPEN) {
            take_frames(s, (struct bytes){in.data + used_n, in.n - used_n});
        }
        return;
    }
    /* The body's start shows whether a relay has answered. */
    uint64_t body_n = 0;
    if (s->answer_n > head_n ||
        !decimal_read_bytes(header(s, "Content-Length"), UINT32_MAX, &body_n) ||
        body_n == 0) {
        fail_by_status(s);
    }
}

/* --- the connection ------------------------------------------------------- */

static bool has_answered(const struct probe_socket *s)
{
    char why[TLS_WHY_BYTES];
    nng_sockaddr remote;
    return stream_refused(&s->stream, why) ||
           nng_stream_get_addr(s->stream.nng, NNG_OPT_REMADDR, &remote) == 0;
}

static void take_input(struct probe_socket *s)
{
    char why[TLS_WHY_BYTES];
    struct bytes in;
    if (s->phase == PROBE_DIALING && has_answered(s)) {
        s->phase = PROBE_SHAKING;
    }
    if (s->phase == PROBE_SHAKING && !stream_is_shaking(&s->stream) &&
        !s->stream.broken) {
        send_upgrade(s);
    }
    while (s->error[0] == '\0' &&
           stream_next_bytes(&s->stream, &in) == STREAM_FRAME) {
        (s->phase == PROBE_OPEN ? take_frames : take_answer)(s, in);
    }
    if (s->error[0] == '\0' && !s->stream.broken) {
        stream_read(&s->stream);
    }
    if (s->stream.broken) {
        s->tls_refused = stream_refused(&s->stream, why);
        fail(s, "%s%s", s->tls_refused ? "" : "the connection ended: ",
             stream_why(&s->stream, why));
    }
}

static void note_detours(struct net_dialer *d)
{
    struct probe_socket *s = d->user;
    if (s != NULL && net_dial_resolved(d, &s->resolved_ms)) {
        const char *silent = net_dial_silent_host(d);
        (void)snprintf(s->silent_host, sizeof s->silent_host, "%s",
                       silent != NULL ? silent : "");
    }
}

static void take_dial(struct stream_env *env, struct net_dialer *d)
{
    nng_stream *nng = NULL;
    int error = 0;
    note_detours(d);
    struct probe_socket *s = net_dialed(d, &nng, &error);
    if (s == NULL) {
        return;
    }
    const struct stream_options o = {
        .body_max = PROBE_MESSAGE_BYTES,
        .queue_max = PROBE_MESSAGE_BYTES,
        .tls = {s->peer.tls, TLS_DIALS, s->peer.url->host},
        .user = s};
    s->dialer = NULL;
    s->unresolved = error < 0;
    s->timed_out = error == NNG_ETIMEDOUT;
    s->has_stream = error == 0 && stream_init(&s->stream, env, nng, &o);
    if (!s->has_stream) {
        fail(s, "can't reach %s: %s", s->peer.url->address,
             net_error(error != 0 ? error : NNG_ENOMEM));
        return;
    }
    take_input(s);
}

bool probe_socket_awaits_server(struct probe_socket *s)
{
    if (s->phase != PROBE_DIALING || !s->has_stream || s->error[0] != '\0') {
        return false;
    }
    take_input(s);
    return true;
}

void probe_socket_dial(struct probe_socket *s, struct stream_env *env,
                       const struct probe_peer *peer)
{
    const struct net_dial_options o = {
        .address = peer->url->address, .limit_ms = DIAL_MS, .user = s};
    s->peer = *peer;
    s->phase = PROBE_DIALING;
    s->dialed_ms = host_now_ms();
    s->dialer = net_dial(&env->inbox, &o);
}

static void drain_inbox(struct stream_env *env)
{
    struct inbox_node *next = NULL;
    for (struct inbox_node *n = inbox_take(&env->inbox); n != NULL; n = next) {
        struct stream *stream = n->owner;
        next = n->next;
        if (n->kind == INBOX_DIAL) {
            take_dial(env, n->owner);
        } else if (stream_took(stream, n->kind) && !stream->closed) {
            take_input(stream->user);
        }
    }
}

void probe_sockets_turn(struct stream_env *env, uint32_t timeout_ms)
{
    stream_env_flush(env);
    inbox_sleep(&env->inbox, (int)timeout_ms);
    drain_inbox(env);
}

void probe_socket_close(struct probe_socket *s)
{
    net_dial_cancel(&s->dialer);
    if (s->has_stream) {
        stream_close(&s->stream);
    }
    if (s->wslay != NULL) {
        wslay_event_context_free(s->wslay);
        s->wslay = NULL;
    }
}

static void ended(void *user)
{
    stream_fini(&((struct probe_socket *)user)->stream);
}

bool probe_sockets_end(struct stream_env *env)
{
    const uint64_t until_ms = host_now_ms() + NET_CLOSE_MS;
    do {
        drain_inbox(env);
        stream_env_reap(env, ended);
    } while (net_wait_end(&env->inbox, until_ms));
    if (env->inbox.users_n > 0) {
        return false;
    }
    stream_env_fini(env);
    return true;
}
