/* dev_token.h - signs tokens with the relays' secret, as an app's login
 * service would. */
#ifndef CLI_DEV_DEV_TOKEN_H
#define CLI_DEV_DEV_TOKEN_H

#include "util/base.h"

#define DEV_TOKEN_BYTES 4096

struct dev_claims {
    const char *namespace_name;
    const char *user;
    const char *rooms; /* a pattern, with all rights; NULL: none */
    bool backend;
    int64_t seconds; /* negative: the token has expired */
};

/* False: the names are too long. */
MUST_USE bool dev_token(struct bytes secret, const struct dev_claims *c,
                        char out[DEV_TOKEN_BYTES]);

#endif
