#include "transport/stream/places.h"

#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/text/address.h"
#include "transport/stream/names.h"

/* A port chosen by the system is free at one address, but may be used at the
 * next. */
#define TRIES 16

static enum place_result open_all(const struct place_opener *o,
                                  const struct names *to, bool one_is_enough,
                                  uint16_t port, const char **out_why)
{
    enum place_result all = PLACE_MISSING;
    for (size_t i = 0; i < to->n && !(all == PLACE_OPEN && one_is_enough);
         i++) {
        const enum place_result one =
            o->open(o->user, to->hosts[i], &port, out_why);
        if (one == PLACE_OPEN) {
            all = PLACE_OPEN;
        } else if (one != PLACE_MISSING) {
            o->close_all(o->user);
            return one;
        }
    }
    return all;
}

bool places_open(const char *address, const struct place_opener *o, char *error,
                 size_t error_bytes)
{
    struct names to;
    bool any = false;
    char host[HOST_BYTES_MAX + 1];
    if (!address_ok(address, true)) {
        (void)snprintf(error, error_bytes, "%s isn't HOST:PORT", address);
        return false;
    }
    const char *colon = strrchr(address, ':');
    const uint16_t port = (uint16_t)strtoul(colon + 1, NULL, 10);
    (void)snprintf(host, sizeof host, "%.*s", (int)(colon - address), address);
    const int unknown = names_to_listen(host, &to, &any);
    const char *why = gai_strerror(unknown);
    enum place_result result = unknown == 0 ? PLACE_IN_USE : PLACE_MISSING;
    for (int i = 0; result == PLACE_IN_USE && i < (port == 0 ? TRIES : 1);
         i++) {
        result = open_all(o, &to, any && o->both_families, port, &why);
    }
    if (result != PLACE_OPEN) {
        (void)snprintf(error, error_bytes, "can't listen on %s: %s", address,
                       why);
    }
    return result == PLACE_OPEN;
}
