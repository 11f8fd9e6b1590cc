/* tls_inner.h - shared by tls.c (identities), tls_load.c (reading and checking
 * files) and tls_engine.c (the engine for NNG). */
#ifndef TRANSPORT_TLS_TLS_INNER_H
#define TRANSPORT_TLS_TLS_INNER_H

#include <openssl/ssl.h>

#include "transport/tls/tls.h"

struct tls_loaded {
    SSL_CTX *server;
    SSL_CTX *client;
    uint64_t ends_s;
    char skipped[TLS_WHY_BYTES]; /* an authority that can't be used, or "" */
    char own[160];
    /* "CN=node-2, valid until 2027-01-31" */
};

struct tls_public {
    SSL_CTX *context;
    uint64_t ends_s;
    char fault[TLS_WHY_BYTES]; /* "": it is valid */
};

/* --- tls_load.c. On failure returns false, with `why` and *out_wrong as in
 * tls_open(); there is nothing to free. */
MUST_USE bool tls_load(const struct tls_files *files, struct tls_loaded *out,
                       const char **out_wrong, char why[TLS_WHY_BYTES]);
void tls_unload(struct tls_loaded *l);
enum tls_own {
    TLS_OWN, /* the context has certificate, chain and key */
    TLS_NO_CERTIFICATE,
    TLS_NO_KEY,
    TLS_OTHER_KEY,
};
/* Reads PEM texts; `cert` and `key` may be the same. pass NULL: a key with a
 * passphrase doesn't count. */
MUST_USE enum tls_own tls_use_own(SSL_CTX *context, const char *cert,
                                  const char *key, const char *pass);
/* Adds authorities and revocation lists from PEM text. Returns how many
 * authorities can be used. `skipped` names the last one that can't. */
uint32_t tls_add(X509_STORE *store, BIO *pem, char skipped[TLS_WHY_BYTES]);
/* "CN=node-2, valid until 2027-01-31 10:00 UTC" */
void tls_describe(X509 *certificate, char *out, size_t bytes);

/* --- tls.c. Returns the context for a new connection, which the caller frees.
 * `own` as in tls_loaded. */
SSL_CTX *tls_context(struct tls_identity *t, bool server, char own[160]);
void tls_hold(struct tls_identity *t);

/* --- tls_engine.c. Call it before the first tls_config(). */
MUST_USE int tls_engine_start(void);
/* This thread's next nng_tls_config_alloc() belongs to that identity. */
void tls_engine_for(struct tls_identity *t);

#endif
