/* http_tls.h - TLS for the servers that run on libwebsockets: a node's HTTP and
 * a relay's edge. No state. */
#ifndef TRANSPORT_HTTP_HTTP_TLS_H
#define TRANSPORT_HTTP_HTTP_TLS_H

#include <libwebsockets.h>

#include "transport/tls/tls.h"

/* For pt_serv_buf_size. A whole TLS record fits, so SSL_read() leaves nothing
 * behind. */
#define HTTP_TLS_READ_BYTES 20480

/* PEM files, which may be the same. cert NULL: no TLS. */
struct http_tls_files {
    const char *cert;
    const char *key;
};

/* Checks the files at a start; false: `why` has a sentence. An expired
 * certificate only gets a warning, because a proxy in front may accept it. */
MUST_USE bool http_tls_check(struct http_tls_files files, uint64_t *out_ends_s,
                             char why[TLS_WHY_BYTES]);
/* Turns TLS on for the vhosts that are made from `info`. */
void http_tls_set(struct http_tls_files files,
                  struct lws_context_creation_info *info);
/* Reads the files for new connections, after tls_check_public() has accepted
 * them. Call it on libwebsockets' thread. */
bool http_tls_renew(struct http_tls_files files, struct lws_context *context);

#endif
