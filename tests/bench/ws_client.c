#include "tests/bench/ws_client.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define ABNORMAL 1006
#define HEAD_MAX 14

/* 127.1.0.0, the address of the first client. */
#define FIRST_ADDRESS 0x7f010000u

enum opcode {
    OP_TEXT = 1,
    OP_BINARY = 2,
    OP_CLOSE = 8,
    OP_PING = 9,
    OP_PONG = 10,
};

static void from_own_address(int fd, uint32_t number)
{
    int on = 1;
    struct sockaddr_in from = {.sin_family = AF_INET};
    from.sin_addr.s_addr = htonl(FIRST_ADDRESS + number);
    /* Lets connect() choose the port, so that it only has to be free for this
     * target. */
    (void)setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof on);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    ASSERT(bind(fd, (struct sockaddr *)(void *)&from, sizeof from) == 0);
}

/* --- bytes, with or without TLS ------------------------------------------- */

/* The first write begins the handshake. */
static SSL *tls_over(int fd)
{
    static SSL_CTX *context;
    if (context == NULL) {
        context = SSL_CTX_new(TLS_client_method());
        ASSERT(context != NULL);
        (void)SSL_CTX_set_mode(context, SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
        (void)SSL_CTX_set_read_ahead(context, 1);
        /* As browsers do. The handshake of P-384 takes several times as long.
         */
        ASSERT(SSL_CTX_set1_groups_list(context, "X25519:P-256") == 1);
        /* OpenSSL writes without MSG_NOSIGNAL. */
        (void)signal(SIGPIPE, SIG_IGN);
    }
    SSL *tls = SSL_new(context);
    ASSERT(tls != NULL && SSL_set_fd(tls, fd) == 1);
    SSL_set_connect_state(tls);
    return tls;
}

/* Converts a result of OpenSSL to that of send() or recv(). */
static ssize_t tls_result(const SSL *tls, int result)
{
    if (result > 0) {
        return result;
    }
    const int why = SSL_get_error(tls, result);
    const bool waits =
        why == SSL_ERROR_WANT_READ || why == SSL_ERROR_WANT_WRITE;
    errno = waits ? EAGAIN : ECONNRESET;
    return -1;
}

static ssize_t write_some(const struct ws *w, const uint8_t *data, size_t n)
{
    return w->tls != NULL ? tls_result(w->tls, SSL_write(w->tls, data, (int)n))
                          : send(w->fd, data, n, MSG_NOSIGNAL | MSG_DONTWAIT);
}

/* Like recv(), returns fewer than `n` bytes only if the socket is empty. */
static ssize_t tls_read(SSL *tls, uint8_t *memory, size_t n)
{
    BIO *from = SSL_get_rbio(tls);
    const uint64_t before = BIO_number_read(from);
    size_t got = 0;
    bool empty = false;
    while (got < n && !empty) {
        const ssize_t more =
            tls_result(tls, SSL_read(tls, memory + got, (int)(n - got)));
        if (more < 0) {
            return got > 0 ? (ssize_t)got : -1;
        }
        got += (size_t)more;
        /* OpenSSL asks the socket for at least a whole record. If it got less,
         * another system call would find nothing. */
        empty = !SSL_has_pending(tls) &&
                BIO_number_read(from) - before < SSL3_RT_MAX_PLAIN_LENGTH;
    }
    return (ssize_t)got;
}

static ssize_t read_some(const struct ws *w, uint8_t *memory, size_t n)
{
    return w->tls != NULL ? tls_read(w->tls, memory, n)
                          : recv(w->fd, memory, n, MSG_DONTWAIT);
}

bool ws_dial(struct ws *w, const struct ws_target *target, uint32_t number)
{
    *w = (struct ws){.target = target, .text = target->text};
    w->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (w->fd < 0) {
        return false;
    }
    from_own_address(w->fd, number);
    struct sockaddr_in to = target->to;
    /* Reading from the socket reports a failed connection. */
    if (connect(w->fd, (struct sockaddr *)(void *)&to, sizeof to) != 0 &&
        errno != EINPROGRESS) {
        (void)close(w->fd);
        w->fd = -1;
        return false;
    }
    w->tls = target->tls ? tls_over(w->fd) : NULL;
    return true;
}

/* --- output --------------------------------------------------------------- */

static void put(struct ws *w, const uint8_t *data, size_t n)
{
    ssize_t sent = w->unsent_n > 0 ? 0 : write_some(w, data, n);
    size_t gone = sent < 0 ? 0 : (size_t)sent;
    /* Reading from the socket reports a broken connection. */
    if (gone == n || (sent < 0 && errno != EAGAIN && errno != ENOTCONN)) {
        return;
    }
    uint8_t *more = realloc(w->unsent, w->unsent_n + n - gone);
    ASSERT(more != NULL);
    memcpy(more + w->unsent_n, data + gone, n - gone);
    w->unsent = more;
    w->unsent_n += (uint32_t)(n - gone);
}

static void ask_upgrade(struct ws *w)
{
    const struct ws_target *t = w->target;
    char text[512];
    int n =
        snprintf(text, sizeof text,
                 "GET %s HTTP/1.1\r\nHost: load\r\nUpgrade: websocket\r\n"
                 "Connection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
                 "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
                 "%s%s%s\r\n",
                 t->path, t->protocol == NULL ? "" : "Sec-WebSocket-Protocol: ",
                 t->protocol == NULL ? "" : t->protocol,
                 t->protocol == NULL ? "" : "\r\n");
    w->target = NULL;
    put(w, (const uint8_t *)text, (size_t)n);
}

void ws_writable(struct ws *w)
{
    if (w->target != NULL) {
        ask_upgrade(w);
        return;
    }
    if (w->unsent_n > 0) {
        uint8_t *data = w->unsent;
        uint32_t n = w->unsent_n;
        w->unsent = NULL;
        w->unsent_n = 0;
        put(w, data, n);
        free(data);
    }
}

/* Clients must mask their frames. A mask of zeros is enough, because no proxy
 * is involved. */
static void send_frame(struct ws *w, enum opcode op, struct bytes body)
{
    uint8_t frame[HEAD_MAX + WS_SEND_BYTES_MAX];
    ASSERT(body.n <= WS_SEND_BYTES_MAX);
    size_t head = 6;
    frame[0] = (uint8_t)(0x80u | op);
    if (body.n < 126) {
        frame[1] = (uint8_t)(0x80 | body.n);
    } else {
        frame[1] = 0x80 | 126;
        frame[2] = (uint8_t)(body.n >> 8);
        frame[3] = (uint8_t)body.n;
        head = 8;
    }
    memset(frame + head - 4, 0, 4);
    if (body.n > 0) {
        memcpy(frame + head, body.data, body.n);
    }
    put(w, frame, head + body.n);
}

void ws_send(struct ws *w, struct bytes message)
{
    send_frame(w, w->text ? OP_TEXT : OP_BINARY, message);
}

void ws_close(struct ws *w)
{
    static const uint8_t normal[] = {1000 >> 8, 1000 & 0xff};
    if (w->fd >= 0) {
        if (w->open) {
            send_frame(w, OP_CLOSE, (struct bytes){normal, sizeof normal});
        }
        (void)close(w->fd);
    }
    SSL_free(w->tls);
    free(w->kept);
    free(w->unsent);
    *w = (struct ws){.fd = -1};
}

/* --- input ---------------------------------------------------------------- */

struct ws_input ws_receive(struct ws *w, uint8_t *memory, size_t memory_n)
{
    ASSERT(w->kept_n < memory_n);
    if (w->kept_n > 0) {
        memcpy(memory, w->kept, w->kept_n);
    }
    ssize_t got = read_some(w, memory + w->kept_n, memory_n - w->kept_n);
    bool ended = got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR);
    size_t n = w->kept_n + (got < 0 ? 0 : (size_t)got);
    free(w->kept);
    w->kept = NULL;
    w->kept_n = 0;
    if (w->tls != NULL && !w->open) {
        ws_writable(w); /* the request for the upgrade awaits the handshake */
    }
    return (struct ws_input){{memory, n}, ended};
}

static enum ws_result keep(struct ws *w, struct ws_input *input)
{
    if (input->ended) {
        w->code = w->code == 0 ? ABNORMAL : w->code;
        return WS_ENDED;
    }
    if (input->in.n > 0) {
        w->kept = malloc(input->in.n);
        ASSERT(w->kept != NULL);
        memcpy(w->kept, input->in.data, input->in.n);
        w->kept_n = (uint32_t)input->in.n;
    }
    return WS_MORE;
}

/* Takes the HTTP response to the upgrade, up to its empty line. */
static enum ws_result upgrade(struct ws *w, struct ws_input *input)
{
    const uint8_t *end = memmem(input->in.data, input->in.n, "\r\n\r\n", 4);
    if (end == NULL) {
        return keep(w, input);
    }
    const char *line = (const char *)input->in.data;
    bool http = input->in.n > 12 && strncmp(line, "HTTP/1.", 7) == 0;
    unsigned long status = http ? strtoul(line + 9, NULL, 10) : 0;
    if (status != 101) {
        w->code = status < 1000 && status > 0 ? (uint16_t)status : ABNORMAL;
        return WS_ENDED;
    }
    w->open = true;
    size_t used = (size_t)(end + 4 - input->in.data);
    input->in = (struct bytes){end + 4, input->in.n - used};
    return WS_OPENED;
}

/* Sets the lengths of the frame's header and body. Returns false if the header
 * isn't complete. */
static bool head_of(struct bytes in, size_t *out_head, size_t *out_body)
{
    size_t length = in.n < 2 ? 0 : in.data[1] & 0x7fu;
    size_t more = length < 126 ? 0 : length == 126 ? 2 : 8;
    if (in.n < 2 + more) {
        return false;
    }
    if (more > 0) {
        length = 0;
        for (size_t i = 0; i < more; i++) {
            length = length << 8 | in.data[2 + i];
        }
    }
    *out_head = 2 + more;
    *out_body = length;
    return true;
}

enum ws_result ws_take(struct ws *w, struct ws_input *input, struct bytes *out)
{
    if (!w->open) {
        return upgrade(w, input);
    }
    for (;;) {
        size_t head = 0;
        size_t body = 0;
        struct bytes in = input->in;
        if (!head_of(in, &head, &body) || in.n - head < body) {
            return keep(w, input);
        }
        input->in = (struct bytes){in.data + head + body, in.n - head - body};
        *out = (struct bytes){in.data + head, body};
        switch (in.data[0] & 0xf) {
        case OP_TEXT:
        case OP_BINARY:
            return WS_MESSAGE;
        case OP_PING:
            send_frame(w, OP_PONG, *out);
            break;
        case OP_CLOSE:
            w->code = 1005; /* no code given */
            if (body >= 2) {
                w->code = (uint16_t)(out->data[0] << 8 | out->data[1]);
            }
            return WS_ENDED;
        default:
            break;
        }
    }
}
