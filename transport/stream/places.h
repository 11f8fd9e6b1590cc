/* places.h - listens at all addresses of a host, on one port. The streams and
 * the HTTP server open their sockets in different ways, by these same rules. */
#ifndef TRANSPORT_STREAM_PLACES_H
#define TRANSPORT_STREAM_PLACES_H

#include "util/base.h"

enum place_result {
    PLACE_OPEN,
    PLACE_MISSING, /* this machine has no such address */
    PLACE_IN_USE,
    PLACE_FAILED,
};

struct place_opener {
    /* Adds a socket at a numeric host, as names.h writes it. Replaces a *port
     * of 0 by the system's choice. Sets *out_why on failure. */
    enum place_result (*open)(void *user, const char *host, uint16_t *port,
                              const char **out_why);
    void (*close_all)(void *user);
    void *user;
    bool both_families; /* its socket at [::] accepts IPv4, too */
};

/* Listens at HOST:PORT or :PORT, with at most NAMES_MAX sockets. Skips the
 * addresses that this machine doesn't have, if another one works. On failure
 * returns false and a sentence, and leaves no socket open. */
MUST_USE bool places_open(const char *address, const struct place_opener *o,
                          char *error, size_t error_bytes);
/* The same without a socket: false if this machine has no such address. It
 * can't tell whether the port is free. */
MUST_USE bool places_check(const char *address, char *error,
                           size_t error_bytes);

#endif
