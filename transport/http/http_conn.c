/* One connection: its phase, and its bytes between the socket and the server's
 * buffers. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "host/clock.h"
#include "transport/http/http_answer.h"
#include "transport/http/httpd_inner.h"

/* --- phases --------------------------------------------------------------- */

static bool is_arriving(enum http_phase phase)
{
    return phase == PHASE_HEAD || phase == PHASE_BODY;
}

static bool is_answering(enum http_phase phase)
{
    return phase == PHASE_ANSWER || phase == PHASE_WRITE ||
           phase == PHASE_STREAM;
}

static bool is_open(enum http_phase phase)
{
    return phase == PHASE_IDLE || is_arriving(phase) || is_answering(phase);
}

static void leave_phase(struct http_conn *c)
{
    struct httpd *d = c->d;
    if (list_is_in(&c->in_phase)) {
        list_remove(&c->in_phase);
        d->phases[c->phase].n--;
        d->connections_n -= c->phase != PHASE_ENDED;
        d->addresses[c->peer % HTTP_ADDRESSES].arriving_n -=
            is_arriving(c->phase);
        d->addresses[c->peer % HTTP_ADDRESSES].open_n -= is_open(c->phase);
    }
}

void http_conn_enter(struct http_conn *c, enum http_phase phase)
{
    struct httpd *d = c->d;
    if (c->phase == PHASE_ENDED) {
        return;
    }
    leave_phase(c);
    c->phase = (uint8_t)phase;
    c->since_ms = host_now_ms();
    list_append(&d->phases[phase].all, &c->in_phase);
    d->phases[phase].n++;
    d->connections_n += phase != PHASE_ENDED;
    d->addresses[c->peer % HTTP_ADDRESSES].arriving_n += is_arriving(phase);
    d->addresses[c->peer % HTTP_ADDRESSES].open_n += is_open(phase);
    if (d->phases[phase].limit_ms != 0) {
        httpd_set_timer(d, c->since_ms + d->phases[phase].limit_ms);
    }
    if (phase == PHASE_ENDED) {
        c->lost = true;
        list_remove(&c->in_ready);
    }
}

void http_conn_ready(struct http_conn *c)
{
    if (!list_is_in(&c->in_ready) && c->phase != PHASE_ENDED) {
        list_append(&c->d->ready, &c->in_ready);
    }
}

static bool wants_input(const struct http_conn *c)
{
    return !is_answering(c->phase) && c->phase != PHASE_ENDED && !c->stepping &&
           (!c->paused || c->lost);
}

/* The kernel won't report this input again. */
static void ready_for_input(struct http_conn *c)
{
    if (c != c->d->current && wants_input(c) &&
        (c->readable || c->at_end || c->held[HELD_REST] != NULL)) {
        http_conn_ready(c);
    }
}

void http_conn_lose(struct http_conn *c)
{
    c->lost = true;
    c->last = true;
    c->takes_body = false;
    http_drop(c, HELD_PART);
    http_conn_ready(c);
}

static void linger(struct http_conn *c)
{
    if (c->tls != NULL) {
        tls_session_shut(c->tls);
    }
    (void)shutdown(c->fd, SHUT_WR);
    c->last = true;
    http_drop(c, HELD_REST);
    http_conn_enter(c, PHASE_LINGER);
}

void http_conn_go_on(struct http_conn *c)
{
    http_flush(c);
    /* Nobody would read the answers to further requests. */
    c->last = c->last || c->broken;
    if (c->body != NULL && !c->last) {
        http_conn_enter(c, PHASE_BODY);
    } else if (http_is_blocked(c)) {
        http_conn_enter(c, PHASE_WRITE);
    } else if (c->last) {
        linger(c);
    } else {
        c->trusted = false;
        c->is_head = false;
        http_conn_enter(c, PHASE_IDLE);
    }
    ready_for_input(c);
}

void http_conn_refuse(struct http_conn *c, uint32_t status, const char *text)
{
    void *user = c->user;
    const bool answered = c->phase == PHASE_BODY && !c->takes_body;
    if (c->secure &&
        (c->tls == NULL || tls_session_state(c->tls) == TLS_SHAKING)) {
        http_conn_enter(c, PHASE_ENDED);
    } else if (answered) {
        c->last = true;
        http_conn_go_on(c);
    } else {
        http_refuse(c, status, text);
    }
    c->user = user;
    http_conn_lose(c);
}

void http_conn_free(struct http_conn *c)
{
    struct httpd *d = c->d;
    tls_session_free(c->tls);
    if (c->stepping) {
        (void)pthread_mutex_lock(&d->lock);
        list_remove(&c->in_stepped);
        (void)pthread_mutex_unlock(&d->lock);
        d->stepping_n--;
    }
    if (d->batch_of == c) {
        d->batch_of = NULL;
        d->batch_n = 0;
    }
    leave_phase(c);
    list_remove(&c->in_ready);
    for (int use = 0; use < HELD_USES; use++) {
        http_drop(c, (enum http_use)use);
    }
    free(c->body);
    websocket_frames_free(c->frames);
    (void)close(c->fd);
    free(c);
}

/* --- output --------------------------------------------------------------- */

/* Returns how much the socket took. After an error, the connection is still
 * read to its end, since its last message may be a goodbye. */
static size_t send_some(struct http_conn *c, struct bytes wire)
{
    const ssize_t n = send(c->fd, wire.data, wire.n, MSG_NOSIGNAL);
    if (n < 0 && errno != EAGAIN) {
        c->broken = c->ending = c->readable = true;
        http_conn_ready(c);
        return wire.n;
    }
    c->writable = (size_t)n == wire.n;
    return n < 0 ? 0 : (size_t)n;
}

static void send_wire(void *user, struct bytes wire)
{
    struct http_conn *c = user;
    if (c->broken || c->phase == PHASE_ENDED) {
        return;
    }
    const size_t n = http_is_blocked(c) ? 0 : send_some(c, wire);
    if (!http_hold(c, HELD_OUT, (struct bytes){wire.data + n, wire.n - n})) {
        ASSERT(c->phase == PHASE_ENDED);
    }
}

static void send_plain(struct http_conn *c, struct bytes plain)
{
    if (c->tls == NULL) {
        send_wire(c, plain);
    } else if (!tls_session_write(c->tls, plain)) {
        http_conn_enter(c, PHASE_ENDED);
    }
}

static void send_held(struct http_conn *c)
{
    const struct bytes held = http_held(c, HELD_OUT);
    const size_t n = send_some(c, held);
    c->held[HELD_OUT]->from += n;
    if (n == held.n) {
        http_drop(c, HELD_OUT);
    }
    if (n > 0 && c->phase == PHASE_WRITE) {
        http_conn_go_on(c);
    }
}

void http_flush(struct http_conn *c)
{
    struct httpd *d = c->d;
    if (d->batch_of == c) {
        const struct bytes batch = {d->batch, d->batch_n};
        d->batch_of = NULL;
        d->batch_n = 0;
        send_plain(c, batch);
    }
}

void http_put(struct http_conn *c, struct bytes b)
{
    struct httpd *d = c->d;
    if (d->batch_of != NULL &&
        (d->batch_of != c || b.n > sizeof d->batch - d->batch_n)) {
        http_flush(d->batch_of);
    }
    if (b.n > sizeof d->batch) {
        send_plain(c, b);
    } else if (b.n > 0) {
        memcpy(d->batch + d->batch_n, b.data, b.n);
        d->batch_n += b.n;
        d->batch_of = c;
    }
}

void http_put_text(struct http_conn *c, const char *text)
{
    http_put(c, (struct bytes){(const uint8_t *)text, strlen(text)});
}

/* --- input ---------------------------------------------------------------- */

static struct bytes receive(struct http_conn *c)
{
    uint8_t *wire = c->d->wire;
    const ssize_t n = recv(c->fd, wire, HTTP_READ_BYTES, 0);
    c->at_end = n == 0 || (n < 0 && errno != EAGAIN);
    /* A short read has emptied the socket, which saves the next one. */
    c->readable = n == HTTP_READ_BYTES || (n > 0 && c->ending);
    return (struct bytes){wire, n < 0 ? 0 : (size_t)n};
}

static void on_stepped(void *user)
{
    struct http_conn *c = user;
    (void)pthread_mutex_lock(&c->d->lock);
    list_append(&c->d->stepped, &c->in_stepped);
    (void)pthread_mutex_unlock(&c->d->lock);
    httpd_wake(c->d);
}

/* The session is made only now, so a silent client has none. */
static void begin_step(struct http_conn *c, struct bytes wire)
{
    static const struct tls_owner owner = {send_wire, on_stepped};
    if (c->tls == NULL) {
        c->tls = tls_session_public(*c->d->o.certificate, &owner, c);
    }
    c->stepping = c->tls != NULL && tls_session_step(c->tls, wire);
    c->d->stepping_n += c->stepping;
    c->at_end = !c->stepping;
}

static void end_step(struct http_conn *c)
{
    c->stepping = c->stepped = false;
    c->d->stepping_n--;
    const enum tls_state state = tls_session_stepped(c->tls);
    if (state == TLS_FAILED || state == TLS_CLOSED) {
        c->d->counts.refused_tls++;
        /* A reset could overtake the alert. */
        linger(c);
    }
}

static struct bytes decrypt(struct http_conn *c, struct bytes wire)
{
    struct httpd *d = c->d;
    if (c->tls == NULL || tls_session_state(c->tls) == TLS_SHAKING) {
        if (wire.n > 0) {
            begin_step(c, wire);
        }
        return (struct bytes){d->plain, 0};
    }
    const size_t n = tls_session_read(c->tls, &wire, d->plain, sizeof d->plain);
    ASSERT(n < sizeof d->plain);
    c->at_end = c->at_end || tls_session_state(c->tls) != TLS_OPEN;
    return (struct bytes){d->plain, n};
}

void http_conn_visit(struct http_conn *c)
{
    struct httpd *d = c->d;
    /* A step may have left input behind, which fills this turn. */
    const bool stepped = c->stepped;
    d->current = c;
    d->asked = false;
    d->inflated_n = 0;
    d->input = (struct bytes){d->plain, 0};
    c->visited = true;
    if (stepped) {
        end_step(c);
    }
    if (http_is_blocked(c) && (c->writable || c->broken)) {
        send_held(c);
    }
    if (!wants_input(c)) {
        return;
    }
    const struct bytes rest = http_held(c, HELD_REST);
    if (rest.n > 0) {
        memcpy(d->plain, rest.data, rest.n);
        d->input.n = rest.n;
        http_drop(c, HELD_REST);
        return;
    }
    if (c->readable && !c->at_end && !stepped) {
        d->input = receive(c);
    }
    if (c->secure && c->phase != PHASE_LINGER) {
        d->input = decrypt(c, d->input);
    }
}

bool http_conn_has_had_enough(const struct http_conn *c)
{
    return c->d->inflated_n > HTTP_READ_BYTES;
}

/* A client that has only closed its side still gets its answers. */
static void end_input(struct http_conn *c)
{
    c->last = true;
    /* Thousands of WebSockets may be cut off at once, and need no alert. */
    if (c->tls != NULL && c->phase != PHASE_LINGER &&
        (c->phase != PHASE_SOCKET || tls_session_state(c->tls) == TLS_CLOSED)) {
        tls_session_shut(c->tls);
    }
    const bool writes = http_is_blocked(c) && c->user == NULL && !c->broken;
    http_conn_enter(c, writes ? PHASE_WRITE : PHASE_ENDED);
}

void http_conn_leave(struct http_conn *c)
{
    struct httpd *d = c->d;
    ASSERT(d->current == c);
    d->current = NULL;
    http_flush(c);
    if (!c->last && !http_hold(c, HELD_REST, d->input)) {
        ASSERT(c->evicted);
    }
    if (http_conn_has_had_enough(c)) {
        http_conn_ready(c); /* wslay may hold further frames */
    } else if (wants_input(c) && c->at_end && c->held[HELD_REST] == NULL) {
        end_input(c);
    } else if (is_answering(c->phase) && c->broken) {
        http_conn_enter(c, PHASE_ENDED);
    }
    ready_for_input(c);
}

/* --- for the owner -------------------------------------------------------- */

void http_set_user(struct http_conn *c, void *user)
{
    c->user = user;
}

void http_trust(struct http_conn *c)
{
    if (!c->trusted && c->phase == PHASE_SOCKET) {
        http_allow_bursts(c->fd);
    }
    c->trusted = true;
}

void http_pause(struct http_conn *c, bool pause)
{
    c->paused = pause;
    ready_for_input(c);
}

bool http_is_blocked(const struct http_conn *c)
{
    return c->held[HELD_OUT] != NULL;
}

void http_want_room(struct http_conn *c)
{
    c->wants_room = true;
    if (!http_is_blocked(c)) {
        http_conn_ready(c);
    }
}

int http_socket(const struct http_conn *c)
{
    return c->fd;
}

uint32_t http_peer(const struct http_conn *c)
{
    return c->peer;
}
