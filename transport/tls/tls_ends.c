/* Finds the dates from which a context's handshakes fail. */
#include <string.h>
#include <time.h>

#include "transport/tls/tls_inner.h"

/* No real chain is longer. */
#define ISSUERS_MAX 16

/* An authority, or a revocation list with the name of its authority. */
struct trusted {
    const X509_NAME *name;
    struct tls_end end;
};

/* The names of the authorities on which our own certificate depends. */
struct issuers {
    const X509_NAME *names[ISSUERS_MAX];
    size_t n;
};

uint64_t tls_seconds_of(const ASN1_TIME *time)
{
    struct tm tm = {0};
    return time != NULL && ASN1_TIME_to_tm(time, &tm) == 1
               ? (uint64_t)timegm(&tm)
               : 0;
}

struct tls_end tls_end_of(const X509 *x, const char *what)
{
    return (struct tls_end){.at_s = tls_seconds_of(X509_get0_notAfter(x)),
                            .what = what,
                            .from_s = tls_seconds_of(X509_get0_notBefore(x))};
}

static struct trusted trusted_at(const STACK_OF(X509_OBJECT) * all, int at)
{
    const X509_OBJECT *object = sk_X509_OBJECT_value(all, at);
    const X509 *x = X509_OBJECT_get0_X509(object);
    if (x != NULL) {
        return (struct trusted){X509_get_subject_name(x),
                                tls_end_of(x, "authority")};
    }
    const X509_CRL *list = X509_OBJECT_get0_X509_CRL(object);
    return (struct trusted){
        X509_CRL_get_issuer(list),
        {.at_s = tls_seconds_of(X509_CRL_get0_nextUpdate(list)),
         .what = "revocation list"}};
}

static bool is_renewed(const STACK_OF(X509_OBJECT) * all, struct trusted one)
{
    for (int i = 0; i < sk_X509_OBJECT_num(all); i++) {
        const struct trusted other = trusted_at(all, i);
        if (other.end.at_s > one.end.at_s &&
            strcmp(other.end.what, one.end.what) == 0 &&
            X509_NAME_cmp(other.name, one.name) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_issuer(const struct issuers *issuers, const X509_NAME *name)
{
    for (size_t i = 0; i < issuers->n; i++) {
        if (X509_NAME_cmp(issuers->names[i], name) == 0) {
            return true;
        }
    }
    return false;
}

static void add_issuer_of(struct issuers *issuers, const X509 *x)
{
    const X509_NAME *name = X509_get_issuer_name(x);
    if (issuers->n < ISSUERS_MAX && !is_issuer(issuers, name)) {
        issuers->names[issuers->n++] = name;
    }
}

/* The trusted authorities may include the intermediate ones. */
static void add_trusted_issuers(struct issuers *issuers,
                                const STACK_OF(X509_OBJECT) * all)
{
    for (size_t at = 0; at < issuers->n; at++) {
        for (int i = 0; i < sk_X509_OBJECT_num(all); i++) {
            const X509 *x = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(all, i));
            if (x != NULL && X509_NAME_cmp(X509_get_subject_name(x),
                                           issuers->names[at]) == 0) {
                add_issuer_of(issuers, x);
            }
        }
    }
}

/* Our own certificate has just passed its check, so it needs nothing that has
 * ended. */
static void keep_earlier(struct tls_end *first, struct tls_end end)
{
    if (end.at_s >= (uint64_t)time(NULL) &&
        (first->at_s == 0 || end.at_s < first->at_s)) {
        *first = end;
    }
}

struct tls_ends tls_find_ends(SSL_CTX *context)
{
    struct tls_ends ends = {{.what = ""}, {.what = ""}};
    struct issuers issuers = {.n = 0};
    const X509 *own = SSL_CTX_get0_certificate(context);
    STACK_OF(X509) *chain = NULL;
    if (own != NULL) {
        ends.needed = tls_end_of(own, "certificate");
        add_issuer_of(&issuers, own);
        (void)SSL_CTX_get0_chain_certs(context, &chain);
    }
    for (int i = 0; i < sk_X509_num(chain); i++) {
        const X509 *x = sk_X509_value(chain, i);
        keep_earlier(&ends.needed, tls_end_of(x, "authority"));
        add_issuer_of(&issuers, x);
    }
    const STACK_OF(X509_OBJECT) *all =
        X509_STORE_get0_objects(SSL_CTX_get_cert_store(context));
    add_trusted_issuers(&issuers, all);
    for (int i = 0; i < sk_X509_OBJECT_num(all); i++) {
        const struct trusted one = trusted_at(all, i);
        const bool is_needed = own == NULL || is_issuer(&issuers, one.name);
        if (!is_renewed(all, one)) {
            keep_earlier(is_needed ? &ends.needed : &ends.other, one.end);
        }
    }
    ends.other.is_other = true;
    return ends;
}

struct tls_end tls_ends_next(const struct tls_ends *ends)
{
    return ends->other.at_s > (uint64_t)time(NULL) &&
                   ends->other.at_s < ends->needed.at_s
               ? ends->other
               : ends->needed;
}
