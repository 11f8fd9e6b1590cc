/* dev_token.h - signs tokens with the folder's secret, as an app's login
 * service would. */
#ifndef CLI_DEV_DEV_TOKEN_H
#define CLI_DEV_DEV_TOKEN_H

#include "cli/dev/dev_site.h"

#define DEV_TOKEN_BYTES 4096

struct dev_claims {
    const char *namespace_name;
    const char *user;
    const char *rooms; /* a pattern, with all rights; NULL: none */
    bool backend;
    int64_t seconds; /* negative: the token has expired */
};

/* False: the names are too long. */
MUST_USE bool dev_token(const struct dev_site *s, const struct dev_claims *c,
                        char out[DEV_TOKEN_BYTES]);

#endif
