#include "transport/tls/tls_system.h"

#include <unistd.h>

#include "util/base.h"

const char *tls_system_authorities(void)
{
    static const char *const paths[] = {
        /* Debian, Ubuntu, Arch, Alpine, NixOS */
        "/etc/ssl/certs/ca-certificates.crt",
        /* Fedora, Red Hat, Amazon */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
        "/etc/pki/tls/certs/ca-bundle.crt",
        /* SUSE */
        "/etc/ssl/ca-bundle.pem",
        "/etc/ssl/cert.pem",
    };
    for (size_t i = 0; i < countof(paths); i++) {
        if (access(paths[i], R_OK) == 0) {
            return paths[i];
        }
    }
    return paths[0];
}
