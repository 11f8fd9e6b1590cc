/* stream.h - one connection of the loop. It sends and receives frames and never
 * blocks.
 *
 *    in:  [ taken | complete frames | part of one | free ]
 *    out: [ in flight: being written ]  [ full parts ]  [ filling: new frames ]
 *
 * One receive at a time fills the free end. When the buffer in flight is
 * written, the next one follows. So many frames share a read or a write,
 * without waiting for more. Buffers come from a pool: a quiet stream holds 4
 * KiB. A long queue has parts of 256 KiB, so that it isn't copied as it grows,
 * and each returns to the pool once it is written.
 *
 * With TLS, the loop decrypts what it reads into `in`, and encrypts the queue
 * when it becomes the flight, so many frames also share a record. All counts
 * are of plain bytes. The stream shakes hands by itself, from the first
 * stream_read() on; sent frames wait until then.
 *
 * NNG's callbacks only post the stream's nodes to the inbox. For TCP, the inbox
 * watches the socket and posts the receive's node itself. All functions are for
 * the loop's thread, which passes each node to stream_took(). NNG needs a fixed
 * order at the end: stream_close(); wait for both operations, as
 * stream_env_reap() does; stream_fini(). */
#ifndef TRANSPORT_STREAM_STREAM_H
#define TRANSPORT_STREAM_STREAM_H

#include <nng/nng.h>

#include "transport/stream/buffers.h"
#include "transport/stream/inbox.h"
#include "transport/tls/tls_session.h"
#include "util/list.h"

struct direct;
struct stream_tls;

/* Shared by the streams of one loop. */
struct stream_env {
    struct inbox inbox;
    struct buffers pool;
    struct list dirty;  /* streams with output since their last flush */
    struct list closed; /* streams that wait only for stream_fini() */
    uint64_t frames_in;
    uint64_t frames_out;
    uint64_t bytes_in;
    uint64_t bytes_out;
    uint64_t queued_bytes; /* waiting in all streams */
    uint32_t
        parts_n;     /* begun since stream_env_flush(), with more behind them */
    bool writes_all; /* `parts_n` has no limit */
};

MUST_USE bool stream_env_init(struct stream_env *env);
/* All streams must have ended. */
void stream_env_fini(struct stream_env *env);
/* Starts to write everything sent since the last call, mostly with one write
 * for each stream. */
void stream_env_flush(struct stream_env *env);
/* The same for the first streams of another such list. */
void stream_list_flush(struct list *dirty, uint32_t streams_max);
/* Calls `ended` with the user of each closed stream that is idle and not kept,
 * so that it may call stream_fini(). Other streams cost it no time. */
void stream_env_reap(struct stream_env *env, void (*ended)(void *user));

/* The event that posts a stream's rx_node. */
enum stream_rx {
    STREAM_RX_NONE,
    STREAM_RX_SOCKET, /* the socket is readable */
    STREAM_RX_NNG,    /* NNG's threads have received */
    STREAM_RX_STEP,   /* a step of the handshake has ended */
    STREAM_RX_HELD,   /* none is needed: TLS has input left */
};

struct stream {
    struct stream_env *env;
    struct direct *direct; /* if set, the next four are NULL */
    nng_stream *nng;
    nng_aio *rx;
    nng_aio *tx;
    nng_aio *now;           /* for reads and writes without a callback */
    struct stream_tls *tls; /* NULL: no TLS */
    struct inbox_socket socket;
    struct inbox_node rx_node;
    struct inbox_node tx_node;
    struct list *dirty; /* its list while it has output; first the env's */
    struct list_node in_dirty;
    struct list_node in_closed;
    struct buffer in;
    size_t in_from; /* start of the next frame */
    size_t in_to;   /* end of the received data */
    struct buffer fill;
    size_t fill_n;
    struct list parts;
    size_t parts_bytes;
    size_t sealed_n; /* TLS has taken so much of the first part, or of `fill` */
    struct buffer flight;
    size_t flight_from;
    size_t flight_to;
    size_t flight_queued; /* its plain bytes that still count as queued */
    size_t body_max;      /* limit for received frames */
    uint64_t queue_max;
    uint64_t *queued_with; /* see struct stream_options */
    uint64_t received_n;   /* bytes received in total */
    uint64_t sent_n;       /* bytes sent in total, including waiting ones */
    uint64_t stall_ms; /* since when nothing was written; 0: nothing waits */
    void *user;
    int error; /* NNG's error if broken */
    enum stream_rx awaits;
    uint8_t small_reads;
    bool read_full;    /* the last read filled the buffer */
    bool reads_itself; /* `socket` was watched */
    bool tx_busy;
    bool watched; /* the end of every write wakes the loop */
    bool wants_room;
    bool wrote; /* since the last stream_stalls() */
    /* Frames in this direction are followed by a checksum over their length and
     * body. TCP's own misses some damage, and a wrong index in an
     * acknowledgement could commit an entry that isn't stored. The checksum is
     * XXH3 (64 bits, seed 0, big-endian). */
    bool checks_in;
    bool checks_out;
    /* no more reads and writes; received frames can still be taken */
    bool broken;
    bool closed;
    bool kept;
};

enum stream_result {
    STREAM_FRAME,
    STREAM_MORE, /* incomplete: call stream_read() */
    STREAM_END,  /* broken, and all complete frames were taken */
    STREAM_TOO_LONG,
    STREAM_EMPTY,   /* a frame without a body */
    STREAM_DAMAGED, /* its checksum is wrong */
};

struct stream_options {
    size_t body_max;
    uint64_t queue_max;
    /* Counter for data that waits in several open streams; NULL: none. */
    uint64_t *queued_with;
    struct tls_side tls; /* without an identity: no TLS */
    void *user;
};

/* Takes ownership of nng, and closes it on failure. Doesn't read before
 * stream_read(). */
MUST_USE bool stream_init(struct stream *s, struct stream_env *env,
                          nng_stream *nng, const struct stream_options *o);

/* The same for a connection without NNG (direct.h). */
MUST_USE bool stream_init_direct(struct stream *s, struct stream_env *env,
                                 struct direct *d,
                                 const struct stream_options *o);

/* Returns the next frame's body, valid until stream_read() or stream_fini(). */
MUST_USE enum stream_result stream_next(struct stream *s,
                                        struct bytes *out_body);
/* For protocols with their own frames: returns STREAM_FRAME with all received
 * bytes that weren't taken. Valid as long. */
MUST_USE enum stream_result stream_next_bytes(struct stream *s,
                                              struct bytes *out);
/* Continues to receive. Call it only after STREAM_MORE. */
void stream_read(struct stream *s);
/* Drops received data and continues to read: for a stream that is about to be
 * closed. */
void stream_discard(struct stream *s);
/* Returns why the stream broke, including TLS errors. `memory` may hold the
 * text. */
const char *stream_why(const struct stream *s, char memory[TLS_WHY_BYTES]);
/* Like tls_session_refused() and tls_session_their_name(). Without TLS, they
 * return false and no name. */
bool stream_refused(const struct stream *s, char why[TLS_WHY_BYTES]);
struct bytes stream_their_name(const struct stream *s,
                               char buffer[TLS_NAME_BYTES]);
/* True until the handshake of TLS ends, or the stream. */
bool stream_is_shaking(const struct stream *s);
/* True if an incomplete frame was received. */
bool stream_has_part(const struct stream *s);

/* Queues a frame. Returns false if the stream is closed or broken, or the queue
 * is full. An empty queue accepts a frame of any length. */
MUST_USE bool stream_send(struct stream *s, struct bytes body);
/* The same, without a length before it. */
MUST_USE bool stream_send_bytes(struct stream *s, struct bytes bytes);
/* Starts to write the queue. stream_env_flush() does it for all streams. */
void stream_flush(struct stream *s);
/* Sends a short message at once. If that fails, the next read says why. */
void stream_say(struct stream *s, struct bytes body);
/* While on, every completed write wakes the loop: for a caller that waits for
 * the end of the queue. */
void stream_watch(struct stream *s, bool on);
uint64_t stream_queued(const struct stream *s);
uint64_t stream_room(const struct stream *s);
/* The queue was full: stream_got_room() returns true once it is below half of
 * its limit. */
void stream_want_room(struct stream *s);
MUST_USE bool stream_got_room(struct stream *s);
/* Returns true if data waits and nothing was written for limit_ms. Call it
 * several times in that time. */
MUST_USE bool stream_stalls(struct stream *s, uint64_t limit_ms,
                            uint64_t now_ms);

/* Call it for a stream's node from the inbox. Returns true if there may be
 * something to do: data arrived, the stream broke, or a watched write ended. */
MUST_USE bool stream_took(struct stream *s, enum inbox_kind kind);

/* While on, stream_env_reap() leaves the stream alone. Turn it on only while
 * the stream is open. */
void stream_keep(struct stream *s, bool on);
void stream_close(struct stream *s);
void stream_fini(struct stream *s);

#endif
