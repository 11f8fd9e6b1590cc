/* http_guard.h - the files that protect HTTP pages: bearer tokens and a
 * certificate, each optional.
 *
 *    files --changed, or SIGHUP--> usable: they replace the old ones
 *                                  unusable: the old ones stay, with a log line
 *
 * The token file has one token on each line, so that an old and a new one can
 * overlap. The guard keeps only their hashes. */
#ifndef TRANSPORT_HTTP_HTTP_GUARD_H
#define TRANSPORT_HTTP_HTTP_GUARD_H

#include "transport/http/http_request.h"
#include "transport/tls/tls.h"

#define HTTP_TOKENS_MAX 16
/* The text of a 401. */
#define HTTP_GUARD_REFUSAL                                                     \
    "expected the header Authorization: Bearer TOKEN, with a token of "        \
    "http-token-file"

struct http_guard;

/* An empty path: no such file. The paths must outlive the guard. */
struct http_guard_files {
    const char *tokens;   /* the setting http-token-file */
    const char *cert_key; /* the setting http-tls-cert-key */
    const char *key;      /* http-tls-key; may be NULL without `cert_key` */
};

struct http_guard_fault {
    const char *setting;
    char why[1024];
};

/* Returns NULL and the fault if a file is unusable. */
MUST_USE struct http_guard *http_guard_open(struct http_guard_files files,
                                            struct http_guard_fault *out);
void http_guard_close(struct http_guard *g);

/* Reads the files that have changed, or with `all` every one, and logs the
 * result. Cheap enough for each turn of a loop. */
void http_guard_look(struct http_guard *g, bool all);

/* True if the request has one of the tokens, or there is no token file. The
 * time that it takes tells nothing about the tokens. */
bool http_guard_admits(const struct http_guard *g,
                       const struct http_request *r);
/* For struct httpd_options. */
struct tls_public *const *http_guard_certificate(const struct http_guard *g);

/* Replaces *certificate by that of two PEM files, which may be the same. False:
 * it stays, and `why` has a sentence. The first one may have expired, with a
 * warning, because a proxy in front may accept it. */
MUST_USE bool http_certificate_read(struct tls_public **certificate,
                                    const char *cert_file, const char *key_file,
                                    char why[TLS_WHY_BYTES]);

#endif
