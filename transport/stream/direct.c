#include "transport/stream/direct.h"

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "transport/stream/net.h"

/* How long a cancelled dial may go on, and so delay the close of its loop. */
#define SLICE_MS 25

static int error_of(int code)
{
    return code == EAGAIN || code == EINTR ? NNG_EAGAIN : NNG_ESYSERR + code;
}

/* --- connecting ----------------------------------------------------------- */

/* One socket for each address that was tried; -1: it has failed. */
struct attempts {
    struct pollfd sockets[NAMES_MAX];
    size_t n;
    size_t running_n;
    int error; /* errno of the first failure */
};

static void fail_attempt(struct attempts *a, struct pollfd *p, int code)
{
    /* An address's answer says more than "no route" from another one. */
    if (a->error == 0 || code == ECONNREFUSED) {
        a->error = code;
    }
    if (p->fd >= 0) {
        (void)close(p->fd);
    }
    p->fd = -1;
    a->running_n--;
}

static void begin_attempt(struct attempts *a, const struct direct_target *t)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                                   .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV};
    const char *shown = t->to->hosts[a->n];
    struct pollfd *p = &a->sockets[a->n++];
    struct addrinfo *to = NULL;
    char host[NAMES_HOST_BYTES];
    shown += shown[0] == '[';
    (void)snprintf(host, sizeof host, "%.*s", (int)strcspn(shown, "]"), shown);
    *p = (struct pollfd){.fd = -1, .events = POLLOUT};
    a->running_n++;
    if (getaddrinfo(host, t->port, &hints, &to) != 0) {
        fail_attempt(a, p, EADDRNOTAVAIL);
        return;
    }
    p->fd =
        socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (p->fd < 0 || (connect(p->fd, to->ai_addr, to->ai_addrlen) != 0 &&
                      errno != EINPROGRESS)) {
        fail_attempt(a, p, errno);
    }
    freeaddrinfo(to);
}

/* Waits for one slice. Returns a connected socket, or -1. */
static int take_connected(struct attempts *a)
{
    if (a->running_n == 0 || poll(a->sockets, a->n, SLICE_MS) <= 0) {
        return -1;
    }
    for (struct pollfd *p = a->sockets; p < a->sockets + a->n; p++) {
        const int fd = p->fd;
        int code = EIO;
        socklen_t n = sizeof code;
        if (fd < 0 || p->revents == 0) {
            continue;
        }
        (void)getsockopt(fd, SOL_SOCKET, SO_ERROR, &code, &n);
        if (code == 0) {
            p->fd = -1;
            return fd;
        }
        fail_attempt(a, p, code);
    }
    return -1;
}

/* Returns a socket, or -1 and errno's value. */
static int connect_any(const struct direct_target *t, int *out_code)
{
    struct attempts a = {.n = 0};
    uint64_t next_ms = 0;
    int fd = -1;
    while (fd < 0 && (a.running_n > 0 || a.n < t->to->n) &&
           !t->is_cancelled(t->arg)) {
        if (a.n < t->to->n && (a.running_n == 0 || host_now_ms() >= next_ms)) {
            begin_attempt(&a, t);
            next_ms = host_now_ms() + t->next_ms;
        }
        fd = take_connected(&a);
    }
    for (size_t i = 0; i < a.n; i++) {
        if (a.sockets[i].fd >= 0) {
            (void)close(a.sockets[i].fd);
        }
    }
    *out_code = a.error != 0 ? a.error : ECANCELED;
    return fd;
}

int direct_connect(const struct direct_target *t, struct direct **out)
{
    const int on = 1;
    int code = 0;
    const int fd = connect_any(t, &code);
    if (fd < 0) {
        return NNG_ESYSERR + code;
    }
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    struct direct *d = calloc(1, sizeof *d);
    ASSERT(d != NULL);
    d->fd = fd;
    d->write_fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    if (d->write_fd < 0) {
        direct_free(d);
        return NNG_ENOFILES;
    }
    *out = d;
    return 0;
}

/* --- bytes ---------------------------------------------------------------- */

static int result_of(ssize_t done, size_t *n)
{
    *n = done > 0 ? (size_t)done : 0;
    return done > 0 ? 0 : done == 0 ? NNG_ECONNSHUT : error_of(errno);
}

int direct_receive(struct direct *d, nng_iov to, size_t *out_n)
{
    return result_of(read(d->fd, to.iov_buf, to.iov_len), out_n);
}

int direct_send(struct direct *d, nng_iov from, size_t *out_n)
{
    return result_of(send(d->fd, from.iov_buf, from.iov_len, MSG_NOSIGNAL),
                     out_n);
}

void direct_close(struct direct *d)
{
    (void)shutdown(d->fd, SHUT_RDWR);
}

void direct_free(struct direct *d)
{
    if (d == NULL) {
        return;
    }
    ASSERT(d->writable.node == NULL);
    direct_close(d);
    if (d->write_fd >= 0) {
        (void)close(d->write_fd);
    }
    (void)close(d->fd);
    free(d);
}
