/* deflate.h - compresses and inflates WebSocket messages (RFC 7692).
 *
 * Both sides compress each message by itself ("no context takeover"). So one
 * pair of zlib streams serves all connections, an idle one costs nothing, and
 * the size of one message reveals nothing about another. A message for many
 * connections is compressed once, because the deflater remembers its newest
 * results. */
#ifndef TRANSPORT_HTTP_DEFLATE_H
#define TRANSPORT_HTTP_DEFLATE_H

#include "util/base.h"

/* the server's answer to an offer that it accepts */
#define DEFLATE_TERMS                                                          \
    "permessage-deflate; server_no_context_takeover; "                         \
    "client_no_context_takeover"

struct deflater;

/* No message inflates to more than bytes_max. NULL: out of memory. */
struct deflater *deflater_open(size_t bytes_max);
/* Accepts NULL. */
void deflater_close(struct deflater *d);

/* Returns the compressed form, which lasts until the next call of this
 * function. Returns the message if it is too long or wouldn't shrink. */
struct bytes deflater_pack(struct deflater *d, struct bytes message);

enum inflated {
    INFLATED,
    INFLATED_TOO_LONG,
    INFLATED_MALFORMED,
};
/* Stops after `limit` bytes, which is at most bytes_max. *out lasts until the
 * next call of this function. */
MUST_USE enum inflated deflater_unpack(struct deflater *d, struct bytes in,
                                       size_t limit, struct bytes *out);

#endif
