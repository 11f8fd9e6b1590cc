/* Listening. A host with several addresses has a socket for each. */
#include <dirent.h>
#include <errno.h>
#include <libgen.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "transport/stream/net.h"
#include "transport/stream/places.h"

/* Pause after an error: without descriptors, accepting would loop. */
#define ACCEPT_REST_MS 100
/* A connection is closed if the remote kernel hasn't answered for this long. */
#define VANISHED_MS 60000
/* In the kernel, for one connection. Data in flight doesn't count. */
#define UNSENT_BYTES_MAX (256 << 10)

/* Called on NNG's thread. */
static void on_accept(void *arg)
{
    struct net_accept *a = arg;
    inbox_post(a->listener->inbox, &a->node, false);
}

static void arm(struct net_accept *a)
{
    ASSERT(!a->busy);
    a->busy = true;
    a->listener->inbox->users_n++;
    nng_stream_listener_accept(a->nng, a->aio);
}

static bool may_be_socket(const char *path, char *error, size_t error_bytes)
{
    struct sockaddr_un sa;
    struct stat st;
    if (strlen(path) >= sizeof sa.sun_path) {
        (void)snprintf(error, error_bytes,
                       "%s is too long for a socket's path (at most %zu bytes)",
                       path, sizeof sa.sun_path - 1);
        return false;
    }
    if (lstat(path, &st) == 0 && !S_ISSOCK(st.st_mode)) {
        (void)snprintf(error, error_bytes,
                       "%s exists and isn't a socket: move it away", path);
        return false;
    }
    return true;
}

bool net_check_path(const char *path, const char *made, char *error,
                    size_t error_bytes)
{
    char copy[sizeof(struct sockaddr_un)];
    if (!may_be_socket(path, error, error_bytes)) {
        return false;
    }
    (void)snprintf(copy, sizeof copy, "%s", path);
    const char *folder = dirname(copy);
    const size_t n = strlen(folder);
    const bool is_made =
        strncmp(folder, made, n) == 0 && made[n + strspn(made + n, "/")] == 0;
    if (!is_made && access(folder, W_OK | X_OK) != 0) {
        (void)snprintf(error, error_bytes, "can't listen on %s: %s: %s", path,
                       folder, strerror(errno));
        return false;
    }
    return true;
}

/* Removes the socket of a process that ended. Leaves one in use, and files that
 * aren't sockets. */
static bool clear_path(const char *path, char *error, size_t error_bytes)
{
    struct sockaddr_un sa = {.sun_family = AF_UNIX};
    struct stat st;
    if (!may_be_socket(path, error, error_bytes)) {
        return false;
    }
    if (lstat(path, &st) != 0) {
        return true; /* missing, or listening will report the error */
    }
    memcpy(sa.sun_path, path, strlen(path) + 1);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        (void)snprintf(error, error_bytes, "can't open a socket: %s",
                       strerror(errno));
        return false;
    }
    /* EAGAIN means that a process listens, with a full queue. */
    bool stale = connect(fd, (struct sockaddr *)(void *)&sa, sizeof sa) != 0 &&
                 errno == ECONNREFUSED;
    (void)close(fd);
    if (!stale) {
        (void)snprintf(error, error_bytes,
                       "%s: another process listens there (or we lack the "
                       "permission to connect)",
                       path);
        return false;
    }
    (void)unlink(path);
    return true;
}

static int bind_path(nng_stream_listener *nng)
{
    int rv = nng_stream_listener_set_int(nng, NNG_OPT_IPC_PERMISSIONS, 0600);
    if (rv != 0) {
        return rv;
    }
    /* NNG changes the mode after binding. The umask closes that gap. */
    mode_t before = umask(0177);
    rv = nng_stream_listener_listen(nng);
    (void)umask(before);
    return rv;
}

/* Returns the port that this socket listens on; 0: none. */
static uint16_t listens_on(int fd)
{
    int listens = 0;
    socklen_t n = sizeof listens;
    struct sockaddr_storage at = {0};
    if (getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &n) != 0 ||
        listens == 0) {
        return 0;
    }
    n = sizeof at;
    if (getsockname(fd, (struct sockaddr *)&at, &n) != 0 ||
        (at.ss_family != AF_INET && at.ss_family != AF_INET6)) {
        return 0;
    }
    /* IPv4 and IPv6 addresses have the port at the same offset. */
    return ntohs(((const struct sockaddr_in *)(const void *)&at)->sin_port);
}

/* By default the kernel keeps a connection to a vanished client for two hours,
 * or for 15 minutes if data was sent. And it takes megabytes for each slow
 * client, which no limit of ours would count. Accepted connections inherit
 * these options from the listening socket. */
static void set_inherited(int fd)
{
    static const struct {
        int name;
        int value;
    } options[] = {{TCP_KEEPIDLE, VANISHED_MS / 3000},
                   {TCP_KEEPINTVL, VANISHED_MS / 6000},
                   {TCP_KEEPCNT, 4},
                   {TCP_USER_TIMEOUT, VANISHED_MS},
                   {TCP_NOTSENT_LOWAT, UNSENT_BYTES_MAX}};
    for (size_t i = 0; i < countof(options); i++) {
        (void)setsockopt(fd, IPPROTO_TCP, options[i].name, &options[i].value,
                         sizeof options[i].value);
    }
}

/* NNG hides the listening socket, so we find it by its port. */
static void tune_sockets(uint16_t port)
{
    DIR *all = opendir("/proc/self/fd");
    const struct dirent *one = NULL;
    while (all != NULL && (one = readdir(all)) != NULL) {
        int fd = (int)strtol(one->d_name, NULL, 10);
        if (one->d_name[0] == '.' || listens_on(fd) != port) {
            continue;
        }
        set_inherited(fd);
        /* NNG's queue holds 128 connections. Each further newcomer
         * would wait a second before its kernel tries again. */
        (void)listen(fd, SOMAXCONN);
    }
    if (all != NULL) {
        (void)closedir(all);
    }
}

static int bind_port(struct net_listener *l, nng_stream_listener *nng)
{
    (void)nng_stream_listener_set_bool(nng, NNG_OPT_TCP_KEEPALIVE, true);
    /* NNG 1.5.2 turns on Nagle's algorithm for accepted streams. A small frame
     * would wait for the last ack, which the remote end delays by 40 ms. We
     * combine frames ourselves. */
    (void)nng_stream_listener_set_bool(nng, NNG_OPT_TCP_NODELAY, true);
    const int rv = nng_stream_listener_listen(nng);
    int port = 0;
    if (rv == 0 &&
        nng_stream_listener_get_int(nng, NNG_OPT_TCP_BOUND_PORT, &port) == 0) {
        l->port = (uint16_t)port;
        tune_sockets(l->port);
    }
    return rv;
}

static int add_place(struct net_listener *l, bool ipc, const char *url)
{
    nng_stream_listener *nng = NULL;
    ASSERT(l->places_n < NAMES_MAX);
    int rv = nng_stream_listener_alloc(&nng, url);
    if (rv != 0) {
        return rv;
    }
    rv = ipc ? bind_path(nng) : bind_port(l, nng);
    if (rv != 0) {
        nng_stream_listener_free(nng);
        return rv;
    }
    l->places[l->places_n++] = nng;
    return 0;
}

static void free_places(void *listener)
{
    struct net_listener *l = listener;
    for (size_t i = 0; i < l->places_n; i++) {
        nng_stream_listener_close(l->places[i]);
        nng_stream_listener_free(l->places[i]);
    }
    l->places_n = 0;
}

/* True for Linux's default, which NNG doesn't change. */
static bool takes_both_families(void)
{
    int only = 1;
    socklen_t n = sizeof only;
    int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return false;
    }
    (void)getsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &only, &n);
    (void)close(fd);
    return only == 0;
}

static enum place_result add_port(void *listener, const char *host,
                                  uint16_t *port, const char **out_why)
{
    struct net_listener *l = listener;
    char url[NAMES_HOST_BYTES + 32];
    (void)snprintf(url, sizeof url, "tcp://%s:%u", host, *port);
    const int rv = add_place(l, false, url);
    *port = rv == 0 ? l->port : *port;
    *out_why = net_error(rv);
    return rv == 0                ? PLACE_OPEN
           : net_is_nowhere(rv)   ? PLACE_MISSING
           : rv == NNG_EADDRINUSE ? PLACE_IN_USE
                                  : PLACE_FAILED;
}

static bool bind_tcp(struct net_listener *l, const char *address, char *error,
                     size_t error_bytes)
{
    const struct place_opener opener = {add_port, free_places, l,
                                        takes_both_families()};
    return places_open(address, &opener, error, error_bytes);
}

/* Creates accepts for each address. */
static int make_accepts(struct net_listener *l)
{
    ASSERT(l->places_n > 0);
    const size_t each = NET_ACCEPTS_MAX / l->places_n;
    int rv = 0;
    for (size_t i = 0; i < each * l->places_n && rv == 0; i++) {
        struct net_accept *a = &l->accepts[l->accepts_n];
        a->listener = l;
        a->nng = l->places[i % l->places_n];
        inbox_node_init(&a->node, INBOX_ACCEPT, a);
        rv = nng_aio_alloc(&a->aio, on_accept, a);
        l->accepts_n += rv == 0;
    }
    return rv;
}

bool net_listen(struct net_listener *l, struct inbox *inbox,
                const struct net_listen_options *o, char *error,
                size_t error_bytes)
{
    *l = (struct net_listener){.inbox = inbox, .user = o->user};
    int rv = 0;
    if (o->ipc) {
        char url[256];
        if (!clear_path(o->address, error, error_bytes)) {
            return false;
        }
        (void)snprintf(url, sizeof url, "ipc://%s", o->address);
        rv = add_place(l, true, url);
    } else if (!bind_tcp(l, o->address, error, error_bytes)) {
        return false;
    }
    if (rv == 0) {
        rv = make_accepts(l);
    }
    if (rv != 0) {
        (void)snprintf(error, error_bytes, "can't listen on %s: %s", o->address,
                       net_error(rv));
        net_listener_close(l);
        net_listener_fini(l);
        return false;
    }
    for (uint32_t i = 0; i < l->accepts_n; i++) {
        arm(&l->accepts[i]);
    }
    return true;
}

int net_accepted(struct net_accept *a, nng_stream **out)
{
    struct net_listener *l = a->listener;
    ASSERT(a->busy);
    a->busy = false;
    l->inbox->users_n--;
    int rv = nng_aio_result(a->aio);
    if (rv == 0) {
        *out = nng_aio_get_output(a->aio, 0);
    }
    if (l->closed) {
        return rv;
    }
    if (rv == 0) {
        arm(a);
    } else {
        l->waiting++;
        l->retry_ms = host_now_ms() + ACCEPT_REST_MS;
    }
    return rv;
}

void net_listener_tick(struct net_listener *l, uint64_t now_ms)
{
    if (l->closed || l->waiting == 0 || now_ms < l->retry_ms) {
        return;
    }
    l->waiting = 0;
    l->retry_ms = 0;
    for (uint32_t i = 0; i < l->accepts_n; i++) {
        if (!l->accepts[i].busy) {
            arm(&l->accepts[i]);
        }
    }
}

void net_listener_close(struct net_listener *l)
{
    if (l->closed) {
        return;
    }
    l->closed = true;
    l->retry_ms = 0;
    for (size_t i = 0; i < l->places_n; i++) {
        nng_stream_listener_close(l->places[i]);
    }
}

void net_listener_fini(struct net_listener *l)
{
    if (l->places_n == 0) {
        return;
    }
    ASSERT(l->closed);
    for (uint32_t i = 0; i < l->accepts_n; i++) {
        ASSERT(!l->accepts[i].busy);
        nng_aio_stop(l->accepts[i].aio);
    }
    free_places(l);
    for (uint32_t i = 0; i < l->accepts_n; i++) {
        nng_aio_free(l->accepts[i].aio);
    }
    *l = (struct net_listener){.closed = true};
}
