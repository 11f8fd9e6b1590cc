#include "tests/bench/fleet.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <unistd.h>

#include "tests/bench/load_device.h"

#define SERVERS_MAX 32
#define STDIN       UINT64_MAX

static struct ws_target servers[SERVERS_MAX];
static struct fleet_hooks owner;
static int poller;
static uint8_t memory[LOAD_MEMORY_BYTES];

size_t fleet_begin(char *list, struct ws_target kind, struct fleet_hooks hooks)
{
    size_t n = 0;
    for (char *at; (at = strsep(&list, ",")) != NULL; n++) {
        const char *host = strsep(&at, ":");
        if (at == NULL || n == SERVERS_MAX ||
            inet_pton(AF_INET, host, &kind.to.sin_addr) != 1) {
            load_fail(host, "expected at most 32 servers, as IPV4:PORT");
        }
        kind.to.sin_family = AF_INET;
        kind.to.sin_port = htons((uint16_t)strtoul(at, NULL, 10));
        servers[n] = kind;
    }
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &files);
    }
    owner = hooks;
    poller = epoll_create1(EPOLL_CLOEXEC);
    ASSERT(poller >= 0);
    return n;
}

bool fleet_dial(uint32_t client, struct ws *w, size_t server)
{
    if (!ws_dial(w, &servers[server], client)) {
        return false;
    }
    struct epoll_event e = {.events = EPOLLIN | EPOLLOUT | EPOLLET,
                            .data.u64 = (uint64_t)w->fd << 32 | client};
    ASSERT(epoll_ctl(poller, EPOLL_CTL_ADD, w->fd, &e) == 0);
    return true;
}

void fleet_watch_stdin(void)
{
    struct epoll_event e = {.events = EPOLLIN, .data.u64 = STDIN};
    ASSERT(epoll_ctl(poller, EPOLL_CTL_ADD, STDIN_FILENO, &e) == 0);
}

/* Reads until the socket is empty, because EPOLLET reports an event only once.
 * The owner may close or move the connection at each event. */
static void take_socket(uint32_t client, int fd, bool writable)
{
    struct ws *w = owner.find(client, fd);
    if (w != NULL && writable) {
        ws_writable(w);
    }
    for (size_t got = sizeof memory; got == sizeof memory && w != NULL;) {
        struct ws_input input = ws_receive(w, memory, sizeof memory);
        got = input.in.n;
        struct bytes message = {NULL, 0};
        enum ws_result r;
        while (w != NULL && (r = ws_take(w, &input, &message)) != WS_MORE) {
            owner.take(client, w, r, message);
            w = owner.find(client, fd);
        }
    }
}

bool fleet_turn(void)
{
    struct epoll_event events[1024];
    bool readable = false;
    const int n = epoll_wait(poller, events, countof(events), 10);
    for (int k = 0; k < n; k++) {
        const uint64_t key = events[k].data.u64;
        if (key == STDIN) {
            readable = true;
        } else {
            take_socket((uint32_t)key, (int)(key >> 32),
                        (events[k].events & EPOLLOUT) != 0);
        }
    }
    return readable;
}
