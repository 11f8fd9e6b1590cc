#include "transport/http/http_listen.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "proto/text/address.h"

#define LISTEN_TRIES 16
/* the kernel's own limit may be lower */
#define WAITING_MAX 4096
/* The kernel reports a connection when its first data arrive, or after this
 * time. So a probe that only connects costs the loop nothing. */
#define SPEAKS_SECONDS 5
/* The kernel would take megabytes of answers for a client that reads none. */
#define UNSENT_BYTES_MAX (128 << 10)

/* --- listening ------------------------------------------------------------ */

static bool set_option(int fd, int level, int name, int value)
{
    return setsockopt(fd, level, name, &value, sizeof value) == 0;
}

static uint16_t port_of(int fd)
{
    struct sockaddr_storage at;
    socklen_t n = sizeof at;
    memset(&at, 0, sizeof at);
    if (getsockname(fd, (struct sockaddr *)&at, &n) != 0) {
        return 0;
    }
    return ntohs(
        at.ss_family == AF_INET6
            ? ((const struct sockaddr_in6 *)(const void *)&at)->sin6_port
            : ((const struct sockaddr_in *)(const void *)&at)->sin_port);
}

/* Listens at a numeric address; :: includes IPv4. Returns -1 and sets errno on
 * failure. */
static int listen_at(const char *host, int port)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                                   .ai_flags = AI_PASSIVE | AI_NUMERICHOST};
    struct addrinfo *at = NULL;
    char service[16];
    (void)snprintf(service, sizeof service, "%d", port);
    if (getaddrinfo(host, service, &hints, &at) != 0) {
        errno = EADDRNOTAVAIL;
        return -1;
    }
    int fd =
        socket(at->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    /* Accepted connections inherit the options. */
    bool listens =
        fd >= 0 && set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1) &&
        set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1) &&
        set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1) &&
        set_option(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, UNSENT_BYTES_MAX) &&
        set_option(fd, IPPROTO_TCP, TCP_DEFER_ACCEPT, SPEAKS_SECONDS) &&
        (at->ai_family != AF_INET6 ||
         set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 0)) &&
        bind(fd, at->ai_addr, at->ai_addrlen) == 0 &&
        listen(fd, WAITING_MAX) == 0;
    int why = errno;
    freeaddrinfo(at);
    if (fd >= 0 && !listens) {
        (void)close(fd);
    }
    errno = why;
    return listens ? fd : -1;
}

static void without_brackets(const char *host, char out[NAMES_HOST_BYTES])
{
    bool brackets = host[0] == '[';
    size_t n = strlen(host) - (brackets ? 2 : 0);
    memcpy(out, host + brackets, n);
    out[n] = 0;
}

/* Listens at all addresses. Skips those that this machine doesn't have, if
 * another one works. Returns false and sets errno on failure. */
static bool listen_all(const struct names *to, bool all, int port,
                       struct http_places *out)
{
    int missing = 0;
    for (size_t i = 0; i < to->n; i++) {
        char host[NAMES_HOST_BYTES];
        without_brackets(to->hosts[i], host);
        int fd = listen_at(host, out->n > 0 ? out->port : port);
        if (fd >= 0) {
            out->fds[out->n++] = fd;
            out->port = port_of(fd);
            if (all) {
                break;
            }
        } else if (errno == EADDRNOTAVAIL || errno == EAFNOSUPPORT) {
            missing = errno;
        } else {
            return false;
        }
    }
    errno = missing;
    return out->n > 0;
}

void http_unlisten(struct http_places *p)
{
    while (p->n > 0) {
        (void)close(p->fds[--p->n]);
    }
}

bool http_listen(const char *address, struct http_places *out, char *error,
                 size_t error_bytes)
{
    struct names to;
    bool all = false;
    char host[HOST_BYTES_MAX + 1];
    *out = (struct http_places){0};
    if (!address_ok(address, true)) {
        (void)snprintf(error, error_bytes, "%s isn't HOST:PORT", address);
        return false;
    }
    const char *colon = strrchr(address, ':');
    int port = (int)strtol(colon + 1, NULL, 10);
    (void)snprintf(host, sizeof host, "%.*s", (int)(colon - address), address);
    int unknown = names_to_listen(host, &to, &all);
    if (unknown != 0) {
        (void)snprintf(error, error_bytes, "%s isn't HOST:PORT of this machine",
                       address);
        return false;
    }
    for (int i = 0; i < LISTEN_TRIES; i++) {
        if (listen_all(&to, all, port, out)) {
            return true;
        }
        int why = errno;
        http_unlisten(out);
        errno = why;
        /* A port chosen by the system is free at one address, but may be used
         * at the next. */
        if (port != 0 || why != EADDRINUSE) {
            break;
        }
    }
    (void)snprintf(error, error_bytes, "can't listen on %s: %s", address,
                   strerror(errno));
    return false;
}

/* --- clients -------------------------------------------------------------- */

void http_allow_bursts(int fd)
{
    (void)set_option(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, 0);
}

static uint32_t hash_of(const void *data, size_t n, uint64_t seed)
{
    return (uint32_t)XXH3_64bits_withSeed(data, n, seed);
}

static uint32_t hash_of_six(const struct in6_addr *a, uint64_t seed)
{
    return IN6_IS_ADDR_V4MAPPED(a) ? hash_of(a->s6_addr + 12, 4, seed)
                                   : hash_of(a->s6_addr, 8, seed);
}

uint32_t http_address_hash(const struct sockaddr_storage *from, uint64_t seed)
{
    const struct sockaddr_in *four = (const void *)from;
    const struct sockaddr_in6 *six = (const void *)from;
    return from->ss_family == AF_INET6 ? hash_of_six(&six->sin6_addr, seed)
                                       : hash_of(&four->sin_addr, 4, seed);
}

uint32_t http_address_text_hash(struct bytes text, uint64_t seed)
{
    char address[64];
    struct in6_addr six;
    struct in_addr four;
    (void)snprintf(address, sizeof address, "%.*s", (int)text.n,
                   (const char *)text.data);
    if (inet_pton(AF_INET, address, &four) == 1) {
        return hash_of(&four, 4, seed);
    }
    return inet_pton(AF_INET6, address, &six) == 1
               ? hash_of_six(&six, seed)
               : hash_of(address, strlen(address), seed);
}
