#include "transport/stream/stream.h"

#include "proto/frame.h"
#include "transport/stream/direct.h"
#include "transport/stream/socket_of.h"
#include "transport/stream/stream_inner.h"

bool stream_env_init(struct stream_env *env)
{
    *env = (struct stream_env){0};
    buffers_init(&env->pool);
    list_init(&env->dirty);
    list_init(&env->closed);
    return inbox_init(&env->inbox);
}

void stream_env_fini(struct stream_env *env)
{
    ASSERT(env->inbox.users_n == 0);
    ASSERT(env->queued_bytes == 0);
    inbox_fini(&env->inbox);
    buffers_fini(&env->pool);
}

/* NNG calls the next two functions on its own threads. */
static void on_rx(void *arg)
{
    struct stream *s = arg;
    inbox_post(&s->env->inbox, &s->rx_node, false);
}

static void on_tx(void *arg)
{
    struct stream *s = arg;
    /* If everything was written, the loop has nothing to do, unless it asked
     * for a notification. */
    bool whole = nng_aio_result(s->tx) == 0 &&
                 nng_aio_count(s->tx) == s->flight_to - s->flight_from;
    inbox_post(&s->env->inbox, &s->tx_node, whole);
}

/* If this fails, NNG's threads receive. */
static void watch_socket(struct stream *s)
{
    const int fd = socket_of(s->nng, &s->env->inbox);
    s->reads_itself =
        fd >= 0 && inbox_watch(&s->env->inbox, &s->socket, fd, &s->rx_node);
}

/* Sets the fields that don't depend on the kind of connection. */
static bool begin(struct stream *s, struct stream_env *env,
                  const struct stream_options *o)
{
    ASSERT(o->body_max > 0);
    ASSERT(o->body_max <= FRAME_PEER_BYTES_MAX);
    *s = (struct stream){
        .env = env,
        .dirty = &env->dirty,
        .body_max = o->body_max,
        .queue_max = o->queue_max,
        .queued_with = o->queued_with,
        .user = o->user,
    };
    list_init(&s->parts);
    inbox_node_init(&s->rx_node, INBOX_STREAM_RX, s);
    inbox_node_init(&s->tx_node, INBOX_STREAM_TX, s);
    return buffers_take(&env->pool, BUFFERS_BYTES_READ, &s->in) &&
           (o->tls.identity == NULL || stream_tls_init(s, &o->tls));
}

/* Also for a stream that was made only in part. No operation may be pending. */
static void release(struct stream *s)
{
    nng_aio *const aios[] = {s->rx, s->tx, s->now};
    /* The callbacks have posted. This waits until they have returned, too. */
    for (size_t i = 0; i < countof(aios) && aios[i] != NULL; i++) {
        nng_aio_stop(aios[i]);
    }
    if (s->nng != NULL) {
        nng_stream_free(s->nng);
    }
    for (size_t i = 0; i < countof(aios) && aios[i] != NULL; i++) {
        nng_aio_free(aios[i]);
    }
    direct_free(s->direct);
    stream_tls_fini(s);
    buffers_give(&s->env->pool, &s->in);
    *s = (struct stream){0};
}

static void hang_up(struct stream *s)
{
    if (s->direct != NULL) {
        direct_close(s->direct);
    } else {
        nng_stream_close(s->nng);
    }
}

bool stream_init(struct stream *s, struct stream_env *env, nng_stream *nng,
                 const struct stream_options *o)
{
    const bool begun = begin(s, env, o);
    s->nng = nng;
    if (!begun || nng_aio_alloc(&s->rx, on_rx, s) != 0 ||
        nng_aio_alloc(&s->tx, on_tx, s) != 0 ||
        nng_aio_alloc(&s->now, NULL, NULL) != 0) {
        hang_up(s);
        release(s);
        return false;
    }
    env->inbox.users_n++;
    watch_socket(s);
    return true;
}

bool stream_init_direct(struct stream *s, struct stream_env *env,
                        struct direct *d, const struct stream_options *o)
{
    const bool begun = begin(s, env, o);
    s->direct = d;
    s->reads_itself = true;
    if (!begun || !inbox_watch(&env->inbox, &s->socket, d->fd, &s->rx_node) ||
        !inbox_watch_writes(&env->inbox, &d->writable, d->write_fd,
                            &s->tx_node)) {
        inbox_unwatch(&env->inbox, &s->socket);
        release(s);
        return false;
    }
    env->inbox.users_n++;
    return true;
}

/* --- moving bytes without another thread ---------------------------------- */

/* Starts an operation and cancels it at once. Every known NNG tries it in the
 * caller's thread first, but callers don't rely on that. Only the count shows
 * whether bytes were moved: NNG 1.12 reports even a finished operation as
 * cancelled. If that hides an error, the next operation with a callback finds
 * the connection broken. */
static int move_now(struct stream *s, void (*start)(nng_stream *, nng_aio *),
                    nng_iov v, size_t *out_n)
{
    const int failed = nng_aio_set_iov(s->now, 1, &v);
    ASSERT(failed == 0);
    start(s->nng, s->now);
    nng_aio_cancel(s->now);
    nng_aio_wait(s->now);
    *out_n = nng_aio_count(s->now);
    const int rv = nng_aio_result(s->now);
    return *out_n > 0 ? 0 : rv == 0 || rv == NNG_ECANCELED ? NNG_EAGAIN : rv;
}

int stream_receive_now(struct stream *s, nng_iov to, size_t *out_n)
{
    return s->direct != NULL ? direct_receive(s->direct, to, out_n)
                             : move_now(s, nng_stream_recv, to, out_n);
}

int stream_send_now(struct stream *s, nng_iov from, size_t *out_n)
{
    return s->direct != NULL ? direct_send(s->direct, from, out_n)
                             : move_now(s, nng_stream_send, from, out_n);
}

void stream_break(struct stream *s, int error)
{
    s->broken = true;
    s->error = error;
    /* NNG's poller would spin on a reset socket for which it never waited. */
    if (s->reads_itself && s->direct == NULL) {
        nng_stream_close(s->nng);
    }
}

void stream_abort(struct stream *s, int error)
{
    stream_break(s, error);
    hang_up(s);
}

/* --- closing -------------------------------------------------------------- */

static bool is_idle(const struct stream *s)
{
    return s->awaits == STREAM_RX_NONE && !s->tx_busy;
}

static void list_if_ended(struct stream *s)
{
    if (s->closed && is_idle(s) && !s->kept) {
        list_append(&s->env->closed, &s->in_closed);
    }
}

bool stream_took(struct stream *s, enum inbox_kind kind)
{
    if (kind == INBOX_STREAM_RX) {
        stream_took_rx(s);
    } else {
        stream_took_tx(s);
    }
    if (stream_is_shaking(s)) {
        stream_read(s);
    }
    list_if_ended(s);
    return !stream_is_shaking(s) &&
           (kind == INBOX_STREAM_RX || s->broken || s->watched);
}

void stream_keep(struct stream *s, bool on)
{
    ASSERT(on != s->kept);
    ASSERT_IMPLIES(on, !s->closed);
    s->kept = on;
    list_if_ended(s);
}

void stream_close(struct stream *s)
{
    if (s->closed) {
        return;
    }
    if (s->tls != NULL) {
        stream_tls_close(s);
    }
    s->closed = true;
    list_remove(&s->in_dirty);
    list_if_ended(s);
    /* Its memory is freed as soon as NNG returns it. */
    if (s->queued_with != NULL) {
        *s->queued_with -= stream_queued(s);
        s->queued_with = NULL;
    }
    if (s->tx_busy) {
        inbox_want(&s->env->inbox, &s->tx_node);
    }
    inbox_unwatch(&s->env->inbox, &s->socket);
    if (s->direct != NULL) {
        inbox_unwatch(&s->env->inbox, &s->direct->writable);
    }
    hang_up(s);
}

void stream_env_reap(struct stream_env *env, void (*ended)(void *user))
{
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&env->closed); n != NULL; n = next) {
        next = list_after(&env->closed, n);
        ended(LIST_OWNER(n, struct stream, in_closed)->user);
    }
}

void stream_fini(struct stream *s)
{
    ASSERT(s->closed);
    ASSERT(is_idle(s));
    list_remove(&s->in_closed);
    s->env->inbox.users_n--;
    stream_drop_output(s);
    release(s);
}

const char *stream_why(const struct stream *s, char memory[TLS_WHY_BYTES])
{
    return stream_refused(s, memory) ? memory : nng_strerror(s->error);
}
