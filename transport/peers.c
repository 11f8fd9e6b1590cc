#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "proto/frame.h"
#include "transport/internal.h"

/* Causes of an outage. */
enum {
    AWAY_UNREACHABLE = 1,
    AWAY_REFUSED
};

/* A refused twin stays refused this long, so that it can't take the place of a
 * member that restarts. */
#define TWIN_MS 60000u

struct peer *peer_find(struct transport *t, uint32_t node)
{
    if (node == 0) {
        return NULL;
    }
    for (size_t i = 0; i < TRANSPORT_PEERS_MAX; i++) {
        if (t->peers[i].node == node) {
            return &t->peers[i];
        }
    }
    return NULL;
}

static struct peer *find_out(struct transport *t, const struct conn *c)
{
    for (size_t i = 0; i < TRANSPORT_PEERS_MAX; i++) {
        if (t->peers[i].out == c) {
            return &t->peers[i];
        }
    }
    return NULL;
}

static void redial_later(struct peer *p)
{
    redial_ended(&p->redial, host_now_ms());
    p->redial_ms = net_redial_ms(REDIAL_WAITS, p->redial.failures);
}

static void dial_failed(struct transport *t, struct peer *p, const char *why)
{
    p->redial.unreachable = true;
    if (outage_tell(&p->outage, AWAY_UNREACHABLE, host_now_ms())) {
        note_each(t, 2,
                  "peer_unreachable node=%" PRIu32
                  " address=%s why=\"%s\" suppressed=%" PRIu32,
                  p->node, p->address, why, p->outage.untold);
        p->outage.untold = 0;
    }
    redial_later(p);
}

static void dial(struct transport *t, struct peer *p, uint64_t now_ms)
{
    ASSERT(p->out == NULL);
    ASSERT(p->dialing == NULL);
    t->stats.peer_dials++;
    p->redial.dialed_ms = now_ms;
    p->dialing = net_dial(&t->env.inbox,
                          &(struct net_dial_options){.address = p->address,
                                                     .limit_ms = t->o.hello_ms,
                                                     .user = p});
}

void peer_dialed(struct transport *t, struct net_dialer *d)
{
    nng_stream *nng = NULL;
    int rv = 0;
    struct peer *p = net_dialed(d, &nng, &rv);
    if (p == NULL) {
        return;
    }
    ASSERT(p->dialing == d);
    p->dialing = NULL;
    if (rv != 0) {
        dial_failed(t, p, net_error(rv));
        return;
    }
    p->redial.unreachable = false;
    p->out = conn_open(t, CONN_PEER_OUT, nng);
    if (p->out == NULL) {
        dial_failed(t, p, "out of memory");
        return;
    }
    p->out->them.node = p->node;
    greet_begin(p->out);
}

static bool same_process(const struct hello *a, const struct hello *b)
{
    return a->incarnation == b->incarnation && a->boot == b->boot &&
           a->lineage.own == b->lineage.own;
}

/* Closes the streams that c's node has opened to us, other than c. If we
 * dialled c, those of the same process stay. */
static void close_others(struct transport *t, const struct conn *c)
{
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&t->all); n != NULL; n = next) {
        next = list_after(&t->all, n);
        struct conn *in = LIST_OWNER(n, struct conn, in_all);
        if (in != c && in->kind == CONN_PEER_IN && in->state == CONN_OPEN &&
            in->them.node == c->them.node &&
            (c->kind == CONN_PEER_IN || !same_process(&in->them, &c->them))) {
            conn_close(in);
        }
    }
}

void peer_went_up(struct transport *t, struct conn *c)
{
    struct peer *p = find_out(t, c);
    ASSERT(p != NULL);
    close_others(t, c);
    p->redial.up_ms = host_now_ms();
    uint64_t away_ms = 0;
    if (outage_end(&p->outage, p->redial.up_ms, &away_ms)) {
        note_each(t, 2,
                  "peer_up node=%" PRIu32 " address=%s incarnation=%016" PRIx64
                  " boot=%" PRIu64 " away_ms=%" PRIu64,
                  p->node, p->address, c->them.incarnation, c->them.boot,
                  away_ms);
        return;
    }
    note_line(t, NOTE_PEER_UP, 2,
              "peer_up node=%" PRIu32 " address=%s incarnation=%016" PRIx64
              " boot=%" PRIu64,
              p->node, p->address, c->them.incarnation, c->them.boot);
}

void peer_refused_us(struct transport *t, const struct conn *c, const char *why)
{
    struct peer *p = find_out(t, c);
    if (p != NULL && outage_tell(&p->outage, AWAY_REFUSED, host_now_ms())) {
        /* A refusal comes with the peer's Hello, which names its cluster. */
        const bool other_cluster = c->them.version == PROTOCOL_VERSION &&
                                   c->them.cluster != t->o.cluster;
        note_each(t, 1,
                  "peer_refused_us node=%" PRIu32
                  " why=\"%s\"%s suppressed=%" PRIu32,
                  p->node, why, other_cluster ? " reason=cluster" : "",
                  p->outage.untold);
        p->outage.untold = 0;
    }
}

/* The peer just connected to us. */
static void dial_again(const struct transport *t, struct peer *p)
{
    const uint64_t now_ms = host_now_ms();
    const bool waits = p->out != NULL || p->dialing != NULL;
    const struct pulse *pulse = p->out == NULL ? NULL : &p->out->pulse;
    if (!redial_is_faster(&p->redial, waits, pulse, t->o.answer_ms, now_ms)) {
        return;
    }
    if (p->out != NULL) {
        conn_close(p->out);
    }
    net_dial_cancel(&p->dialing);
    p->redial_ms = now_ms;
    p->redial.failures = 0;
}

/* True if our stream leads to another process than the one that opened `c`, and
 * pulses can tell whether that one is alive. */
static bool is_rival(const struct peer *p, const struct conn *c)
{
    return p->out != NULL && p->out->state == CONN_OPEN &&
           p->out->them.answer_ms != 0 &&
           !same_process(&p->out->them, &c->them);
}

/* Either the peer has restarted and our stream is dead, or two processes have
 * its number. Returns true for the latter: bytes have arrived that we sent
 * after the rival appeared. */
static bool outlives(struct conn *out, const struct hello *rival)
{
    if (out->rival.own != rival->lineage.own ||
        out->rival.boot != rival->boot) {
        out->rival = (struct lineage_record){rival->lineage.own, rival->boot};
        out->rival_sent_n = out->stream.sent_n;
    }
    return out->pulse.arrived > out->rival_sent_n;
}

static bool descends(const struct hello *h, uint64_t own)
{
    const struct lineage_record start = {own, UINT64_MAX};
    return own != 0 && lineage_shows(&h->lineage, &start);
}

static bool is_twin(struct peer *p, const struct conn *c)
{
    const uint64_t now_ms = host_now_ms();
    if (is_rival(p, c) && outlives(p->out, &c->them)) {
        /* An old copy may not have drawn a number of its own. */
        const uint64_t own = c->them.lineage.own;
        p->twin_own = descends(&p->out->them, own) ? 0 : own;
        p->twin_until_ms = now_ms + TWIN_MS;
        return true;
    }
    return now_ms < p->twin_until_ms && descends(&c->them, p->twin_own);
}

/* Returns true if `c` is refused. While our stream has neither broken nor
 * outlived the rival, the rival must retry. */
static bool refuse_rival(struct peer *p, struct conn *c)
{
    c->twin = is_twin(p, c);
    if (c->twin) {
        greet_send_away(c, "another running node has this id: stop this one");
        return true;
    }
    if (is_rival(p, c)) {
        greet_send_away(c, "another process with this id is still connected");
        return true;
    }
    return false;
}

void peer_tell_twin(struct conn *c, struct transport_input *out)
{
    char *place = c->t->twin_place;
    (void)snprintf(place, sizeof c->t->twin_place, "%s (client address %s)",
                   c->address, c->them.endpoint);
    c->twin = false;
    out->type = TRANSPORT_PEER_TWIN;
    out->body = (struct bytes){(const uint8_t *)place, strlen(place)};
}

void peer_came_in(struct transport *t, struct conn *c)
{
    struct peer *p = peer_find(t, c->them.node);
    if (p != NULL && refuse_rival(p, c)) {
        return;
    }
    close_others(t, c);
    note_line(t, NOTE_PEER_IN, 3,
              "peer_in node=%" PRIu32 " conn=%" PRIu64
              " incarnation=%016" PRIx64 " boot=%" PRIu64,
              c->them.node, c->id, c->them.incarnation, c->them.boot);
    if (p != NULL) {
        dial_again(t, p);
    }
}

void peer_lost(struct transport *t, struct conn *c)
{
    struct peer *p = c->kind == CONN_PEER_OUT ? find_out(t, c) : NULL;
    if (p == NULL) {
        return;
    }
    p->out = NULL;
    char why[TLS_WHY_BYTES];
    if (p->redial.up_ms != 0) {
        note_line(
            t, NOTE_PEER_DOWN, 1,
            "peer_down node=%" PRIu32 " address=%s why=\"%s\" lost=%" PRIu64,
            p->node, p->address,
            c->stream.error != 0 ? stream_why(&c->stream, why) : "closed here",
            stream_queued(&c->stream));
    }
    redial_later(p);
}

void peers_tick(struct transport *t, uint64_t now_ms)
{
    for (size_t i = 0; i < TRANSPORT_PEERS_MAX && !t->closing; i++) {
        struct peer *p = &t->peers[i];
        if (p->node == 0 || p->out != NULL) {
            continue;
        }
        if (p->dialing != NULL && now_ms >= p->dialing->deadline_ms) {
            net_dial_cancel(&p->dialing);
            dial_failed(t, p, "no connection in time");
        } else if (p->dialing == NULL && now_ms >= p->redial_ms) {
            dial(t, p, now_ms);
        }
    }
}

uint64_t peers_due_ms(const struct transport *t)
{
    uint64_t due = UINT64_MAX;
    for (size_t i = 0; i < TRANSPORT_PEERS_MAX; i++) {
        const struct peer *p = &t->peers[i];
        if (p->node != 0 && p->out == NULL) {
            due = min_u64(due, p->dialing != NULL ? p->dialing->deadline_ms
                                                  : p->redial_ms);
        }
    }
    return due;
}

void peers_cancel(struct transport *t)
{
    for (size_t i = 0; i < TRANSPORT_PEERS_MAX; i++) {
        net_dial_cancel(&t->peers[i].dialing);
    }
}

/* --- transport.h ---------------------------------------------------------- */

/* Closes our stream. The loop receives PEER_DOWN if it received PEER_UP. */
static void drop(struct peer *p)
{
    net_dial_cancel(&p->dialing);
    struct conn *out = p->out;
    *p = (struct peer){0};
    if (out != NULL) {
        conn_close(out);
    }
}

static const struct transport_peer *
find_given(const struct transport_peer *peers, size_t peers_n, uint32_t node)
{
    for (size_t i = 0; i < peers_n; i++) {
        if (peers[i].node == node) {
            return &peers[i];
        }
    }
    return NULL;
}

static void dial_at(struct transport *t, struct peer *p,
                    const struct transport_peer *given)
{
    p->node = given->node;
    (void)snprintf(p->address, sizeof p->address, "%s", given->address);
    dial(t, p, host_now_ms());
}

void transport_set_peers(struct transport *t,
                         const struct transport_peer *peers, size_t peers_n)
{
    ASSERT(peers_n <= TRANSPORT_PEERS_MAX);
    for (size_t i = 0; i < TRANSPORT_PEERS_MAX; i++) {
        struct peer *p = &t->peers[i];
        const struct transport_peer *given =
            find_given(peers, peers_n, p->node);
        if (p->node == 0 ||
            (given != NULL && strcmp(given->address, p->address) == 0)) {
            continue;
        }
        const struct outage outage = p->outage;
        drop(p);
        if (given != NULL) {
            /* It may be away at this address, too. */
            p->outage = outage;
            dial_at(t, p, given);
        }
    }
    for (size_t i = 0; i < peers_n; i++) {
        if (peers[i].node == 0 || peers[i].node == t->o.node ||
            peer_find(t, peers[i].node) != NULL) {
            continue;
        }
        struct peer *p = t->peers;
        while (p->node != 0) {
            p++;
            ASSERT(p < t->peers + TRANSPORT_PEERS_MAX);
        }
        dial_at(t, p, &peers[i]);
    }
}

bool transport_peer_send(struct transport *t, uint32_t node, struct bytes body)
{
    ASSERT(body.n <= FRAME_PEER_BYTES_MAX);
    struct peer *p = peer_find(t, node);
    if (p == NULL || p->out == NULL || p->out->state != CONN_OPEN) {
        return false;
    }
    if (!stream_send(&p->out->stream, body)) {
        t->stats.queue_full++;
        return false;
    }
    return true;
}

void transport_peer_refuse(struct transport *t, uint32_t node,
                           const char *reason)
{
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&t->all); n != NULL; n = next) {
        next = list_after(&t->all, n);
        struct conn *c = LIST_OWNER(n, struct conn, in_all);
        bool peers = (c->kind == CONN_PEER_IN || c->kind == CONN_PEER_OUT) &&
                     c->state == CONN_OPEN;
        if (peers && c->them.node == node) {
            greet_send_away(c, reason);
        }
    }
}
