#include "cli/dev/dev_links.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#define BUFFER_BYTES  16384
#define EVENTS_A_STEP 256

/* One socket, and bytes from it that the other one hasn't taken. */
struct dev_end {
    int fd;
    char bytes[BUFFER_BYTES];
    size_t from;
    size_t to;
};

struct dev_link {
    size_t at;                 /* in `links` */
    struct dev_device *device; /* NULL until the first line is read */
    struct dev_end browser;
    struct dev_end relay;
};

/* A cut link leaves its sockets unread, so only changes may wake the loop. */
static bool watch(const struct dev_links *l, int fd, struct dev_link *link)
{
    struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLET,
                                .data = {.ptr = link}};
    return epoll_ctl(l->fd, EPOLL_CTL_ADD, fd, &event) == 0;
}

static void drop(struct dev_links *l, struct dev_link *link)
{
    const int fds[] = {link->browser.fd, link->relay.fd};
    for (size_t i = 0; i < countof(fds) && fds[i] >= 0; i++) {
        /* close() isn't enough while a starting child has a copy. */
        (void)epoll_ctl(l->fd, EPOLL_CTL_DEL, fds[i], NULL);
        (void)close(fds[i]);
    }
    if (link->device != NULL) {
        link->device->open_n--;
    }
    l->links[link->at] = NULL;
    free(link);
}

bool dev_links_open(struct dev_links *l, const struct dev_site *site,
                    char error[DEV_ERROR_BYTES])
{
    char address[DEV_LIST_BYTES];
    l->site = site;
    l->fd = epoll_create1(EPOLL_CLOEXEC);
    ASSERT(l->fd >= 0);
    if (!http_listen(dev_listen(site, DEV_PORT_LINKS, 0, address), &l->places,
                     error, DEV_ERROR_BYTES)) {
        return false;
    }
    const bool watched = watch(l, l->places.fds[0], NULL);
    ASSERT(watched);
    return true;
}

void dev_links_close(struct dev_links *l)
{
    if (l->site == NULL) {
        return;
    }
    for (size_t i = 0; i < DEV_LINKS_MAX; i++) {
        if (l->links[i] != NULL) {
            drop(l, l->links[i]);
        }
    }
    http_unlisten(&l->places);
    (void)close(l->fd);
}

/* --- one link ------------------------------------------------------------- */

/* Passes bytes until a socket would block. False: one has ended. */
static bool pass(struct dev_end *source, const struct dev_end *target)
{
    ssize_t n = 1;
    while (n > 0) {
        if (source->from < source->to) {
            n = send(target->fd, source->bytes + source->from,
                     source->to - source->from, MSG_NOSIGNAL);
            source->from += n > 0 ? (size_t)n : 0;
        } else {
            n = recv(source->fd, source->bytes, sizeof source->bytes, 0);
            source->from = 0;
            source->to = n > 0 ? (size_t)n : 0;
        }
    }
    return n < 0 && errno == EAGAIN;
}

/* Connects to the relay that the first line names. False: it can't. */
static bool join(struct dev_links *l, struct dev_link *link, size_t line_n)
{
    static const char line[] = "GET /ws HTTP/1.1";
    struct dev_end *browser = &link->browser;
    char relay = 0;
    char name[DEV_NAME_BYTES];
    static_assert(DEV_NAME_BYTES == 160, "the width in the format");
    if (line_n < sizeof line ||
        sscanf(browser->bytes, "GET /r%c/%159[A-Za-z0-9_.-]", &relay, name) !=
            2 ||
        relay < '1' || (uint32_t)(relay - '1') >= l->site->relays_n) {
        return false;
    }
    link->device = dev_links_device(l, name);
    if (link->device == NULL) {
        return false;
    }
    link->device->open_n++;
    link->device->made_n++;
    browser->from = line_n - (sizeof line - 1);
    memcpy(browser->bytes + browser->from, line, sizeof line - 1);
    link->relay.fd =
        dev_dial(dev_port(l->site, DEV_PORT_RELAY, (uint32_t)(relay - '1')));
    return link->relay.fd >= 0 && watch(l, link->relay.fd, link);
}

/* Reads up to the end of the first line. False: the link is over. */
static bool greet(struct dev_links *l, struct dev_link *link)
{
    struct dev_end *browser = &link->browser;
    const size_t room = sizeof browser->bytes - 1 - browser->to;
    const ssize_t n = recv(browser->fd, browser->bytes + browser->to, room, 0);
    if (n <= 0) {
        return n < 0 && errno == EAGAIN;
    }
    browser->to += (size_t)n;
    const char *end = strstr(browser->bytes, "\r\n");
    return end == NULL ? (size_t)n < room
                       : join(l, link, (size_t)(end - browser->bytes));
}

static void serve(struct dev_links *l, struct dev_link *link)
{
    bool lives = link->device != NULL || greet(l, link);
    if (lives && link->device != NULL && link->device->network != DEV_CUT) {
        lives = link->device->network == DEV_ONLINE &&
                pass(&link->browser, &link->relay) &&
                pass(&link->relay, &link->browser);
    }
    if (!lives) {
        drop(l, link);
    }
}

/* False: no connection waits. */
static bool admit(struct dev_links *l)
{
    const int fd =
        accept4(l->places.fds[0], NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (fd < 0) {
        return false;
    }
    size_t at = 0;
    while (at < DEV_LINKS_MAX && l->links[at] != NULL) {
        at++;
    }
    struct dev_link *link = at < DEV_LINKS_MAX ? calloc(1, sizeof *link) : NULL;
    if (link == NULL) {
        (void)close(fd);
        return true;
    }
    link->at = at;
    link->browser.fd = fd;
    link->relay.fd = -1;
    l->links[at] = link;
    if (!watch(l, fd, link)) {
        drop(l, link);
    }
    return true;
}

uint64_t dev_links_step(struct dev_links *l, uint64_t now_ms)
{
    /* One event at a time, because serving it may free the next one's link. */
    struct epoll_event event;
    for (int i = 0; i < EVENTS_A_STEP && epoll_wait(l->fd, &event, 1, 0) > 0;
         i++) {
        if (event.data.ptr != NULL) {
            serve(l, event.data.ptr);
        }
        while (event.data.ptr == NULL && admit(l)) {
        }
    }
    uint64_t next_ms = UINT64_MAX;
    for (size_t i = 0; i < DEV_DEVICES_MAX; i++) {
        struct dev_device *device = &l->devices[i];
        if (device->online_ms > now_ms) {
            next_ms = min_u64(next_ms, device->online_ms);
        } else if (device->online_ms != 0) {
            dev_links_set(l, device, DEV_ONLINE, 0);
        }
    }
    return next_ms;
}

/* --- devices -------------------------------------------------------------- */

struct dev_device *dev_links_device(struct dev_links *l, const char *name)
{
    const size_t name_n = strlen(name);
    if (name_n == 0 || name_n >= DEV_NAME_BYTES) {
        return NULL;
    }
    for (size_t i = 0; i < DEV_DEVICES_MAX; i++) {
        if (strcmp(l->devices[i].name, name) == 0) {
            return &l->devices[i];
        }
    }
    for (size_t i = 0; i < DEV_DEVICES_MAX; i++) {
        struct dev_device *device =
            &l->devices[l->device_next++ % DEV_DEVICES_MAX];
        if (device->network == DEV_ONLINE && device->open_n == 0) {
            *device = (struct dev_device){0};
            memcpy(device->name, name, name_n);
            return device;
        }
    }
    return NULL;
}

void dev_links_set(struct dev_links *l, struct dev_device *device,
                   enum dev_network network, uint64_t online_ms)
{
    device->network = network;
    device->online_ms = online_ms;
    for (size_t i = 0; i < DEV_LINKS_MAX; i++) {
        if (l->links[i] != NULL && l->links[i]->device == device) {
            serve(l, l->links[i]);
        }
    }
}

void dev_links_restore(struct dev_links *l, const char *user)
{
    const size_t n = strlen(user);
    for (size_t i = 0; i < DEV_DEVICES_MAX; i++) {
        struct dev_device *device = &l->devices[i];
        if (strncmp(device->name, user, n) == 0 && device->name[n] == '.') {
            dev_links_set(l, device, DEV_ONLINE, 0);
        }
    }
}
