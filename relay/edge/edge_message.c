/* Handles one complete message of a browser:
 *
 *   message --> decoded --> admitted --> hub_frame()
 *                              |
 *                              '--> waits, if the key of its token is unknown
 *
 * A waiting message starts again after the next fetch of keys from the login
 * service. A hello also waits while the relay's list of revocations is late.
 * A bound token waits for the proof of its key (token_proof.h). Messages after
 * a waiting hello wait behind it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/system.h"
#include "proto/codec.h"
#include "relay/cluster/canonical_names.h"
#include "relay/edge/edge_inner.h"
#include "relay/edge/json_in.h"
#include "relay/token/token_proof.h"

/* one new token per this many seconds: verifying costs more than sending */
#define TOKEN_SECONDS 2
/* for all waiting messages together */
#define HELD_BYTES_MAX (16u << 20)
/* Each hello with a bound token waits. So one of a usual size always has room,
 * and an unproven connection gets only a share of the rest. */
#define PROOF_BYTES_MIN 4096
#define PROOF_BYTES_MAX (2 * EDGE_JSON_FRAME_MAX)

/* The waiting messages of one connection. */
struct held_part {
    struct list_node node; /* in e->held, unless it's challenged */
    struct socket *socket;
    struct edge_queue queue;
    uint64_t bytes;
    /* The first message waits for the answer to `challenge`. */
    bool challenged;
    struct token_challenge challenge;
};

/* The message being handled. */
struct taken_frame {
    struct bytes raw;
    struct edge_arrival arrival;
    const Pb__TabFrame *frame;
};

static int64_t wall_s(void)
{
    return (int64_t)time(NULL);
}

static void refuse(struct edge *e, const struct socket *s, Pb__CloseCode code,
                   const char *why)
{
    hub_close_connection(edge_hub(e, s), s->conn, code, why);
}

static bool is_open(const struct edge *e, const struct socket *s)
{
    const char *why = NULL;
    return hub_closing(edge_hub(e, s), s->conn, &why) ==
           PB__CLOSE_CODE__CLOSE_NONE;
}

/* --- waiting for keys ----------------------------------------------------- */

static bool is_challenged(const struct socket *s)
{
    return s->held != NULL && s->held->challenged;
}

static void begin_holding(struct socket *s)
{
    s->held = calloc(1, sizeof *s->held);
    ASSERT(s->held != NULL);
    s->held->socket = s;
}

static bool has_room(const struct edge *e, const struct socket *s, size_t n)
{
    const bool shared = e->held_bytes + n <= HELD_BYTES_MAX;
    return is_challenged(s) ? s->held->bytes + n <=
                                  (shared ? PROOF_BYTES_MAX : PROOF_BYTES_MIN)
                            : shared;
}

/* False: no room. */
static bool hold(struct edge *e, struct socket *s, const struct taken_frame *t)
{
    const size_t n = sizeof(struct edge_waiting) + t->raw.n;
    if (!has_room(e, s, n)) {
        return false;
    }
    if (s->held == NULL) {
        begin_holding(s);
        list_append(&e->held, &s->held->node);
    }
    edge_queue_put(
        &s->held->queue, t->raw,
        (struct edge_arrival){.mark = t->arrival.mark, .again = true});
    s->held->bytes += n;
    e->held_bytes += n;
    return true;
}

/* The caller gets the messages. */
static struct edge_queue release(struct edge *e, struct socket *s)
{
    const struct edge_queue queue = s->held->queue;
    e->held_bytes -= s->held->bytes;
    list_remove(&s->held->node);
    free(s->held);
    s->held = NULL;
    return queue;
}

void edge_message_drop(struct edge *e, struct socket *s)
{
    struct edge_queue queue =
        s->held == NULL ? (struct edge_queue){0} : release(e, s);
    while (queue.first != NULL) {
        free(edge_queue_take(&queue));
    }
}

const char *edge_message_wait_reason(const struct socket *s)
{
    return is_challenged(s) ? "no proof of the device's key came in time"
                            : "the login service hasn't sent this token's key "
                              "yet: try again";
}

void edge_retry_tokens(struct edge *e)
{
    uint64_t due = 0; /* the first hello gets the older session */
    for (struct list_node *node = list_first(&e->held); node != NULL;
         node = list_first(&e->held)) {
        struct socket *s = LIST_OWNER(node, struct held_part, node)->socket;
        due = edge_backlog_put_first(e, s, release(e, s), due);
    }
}

/* --- tokens --------------------------------------------------------------- */

static bool has_token(const Pb__TabFrame *frame)
{
    return frame->op_case == PB__TAB_FRAME__OP_HELLO ||
           frame->op_case == PB__TAB_FRAME__OP_TOKEN;
}

static void refuse_token(struct edge *e, const struct socket *s,
                         const struct token_refusal *why)
{
    char reason[WEBSOCKET_REASON_BYTES];
    token_refusal_text(why, reason, sizeof reason);
    e->counts.refused_token++;
    edge_log_refused_token(e, why);
    refuse(e, s,
           why->verdict == TOKEN_WRONG_ORIGIN || why->verdict == TOKEN_RESERVED
               ? PB__CLOSE_CODE__CLOSE_FORBIDDEN
               : PB__CLOSE_CODE__CLOSE_TOKEN,
           reason);
}

/* Handles a token that failed. True: its key may still come, so the message
 * waits. */
static bool waits_for_key(struct edge *e, struct socket *s,
                          const struct taken_frame *t,
                          const struct token_refusal *why)
{
    const enum token_ask ask =
        why->newer_key ? token_source_ask(e->o.source, t->arrival.mark)
                       : TOKEN_ASK_NONE;
    if (ask == TOKEN_ASK_WAIT && hold(e, s, t)) {
        return true;
    }
    if (ask == TOKEN_ASK_NONE) {
        refuse_token(e, s, why);
    } else {
        /* The token may be good, so the client should retry later with the same
         * one. */
        refuse(e, s, PB__CLOSE_CODE__CLOSE_BUSY,
               ask == TOKEN_ASK_FAILED
                   ? "the relay can't get the login service's keys: try "
                     "again later"
                   : "too many clients wait for new keys: try again later");
    }
    return false;
}

/* Makes the message wait for a proof, and asks for that. False: no room, and
 * the connection is being closed. */
static bool waits_for_proof(struct edge *e, struct socket *s,
                            const struct taken_frame *t, struct bytes token,
                            const struct token_grant *grant)
{
    edge_message_drop(e, s); /* earlier renewals */
    begin_holding(s);
    s->held->challenged = true;
    if (!token_proof_challenge(token, grant, &s->held->challenge) ||
        !hold(e, s, t)) {
        edge_message_drop(e, s);
        refuse(e, s, PB__CLOSE_CODE__CLOSE_BUSY,
               "too many clients wait for their proofs: try again later");
        return false;
    }
    Pb__Challenge challenge = PB__CHALLENGE__INIT;
    challenge.nonce = s->held->challenge.nonce;
    challenge.token_hash = s->held->challenge.token_hash;
    hub_challenge(edge_hub(e, s), s->conn, &challenge);
    return true;
}

/* A challenge gets one answer, so it costs at most one signature's check. */
static void take_proof(struct edge *e, struct socket *s,
                       const Pb__TabProof *proof)
{
    struct token_refusal why;
    const struct token_proof given = {codec_bytes(proof->key),
                                      codec_bytes(proof->signature)};
    if (!is_challenged(s)) {
        refuse(e, s, PB__CLOSE_CODE__CLOSE_TOKEN,
               "the proof answers no challenge");
    } else if (token_proof_answers(&s->held->challenge, given, &why)) {
        const struct edge_queue queue = release(e, s);
        queue.first->arrival.proven = true;
        (void)edge_backlog_put_first(e, s, queue, 0);
    } else {
        refuse_token(e, s, &why);
    }
}

/* Verifies the token. False: the connection is being closed, or *out_held says
 * that the message waits. */
static bool verify(struct edge *e, struct socket *s,
                   const struct taken_frame *t, struct token_grant *out,
                   bool *out_held)
{
    const bool hello = t->frame->op_case == PB__TAB_FRAME__OP_HELLO;
    struct token_question question = {.keys = e->keys,
                                      .rules = &e->o.rules,
                                      .now_s = wall_s(),
                                      .origin = s->origin};
    struct token_refusal why;
    token_proof_unwrap(hello ? t->frame->hello->token : t->frame->token->token,
                       &question);
    if (is_challenged(s)) {
        edge_message_drop(e, s); /* this renewal replaces that one */
    }
    if (token_verify_rooms(&question, &e->rooms, out, &why) != TOKEN_OK) {
        *out_held = waits_for_key(e, s, t, &why);
        return false;
    }
    /* A hello waits only once, so that long turns can't starve it. */
    *out_held = hello && !t->arrival.again && edge_revoke_waits(e, out) &&
                hold(e, s, t);
    if (!*out_held && question.proves && !t->arrival.proven) {
        *out_held = waits_for_proof(e, s, t, question.token, out);
        return false;
    }
    return !*out_held;
}

/* A mistyped claim would otherwise merge all tenants without a sign. */
static void tell_fallback(struct edge *e, const struct token_grant *grant)
{
    const char *claim = e->o.rules.namespace_claim;
    if (grant->by_default_namespace && !e->fallback_told && claim != NULL &&
        claim[0] != '\0') {
        e->fallback_told = true;
        log_write(LOG_WARN,
                  "namespace_fallback why=\"a token lacks the claim of "
                  "namespace-claim, so its user is in the default namespace\" "
                  "action=\"if all users have a tenant, check the path with "
                  "baton-token check, and leave namespace empty\"");
    }
}

/* Verifies the token of a hello or a later TabToken. False: the connection is
 * being closed, or the message waits. */
static bool check_token(struct edge *e, struct socket *s,
                        const struct taken_frame *t, struct token_grant *out)
{
    const bool hello = t->frame->op_case == PB__TAB_FRAME__OP_HELLO;
    const uint32_t now_s = (uint32_t)(client_now_ms() / 1000);
    if (hello && s->token_s != 0) {
        refuse(e, s, PB__CLOSE_CODE__CLOSE_PROTOCOL,
               "a connection has one hello");
        return false;
    }
    if (s->token_s != 0 && !t->arrival.again &&
        now_s - s->token_s < TOKEN_SECONDS) {
        refuse(e, s, PB__CLOSE_CODE__CLOSE_RATE, "too many tokens at once");
        return false;
    }
    struct token_refusal why;
    bool held = false;
    const bool good = verify(e, s, t, out, &held);
    /* While its hello waits, a connection still counts as silent. */
    if (!held || s->token_s != 0) {
        e->silent -= s->token_s == 0;
        s->token_s = now_s == 0 ? 1 : now_s;
    }
    /* Before the user's limit, which a thief could use up. */
    if (good && !edge_revoke_admits_on(
                    e, s, out, hello ? t->frame->hello->device : NULL, &why)) {
        refuse_token(e, s, &why);
        return false;
    }
    if (good && hello && !edge_admit_user(e, out)) {
        e->counts.refused_rate++;
        refuse(e, s, PB__CLOSE_CODE__CLOSE_RATE,
               "this user connects too often");
        return false;
    }
    if (good && hello && !edge_socket_take_share(e, s, out)) {
        return false;
    }
    if (good) {
        tell_fallback(e, out);
    }
    if (good && s->link != NULL) {
        edge_socket_trust(s);
    }
    return good;
}

/* --- messages ------------------------------------------------------------- */

static Pb__TabFrame *decode(struct edge *e, const struct socket *s,
                            struct bytes in, char *error, size_t error_bytes)
{
    arena_reset(&e->arena);
    (void)snprintf(error, error_bytes, "expected one TabFrame of relay.proto");
    ProtobufCMessage *m =
        s->json ? json_read(&pb__tab_frame__descriptor, in, &e->arena, error,
                            error_bytes)
                : codec_decode(&pb__tab_frame__descriptor, in, &e->arena);
    if (m != NULL) {
        canonical_names_frame((Pb__TabFrame *)m, &e->arena);
    }
    return (Pb__TabFrame *)m;
}

/* Charges each costly message to the address, also those inside a hello. */
static bool address_pays(struct edge *e, const struct socket *s,
                         const Pb__TabFrame *frame)
{
    const bool in_room = frame->op_case == PB__TAB_FRAME__OP_ROOM;
    frame = in_room && frame->room->frame != NULL ? frame->room->frame : frame;
    size_t n = frame->op_case == PB__TAB_FRAME__OP_HELLO
                   ? frame->hello->n_sends + in_room
                   : hub_is_work(frame);
    if (s->token_s == 0) {
        /* The hub will close this connection. Clients without a token must not
         * use up the limit of others at the same address. */
        return true;
    }
    while (n > 0 && edge_admit_message(e, s->address)) {
        n--;
    }
    return n == 0;
}

/* Runs the cheap checks first. False: the connection is being closed, or the
 * message waits. */
static bool admit(struct edge *e, struct socket *s, const struct taken_frame *t,
                  struct token_grant *out)
{
    const char *why = "";
    const Pb__CloseCode code =
        t->frame->op_case == PB__TAB_FRAME__OP_HELLO
            ? hub_hello_error(edge_hub(e, s), t->frame->hello, &why)
            : PB__CLOSE_CODE__CLOSE_NONE;
    if (code != PB__CLOSE_CODE__CLOSE_NONE) {
        refuse(e, s, code, why);
        return false;
    }
    if (has_token(t->frame) && !check_token(e, s, t, out)) {
        return false;
    }
    if (!address_pays(e, s, t->frame)) {
        e->counts.refused_rate++;
        refuse(e, s, PB__CLOSE_CODE__CLOSE_RATE,
               "too many messages from this address at once");
        return false;
    }
    return true;
}

static void take(struct edge *e, struct socket *s, struct taken_frame *t)
{
    char error[128];
    struct token_grant grant;
    const bool hello_waits = s->held != NULL && s->token_s == 0;
    t->frame = hello_waits && !is_challenged(s)
                   ? NULL
                   : decode(e, s, t->raw, error, sizeof error);
    if (t->frame != NULL && t->frame->op_case == PB__TAB_FRAME__OP_PROOF) {
        take_proof(e, s, t->frame->proof);
    } else if (hello_waits) {
        if (!hold(e, s, t)) {
            refuse(e, s, PB__CLOSE_CODE__CLOSE_BUSY,
                   "too many messages wait behind the hello: try again later");
        }
    } else if (t->frame == NULL) {
        e->counts.malformed++;
        refuse(e, s, PB__CLOSE_CODE__CLOSE_PROTOCOL, error);
    } else if (!edge_pace_takes(e, s, t->frame) && admit(e, s, t, &grant)) {
        if (t->frame->op_case == PB__TAB_FRAME__OP_HELLO) {
            edge_socket_move(e, s,
                             uplinks_find(e->o.uplinks, grant.namespace_name));
        }
        hub_frame(edge_hub(e, s), s->conn, t->frame,
                  has_token(t->frame) ? &grant : NULL, client_now_ms());
        if (t->frame->op_case == PB__TAB_FRAME__OP_HELLO && is_open(e, s)) {
            backend_seen(e->o.backend, &grant, t->frame->hello->device);
        }
    }
}

void edge_message(struct edge *e, struct socket *s, struct bytes in,
                  struct edge_arrival arrival)
{
    struct taken_frame t = {.raw = in, .arrival = arrival};
    if (arrival.refusal != 0) {
        refuse(e, s, (Pb__CloseCode)arrival.refusal, (const char *)in.data);
    } else if (is_open(e, s)) {
        take(e, s, &t);
    }
}
