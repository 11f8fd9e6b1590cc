#include "transport/http/http_listen.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "transport/stream/places.h"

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

/* Listens at a numeric address; [::] includes IPv4. Returns -1 and sets errno
 * on failure. */
static int listen_at(const char *host, uint16_t port)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                                   .ai_flags = AI_PASSIVE | AI_NUMERICHOST};
    struct addrinfo *at = NULL;
    char plain[NAMES_HOST_BYTES];
    char service[8];
    host += host[0] == '[';
    (void)snprintf(plain, sizeof plain, "%.*s", (int)strcspn(host, "]"), host);
    (void)snprintf(service, sizeof service, "%u", port);
    if (getaddrinfo(plain, service, &hints, &at) != 0) {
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

static enum place_result add_place(void *places, const char *host,
                                   uint16_t *port, const char **out_why)
{
    struct http_places *p = places;
    /* IPv4 and IPv6 addresses have the port at the same offset. */
    struct sockaddr_in6 at = {0};
    socklen_t n = sizeof at;
    const int fd = listen_at(host, *port);
    if (fd < 0) {
        const int why = errno;
        *out_why = strerror(why);
        return why == EADDRNOTAVAIL || why == EAFNOSUPPORT ? PLACE_MISSING
               : why == EADDRINUSE                         ? PLACE_IN_USE
                                                           : PLACE_FAILED;
    }
    (void)getsockname(fd, (struct sockaddr *)&at, &n);
    p->fds[p->n++] = fd;
    p->port = *port = ntohs(at.sin6_port);
    return PLACE_OPEN;
}

void http_unlisten(void *places)
{
    for (struct http_places *p = places; p->n > 0;) {
        (void)close(p->fds[--p->n]);
    }
}

bool http_listen(const char *address, struct http_places *out, char *error,
                 size_t error_bytes)
{
    const struct place_opener opener = {add_place, http_unlisten, out, true};
    *out = (struct http_places){0};
    return places_open(address, &opener, error, error_bytes);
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
