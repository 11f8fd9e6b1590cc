/* The sending half of stream.h. */
#include <stdlib.h>
#include <string.h>

#include "proto/frame.h"
#include "transport/stream/direct.h"
#include "transport/stream/stream_inner.h"

/* With this much output, a stream doesn't wait in a list of its owner. Its
 * queue would fill up, however fast the other side reads. */
#define WAITING_BYTES_MAX ((size_t)16 << 10)
/* Each stream may write one buffer at a time. All together may write so many
 * more, because the kernel copies them on the loop's time. */
#define PARTS_A_FLUSH 4u
/* Plain bytes in a flight with TLS. Their records still fit into a part. */
#define SEALED_BYTES_MAX (BUFFERS_BYTES_PART - TLS_RECORD_BYTES)

/* Output that waits behind the buffer in flight. */
struct stream_part {
    struct list_node in_parts;
    struct buffer buffer;
    size_t n;
};

/* --- the queue ------------------------------------------------------------ */

/* Writes the checksum behind a frame of n bytes, including its length. */
static void add_check(uint8_t *frame, size_t n)
{
    const XXH64_hash_t check = XXH3_64bits(frame, n);
    XXH64_canonicalFromHash((XXH64_canonical_t *)(void *)(frame + n), check);
}

static size_t waiting_bytes(const struct stream *s)
{
    return s->parts_bytes + s->fill_n - s->sealed_n;
}

uint64_t stream_queued(const struct stream *s)
{
    return waiting_bytes(s) + s->flight_queued;
}

uint64_t stream_room(const struct stream *s)
{
    uint64_t queued = stream_queued(s);
    if (s->broken || s->closed || queued >= s->queue_max) {
        return 0;
    }
    return s->queue_max - queued;
}

static void count_queued(struct stream *s, uint64_t more, uint64_t less)
{
    s->env->queued_bytes += more - less;
    if (s->queued_with != NULL) {
        *s->queued_with += more - less;
    }
}

/* Makes space for n more bytes in `fill`. */
static bool grow_fill(struct stream *s, size_t n)
{
    if (s->fill_n == 0 || s->fill_n + n <= BUFFERS_BYTES_PART) {
        const struct bytes filled = {s->fill.data, s->fill_n};
        return buffers_grow(&s->env->pool, &s->fill, s->fill_n + n, filled);
    }
    struct buffer next;
    struct stream_part *part = malloc(sizeof *part);
    if (part == NULL ||
        !buffers_take(&s->env->pool, max_u64(n, BUFFERS_BYTES_PART), &next)) {
        free(part);
        return false;
    }
    *part = (struct stream_part){.buffer = s->fill, .n = s->fill_n};
    list_append(&s->parts, &part->in_parts);
    s->parts_bytes += part->n;
    s->fill = next;
    s->fill_n = 0;
    return true;
}

/* Returns where to write the next n bytes; NULL: closed, broken or full. */
static uint8_t *queue_bytes(struct stream *s, size_t n)
{
    if (s->broken || s->closed) {
        return NULL;
    }
    uint64_t queued = stream_queued(s);
    if (queued > 0 && queued + n > s->queue_max) {
        return NULL;
    }
    if (s->fill.cap - s->fill_n < n && !grow_fill(s, n)) {
        return NULL;
    }
    uint8_t *at = s->fill.data + s->fill_n;
    s->fill_n += n;
    s->sent_n += n;
    count_queued(s, n, 0);
    s->env->frames_out++;
    if (waiting_bytes(s) >= WAITING_BYTES_MAX) {
        list_remove(&s->in_dirty);
        list_append(&s->env->dirty, &s->in_dirty);
    } else if (!list_is_in(&s->in_dirty)) {
        list_append(s->dirty, &s->in_dirty);
    }
    return at;
}

bool stream_send(struct stream *s, struct bytes body)
{
    ASSERT(body.n > 0);
    ASSERT(body.n <= FRAME_PEER_BYTES_MAX);
    const size_t n = FRAME_HEAD_BYTES + body.n;
    uint8_t *at = queue_bytes(s, n + (s->checks_out ? STREAM_CHECK_BYTES : 0));
    if (at != NULL) {
        frame_head(at, body.n);
        memcpy(at + FRAME_HEAD_BYTES, body.data, body.n);
    }
    if (at != NULL && s->checks_out) {
        add_check(at, n);
    }
    return at != NULL;
}

bool stream_send_bytes(struct stream *s, struct bytes bytes)
{
    uint8_t *at = queue_bytes(s, bytes.n);
    if (at != NULL) {
        memcpy(at, bytes.data, bytes.n);
    }
    return at != NULL;
}

/* Returns the first part; NULL: the queue begins with `fill`. */
static struct stream_part *first_part(struct stream *s)
{
    struct list_node *first = list_first(&s->parts);
    return first == NULL ? NULL
                         : LIST_OWNER(first, struct stream_part, in_parts);
}

/* Takes the first buffer from the queue, and returns its number of bytes. */
static size_t take_first(struct stream *s, struct buffer *out)
{
    struct stream_part *part = first_part(s);
    const size_t n = part == NULL ? s->fill_n : part->n;
    if (part == NULL) {
        *out = s->fill;
        s->fill = (struct buffer){0};
        s->fill_n = 0;
    } else {
        *out = part->buffer;
        s->parts_bytes -= n;
        list_remove(&part->in_parts);
        free(part);
    }
    s->sealed_n = 0;
    return n;
}

/* The flight must be empty. */
static void drop_first(struct stream *s)
{
    ASSERT(s->flight.data == NULL);
    (void)take_first(s, &s->flight);
    buffers_give(&s->env->pool, &s->flight);
}

/* --- the flight ----------------------------------------------------------- */

static bool has_output(const struct stream *s)
{
    if (s->tls == NULL) {
        return waiting_bytes(s) > 0;
    }
    return s->tls->sealed_n > 0 ||
           (waiting_bytes(s) > 0 && stream_tls_is_open(s));
}

/* Encrypts the front of the queue, and returns its number of bytes. */
static size_t seal_queue(struct stream *s)
{
    size_t total = 0;
    while (total < SEALED_BYTES_MAX && waiting_bytes(s) > 0 &&
           stream_tls_is_open(s)) {
        const struct stream_part *part = first_part(s);
        const uint8_t *data = part == NULL ? s->fill.data : part->buffer.data;
        const size_t left = (part == NULL ? s->fill_n : part->n) - s->sealed_n;
        const size_t n = min_u64(left, SEALED_BYTES_MAX - total);
        stream_tls_seal(s, (struct bytes){data + s->sealed_n, n});
        s->sealed_n += n;
        total += n;
        if (n == left) {
            drop_first(s);
        }
    }
    return total;
}

static void take_sealed(struct stream *s)
{
    s->flight = s->tls->sealed;
    s->flight_to = s->tls->sealed_n;
    s->tls->sealed = (struct buffer){0};
    s->tls->sealed_n = 0;
}

/* May break the stream. */
static void flight_begin(struct stream *s)
{
    ASSERT(s->flight.data == NULL);
    if (s->tls != NULL) {
        s->flight_queued = seal_queue(s);
        take_sealed(s);
    } else {
        s->flight_to = take_first(s, &s->flight);
        s->flight_queued = s->flight_to;
    }
}

static nng_iov flight_rest(const struct stream *s)
{
    ASSERT(s->flight_from < s->flight_to);
    return (nng_iov){s->flight.data + s->flight_from,
                     s->flight_to - s->flight_from};
}

/* Records that n bytes were written. Returns true if that was everything. */
static bool flight_left(struct stream *s, size_t n)
{
    ASSERT(n <= s->flight_to - s->flight_from);
    s->flight_from += n;
    /* Records are longer than their plain bytes. The surplus leaves first. */
    const size_t rest = s->flight_to - s->flight_from;
    const size_t plain_n = s->flight_queued - min_u64(s->flight_queued, rest);
    s->flight_queued -= plain_n;
    count_queued(s, 0, plain_n);
    s->env->bytes_out += plain_n;
    s->wrote = s->wrote || n > 0;
    return rest == 0;
}

static void flight_end(struct stream *s)
{
    s->flight_from = 0;
    s->flight_to = 0;
    buffers_give(&s->env->pool, &s->flight);
}

/* Nearly every write ends here. The next attempt, which ends through the inbox,
 * finds any error. */
static bool write_now(struct stream *s)
{
    size_t n = 0;
    return stream_send_now(s, flight_rest(s), &n) == 0 && flight_left(s, n);
}

/* Otherwise the write ends through the inbox, so others come before the next
 * part. A watched stream needs that at the end of its queue. */
static bool may_write_now(struct stream *s)
{
    if (!has_output(s)) {
        return !s->watched;
    }
    return s->env->writes_all || s->env->parts_n++ < PARTS_A_FLUSH;
}

static void write_later(struct stream *s)
{
    s->tx_busy = true;
    if (s->direct != NULL) {
        inbox_await(&s->env->inbox, &s->direct->writable);
        return;
    }
    if (s->watched || has_output(s)) {
        inbox_want(&s->env->inbox, &s->tx_node);
    }
    const nng_iov v = flight_rest(s);
    const int failed = nng_aio_set_iov(s->tx, 1, &v);
    ASSERT(failed == 0);
    nng_stream_send(s->nng, s->tx);
}

void stream_flush(struct stream *s)
{
    list_remove(&s->in_dirty);
    while (has_output(s) && !s->broken && !s->closed) {
        if (s->tx_busy) {
            inbox_want(&s->env->inbox, &s->tx_node);
            return;
        }
        flight_begin(s);
        if (s->broken) {
            return;
        }
        if (may_write_now(s) && write_now(s)) {
            flight_end(s);
        } else {
            write_later(s);
        }
    }
}

void stream_write_sealed(struct stream *s)
{
    if (s->tls->sealed_n > 0 && !s->tx_busy && !s->broken) {
        take_sealed(s);
        (void)write_now(s);
        flight_end(s);
    }
}

void stream_say(struct stream *s, struct bytes body)
{
    if (stream_send(s, body)) {
        stream_flush(s);
    }
}

void stream_list_flush(struct list *dirty, uint32_t streams_max)
{
    struct list_node *n = NULL;
    while (streams_max-- > 0 && (n = list_first(dirty)) != NULL) {
        stream_flush(LIST_OWNER(n, struct stream, in_dirty));
    }
}

void stream_env_flush(struct stream_env *env)
{
    env->parts_n = 0;
    stream_list_flush(&env->dirty, UINT32_MAX);
}

void stream_watch(struct stream *s, bool on)
{
    s->watched = on;
    if (on && s->tx_busy) {
        inbox_want(&s->env->inbox, &s->tx_node);
    }
}

void stream_want_room(struct stream *s)
{
    s->wants_room = true;
    stream_watch(s, true);
}

bool stream_got_room(struct stream *s)
{
    if (!s->wants_room || stream_queued(s) >= s->queue_max / 2) {
        return false;
    }
    s->wants_room = false;
    stream_watch(s, false);
    return true;
}

bool stream_stalls(struct stream *s, uint64_t limit_ms, uint64_t now_ms)
{
    if (stream_queued(s) == 0 || s->wrote || s->stall_ms == 0) {
        s->stall_ms = stream_queued(s) == 0 ? 0 : now_ms;
        s->wrote = false;
    }
    return s->stall_ms != 0 && now_ms - s->stall_ms >= limit_ms;
}

/* Without NNG, the post only says that the socket may have space. */
static int write_direct(struct stream *s, size_t *out_n)
{
    if (s->broken || s->closed) {
        return s->broken ? s->error : NNG_ECLOSED;
    }
    const int rv = stream_send_now(s, flight_rest(s), out_n);
    if (rv == NNG_EAGAIN) {
        inbox_emptied(&s->direct->writable);
    }
    return rv == NNG_EAGAIN ? 0 : rv;
}

void stream_took_tx(struct stream *s)
{
    ASSERT(s->tx_busy);
    s->tx_busy = false;
    size_t n = s->direct != NULL ? 0 : nng_aio_count(s->tx);
    const int rv =
        s->direct != NULL ? write_direct(s, &n) : nng_aio_result(s->tx);
    if (rv != 0) {
        stream_break(s, rv);
        return;
    }
    bool whole = flight_left(s, n);
    if (s->closed) {
        return;
    }
    /* A write may complete only in part. */
    if (!whole) {
        write_later(s);
        return;
    }
    flight_end(s);
    stream_flush(s);
}

void stream_drop_output(struct stream *s)
{
    s->env->queued_bytes -= stream_queued(s);
    flight_end(s);
    while (waiting_bytes(s) > 0) {
        drop_first(s);
    }
}
