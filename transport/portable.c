/* Keeps a statically linked program independent of the machine's libraries.
 * Only site_scons/portable.py links this file: its --wrap options refer to the
 * functions here.
 *
 * A static program that loads a shared library also loads the machine's libc,
 * and crashes if that is of another version. Two libraries would do so. */
#include <nss.h>

#include "transport/tls/tls_system.h"
#include "util/base.h"

const char *portable_area(void) __asm__("__wrap_X509_get_default_cert_area");
const char *portable_cas(void) __asm__("__wrap_X509_get_default_cert_file");

/* glibc would load the modules of /etc/nsswitch.conf. These are built in. */
__attribute__((constructor)) static void use_built_in_lookups(void)
{
    const int failed = __nss_configure_lookup("hosts", "files dns") |
                       __nss_configure_lookup("services", "files") |
                       __nss_configure_lookup("passwd", "files") |
                       __nss_configure_lookup("group", "files");
    ASSERT(failed == 0);
}

/* OpenSSL would load the providers of the openssl.cnf in this folder. */
const char *portable_area(void)
{
    return "/nonexistent";
}

/* OpenSSL knows only the path on Debian. */
const char *portable_cas(void)
{
    return tls_system_authorities();
}
