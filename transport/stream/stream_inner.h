/* stream_inner.h - shared by stream.c (a stream's life), stream_in.c,
 * stream_out.c and stream_tls.c. */
#ifndef TRANSPORT_STREAM_STREAM_INNER_H
#define TRANSPORT_STREAM_STREAM_INNER_H

/* Without the library: libbaton links this file, too. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "transport/stream/stream.h"

#define STREAM_CHECK_BYTES sizeof(XXH64_canonical_t)

struct stream_tls {
    struct tls_session *session; /* NULL: closed during a step */
    struct buffer received;      /* held only while it is read or has input */
    struct bytes unread;         /* within `received` */
    struct buffer sealed;        /* records for the next flight */
    size_t sealed_n;
    bool has_input; /* the session can go on without a read */
};

/* --- stream.c */
/* Moves bytes as far as that is possible at once, and returns their number in
 * *out_n. NNG_EAGAIN: none, though the socket may be ready. */
MUST_USE int stream_receive_now(struct stream *s, nng_iov to, size_t *out_n);
MUST_USE int stream_send_now(struct stream *s, nng_iov from, size_t *out_n);
/* Ends all reads and writes with NNG's error. */
void stream_break(struct stream *s, int error);
/* The same, and a pending receive ends, so that the owner learns of it. */
void stream_abort(struct stream *s, int error);

/* --- stream_in.c */
void stream_took_rx(struct stream *s);
/* Records that n bytes were added to `in`. */
void stream_count_received(struct stream *s, size_t n);

/* --- stream_out.c */
void stream_took_tx(struct stream *s);
/* Tries once to write the last record of TLS, such as an alert. */
void stream_write_sealed(struct stream *s);
void stream_drop_output(struct stream *s);

/* --- stream_tls.c */
MUST_USE bool stream_tls_init(struct stream *s, const struct tls_side *side);
/* Takes the first n bytes of `received`; 0: only the input that was left. */
void stream_tls_take(struct stream *s, size_t n);
void stream_tls_stepped(struct stream *s);
bool stream_tls_is_open(const struct stream *s);
/* Encrypts into `sealed`. On failure, the stream is broken. */
void stream_tls_seal(struct stream *s, struct bytes plain);
void stream_tls_close(struct stream *s);
/* Accepts a stream without TLS. */
void stream_tls_fini(struct stream *s);

#endif
