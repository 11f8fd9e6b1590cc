/* Creates TLS contexts from files. Finds every problem of a certificate here,
 * before peers do. */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509_vfy.h>
#include <openssl/x509v3.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "host/settings/file.h"
#include "transport/tls/tls_inner.h"
#include "transport/tls/tls_thread.h"

/* Writes a message that names the file, and returns false. */
static bool wrong(char why[TLS_WHY_BYTES], const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static bool wrong(char why[TLS_WHY_BYTES], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(why, TLS_WHY_BYTES, format, args);
    va_end(args);
    ERR_clear_error();
    return false;
}

/* Refuses keys with a passphrase, since a service can't ask for it. */
static int no_passphrase(char *buffer, int bytes, int writing, void *arg)
{
    (void)buffer;
    (void)bytes;
    (void)writing;
    (void)arg;
    return -1;
}

/* Adds one block of a PEM file to the store. Skips blocks that are neither a
 * certificate nor a revocation list. Returns false if it can't be read. */
static bool add_block(X509_STORE *store, const char *name,
                      const unsigned char *data, long n, uint32_t *certificates)
{
    if (strcmp(name, PEM_STRING_X509) == 0 ||
        strcmp(name, PEM_STRING_X509_OLD) == 0) {
        X509 *x = d2i_X509(NULL, &data, n);
        /* This also parses its extensions, which must happen before threads
         * share it. */
        const bool good = x != NULL && X509_get0_pubkey(x) != NULL &&
                          X509_check_purpose(x, -1, 0) == 1 &&
                          X509_STORE_add_cert(store, x) == 1;
        X509_free(x);
        *certificates += good;
        return good;
    }
    if (strcmp(name, PEM_STRING_X509_CRL) == 0) {
        X509_CRL *crl = d2i_X509_CRL(NULL, &data, n);
        const bool good = crl != NULL && X509_STORE_add_crl(store, crl) == 1;
        X509_CRL_free(crl);
        return good && X509_STORE_set_flags(store, X509_V_FLAG_CRL_CHECK) == 1;
    }
    return true;
}

/* Adds authorities and revocation lists. Returns how many authorities can be
 * used. `skipped` names the last one that can't. */
static uint32_t add_blocks(X509_STORE *store, BIO *pem,
                           char skipped[TLS_WHY_BYTES])
{
    uint32_t good = 0;
    for (uint32_t i = 1;; i++) {
        char *name = NULL;
        char *header = NULL;
        unsigned char *data = NULL;
        long n = 0;
        const bool is_read = PEM_read_bio(pem, &name, &header, &data, &n) == 1;
        if (!is_read &&
            ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE) {
            break; /* the end */
        }
        if (!is_read || !add_block(store, name, data, n, &good)) {
            (void)snprintf(skipped, TLS_WHY_BYTES,
                           "certificate %u of the authorities can't be used: "
                           "%s",
                           i, ERR_reason_error_string(ERR_peek_last_error()));
        }
        OPENSSL_free(name);
        OPENSSL_free(header);
        OPENSSL_free(data);
    }
    ERR_clear_error();
    return good;
}

/* Begins a line with each block: `cat a.pem b.pem` doesn't if a.pem lacks its
 * last line end. */
static void part_blocks(struct file_text *t)
{
    static const char joined[] = "----------BEGIN ";
    const size_t end_n = strlen("-----");
    const char *from = t->text;
    const char *at = strstr(from, joined);
    if (at == NULL) {
        return;
    }
    struct file_text out = {.room = t->n + t->n / strlen(joined) + 1};
    out.text = malloc(out.room);
    ASSERT(out.text != NULL);
    for (; at != NULL; at = strstr(from, joined)) {
        const size_t n = (size_t)(at - from) + end_n;
        memcpy(out.text + out.n, from, n);
        out.n += n;
        out.text[out.n++] = '\n';
        from += n;
    }
    const size_t rest_n = t->n - (size_t)(from - t->text);
    memcpy(out.text + out.n, from, rest_n + 1);
    out.n += rest_n;
    file_free(t);
    *t = out;
}

/* Reads a PEM file in any encoding. file_free() wipes keys. */
static bool read_pem(const char *path, struct file_text *out,
                     char why[TLS_WHY_BYTES])
{
    const struct file_limit limit = {"a file of certificates", 8u << 20};
    if (!file_read_secret(path, limit, out,
                          (struct file_error){why, TLS_WHY_BYTES})) {
        return false;
    }
    part_blocks(out);
    return true;
}

static bool load_authorities(X509_STORE *store, const char *path,
                             char skipped[TLS_WHY_BYTES],
                             char why[TLS_WHY_BYTES])
{
    struct file_text file;
    if (!read_pem(path, &file, why)) {
        return false;
    }
    BIO *pem = BIO_new_mem_buf(file.text, (int)file.n);
    ASSERT(pem != NULL);
    const uint32_t good = add_blocks(store, pem, skipped);
    BIO_free(pem);
    file_free(&file);
    return good > 0 || wrong(why,
                             "%s: expected certificates of authorities in PEM, "
                             "and found none that can be used",
                             path);
}

enum tls_own {
    TLS_OWN, /* the context has certificate, chain and key */
    TLS_NO_CERTIFICATE,
    TLS_NO_KEY,
    TLS_OTHER_KEY,
};

/* Reads PEM texts; `cert` and `key` may be the same. */
static enum tls_own use_own(SSL_CTX *context, const char *cert, const char *key)
{
    BIO *certs = BIO_new_mem_buf(cert, -1);
    BIO *keys = BIO_new_mem_buf(key, -1);
    ASSERT(certs != NULL && keys != NULL);
    X509 *own = PEM_read_bio_X509(certs, NULL, NULL, NULL);
    EVP_PKEY *its_key =
        PEM_read_bio_PrivateKey(keys, NULL, no_passphrase, NULL);
    enum tls_own result = own == NULL       ? TLS_NO_CERTIFICATE
                          : its_key == NULL ? TLS_NO_KEY
                                            : TLS_OWN;
    if (result == TLS_OWN && (SSL_CTX_use_certificate(context, own) != 1 ||
                              SSL_CTX_use_PrivateKey(context, its_key) != 1)) {
        result = TLS_OTHER_KEY;
    }
    X509_free(own);
    EVP_PKEY_free(its_key);
    X509 *more = NULL;
    while (result == TLS_OWN &&
           (more = PEM_read_bio_X509(certs, NULL, NULL, NULL)) != NULL) {
        const long added = SSL_CTX_add0_chain_cert(context, more);
        ASSERT(added == 1);
    }
    BIO_free(certs);
    BIO_free(keys);
    ERR_clear_error();
    return result;
}

static bool load_own(SSL_CTX *context, const char *cert, const char *key,
                     char why[TLS_WHY_BYTES])
{
    struct file_text certs;
    struct file_text keys;
    if (!read_pem(cert, &certs, why)) {
        return false;
    }
    if (!read_pem(key, &keys, why)) {
        file_free(&certs);
        return false;
    }
    const enum tls_own own = use_own(context, certs.text, keys.text);
    file_free(&certs);
    file_free(&keys);
    switch (own) {
    case TLS_OWN:
        break;
    case TLS_NO_CERTIFICATE:
        return wrong(why, "%s: expected a certificate in PEM", cert);
    case TLS_NO_KEY:
        return wrong(why,
                     "%s: expected the certificate's key in PEM, without a "
                     "passphrase",
                     key);
    case TLS_OTHER_KEY:
        return wrong(why, "%s: the key isn't that of the certificate", key);
    }
    return true;
}

static uint64_t seconds_of(const ASN1_TIME *time)
{
    struct tm tm = {0};
    return ASN1_TIME_to_tm(time, &tm) == 1 ? (uint64_t)timegm(&tm) : 0;
}

bool tls_check_authorities(const char *path, char why[TLS_WHY_BYTES])
{
    struct file_text file;
    if (!read_pem(path, &file, why)) {
        return false;
    }
    file_free(&file);
    /* libcurl's own call, which takes other forms than add_blocks() */
    X509_STORE *store = X509_STORE_new();
    ASSERT(store != NULL);
    const bool good = X509_STORE_load_file(store, path) == 1;
    X509_STORE_free(store);
    return good ||
           wrong(why, "%s: expected certificates of authorities in PEM", path);
}

/* Checks that peers accept the certificate for this side of a connection. */
static bool check_purpose(SSL_CTX *context, const struct tls_files *files,
                          int purpose, char why[TLS_WHY_BYTES])
{
    const char *path = files->cert_key;
    X509 *own = SSL_CTX_get0_certificate(context);
    STACK_OF(X509) *chain = NULL;
    (void)SSL_CTX_get0_chain_certs(context, &chain);
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    ASSERT(check != NULL);
    int ready =
        X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(context), own, chain);
    ASSERT(ready == 1);
    (void)X509_STORE_CTX_set_purpose(check, purpose);
    bool good = X509_verify_cert(check) == 1;
    if (!good) {
        char which[160] = "";
        X509 *at = X509_STORE_CTX_get_current_cert(check);
        tls_describe(at == NULL ? own : at, which, sizeof which);
        const int error = X509_STORE_CTX_get_error(check);
        (void)wrong(why, "%s: peers would refuse it as a %s: %s (%s)", path,
                    purpose == X509_PURPOSE_SSL_SERVER ? "server" : "client",
                    X509_verify_cert_error_string(error), which);
    } else if (files->to_nodes && purpose == X509_PURPOSE_SSL_SERVER &&
               !tls_may_be_node(check)) {
        good = wrong(
            why, "%s: it isn't a node's: its subject lacks OU=" TLS_UNIT_NODE,
            path);
    }
    X509_STORE_CTX_free(check);
    return good;
}

static bool fill(SSL_CTX *context, const struct tls_files *files,
                 char skipped[TLS_WHY_BYTES], const char **out_wrong,
                 char why[TLS_WHY_BYTES])
{
    X509_STORE *store = SSL_CTX_get_cert_store(context);
    *out_wrong = files->ca;
    if (!load_authorities(store, files->ca, skipped, why)) {
        return false;
    }
    *out_wrong = files->cert_key;
    if (files->foreign) {
        return files->cert_key == NULL ||
               load_own(context, files->cert_key, files->cert_key, why);
    }
    /* Trusts an intermediate authority without its root. */
    (void)X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
    return load_own(context, files->cert_key, files->cert_key, why) &&
           check_purpose(context, files, X509_PURPOSE_SSL_CLIENT, why) &&
           (files->dials_only ||
            check_purpose(context, files, X509_PURPOSE_SSL_SERVER, why));
}

/* AES-128 needs ten rounds for a block, and AES-256 fourteen. The suites stay
 * those that the system's configuration allows. */
static void prefer_cheap_cipher(SSL_CTX *context)
{
    static const char cheap[] = "TLS_AES_128_GCM_SHA256";
    const STACK_OF(SSL_CIPHER) *all = SSL_CTX_get_ciphers(context);
    char list[256];
    size_t n = (size_t)snprintf(list, sizeof list, "%s", cheap);
    bool allowed = false;
    for (int i = 0; i < sk_SSL_CIPHER_num(all) && n < sizeof list; i++) {
        const SSL_CIPHER *c = sk_SSL_CIPHER_value(all, i);
        const char *name = SSL_CIPHER_get_name(c);
        if (strcmp(name, cheap) == 0) {
            allowed = true;
        } else if (strcmp(SSL_CIPHER_get_version(c), "TLSv1.3") == 0) {
            n += (size_t)snprintf(list + n, sizeof list - n, ":%s", name);
        }
    }
    if (allowed && n < sizeof list) {
        (void)SSL_CTX_set_ciphersuites(context, list);
    }
}

static SSL_CTX *context_of(const SSL_METHOD *method)
{
    tls_start();
    SSL_CTX *context = SSL_CTX_new(method);
    ASSERT(context != NULL);
    (void)SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
    /* Idle connections hold no buffers. */
    (void)SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
    /* A second handshake would run on the loop. */
    (void)SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION);
    (void)SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    (void)SSL_CTX_set_num_tickets(context, 0);
    return context;
}

/* Without this choice, some clients would assume HTTP/2.
 * NOLINTNEXTLINE(readability-function-size): OpenSSL's parameters */
static int choose_http(SSL *ssl, const uint8_t **out, uint8_t *out_n,
                       const uint8_t *offers, unsigned offers_n, void *arg)
{
    static const uint8_t ours[] = "\x08http/1.1";
    uint8_t *chosen = NULL;
    (void)ssl;
    (void)arg;
    if (SSL_select_next_proto(&chosen, out_n, ours, sizeof ours - 1, offers,
                              offers_n) != OPENSSL_NPN_NEGOTIATED) {
        return SSL_TLSEXT_ERR_NOACK;
    }
    *out = chosen;
    return SSL_TLSEXT_ERR_OK;
}

struct tls_public *tls_public_open(const char *cert_file, const char *key_file,
                                   char why[TLS_WHY_BYTES])
{
    struct tls_public *p = calloc(1, sizeof *p);
    ASSERT(p != NULL);
    p->context = context_of(TLS_server_method());
    if (!load_own(p->context, cert_file, key_file, why)) {
        tls_public_close(p);
        return NULL;
    }
    /* With a ticket, a browser reconnects without a signature. */
    (void)SSL_CTX_set_num_tickets(p->context, 1);
    SSL_CTX_set_alpn_select_cb(p->context, choose_http, NULL);
    const X509 *own = SSL_CTX_get0_certificate(p->context);
    p->ends_s = seconds_of(X509_get0_notAfter(own));
    if (X509_cmp_current_time(X509_get0_notBefore(own)) >= 0 ||
        X509_cmp_current_time(X509_get0_notAfter(own)) <= 0) {
        char from[32];
        char until[32];
        tls_write_time(X509_get0_notBefore(own), from);
        tls_write_time(X509_get0_notAfter(own), until);
        (void)wrong(p->fault, "%s: it's valid from %s until %s", cert_file,
                    from, until);
    }
    return p;
}

void tls_public_close(struct tls_public *p)
{
    if (p != NULL) {
        SSL_CTX_free(p->context);
        free(p);
    }
}

const char *tls_public_fault(const struct tls_public *p)
{
    return p->fault[0] != 0 ? p->fault : NULL;
}

uint64_t tls_public_ends_s(const struct tls_public *p)
{
    return p == NULL ? 0 : p->ends_s;
}

bool tls_load(const struct tls_files *files, struct tls_loaded *out,
              const char **out_wrong, char why[TLS_WHY_BYTES])
{
    struct tls_loaded l = {
        .server = files->foreign ? NULL : context_of(TLS_server_method()),
        .client = context_of(TLS_client_method())};
    if ((l.server != NULL &&
         !fill(l.server, files, l.skipped, out_wrong, why)) ||
        !fill(l.client, files, l.skipped, out_wrong, why)) {
        tls_unload(&l);
        return false;
    }
    /* A server takes the client's first choice. */
    prefer_cheap_cipher(l.client);
    X509 *own = SSL_CTX_get0_certificate(l.client);
    if (own != NULL) {
        l.ends_s = seconds_of(X509_get0_notAfter(own));
        tls_describe(own, l.own, sizeof l.own);
    }
    *out = l;
    return true;
}

void tls_unload(struct tls_loaded *l)
{
    if (tls_gate_enter()) {
        SSL_CTX_free(l->server);
        SSL_CTX_free(l->client);
        tls_gate_leave();
    }
    *l = (struct tls_loaded){0};
}
