/* request_body.h - turns the body of a request to the backend's API into its
 * text. No I/O; safe for any bytes.
 *
 * It inflates gzip and deflate. The body's first bytes take precedence over
 * Content-Encoding, because a proxy may inflate a body and keep the header, or
 * drop only the header. */
#ifndef RELAY_API_REQUEST_BODY_H
#define RELAY_API_REQUEST_BODY_H

#include "relay/api/request.h"

struct request_body {
    struct bytes text; /* in the body, or in `inflated` */
    uint8_t *inflated; /* the caller frees it, also after a refusal */
};

/* `encoding` is the header Content-Encoding; NULL or empty: none. Returns 0, or
 * the HTTP status of a refusal, with a sentence in `error`. The text has at
 * most REQUEST_BYTES_MAX bytes if the body is within that limit. */
MUST_USE uint32_t request_body_read(struct bytes body, const char *encoding,
                                    struct request_body *out,
                                    char error[REQUEST_ERROR_BYTES]);

#endif
