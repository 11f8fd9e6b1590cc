/* Finds the date from which a context's handshakes fail. */
#include <string.h>
#include <time.h>

#include "transport/tls/tls_inner.h"

/* An authority, or a revocation list with the name of its authority. */
struct trusted {
    const X509_NAME *name;
    struct tls_end end;
};

uint64_t tls_seconds_of(const ASN1_TIME *time)
{
    struct tm tm = {0};
    return time != NULL && ASN1_TIME_to_tm(time, &tm) == 1
               ? (uint64_t)timegm(&tm)
               : 0;
}

static struct tls_end end_of(const X509 *x, const char *what)
{
    return (struct tls_end){tls_seconds_of(X509_get0_notAfter(x)), what};
}

static struct trusted trusted_at(const STACK_OF(X509_OBJECT) * all, int at)
{
    const X509_OBJECT *object = sk_X509_OBJECT_value(all, at);
    const X509 *x = X509_OBJECT_get0_X509(object);
    if (x != NULL) {
        return (struct trusted){X509_get_subject_name(x),
                                end_of(x, "authority")};
    }
    const X509_CRL *list = X509_OBJECT_get0_X509_CRL(object);
    return (struct trusted){
        X509_CRL_get_issuer(list),
        {tls_seconds_of(X509_CRL_get0_nextUpdate(list)), "revocation list"}};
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

/* Our own certificate has just passed its check, so it needs nothing that has
 * ended. */
static bool comes_before(struct tls_end end, struct tls_end first)
{
    return end.at_s >= (uint64_t)time(NULL) &&
           (first.at_s == 0 || end.at_s < first.at_s);
}

struct tls_end tls_find_first_end(SSL_CTX *context)
{
    struct tls_end first = {0, ""};
    const X509 *own = SSL_CTX_get0_certificate(context);
    STACK_OF(X509) *chain = NULL;
    if (own != NULL) {
        first = end_of(own, "certificate");
        (void)SSL_CTX_get0_chain_certs(context, &chain);
    }
    for (int i = 0; i < sk_X509_num(chain); i++) {
        const struct tls_end end = end_of(sk_X509_value(chain, i), "authority");
        first = comes_before(end, first) ? end : first;
    }
    const STACK_OF(X509_OBJECT) *all =
        X509_STORE_get0_objects(SSL_CTX_get_cert_store(context));
    for (int i = 0; i < sk_X509_OBJECT_num(all); i++) {
        const struct trusted one = trusted_at(all, i);
        if (comes_before(one.end, first) && !is_renewed(all, one)) {
            first = one.end;
        }
    }
    return first;
}
