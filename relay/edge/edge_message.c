/* edge_message.c - decodes and checks one complete message of a page, and
 * passes it to the hub. edge.h tells the story.
 *
 *   message --> decoded --> token and rate checked --> hub_frame()
 *      ^                       |
 *      '---- backlog <---- token wait
 *
 * Two kinds of messages have a token: the hello, and a later renewal. Such a
 * message waits in three cases, and then starts again from the backlog:
 *
 *   - The token's key is unknown: until the next fetch of keys from the login
 *     service has ended (token_source.h).
 *   - The relay's copy of the revocations is late: until it is up to date, or
 *     the cluster has failed to answer. Only a hello waits for this.
 *   - The token is bound to a device's key: until the client has answered a
 *     challenge (token_proof.h).
 *
 * Messages that follow a waiting hello wait behind it. */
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

/* A connection may send one token in this many seconds, because verifying a
 * token costs more than sending it. */
#define TOKEN_SECONDS 2
/* The limit for the waiting messages of all connections together. */
#define WAIT_BYTES_MAX (16u << 20)
/* The limits for one connection that owes a proof, which is its device key's
 * signature of the challenge. Every hello with a bound token must wait, so
 * PROOF_BYTES_MIN are allowed even when the common limit is reached.
 * PROOF_BYTES_MAX keeps one such connection from using up that limit. */
#define PROOF_BYTES_MIN 4096
#define PROOF_BYTES_MAX (2 * EDGE_JSON_FRAME_MAX)

/* The waiting messages of one connection. */
struct token_wait {
    struct list_node node; /* in e->token_waits, unless `challenged` */
    struct socket *socket;
    struct edge_queue queue;
    uint64_t bytes;
    /* The first message waits for the answer to `challenge`. */
    bool challenged;
    struct token_challenge challenge;
};

/* The message being handled. */
struct current_message {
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
    return s->token_wait != NULL && s->token_wait->challenged;
}

static void begin_wait(struct socket *s)
{
    s->token_wait = calloc(1, sizeof *s->token_wait);
    ASSERT(s->token_wait != NULL);
    s->token_wait->socket = s;
}

/* True if n more bytes may wait. A connection that owes a proof has its own
 * limit, which is lower once the common limit is reached. Other connections
 * have only the common limit. */
static bool has_space(const struct edge *e, const struct socket *s, size_t n)
{
    const bool shared = e->token_wait_bytes + n <= WAIT_BYTES_MAX;
    return is_challenged(s) ? s->token_wait->bytes + n <=
                                  (shared ? PROOF_BYTES_MAX : PROOF_BYTES_MIN)
                            : shared;
}

/* Queues a copy of the message in the socket's token wait. Returns false if
 * there is no space. */
static bool queue_message(struct edge *e, struct socket *s,
                          const struct current_message *message)
{
    const size_t n = sizeof(struct edge_waiting) + message->raw.n;
    if (!has_space(e, s, n)) {
        return false;
    }
    if (s->token_wait == NULL) {
        begin_wait(s);
        list_append(&e->token_waits, &s->token_wait->node);
    }
    edge_queue_put(
        &s->token_wait->queue, message->raw,
        (struct edge_arrival){.key_fetches = message->arrival.key_fetches,
                              .has_waited = true});
    s->token_wait->bytes += n;
    e->token_wait_bytes += n;
    return true;
}

/* Ends the socket's token wait, and returns its messages, which the caller then
 * owns. */
static struct edge_queue end_wait(struct edge *e, struct socket *s)
{
    const struct edge_queue queue = s->token_wait->queue;
    e->token_wait_bytes -= s->token_wait->bytes;
    list_remove(&s->token_wait->node);
    free(s->token_wait);
    s->token_wait = NULL;
    return queue;
}

void edge_message_drop(struct edge *e, struct socket *s)
{
    struct edge_queue queue =
        s->token_wait == NULL ? (struct edge_queue){0} : end_wait(e, s);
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
    /* The connections keep their order, so that the earlier hello gets the
     * older session. */
    uint64_t due = 0;
    for (struct list_node *node = list_first(&e->token_waits); node != NULL;
         node = list_first(&e->token_waits)) {
        struct socket *s = LIST_OWNER(node, struct token_wait, node)->socket;
        due = edge_backlog_put_first(e, s, end_wait(e, s), due);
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
    edge_note_refused_token(e, s->access, why);
    if (why->verdict == TOKEN_EXPIRED || why->verdict == TOKEN_REVOKED) {
        hub_note_end(edge_hub(e, s), s->conn,
                     why->verdict == TOKEN_EXPIRED ? END_REASON(TOKEN_EXPIRED)
                                                   : END_REASON(TOKEN_REVOKED));
    }
    refuse(e, s,
           token_is_forbidden(why->verdict) ? PB__CLOSE_CODE__CLOSE_FORBIDDEN
                                            : PB__CLOSE_CODE__CLOSE_TOKEN,
           reason);
}

/* Handles a token that failed. True: its key may still come, so the message
 * waits. */
static bool waits_for_key(struct edge *e, struct socket *s,
                          const struct current_message *message,
                          const struct token_refusal *why)
{
    const enum token_ask ask =
        why->newer_key
            ? token_source_ask(e->o.source, message->arrival.key_fetches)
            : TOKEN_ASK_NONE;
    if (ask == TOKEN_ASK_WAIT && queue_message(e, s, message)) {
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

/* Sends the client a challenge, and makes the message wait for the proof.
 * Returns false, and starts to close the connection, if it can't wait. */
static bool waits_for_proof(struct edge *e, struct socket *s,
                            const struct current_message *message,
                            struct bytes token, const struct token_grant *grant)
{
    /* This token replaces earlier renewals that still wait. */
    edge_message_drop(e, s);
    begin_wait(s);
    s->token_wait->challenged = true;
    if (!token_proof_challenge(token, grant, &s->token_wait->challenge) ||
        !queue_message(e, s, message)) {
        edge_message_drop(e, s);
        refuse(e, s, PB__CLOSE_CODE__CLOSE_BUSY,
               "too many clients wait for their proofs: try again later");
        return false;
    }
    Pb__Challenge challenge = PB__CHALLENGE__INIT;
    challenge.nonce = s->token_wait->challenge.nonce;
    challenge.token_hash = s->token_wait->challenge.token_hash;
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
    } else if (token_proof_answers(&s->token_wait->challenge, given, &why)) {
        const struct edge_queue queue = end_wait(e, s);
        queue.first->arrival.proven = true;
        (void)edge_backlog_put_first(e, s, queue, 0);
    } else {
        refuse_token(e, s, &why);
    }
}

/* Returns true, with *out, if the token is valid and nothing remains to wait
 * for. Otherwise *out_waits says whether the message waits; if not, the
 * connection is being closed. */
static bool verify(struct edge *e, struct socket *s,
                   const struct current_message *message,
                   struct token_grant *out, bool *out_waits)
{
    const bool hello = message->frame->op_case == PB__TAB_FRAME__OP_HELLO;
    struct token_question question = {.keys = e->keys,
                                      .rules = &e->o.rules,
                                      .now_s = wall_s(),
                                      .origin = s->origin};
    struct token_refusal why;
    token_proof_unwrap(hello ? message->frame->hello->token
                             : message->frame->token->token,
                       &question);
    if (is_challenged(s)) {
        edge_message_drop(e, s); /* this renewal replaces the unproven one */
    }
    if (token_verify_rooms(&question, &e->rooms, out, &why) != TOKEN_OK) {
        *out_waits = waits_for_key(e, s, message, &why);
        return false;
    }
    access_log_identify(s->access, out,
                        hello ? message->frame->hello->device : "");
    /* A hello waits only once for the list of revoked tokens. With long turns,
     * that list could be out of date again at each retry. */
    *out_waits = hello && !message->arrival.has_waited &&
                 edge_revoke_waits(e, out) && queue_message(e, s, message);
    if (!*out_waits && question.proves && !message->arrival.proven) {
        *out_waits = waits_for_proof(e, s, message, question.token, out);
        return false;
    }
    return !*out_waits;
}

/* Warns once that a token got the default namespace. A mistyped namespace-claim
 * would otherwise merge all tenants without a sign. */
static void log_fallback(struct edge *e, const struct token_grant *grant)
{
    const char *claim = e->o.rules.namespace_claim;
    if (grant->by_default_namespace && !e->fallback_logged && claim != NULL &&
        claim[0] != '\0') {
        e->fallback_logged = true;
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
                        const struct current_message *message,
                        struct token_grant *out)
{
    const bool hello = message->frame->op_case == PB__TAB_FRAME__OP_HELLO;
    const uint32_t now_s = (uint32_t)(client_now_ms() / 1000);
    if (hello && s->token_s != 0) {
        refuse(e, s, PB__CLOSE_CODE__CLOSE_PROTOCOL,
               "a connection has one hello");
        return false;
    }
    if (s->token_s != 0 && !message->arrival.has_waited &&
        now_s - s->token_s < TOKEN_SECONDS) {
        refuse(e, s, PB__CLOSE_CODE__CLOSE_RATE, "too many tokens at once");
        return false;
    }
    struct token_refusal why;
    bool waits = false;
    const bool good = verify(e, s, message, out, &waits);
    /* e->silent counts the connections whose hello isn't checked yet, which
     * token_s == 0 marks. So a waiting hello leaves both as they are, and a
     * real time of 0 is stored as 1. */
    if (!waits || s->token_s != 0) {
        e->silent -= s->token_s == 0;
        s->token_s = now_s == 0 ? 1 : now_s;
    }
    /* Revocations come before the user's rate limit, which a thief could
     * otherwise use up with a revoked token. */
    if (good &&
        !edge_revoke_admits_on(
            e, s, out, hello ? message->frame->hello->device : NULL, &why)) {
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
        log_fallback(e, out);
    }
    if (good && s->transport != NULL) {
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

/* Charges each costly message to the rate limit of the client's address,
 * including the messages inside a hello. A frame for a room wraps an ordinary
 * frame; a wrapped hello joins the room, which costs one more. Returns false if
 * the limit is exceeded. */
static bool charge_address(struct edge *e, const struct socket *s,
                           const Pb__TabFrame *frame)
{
    const bool in_room = frame->op_case == PB__TAB_FRAME__OP_ROOM;
    frame = in_room && frame->room->frame != NULL ? frame->room->frame : frame;
    size_t n = frame->op_case == PB__TAB_FRAME__OP_HELLO
                   ? frame->hello->n_sends + in_room
                   : hub_is_work(frame);
    if (s->token_s == 0) {
        /* No hello has come, so the hub will close this connection. Clients
         * without a token must not use up the limit of others at the same
         * address. */
        return true;
    }
    while (n > 0 && edge_admit_message(e, s->address)) {
        n--;
    }
    return n == 0;
}

/* Runs the cheap checks first. False: the connection is being closed, or the
 * message waits. */
static bool admit(struct edge *e, struct socket *s,
                  const struct current_message *message,
                  struct token_grant *out)
{
    const char *why = "";
    const Pb__CloseCode code =
        message->frame->op_case == PB__TAB_FRAME__OP_HELLO
            ? hub_hello_error(edge_hub(e, s), message->frame->hello, &why)
            : PB__CLOSE_CODE__CLOSE_NONE;
    if (code != PB__CLOSE_CODE__CLOSE_NONE) {
        refuse(e, s, code, why);
        return false;
    }
    if (has_token(message->frame) && !check_token(e, s, message, out)) {
        return false;
    }
    if (!charge_address(e, s, message->frame)) {
        e->counts.refused_rate++;
        refuse(e, s, PB__CLOSE_CODE__CLOSE_RATE,
               "too many messages from this address at once");
        return false;
    }
    return true;
}

/* Behind a waiting hello, only a proof is handled; other messages are queued.
 * So they need decoding only if the client owes a proof. */
static void handle(struct edge *e, struct socket *s,
                   struct current_message *message)
{
    char error[128];
    struct token_grant grant;
    const bool hello_waits = s->token_wait != NULL && s->token_s == 0;
    message->frame = hello_waits && !is_challenged(s)
                         ? NULL
                         : decode(e, s, message->raw, error, sizeof error);
    if (message->frame != NULL &&
        message->frame->op_case == PB__TAB_FRAME__OP_PROOF) {
        take_proof(e, s, message->frame->proof);
    } else if (hello_waits) {
        if (!queue_message(e, s, message)) {
            refuse(e, s, PB__CLOSE_CODE__CLOSE_BUSY,
                   "too many messages wait behind the hello: try again later");
        }
    } else if (message->frame == NULL) {
        e->counts.malformed++;
        refuse(e, s, PB__CLOSE_CODE__CLOSE_PROTOCOL, error);
    } else if (!edge_pace_takes(e, s, message->frame) &&
               admit(e, s, message, &grant)) {
        if (message->frame->op_case == PB__TAB_FRAME__OP_HELLO) {
            /* A connection starts in the default cluster's hub. Only its token
             * says which cluster serves it. */
            edge_socket_move(e, s,
                             uplinks_find(e->o.uplinks, grant.namespace_name));
            hub_note_transport(edge_hub(e, s), s->conn,
                               edge_socket_transport(s));
        }
        hub_frame(edge_hub(e, s), s->conn, message->frame,
                  has_token(message->frame) ? &grant : NULL, client_now_ms());
        if (message->frame->op_case == PB__TAB_FRAME__OP_HELLO &&
            is_open(e, s)) {
            access_log_connected(s->access, edge_socket_transport(s),
                                 s->origin);
            /* The webhook can then name this device if a later message finds it
             * absent. */
            backend_seen(e->o.backend, &grant, message->frame->hello->device);
        }
    }
}

void edge_message(struct edge *e, struct socket *s, struct bytes in,
                  struct edge_arrival arrival)
{
    struct current_message message = {.raw = in, .arrival = arrival};
    /* A refusal is a queued order to close; `in` then holds the reason. */
    if (arrival.refusal != 0) {
        refuse(e, s, (Pb__CloseCode)arrival.refusal, (const char *)in.data);
    } else if (is_open(e, s)) {
        handle(e, s, &message);
    }
}
