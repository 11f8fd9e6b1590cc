/* accept.c - makes connections of the streams that the listeners accepted.
 *
 * A listener accepts again only when its stream was taken, and that happens
 * once in a turn. So newcomers wait in the kernel's queue, and don't prolong
 * the turn. While newcomers lag, new clients aren't taken at all: those that
 * have left still count for connections-max, and a Hello has a deadline.
 *
 * With TLS, anybody can begin a handshake and never end it. The number of
 * handshakes is limited, and the oldest one makes way for a new connection. */
#include "transport/internal.h"

static enum conn_kind kind_of(const struct transport *t,
                              const struct net_listener *l)
{
    if (l == &t->peer_listener) {
        return CONN_PEER_IN;
    }
    return l == &t->client_listener ? CONN_CLIENT : CONN_ADMIN;
}

/* --- handshakes ----------------------------------------------------------- */

void accept_init(struct transport *t)
{
    list_init(&t->shaking_peers);
    list_init(&t->shaking_clients);
}

static void begin_handshake(struct conn *c)
{
    struct transport *t = c->t;
    const bool client = c->kind == CONN_CLIENT;
    list_append(client ? &t->shaking_clients : &t->shaking_peers,
                &c->in_shaking);
    t->shaking_clients_n += client;
    c->accepted_ms = host_now_ms();
}

void accept_shaken(struct conn *c)
{
    if (list_is_in(&c->in_shaking) && !stream_is_shaking(&c->stream)) {
        list_remove(&c->in_shaking);
        c->t->shaking_clients_n -= c->kind == CONN_CLIENT;
    }
}

static struct conn *oldest_of(struct list *shaking)
{
    struct list_node *n = list_first(shaking);
    return n == NULL ? NULL : LIST_OWNER(n, struct conn, in_shaking);
}

/* Closes the oldest connection of the list. Returns false if it has none. */
static bool make_way(struct list *shaking)
{
    struct conn *c = oldest_of(shaking);
    if (c == NULL) {
        return false;
    }
    c->t->stats.refused_limit++;
    note_line(
        c->t, NOTE_REFUSED, 1,
        "transport_refused conn=%llu kind=%s address=%s reason=handshakes",
        (unsigned long long)c->id, conn_kind_name(c->kind), c->address);
    conn_close(c);
    return true;
}

/* While steps wait for their thread, a slow handshake may be our fault, and a
 * new one wouldn't be faster. */
static bool has_handshake_room(struct transport *t)
{
    return t->shaking_clients_n < HANDSHAKES_MAX || t->closing ||
           (host_now_ms() >=
                oldest_of(&t->shaking_clients)->accepted_ms + HANDSHAKE_MS &&
            tls_session_steps_n() == 0);
}

/* --- accepting ------------------------------------------------------------ */

static void accept_stream(struct transport *t, enum conn_kind kind,
                          nng_stream *nng)
{
    uint32_t n = t->kinds_n[kind];
    bool full = false;
    bool tell = false;
    if (kind == CONN_CLIENT) {
        tell = n - t->refusing_n >= t->o.connections_max;
        full = tell && t->refusing_n >= REFUSING_MAX;
    } else if (kind == CONN_PEER_IN) {
        full = n >= PEER_CONNS_MAX && !make_way(&t->shaking_peers);
    } else {
        full = n >= ADMIN_MAX;
    }
    struct conn *c = full || t->closing ? NULL : conn_open(t, kind, nng);
    if (c == NULL) {
        t->stats.refused_limit += !t->closing;
        note_line(t, NOTE_REFUSED, 1,
                  "transport_refused kind=%s reason=connections connections=%u",
                  conn_kind_name(kind), n);
        if (full || t->closing) {
            nng_stream_close(nng);
            nng_stream_free(nng);
        }
        return;
    }
    if (kind == CONN_CLIENT && t->shaking_clients_n == HANDSHAKES_MAX) {
        (void)make_way(&t->shaking_clients);
    }
    if (stream_is_shaking(&c->stream)) {
        begin_handshake(c);
    }
    if (tell) {
        c->refusing = true;
        t->refusing_n++;
        greet_full(c);
    }
}

static void take_accept(struct transport *t, struct net_accept *a)
{
    struct net_listener *l = a->listener;
    nng_stream *nng = NULL;
    int rv = net_accepted(a, &nng);
    if (rv == 0) {
        accept_stream(t, kind_of(t, l), nng);
    } else if (!l->closed) {
        note_line(t, NOTE_ACCEPT, 0, "accept_failed kind=%s why=\"%s\"",
                  conn_kind_name(kind_of(t, l)), nng_strerror(rv));
    }
}

void accept_later(struct transport *t, struct net_accept *a)
{
    ASSERT(t->accepted_n < countof(t->accepted));
    t->accepted[t->accepted_n++] = a;
}

bool accept_any(struct transport *t)
{
    for (uint32_t i = 0; i < t->accepted_n; i++) {
        if (t->accepted[i]->listener != &t->client_listener) {
            return true;
        }
    }
    return t->accepted_n > 0 && has_handshake_room(t);
}

void accept_all(struct transport *t)
{
    const bool clients_wait = t->newcomers_lag && !t->closing;
    uint32_t kept_n = 0;
    for (uint32_t i = 0; i < t->accepted_n; i++) {
        struct net_accept *a = t->accepted[i];
        if (a->listener == &t->client_listener &&
            (clients_wait || !has_handshake_room(t))) {
            t->accepted[kept_n++] = a;
        } else {
            take_accept(t, a);
        }
    }
    t->accepted_n = kept_n;
}
