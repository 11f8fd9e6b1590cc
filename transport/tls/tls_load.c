/* Creates TLS contexts from files. Finds every problem of a certificate here,
 * before peers do. */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509_vfy.h>
#include <openssl/x509v3.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "host/settings/file.h"
#include "transport/tls/tls_inner.h"
#include "transport/tls/tls_thread.h"

#define CHECK_CONFIGURATION "check openssl.cnf, or the file in OPENSSL_CONF"
/* A stolen key of tickets opens the recorded TLS 1.2 sessions of this time. A
 * new key costs each returning client one full handshake. */
#define TICKET_KEY_S (6 * 3600)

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

static const char *last_reason(void)
{
    const char *text = ERR_reason_error_string(ERR_peek_last_error());
    return text != NULL ? text : "no reason is known";
}

/* Refuses blocks with a passphrase, since a service can't ask for it. */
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
                           i, last_reason());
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

/* OpenSSL judges the key and the signature of each certificate by its security
 * level. */
static bool use_chain(SSL_CTX *context, BIO *pem, const char *path,
                      char why[TLS_WHY_BYTES])
{
    uint32_t n = 0;
    X509 *x = NULL;
    while ((x = PEM_read_bio_X509(pem, NULL, no_passphrase, NULL)) != NULL) {
        const long used = n++ == 0 ? SSL_CTX_use_certificate(context, x)
                                   : SSL_CTX_add1_chain_cert(context, x);
        X509_free(x);
        if (used != 1) {
            return wrong(why, "%s: certificate %u can't be used: %s", path, n,
                         last_reason());
        }
    }
    return n > 0 || wrong(why, "%s: expected a certificate in PEM", path);
}

static bool use_key(SSL_CTX *context, BIO *pem, const char *path,
                    char why[TLS_WHY_BYTES])
{
    EVP_PKEY *key = PEM_read_bio_PrivateKey(pem, NULL, no_passphrase, NULL);
    if (key == NULL) {
        return wrong(why,
                     "%s: expected the certificate's key in PEM, without a "
                     "passphrase",
                     path);
    }
    /* A context has a certificate for each type of key. It would accept a key
     * of another type, and then have no current certificate. */
    const bool fits =
        X509_check_private_key(SSL_CTX_get0_certificate(context), key) == 1 &&
        SSL_CTX_use_PrivateKey(context, key) == 1;
    EVP_PKEY_free(key);
    return fits ||
           wrong(why, "%s: the key isn't that of the certificate", path);
}

static bool load_part(SSL_CTX *context, const char *path,
                      bool (*use)(SSL_CTX *, BIO *, const char *, char *),
                      char why[TLS_WHY_BYTES])
{
    struct file_text file;
    if (!read_pem(path, &file, why)) {
        return false;
    }
    BIO *pem = BIO_new_mem_buf(file.text, (int)file.n);
    ASSERT(pem != NULL);
    const bool good = use(context, pem, path, why);
    BIO_free(pem);
    file_free(&file);
    ERR_clear_error();
    return good;
}

static bool load_own(SSL_CTX *context, const struct tls_files *files,
                     const char **out_wrong, char why[TLS_WHY_BYTES])
{
    *out_wrong = files->cert_key;
    if (!load_part(context, files->cert_key, use_chain, why)) {
        return false;
    }
    if (!load_part(context, tls_key_of(files), use_key, why)) {
        *out_wrong = tls_key_of(files);
        return false;
    }
    return true;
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

const char *tls_key_of(const struct tls_files *files)
{
    return files->key != NULL && files->key[0] != '\0' ? files->key
                                                       : files->cert_key;
}

void tls_setting_of(const struct tls_files *files, const char *path,
                    const char *prefix, char out[TLS_SETTING_BYTES])
{
    const char *part = path == files->key ? "key" : "cert";
    if (path == files->ca) {
        part = "ca";
    } else if (tls_key_of(files) == files->cert_key) {
        part = "cert-key";
    }
    (void)snprintf(out, TLS_SETTING_BYTES, "%s-%s", prefix, part);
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
    if (files->foreign) {
        return files->cert_key == NULL ||
               load_own(context, files, out_wrong, why);
    }
    /* Trusts an intermediate authority without its root. */
    (void)X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
    return load_own(context, files, out_wrong, why) &&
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

const char *tls_library_fault(void)
{
    uint8_t hash[SHA256_DIGEST_LENGTH];
    tls_start();
    const bool works = SHA256((const uint8_t *)"", 0, hash) != NULL;
    ERR_clear_error();
    return works ? NULL : "OpenSSL offers no SHA-256: " CHECK_CONFIGURATION;
}

/* NULL: `why` has a sentence. */
static SSL_CTX *context_of(const SSL_METHOD *method, char why[TLS_WHY_BYTES])
{
    tls_start();
    SSL_CTX *context = SSL_CTX_new(method);
    if (context == NULL) {
        (void)wrong(why, "OpenSSL offers no TLS (%s): " CHECK_CONFIGURATION,
                    last_reason());
        return NULL;
    }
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
    const struct tls_files files = {.cert_key = cert_file, .key = key_file};
    const char *unusable = NULL;
    struct tls_public *p = calloc(1, sizeof *p);
    ASSERT(p != NULL);
    p->context = context_of(TLS_server_method(), why);
    if (p->context == NULL || !load_own(p->context, &files, &unusable, why)) {
        tls_public_close(p);
        return NULL;
    }
    /* With a ticket, a browser reconnects without a signature. */
    (void)SSL_CTX_set_num_tickets(p->context, 1);
    SSL_CTX_set_alpn_select_cb(p->context, choose_http, NULL);
    const X509 *own = SSL_CTX_get0_certificate(p->context);
    p->end = tls_end_of(own, "certificate");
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

/* The context's own data is the time at which its key expires. */
SSL *tls_public_new(SSL_CTX *context, uint64_t now_s)
{
    uint8_t key[80]; /* its name, and the secrets for HMAC and AES */
    if (now_s >= (uintptr_t)SSL_CTX_get_app_data(context) &&
        RAND_priv_bytes(key, sizeof key) == 1 &&
        SSL_CTX_set_tlsext_ticket_keys(context, key, sizeof key) == 1) {
        (void)SSL_CTX_set_app_data(context, (uintptr_t)(now_s + TICKET_KEY_S));
    }
    OPENSSL_cleanse(key, sizeof key);
    return SSL_new(context);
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

struct tls_end tls_public_end(const struct tls_public *p)
{
    return p == NULL ? (struct tls_end){.what = ""} : p->end;
}

bool tls_load(const struct tls_files *files, struct tls_loaded *out,
              const char **out_wrong, char why[TLS_WHY_BYTES])
{
    struct tls_loaded l = {
        .server = files->foreign ? NULL : context_of(TLS_server_method(), why),
        .client = context_of(TLS_client_method(), why),
        .own_end = {.what = ""}};
    *out_wrong = files->ca;
    if (l.client == NULL || (l.server == NULL && !files->foreign) ||
        (l.server != NULL &&
         !fill(l.server, files, l.skipped, out_wrong, why)) ||
        !fill(l.client, files, l.skipped, out_wrong, why)) {
        tls_unload(&l);
        return false;
    }
    /* A server takes the client's first choice. */
    prefer_cheap_cipher(l.client);
    X509 *own = SSL_CTX_get0_certificate(l.client);
    if (own != NULL) {
        l.own_end = tls_end_of(own, "certificate");
        tls_describe(own, l.own, sizeof l.own);
    }
    l.ends = tls_find_ends(l.client);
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
