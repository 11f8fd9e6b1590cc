/* stream_inner.h - shared by stream.c and stream_in.c. */
#ifndef TRANSPORT_STREAM_INNER_H
#define TRANSPORT_STREAM_INNER_H

/* Without the library: libbaton links this file, too. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "transport/stream.h"

#define STREAM_CHECK_BYTES sizeof(XXH64_canonical_t)

/* Ends an operation on s->now without involving another thread. NNG first tries
 * it in the caller's thread; only the rest waits for its poller, and is
 * cancelled here. Returns NNG_ECANCELED if nothing was moved. */
int stream_end_now(struct stream *s);
/* Ends all reads and writes with NNG's error. */
void stream_break(struct stream *s, int error);
/* Handles the node of a receive. */
void stream_took_rx(struct stream *s);

#endif
