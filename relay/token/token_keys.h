/* token_keys.h - reads files with keys: a JWKS ({"keys": [...]}, RFC 7517) or a
 * single secret.
 *
 * Keys come from a trusted service. A key's `kid`, `alg` and `use` may be
 * missing or null. Its base64url may have padding, line ends or the older
 * alphabet, and its numbers a leading zero more or less. An unusable key is
 * skipped with a warning. */
#ifndef RELAY_TOKEN_TOKEN_KEYS_H
#define RELAY_TOKEN_TOKEN_KEYS_H

#include "relay/token/token_key.h"

/* Keys per file. A relay combines those of a file, a secret and a URL. */
#define TOKEN_KEYS_MAX      64
#define TOKEN_KEYS_ALL_MAX  (2 * TOKEN_KEYS_MAX + 1)
#define TOKEN_SKIPPED_MAX   32
#define TOKEN_SKIPPED_BYTES 256

/* Several keys may share a kid; each of them is tried. */
struct token_keys {
    size_t n;
    struct token_key list[TOKEN_KEYS_ALL_MAX];
    /* Reasons for the first skipped keys, printable: `key 2 ("old"): RSA of
     * 1024 bits ...` */
    size_t skipped_n;
    char skipped[TOKEN_SKIPPED_MAX][TOKEN_SKIPPED_BYTES];
};

/* Buffer for an error sentence. */
struct token_error {
    char *text;
    size_t bytes;
};

/* Reads a JWKS file. Returns its object, which has an array `keys`; the caller
 * owns it. NULL: failed, with an error. */
MUST_USE json_t *token_jwks_open(const char *path, struct token_error error);

/* Adds the usable keys of `jwks`, with `to_sign` including private halves.
 * False: none is usable; the error names `path` and the reasons. */
MUST_USE bool token_jwks_add(struct token_keys *keys, const json_t *jwks,
                             bool to_sign, const char *path,
                             struct token_error error);

/* Reads the keys of a JWKS in memory. `name` appears in errors. NULL: failed,
 * with an error. */
MUST_USE struct token_keys *token_keys_parse(const char *text, size_t n,
                                             const char *name,
                                             struct token_error error);
/* Returns a new set with the keys of both; either may be NULL. It lists no
 * skipped keys. NULL: out of memory. */
MUST_USE struct token_keys *token_keys_join(const struct token_keys *a,
                                            const struct token_keys *b);

#endif
