/* tls.h - certificates for TLS by OpenSSL; tls_session.h has the connections.
 * Certificates are checked before use (key, dates, signature, usage) and
 * reloaded when their files change.
 *
 *    files --tls_load()--> checked --> used by new handshakes
 *      '-- changed, or tls_reload() --> valid: replaces the old certificate
 *                                       invalid: the old one stays, and
 *                                       tls_news() says why
 *
 * Within the cluster, host names don't count: every certificate of the
 * cluster's authority is trusted, wherever its owner runs. But an authority
 * with the unit (OU) TLS_UNIT_AUTHORITY gives its nodes TLS_UNIT_NODE, and its
 * other certificates don't pass as a node's. Any thread may use an identity.
 *
 * A CA needs the keyUsage extension, because Python 3.13 rejects a CA without
 * it. The certificate and key may be symbolic links, and needn't change at the
 * same instant. A handshake without a client certificate, such as a health
 * check, doesn't count toward the alert BatonTlsRefused. */
#ifndef TRANSPORT_TLS_TLS_H
#define TRANSPORT_TLS_TLS_H

#include "util/base.h"

#define TLS_WHY_BYTES  320
#define TLS_NAME_BYTES 128

#define TLS_UNIT_AUTHORITY "baton-authority"
#define TLS_UNIT_NODE      "baton-node"

/* PEM files. */
struct tls_files {
    const char *ca;       /* authorities and their revocation lists */
    const char *cert_key; /* a certificate, its chain and its key */
    /* the key, if it isn't in `cert_key`; otherwise NULL or "" */
    const char *key;
    /* for clients: the certificate needn't be valid for servers */
    bool dials_only;
    /* For dialling a server outside the cluster. `cert_key` may be NULL, and
     * may be of another authority than `ca`. tls_refresh() does nothing. */
    bool foreign;
    /* The servers that we dial, and our peers, must be nodes. Unless
     * `dials_only`, we must be one, too. */
    bool to_nodes;
};

/* Returns the file that has the key. */
const char *tls_key_of(const struct tls_files *files);
/* Names the setting of one of the paths: PREFIX-ca, PREFIX-cert-key, or with
 * two files PREFIX-cert or PREFIX-key. */
#define TLS_SETTING_BYTES 32
void tls_setting_of(const struct tls_files *files, const char *path,
                    const char *prefix, char out[TLS_SETTING_BYTES]);

struct tls_identity;

/* Reads and checks the files: the key matches; the certificate is valid now,
 * signed by the authority, and allowed for both sides. On failure returns NULL,
 * a message, and the file in *out_wrong. Copies the paths. */
MUST_USE struct tls_identity *tls_open(const struct tls_files *files,
                                       const char **out_wrong,
                                       char why[TLS_WHY_BYTES]);
/* Connections that use it may continue. Accepts NULL. */
void tls_close(struct tls_identity *t);

/* Reads the files even if they didn't change. */
void tls_reload(struct tls_identity *t);
/* Reads the files if they changed more than a second ago, when writing them has
 * probably ended. Cheap enough for each turn of a loop; new handshakes call it,
 * too. */
void tls_refresh(struct tls_identity *t);

enum tls_change {
    TLS_SAME,
    TLS_RELOADED, /* `why` has the certificate's name and date */
    /* the old certificate stays in use; `why` has the reason */
    TLS_NOT_RELOADED,
    TLS_SKIPPED, /* loaded, but `why` names an authority that can't be used */
};
/* Returns what happened to the files since the last call. */
enum tls_change tls_news(struct tls_identity *t, char why[TLS_WHY_BYTES]);

/* Refreshes the certificate and logs the result. Call it in each turn of a
 * loop. Accepts NULL. */
void tls_look(struct tls_identity *t);

struct tls_end {
    uint64_t at_s; /* since 1970; 0: nothing ends */
    /* static: "certificate", "authority" or "revocation list"; else "" */
    const char *what;
    uint64_t from_s; /* when a certificate began; 0: unknown */
    /* Our own certificate doesn't need it, though other programs' may. */
    bool is_other;
};
/* Returns the end of our own certificate. Accepts NULL. */
struct tls_end tls_own_end(struct tls_identity *t);
/* Returns the earliest end of the certificate, its chain, the authorities and
 * their revocation lists. Handshakes fail from then on. An authority or list
 * doesn't count if the file has a later one of the same name, or if it had
 * ended when the file was read. One that `is_other` counts only until it ends.
 * Accepts NULL. */
struct tls_end tls_first_end(struct tls_identity *t);

/* The reason of a refusal if the other side has sent no certificate. */
#define TLS_WHY_ANONYMOUS "it has no certificate"

/* A certificate for browsers and other HTTP clients. */
struct tls_public;
/* Reads PEM files, which may be the same. NULL: they are unusable, and `why`
 * has a sentence. */
MUST_USE struct tls_public *tls_public_open(const char *cert_file,
                                            const char *key_file,
                                            char why[TLS_WHY_BYTES]);
/* Its sessions may continue. Accepts NULL. */
void tls_public_close(struct tls_public *p);
/* Returns why the certificate wasn't valid when it was read; NULL: it was. */
const char *tls_public_fault(const struct tls_public *p);
/* Accepts NULL. */
struct tls_end tls_public_end(const struct tls_public *p);

/* OpenSSL's configuration can take all algorithms away. Returns a sentence
 * about that, or NULL: hashes and HMACs then fail only without memory. */
const char *tls_library_fault(void);

/* Checks a file of authorities that libcurl will read. */
MUST_USE bool tls_check_authorities(const char *path, char why[TLS_WHY_BYTES]);

/* Returns how many sessions of this process failed for a reason that
 * tls_session_refused() tells. */
uint64_t tls_refusals(void);

#endif
