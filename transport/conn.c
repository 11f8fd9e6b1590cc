#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/frame.h"
#include "transport/internal.h"

#include <arpa/inet.h>

const char *conn_kind_name(enum conn_kind kind)
{
    switch (kind) {
    case CONN_PEER_OUT:
        return "peer-out";
    case CONN_PEER_IN:
        return "peer-in";
    case CONN_CLIENT:
        return "client";
    case CONN_ADMIN:
        return "admin";
    }
    return "?";
}

/* --- ids: generation << 32 | slot + 1, never used twice ------------------- */

static bool grow_slots(struct transport *t)
{
    uint32_t n = t->slots_n == 0 ? 64 : t->slots_n * 2;
    if (n > CONNS_MAX) {
        return false;
    }
    struct conn **slots = realloc(t->slots, n * sizeof *slots);
    if (slots == NULL) {
        return false;
    }
    t->slots = slots;
    uint32_t *generations = realloc(t->generations, n * sizeof *generations);
    if (generations == NULL) {
        return false;
    }
    t->generations = generations;
    uint32_t *free_slots = realloc(t->free_slots, n * sizeof *free_slots);
    if (free_slots == NULL) {
        return false;
    }
    t->free_slots = free_slots;
    struct conn **by_queue = realloc(t->by_queue, n * sizeof *by_queue);
    if (by_queue == NULL) {
        return false;
    }
    t->by_queue = by_queue;
    for (uint32_t i = n; i > t->slots_n; i--) {
        t->slots[i - 1] = NULL;
        t->generations[i - 1] = 0;
        t->free_slots[t->free_n++] = i - 1;
    }
    t->slots_n = n;
    return true;
}

static bool take_slot(struct transport *t, struct conn *c)
{
    if (t->free_n == 0 && !grow_slots(t)) {
        return false;
    }
    uint32_t slot = t->free_slots[--t->free_n];
    ASSERT(t->slots[slot] == NULL);
    t->generations[slot]++;
    t->slots[slot] = c;
    c->id = (uint64_t)t->generations[slot] << 32 | (slot + 1);
    return true;
}

static void give_slot(struct transport *t, const struct conn *c)
{
    uint32_t slot = (uint32_t)c->id - 1;
    ASSERT(t->slots[slot] == c);
    t->slots[slot] = NULL;
    t->free_slots[t->free_n++] = slot;
}

struct conn *conn_find(struct transport *t, uint64_t id)
{
    uint32_t slot = (uint32_t)id - 1;
    if (slot >= t->slots_n || t->slots[slot] == NULL ||
        t->slots[slot]->id != id) {
        return NULL;
    }
    return t->slots[slot];
}

/* --- life ----------------------------------------------------------------- */

static uint64_t queue_max(const struct transport *t, enum conn_kind kind)
{
    switch (kind) {
    case CONN_PEER_OUT:
        return t->o.peer_queue_bytes;
    case CONN_CLIENT:
        return t->o.client_queue_bytes;
    case CONN_PEER_IN:
    case CONN_ADMIN:
        break;
    }
    return ADMIN_QUEUE;
}

static struct tls_side tls_side_of(const struct transport *t,
                                   enum conn_kind kind)
{
    switch (kind) {
    case CONN_PEER_OUT:
        return (struct tls_side){.identity = t->tls, .role = TLS_DIALS};
    case CONN_PEER_IN:
        return (struct tls_side){.identity = t->tls, .role = TLS_ACCEPTS_PEER};
    case CONN_CLIENT:
        return (struct tls_side){.identity = t->tls,
                                 .role = TLS_ACCEPTS_CLIENT};
    case CONN_ADMIN:
        break;
    }
    return (struct tls_side){.identity = NULL};
}

/* Stores the remote address, which is unknown after the connection ends. */
static void write_address(nng_stream *s, char out[INET6_ADDRSTRLEN])
{
    nng_sockaddr a = {0};
    (void)nng_stream_get_addr(s, NNG_OPT_REMADDR, &a);
    const bool v6 = a.s_family == NNG_AF_INET6;
    if (v6 || a.s_family == NNG_AF_INET) {
        (void)inet_ntop(v6 ? AF_INET6 : AF_INET,
                        v6 ? (void *)a.s_in6.sa_addr : &a.s_in.sa_addr, out,
                        INET6_ADDRSTRLEN);
    }
}

struct conn *conn_open(struct transport *t, enum conn_kind kind,
                       nng_stream *nng)
{
    struct conn *c = calloc(1, sizeof *c);
    if (c == NULL || !take_slot(t, c)) {
        free(c);
        nng_stream_close(nng);
        nng_stream_free(nng);
        return NULL;
    }
    struct stream_options o = {
        .body_max =
            kind == CONN_ADMIN ? FRAME_CLIENT_BYTES_MAX : HELLO_BODY_MAX,
        .queue_max = queue_max(t, kind),
        .queued_with = kind == CONN_CLIENT ? &t->clients_queued : NULL,
        .tls = tls_side_of(t, kind),
        .user = c,
    };
    if (!stream_init(&c->stream, &t->env, nng, &o)) {
        give_slot(t, c);
        free(c);
        return NULL;
    }
    c->t = t;
    c->kind = kind;
    c->state = kind == CONN_ADMIN ? CONN_OPEN : CONN_HELLO;
    write_address(nng, c->address);
    c->deadline_ms =
        host_now_ms() + (kind == CONN_PEER_OUT
                             ? min_u64(t->o.hello_ms, t->o.answer_ms)
                             : t->o.hello_ms);
    list_append(&t->all, &c->in_all);
    t->kinds_n[kind]++;
    stream_read(&c->stream);
    return c;
}

void conn_drain(struct conn *c)
{
    if (c->state >= CONN_DRAIN) {
        return;
    }
    c->state = CONN_DRAIN;
    c->deadline_ms = host_now_ms() + DRAIN_MS;
    if (c->kind == CONN_PEER_IN || c->kind == CONN_PEER_OUT) {
        peer_lost(c->t, c);
    }
    stream_watch(&c->stream, true);
    stream_flush(&c->stream);
    conn_ready(c);
}

void conn_goodbye(struct conn *c, enum baton_status status, const char *reason,
                  bool retry)
{
    uint8_t body[HELLO_BODY_MAX];
    size_t n = 0;
    /* Before its Hello, a client receives only refusals. */
    if (c->kind == CONN_CLIENT &&
        (c->state == CONN_OPEN || status != BATON_OK)) {
        n = hello_encode_goodbye(status, reason, retry, body);
    } else if (c->kind == CONN_ADMIN && status != BATON_OK) {
        n = hello_encode_admin(status, reason, body);
    }
    if (n > 0) {
        stream_say(&c->stream, (struct bytes){body, n});
    }
    conn_drain(c);
}

void conn_close(struct conn *c)
{
    if (c->state == CONN_CLOSED) {
        return;
    }
    c->state = CONN_CLOSED;
    stream_close(&c->stream);
    accept_shaken(c);
    if (c->kind == CONN_PEER_IN || c->kind == CONN_PEER_OUT) {
        peer_lost(c->t, c);
    }
    conn_ready(c);
}

static void stream_ended(void *user)
{
    struct conn *c = user;
    struct transport *t = c->t;
    ASSERT(c->state == CONN_CLOSED);
    if (t->current == c) {
        t->current = NULL;
    }
    list_remove(&c->in_ready);
    list_remove(&c->in_all);
    ASSERT(t->kinds_n[c->kind] > 0);
    t->kinds_n[c->kind]--;
    t->refusing_n -= c->refusing;
    give_slot(t, c);
    stream_fini(&c->stream);
    free(c);
}

void conn_reap(struct transport *t)
{
    stream_env_reap(&t->env, stream_ended);
}

/* --- frames --------------------------------------------------------------- */

static void note_refused(struct conn *c, const char *reason)
{
    c->t->stats.refused_size++;
    note_line(c->t, NOTE_REFUSED, 1,
              "transport_refused conn=%llu kind=%s node=%u reason=%s",
              (unsigned long long)c->id, conn_kind_name(c->kind), c->them.node,
              reason);
}

static void refuse_frame(struct conn *c, const char *reason)
{
    note_refused(c, reason);
    conn_close(c);
}

/* Peers know the limit. Other clients receive a message about it. */
static void refuse_long_frame(struct conn *c)
{
    char why[96];
    if (c->kind == CONN_PEER_IN || c->kind == CONN_PEER_OUT) {
        refuse_frame(c, "frame_too_long");
        return;
    }
    note_refused(c, "frame_too_long");
    (void)snprintf(
        why, sizeof why, "the frame is too long: %sat most %zu bytes",
        c->state == CONN_HELLO ? "the first one has " : "", c->stream.body_max);
    conn_goodbye(c, BATON_LIMIT, why, false);
}

/* An attack, or one of our certificates expired: the log shows which. */
static void note_tls(struct conn *c, const char *why)
{
    c->t->stats.refused_tls++;
    if (c->kind == CONN_CLIENT && strcmp(why, TLS_WHY_ANONYMOUS) == 0) {
        c->t->stats.refused_anonymous++;
    } else if (c->kind == CONN_CLIENT) {
        const uint64_t number = c->t->stats.client_refusals_n++;
        struct transport_refusal *r =
            &c->t->client_refusals[number % TRANSPORT_REFUSALS_N];
        memcpy(r->address, c->address, sizeof r->address);
        (void)snprintf(r->why, sizeof r->why, "%.255s", why);
    }
    note_line(c->t, NOTE_TLS, 1, "tls_refused kind=%s address=%s why=\"%s\"",
              conn_kind_name(c->kind), c->address, why);
}

static void ended(struct conn *c)
{
    char why[TLS_WHY_BYTES];
    if (stream_refused(&c->stream, why)) {
        note_tls(c, why);
    }
    if (c->kind == CONN_PEER_IN || c->state < CONN_OPEN) {
        note_line(c->t, NOTE_CLOSED, 3,
                  "transport_closed conn=%llu kind=%s node=%u reason=\"%s\"",
                  (unsigned long long)c->id, conn_kind_name(c->kind),
                  c->them.node, nng_strerror(c->stream.error));
    }
    conn_close(c);
}

static void send_pulse(struct conn *c, uint64_t arrived)
{
    uint8_t body[HELLO_PULSE_BYTES_MAX];
    size_t n = hello_encode_pulse(arrived, body);
    stream_say(&c->stream, (struct bytes){body, n});
}

/* Reports received bytes to a peer that dialled us, if it is time. */
static void answer(struct conn *c, uint64_t now_ms)
{
    if (c->state == CONN_OPEN && c->kind == CONN_PEER_IN &&
        pulse_answer(&c->answers, c->stream.received_n, now_ms)) {
        send_pulse(c, c->stream.received_n);
    }
}

/* A client is answered when its request is whole. While a long one arrives, an
 * empty message tells it that we're here. */
static void reassure(struct conn *c, uint64_t now_ms)
{
    if (c->kind == CONN_CLIENT && c->part_ms != 0 &&
        now_ms >= c->part_ms + CLIENT_ANSWER_MS &&
        pulse_answer(&c->answers, c->stream.received_n, now_ms)) {
        uint8_t body[HELLO_PULSE_BYTES_MAX];
        size_t n = hello_encode_nothing(body);
        stream_say(&c->stream, (struct bytes){body, n});
    }
}

/* If the queue is full, the next sweep retries. */
void conn_send_members(struct conn *c)
{
    uint8_t body[MEMBER_LIST_BYTES];
    if (c->members_version == c->t->members_version || c->kind != CONN_CLIENT ||
        c->state != CONN_OPEN || !c->them.wants_members) {
        return;
    }
    const size_t n = member_list_encode(&c->t->members, body);
    if (stream_send(&c->stream, (struct bytes){body, n})) {
        c->members_version = c->t->members_version;
    }
}

void conn_took(struct conn *c, enum inbox_kind kind)
{
    const bool due = stream_took(&c->stream, kind);
    accept_shaken(c);
    if (kind == INBOX_STREAM_RX) {
        answer(c, host_now_ms());
    }
    if (due && c->state != CONN_CLOSED) {
        conn_ready(c);
    }
}

/* Returns inputs about the connection itself: it is open, or has space. */
static bool tell(struct conn *c, struct transport_input *out)
{
    if (c->twin) {
        peer_tell_twin(c, out);
        return true;
    }
    if (c->state == CONN_OPEN && !c->told_open) {
        c->told_open = true;
        switch (c->kind) {
        case CONN_PEER_OUT:
            out->type = TRANSPORT_PEER_UP;
            stream_keep(&c->stream, true);
            return true;
        case CONN_PEER_IN:
            out->type = TRANSPORT_PEER_HELLO;
            return true;
        case CONN_CLIENT:
            out->type = TRANSPORT_CLIENT_OPEN;
            out->body = stream_their_name(&c->stream, c->t->their_name);
            stream_keep(&c->stream, true);
            return true;
        case CONN_ADMIN:
            break;
        }
    }
    if (c->state == CONN_OPEN && stream_got_room(&c->stream) &&
        c->kind == CONN_CLIENT) {
        out->type = TRANSPORT_CLIENT_ROOM;
        return true;
    }
    return false;
}

/* The stream of a client or a dialled peer is kept from the input that it is
 * open until the one that it has ended. */
static bool tell_end(struct conn *c, struct transport_input *out)
{
    if (c->state != CONN_CLOSED || !c->stream.kept) {
        return false;
    }
    stream_keep(&c->stream, false);
    out->type =
        c->kind == CONN_CLIENT ? TRANSPORT_CLIENT_CLOSED : TRANSPORT_PEER_DOWN;
    return true;
}

static void frame_out(struct conn *c, struct bytes body,
                      struct transport_input *out)
{
    switch (c->kind) {
    case CONN_PEER_OUT:
    case CONN_PEER_IN:
        out->type = TRANSPORT_PEER_FRAME;
        break;
    case CONN_CLIENT:
        out->type = TRANSPORT_CLIENT_FRAME;
        break;
    case CONN_ADMIN:
        out->type = TRANSPORT_ADMIN_FRAME;
        break;
    }
    out->body = body;
}

/* Returns true if the frame was a pulse. */
static bool take_pulse(struct conn *c, struct bytes body)
{
    uint64_t arrived = 0;
    const bool peer = c->kind == CONN_PEER_OUT || c->kind == CONN_PEER_IN;
    if (!peer || c->state != CONN_OPEN || c->them.answer_ms == 0 ||
        !hello_decode_pulse(body, &c->t->arena, &arrived)) {
        return false;
    }
    if (c->kind == CONN_PEER_OUT &&
        !pulse_arrived(&c->pulse, arrived, c->stream.sent_n)) {
        refuse_frame(c, "pulse_ahead");
    }
    return true;
}

/* Handles a frame. Returns true if it is an input. On streams that we dialled,
 * only pulses and Hellos arrive; a late Hello says why the peer refuses us. */
static bool take_frame(struct conn *c, struct bytes body,
                       struct transport_input *out)
{
    c->part_ms = 0;
    if (take_pulse(c, body)) {
        return false;
    }
    if (c->state == CONN_OPEN && c->kind != CONN_PEER_OUT) {
        frame_out(c, body, out);
        return true;
    }
    greet_frame(c, body);
    return tell(c, out);
}

/* Reads until there is an input (true) or no more data. */
static bool take_frames(struct conn *c, struct transport_input *out)
{
    while (c->state < CONN_DRAIN) {
        struct bytes body;
        switch (stream_next(&c->stream, &body)) {
        case STREAM_FRAME:
            if (take_frame(c, body, out)) {
                return true;
            }
            break;
        case STREAM_MORE:
            stream_read(&c->stream);
            if (c->stream.broken) {
                ended(c);
            }
            return false;
        case STREAM_END:
            ended(c);
            return false;
        case STREAM_TOO_LONG:
            refuse_long_frame(c);
            return false;
        case STREAM_EMPTY:
            refuse_frame(c, "frame_empty");
            return false;
        case STREAM_DAMAGED:
            refuse_frame(c, "frame_damaged");
            return false;
        }
    }
    return false;
}

bool conn_serve(struct conn *c, struct transport_input *out)
{
    *out = (struct transport_input){
        .conn = c->id,
        .node = c->them.node,
        .incarnation = c->them.incarnation,
        .boot = c->them.boot,
        .lineage = c->them.lineage,
        .commands = c->them.commands,
        .settings = c->them.settings,
    };
    if (tell(c, out) || take_frames(c, out)) {
        /* The call may have set these values. */
        out->node = c->them.node;
        out->incarnation = c->them.incarnation;
        out->boot = c->them.boot;
        out->lineage = c->them.lineage;
        out->commands = c->them.commands;
        return true;
    }
    if (c->state == CONN_DRAIN) {
        /* Closing with unread data would send a reset, which can overtake the
         * last message. So read and drop that data. */
        stream_discard(&c->stream);
        bool left = stream_queued(&c->stream) == 0 && c->t->closing;
        if (c->stream.broken || left) {
            conn_close(c);
        }
    }
    if (tell_end(c, out)) {
        return true;
    }
    list_remove(&c->in_ready);
    return false;
}

static void late(struct conn *c, const char *what)
{
    note_line(c->t, NOTE_STALLED, 1,
              "transport_late conn=%llu kind=%s node=%u what=%s queued=%llu",
              (unsigned long long)c->id, conn_kind_name(c->kind), c->them.node,
              what, (unsigned long long)stream_queued(&c->stream));
    conn_close(c);
}

/* Checks the pulse of a stream that we dialled. Returns false if it is closed
 * now. */
static bool feel_pulse(struct conn *c, uint64_t now_ms)
{
    switch (pulse_look(&c->pulse, c->stream.sent_n, now_ms)) {
    case PULSE_BEATS:
        break;
    case PULSE_ASK:
        send_pulse(c, 0);
        break;
    case PULSE_LOST:
        c->t->stats.peers_silent++;
        late(c, "answer");
        return false;
    }
    return true;
}

void conn_sweep(struct conn *c, uint64_t now_ms)
{
    struct stream *s = &c->stream;
    if (c->state == CONN_CLOSED) {
        return;
    }
    answer(c, now_ms);
    if (c->state == CONN_OPEN && !feel_pulse(c, now_ms)) {
        return;
    }
    bool unread = c->t->paused && c->kind == CONN_CLIENT;
    if (unread && c->state == CONN_HELLO) {
        /* Don't count time in which we don't read. */
        c->deadline_ms = max_u64(c->deadline_ms, now_ms + DRAIN_MS);
    }
    if (c->state != CONN_OPEN) {
        if (now_ms >= c->deadline_ms && c->state == CONN_DRAIN) {
            conn_close(c);
        } else if (now_ms >= c->deadline_ms) {
            c->t->stats.hello_late++;
            late(c, "hello");
        }
        return;
    }
    /* A peer may send a frame slowly, as long as bytes arrive. */
    const bool comes = c->kind == CONN_PEER_IN && s->received_n != c->part_n;
    if (!stream_has_part(s) || unread) {
        c->part_ms = 0;
    } else if (c->part_ms == 0 || comes) {
        c->part_ms = now_ms;
        c->part_n = s->received_n;
    } else if (now_ms - c->part_ms >= FRAME_MS) {
        late(c, "frame");
        return;
    }
    reassure(c, now_ms);
    greet_update(c);
    conn_send_members(c);
    uint64_t limit_ms = c->t->o.stall_ms;
    if (c->kind != CONN_PEER_OUT) {
        limit_ms *= CLIENT_STALL_FACTOR;
    }
    if (stream_stalls(s, limit_ms, now_ms)) {
        late(c, "write");
    }
}
