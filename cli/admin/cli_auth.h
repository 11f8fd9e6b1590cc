/* cli_auth.h - the parts of `baton auth`: cli_auth.c changes identities and
 * roles, cli_auth_show.c shows them, and cli_auth_token.c makes tokens. */
#ifndef CLI_ADMIN_CLI_AUTH_H
#define CLI_ADMIN_CLI_AUTH_H

#include "cli/cli.h"
#include "client/calls/token.h"

/* --- cli_auth_show.c. All need c->b, and return an exit code. --------------
 */
int cli_auth_list(struct cli *c);
int cli_auth_whoami(struct cli *c);
/* Gets the caller's name; "": it has no identity. */
MUST_USE int cli_auth_caller(struct cli *c,
                             char out[ACCESS_NAME_BYTES_MAX + 1]);
/* Fails if enabling access control would end leases, unless `force`. */
MUST_USE int cli_auth_check_leases(struct cli *c, bool force);

/* --- cli_auth_token.c ----------------------------------------------------- */
/* A token that the cluster is about to learn. Only its hash leaves this
 * process. */
struct new_token {
    const char *from; /* the file that has it; NULL: draw one */
    const char *out;  /* the file that gets it; NULL: standard output */
    char text[BEARER_BYTES_MAX + 1];
    uint8_t hash[TOKEN_HASH_BYTES];
    char draft[PATH_MAX]; /* has it until the cluster agrees; "": none */
};

/* Reads or draws the token. It writes the draft first, so that no token is
 * registered that can't be saved. `replaces`: `out` may exist, and then keeps
 * its owner and mode. Returns an exit code. */
MUST_USE int new_token_begin(const struct cli *c, struct new_token *t,
                             bool replaces);
/* Hands the token out if `rc`, the exit code of its registration, is CLI_DONE.
 * Returns the exit code. */
int new_token_end(const struct cli *c, struct new_token *t, int rc);

#endif
