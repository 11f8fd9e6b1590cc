/* Puts certificates and OpenSSL's errors into words, for logs and for access
 * control. */
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "transport/tls/tls_inner.h"

void tls_write_time(const ASN1_TIME *time, char out[32])
{
    struct tm tm = {0};
    if (ASN1_TIME_to_tm(time, &tm) != 1 ||
        strftime(out, 32, "%Y-%m-%d %H:%M UTC", &tm) == 0) {
        (void)snprintf(out, 32, "an unknown date");
    }
}

void tls_describe(X509 *certificate, char *out, size_t bytes)
{
    char name[96] = "";
    char until[32];
    (void)X509_NAME_get_text_by_NID(X509_get_subject_name(certificate),
                                    NID_commonName, name, sizeof name);
    tls_write_time(X509_get0_notAfter(certificate), until);
    (void)snprintf(out, bytes, "CN=%s, valid until %s", name, until);
}

void tls_explain_refusal(X509_STORE_CTX *check, char why[TLS_WHY_BYTES])
{
    char theirs[160] = "";
    X509 *at = X509_STORE_CTX_get_current_cert(check);
    if (at != NULL) {
        tls_describe(at, theirs, sizeof theirs);
    }
    const int error = X509_STORE_CTX_get_error(check);
    (void)snprintf(why, TLS_WHY_BYTES, "its certificate is refused: %s (%s)",
                   error == X509_V_ERR_APPLICATION_VERIFICATION
                       ? "it isn't a node's"
                       : X509_verify_cert_error_string(error),
                   theirs);
}

void tls_explain_error(const SSL *ssl, unsigned long error,
                       char why[TLS_WHY_BYTES])
{
    const int reason = ERR_GET_REASON(error);
    const char *text = ERR_reason_error_string(error);
    text = text == NULL ? "no reason is known" : text;
    if (reason > SSL_AD_REASON_OFFSET &&
        reason <= SSL_AD_REASON_OFFSET + UINT8_MAX) {
        /* An alert is the remote end's opinion about our certificate. */
        char ours[160] = "none";
        X509 *own = SSL_get_certificate(ssl);
        if (own != NULL) {
            tls_describe(own, ours, sizeof ours);
        }
        (void)snprintf(why, TLS_WHY_BYTES,
                       "it refuses our certificate: %s (ours: %s)", text, ours);
    } else if (reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE) {
        (void)snprintf(why, TLS_WHY_BYTES, TLS_WHY_ANONYMOUS);
    } else if (reason == SSL_R_WRONG_VERSION_NUMBER ||
               reason == SSL_R_HTTP_REQUEST) {
        (void)snprintf(why, TLS_WHY_BYTES, "it doesn't speak TLS");
    } else {
        (void)snprintf(why, TLS_WHY_BYTES, "TLS failed: %s", text);
    }
}

static size_t copy_name(const ASN1_STRING *name, char out[TLS_NAME_BYTES])
{
    unsigned char *text = NULL;
    const int n = ASN1_STRING_to_UTF8(&text, name);
    const bool fits = n > 0 && n <= TLS_NAME_BYTES;
    if (fits) {
        memcpy(out, text, (size_t)n);
    }
    OPENSSL_free(text);
    return fits ? (size_t)n : 0;
}

size_t tls_name_of(const X509 *certificate, char out[TLS_NAME_BYTES])
{
    const X509_NAME *subject = X509_get_subject_name(certificate);
    const int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (at >= 0) {
        const X509_NAME_ENTRY *entry = X509_NAME_get_entry(subject, at);
        /* With two, an authority may have checked the other one. */
        return X509_NAME_get_index_by_NID(subject, NID_commonName, at) < 0
                   ? copy_name(X509_NAME_ENTRY_get_data(entry), out)
                   : 0;
    }
    size_t n = 0;
    GENERAL_NAMES *names =
        X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        if (name->type == GEN_URI || name->type == GEN_DNS) {
            n = copy_name(name->d.ia5, out);
            break;
        }
    }
    GENERAL_NAMES_free(names);
    return n;
}

static bool has_unit(const X509 *certificate, const char *unit)
{
    const X509_NAME *subject = X509_get_subject_name(certificate);
    int at = -1;
    while ((at = X509_NAME_get_index_by_NID(subject, NID_organizationalUnitName,
                                            at)) >= 0) {
        char text[TLS_NAME_BYTES];
        const X509_NAME_ENTRY *entry = X509_NAME_get_entry(subject, at);
        const size_t n = copy_name(X509_NAME_ENTRY_get_data(entry), text);
        if (n == strlen(unit) && memcmp(text, unit, n) == 0) {
            return true;
        }
    }
    return false;
}

bool tls_may_be_node(const X509_STORE_CTX *check)
{
    const STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(check);
    bool marks = false;
    for (int i = 1; i < sk_X509_num(chain); i++) {
        marks = marks || has_unit(sk_X509_value(chain, i), TLS_UNIT_AUTHORITY);
    }
    return !marks || has_unit(sk_X509_value(chain, 0), TLS_UNIT_NODE);
}
