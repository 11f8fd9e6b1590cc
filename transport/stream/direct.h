/* direct.h - an outgoing TCP connection that needs no NNG.
 * It is for a child of fork(): there NNG has lost its threads, aborts, and
 * can't be started again (docs/internals/design/dependencies.md).
 *
 * A thread of net_dial() connects. Then the connection belongs to a stream,
 * whose loop reads and writes it. Errors have NNG's numbers. */
#ifndef TRANSPORT_STREAM_DIRECT_H
#define TRANSPORT_STREAM_DIRECT_H

#include <nng/nng.h>

#include "transport/stream/inbox.h"
#include "transport/stream/names.h"

struct direct {
    int fd;
    /* The same socket again, because the inbox watches a descriptor in one
     * direction. */
    int write_fd;
    struct inbox_socket writable; /* for the stream */
};

struct direct_target {
    const struct names *to;
    const char *port;
    uint32_t next_ms; /* until the next address is tried, too */
    bool (*is_cancelled)(void *arg);
    void *arg;
};

/* Blocks until an address accepts, until all addresses
 * have failed, or until it is cancelled. Returns 0 and *out, or an error. */
MUST_USE int direct_connect(const struct direct_target *t, struct direct **out);

/* Both return how many bytes they moved in *out_n. Neither blocks:
 * NNG_EAGAIN. */
MUST_USE int direct_receive(struct direct *d, nng_iov to, size_t *out_n);
MUST_USE int direct_send(struct direct *d, nng_iov from, size_t *out_n);
/* Ends the connection, even if a child process has inherited its socket. */
void direct_close(struct direct *d);
/* Also closes it. Accepts NULL. */
void direct_free(struct direct *d);

#endif
