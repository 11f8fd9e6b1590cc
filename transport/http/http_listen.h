/* http_listen.h - the listening sockets of an HTTP server, and the addresses of
 * its clients. */
#ifndef TRANSPORT_HTTP_HTTP_LISTEN_H
#define TRANSPORT_HTTP_HTTP_LISTEN_H

#include <sys/socket.h>

#include "transport/stream/names.h"

/* One socket for each address of the host. */
struct http_places {
    size_t n;
    int fds[NAMES_MAX];
    uint16_t port; /* the same for all */
};

/* As places_open(). */
MUST_USE bool http_listen(const char *address, struct http_places *out,
                          char *error, size_t error_bytes);
/* Takes a struct http_places. */
void http_unlisten(void *places);

/* Lets the kernel hold as much output for an accepted socket as for others. */
void http_allow_bursts(int fd);

/* Both are equal for one client. For IPv6, only the network counts, since its
 * owner has many addresses. The text may also be any name. */
uint32_t http_address_hash(const struct sockaddr_storage *from, uint64_t seed);
uint32_t http_address_text_hash(struct bytes text, uint64_t seed);

#endif
