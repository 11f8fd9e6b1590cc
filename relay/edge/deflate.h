/* deflate.h - compresses and inflates WebSocket messages (RFC 7692).
 *
 * Both sides compress each message by itself ("no context takeover"). So one
 * pair of zlib streams serves all connections, an idle one costs nothing, and
 * the size of one message reveals nothing about another. */
#ifndef RELAY_EDGE_DEFLATE_H
#define RELAY_EDGE_DEFLATE_H

#include "proto/base.h"

/* what the relay adds to the extension's name when it accepts an offer */
#define DEFLATE_TERMS "; server_no_context_takeover; client_no_context_takeover"

struct deflater;

/* No message inflates to more than bytes_max. NULL: out of memory. */
struct deflater *deflater_open(size_t bytes_max);
/* Accepts NULL. */
void deflater_close(struct deflater *d);

/* Replaces a message by its compressed form, and returns that length. Returns n
 * and changes nothing if the message is too long or wouldn't shrink. */
size_t deflater_pack(struct deflater *d, uint8_t *message, size_t n);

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
