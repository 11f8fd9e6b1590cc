/* names.h - resolves host names. A name can have several addresses, and others
 * the next time, so each request asks the resolver.
 *
 *    names_find(wait, host) --a thread--> the system's resolver
 *                           --> wait->done(wait, error, found)
 *
 * A name server that doesn't answer blocks that thread, never a loop.
 * Simultaneous requests for one name share a thread.
 *
 * The resolver waits 5 s for a name server before it asks the next one, which
 * is longer than most calls may take. So a lookup that is late gets help:
 *
 *    0 ms     the system's lookup
 *    400 ms   the name's recent addresses answer, if it has any; another lookup
 *             begins at the second name server
 *    800 ms   another one at the third
 *
 * The first addresses win. Only the system's lookup can report a failure, since
 * the other servers may not know private names. A lookup outlives its requests,
 * so that a retry finds its result.
 *
 * Errors are getaddrinfo()'s, for gai_strerror(), and below 0. */
#ifndef TRANSPORT_STREAM_NAMES_H
#define TRANSPORT_STREAM_NAMES_H

#include "util/base.h"

/* Limit for the addresses of one name. */
#define NAMES_MAX 16
/* The longest address, with its brackets. */
#define NAMES_HOST_BYTES 64
/* A working name server answers sooner, and two such waits fit into the second
 * that a client gives a lookup. */
#define NAMES_LATE_MS 400
/* Addresses count as recent for this long, as in libcurl's cache. */
#define NAMES_KEPT_MS 60000

struct names {
    size_t n;
    /* As in HOST:PORT, in the system's order of preference. */
    char hosts[NAMES_MAX][NAMES_HOST_BYTES];
};

struct names_wait {
    /* Called on another thread, or within names_find(); it must not call
     * names.h. With error 0, `found` has at least one address. */
    void (*done)(struct names_wait *w, int error, const struct names *found);
    struct names_wait *next; /* private to names.c */
};

/* Resolves numeric addresses, with or without brackets, and localhost, which
 * means both loopback addresses (RFC 6761). Returns false for other names. */
MUST_USE bool names_known(const char *host, struct names *out);

/* Don't free w before done() was called or names_forget() returned. Returns
 * false if memory or a thread is missing; then done() isn't called. */
MUST_USE bool names_find(struct names_wait *w, const char *host);
/* Cancels the call of done(). Returns false if it was already made, or w never
 * waited. */
bool names_forget(struct names_wait *w);

/* Resolves the host on which a program listens. Blocks: only for startup.
 * *out_all: the host means all addresses of the machine, so listening at the
 * first one that works is enough if it accepts IPv4, too. Returns 0 or an
 * error. */
MUST_USE int names_to_listen(const char *host, struct names *out,
                             bool *out_all);

#endif
