/* frame.h - how messages are separated on a byte stream.
 *
 *    +--------+--------+--------+--------+------------------ - - --+
 *    |   length of the body, big-endian  |  body: one protobuf     |
 *    +--------+--------+--------+--------+------------------ - - --+
 *
 * The parser looks at the bytes received so far. It keeps no state between
 * calls, copies nothing, and refuses a body that is too long from the head
 * alone. A body is never empty, because every message contains its version. */
#ifndef PROTO_FRAME_H
#define PROTO_FRAME_H

#include "util/base.h"

#define FRAME_HEAD_BYTES     4
#define FRAME_PEER_BYTES_MAX (8u << 20) /* body of a PeerFrame */
/* body of ClientRequest, ClientMessage, AdminRequest and AdminReply */
#define FRAME_CLIENT_BYTES_MAX (1u << 20)

enum frame_result {
    FRAME_OK,       /* a complete frame */
    FRAME_MORE,     /* incomplete: read more */
    FRAME_TOO_LONG, /* the body exceeds body_max: close the stream */
    FRAME_EMPTY,    /* the body is empty: close the stream */
};

/* Looks at the first frame in `in`. After FRAME_OK, *out_body is a view into
 * `in`, and the next frame begins at *out_consumed. Otherwise both are
 * unchanged. */
MUST_USE enum frame_result frame_next(struct bytes in, size_t body_max,
                                      struct bytes *out_body,
                                      size_t *out_consumed);

/* Writes the head for a body of body_n bytes, 1 to FRAME_PEER_BYTES_MAX. */
void frame_head(uint8_t out[FRAME_HEAD_BYTES], size_t body_n);

#endif
