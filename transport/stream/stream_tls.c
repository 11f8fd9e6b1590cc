/* The TLS of stream.h, between the connection's bytes and the stream's.
 *
 *    connection --> received --tls_session_read()--> in
 *    connection <-- flight <-- sealed <--tls_session_write()-- the queue
 *
 * A step of the handshake counts as a receive: its end posts rx_node. */
#include <stdlib.h>
#include <string.h>

#include "transport/stream/stream_inner.h"

/* The most that a record adds to its plain bytes, with AES-GCM or ChaCha20. */
#define RECORD_EXTRA_BYTES 32
/* Twice a flight. Only a remote end that provokes alerts and doesn't read them
 * reaches it. */
#define UNSENT_BYTES_MAX ((size_t)2 * BUFFERS_BYTES_PART)

/* Makes space for n more bytes in `sealed`, or breaks the stream. */
static bool reserve(struct stream *s, size_t n)
{
    struct stream_tls *t = s->tls;
    const struct bytes keep = {t->sealed.data, t->sealed_n};
    if (!s->broken &&
        (keep.n + n > UNSENT_BYTES_MAX ||
         !buffers_grow(&s->env->pool, &t->sealed, keep.n + n, keep))) {
        stream_abort(s, NNG_ENOMEM);
    }
    return !s->broken;
}

static void on_send(void *stream, struct bytes wire)
{
    struct stream *s = stream;
    if (reserve(s, wire.n)) {
        memcpy(s->tls->sealed.data + s->tls->sealed_n, wire.data, wire.n);
        s->tls->sealed_n += wire.n;
    }
}

static void on_stepped(void *stream)
{
    struct stream *s = stream;
    inbox_post(&s->env->inbox, &s->rx_node, false);
}

bool stream_tls_init(struct stream *s, const struct tls_side *side)
{
    static const struct tls_owner owner = {on_send, on_stepped};
    s->tls = calloc(1, sizeof *s->tls);
    if (s->tls == NULL) {
        return false;
    }
    s->tls->session = tls_session_open(side, &owner, s);
    s->tls->has_input = side->role == TLS_DIALS;
    return s->tls->session != NULL;
}

static bool is_in_state(const struct stream *s, enum tls_state state)
{
    return !s->broken && !s->closed &&
           tls_session_state(s->tls->session) == state;
}

bool stream_tls_is_open(const struct stream *s)
{
    return is_in_state(s, TLS_OPEN);
}

bool stream_is_shaking(const struct stream *s)
{
    return s->tls != NULL && is_in_state(s, TLS_SHAKING);
}

/* --- receiving ------------------------------------------------------------ */

static void step(struct stream *s)
{
    struct stream_tls *t = s->tls;
    if (tls_session_step(t->session, t->unread)) {
        s->awaits = STREAM_RX_STEP;
    } else {
        stream_abort(s, NNG_ENOMEM);
    }
    t->unread.n = 0;
    t->has_input = false;
}

static void decrypt(struct stream *s)
{
    struct stream_tls *t = s->tls;
    const size_t space = s->in.cap - s->in_to;
    const bool full = t->unread.n > 0 && t->unread.n == t->received.cap;
    const size_t n =
        tls_session_read(t->session, &t->unread, s->in.data + s->in_to, space);
    t->has_input = n == space;
    stream_count_received(s, n);
    s->read_full = s->read_full || full;
}

/* Acts on the session's state after it has taken input. */
static void follow_state(struct stream *s)
{
    switch (tls_session_state(s->tls->session)) {
    case TLS_SHAKING:
    case TLS_OPEN:
        break;
    case TLS_CLOSED:
        stream_break(s, NNG_ECONNSHUT);
        break;
    case TLS_FAILED:
        /* The alert tells the remote end why. */
        stream_write_sealed(s);
        stream_break(s, NNG_EPEERAUTH);
        break;
    }
}

void stream_tls_take(struct stream *s, size_t n)
{
    struct stream_tls *t = s->tls;
    if (s->broken || s->closed) {
        return;
    }
    if (n > 0) {
        ASSERT(t->unread.n == 0);
        t->unread = (struct bytes){t->received.data, n};
    }
    if (!stream_is_shaking(s)) {
        decrypt(s);
        follow_state(s);
    } else if (n > 0 || t->has_input) {
        step(s);
    }
    if (t->unread.n == 0) {
        buffers_give(&s->env->pool, &t->received);
    }
}

void stream_tls_stepped(struct stream *s)
{
    if (s->closed) {
        return;
    }
    if (tls_session_stepped(s->tls->session) == TLS_OPEN) {
        decrypt(s);
    }
    follow_state(s);
    stream_flush(s);
}

/* --- sending and closing -------------------------------------------------- */

void stream_tls_seal(struct stream *s, struct bytes plain)
{
    const size_t records_n = plain.n / TLS_RECORD_BYTES + 1;
    if (reserve(s, plain.n + records_n * RECORD_EXTRA_BYTES) &&
        !tls_session_write(s->tls->session, plain)) {
        stream_abort(s, NNG_ECRYPTO);
    }
}

void stream_tls_close(struct stream *s)
{
    struct stream_tls *t = s->tls;
    if (s->awaits == STREAM_RX_STEP) {
        if (tls_session_cancel(t->session)) {
            on_stepped(s);
        }
        t->session = NULL;
    } else if (stream_tls_is_open(s)) {
        tls_session_shut(t->session);
        stream_write_sealed(s);
    }
}

void stream_tls_fini(struct stream *s)
{
    if (s->tls != NULL) {
        tls_session_free(s->tls->session);
        buffers_give(&s->env->pool, &s->tls->received);
        buffers_give(&s->env->pool, &s->tls->sealed);
        free(s->tls);
    }
}

static const struct tls_session *session_of(const struct stream *s)
{
    return s->tls == NULL ? NULL : s->tls->session;
}

bool stream_refused(const struct stream *s, char why[TLS_WHY_BYTES])
{
    return session_of(s) != NULL && tls_session_refused(session_of(s), why);
}

struct bytes stream_their_name(const struct stream *s,
                               char buffer[TLS_NAME_BYTES])
{
    return session_of(s) == NULL
               ? (struct bytes){(const uint8_t *)buffer, 0}
               : tls_session_their_name(session_of(s), buffer);
}
