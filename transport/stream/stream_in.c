/* The receiving half of stream.h. */
#include <poll.h>

#include "proto/frame.h"
#include "transport/stream/stream_inner.h"

/* Limit for read buffers, unless a frame is longer. */
#define READ_BYTES_MAX 65536u

/* After this many reads in a row that fill less than a quarter, the buffer is
 * halved. */
#define SMALL_READS_MAX 4

static struct bytes received(const struct stream *s)
{
    ASSERT(s->in_from <= s->in_to);
    ASSERT(s->in_to <= s->in.cap);
    return (struct bytes){s->in.data + s->in_from, s->in_to - s->in_from};
}

static bool is_whole(const uint8_t *frame, size_t n)
{
    return XXH64_hashFromCanonical(
               (const XXH64_canonical_t *)(const void *)(frame + n)) ==
           XXH3_64bits(frame, n);
}

enum stream_result stream_next(struct stream *s, struct bytes *out_body)
{
    if (s->closed) {
        return STREAM_END;
    }
    /* During a receive, NNG owns the buffer after in_to, and everything before
     * it has been processed. */
    if (s->awaits != STREAM_RX_NONE) {
        return STREAM_MORE;
    }
    const struct bytes in = received(s);
    size_t consumed = 0;
    switch (frame_next(in, s->body_max, out_body, &consumed)) {
    case FRAME_OK:
        if (s->checks_in && in.n - consumed < STREAM_CHECK_BYTES) {
            return s->broken ? STREAM_END : STREAM_MORE;
        }
        if (s->checks_in && !is_whole(in.data, consumed)) {
            return STREAM_DAMAGED;
        }
        s->in_from += consumed + (s->checks_in ? STREAM_CHECK_BYTES : 0);
        s->env->frames_in++;
        return STREAM_FRAME;
    case FRAME_MORE:
        return s->broken ? STREAM_END : STREAM_MORE;
    case FRAME_TOO_LONG:
        return STREAM_TOO_LONG;
    case FRAME_EMPTY:
        return STREAM_EMPTY;
    }
    return STREAM_END;
}

enum stream_result stream_next_bytes(struct stream *s, struct bytes *out)
{
    if (s->closed) {
        return STREAM_END;
    }
    if (s->awaits != STREAM_RX_NONE) {
        return STREAM_MORE;
    }
    struct bytes in = received(s);
    if (in.n == 0) {
        return s->broken ? STREAM_END : STREAM_MORE;
    }
    s->in_from = s->in_to;
    *out = in;
    return STREAM_FRAME;
}

bool stream_has_part(const struct stream *s)
{
    return s->in_to > s->in_from;
}

/* Returns the buffer size for the next read; it already contains `part` of a
 * frame. */
static size_t wanted_bytes(struct stream *s, struct bytes part)
{
    if (part.n >= FRAME_HEAD_BYTES) {
        size_t frame_n =
            FRAME_HEAD_BYTES + (s->checks_in ? STREAM_CHECK_BYTES : 0) +
            ((size_t)part.data[0] << 24 | (size_t)part.data[1] << 16 |
             (size_t)part.data[2] << 8 | (size_t)part.data[3]);
        /* Grow with the data received. The sender could announce a long frame
         * and send nothing. */
        size_t space =
            2 * part.n > READ_BYTES_MAX ? 2 * part.n : READ_BYTES_MAX;
        size_t want = frame_n < space ? frame_n : space;
        if (want > s->in.cap) {
            return want;
        }
    }
    if (s->read_full && s->in.cap < READ_BYTES_MAX) {
        return s->in.cap * 2;
    }
    if (part.n == 0 && s->in.cap > READ_BYTES_MAX) {
        return READ_BYTES_MAX;
    }
    if (part.n == 0 && s->small_reads >= SMALL_READS_MAX &&
        s->in.cap > BUFFERS_BYTES_READ) {
        return s->in.cap / 2;
    }
    return s->in.cap;
}

/* Makes space after the received data. Returns false if memory is short. */
static bool make_space(struct stream *s)
{
    struct bytes part = received(s);
    size_t want = wanted_bytes(s, part);
    if (want < s->in.cap) {
        ASSERT(part.n == 0);
        struct buffer smaller;
        if (buffers_take(&s->env->pool, want, &smaller)) {
            buffers_give(&s->env->pool, &s->in);
            s->in = smaller;
        }
        s->small_reads = 0;
    } else if (!buffers_grow(&s->env->pool, &s->in, want, part)) {
        return false;
    }
    s->in_from = 0;
    s->in_to = part.n;
    ASSERT(s->in_to < s->in.cap);
    return true;
}

/* Finds the place for the next bytes from the connection. Returns false and
 * breaks the stream if memory is short. */
static bool find_place(struct stream *s, nng_iov *out)
{
    if (s->tls == NULL) {
        *out = (nng_iov){s->in.data + s->in_to, s->in.cap - s->in_to};
        return true;
    }
    struct buffer *b = &s->tls->received;
    if (b->data == NULL &&
        !buffers_take(&s->env->pool, min_u64(s->in.cap, READ_BYTES_MAX), b)) {
        stream_break(s, NNG_ENOMEM);
        return false;
    }
    *out = (nng_iov){b->data, b->cap};
    return true;
}

/* Leaves the receive to NNG's threads. */
static void read_later(struct stream *s)
{
    nng_iov v;
    if (find_place(s, &v)) {
        const int failed = nng_aio_set_iov(s->rx, 1, &v);
        ASSERT(failed == 0);
        s->awaits = STREAM_RX_NNG;
        nng_stream_recv(s->nng, s->rx);
    }
}

void stream_read(struct stream *s)
{
    if (s->awaits != STREAM_RX_NONE || s->broken || s->closed) {
        return;
    }
    if (!make_space(s)) {
        stream_break(s, NNG_ENOMEM);
    } else if (s->tls != NULL && s->tls->has_input) {
        s->awaits = STREAM_RX_HELD;
        inbox_post(&s->env->inbox, &s->rx_node, false);
    } else if (s->reads_itself) {
        s->awaits = STREAM_RX_SOCKET;
        inbox_await(&s->env->inbox, &s->socket);
    } else {
        read_later(s);
    }
}

void stream_discard(struct stream *s)
{
    if (s->awaits != STREAM_RX_NONE) {
        return;
    }
    s->in_from = 0;
    s->in_to = 0;
    stream_read(s);
}

void stream_count_received(struct stream *s, size_t n)
{
    size_t space = s->in.cap - s->in_to;
    ASSERT(n <= space);
    s->in_to += n;
    s->received_n += n;
    s->env->bytes_in += n;
    s->read_full = n == space;
    if (n > s->in.cap / 4) {
        s->small_reads = 0;
    } else if (s->small_reads < SMALL_READS_MAX) {
        s->small_reads++;
    }
}

static void take_bytes(struct stream *s, size_t n)
{
    if (s->tls != NULL) {
        stream_tls_take(s, n);
    } else {
        stream_count_received(s, n);
    }
}

static bool is_readable(const struct stream *s)
{
    struct pollfd p = {.fd = s->socket.fd, .events = POLLIN};
    return poll(&p, 1, 0) != 0;
}

static void read_now(struct stream *s)
{
    nng_iov v;
    size_t n = 0;
    if (s->broken || s->closed || !find_place(s, &v)) {
        return;
    }
    const int rv = stream_receive_now(s, v, &n);
    if (rv == NNG_EAGAIN && s->direct == NULL && is_readable(s)) {
        /* NNG didn't try, or hid the end. The inbox reports only new data. */
        read_later(s);
    } else if (rv == 0 || rv == NNG_EAGAIN) {
        if (n < v.iov_len) {
            inbox_emptied(&s->socket);
        }
        take_bytes(s, n);
    } else {
        stream_break(s, rv);
    }
}

void stream_took_rx(struct stream *s)
{
    const enum stream_rx came = s->awaits;
    ASSERT(came != STREAM_RX_NONE);
    s->awaits = STREAM_RX_NONE;
    switch (came) {
    case STREAM_RX_NONE:
        break;
    case STREAM_RX_SOCKET:
        read_now(s);
        break;
    case STREAM_RX_NNG:
        if (nng_aio_result(s->rx) != 0) {
            stream_break(s, nng_aio_result(s->rx));
        } else {
            take_bytes(s, nng_aio_count(s->rx));
        }
        break;
    case STREAM_RX_STEP:
        stream_tls_stepped(s);
        break;
    case STREAM_RX_HELD:
        stream_tls_take(s, 0);
        break;
    }
}
