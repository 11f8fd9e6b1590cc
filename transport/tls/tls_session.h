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
 * Between those two calls, the owner may only free the session. */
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

/* Begins a server's session with a certificate for browsers. NULL: no
 * memory. */
MUST_USE struct tls_session *tls_session_public(struct tls_public *certificate,
                                                const struct tls_owner *owner,
                                                void *user);
/* Afterwards, `stepped` isn't called. Accepts NULL. */
void tls_session_free(struct tls_session *s);
enum tls_state tls_session_state(const struct tls_session *s);

/* For TLS_SHAKING. Copies `wire`. False: no memory or no thread. */
MUST_USE bool tls_session_step(struct tls_session *s, struct bytes wire);
/* Sends the step's output. With TLS_OPEN, data may have followed the handshake:
 * call tls_session_read() before waiting for more. */
enum tls_state tls_session_stepped(struct tls_session *s);
/* Returns how many steps of this process wait for the thread. */
uint32_t tls_session_steps_n(void);

/* Decrypts, and advances *wire. Returns the number of bytes at `out`. Fewer
 * than `room` mean that all input is used, or the state has changed. */
size_t tls_session_read(struct tls_session *s, struct bytes *wire, uint8_t *out,
                        size_t room);
/* Encrypts and sends all of `plain`. False: the session has failed. */
MUST_USE bool tls_session_write(struct tls_session *s, struct bytes plain);
/* Tells the remote end that no more data follows. */
void tls_session_shut(struct tls_session *s);

#endif
