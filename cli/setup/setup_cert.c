#include "cli/setup/setup_cert.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "transport/tls/tls.h"
#include "util/text/address.h"

/* A machine whose clock is behind ours accepts a new certificate, too. */
#define BACKDATED_S (24L * 3600)
#define SERIAL_BITS 127
/* With an empty passphrase, OpenSSL doesn't ask for one. */
#define NO_PASSPHRASE ((char[]){""})

/* A certificate before its signature. A failed step clears `good`. */
struct cert_draft {
    X509 *x;
    EVP_PKEY *key;
    X509 *signer; /* `x` for an authority */
    bool good;
};

static X509 *first_in(const char *text)
{
    BIO *pem = BIO_new_mem_buf(text, -1);
    ASSERT(pem != NULL);
    X509 *x = PEM_read_bio_X509(pem, NULL, NULL, NO_PASSPHRASE);
    BIO_free(pem);
    return x;
}

/* `signer` is NULL for an authority. A certificate never outlasts its CA, even
 * if `days` asks for more. */
static struct cert_draft begin(X509 *signer, uint32_t days)
{
    struct cert_draft d = {X509_new(), EVP_EC_gen("P-256"), signer, false};
    BIGNUM *serial = BN_new();
    d.signer = signer != NULL ? signer : d.x;
    d.good =
        d.x != NULL && d.key != NULL && serial != NULL &&
        X509_set_version(d.x, X509_VERSION_3) == 1 &&
        X509_set_pubkey(d.x, d.key) == 1 &&
        BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) ==
            1 &&
        BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(d.x)) != NULL &&
        X509_gmtime_adj(X509_getm_notBefore(d.x), -BACKDATED_S) != NULL &&
        X509_time_adj_ex(X509_getm_notAfter(d.x), (int)days, 0, NULL) != NULL;
    BN_free(serial);
    if (d.good && ASN1_TIME_compare(X509_get0_notAfter(d.x),
                                    X509_get0_notAfter(d.signer)) > 0) {
        d.good = X509_set1_notAfter(d.x, X509_get0_notAfter(d.signer)) == 1;
    }
    return d;
}

static void add_name(struct cert_draft *d, int nid, const char *text)
{
    d->good = d->good && X509_NAME_add_entry_by_NID(
                             X509_get_subject_name(d->x), nid, MBSTRING_UTF8,
                             (const unsigned char *)text, -1, -1, 0) == 1;
}

/* `value` has the form of OpenSSL's configuration. */
static void add_extension(struct cert_draft *d, int nid, const char *value)
{
    X509V3_CTX context = {0};
    if (d->good) {
        X509V3_set_ctx(&context, d->signer, d->x, NULL, NULL, 0);
        X509_EXTENSION *e = X509V3_EXT_conf_nid(NULL, &context, nid, value);
        d->good = e != NULL && X509_add_ext(d->x, e, -1) == 1;
        X509_EXTENSION_free(e);
    }
}

/* Signs and frees the draft. Strict clients demand both key identifiers. */
static struct file_text finish(struct setup *s, struct cert_draft *d,
                               EVP_PKEY *signing)
{
    struct file_text text = {0};
    BIO *pem = BIO_new(BIO_s_secmem());
    d->good = d->good && pem != NULL &&
              X509_set_issuer_name(d->x, X509_get_subject_name(d->signer)) == 1;
    add_extension(d, NID_subject_key_identifier, "hash");
    add_extension(d, NID_authority_key_identifier, "keyid:always");
    if (d->good && X509_sign(d->x, signing, EVP_sha256()) > 0 &&
        PEM_write_bio_X509(pem, d->x) == 1 &&
        PEM_write_bio_PrivateKey(pem, d->key, NULL, NULL, 0, NULL, NULL) == 1) {
        char *data = NULL;
        text.n = text.room = (size_t)BIO_get_mem_data(pem, &data);
        text.text = strndup(data, text.n);
        ASSERT(text.text != NULL);
    } else {
        const char *why = ERR_reason_error_string(ERR_get_error());
        setup_fail(s, "OpenSSL can't make a certificate: %s",
                   why != NULL ? why : "no reason is known");
    }
    BIO_free(pem);
    X509_free(d->x);
    EVP_PKEY_free(d->key);
    return text;
}

struct file_text cert_new_authority(struct setup *s, const char *cluster)
{
    char name[64 + 1]; /* the limit of X.509 */
    uint32_t number = 0;
    if (s->failed) {
        return (struct file_text){0};
    }
    struct cert_draft d = begin(NULL, CERT_AUTHORITY_DAYS);
    /* While one authority replaces another, their names must differ. */
    d.good = d.good && RAND_bytes((uint8_t *)&number, sizeof number) == 1;
    (void)snprintf(name, sizeof name, "%.55s %08x", cluster, number);
    add_name(&d, NID_organizationalUnitName, TLS_UNIT_AUTHORITY);
    add_name(&d, NID_commonName, name);
    add_extension(&d, NID_basic_constraints, "critical,CA:TRUE,pathlen:0");
    add_extension(&d, NID_key_usage, "critical,keyCertSign,cRLSign");
    return finish(s, &d, d.key);
}

void cert_issuer_open(struct setup *s, const char *path,
                      struct cert_issuer *out)
{
    struct file_text text = setup_read(s, path);
    if (s->failed) {
        return;
    }
    BIO *pem = BIO_new_mem_buf(text.text, -1);
    ASSERT(pem != NULL);
    out->certificate = first_in(text.text);
    out->key = PEM_read_bio_PrivateKey(pem, NULL, NULL, NO_PASSPHRASE);
    BIO_free(pem);
    file_free(&text);
    if (out->certificate == NULL || out->key == NULL ||
        X509_check_private_key(out->certificate, out->key) != 1) {
        setup_fail(s, "%s: expected the authority's certificate and key", path);
    } else if (X509_cmp_current_time(X509_get0_notAfter(out->certificate)) <=
               0) {
        setup_fail(s,
                   "%s: the authority has expired: baton cert rotate makes a "
                   "new one",
                   path);
    }
}

void cert_issuer_close(struct cert_issuer *issuer)
{
    X509_free(issuer->certificate);
    EVP_PKEY_free(issuer->key);
    *issuer = (struct cert_issuer){0};
}

static struct cert_draft begin_leaf(const struct cert_issuer *issuer)
{
    struct cert_draft d = begin(issuer->certificate, issuer->days);
    add_extension(&d, NID_basic_constraints, "critical,CA:FALSE");
    add_extension(&d, NID_key_usage, "critical,digitalSignature");
    return d;
}

struct file_text cert_issue(struct setup *s, const struct cert_issuer *issuer,
                            const struct cert_subject *subject)
{
    if (s->failed) {
        return (struct file_text){0};
    }
    struct cert_draft d = begin_leaf(issuer);
    if (subject->kind == CERT_NODE) {
        add_name(&d, NID_organizationalUnitName, TLS_UNIT_NODE);
    }
    add_name(&d, NID_commonName, subject->name);
    add_extension(&d, NID_ext_key_usage,
                  subject->kind == CERT_CLIENT ? "clientAuth"
                                               : "serverAuth,clientAuth");
    if (subject->host != NULL) {
        char name[HOST_BYTES_MAX + 8];
        struct in6_addr address;
        const bool is_ip = inet_pton(AF_INET, subject->host, &address) == 1 ||
                           inet_pton(AF_INET6, subject->host, &address) == 1;
        (void)snprintf(name, sizeof name, "%s:%s", is_ip ? "IP" : "DNS",
                       subject->host);
        add_extension(&d, NID_subject_alt_name, name);
    }
    return finish(s, &d, issuer->key);
}

struct file_text cert_renew(struct setup *s, const struct cert_issuer *issuer,
                            const char *old)
{
    static const int kept[] = {NID_ext_key_usage, NID_subject_alt_name};
    if (s->failed) {
        return (struct file_text){0};
    }
    X509 *x = first_in(old);
    struct cert_draft d = begin_leaf(issuer);
    d.good = d.good && x != NULL &&
             X509_set_subject_name(d.x, X509_get_subject_name(x)) == 1;
    for (size_t i = 0; d.good && i < countof(kept); i++) {
        const int at = X509_get_ext_by_NID(x, kept[i], -1);
        d.good = at < 0 || X509_add_ext(d.x, X509_get_ext(x, at), -1) == 1;
    }
    X509_free(x);
    return finish(s, &d, issuer->key);
}

size_t cert_public_bytes(const char *text)
{
    static const char end[] = "-----END CERTIFICATE-----\n";
    const char *at = strstr(text, end);
    return at == NULL ? 0 : (size_t)(at - text) + strlen(end);
}

bool cert_is_signed(const char *text, const char *authorities)
{
    X509 *x = first_in(text);
    X509 *authority = NULL;
    BIO *pem = BIO_new_mem_buf(authorities, -1);
    ASSERT(pem != NULL);
    bool found = false;
    while (x != NULL && !found &&
           (authority = PEM_read_bio_X509(pem, NULL, NULL, NO_PASSPHRASE)) !=
               NULL) {
        EVP_PKEY *key = X509_get0_pubkey(authority);
        found = key != NULL && X509_verify(x, key) == 1;
        X509_free(authority);
    }
    BIO_free(pem);
    X509_free(x);
    ERR_clear_error();
    return found;
}

void cert_last_day(const char *text, char out[16])
{
    struct tm tm = {0};
    X509 *x = first_in(text);
    if (x == NULL || ASN1_TIME_to_tm(X509_get0_notAfter(x), &tm) != 1 ||
        strftime(out, 16, "%Y-%m-%d", &tm) == 0) {
        (void)snprintf(out, 16, "unknown");
    }
    X509_free(x);
}
