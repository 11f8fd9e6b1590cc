/* tls_session.h - the TLS of one connection, without I/O. Its owner, a loop,
 * moves the bytes.
 *
 *    wire --tls_session_read()--> plain
 *    plain --tls_session_write()--> send(wire)
 *
 * A handshake needs a millisecond or more of arithmetic, which would stall the
 * loop's other connections. So its steps run on one thread of the process:
 *
 *    wire --tls_session_step()--> the thread --stepped()--> the loop
 *                                 send(wire) <--tls_session_stepped()--'
 *
 * Between those two calls, the owner may only free the session. No function
 * waits for a step. Before its first step, a session holds 100 bytes. */
#ifndef TRANSPORT_TLS_TLS_SESSION_H
#define TRANSPORT_TLS_TLS_SESSION_H

#include "transport/tls/tls.h"

/* The most plain bytes in a record, which a session may hold back until the
 * record is complete. */
#define TLS_RECORD_BYTES 16384

struct tls_session;

enum tls_state {
    TLS_SHAKING, /* the handshake needs more input */
    TLS_OPEN,
    TLS_CLOSED, /* the remote end sends no more */
    TLS_FAILED,
};

/* Must outlive its sessions. */
struct tls_owner {
    /* Takes bytes for the wire. Runs within the owner's own calls. */
    void (*send)(void *user, struct bytes wire);
    /* Runs on the thread of the handshakes, and must only notify the loop. */
    void (*stepped)(void *user);
};

/* The roles take turns on the thread, so a crowd at one port delays neither
 * the handshakes at another port nor those that this process dials. */
enum tls_role {
    TLS_DIALS, /* the first step has no input */
    TLS_ACCEPTS_PEER,
    TLS_ACCEPTS_CLIENT,
    TLS_ACCEPTS_PUBLIC,
    TLS_ROLES,
};

/* Our side of a connection on which the remote end must show a certificate. */
struct tls_side {
    struct tls_identity *identity;
    enum tls_role role;
    const char *host; /* required in a server's certificate; NULL: any name */
};

/* Begins a session. Copies *side and its host. NULL: no memory. */
MUST_USE struct tls_session *tls_session_open(const struct tls_side *side,
                                              const struct tls_owner *owner,
                                              void *user);
/* Begins a server's session with a certificate for browsers. NULL: no
 * memory. */
MUST_USE struct tls_session *tls_session_public(struct tls_public *certificate,
                                                const struct tls_owner *owner,
                                                void *user);
/* Afterwards, `stepped` isn't called. Accepts NULL. */
void tls_session_free(struct tls_session *s);
/* The same. Returns true if that has cancelled a call of `stepped`. */
MUST_USE bool tls_session_cancel(struct tls_session *s);
enum tls_state tls_session_state(const struct tls_session *s);

/* For TLS_SHAKING. Copies `wire`. False: no memory or no thread. */
MUST_USE bool tls_session_step(struct tls_session *s, struct bytes wire);
/* Sends the step's output. With TLS_OPEN, data may have followed the handshake:
 * call tls_session_read() before waiting for more. */
enum tls_state tls_session_stepped(struct tls_session *s);
/* Returns how many steps of this process wait for the thread. */
uint32_t tls_session_steps_n(void);

/* Decrypts, and advances *wire. Returns the number of bytes at `out`. Fewer
 * than `space` mean that all input is used, or the state has changed. */
size_t tls_session_read(struct tls_session *s, struct bytes *wire, uint8_t *out,
                        size_t space);
/* Encrypts and sends all of `plain`. False: the session has failed. */
MUST_USE bool tls_session_write(struct tls_session *s, struct bytes plain);
/* Tells the remote end that no more data follows. */
void tls_session_shut(struct tls_session *s);

/* Returns why the session failed, with the side that refused, the certificate
 * and its dates. False: it didn't fail, or is one of tls_session_public(). */
bool tls_session_refused(const struct tls_session *s, char why[TLS_WHY_BYTES]);

/* Returns the name in the remote end's verified certificate, as a view of
 * `buffer`: its only common name or, without one, its first alternative name
 * that is a URI or a DNS name. Empty: the handshake hasn't succeeded, there is
 * no such name, or it is too long. The name may contain any bytes. */
struct bytes tls_session_their_name(const struct tls_session *s,
                                    char buffer[TLS_NAME_BYTES]);

#endif
