#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "domain/generation.h"
#include "domain/older_texts.h"
#include "proto/frame.h"
#include "transport/internal.h"

/* --- refusing ------------------------------------------------------------- */

/* Sends the reason and closes. */
static void refuse(struct conn *c, const struct hello_frame *f,
                   const char *reason)
{
    struct transport *t = c->t;
    note_line(t, NOTE_REFUSED, 1,
              "transport_refused conn=%" PRIu64 " kind=%s node=%u reason=%s",
              c->id, conn_kind_name(c->kind), c->them.node, reason);
    if (c->kind == CONN_PEER_OUT) {
        /* Without a secret, the peer considers the stream open and would pass
         * our message to its node. */
        conn_close(c);
        return;
    }
    uint8_t body[HELLO_BODY_MAX];
    struct hello self = t->self;
    self.frame_bytes_max =
        c->kind == CONN_CLIENT ? FRAME_CLIENT_BYTES_MAX : FRAME_PEER_BYTES_MAX;
    memcpy(self.nonce, c->nonce, sizeof self.nonce);
    size_t n = c->kind == CONN_CLIENT ? hello_encode_message(&self, f, body)
                                      : hello_encode_peer(&self, f, body);
    stream_say(&c->stream, (struct bytes){body, n});
    conn_drain(c);
}

static void refuse_version(struct conn *c, struct hello_frame *f,
                           uint32_t version)
{
    c->t->stats.refused_version++;
    f->status = BATON_UNSUPPORTED;
    (void)snprintf(f->why, sizeof f->why,
                   "this node speaks protocol version %d, not %" PRIu32,
                   PROTOCOL_VERSION, version);
    char reason[64];
    (void)snprintf(reason, sizeof reason, "version theirs=%" PRIu32 " ours=%d",
                   version, PROTOCOL_VERSION);
    refuse(c, f, reason);
}

static void refuse_cluster(struct conn *c, struct hello_frame *f,
                           uint64_t cluster)
{
    c->t->stats.refused_cluster++;
    f->status = BATON_NOT_ALLOWED;
    (void)snprintf(
        f->why, sizeof f->why,
        SAYS_OTHER_CLUSTER "%016" PRIx64 ", not of %016" PRIx64 "%s",
        c->t->o.cluster, cluster,
        generation_follows(c->t->o.cluster, cluster)
            ? ": it was recovered; join it empty, with its `generation`"
            : "");
    char reason[64];
    (void)snprintf(reason, sizeof reason, "cluster theirs=%016" PRIx64,
                   cluster);
    refuse(c, f, reason);
}

static void refuse_proof(struct conn *c, struct hello_frame *f)
{
    c->t->stats.refused_proof++;
    f->status = BATON_NOT_ALLOWED;
    (void)snprintf(f->why, sizeof f->why,
                   "the proof isn't made with this cluster's secret");
    const bool knows_none = c->t->secret.n == 0 && c->t->other_secret.n == 0;
    const char *reason = knows_none          ? "proof_without_secret_here"
                         : c->them.has_proof ? "proof_wrong"
                                             : "proof_missing";
    refuse(c, f, reason);
}

static void refuse_node(struct conn *c, struct hello_frame *f,
                        const char *reason)
{
    f->status = BATON_NOT_ALLOWED;
    (void)snprintf(f->why, sizeof f->why,
                   "node %" PRIu32 " isn't expected here", c->them.node);
    refuse(c, f, reason);
}

/* Sends no answer: a client that doesn't know the protocol couldn't read it. */
static void refuse_undecodable(struct conn *c)
{
    c->t->stats.refused_undecodable++;
    note_line(c->t, NOTE_REFUSED, 1,
              "transport_refused conn=%" PRIu64 " kind=%s reason=undecodable",
              c->id, conn_kind_name(c->kind));
    conn_close(c);
}

static void refuse_other(struct conn *c, struct hello_frame *f)
{
    c->t->stats.refused_undecodable++;
    f->status = BATON_UNSUPPORTED;
    (void)snprintf(f->why, sizeof f->why,
                   "the first frame on a stream must be a Hello");
    refuse(c, f, "no_hello");
}

void greet_send_away(struct conn *c, const char *reason)
{
    struct hello_frame f = {.status = BATON_NOT_ALLOWED};
    (void)snprintf(f.why, sizeof f.why, "%s", reason);
    refuse(c, &f, reason);
}

void greet_full(struct conn *c)
{
    struct hello_frame f = {.status = BATON_LIMIT};
    c->t->stats.refused_limit++;
    (void)snprintf(f.why, sizeof f.why,
                   "this node takes %" PRIu32
                   " connections, and all are in use: try another node",
                   c->t->o.connections_max);
    refuse(c, &f, "connections_max");
}

/* --- greeting ------------------------------------------------------------- */

static void become_open(struct conn *c)
{
    c->state = CONN_OPEN;
    c->deadline_ms = 0;
    c->stream.body_max =
        c->kind == CONN_CLIENT ? FRAME_CLIENT_BYTES_MAX : FRAME_PEER_BYTES_MAX;
    c->stream.checks_in = c->kind == CONN_PEER_IN && c->them.checks;
    c->stream.checks_out = c->kind == CONN_PEER_OUT && c->them.checks;
    if (c->kind == CONN_PEER_IN) {
        c->answers.every_ms = c->them.answer_ms;
    } else if (c->kind == CONN_CLIENT) {
        c->answers.every_ms = CLIENT_ANSWER_MS;
    } else if (c->kind == CONN_PEER_OUT && c->them.answer_ms != 0) {
        pulse_begin(&c->pulse, c->t->o.answer_ms, host_now_ms());
    }
}

/* A node with only the other secret demands no proof, but exchanges proofs with
 * a peer that does. So it works with nodes of both kinds, and a cluster can get
 * its first secret node by node. A peer shows its demand by a proof in its
 * first Hello; that of a peer that dials is all zeros, for lack of our nonce.
 */
static bool needs_proofs(const struct conn *c)
{
    return c->t->secret.n > 0 ||
           (c->t->other_secret.n > 0 && c->them.has_proof);
}

/* Version 0.1.0 treats spaces and quotes around the secret as part of it. It
 * doesn't know pulses either, which identifies it. */
static struct bytes secret_for(const struct conn *c)
{
    const struct transport *t = c->t;
    if (t->secret.n == 0) {
        return t->other_secret;
    }
    return c->them.answer_ms == 0 && t->secret_0_1.n > 0 ? t->secret_0_1
                                                         : t->secret;
}

/* Accepts any of the current secrets. */
static bool is_proven(const struct conn *c, const struct hello *h,
                      enum hello_role role)
{
    const struct transport *t = c->t;
    const struct bytes all[] = {t->secret, t->secret_0_1, t->other_secret};
    for (size_t i = 0; i < countof(all); i++) {
        if (all[i].n > 0 && hello_is_proven(h, role, c->nonce, all[i])) {
            return true;
        }
    }
    return false;
}

/* Sends our Hello to a peer. `prove`: we have the peer's nonce. */
static void send_peer_hello(struct conn *c, bool prove)
{
    struct hello self = c->t->self;
    self.frame_bytes_max = FRAME_PEER_BYTES_MAX;
    memcpy(self.nonce, c->nonce, sizeof self.nonce);
    self.has_proof = c->t->secret.n > 0;
    if (prove && needs_proofs(c)) {
        enum hello_role role =
            c->kind == CONN_PEER_OUT ? HELLO_DIALS : HELLO_ACCEPTS;
        hello_prove(&self, role, c->them.nonce, secret_for(c));
    }
    uint8_t body[HELLO_BODY_MAX];
    struct hello_frame f = {0};
    size_t n = hello_encode_peer(&self, &f, body);
    stream_say(&c->stream, (struct bytes){body, n});
}

void greet_begin(struct conn *c)
{
    if (!hello_nonce(c->nonce)) {
        conn_close(c);
        return;
    }
    send_peer_hello(c, false);
}

/* Checks version and cluster. Returns false if the stream was refused. */
static bool is_kin(struct conn *c, struct hello_frame *f)
{
    const struct hello *h = &c->them;
    if (h->version != PROTOCOL_VERSION) {
        refuse_version(c, f, h->version);
        return false;
    }
    bool any = c->kind == CONN_CLIENT && h->cluster == 0;
    if (h->cluster != c->t->o.cluster && !any) {
        refuse_cluster(c, f, h->cluster);
        return false;
    }
    return true;
}

static bool send_client_hello(struct conn *c, const struct hello_frame *f)
{
    struct hello self = c->t->self;
    self.frame_bytes_max = FRAME_CLIENT_BYTES_MAX;
    memcpy(self.nonce, c->nonce, sizeof self.nonce);
    uint8_t body[HELLO_BODY_MAX];
    size_t n = hello_encode_message(&self, f, body);
    if (!stream_send(&c->stream, (struct bytes){body, n})) {
        return false;
    }
    c->bootstrap = self.bootstrap;
    return true;
}

/* If the queue is full, the next sweep retries. */
void greet_update(struct conn *c)
{
    const struct bootstrap *now = &c->t->self.bootstrap;
    if (c->kind == CONN_CLIENT && c->state == CONN_OPEN &&
        c->them.wants_updates &&
        (c->bootstrap.id != now->id || c->bootstrap.pending != now->pending ||
         c->bootstrap.leaderless != now->leaderless)) {
        (void)send_client_hello(c, &(struct hello_frame){0});
    }
}

static void greet_client(struct conn *c, struct hello_frame *f)
{
    if (!is_kin(c, f)) {
        return;
    }
    c->them.node = 0;
    if (!hello_nonce(c->nonce)) {
        conn_close(c);
        return;
    }
    become_open(c);
    if (send_client_hello(c, f)) {
        conn_send_members(c);
        stream_flush(&c->stream);
    }
}

static bool is_peer_node(struct conn *c, struct hello_frame *f)
{
    if (c->them.node == 0) {
        refuse_node(c, f, "node_missing");
        return false;
    }
    if (c->them.node == c->t->o.node) {
        refuse_node(c, f, "node_is_ours");
        return false;
    }
    return true;
}

/* Handles the first Hello of a peer that dialled us. */
static void greet_peer_in(struct conn *c, struct hello_frame *f)
{
    if (!is_kin(c, f) || !is_peer_node(c, f)) {
        return;
    }
    if (!hello_nonce(c->nonce)) {
        conn_close(c);
        return;
    }
    send_peer_hello(c, true);
    if (needs_proofs(c)) {
        c->state = CONN_PROOF;
        return;
    }
    become_open(c);
    peer_came_in(c->t, c);
}

/* Handles its second Hello, which must have the same identity and a proof. */
static void greet_peer_proof(struct conn *c, struct hello *h,
                             struct hello_frame *f)
{
    bool same = h->version == c->them.version &&
                h->cluster == c->them.cluster && h->node == c->them.node &&
                h->incarnation == c->them.incarnation &&
                h->boot == c->them.boot &&
                memcmp(h->nonce, c->them.nonce, sizeof h->nonce) == 0;
    c->them.has_proof = h->has_proof;
    if (!same || !is_proven(c, h, HELLO_DIALS)) {
        refuse_proof(c, f);
        return;
    }
    become_open(c);
    peer_came_in(c->t, c);
}

/* Handles the answer of a peer that we dialled: its Hello or a refusal. */
static void greet_peer_out(struct conn *c, uint32_t expected,
                           struct hello_frame *f)
{
    if (f->status != BATON_OK) {
        peer_refused_us(c->t, c, f->why);
        c->them.node = expected;
        conn_close(c);
        return;
    }
    if (!is_kin(c, f)) {
        return;
    }
    if (c->them.node != expected) {
        refuse_node(c, f, "node_is_another");
        return;
    }
    if (needs_proofs(c)) {
        if (!is_proven(c, &c->them, HELLO_ACCEPTS)) {
            refuse_proof(c, f);
            return;
        }
        send_peer_hello(c, true);
    } else if (c->them.has_proof) {
        /* The peer waits for a proof, but we have no secret. */
        refuse_proof(c, f);
        return;
    }
    become_open(c);
    peer_went_up(c->t, c);
}

static enum hello_result decode(struct conn *c, struct bytes body,
                                struct hello *h, struct hello_frame *f)
{
    return c->kind == CONN_CLIENT
               ? hello_decode_request(body, &c->t->arena, h, f)
               : hello_decode_peer(body, &c->t->arena, h, f);
}

void greet_frame(struct conn *c, struct bytes body)
{
    ASSERT(c->kind != CONN_ADMIN);
    struct hello h;
    struct hello_frame f = {0};
    switch (decode(c, body, &h, &f)) {
    case HELLO_OK:
        break;
    case HELLO_UNDECODABLE:
        refuse_undecodable(c);
        return;
    case HELLO_OTHER:
        refuse_other(c, &f);
        return;
    }
    if (c->state == CONN_PROOF) {
        greet_peer_proof(c, &h, &f);
        return;
    }
    if (c->state == CONN_OPEN && f.status == BATON_OK) {
        refuse_other(c, &f); /* it sent its Hello before */
        return;
    }
    uint32_t expected = c->them.node;
    c->them = h;
    switch (c->kind) {
    case CONN_CLIENT:
        greet_client(c, &f);
        break;
    case CONN_PEER_IN:
        greet_peer_in(c, &f);
        break;
    case CONN_PEER_OUT:
        greet_peer_out(c, expected, &f);
        break;
    case CONN_ADMIN:
        break;
    }
}
