/* mesh_conn.c - one stream of the mesh between two relays: its handshake, its
 * incoming frames, and the checks that the other side is alive. mesh.h tells
 * the story.
 *
 *   the relay that dials                the relay that accepts
 *     hello                    ---->    greet_in()
 *     greet_out()              <----    hello, with a proof of the secret
 *     hello, with a proof      ---->    greet_proof(); only with a secret
 *     mail ...                 ---->
 *                              <----    pulses
 *
 * A pulse acknowledges the bytes that have arrived
 * (transport/stream/pulse.h). */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "host/log/log.h"
#include "relay/backplane/mesh_inner.h"

/* --- opening and closing -------------------------------------------------- */

/* Queues the stream for reading by mesh_next(). */
static void make_ready(struct mesh_conn *c)
{
    if (!list_is_in(&c->in_ready)) {
        list_append(&c->mesh->ready, &c->in_ready);
    }
}

void mesh_conn_close(struct mesh_conn *c, const char *why)
{
    if (c->state == MESH_CLOSED) {
        return;
    }
    c->state = MESH_CLOSED;
    stream_close(&c->stream);
    list_remove(&c->in_ready);
    list_remove(&c->in_all);
    if (!c->dialed) {
        ASSERT(c->mesh->accepted_n > 0);
        c->mesh->accepted_n--;
    } else if (c->peer != NULL) {
        struct mesh_peer *p = c->peer;
        ASSERT(p->conn == c);
        c->peer = NULL;
        p->conn = NULL;
        mesh_went_down(c->mesh, p, why);
    }
}

void mesh_conn_ended(void *conn)
{
    struct mesh_conn *c = conn;
    stream_fini(&c->stream);
    free(c);
}

/* Closes the connection and logs why, at most once a second: anyone may dial
 * this port. */
static void refuse(struct mesh_conn *c, const char *why)
{
    struct mesh *m = c->mesh;
    uint64_t now = host_now_ms();
    if (!c->dialed && now >= m->refused_ms + 1000) {
        m->refused_ms = now;
        log_write(LOG_WARN, "mesh_refused lease=%" PRIu64 " why=\"%s\"",
                  c->lease, why);
    }
    mesh_conn_close(c, why);
}

/* Limits the accepted connections that haven't finished their handshake. The
 * oldest one is closed, so that idle strangers can't lock a relay out. */
static void limit_handshakes(struct mesh *m)
{
    struct mesh_conn *oldest = NULL;
    uint32_t strangers = 0;
    for (struct list_node *n = list_first(&m->all); n != NULL;
         n = list_after(&m->all, n)) {
        struct mesh_conn *c = LIST_OWNER(n, struct mesh_conn, in_all);
        if (!c->dialed && c->state != MESH_OPEN) {
            oldest = oldest == NULL ? c : oldest;
            strangers++;
        }
    }
    if (strangers > MESH_STRANGERS_MAX) {
        refuse(oldest, "too many connections without a hello");
    }
}

static void send_hello(struct mesh_conn *c, bool prove);

struct mesh_conn *mesh_conn_open(struct mesh *m, nng_stream *nng,
                                 struct mesh_peer *peer)
{
    struct mesh_conn *c = calloc(1, sizeof *c);
    struct stream_options o = {
        .body_max = HELLO_BODY_MAX,
        .queue_max = m->queue_bytes,
        .tls = {.identity = m->tls,
                .role = peer != NULL ? TLS_DIALS : TLS_ACCEPTS_PEER},
        .user = c,
    };
    if (c == NULL || !hello_nonce(c->nonce)) {
        nng_stream_close(nng);
        nng_stream_free(nng);
        free(c);
        return NULL;
    }
    if (!stream_init(&c->stream, &m->env, nng, &o)) {
        free(c);
        return NULL;
    }
    c->mesh = m;
    c->peer = peer;
    c->dialed = peer != NULL;
    c->state = MESH_HELLO;
    c->since_ms = host_now_ms();
    list_append(&m->all, &c->in_all);
    stream_read(&c->stream);
    make_ready(c);
    if (peer == NULL) {
        m->accepted_n++;
        limit_handshakes(m);
        return c;
    }
    c->lease = peer->lease;
    peer->conn = c;
    /* This hello has no proof, which needs the other relay's nonce. */
    send_hello(c, false);
    return c;
}

/* --- greeting ------------------------------------------------------------- */

/* Returns the shared secret as the other relay reads it from its file. Version
 * 0.1.0 treats spaces and quotes around the secret as part of it. That version
 * is recognized by a hello without a pulse interval (every_ms is 0). */
static struct bytes secret_for(const struct mesh_conn *c)
{
    const struct mesh *m = c->mesh;
    const bool older = c->answers.every_ms == 0 && m->secret_0_1.n > 0;
    const struct hello_secret *s = older ? &m->secret_0_1 : &m->secret;
    return (struct bytes){s->bytes, s->n};
}

static void send_frame(struct mesh_conn *c, const struct hello *h,
                       const struct hello_frame *f)
{
    uint8_t body[HELLO_BODY_MAX];
    size_t n = hello_encode_peer(h, f, body);
    stream_say(&c->stream, (struct bytes){body, n});
}

/* Returns this relay's hello. The struct was made for the cluster's nodes, so
 * two fields differ from their names: `incarnation` holds the lease that
 * identifies the sending relay, and `boot` that of the receiving relay. */
static struct hello own_hello(const struct mesh_conn *c)
{
    struct hello h = {
        .version = PROTOCOL_VERSION,
        .incarnation = c->mesh->lease,
        .boot = c->lease,
        .answer_ms = c->mesh->answer_ms / PULSE_ANSWERS,
        .frame_bytes_max = BACKPLANE_MAIL_MAX,
    };
    memcpy(h.nonce, c->nonce, sizeof h.nonce);
    return h;
}

static void send_hello(struct mesh_conn *c, bool prove)
{
    struct hello h = own_hello(c);
    if (prove && c->mesh->secret.n > 0) {
        hello_prove(&h, c->dialed ? HELLO_DIALS : HELLO_ACCEPTS, c->their_nonce,
                    secret_for(c));
    }
    send_frame(c, &h, &(struct hello_frame){0});
}

/* Tells the dialling relay why it's refused. */
static void send_refusal(struct mesh_conn *c, const char *why)
{
    struct hello h = own_hello(c);
    struct hello_frame f = {.status = BATON_NOT_ALLOWED};
    (void)snprintf(f.why, sizeof f.why, "%s", why);
    send_frame(c, &h, &f);
    refuse(c, why);
}

static void become_open(struct mesh_conn *c)
{
    c->state = MESH_OPEN;
    c->since_ms = host_now_ms();
    c->stream.body_max = BACKPLANE_MAIL_MAX;
    if (c->dialed) {
        if (c->answers.every_ms != 0) {
            pulse_begin(&c->pulse, c->mesh->answer_ms, c->since_ms);
        }
        mesh_went_up(c->mesh, c->peer);
        return;
    }
    /* The relay dials again only after it has lost the old stream. */
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&c->mesh->all); n != NULL; n = next) {
        next = list_after(&c->mesh->all, n);
        struct mesh_conn *old = LIST_OWNER(n, struct mesh_conn, in_all);
        if (old != c && !old->dialed && old->state == MESH_OPEN &&
            old->lease == c->lease) {
            mesh_conn_close(old, "it dialled again");
        }
    }
    mesh_came_in(c->mesh, c->lease);
}

static const char secret_differs[] =
    "the secrets differ, or one relay has none: all relays of a mesh need the "
    "same one";

/* Handles the first hello of a relay that dialled us. `incarnation` is its
 * lease, and `boot` the lease that it expects us to have. Only a cluster node
 * sets `node`. */
static void greet_in(struct mesh_conn *c, const struct hello *h)
{
    if (h->incarnation == 0 || h->node != 0) {
        send_refusal(c, "only relays with a lease may connect here");
    } else if (c->mesh->lease == 0 || h->boot != c->mesh->lease) {
        send_refusal(c, "the relay of that lease isn't here any more");
    } else if (c->mesh->accepted_n > MESH_IN_MAX) {
        send_refusal(c, "too many relays");
    } else {
        c->lease = h->incarnation;
        memcpy(c->their_nonce, h->nonce, sizeof c->their_nonce);
        send_hello(c, true);
        if (c->mesh->secret.n > 0) {
            c->state = MESH_PROOF;
        } else {
            become_open(c);
        }
    }
}

/* The second hello of that relay: the same identity, with the proof. */
static void greet_proof(struct mesh_conn *c, const struct hello *h)
{
    bool same = h->incarnation == c->lease && h->boot == c->mesh->lease &&
                memcmp(h->nonce, c->their_nonce, sizeof h->nonce) == 0;
    if (!same || !hello_is_proven(h, HELLO_DIALS, c->nonce, secret_for(c))) {
        send_refusal(c, secret_differs);
        return;
    }
    become_open(c);
}

/* Handles the hello of a relay that we dialled. It must name that relay's lease
 * and ours, and have a proof exactly if we have a secret. */
static void greet_out(struct mesh_conn *c, const struct hello *h)
{
    if (h->incarnation != c->lease || h->boot != c->mesh->lease) {
        refuse(c, "another relay answers there");
        return;
    }
    bool proven =
        c->mesh->secret.n == 0
            ? !h->has_proof
            : hello_is_proven(h, HELLO_ACCEPTS, c->nonce, secret_for(c));
    if (!proven) {
        refuse(c, secret_differs);
        return;
    }
    if (c->mesh->secret.n > 0) {
        memcpy(c->their_nonce, h->nonce, sizeof c->their_nonce);
        send_hello(c, true);
    }
    become_open(c);
}

/* Handles a frame that is neither mail nor a pulse: a hello, or the other
 * relay's refusal. */
static void greet(struct mesh_conn *c, struct bytes body)
{
    struct hello h;
    struct hello_frame f;
    if (hello_decode_peer(body, &c->mesh->arena, &h, &f) != HELLO_OK) {
        refuse(c, "it doesn't speak the relays' protocol");
    } else if (f.status != BATON_OK) {
        refuse(c, f.why);
    } else if (c->state == MESH_OPEN) {
        refuse(c, "it sent a second hello");
    } else if (h.version != PROTOCOL_VERSION) {
        send_refusal(c,
                     "relays of different protocol versions: update the older");
    } else if (c->dialed) {
        /* Only a relay that sets answer_ms sends pulses. */
        c->answers.every_ms = h.answer_ms;
        c->mail_max =
            h.frame_bytes_max != 0 ? h.frame_bytes_max : BACKPLANE_MAIL_MAX;
        greet_out(c, &h);
    } else if (c->state == MESH_PROOF) {
        greet_proof(c, &h);
    } else {
        c->answers.every_ms = h.answer_ms;
        greet_in(c, &h);
    }
}

/* --- bytes ---------------------------------------------------------------- */

/* Tells the relay that dialled us how much has arrived, if that's due. */
static void send_pulse(struct mesh_conn *c, uint64_t now_ms)
{
    if (c->state == MESH_OPEN && !c->dialed &&
        pulse_answer(&c->answers, c->stream.received_n, now_ms)) {
        uint8_t body[HELLO_PULSE_BYTES_MAX];
        size_t n = hello_encode_pulse(c->stream.received_n, body);
        stream_say(&c->stream, (struct bytes){body, n});
    }
}

/* Returns true if the frame was a pulse, and records its acknowledgement. */
static bool take_pulse(struct mesh_conn *c, struct bytes body)
{
    uint64_t arrived = 0;
    if (c->state != MESH_OPEN ||
        !hello_decode_pulse(body, &c->mesh->arena, &arrived)) {
        return false;
    }
    if (!pulse_arrived(&c->pulse, arrived, c->stream.sent_n)) {
        refuse(c, "it acknowledged more than it was sent");
    }
    return true;
}

void mesh_conn_io_done(struct mesh_conn *c, enum inbox_kind kind)
{
    /* True if stream_next() may now have input or an error to report. */
    const bool due = stream_took(&c->stream, kind);
    if (kind == INBOX_STREAM_RX) {
        send_pulse(c, host_now_ms());
    }
    if (due && c->state != MESH_CLOSED) {
        make_ready(c);
    }
}

bool mesh_conn_next(struct mesh_conn *c, struct bytes *out)
{
    char why[TLS_WHY_BYTES];
    while (c->state != MESH_CLOSED) {
        struct bytes body;
        switch (stream_next(&c->stream, &body)) {
        case STREAM_FRAME:
            if (c->state == MESH_OPEN && !c->dialed) {
                *out = body;
                return true;
            }
            if (!take_pulse(c, body)) {
                greet(c, body);
            }
            break;
        case STREAM_MORE:
            stream_read(&c->stream);
            list_remove(&c->in_ready);
            if (c->stream.broken) {
                mesh_conn_close(c, stream_why(&c->stream, why));
            }
            return false;
        case STREAM_END:
            mesh_conn_close(c, stream_why(&c->stream, why));
            break;
        case STREAM_TOO_LONG:
        case STREAM_EMPTY:
        case STREAM_DAMAGED:
            refuse(c, "it sent a frame that is too long, empty or damaged");
            break;
        }
    }
    return false;
}

void mesh_conn_sweep(struct mesh_conn *c, uint64_t now_ms)
{
    struct stream *s = &c->stream;
    if (c->state != MESH_OPEN) {
        if (now_ms >= c->since_ms + MESH_GREETING_MS) {
            refuse(c, "it sent no hello in time");
        }
        return;
    }
    send_pulse(c, now_ms);
    /* Only overdue acknowledgements of sent bytes close the stream, so an idle
     * stream needs no pulses. */
    if (c->dialed &&
        pulse_look(&c->pulse, s->sent_n, host_now_ms()) == PULSE_LOST) {
        mesh_conn_close(c, "it doesn't answer");
        return;
    }
    if (stream_stalls(s, MESH_STALL_MS, now_ms)) {
        mesh_conn_close(c, "it no longer reads what it's sent");
    }
}
