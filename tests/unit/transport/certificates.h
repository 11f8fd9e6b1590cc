/* certificates.h - a group of tests creates its certificates with openssl: the
 * authorities good-ca.pem and other-ca.pem, and from them good.pem and
 * other.pem, with their keys and those names. */
#ifndef TESTS_UNIT_TRANSPORT_CERTIFICATES_H
#define TESTS_UNIT_TRANSPORT_CERTIFICATES_H

#include "tests/unit/transport/transport_harness.h"

static char dir[64];

static inline const char *in_dir(const char *name)
{
    static char paths[4][128];
    static size_t next;
    char *path = paths[next++ % countof(paths)];
    (void)snprintf(path, sizeof paths[0], "%s/%s", dir, name);
    return path;
}

static inline int make_certificates(void **state)
{
    (void)state;
    (void)snprintf(dir, sizeof dir, "/tmp/baton-tls-XXXXXX");
    assert_non_null(mkdtemp(dir));
    static const char *const script =
        "set -e; cd %s; for ca in good other; do "
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "
        "-keyout $ca-ca.key -out $ca-ca.pem -days 2 -subj /CN=$ca-ca; "
        "openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "
        "-keyout $ca.key -out $ca.csr -subj /CN=$ca; "
        "openssl x509 -req -in $ca.csr -CA $ca-ca.pem -CAkey $ca-ca.key "
        "-CAcreateserial -days 2 -out $ca.crt; "
        "cat $ca.crt $ca.key >$ca.pem; done";
    char command[1024];
    (void)snprintf(command, sizeof command, script, dir);
    char quiet[1200];
    (void)snprintf(quiet, sizeof quiet, "(%s) >%s/log 2>&1", command, dir);
    return system(quiet); /* NOLINT: our own text */
}

static inline int remove_certificates(void **state)
{
    (void)state;
    char command[128];
    (void)snprintf(command, sizeof command, "rm -r %s", dir);
    return system(command); /* NOLINT */
}

static inline void with_tls(struct node *n, uint32_t id, const char *name)
{
    static char ca[4][128];
    static char pem[4][128];
    static size_t next;
    size_t i = next++ % countof(ca);
    (void)snprintf(ca[i], sizeof ca[i], "%s/%s-ca.pem", dir, name);
    (void)snprintf(pem[i], sizeof pem[i], "%s/%s.pem", dir, name);
    node_options(n, id);
    n->o.tls_ca_file = ca[i];
    n->o.tls_cert_key_file = pem[i];
}

static inline void know(struct node *n, const struct node *other)
{
    struct transport_peer p = {.node = other->o.node};
    (void)snprintf(p.address, sizeof p.address, "127.0.0.1:%u",
                   transport_peer_port(other->t));
    transport_set_peers(n->t, &p, 1);
}

#endif
