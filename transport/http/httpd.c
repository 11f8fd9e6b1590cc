#include "transport/http/httpd.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "host/clock.h"
#include "transport/http/deflate.h"
#include "transport/http/httpd_inner.h"
#include "transport/http/websocket.h"

#define HEAD_MS   10000
#define BODY_MS   30000
#define UNREAD_MS 10000 /* a client may read nothing of its answer */
#define LINGER_MS 5000
/* Without a free descriptor, accept() is tried again after this time. */
#define ACCEPT_AGAIN_MS 100
#define EVENTS_A_CALL   256
/* When thousands come or go at once, the others still get short turns. Ends
 * keep up with accepts, and take about an eighth of a long turn. */
#define ACCEPTS_A_TURN 32
#define ENDS_A_TURN    ACCEPTS_A_TURN
#define ENDS_A_MS      2
/* Further connections wait in the kernel, where their time doesn't run. */
#define STEPPING_MAX 256
/* Incomplete heads, and with TLS all connections that wait for their client.
 * Each has buffers in OpenSSL, which no pool counts. */
#define SLOW_MAX 4096

#define CONN_OF(node, member) LIST_OWNER(node, struct http_conn, member)

/* --- open, close ---------------------------------------------------------- */

static bool add(const struct httpd *d, int fd, uint32_t events, void *user)
{
    struct epoll_event e = {.events = events, .data.ptr = user};
    return fd >= 0 && epoll_ctl(d->fd, EPOLL_CTL_ADD, fd, &e) == 0;
}

/* With EPOLLET, nothing needs to read the bell or the timer. */
static bool take_resources(struct httpd *d)
{
    bool good = add(d, d->bell_fd, EPOLLIN | EPOLLET, &d->bell_fd) &&
                add(d, d->timer_fd, EPOLLIN | EPOLLET, &d->timer_fd);
    for (size_t i = 0; i < d->places.n && good; i++) {
        good = add(d, d->places.fds[i], EPOLLIN | EPOLLET, &d->places);
    }
    d->head = http_head_open();
    if (d->o.deflate_bytes > 0) {
        d->deflater = deflater_open(WEBSOCKET_MESSAGE_MAX);
        good = good && d->deflater != NULL;
    }
    return good && d->head != NULL;
}

struct httpd *httpd_open(const struct httpd_options *options, char *error,
                         size_t error_bytes)
{
    const uint32_t limits_ms[HTTP_PHASES] = {
        [PHASE_IDLE] = options->idle_ms, [PHASE_LINGER] = LINGER_MS,
        [PHASE_HEAD] = HEAD_MS,          [PHASE_BODY] = BODY_MS,
        [PHASE_WRITE] = UNREAD_MS,       [PHASE_ANSWER] = options->answer_ms,
        [PHASE_CLOSING] = LINGER_MS,
    };
    ASSERT(options->idle_ms > 0);
    ASSERT(options->answer_ms > 0);
    struct httpd *d = calloc(1, sizeof *d);
    (void)snprintf(error, error_bytes, "out of memory or descriptors");
    if (d == NULL) {
        return NULL;
    }
    d->o = *options;
    d->fd = epoll_create1(EPOLL_CLOEXEC);
    d->bell_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    d->timer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    d->now_ms = host_now_ms();
    d->timer_ms = d->accept_ms = UINT64_MAX;
    d->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    list_init(&d->stepped);
    list_init(&d->ready);
    for (int i = 0; i < HTTP_PHASES; i++) {
        list_init(&d->phases[i].all);
        d->phases[i].limit_ms = limits_ms[i];
    }
    for (int i = 0; i < POOLS; i++) {
        list_init(&d->pools[i].all);
    }
    if (!http_listen(options->listen, &d->places, error, error_bytes) ||
        !take_resources(d)) {
        httpd_close(d);
        return NULL;
    }
    error[0] = 0;
    return d;
}

static struct http_conn *oldest(struct httpd *d, enum http_phase phase)
{
    struct list_node *first = list_first(&d->phases[phase].all);
    return first == NULL ? NULL : CONN_OF(first, in_phase);
}

void httpd_close(struct httpd *d)
{
    if (d == NULL) {
        return;
    }
    for (int i = 0; i < HTTP_PHASES; i++) {
        while (d->phases[i].n > 0) {
            http_conn_free(oldest(d, (enum http_phase)i));
        }
    }
    http_unlisten(&d->places);
    const int fds[] = {d->fd, d->bell_fd, d->timer_fd};
    for (size_t i = 0; i < countof(fds); i++) {
        if (fds[i] >= 0) {
            (void)close(fds[i]);
        }
    }
    websocket_frames_free(d->spare_frames);
    deflater_close(d->deflater);
    free(d->head);
    free(d->given);
    free(d);
}

/* --- new connections ------------------------------------------------------ */

/* Returns the connection that has waited longest for its client, among the
 * phases first..last. It has had a chance to speak. */
static struct http_conn *slowest(struct httpd *d, enum http_phase first,
                                 enum http_phase last)
{
    struct http_conn *found = NULL;
    for (enum http_phase phase = first; phase <= last; phase++) {
        struct http_conn *c = oldest(d, phase);
        if (c != NULL && c->visited &&
            (found == NULL || c->since_ms < found->since_ms)) {
            found = c;
        }
    }
    return found;
}

/* False: `c` is NULL. */
static bool evict(struct http_conn *c)
{
    if (c == NULL) {
        return false;
    }
    if (c->phase == PHASE_HEAD || c->phase == PHASE_BODY) {
        http_conn_refuse(c, 503,
                         "too many connections, and this was the slowest");
    }
    http_conn_enter(c, PHASE_ENDED);
    return true;
}

static bool is_secure(const struct httpd *d)
{
    return d->o.certificate != NULL && *d->o.certificate != NULL;
}

/* False: all places are in use, by clients that aren't slow. */
static bool make_place(struct httpd *d)
{
    const enum http_phase first = is_secure(d) ? PHASE_IDLE : PHASE_HEAD;
    const enum http_phase last = is_secure(d) ? PHASE_CLOSING : PHASE_HEAD;
    uint32_t slow_n = 0;
    for (enum http_phase phase = first; phase <= last; phase++) {
        slow_n += d->phases[phase].n;
    }
    if (slow_n >= SLOW_MAX) {
        (void)evict(slowest(d, first, last));
    }
    while (d->connections_n >= d->o.connections_max) {
        if (!evict(slowest(d, PHASE_IDLE, PHASE_CLOSING))) {
            return false;
        }
    }
    return true;
}

void httpd_adopt(struct httpd *d, int fd, uint32_t peer)
{
    const bool greedy = d->o.address_requests_max != 0 &&
                        d->addresses[peer % HTTP_ADDRESSES].arriving_n >=
                            d->o.address_requests_max;
    struct http_conn *c = malloc(sizeof *c);
    if (c == NULL ||
        !add(d, fd, EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET, c)) {
        free(c);
        (void)close(fd);
        return;
    }
    *c = (struct http_conn){
        .d = d,
        .fd = fd,
        .peer = peer,
        .readable = true,
        .secure = is_secure(d),
        .excess = !greedy && !make_place(d),
    };
    http_conn_enter(c, PHASE_HEAD);
    http_conn_ready(c);
    if (greedy) {
        d->counts.refused_address++;
        http_conn_refuse(c, 429,
                         "too many unfinished requests from this address");
        (void)evict(c);
    }
}

static bool accepts_now(const struct httpd *d)
{
    return d->accept_ms <= d->now_ms && d->stepping_n < STEPPING_MAX;
}

/* Returns when to accept at this socket again. */
static uint64_t accept_some(struct httpd *d, int listen_fd, size_t most)
{
    for (size_t i = 0; i < most; i++) {
        struct sockaddr_storage from = {0};
        socklen_t n = sizeof from;
        const int fd = accept4(listen_fd, (struct sockaddr *)&from, &n,
                               SOCK_CLOEXEC | SOCK_NONBLOCK);
        if (fd >= 0) {
            httpd_adopt(d, fd, http_address_hash(&from, d->o.seed));
        } else if (errno == EAGAIN) {
            return UINT64_MAX;
        } else if (errno != ECONNABORTED) {
            const bool frees = evict(slowest(d, PHASE_IDLE, PHASE_CLOSING));
            return d->now_ms + (frees ? 0 : ACCEPT_AGAIN_MS);
        }
    }
    return d->now_ms;
}

static void accept_all(struct httpd *d)
{
    static_assert(ACCEPTS_A_TURN >= NAMES_MAX, "each place gets one");
    d->accept_ms = UINT64_MAX;
    for (size_t i = 0; i < d->places.n; i++) {
        d->accept_ms =
            min_u64(d->accept_ms, accept_some(d, d->places.fds[i],
                                              ACCEPTS_A_TURN / d->places.n));
    }
}

/* --- time limits ---------------------------------------------------------- */

void httpd_set_timer(struct httpd *d, uint64_t at_ms)
{
    if (at_ms >= d->timer_ms) {
        return;
    }
    const uint64_t ms = at_ms - min_u64(at_ms, host_now_ms()) + 1;
    const struct itimerspec after = {
        .it_value = {(time_t)(ms / 1000), (long)(ms % 1000) * 1000000}};
    const int failed = timerfd_settime(d->timer_fd, 0, &after, NULL);
    ASSERT(failed == 0);
    d->timer_ms = at_ms;
}

static void time_out(struct http_conn *c)
{
    static_assert(HEAD_MS == 10000 && BODY_MS == 30000, "as in the sentences");
    if (c->phase == PHASE_ANSWER) {
        http_conn_refuse(c, 503, "the server didn't answer in time");
    } else if (c->phase == PHASE_BODY) {
        http_conn_refuse(c, 408, "the request's body took more than 30 s");
    } else if (c->phase == PHASE_HEAD && c->held[HELD_PART] != NULL) {
        http_conn_refuse(c, 408, "the request's headers took more than 10 s");
    } else if (c->phase == PHASE_IDLE) {
        c->last = true;
        http_conn_go_on(c);
    } else {
        http_conn_enter(c, PHASE_ENDED);
    }
}

/* Runs after the connections' turns: if this process was stopped, the input
 * that came meanwhile counts. */
static void expire(struct httpd *d)
{
    uint64_t next_ms = d->accept_ms > d->now_ms ? d->accept_ms : UINT64_MAX;
    d->timer_ms = 0; /* it is set once, below */
    for (int i = 0; i < HTTP_PHASES; i++) {
        const uint32_t limit_ms = d->phases[i].limit_ms;
        struct http_conn *c = NULL;
        while (limit_ms != 0 && (c = oldest(d, (enum http_phase)i)) != NULL &&
               c->since_ms + limit_ms <= d->now_ms) {
            time_out(c);
        }
    }
    for (int i = 0; i < HTTP_PHASES; i++) {
        const struct http_conn *c = oldest(d, (enum http_phase)i);
        if (c != NULL && d->phases[i].limit_ms != 0) {
            next_ms = min_u64(next_ms, c->since_ms + d->phases[i].limit_ms);
        }
    }
    d->timer_ms = UINT64_MAX;
    httpd_set_timer(d, next_ms);
}

/* --- the turn ------------------------------------------------------------- */

static void take_stepped(struct httpd *d)
{
    struct list_node *first = NULL;
    (void)pthread_mutex_lock(&d->lock);
    while ((first = list_first(&d->stepped)) != NULL) {
        list_remove(first);
        CONN_OF(first, in_stepped)->stepped = true;
        http_conn_ready(CONN_OF(first, in_stepped));
    }
    (void)pthread_mutex_unlock(&d->lock);
}

static void take_event(struct httpd *d, const struct epoll_event *e)
{
    struct http_conn *c = e->data.ptr;
    if (e->data.ptr == &d->bell_fd) {
        take_stepped(d);
    } else if (e->data.ptr == &d->timer_fd) {
        d->timer_ms = 0;
    } else if (e->data.ptr == &d->places) {
        d->accept_ms = 0;
    } else if (c != NULL) {
        c->broken = c->broken || (e->events & (EPOLLERR | EPOLLHUP)) != 0;
        c->ending = c->ending || c->broken || (e->events & EPOLLRDHUP) != 0;
        c->readable = c->readable || c->ending || (e->events & EPOLLIN) != 0;
        c->writable = c->writable || (e->events & EPOLLOUT) != 0;
        http_conn_ready(c);
    }
}

bool httpd_has_work(struct httpd *d)
{
    return list_first(&d->ready) != NULL || d->phases[PHASE_ENDED].n > 0 ||
           accepts_now(d);
}

void httpd_wait(struct httpd *d, uint64_t timeout_ms)
{
    struct epoll_event events[EVENTS_A_CALL];
    ASSERT(d->current == NULL);
    list_remove(&d->turn_end);
    const bool busy = httpd_has_work(d);
    const uint64_t turn_ms = busy ? host_now_ms() - d->now_ms : 0;
    d->ends_left = (uint32_t)(ENDS_A_TURN + min_u64(turn_ms, 1000) * ENDS_A_MS);
    int timeout = busy ? 0 : (int)min_u64(timeout_ms, INT32_MAX);
    /* All events are taken, so that none waits behind thousands of ends. */
    int n = EVENTS_A_CALL;
    for (uint32_t i = 0;
         n == EVENTS_A_CALL && i <= d->connections_n / EVENTS_A_CALL; i++) {
        n = epoll_wait(d->fd, events, EVENTS_A_CALL, i == 0 ? timeout : 0);
        ASSERT(n >= 0 || errno == EINTR);
        for (int k = 0; k < n; k++) {
            take_event(d, &events[k]);
        }
    }
    if (n == EVENTS_A_CALL) {
        httpd_wake(d);
    }
    d->now_ms = host_now_ms();
    if (accepts_now(d)) {
        accept_all(d);
    }
    if (d->accept_ms > d->now_ms) {
        httpd_set_timer(d, d->accept_ms);
    }
    list_append(&d->ready, &d->turn_end);
}

/* Returns the current connection's next event. */
static bool serve(struct http_conn *c, struct http_event *out)
{
    bool found = false;
    if (c->phase == PHASE_IDLE || c->phase == PHASE_HEAD) {
        found = http_next_head(c, out);
    } else if (c->phase == PHASE_BODY) {
        found = http_next_body(c, out);
    } else if (c->phase == PHASE_SOCKET || c->phase == PHASE_CLOSING) {
        found = websocket_next(c, out);
    }
    if (found || c->user == NULL || c->phase == PHASE_ENDED) {
        return found;
    }
    if (c->lost) {
        out->type = HTTP_GONE;
        return true;
    }
    /* It is asked for at the end of a turn, and then waits for the next. */
    out->type = HTTP_ROOM;
    found = c->wants_room && !http_is_blocked(c) && !list_is_in(&c->in_ready);
    c->wants_room = c->wants_room && !found;
    return found;
}

/* Frees ended connections. One with a user gives its event first. */
static bool next_end(struct httpd *d, struct http_event *out)
{
    for (; d->ends_left > 0 && d->phases[PHASE_ENDED].n > 0; d->ends_left--) {
        struct http_conn *c = oldest(d, PHASE_ENDED);
        if (c->user != NULL) {
            *out = (struct http_event){HTTP_GONE, c, .user = c->user};
            c->user = NULL;
            return true;
        }
        http_conn_free(c);
    }
    return false;
}

bool httpd_next(struct httpd *d, struct http_event *out)
{
    free(d->given);
    d->given = NULL;
    while (list_is_in(&d->turn_end)) {
        struct http_conn *c = d->current;
        struct list_node *first = list_first(&d->ready);
        if (c == NULL) {
            list_remove(first);
            if (first != &d->turn_end) {
                http_conn_visit(CONN_OF(first, in_ready));
            }
            continue;
        }
        *out = (struct http_event){.conn = c, .user = c->user};
        if (serve(c, out)) {
            c->user = out->type == HTTP_GONE ? NULL : c->user;
            return true;
        }
        http_conn_leave(c);
    }
    if (d->timer_ms <= d->now_ms) {
        expire(d);
    }
    return next_end(d, out);
}

/* --- the rest ------------------------------------------------------------- */

void httpd_wake(struct httpd *d)
{
    const int before = errno;
    (void)eventfd_write(d->bell_fd, 1);
    errno = before;
}

bool httpd_watch(struct httpd *d, int fd)
{
    return add(d, fd, EPOLLIN, NULL);
}

int httpd_fd(const struct httpd *d)
{
    return d->fd;
}

uint16_t httpd_port(const struct httpd *d)
{
    return d->places.port;
}

struct httpd_counts httpd_count(const struct httpd *d)
{
    struct httpd_counts counts = d->counts;
    counts.websockets = d->phases[PHASE_SOCKET].n + d->phases[PHASE_CLOSING].n;
    counts.writing = d->phases[PHASE_WRITE].n;
    return counts;
}
