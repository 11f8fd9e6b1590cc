/* backplane.h - carries mail between relays. A mail is an encoded RelayMail
 * (relay.proto), such as a message for a tab at another relay. A relay is
 * addressed by the id of its lease in the cluster.
 *
 * relay/cluster/ reports the other relays with backplane_peer(). It passes the
 * hub's mail to backplane_send(), and the receiving relay gets that from
 * backplane_next(). backplane.c forwards each call to one of two
 * implementations:
 *
 *   mesh.h   direct streams between relays; mesh_inner.h lists the files
 *   redis.h  a channel of Redis for each relay; redis_inner.h lists the files
 *
 * Mail between two relays arrives in order while both run. Mail to an
 * unreachable relay is dropped and counted; everything that must not be lost is
 * in the cluster's registry.
 *
 * Only one thread uses a backplane. backplane_fd() is readable while
 * backplane_next() has work. */
#ifndef RELAY_BACKPLANE_BACKPLANE_H
#define RELAY_BACKPLANE_BACKPLANE_H

#include "util/base.h"

/* the longest payload, with its sender and receivers */
#define BACKPLANE_MAIL_MAX (96u << 10)

struct backplane;

struct backplane_options {
    /* NULL: the mesh. Otherwise a URL as in redis_url.h. */
    const char *redis;
    /* For Redis with TLS: its authority, and this relay's certificate and key.
     * Both NULL: the mesh's files, or else the system's authorities. */
    const char *redis_ca_file;
    const char *redis_cert_key_file;
    const char *redis_key_file; /* as tls_files.key */
    /* Mesh: the HOST:PORT to listen on (port 0: any), and the one that other
     * relays dial (NULL: the same). */
    const char *listen;
    const char *advertise;
    /* Both or neither: mutual TLS of the mesh, as between nodes. */
    const char *tls_ca_file;
    const char *tls_cert_key_file;
    const char *tls_key_file; /* as tls_files.key */
    /* Mesh without TLS: a secret that relays prove to each other (HMAC over a
     * nonce each way); NULL: none, for loopback. */
    const char *secret_file;
    uint64_t queue_bytes; /* bytes queued to one relay; 0: 4 MiB */
    /* A relay or Redis that answers nothing for so many ms is dialled again. 0:
     * 10,000 */
    uint32_t answer_ms;
};

/* NULL on failure, with a sentence in error. */
struct backplane *backplane_open(const struct backplane_options *options,
                                 char *error, size_t error_bytes);
/* Validates the options as backplane_open() does, but neither listens nor
 * dials. The caller must check the mesh's certificates. */
MUST_USE bool backplane_check(const struct backplane_options *options,
                              char *error, size_t error_bytes);
void backplane_close(struct backplane *b);

/* The address that other relays dial, for the registry: HOST:PORT; with Redis
 * an empty string. */
const char *backplane_address(const struct backplane *b);

/* Sets this relay's lease, as soon as it's known and whenever it changes. */
void backplane_set_lease(struct backplane *b, uint64_t lease);
/* Older relays that use Redis register this word as their address. They may
 * listen at a legacy prefix (redis_url.h). */
#define BACKPLANE_OLDER_REDIS "redis"
/* Reports that the registry has added another relay, or removed it if `address`
 * is NULL. */
void backplane_peer(struct backplane *b, uint64_t lease, const char *address);

enum backplane_result {
    /* unknown or unreachable relay, full queue, mail too long */
    BACKPLANE_DROPPED,
    BACKPLANE_SENT, /* on its way */
    /* The mail waits for a connection; backplane_next_change() reports the
     * outcome. */
    BACKPLANE_WAITS,
};
enum backplane_result backplane_send(struct backplane *b, uint64_t lease,
                                     struct bytes mail);

/* The connection to another relay has opened or failed. */
struct backplane_change {
    uint64_t lease;
    /* True: the waiting mail has left; mail sent over the previous connection
     * may be lost. False: the waiting mail is lost. */
    bool open;
};
/* The next change of a connection to another relay; false: none now. Call it
 * before you send, so that it's clear which mail a change concerns. */
bool backplane_next_change(struct backplane *b, struct backplane_change *out);

int backplane_fd(const struct backplane *b);
/* The next mail, valid until the next call; false: none now. It also does the
 * backplane's own work: call it whenever the descriptor is readable, and every
 * second. now_ms is CLOCK_MONOTONIC's. */
bool backplane_next(struct backplane *b, uint64_t now_ms, uint64_t *out_from,
                    struct bytes *out);
/* Starts to write what was sent since the last call. */
void backplane_flush(struct backplane *b);

struct backplane_counts {
    uint64_t sent, received, dropped;
    uint32_t peers, connected;
    bool receives;   /* mail from other relays can arrive */
    bool sends;      /* with Redis: it takes mail for all relays */
    bool has_failed; /* the log has a line redis_down */
};
struct backplane_counts backplane_count(const struct backplane *b);

/* Another relay that the mesh has failed to reach for some seconds. The texts
 * are valid until the next call of the backplane. */
struct backplane_fault {
    uint64_t lease;
    const char *address;
    const char *why;
};
/* Lists up to `max` of them. Each call also dials one relay that has needed no
 * stream yet, so that a closed port shows before a user's message is lost. */
size_t backplane_test(struct backplane *b, struct backplane_fault *out,
                      size_t max);

#endif
