/* token.h - verifies the JSON Web Tokens with which pages and backends identify
 * themselves (RFC 7515, 7518, 7519, 8037; follows RFC 8725). A login service
 * makes the tokens; baton-token (tool/) makes them for tests.
 *
 * token_verify() turns a token into a grant, which has its user and
 * permissions, or into a refusal:
 *
 *   1. token.c splits "header.payload.signature". The header's kid and alg
 *      select a key, which verifies the signature (token_key.h).
 *   2. token_claims.h reads the payload: times, issuer, user and permissions.
 *   3. token_rooms.h reads the rights in rooms.
 *   4. token_proof.h checks whether the token is bound to a device's key.
 *
 * The caller then compares the grant with the revocations (token_revoked.h).
 * The other files:
 *
 *   token_source.h   the relay's current keys, from files and a URL
 *   token_keys.h     reads a set of keys; token_jwk.c reads each key
 *   token_fetch.h    downloads keys; token_pace.h decides when
 *   token_cache.h    spares the verification of a repeated token
 *   token_refusal.c  the texts for refused tokens
 *   token_base64.h   base64url
 *
 * Verification reads no clock. It leaves no errors in OpenSSL's queue, because
 * TLS connections on the same thread check that queue. */
#ifndef RELAY_TOKEN_TOKEN_H
#define RELAY_TOKEN_TOKEN_H

#include "proto/protocol.h"
#include "util/base.h"

/* Enough for several hundred groups, which some login services list. */
#define TOKEN_BYTES_MAX 32768
/* a SHA-256 in base64url, with a NUL */
#define TOKEN_DIGEST_BYTES 44

/* Permissions of the token's holder; token_claims.h says how they are read. */
enum token_scope {
    TOKEN_SCOPE_SESSION = 1 << 0,   /* "session": open tabs in the group */
    TOKEN_SCOPE_LEAD = 1 << 1,      /* "lead": be elected */
    TOKEN_SCOPE_SEND = 1 << 2,      /* "send": send messages to the group */
    TOKEN_SCOPE_PRESENCE = 1 << 3,  /* "presence": see the group's devices */
    TOKEN_SCOPE_CLAIM = 1 << 4,     /* "claim": claim keys */
    TOKEN_SCOPE_READ = 1 << 5,      /* "read": see the leaders */
    TOKEN_SCOPE_ALL = (1 << 6) - 1, /* all that a user may have */
    /* use the HTTP API, for all users of the namespace */
    TOKEN_SCOPE_BACKEND = 1 << 6,
    /* With TOKEN_SCOPE_BACKEND, each of these allows the route of its name. */
    TOKEN_SCOPE_HANDOFF = 1 << 7,
    TOKEN_SCOPE_DEMOTE = 1 << 8,
    TOKEN_SCOPE_FORGET = 1 << 9,
    TOKEN_SCOPE_OPERATE =
        TOKEN_SCOPE_HANDOFF | TOKEN_SCOPE_DEMOTE | TOKEN_SCOPE_FORGET,
};
/* The word for TOKEN_SCOPE_BACKEND. Its prefix keeps a login service's own role
 * "backend" from granting it. */
#define TOKEN_BACKEND_WORD "baton:backend"

/* Returns the scope for a word of n bytes; 0: unknown. */
uint32_t token_scope_find(const char *word, size_t n);
/* Returns the word for a single scope; static. */
const char *token_scope_name(enum token_scope scope);

/* The permissions of a token. Names have their canonical form
 * (domain/canon.h). */
struct token_grant {
    char namespace_name[NAME_BYTES_MAX + 1];
    char user[NAME_BYTES_MAX + 1];   /* also the name of the user's group */
    char device[NAME_BYTES_MAX + 1]; /* claim `dev`; empty: any device */
    /* claim `cnf.jkt`: the key that must be proven; empty: a bearer token */
    char device_key[TOKEN_DIGEST_BYTES];
    int64_t expires_at; /* in Unix seconds, with leeway; invalid from then on */
    /* `iat`, else `nbf`, in Unix ms; 0: it has neither */
    uint64_t issued_ms;
    uint64_t key; /* token_key.id of the signing key */
    /* The digests of `user` and `device` (token_revoked.h), if they are known
     * from an earlier request; else 0. */
    uint64_t user_digest;
    uint64_t device_digest;
    /* `baton_rooms` (token_rooms.h); only token_verify_rooms() sets it */
    struct bytes rooms;
    uint32_t scopes; /* bits of enum token_scope */
    /* These two only serve warnings. The first is true if the claim `scope` has
     * limited the permissions. The second is true if the token names no
     * namespace, and got that of the relay's settings. */
    bool by_shared_scope;
    bool by_default_namespace;
};

/* The setting device-keys. A token may name a device's key in its claim
 * `cnf.jkt`; a proof is the client's signature by that key. Under each value, a
 * proof is checked if one is offered. */
enum token_binding {
    TOKEN_BINDING_CHECK,   /* a token with `cnf.jkt` needs a proof */
    TOKEN_BINDING_REQUIRE, /* and all but a backend's need that claim */
    TOKEN_BINDING_LENIENT, /* any token passes without a proof */
};

/* The relay's settings for tokens. An empty string means the same as NULL. */
struct token_rules {
    /* must be in `aud`; NULL: refuse tokens that name an audience */
    const char *audience;
    /* must equal `iss`; NULL: any issuer with a valid key */
    const char *issuer;
    /* default for tokens without a namespace; NULL: they need one */
    const char *namespace_name;
    /* namespaces that admit only tokens with TOKEN_SCOPE_BACKEND */
    const char (*backend_namespaces)[NAME_BYTES_MAX + 1];
    uint32_t backend_namespaces_n;
    /* Names or paths of the claims to read (token_claims.h). */
    const char *user_claim;      /* NULL: `sub` */
    const char *namespace_claim; /* NULL: `ns` */
    const char *scope_claim;     /* NULL: `baton_scope`, else `scope` */
    bool ignore_scope;           /* `scope` is no fallback */
    enum token_binding binding;
    uint32_t leeway_s; /* allowed difference between clocks */
};

enum token_verdict {
    TOKEN_OK,
    TOKEN_EXPIRED,
    TOKEN_NOT_YET,
    TOKEN_MALFORMED,
    TOKEN_BAD_SIGNATURE,
    /* we have no key with this kid and algorithm; it may be new */
    TOKEN_UNKNOWN_KEY,
    TOKEN_WRONG_AUDIENCE,
    TOKEN_WRONG_ISSUER,
    /* signature good, but a needed claim is missing or wrong */
    TOKEN_BAD_CLAIMS,
    TOKEN_WRONG_ORIGIN,
    TOKEN_REVOKED, /* not from token_verify(): see token_revoked.h */
    TOKEN_TOO_LONG,
    TOKEN_UNPROVEN, /* it is bound to a key, and has no proof or a wrong one */
    TOKEN_RESERVED, /* its namespace is one of Baton's own */
    TOKEN_BACKENDS_ONLY, /* a user's token names one of backend-namespaces */
};

/* True if the token is genuine, but isn't allowed here. A renewed token would
 * be refused too, so the client shouldn't retry. */
bool token_is_forbidden(enum token_verdict verdict);

#define TOKEN_CLAIM_BYTES 64
#define TOKEN_FOUND_BYTES 128
#define TOKEN_WHY_BYTES   512

/* Why a token was refused. All text is printable. */
struct token_refusal {
    enum token_verdict verdict;
    /* the token claim or header field; empty: the token as a whole */
    char claim[TOKEN_CLAIM_BYTES];
    char found[TOKEN_FOUND_BYTES]; /* its value as JSON; empty: missing */
    char expected[2 * TOKEN_FOUND_BYTES];
    bool personal;  /* `found` names a user or device: keep it out of logs */
    bool newer_key; /* a key that we don't have yet may make the token valid */
    /* Whose token it is, for the access log. Both are empty unless the
     * signature is good, and the check came as far as these claims. */
    char namespace_name[NAME_BYTES_MAX + 1];
    char user[NAME_BYTES_MAX + 1];
};

/* Loads the keys of a JWKS file and of a file with one secret (one line of
 * text, for HMAC). One path may be NULL. The set keeps only the public half of
 * private keys. Unusable keys are skipped and listed in the set (token_keys.h).
 * NULL: no usable key, or an unreadable file; `error` names file, keys and
 * reasons. To reload, load a new set before freeing the old one. */
struct token_keys;
MUST_USE struct token_keys *token_keys_load(const char *jwks_path,
                                            const char *secret_path,
                                            char *error, size_t error_bytes);
/* Accepts NULL. */
void token_keys_free(struct token_keys *keys);

/* The input of a verification. */
struct token_question {
    const struct token_keys *keys; /* may be shared by threads */
    const struct token_rules *rules;
    struct bytes token;
    int64_t now_s;      /* in Unix seconds */
    const char *origin; /* of the page that shows it; NULL: a program */
    /* The caller will admit the token only with a proof of the grant's
     * device_key (token_proof.h). */
    bool proves;
};

/* Verifies a token. Sets *out if the token is good, else *why; the other one
 * stays unchanged. */
MUST_USE enum token_verdict token_verify(const struct token_question *question,
                                         struct token_grant *out,
                                         struct token_refusal *why);

/* The same, and also returns the rights in rooms: out->rooms points into the
 * caller's `rooms`. */
struct token_rooms;
MUST_USE enum token_verdict
token_verify_rooms(const struct token_question *question,
                   struct token_rooms *rooms, struct token_grant *out,
                   struct token_refusal *why);

/* Returns a sentence for the verdict; static. */
const char *token_verdict_text(enum token_verdict verdict);
/* Writes that sentence, followed by the claim, its value and the expected
 * value. If `bytes` (at least 64) is too small for all, the sentence is left
 * out. */
void token_refusal_text(const struct token_refusal *why, char *out,
                        size_t bytes);

#endif
