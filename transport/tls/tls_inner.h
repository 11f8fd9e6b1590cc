/* tls_inner.h - shared by tls.c (identities), tls_load.c (reading and checking
 * files), tls_words.c and tls_session.c. */
#ifndef TRANSPORT_TLS_TLS_INNER_H
#define TRANSPORT_TLS_TLS_INNER_H

#include <openssl/ssl.h>

#include "transport/tls/tls.h"

/* The earliest ends of what our own certificate needs, and of the rest. */
struct tls_ends {
    struct tls_end needed;
    struct tls_end other;
};

struct tls_loaded {
    SSL_CTX *server; /* NULL if the files are foreign */
    SSL_CTX *client;
    struct tls_end own_end;
    struct tls_ends ends;
    char skipped[TLS_WHY_BYTES]; /* an authority that can't be used, or "" */
    char own[160];
    /* "CN=node-2, valid until 2027-01-31" */
};

struct tls_public {
    SSL_CTX *context;
    struct tls_end end;
    char fault[TLS_WHY_BYTES]; /* "": it is valid */
};

/* --- tls_load.c. On failure returns false, with `why` and *out_wrong as in
 * tls_open(); there is nothing to free. */
MUST_USE bool tls_load(const struct tls_files *files, struct tls_loaded *out,
                       const char **out_wrong, char why[TLS_WHY_BYTES]);
void tls_unload(struct tls_loaded *l);
/* Begins a connection with the context of a tls_public, and first replaces an
 * expired key of its session tickets. Only for the thread of the handshakes,
 * which alone uses that key. NULL: no memory. */
MUST_USE SSL *tls_public_new(SSL_CTX *context, uint64_t now_s);

/* --- tls.c. Begins a connection with the current certificate. NULL: no
 * memory. */
MUST_USE SSL *tls_new(struct tls_identity *t, bool server);
/* Needs one more tls_close(). */
void tls_hold(struct tls_identity *t);
bool tls_is_to_nodes(const struct tls_identity *t);

/* --- tls_session.c. Call it before OpenSSL's first function. It may be called
 * again. */
void tls_start(void);

/* --- tls_ends.c */
/* Returns seconds since 1970; 0 for NULL or a malformed time. */
uint64_t tls_seconds_of(const ASN1_TIME *time);
struct tls_end tls_end_of(const X509 *x, const char *what);
/* Call it before other threads use the context. */
struct tls_ends tls_find_ends(SSL_CTX *context);
/* See tls_first_end(). */
struct tls_end tls_ends_next(const struct tls_ends *ends);

/* --- tls_words.c */
/* "2027-01-31 10:00 UTC" */
void tls_write_time(const ASN1_TIME *time, char out[32]);
/* "CN=node-2, valid until 2027-01-31 10:00 UTC" */
void tls_describe(X509 *certificate, char *out, size_t bytes);
/* Says why the remote end's certificate didn't pass this check. */
void tls_explain_refusal(X509_STORE_CTX *check, char why[TLS_WHY_BYTES]);
/* Says why a connection failed for any other reason. */
void tls_explain_error(const SSL *ssl, unsigned long error,
                       char why[TLS_WHY_BYTES]);
/* True if the checked chain may be a node's: see tls.h. */
bool tls_may_be_node(const X509_STORE_CTX *check);
/* Returns the length of the name that tls_session_their_name() defines. */
size_t tls_name_of(const X509 *certificate, char out[TLS_NAME_BYTES]);

#endif
