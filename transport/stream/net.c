#include "transport/stream/net.h"

#include <signal.h>
#include <stdio.h>

void net_start(void)
{
    sigset_t all;
    sigset_t before;
    (void)sigfillset(&all);
    int failed = pthread_sigmask(SIG_SETMASK, &all, &before);
    ASSERT(failed == 0);
    nng_aio *aio = NULL;
    if (nng_aio_alloc(&aio, NULL, NULL) == 0) {
        nng_aio_free(aio);
    }
    failed = pthread_sigmask(SIG_SETMASK, &before, NULL);
    ASSERT(failed == 0);
}

bool net_wait_end(struct inbox *in, uint64_t until_ms)
{
    const uint64_t now_ms = host_now_ms();
    if (in->users_n == 0 || now_ms >= until_ms) {
        return false;
    }
    inbox_sleep(in, (int)min_u64(until_ms - now_ms, 200));
    return true;
}

bool net_tls_open(const struct tls_files *files, struct tls_identity **out,
                  char *error, size_t error_bytes)
{
    *out = NULL;
    if (files->ca == NULL && files->cert_key == NULL) {
        return true;
    }
    if (files->ca == NULL || files->cert_key == NULL) {
        (void)snprintf(error, error_bytes,
                       "TLS needs both a CA file and a file with certificate "
                       "and key");
        return false;
    }
    const char *wrong = NULL;
    char why[TLS_WHY_BYTES];
    *out = tls_open(files, &wrong, why);
    if (*out == NULL) {
        (void)snprintf(error, error_bytes, "%s", why);
        return false;
    }
    return true;
}
