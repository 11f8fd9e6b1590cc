/* setup_cert.h - makes a cluster's authority and its certificates, as PEM.
 *
 * Keys are on the curve P-256. Each text has a certificate and its key, which
 * is the form that tls-cert-key takes. Failures go into `struct setup`; the
 * returned text is then NULL. Free texts with file_free(). */
#ifndef CLI_SETUP_SETUP_CERT_H
#define CLI_SETUP_SETUP_CERT_H

#include <openssl/types.h>

#include "cli/setup/setup_file.h"

#define CERT_DAYS           730u
#define CERT_AUTHORITY_DAYS 3650u

enum cert_kind {
    CERT_NODE,
    CERT_RELAY,  /* a server for other relays, but no node */
    CERT_CLIENT, /* no server */
};

struct cert_subject {
    enum cert_kind kind;
    const char *name;
    const char *host; /* a name, or an address without brackets; NULL: none */
};

struct cert_issuer {
    X509 *certificate;
    EVP_PKEY *key;
    uint32_t days; /* of new certificates, but never beyond its own end */
};

struct file_text cert_new_authority(struct setup *s, const char *cluster);
/* Reads a file with a text of cert_new_authority(). */
void cert_issuer_open(struct setup *s, const char *path,
                      struct cert_issuer *out);
/* Accepts zeroed memory. */
void cert_issuer_close(struct cert_issuer *issuer);

struct file_text cert_issue(struct setup *s, const struct cert_issuer *issuer,
                            const struct cert_subject *subject);
/* Returns a certificate like the first one in `old`, with a new key. */
struct file_text cert_renew(struct setup *s, const struct cert_issuer *issuer,
                            const char *old);

/* Returns the length of the text's first certificate, which precedes its
 * key. */
size_t cert_public_bytes(const char *text);
/* True if one of the `authorities` has signed the text's first certificate,
 * which may have expired. */
bool cert_is_signed(const char *text, const char *authorities);
/* Writes the last day of the text's first certificate: "2027-01-31". */
void cert_last_day(const char *text, char out[16]);

#endif
