/* setup_tokens.h - the admin's and the relays' tokens in the folder of `baton
 * init`.
 *
 *    admin/admin.token        the one in use
 *    admin/admin.token.N      each one that the identity ever had, from 1
 *    authority/relay.token, authority/relay.token.N        likewise
 *
 * A token is archived before the cluster learns it, and the cluster then says
 * which one works. So neither an interruption nor the restore of an older
 * snapshot leaves the folder without a working token. */
#ifndef CLI_SETUP_SETUP_TOKENS_H
#define CLI_SETUP_SETUP_TOKENS_H

#include "cli/setup/setup_site.h"

enum site_identity {
    SITE_ADMIN,
    SITE_RELAY,
    SITE_IDENTITIES,
};

/* A cluster's answer to a token. */
struct token_trial {
    enum baton_status status; /* BATON_NOT_ALLOWED: no identity has it */
    bool older;               /* its identity has a newer one, too */
    bool needless;            /* access control is off */
    uint32_t verbs;           /* on any namespace */
    char identity[ACCESS_NAME_BYTES_MAX + 1];
    char error[BATON_MESSAGE_BYTES];
    struct setup_path path;
};

/* Returns the file of the token in use. */
struct setup_path site_token(struct site *site, enum site_identity who);
/* `way` has the endpoints, the timeout and the files for TLS. */
struct token_trial site_try_token(const struct baton_options *way,
                                  const char *path);
/* Tries the token in use, and then the archived ones. Relays get their newest
 * token. The admin keeps one that works, so that it can take a rotation back.
 */
struct token_trial site_find_token(struct site *site,
                                   const struct baton_options *way,
                                   enum site_identity who);
/* Also puts that token in use, in all folders. */
struct token_trial site_sync_token(struct site *site,
                                   const struct baton_options *way,
                                   enum site_identity who);

/* For `baton auth`, before and after it changes the tokens of `identity`. Both
 * look for the folder of c->b's cluster, and only warn if they fail. */
void site_before_token(const struct cli *c, const char *identity,
                       const char *token);
void site_after_token(const struct cli *c, const char *identity);

#endif
