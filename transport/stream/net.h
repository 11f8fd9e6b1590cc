/* net.h - setup around NNG: its threads, TLS, addresses, listening and
 * dialling. For the loop's thread; results arrive in the inbox as INBOX_ACCEPT
 * and INBOX_DIAL. */
#ifndef TRANSPORT_STREAM_NET_H
#define TRANSPORT_STREAM_NET_H

#include <nng/nng.h>

#include "host/clock.h"
#include "transport/stream/inbox.h"
#include "transport/stream/names.h"
#include "transport/tls/tls.h"
#include "util/backoff.h"

/* Starts NNG's threads with all signals blocked, so that our own threads
 * receive them. Call it before any other function of NNG. It may be called
 * again. */
void net_start(void);

/* NNG gets this much time to end its operations. Memory that it doesn't return
 * by then is left to it. */
#define NET_CLOSE_MS 2000

/* For closing a loop: waits for the next post. Returns false if nothing can
 * post any more, or at until_ms. */
MUST_USE bool net_wait_end(struct inbox *in, uint64_t until_ms);

/* Reads the files for mutual TLS. With both NULL, *out is NULL: no TLS. On
 * failure returns false and a message. */
MUST_USE bool net_tls_open(const struct tls_files *files,
                           struct tls_identity **out, char *error,
                           size_t error_bytes);

/* --- listening ------------------------------------------------------------ */
#define NET_ACCEPTS_MAX 64

struct net_accept {
    nng_aio *aio;
    nng_stream_listener *nng;
    struct inbox_node node;
    struct net_listener *listener;
    bool busy;
};

/* Several accepts wait at once, because connections arrive in bursts. */
struct net_listener {
    struct inbox *inbox;
    /* One for each address of the host; none: not open. */
    nng_stream_listener *places[NAMES_MAX];
    size_t places_n;
    struct net_accept accepts[NET_ACCEPTS_MAX];
    uint32_t accepts_n;
    uint32_t waiting; /* accepts that wait for retry_ms */
    /* when to retry after running out of descriptors; 0: no retry */
    uint64_t retry_ms;
    uint16_t port;
    void *user; /* for the owner */
    bool closed;
};

struct net_listen_options {
    const char *address; /* HOST:PORT, :PORT, or a path if `ipc` is set */
    bool ipc;            /* a unix socket with mode 0600 */
    void *user;
};

MUST_USE bool net_listen(struct net_listener *l, struct inbox *inbox,
                         const struct net_listen_options *options, char *error,
                         size_t error_bytes);
/* True if net_listen() could make a socket at this path, once the folder `made`
 * exists and no process listens there. Changes nothing. */
MUST_USE bool net_check_path(const char *path, const char *made, char *error,
                             size_t error_bytes);
/* Returns the result of an accept: 0 and a stream, or NNG's error. The accept
 * waits again, after an error from retry_ms on. */
MUST_USE int net_accepted(struct net_accept *a, nng_stream **out);
/* Restarts accepts that wait for retry_ms, if it has passed. */
void net_listener_tick(struct net_listener *l, uint64_t now_ms);
void net_listener_close(struct net_listener *l);
/* It must be closed, with no accept pending. */
void net_listener_fini(struct net_listener *l);

/* --- dialling ------------------------------------------------------------- */
struct net_dialer {
    struct inbox_node node;
    void *user;           /* NULL after net_dial_cancel() */
    uint64_t deadline_ms; /* the user cancels it then */
};

struct net_dial_options {
    const char *address; /* HOST:PORT, or a path if `ipc` is set */
    bool ipc;
    bool direct;       /* connects without NNG (direct.h), and not to a path */
    uint32_t limit_ms; /* sets the deadline */
    void *user;
};

/* Describes an error of these functions: NNG's, or one of names.h if below
 * 0. */
const char *net_error(int error);
/* True for errors that say that this machine has no such address or no route to
 * it. */
bool net_is_nowhere(int error);

/* Starts to connect. Resolves the name each time and tries all its addresses.
 * Never returns NULL: errors arrive in the inbox, too. */
MUST_USE struct net_dialer *net_dial(struct inbox *inbox,
                                     const struct net_dial_options *o);
/* False: the lookup of its name still runs. *out_at_ms is when that ended, or
 * 0. */
MUST_USE bool net_dial_resolved(struct net_dialer *d, uint64_t *out_at_ms);
/* Returns an earlier address that was still silent when a later one connected;
 * NULL: none, or the dial is direct. Valid until net_dialed(). */
const char *net_dial_silent_host(struct net_dialer *d);
/* Call it before net_dialed() to take the result of a direct dial. NULL: it
 * failed, was cancelled, or is of another kind. */
MUST_USE struct direct *net_dialed_direct(struct net_dialer *d);
/* Frees d and returns its user, with 0 and a stream or an error. NULL: it was
 * cancelled. */
MUST_USE void *net_dialed(struct net_dialer *d, nng_stream **out,
                          int *out_error);
/* Sets *d to NULL, and accepts that. The inbox still gets the node. */
void net_dial_cancel(struct net_dialer **d);
/* Returns when to dial again after so many failures in a row. */
uint64_t net_redial_ms(struct backoff b, uint32_t failures);

#endif
