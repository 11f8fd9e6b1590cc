/* token_source.h - the relay's keys for verifying tokens, from files and a URL.
 *
 *   keys, secret-file --token_source_read()-------.
 *                                                 +--> one set, replaced
 *   keys-url --a thread per fetch, ..._turn()-----'    as a whole
 *
 * The URL is read again when its answer has expired, and when a token names an
 * unknown key (token_pace.h). If the service doesn't answer, its previous keys
 * stay. Only the fetch runs on a thread of its own; call everything here from
 * the main loop. */
#ifndef RELAY_TOKEN_TOKEN_SOURCE_H
#define RELAY_TOKEN_TOKEN_SOURCE_H

#include "relay/token/token.h"
#include "relay/token/token_fetch.h"

struct token_source;

/* An empty string means the same as NULL. The strings must outlive the
 * source. */
struct token_source_from {
    const char *keys;
    const char *secret_file;
    const char *url;
    const char *ca_file; /* authorities for the URL */
};

/* Opens a source without keys. NULL: out of memory or descriptors. */
struct token_source *token_source_open(const struct token_source_from *from);

/* Reads the files and schedules a fetch. False, with an error: a file is
 * unusable and the old keys stay. */
MUST_USE bool token_source_read(struct token_source *s,
                                struct token_error error);
/* Takes the result of a fetch and starts the next one if it's due. True: a
 * fetch has ended, so keys and answers of token_source_ask() may have
 * changed. */
MUST_USE bool token_source_turn(struct token_source *s, uint64_t now_ms);
/* Readable when a fetch has ended; -1: no URL is set. */
int token_source_fd(const struct token_source *s);

/* Never NULL. The set stays valid until the keys have changed twice. */
const struct token_keys *token_source_keys(const struct token_source *s);
/* Like token_verify(), but cheap for a repeated token (token_cache.h). The
 * question's keys are this source's, and its rules last unchanged. */
MUST_USE enum token_verdict
token_source_verify(struct token_source *s,
                    const struct token_question *question,
                    struct token_grant *out, struct token_refusal *why);

/* Returns the number of fetches started so far. */
uint64_t token_source_fetches(const struct token_source *s);

enum token_ask {
    TOKEN_ASK_NONE, /* the key is unknown: the client needs another token */
    TOKEN_ASK_WAIT, /* a fetch will come: ask again when it has ended */
    /* the login service didn't answer, so the key may exist */
    TOKEN_ASK_FAILED,
};
/* Says whether a missing key may still come, and if so requests a fetch.
 * `fetches_n` is the value of token_source_fetches() when the token arrived.
 * Only a fetch that began later counts, since an earlier one may predate the
 * key. */
enum token_ask token_source_ask(struct token_source *s, uint64_t fetches_n);

struct token_source_counts {
    uint64_t keys;
    uint64_t fetched;
    uint64_t failed;
    uint64_t age_ms; /* age of the last fetched keys; 0: none */
};
struct token_source_counts token_source_count(const struct token_source *s);
/* Returns why the last fetch failed; empty: it didn't. */
const char *token_source_error(const struct token_source *s);

#endif
