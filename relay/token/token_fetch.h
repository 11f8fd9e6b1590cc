/* token_fetch.h - gets the keys of a login service by one HTTPS request
 * (libcurl). Blocks for up to 11 s.
 *
 * http:// works only on this machine, without redirects. https:// follows up to
 * three redirects to https://. An answer has at most 1 MiB. The environment
 * variable https_proxy can name a proxy. */
#ifndef RELAY_TOKEN_TOKEN_FETCH_H
#define RELAY_TOKEN_TOKEN_FETCH_H

#include "relay/token/token_keys.h"

/* Returns why a URL isn't allowed, or NULL; static. */
const char *token_fetch_url_error(const char *url);

struct token_fetch {
    const char *url;     /* checked by token_fetch_url_error() */
    const char *ca_file; /* PEM; NULL: the system's authorities */
};

struct token_fetched {
    /* owned by the caller; NULL: failed, see `error` */
    struct token_keys *keys;
    uint32_t fresh_s; /* from token_pace_fresh_s() */
    char error[1024]; /* begins with the URL, without secret parts */
};

void token_fetch(const struct token_fetch *from, struct token_fetched *out);

#endif
