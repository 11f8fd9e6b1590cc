#include "transport/stream/places.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "transport/stream/names.h"
#include "util/text/address.h"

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

/* --- without a socket ----------------------------------------------------- */

/* A machine that takes over a floating address may bind it beforehand. */
static bool binds_any(int family)
{
    FILE *file =
        fopen(family == AF_INET ? "/proc/sys/net/ipv4/ip_nonlocal_bind"
                                : "/proc/sys/net/ipv6/ip_nonlocal_bind",
              "re");
    const bool on = file != NULL && fgetc(file) == '1';
    if (file != NULL) {
        (void)fclose(file);
    }
    return on;
}

static bool is_at(const struct sockaddr *at, int family, const void *host)
{
    const struct sockaddr_in *four = (const void *)at;
    const struct sockaddr_in6 *six = (const void *)at;
    return at != NULL && at->sa_family == family &&
           (family == AF_INET
                ? memcmp(&four->sin_addr, host, sizeof four->sin_addr)
                : memcmp(&six->sin6_addr, host, sizeof six->sin6_addr)) == 0;
}

/* NOLINTNEXTLINE(readability-non-const-parameter): it is an opener */
static enum place_result find_place(void *interfaces, const char *host,
                                    uint16_t *port, const char **out_why)
{
    const int family = host[0] == '[' ? AF_INET6 : AF_INET;
    struct in6_addr number = {0};
    char plain[NAMES_HOST_BYTES];
    (void)port;
    host += family == AF_INET6;
    (void)snprintf(plain, sizeof plain, "%.*s", (int)strcspn(host, "%]"), host);
    bool ours = interfaces == NULL || inet_pton(family, plain, &number) != 1 ||
                IN6_IS_ADDR_UNSPECIFIED(&number) ||
                IN6_IS_ADDR_V4MAPPED(&number) ||
                (family == AF_INET && number.s6_addr[0] == IN_LOOPBACKNET) ||
                binds_any(family);
    for (const struct ifaddrs *i = interfaces; i != NULL; i = i->ifa_next) {
        ours = ours || is_at(i->ifa_addr, family, &number);
    }
    *out_why = "this machine has no such address; name one that it has";
    return ours ? PLACE_OPEN : PLACE_MISSING;
}

/* find_place() opens no socket. */
static void close_none(void *interfaces)
{
    (void)interfaces;
}

bool places_check(const char *address, char *error, size_t error_bytes)
{
    /* If the interfaces can't be listed, every address may be ours. */
    struct ifaddrs *interfaces = NULL;
    const bool listed = getifaddrs(&interfaces) == 0;
    const struct place_opener opener = {.open = find_place,
                                        .close_all = close_none,
                                        .user = listed ? interfaces : NULL};
    const bool good = places_open(address, &opener, error, error_bytes);
    if (listed) {
        freeifaddrs(interfaces);
    }
    return good;
}
