/* token.h - the client's token, and what follows when a node refuses it.
 *
 *    the file --each second, and after a refusal--> token --> all links
 *
 * So a new token needs no restart. While the file is missing or malformed, the
 * last token stays in use. struct baton owns it; its lock guards it. */
#ifndef CLIENT_CALLS_TOKEN_H
#define CLIENT_CALLS_TOKEN_H

#include <limits.h>

#include "client/baton.h"
#include "domain/access.h"
#include "proto/codec.h"

/* Nodes keep a fast hash, which protects only a token that nobody can guess. */
#define BEARER_BYTES_MIN 32

struct cluster_token {
    char text[BEARER_BYTES_MAX + 1]; /* "": none */
    char path[PATH_MAX];             /* "": there is nothing to read again */
    uint64_t read_ms;                /* when to read it again */
    uint64_t changed_ms;             /* when the links last got another token */
    bool unsent;                     /* the links don't have `text` yet */
};

/* Reads a token's file. False: `error` names the file and the fault. */
MUST_USE bool token_file_read(const char *path, char out[BEARER_BYTES_MAX + 1],
                              char *error, size_t error_bytes);
/* `path` as in struct baton_place. */
MUST_USE bool token_file_open(struct cluster_token *t, const char *path,
                              char *error, size_t error_bytes);

/* Copies the client's token; false: it has none. Any thread may call it. */
bool client_token(struct baton *b, char out[BEARER_BYTES_MAX + 1]);
/* Gives a new client, before its first call, the token of another: a pipe can't
 * be read twice. */
void client_share_token(struct baton *from, struct baton *to);
/* Copies why access control refuses the lease's renewals; false: it doesn't.
 * Any thread may call it. */
bool client_forbidden(struct baton *b, char out[BATON_MESSAGE_BYTES]);

/* True for the reason of a refusal by identities and roles. */
bool token_is_refusal(uint32_t reason);

/* --- for the loop's thread ------------------------------------------------ */
void token_step(struct baton *b, uint64_t now_ms);
uint64_t token_next_ms(const struct baton *b);
/* True if a request that was sent at `sent_ms`, and got this answer, should be
 * repeated at the leader: we have a newer token, or another node refused it
 * that may lack the newest rules or cluster map. `at_leader`: it went to the
 * leader already. */
bool token_asks_again(struct baton *b, const Pb__ClientMessage *m,
                      uint64_t sent_ms, bool at_leader);

#endif
